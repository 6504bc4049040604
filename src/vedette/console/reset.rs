//! `vedette reset --stale`: every daemon forgets the members that are gone.

use super::args::{ConnectArgs, ResetArgs};
use super::source::Source;
use super::table::Terminal;
use super::{Exit, Failure};
use crate::agent::options::address;
use crate::protocol::glob;
use crate::protocol::resp::Reply;

pub(super) async fn run(args: &ResetArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let mut source = Source::new(&args.connect)?;
    let facts = source.explain_one(&args.group).await?.facts;
    if source.is_genuine {
        return Err(Failure::Refused(by_hand(&args.group)));
    }
    terminal.line(&forget(&mut source, args).await?)?;
    let mut exit = Exit::Done;
    for daemon in facts.daemons.iter().skip(1).filter(|daemon| !daemon.down) {
        let at = address(&daemon.address).map_err(|error| Failure::Usage(error.to_owned()))?;
        let mut other = Source::new(&ConnectArgs { at: Some(at), ..args.connect.clone() })?;
        match forget(&mut other, args).await {
            Ok(text) => terminal.line(&text)?,
            Err(error) => {
                terminal.paragraph("", &format!("{error}. Run this command there with --at.",))?;
                exit = Exit::Found;
            }
        }
    }
    Ok(exit)
}

async fn forget(source: &mut Source, args: &ResetArgs) -> Result<String, Failure> {
    let (pattern, seconds) = (glob::escape(&args.group), args.gone_for.to_string());
    let reply = source.ask(&["SENTINEL", "RESET", &pattern, "STALE", &seconds]).await?;
    let reply = reply.map_err(|text| {
        // A genuine Sentinel in a mixed fleet knows only the pattern.
        let is_genuine = text.contains("number of arguments");
        let why = if is_genuine { by_hand(&args.group) } else { text };
        Failure::Refused(format!("{} refuses: {why}", source.at))
    })?;
    let gone: Vec<&str> = reply.elements().unwrap_or_default().iter().filter_map(Reply::text).collect();
    let what = if gone.is_empty() {
        format!("nothing: no member is silent for {seconds} s (--gone-for)")
    } else {
        gone.join(", ")
    };
    Ok(format!("{} forgot {what}", source.at))
}

fn by_hand(group: &str) -> String {
    let group = crate::types::explanation::shell_word(group);
    format!(
        "this Sentinel can only forget everything about a group. Run 'redis-cli -p 26379 sentinel reset {group}' on \
         each Sentinel, one after the other, and wait 30 s in between"
    )
}
