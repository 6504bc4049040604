//! The end of a copy: the same servers are still the primaries, and their replicas have all of it.

use tokio::time::sleep;

use super::request::{POLL_PERIOD, Request};
use crate::targets::{Target, Targets};
use crate::transfer::Copied;
use crate::transfer::replicas::{Behind, Patience, behind};
use crate::{Error, Screen, Work};

fn replica_count(target: &Target) -> usize {
    target.before.parsed().replicas.len()
}

/// `targets` are the primaries as they were before the copy.
pub(super) async fn confirm(
    request: &Request,
    targets: &Targets,
    copied: &mut Copied,
    screen: &Screen,
) -> Result<(), Error> {
    screen.begin("Waiting for the replicas", Work::Wait);
    let (mut present, mut patience) = (request.targets(screen).await?, Patience::new());
    let goals: Vec<u64> = present.primaries.iter().map(|one| one.before.parsed().sent).collect();
    loop {
        targets.check_unchanged(&present)?;
        let pairs = || targets.primaries.iter().zip(&present.primaries);
        copied.evicted = request.trace.evicted();
        let late: Behind =
            present.primaries.iter().zip(&goals).flat_map(|(one, goal)| behind(&one.before, *goal)).collect();
        let connected: usize = present.primaries.iter().map(replica_count).sum();
        copied.replicas = (connected - late.len()) as u64;
        // A replica that has left may be the next primary. So may one that the daemon knows, and that has no link.
        let left = pairs().find(|(old, new)| replica_count(new) < replica_count(old));
        let known =
            if targets.is_cluster { Ok(0) } else { request.nodes.replicas().await.map(|all| all.len()) };
        let why = match (late.keys().next(), left, known) {
            (Some(replica), ..) => format!("the replica {replica} hasn't confirmed them"),
            (None, _, Err(error)) => format!("its replicas are unknown ({error})"),
            // The daemon counts the replica that has left as down, and would promote one that has the keys.
            (None, _, Ok(known)) if (1..=connected).contains(&known) => return Ok(()),
            (None, Some((old, _)), _) => format!("a replica of {} has disconnected", old.before.address),
            (None, None, Ok(known)) if connected < known => {
                format!("only {connected} of {known} running replicas are connected")
            }
            (None, None, Ok(_)) => return Ok(()),
        };
        if patience.has_ended(&late, &**screen) {
            return Err(Error::Failed(format!(
                "the primary has the keys, but {why}, so a failover can lose them"
            )));
        }
        sleep(POLL_PERIOD).await;
        present = request.targets(screen).await?;
    }
}
