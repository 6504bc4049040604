//! A command that waits for data. It is the only kind that is sent again, and only after the server has said that it
//! has ended without a result.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::time::Instant;

use super::requests::{Request, number};
use crate::protocol::resp::encode_request;

const MAX_WORDS: usize = 1024;
/// Streams whose last entries are looked up for one XREAD.
const MAX_STREAMS: usize = 16;
/// Older servers round a shorter timeout to 0, which means none.
const LEAST_TIMEOUT: Duration = Duration::from_millis(10);

/// `name` is in lower case, here and below.
pub(super) fn is_known(name: &[u8]) -> bool {
    is_stream(name)
        || matches!(
            name,
            b"blpop"
                | b"brpop"
                | b"brpoplpush"
                | b"blmove"
                | b"blmpop"
                | b"bzpopmin"
                | b"bzpopmax"
                | b"bzmpop"
        )
}

fn is_stream(name: &[u8]) -> bool {
    matches!(name, b"xread" | b"xreadgroup")
}

/// For a command that [`is_known`].
pub(super) fn may_wait(name: &[u8], request: &Request<'_>) -> bool {
    !is_stream(name)
        || request.whole().is_none_or(|words| stream_options(&words).is_none_or(|(at, _)| at.is_some()))
}

/// The indices of the timeout and of the first key. `None` if an option is unknown.
fn stream_options(words: &[Bytes]) -> Option<(Option<usize>, usize)> {
    let (mut at, mut timeout) = (1, None);
    loop {
        at += match words.get(at)?.to_ascii_lowercase().as_slice() {
            b"streams" => return Some((timeout, at + 1)),
            b"block" => {
                timeout = Some(at + 1);
                2
            }
            b"group" => 3,
            b"count" | b"claim" => 2,
            b"noack" => 1,
            _ => return None,
        };
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The server has it, with this number. No command follows it.
    Sent(u64),
    /// CLIENT UNBLOCK has ended it. But a command that CLIENT PAUSE had postponed gets the same error, and still runs.
    Unblocked,
    /// An ECHO is on its way. Its reply shows that the command is gone.
    Proving,
    Withdrawn,
}

#[derive(Clone)]
pub(super) struct Blocked {
    pub(super) stage: Stage,
    pub(super) is_read_only: bool,
    words: Vec<Bytes>,
    timeout: usize,
    is_in_seconds: bool,
    ends_at: Option<Instant>,
    /// The indices of the ids `$` and `+`, and of their keys. They would mean later entries at the next server.
    relative: Vec<(usize, usize)>,
}

impl Blocked {
    /// `None` if it can't be sent again.
    pub(super) fn new(name: &[u8], request: &Request<'_>, is_read_only: bool, now: Instant) -> Option<Self> {
        let words = (is_known(name) && request.count <= MAX_WORDS).then(|| request.whole())??;
        let (mut relative, is_in_seconds) = (Vec::new(), !is_stream(name));
        let timeout = if is_in_seconds {
            if name.ends_with(b"mpop") { 1 } else { words.len() - 1 }
        } else {
            let (timeout, keys) = stream_options(&words)?;
            let streams = (words.len() - keys) / 2;
            let ids = (keys..keys + streams).map(|key| (key + streams, key));
            relative.extend(ids.filter(|(id, _)| words[*id] == "$" || words[*id] == "+"));
            timeout?
        };
        let time = words.get(timeout).filter(|_| relative.len() <= MAX_STREAMS)?;
        let time = if is_in_seconds {
            Duration::try_from_secs_f64(number(time)?).ok()?
        } else {
            Duration::from_millis(number(time)?)
        };
        let ends_at = if time.is_zero() { None } else { Some(now.checked_add(time)?) };
        Some(Self { stage: Stage::Withdrawn, is_read_only, words, timeout, is_in_seconds, ends_at, relative })
    }

    pub(super) fn sent_as(self, number: u64) -> Self {
        Self { stage: Stage::Sent(number), ..self }
    }

    /// Appends a question for the last entry of each such stream. Returns how many there are.
    pub(super) fn ask_last_ids(&self, out: &mut BytesMut) -> usize {
        for (_, key) in &self.relative {
            let mut words = ["XREVRANGE", "", "+", "-", "COUNT", "1"].map(Bytes::from);
            words[1] = self.words[*key].clone();
            encode_request(&words, out);
        }
        self.relative.len()
    }

    /// Takes the answer to the next of these questions. While the command waits, the stream gets no later entry.
    pub(super) fn take_last_id(&mut self, id: &[u8]) {
        let (index, _) = self.relative.remove(0);
        self.words[index] = Bytes::copy_from_slice(id);
    }

    /// Appends the command with the rest of its timeout.
    pub(super) fn repeat(&mut self, now: Instant, out: &mut BytesMut) {
        if let Some(end) = self.ends_at {
            let millis = end.saturating_duration_since(now).max(LEAST_TIMEOUT).as_millis() + 1;
            let seconds = || format!("{}.{:03}", millis / 1000, millis % 1000);
            self.words[self.timeout] = if self.is_in_seconds { seconds() } else { millis.to_string() }.into();
        }
        encode_request(&self.words, out);
    }
}
