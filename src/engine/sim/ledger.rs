//! The failover attempts of the whole fleet, reconstructed from events and commands.

use std::collections::{BTreeMap, BTreeSet};

use super::facts::Fact;
use super::invariants::vote;
use super::plan::DaemonId;

/// One daemon's attempt to fail a group over.
#[derive(Clone, Debug)]
pub(crate) struct Attempt {
    pub(crate) daemon: DaemonId,
    pub(crate) epoch: u64,
    /// Started by SENTINEL FAILOVER, which needs no votes.
    pub(crate) forced: bool,
    pub(crate) elected: bool,
    /// The node that was sent SLAVEOF NO ONE.
    pub(crate) promoted: Option<String>,
    /// In a planned switchover: the old primary and the candidate that it was made to follow.
    pub(crate) handover: Option<(String, String)>,
}

impl Attempt {
    /// Planned switchovers must not lose writes.
    pub(crate) const fn is_planned(&self) -> bool {
        self.handover.is_some()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    attempts: BTreeMap<(String, u64), Vec<Attempt>>,
    /// The epoch of each daemon's running attempt.
    current: BTreeMap<(DaemonId, String), u64>,
    forced: BTreeMap<(DaemonId, String), bool>,
    /// Votes, and whether the daemon has lost its record of the vote since.
    votes: BTreeMap<(String, u64, DaemonId), (String, bool)>,
    /// Epochs that may have two leaders: a daemon voted twice because it had lost its first vote, or was
    /// elected by too few because it had lost its list of peers.
    two_leaders_allowed: BTreeSet<(String, u64)>,
    forgot_state: BTreeSet<DaemonId>,
    /// Up to this epoch a daemon has lost its votes in a group. Answers with these votes may still arrive.
    forgotten: BTreeMap<(DaemonId, String), u64>,
    fleet: usize,
}

impl Ledger {
    /// Records a fact. Called before the invariants check it.
    pub(crate) fn note(&mut self, daemon: DaemonId, fact: &Fact) {
        self.note_vote(daemon, fact);
        match fact {
            Fact::Forgot { group, epoch } => {
                self.forgot_state.insert(daemon);
                if let Some(group) = group {
                    let upto = self.forgotten.entry((daemon, group.clone())).or_default();
                    *upto = (*upto).max(*epoch);
                }
                for ((of, _, id), (_, forgotten)) in &mut self.votes {
                    *forgotten |= *id == daemon && group.as_ref().is_none_or(|name| name == of);
                }
                self.current
                    .retain(|(id, of), _| *id != daemon || group.as_ref().is_some_and(|name| name != of));
            }
            Fact::Started { fleet } => {
                self.fleet = *fleet;
                self.current.retain(|(id, _), _| *id != daemon);
                self.forced.retain(|(id, _), _| *id != daemon);
            }
            Fact::Forced { group } => {
                self.forced.insert((daemon, group.clone()), true);
            }
            Fact::Event { event, known } => {
                let Some(group) = &event.group else { return };
                let key = (daemon, group.as_str().to_owned());
                match event.name {
                    "+try-failover" => {
                        let forced = self.forced.remove(&key).unwrap_or(false);
                        self.current.insert(key.clone(), event.epoch);
                        self.attempts.entry((key.1, event.epoch)).or_default().push(Attempt {
                            daemon,
                            epoch: event.epoch,
                            forced,
                            elected: false,
                            promoted: None,
                            handover: None,
                        });
                    }
                    "+elected-leader" => {
                        let peers = known.as_ref().map_or(0, |known| known.known_sentinels.len());
                        if peers + 1 < self.fleet && self.ever_forgot(daemon) {
                            self.two_leaders_allowed.insert((key.1.clone(), event.epoch));
                        }
                        if let Some(attempt) = self.current_mut(daemon, &key.1) {
                            attempt.elected = true;
                        }
                    }
                    "-failover-abort-not-elected"
                    | "-failover-abort-no-good-slave"
                    | "-failover-abort-slave-timeout"
                    | "-failover-abort-master-timeout"
                    | "-failover-abort-master-refused"
                    | "+switch-master"
                    | "-monitor" => {
                        self.current.remove(&key);
                    }
                    "+reset-master" => {
                        // SENTINEL RESET also clears the list of peers.
                        self.forgot_state.insert(daemon);
                        self.current.remove(&key);
                    }
                    _ => {}
                }
            }
            // A forged request can make a daemon vote for itself in a later epoch. Its attempt stays where it was.
            Fact::Asked { group, epoch, candidate: Some(_), .. } => {
                if self.at(group, *epoch).iter().any(|attempt| attempt.daemon == daemon)
                    && self.current(daemon, group).is_some_and(|mine| !mine.elected)
                {
                    self.current.insert((daemon, group.clone()), *epoch);
                }
            }
            Fact::VotedForSelf { group, epoch } => {
                let Some(mine) = self.current(daemon, group).filter(|mine| mine.epoch < *epoch) else {
                    return;
                };
                // The same attempt continues at a higher epoch, after a split vote or an election in another
                // group.
                let again = Attempt { epoch: *epoch, ..mine.clone() };
                self.current.insert((daemon, group.clone()), *epoch);
                self.attempts.entry((group.clone(), *epoch)).or_default().push(again);
            }
            Fact::Slaveof { group, node, target: None, .. } => {
                // SLAVEOF NO ONE to the old primary only undoes a planned switchover.
                if let Some(attempt) = self.current_mut(daemon, group)
                    && attempt.handover.as_ref().is_none_or(|(old, _)| old != node)
                {
                    attempt.promoted.get_or_insert_with(|| node.clone());
                }
            }
            Fact::Slaveof { group, node, target: Some(target), .. } => {
                if let Some(attempt) = self.current_mut(daemon, group)
                    && attempt.forced
                    && attempt.promoted.is_none()
                {
                    attempt.handover.get_or_insert_with(|| (node.clone(), target.clone()));
                }
            }
            Fact::Saved
            | Fact::HelloSent(_)
            | Fact::HelloReceived(_)
            | Fact::Asked { .. }
            | Fact::Opinion { .. }
            | Fact::Voted { .. }
            | Fact::AddressSent { .. }
            | Fact::EpochSent { .. } => {}
        }
    }

