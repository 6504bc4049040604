//! What is copied, where to, and the connections for it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::selection::Selection;
use crate::fleet::{Login, Nodes};
use crate::layout::PATIENCE;
use crate::peer::{Breaks, Peer};
use crate::scratch::Scratch;
use crate::targets::Targets;
use crate::transfer::reader::Reader;
use crate::transfer::temporary::sweep;
use crate::transfer::trace::{State, Trace};
use crate::transfer::writer::Writer;
use crate::{Error, Screen, Work};

const CLEAN_UP_TIMEOUT: Duration = Duration::from_secs(10);
/// The wait for the number of evictions after a copy has failed.
const COUNT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a single server may be out of reach.
const ABSENCE: Duration = Duration::from_secs(15);
pub(super) const POLL_PERIOD: Duration = Duration::from_millis(100);

pub struct Request {
    pub nodes: Nodes,
    pub login: Login,
    pub selection: Selection,
    pub replace: bool,
    /// The selected keys that the snapshot lacks are deleted. Needs `replace`.
    pub is_exact: bool,
    /// The target's data are stored before the copy.
    pub has_undo: bool,
    /// The target must send them as a snapshot, because no scan is allowed.
    pub needs_snapshot: bool,
    /// Set while the primaries may have temporary keys of this copy.
    pub has_temporary_keys: AtomicBool,
    /// Of the connections to the primaries and the daemon.
    pub breaks: Breaks,
    pub trace: Trace,
}

/// The connections to a scratch server and to each primary.
pub(super) struct Links {
    pub(super) from: Reader,
    pub(super) to: Vec<Writer>,
}

impl Request {
    pub(super) async fn targets(&self, screen: &Screen) -> Result<Targets, Error> {
        let found = Targets::find(&self.nodes, &self.login, self.breaks.clone(), &**screen).await;
        let targets = found.inspect_err(|error| self.breaks.note(error))?;
        if self.trace.state() != State::Unchanged {
            self.note_evictions(&targets);
        }
        Ok(targets)
    }

    pub(super) fn note_evictions(&self, targets: &Targets) {
        targets.primaries.iter().for_each(|one| self.trace.note_evictions(&one.before));
    }

    /// As [`Self::targets`], for primaries that have answered before. It outlasts a failover or a fault of the network.
    pub(super) async fn targets_again(&self, is_cluster: bool, screen: &Screen) -> Result<Targets, Error> {
        let (can_fail_over, since) = (is_cluster || matches!(self.nodes, Nodes::OfGroup(..)), Instant::now());
        let limit = if can_fail_over { PATIENCE } else { ABSENCE };
        screen.begin("Looking for the primary", Work::Wait);
        loop {
            let found = self.targets(screen).await;
            let may_pass = self.breaks.take() || can_fail_over;
            if found.is_ok() || !may_pass || since.elapsed() > limit {
                return found;
            }
            sleep(POLL_PERIOD).await;
        }
    }

    pub(super) async fn links(
        &self,
        scratch: &Scratch,
        targets: &Targets,
        screen: &Screen,
    ) -> Result<Links, Error> {
        let from = Reader::open(Peer::connect(&scratch.client, &scratch.node.address).await?, false).await?;
        let mut to = Vec::new();
        for peer in targets.connect().await? {
            to.push(Writer::open(peer, self.replace, screen).await?);
        }
        Ok(Links { from, to })
    }

    /// Counts the evictions of a copy that has failed or was interrupted, and deletes its temporary keys.
    pub async fn clean_up(&self, screen: &Screen) {
        if self.trace.may_lack_evictions() {
            // The primary first executes what it has received on the closed connection.
            sleep(POLL_PERIOD).await;
            if !matches!(timeout(COUNT_TIMEOUT, self.targets(screen)).await, Ok(Ok(_))) {
                screen.note("The target doesn't answer, so it is unknown whether it has evicted keys.");
            }
        }
        let clean = async {
            loop {
                // The primary first executes what it has received on the closed connection.
                sleep(POLL_PERIOD).await;
                if sweep_all(&self.targets(screen).await?, false).await? {
                    return Ok::<_, Error>(());
                }
            }
        };
        if self.has_temporary_keys.load(Ordering::Relaxed)
            && timeout(CLEAN_UP_TIMEOUT, clean).await != Ok(Ok(()))
        {
            screen
                .note("Temporary keys 'vedette-restore:*' may be left. Repeating the command deletes them.");
        }
    }
}

/// Deletes the temporary keys of restores that have ended. Returns whether none is left.
pub(super) async fn sweep_all(targets: &Targets, begins_again: bool) -> Result<bool, Error> {
    let mut is_clean = true;
    for mut peer in targets.connect().await? {
        for database in peer.databases().await? {
            peer.select(database).await?;
            is_clean &= sweep(&mut peer, begins_again).await?;
        }
        peer.wait_until_freed().await?;
    }
    Ok(is_clean)
}
