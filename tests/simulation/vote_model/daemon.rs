//! The votes of one daemon: the real functions, with a disk that is slow and may fail.

use vedette_core::types::ids::SaveNo;
use vedette_engine::engine::state::ballot::{self, Ballot};
use vedette_engine::engine::state::saves::Saves;

use super::network::{Id, Network, name};
use super::vote::Bug;

/// The state that remains after a crash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Disk {
    pub(crate) epoch: u64,
    pub(crate) leader_epoch: u64,
}

/// Messages that wait until the state is saved.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Waiting {
    /// A reply with this vote.
    Answer { vote: Ballot },
    /// Vote requests at that epoch, which wait for the daemon's own vote.
    OwnVote { epoch: u64 },
}

/// An attempt to be elected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Attempt {
    pub(crate) epoch: u64,
    pub(crate) own_vote_saved: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Daemon {
    pub(crate) current_epoch: u64,
    pub(crate) ballot: Ballot,
    pub(crate) attempt: Option<Attempt>,
    pub(crate) saves: Saves<Waiting>,
    pub(crate) newest_save: Option<SaveNo>,
    /// The write in progress: the last request that it covers, and its content.
    pub(crate) writing: Option<(SaveNo, Disk)>,
    pub(crate) disk: Disk,
    /// The highest epochs that were ever on the disk.
    pub(crate) highest: Disk,
    /// Whether the last write failed. If so, votes and epochs that were sent since then may be missing on disk.
    pub(crate) write_failed: bool,
}

impl Daemon {
    /// Begins an attempt. An earlier attempt has timed out.
    pub(crate) fn start(&mut self, me: Id, bug: Bug, network: &mut Network) {
        let epoch = ballot::next(self.current_epoch);
        self.current_epoch = epoch;
        self.attempt = Some(Attempt { epoch, own_vote_saved: false });
        self.ballot.cast(&mut self.current_epoch, epoch, name(me));
        let save = self.ask_for_save();
        if bug == Bug::VotesRequestedBeforeSaved {
            self.own_vote_saved(me, epoch, network);
        } else {
            self.saves.after(save, Waiting::OwnVote { epoch });
        }
    }

    /// A peer requests this daemon's vote.
    pub(crate) fn receive_request(&mut self, me: Id, from: Id, epoch: u64, bug: Bug, network: &mut Network) {
        if bug == Bug::LastRequestWins && self.ballot.epoch == epoch {
            self.ballot.epoch -= 1;
        }
        let cast = self.ballot.cast(&mut self.current_epoch, epoch, name(from));
        if cast.new_epoch || cast.voted {
            self.ask_for_save();
        }
        let vote = self.ballot.clone();
        let save = match self.saves.vote {
            None => return network.answer(me, vote),
            Some(_) if bug == Bug::VoteSentBeforeSaved => return network.answer(me, vote),
            Some(save) => save,
        };
        let answer = Waiting::Answer { vote };
        // A repeated request adds no second reply: it would only increase the number of states.
        if !self.saves.waiting().any(|waiting| *waiting == answer) {
            self.saves.after(save, answer);
        }
    }

    pub(crate) fn receive_hello(&mut self, epoch: u64) {
        if ballot::raise(&mut self.current_epoch, epoch) {
            let save = self.saves.ask(self.current_epoch);
            self.newest_save = Some(save);
        }
    }

    /// The epoch of this daemon's attempt, if the votes sent so far are enough to elect the daemon.
    pub(crate) fn elected(&self, me: Id, needed: usize, network: &Network) -> Option<u64> {
        let Attempt { epoch, .. } = self.attempt.filter(|attempt| attempt.own_vote_saved)?;
        let replies = network.votes.iter().filter(|(voter, _)| *voter != me).map(|(_, vote)| vote);
        (ballot::votes(&self.ballot, replies, name(me), epoch) >= needed).then_some(epoch)
    }

    /// Begins to write the current state, if a save is requested and the disk is idle.
    pub(crate) fn begin_write(&mut self) {
        if self.writing.is_some() {
            return;
        }
        if let Some(save) = self.newest_save.take() {
            let disk = Disk { epoch: self.current_epoch, leader_epoch: self.ballot.epoch };
            self.writing = Some((save, disk));
        }
    }

    pub(crate) fn end_write(&mut self, me: Id, ok: bool, network: &mut Network) {
        let Some((upto, disk)) = self.writing.take() else { return };
        if ok {
            self.put_on_disk(disk);
        }
        self.write_failed = !ok;
        let (done, epoch) = self.saves.answered(upto);
        if let Some(epoch) = epoch {
            network.hello(epoch);
        }
        for what in done {
            match what {
                Waiting::Answer { vote } => network.answer(me, vote),
                Waiting::OwnVote { epoch } => self.own_vote_saved(me, epoch, network),
            }
        }
        // No save is pending. Reset the save numbers, so that states that differ only in them become equal.
        if self.newest_save.is_none() {
            self.saves = Saves::default();
        }
    }

    /// The process crashes and restarts from its file. If `landed`, the write in progress reached the disk.
    /// After a failed write, the real daemon doesn't vote for ten seconds. In that time the running elections
    /// end, and the daemon learns their epochs from hellos. In the model it learns them at once.
    pub(crate) fn crash(&mut self, landed: bool) {
        if let Some((_, disk)) = self.writing
            && landed
        {
            self.put_on_disk(disk);
        }
        let skipped_epoch = if self.write_failed { self.current_epoch } else { 0 };
        *self = Self {
            current_epoch: self.disk.epoch.max(skipped_epoch),
            ballot: Ballot::restored(self.disk.leader_epoch.max(skipped_epoch)),
            write_failed: self.write_failed,
            disk: self.disk,
            highest: self.highest,
            ..Self::default()
        };
    }

    fn put_on_disk(&mut self, disk: Disk) {
        self.disk = disk;
        self.highest.epoch = self.highest.epoch.max(disk.epoch);
        self.highest.leader_epoch = self.highest.leader_epoch.max(disk.leader_epoch);
    }

    fn own_vote_saved(&mut self, me: Id, epoch: u64, network: &mut Network) {
        if let Some(attempt) = self.attempt.as_mut().filter(|attempt| attempt.epoch == epoch) {
            attempt.own_vote_saved = true;
            network.request_votes(me, epoch);
        }
    }

    fn ask_for_save(&mut self) -> SaveNo {
        let save = self.saves.ask_for_vote(self.current_epoch);
        self.newest_save = Some(save);
        save
    }
}
