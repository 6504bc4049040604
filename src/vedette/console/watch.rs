//! `vedette watch`: the events of a failover as they happen, with the time since the primary's last reply.

use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, timeout};

use super::args::{Output, WatchArgs};
use super::source::Source;
use super::table::{Terminal, sentence};
use super::{Exit, Failure};
use crate::protocol::resp::Reply;
use crate::types::explanation::{Activity, counted, grouped};
use crate::types::history::agreement;
use crate::types::text::with_port;

/// After this time without an event, the command prints what the failover is waiting for.
const QUIET: Duration = Duration::from_secs(1);

/// Events that say nothing new about a failover.
const LEFT_OUT: [&str; 11] = [
    "+role-change",
    "-role-change",
    "+failover-state-select-slave",
    "+failover-state-send-slaveof-noone",
    "+failover-state-wait-promotion",
    "+failover-state-reconf-slaves",
    "+slave-reconf-inprog",
    "+new-epoch",
    "+slave",
    "+sentinel",
    "__sentinel__:hello",
];

pub(super) async fn run(args: &WatchArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let mut source = Source::new(&args.connect)?;
    let explanations = source.explain(args.group.as_deref()).await?;
    let mut events = args.connect.client()?;
    events.ask(&["PSUBSCRIBE", "*"]).await.map_err(|error| Failure::NoAnswer(error.to_string()))?;
    if args.output == Output::Json {
        let groups: Vec<&str> = explanations.iter().map(|one| one.facts.group.as_str()).collect();
        let start = json!({"time_ms": jiff::Timestamp::now().as_millisecond(), "event": "watching", "groups": groups});
        terminal.line(&start.to_string())?;
    } else if let Some(explanation) = explanations.first().filter(|_| args.group.is_some()) {
        terminal.explanation(explanation)?;
    } else {
        terminal.line(&format!("Watching {}", counted(explanations.len() as u64, "group")))?;
    }
    let mut watch = Watch {
        group: args.group.clone(),
        output: args.output,
        source,
        start: None,
        waits_for: String::new(),
    };
    loop {
        match timeout(QUIET, events.receive()).await {
            Err(_) => watch.show_wait(terminal).await?,
            Ok(Err(error)) => {
                return Err(Failure::NoAnswer(format!("the daemon closed the connection: {error}")));
            }
            Ok(Ok(message)) => {
                let words: Vec<&str> =
                    message.elements().unwrap_or_default().iter().filter_map(Reply::text).collect();
                if let ["pmessage", _, name, payload] = words[..]
                    && let Some(exit) = watch.event(name, payload, terminal).await?
                    && args.once
                {
                    return Ok(exit);
                }
            }
        }
    }
}

struct Watch {
    group: Option<String>,
    output: Output,
    source: Source,
    /// When the primary last replied, or when the switchover began.
    start: Option<Instant>,
    waits_for: String,
}

impl Watch {
    /// Shows an event. Returns how the failover ended, if it did.
    async fn event(
        &mut self,
        name: &str,
        payload: &str,
        terminal: &mut Terminal,
    ) -> Result<Option<Exit>, Failure> {
        let at = Instant::now();
        let words: Vec<&str> = payload.split(' ').collect();
        let is_about = |group: &String| words.contains(&group.as_str());
        if LEFT_OUT.contains(&name) || !self.group.as_ref().is_none_or(is_about) {
            return Ok(None);
        }
        let primary_down = name == "+sdown" && words.first() == Some(&"master");
        if primary_down && self.start.is_none() {
            self.begin(words.get(1).copied().unwrap_or_default(), at, terminal).await?;
        }
        if name == "+try-failover" {
            self.start.get_or_insert(at);
        }
        self.line(at, (name, Some(payload)), &about(name, &words, payload), terminal)?;
        let ended = match name {
            "+switch-master" => Some(Exit::Done),
            name if name.starts_with("-failover-abort") => Some(Exit::Found),
            _ => None,
        };
        if ended.is_some() {
            self.start = None;
        }
        Ok(ended)
    }

    /// The primary is down: the times count from its last reply.
    async fn begin(&mut self, group: &str, at: Instant, terminal: &mut Terminal) -> Result<(), Failure> {
        let facts = self.source.explain_one(group).await?.facts;
        let silent = facts.primary.last_reply.map_or(0, |last| facts.now.saturating_sub(last));
        let start = at.checked_sub(Duration::from_millis(silent)).unwrap_or(at);
        self.start = Some(start);
        self.line(start, ("last-reply", None), &format!("last reply of {}", facts.primary.address), terminal)
    }

    /// What a failover that makes no progress waits for.
    async fn show_wait(&mut self, terminal: &mut Terminal) -> Result<(), Failure> {
        let Some(group) = self.group.clone().filter(|_| self.start.is_some()) else { return Ok(()) };
        let explanation = self.source.explain_one(&group).await?;
        let text = sentence(&explanation.doing.line, explanation.facts.now);
        let key = format!("{:?}", std::mem::discriminant(&explanation.facts.activity));
        if explanation.facts.activity != Activity::Watching && key != self.waits_for {
            self.waits_for = key;
            self.line(Instant::now(), ("waiting", None), &text, terminal)?;
        }
        Ok(())
    }

    /// Only the events of the daemon have a payload.
    fn line(
        &self,
        at: Instant,
        (event, payload): (&str, Option<&str>),
        text: &str,
        terminal: &mut Terminal,
    ) -> Result<(), Failure> {
        let ago = i64::try_from(at.elapsed().as_millis()).unwrap_or(0);
        let clock = jiff::Zoned::now().checked_sub(jiff::SignedDuration::from_millis(ago));
        let micros =
            |start| u64::try_from(at.saturating_duration_since(start).as_micros()).unwrap_or(u64::MAX);
        let after = self.start.map(micros);
        if self.output == Output::Json {
            let time = clock.ok().map(|clock| clock.timestamp().as_millisecond());
            let object =
                json!({"time_ms": time, "after_us": after, "event": event, "payload": payload, "text": text});
            return Ok(terminal.line(&object.to_string())?);
        }
        let text = if payload.is_some() { &format!("{event:20}{text}") } else { text };
        let clock = clock.map(|clock| clock.strftime("%H:%M:%S%.3f").to_string()).unwrap_or_default();
        let after = after.map_or_else(String::new, |micros| {
            format!("{}.{} ms", grouped(micros / 1000), micros % 1000 / 100)
        });
        terminal.line(&format!("{clock}  {after:>11}  {text}"))?;
        Ok(())
    }
}

/// Shortens the payload of an event to its main value, usually an address.
fn about(name: &str, words: &[&str], payload: &str) -> String {
    let node = || match words {
        [_, _, host, port, ..] => with_port(host, port),
        _ => payload.to_owned(),
    };
    match name {
        "+odown" => agreement(payload).unwrap_or_else(node),
        "+switch-master" => match words {
            [_, _, _, host, port] => format!("clients are sent to {}", with_port(host, port)),
            _ => payload.to_owned(),
        },
        "+vote-for-leader" => words.first().copied().unwrap_or_default().to_owned(),
        _ => node(),
    }
}
