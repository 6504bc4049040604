//! Saves of the state, and what waits for them.

use std::collections::VecDeque;

use crate::types::ids::SaveNo;

/// Numbers the saves, and keeps what waits for them (`W`).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Saves<W> {
    next: u64,
    /// The saves without a result, each with the current epoch at its request.
    under_way: VecDeque<(SaveNo, u64)>,
    deferred: VecDeque<(SaveNo, W)>,
    /// The newest save under way that holds a vote or an epoch. Replies that show either wait for it.
    pub vote: Option<SaveNo>,
}

impl<W> Default for Saves<W> {
    fn default() -> Self {
        Self { next: 0, under_way: VecDeque::new(), deferred: VecDeque::new(), vote: None }
    }
}

impl<W> Saves<W> {
    /// Requests a save of the whole state, and returns its number. `current_epoch` is the epoch that it will
    /// hold.
    pub fn ask(&mut self, current_epoch: u64) -> SaveNo {
        self.next += 1;
        let save = SaveNo(self.next);
        self.under_way.push_back((save, current_epoch));
        save
    }

    /// The same for a save that holds a vote or an epoch.
    pub fn ask_for_vote(&mut self, current_epoch: u64) -> SaveNo {
        let save = self.ask(current_epoch);
        self.vote = Some(save);
        save
    }

    /// Keeps `what` until that save has a result.
    pub fn after(&mut self, save: SaveNo, what: W) {
        self.deferred.push_back((save, what));
    }

    /// Whether that save has no result yet.
    #[must_use]
    pub fn is_waiting(&self, save: SaveNo) -> bool {
        self.under_way.iter().any(|(waiting, _)| *waiting == save)
    }

    /// All saves up to `upto` are written, or have failed. Returns what waited for them, and the highest
    /// epoch that they hold.
    pub fn answered(&mut self, upto: SaveNo) -> (Vec<W>, Option<u64>) {
        let mut epoch = None;
        while let Some(&(save, at)) = self.under_way.front()
            && save <= upto
        {
            epoch = Some(at);
            self.under_way.pop_front();
        }
        if self.vote.is_some_and(|vote| vote <= upto) {
            self.vote = None;
        }
        let mut done = Vec::new();
        let mut rest = VecDeque::new();
        for (save, what) in self.deferred.drain(..) {
            if save <= upto { done.push(what) } else { rest.push_back((save, what)) }
        }
        self.deferred = rest;
        (done, epoch)
    }
}

/// What the model checker needs in addition.
#[cfg(feature = "sim")]
impl<W> Saves<W> {
    /// Everything that waits, oldest first.
    pub fn waiting(&self) -> impl Iterator<Item = &W> {
        self.deferred.iter().map(|(_, what)| what)
    }

    /// The same, to be changed: the model checker swaps the names of daemons.
    pub fn waiting_mut(&mut self) -> impl Iterator<Item = &mut W> {
        self.deferred.iter_mut().map(|(_, what)| what)
    }
}