    /// A replica has refused the daemon's SLAVEOF. If that was its promotion, the daemon may choose another one.
    pub(crate) fn note_refusal(&mut self, daemon: DaemonId, group: &str, node: &str) {
        if let Some(attempt) = self.current_mut(daemon, group) {
            attempt.promoted.take_if(|promoted| promoted == node);
        }
    }

    /// The daemon's running attempt.
    pub(crate) fn current(&self, daemon: DaemonId, group: &str) -> Option<&Attempt> {
        let epoch = self.current.get(&(daemon, group.to_owned()))?;
        self.at(group, *epoch).iter().rev().find(|attempt| attempt.daemon == daemon)
    }

    /// All attempts at an epoch.
    pub(crate) fn at(&self, group: &str, epoch: u64) -> &[Attempt] {
        self.attempts.get(&(group.to_owned(), epoch)).map_or(&[], Vec::as_slice)
    }

    /// Whether two nodes were promoted in the same epoch, at least one by SENTINEL FAILOVER, which needs no
    /// votes, or by a daemon that had lost state. Sentinel's protocol allows both.
    pub(crate) fn contested(&self, group: &str, epoch: u64) -> bool {
        let promoted = self.at(group, epoch).iter().filter(|attempt| attempt.promoted.is_some());
        promoted.clone().count() > 1
            && (self.allows_two_leaders(group, epoch) || promoted.clone().any(|attempt| attempt.forced))
    }

    /// Whether the epoch may have two leaders, because daemons that had lost state decided it.
    pub(crate) fn allows_two_leaders(&self, group: &str, epoch: u64) -> bool {
        self.two_leaders_allowed.contains(&(group.to_owned(), epoch))
    }

    /// Whether the daemon ever lost state.
    pub(crate) fn ever_forgot(&self, daemon: DaemonId) -> bool {
        self.forgot_state.contains(&daemon)
    }

    /// Whether the daemon has lost its vote at that epoch.
    pub(crate) fn forgot_vote(&self, daemon: DaemonId, group: &str, epoch: u64) -> bool {
        self.forgotten.get(&(daemon, group.to_owned())).is_some_and(|upto| epoch <= *upto)
    }

    /// Whether the daemon that led the failover of that epoch has lost its record since.
    pub(crate) fn leader_forgot(&self, group: &str, epoch: u64) -> bool {
        self.at(group, epoch).iter().any(|attempt| self.forgot_vote(attempt.daemon, group, epoch))
    }

    fn note_vote(&mut self, daemon: DaemonId, fact: &Fact) {
        let Some((group, leader, epoch)) = vote(fact) else { return };
        let key = (group.to_owned(), epoch, daemon);
        let late = self.forgot_vote(daemon, group, epoch);
        let first = self.votes.entry(key).or_insert_with(|| (leader.to_owned(), late));
        if first.1 && first.0 != leader {
            self.two_leaders_allowed.insert((group.to_owned(), epoch));
            *first = (leader.to_owned(), late);
        }
    }

    /// Whether any epoch of the group is contested.
    pub(crate) fn ever_contested(&self, group: &str) -> bool {
        self.attempts.keys().any(|(name, epoch)| name == group && self.contested(name, *epoch))
    }

    /// The number of attempts, and of those that promoted a replica.
    pub(crate) fn counts(&self) -> (usize, usize) {
        let all = self.attempts.values().flatten();
        (all.clone().count(), all.filter(|attempt| attempt.promoted.is_some()).count())
    }

    fn current_mut(&mut self, daemon: DaemonId, group: &str) -> Option<&mut Attempt> {
        let epoch = self.current.get(&(daemon, group.to_owned()))?;
        let attempts = self.attempts.get_mut(&(group.to_owned(), *epoch))?;
        attempts.iter_mut().rev().find(|attempt| attempt.daemon == daemon)
    }
}
