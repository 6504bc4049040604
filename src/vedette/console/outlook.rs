//! Whether clients can write after a switchover: the warning before it, and the check of its result.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Failure;
use super::source::Source;
use crate::types::explanation::{Facts, Outlook, Promotion, Writes, shell_word};

/// The old primary is usually a replica again within a second. It may have to copy all data first.
const LONGEST_WAIT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The warning if the next primary would refuse writes, or might. Without `to`, the daemon chooses the replica.
pub(super) fn before(facts: &Facts, to: Option<&str>) -> Option<String> {
    let promotion = if facts.writes.has_primary() { Promotion::Switchover } else { Promotion::Failover };
    let outlook = match facts.replicas.iter().find(|replica| Some(replica.node.address.as_str()) == to) {
        Some(next) => facts.outlook(&next.node, promotion),
        None => facts.worst_outlook(promotion)?,
    };
    let effect = match outlook {
        Outlook::Accepts => return None,
        Outlook::Unknown(why) => {
            format!("It is unknown whether clients can write afterwards: {}", why.text())
        }
        Outlook::Refuses(why) => format!("Clients can't write afterwards: {}", why.text()),
    };
    Some(format!("{effect}. 'vedette doctor' says what helps."))
}

/// Waits until the new primary shows that it accepts writes. Fails if it doesn't.
pub(super) async fn after(source: &mut Source, group: &str) -> Result<(), Failure> {
    let deadline = Instant::now() + LONGEST_WAIT;
    loop {
        let facts = source.explain_one(group).await?.facts;
        let Some(why) = why_no_writes(&facts, source.is_genuine) else { return Ok(()) };
        if Instant::now() >= deadline {
            return Err(Failure::Refused(format!(
                "now {} is the primary, but {why}. vedette doctor {} says what helps",
                facts.primary.address,
                shell_word(group)
            )));
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn why_no_writes(facts: &Facts, is_sentinel: bool) -> Option<String> {
    let server = &facts.primary.server;
    let needed = facts.needed_replicas().unwrap_or(1);
    match (&facts.writes, server.good_replicas) {
        (_, Some(good)) if (good as u64) < needed => Some(format!(
            "it refuses writes: its replicas in sync ({good}) are fewer than its min-replicas-to-write"
        )),
        (Writes::Refused { .. }, _) => Some("clients can't write to it".to_owned()),
        // redis-sentinel shows INFO only to users with the right for SENTINEL INFO-CACHE.
        _ if server.guards_writes.is_none() && !is_sentinel => {
            Some("it is unknown whether it accepts writes: it has not reported its state".to_owned())
        }
        _ => None,
    }
}
