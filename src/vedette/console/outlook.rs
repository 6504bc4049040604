//! Whether clients can write after a switchover: the warning before it, and the check of its result.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use super::Failure;
use super::source::Source;
use crate::types::explanation::{Facts, Outlook, Promotion, WriteRefusal, Writes, shell_word};

/// How long a refusal must last that waiting can't end. The reports that foretold it can be some seconds old.
const CERTAIN_AFTER: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Without `to`, the daemon chooses the replica.
fn outlook(facts: &Facts, to: Option<&str>) -> Option<Outlook> {
    let promotion = if facts.writes.has_primary() { Promotion::Switchover } else { Promotion::Failover };
    match facts.replicas.iter().find(|replica| Some(replica.node.address.as_str()) == to) {
        Some(next) => Some(facts.outlook(&next.node, promotion)),
        None => facts.worst_outlook(promotion),
    }
}

/// The warning if the next primary would refuse writes, or might.
pub(super) fn before(facts: &Facts, to: Option<&str>) -> Option<String> {
    let effect = match outlook(facts, to)? {
        Outlook::Accepts => return None,
        Outlook::Unknown(why) => {
            format!("It is unknown whether clients can write afterwards: {}", why.text())
        }
        Outlook::Refuses(why) => format!("Clients can't write afterwards: {}", why.text()),
    };
    Some(format!("{effect}. 'vedette doctor' says what helps."))
}

/// Waits until the new primary shows that it accepts writes. Its replicas may have to copy all data first. `earlier` is
/// the group before the switchover.
pub(super) async fn after(
    source: &mut Source,
    earlier: &Facts,
    to: Option<&str>,
    deadline: Instant,
) -> Result<(), Failure> {
    let (group, start) = (&earlier.group, Instant::now());
    let was_foretold = matches!(outlook(earlier, to), Some(Outlook::Refuses(_)));
    let (mut refusal, mut silence) = (None, "it has not reported its state".to_owned());
    while let Ok(answer) = timeout_at(deadline, source.explain_one(group)).await {
        match answer.map(|explanation| explanation.facts) {
            Ok(facts) => {
                refusal = facts.why_no_writes();
                // redis-sentinel shows INFO only to users with the right for SENTINEL INFO-CACHE.
                if refusal.is_none() && (facts.primary.server.guards_writes.is_some() || source.is_genuine) {
                    return Ok(());
                }
                let is_full = matches!(facts.writes, Writes::Refused { cause: WriteRefusal::Memory { .. } });
                if refusal.is_some() && (was_foretold || is_full) && start.elapsed() >= CERTAIN_AFTER {
                    break;
                }
            }
            Err(error) => silence = error.to_string(),
        }
        if Instant::now() >= deadline {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    let (done, group) = ("the switchover is done, so don't repeat it", shell_word(group));
    Err(match refusal {
        Some(why) => Failure::Refused(format!(
            "{done}. But the new primary refuses writes: {why}. vedette doctor {group} says what helps"
        )),
        None => Failure::Timeout(format!(
            "{done}. But it is unknown whether the new primary accepts writes: {silence}. See vedette status {group}"
        )),
    })
}
