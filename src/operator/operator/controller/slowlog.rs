//! Reads the slow log of an instance. The operator keeps nothing of it.

use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::servers::connect;
use crate::operator::insight::{SlowCommand, SlowLog};
use crate::operator::plan::Inquiry;
use crate::protocol::resp::Reply;
use crate::types::text::cut;

/// The defaults of the servers. They cut an argument after 128 bytes, and add how many are missing.
const MOST_COMMANDS: usize = 128;
const MOST_ARGUMENTS: usize = 32;
const LONGEST_TEXT: usize = 160;
/// Timeout, including the wait for a turn. That of the manager is longer.
const LIMIT: Duration = Duration::from_secs(3);

/// An answer can have 3 MiB, so only a few are made at the same time.
static TURNS: Semaphore = Semaphore::const_new(2);

pub(super) async fn read(login: &Inquiry) -> SlowLog {
    let ask = async {
        let _turn = TURNS.acquire().await;
        connect(login).await?.ask(&["SLOWLOG", "GET", &MOST_COMMANDS.to_string()]).await
    };
    let why = match timeout(LIMIT, ask).await.map(|reply| reply.map(|reply| parse(&reply))) {
        Ok(Ok(Some(commands))) => return SlowLog { commands, problem: None },
        Ok(Ok(None)) => "the reply has an unknown format".to_owned(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no reply within {} seconds", LIMIT.as_secs()),
    };
    let why = cut(&why, LONGEST_TEXT).trim_end_matches('.');
    SlowLog::unknown(&format!("SLOWLOG GET has failed on '{}': {why}.", login.pod))
}

fn parse(reply: &Reply) -> Option<Vec<SlowCommand>> {
    let command = |entry: &Reply| {
        let [Reply::Int(id), Reply::Int(seconds), Reply::Int(microseconds), arguments, client, name, ..] =
            entry.elements()?
        else {
            return None;
        };
        Some(SlowCommand {
            id: *id,
            at: jiff::Timestamp::from_second(*seconds).ok()?.as_millisecond(),
            microseconds: *microseconds,
            arguments: arguments
                .elements()?
                .iter()
                .take(MOST_ARGUMENTS)
                .map(visible)
                .collect::<Option<_>>()?,
            client: visible(client)?,
            client_name: visible(name)?,
        })
    };
    reply.elements()?.iter().take(MOST_COMMANDS).map(command).collect()
}

/// Any bytes as one line of text. Beyond ASCII only letters and digits stay: other signs can hide or reorder text.
fn visible(reply: &Reply) -> Option<String> {
    let Reply::Bulk(bytes) = reply else { return None };
    let escaped = |byte: &u8| format!("\\x{byte:02x}");
    let mut text = String::new();
    for chunk in bytes[..bytes.len().min(LONGEST_TEXT)].utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '\\' => text.push_str("\\\\"),
                _ if (' '..='~').contains(&letter) || letter.is_alphanumeric() => text.push(letter),
                _ => text.extend(letter.encode_utf8(&mut [0; 4]).as_bytes().iter().map(escaped)),
            }
        }
        text.extend(chunk.invalid().iter().map(escaped));
    }
    Some(if bytes.len() > LONGEST_TEXT { text + "..." } else { text })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_bytes_become_one_line() {
        let shown = |bytes: &[u8]| visible(&Reply::bulk(bytes.to_vec())).unwrap();
        assert_eq!(shown(b"\xff\0\r\n\\x00 <b>"), r"\xff\x00\x0d\x0a\\x00 <b>");
        assert_eq!(shown("größe\u{202e}".as_bytes()), r"größe\xe2\x80\xae");
    }

    #[test]
    fn a_long_reply_is_cut_and_a_wrong_one_is_not_empty() {
        let text = Reply::bulk("x".repeat(1000));
        let mut entry = [1, 2, 3].map(Reply::Int).to_vec();
        assert!(parse(&Reply::Array(vec![Reply::Array(entry.clone())])).is_none());
        entry.extend([Reply::Array(vec![text.clone(); 40]), text.clone(), text, Reply::Int(40)]);
        let commands = parse(&Reply::Array(vec![Reply::Array(entry); 200])).unwrap();
        let SlowCommand { at, arguments, .. } = &commands[0];
        assert_eq!((commands.len(), *at, arguments.len(), arguments[0].len()), (128, 2000, 32, 163));
    }
}
