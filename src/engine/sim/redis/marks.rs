//! The one library of functions that a simulated node can hold.

use super::*;

impl FakeRedis {
    pub(super) fn read_mark(&self) -> Reply {
        match self.mark {
            _ if self.loading_until.is_some() => Reply::err("LOADING Redis is loading the dataset in memory"),
            Some(mark) => Reply::bulk(mark.name()),
            None => Reply::err("ERR Function not found"),
        }
    }

    /// FUNCTION LOAD or FUNCTION DELETE. During a pause it fails at once.
    pub(super) fn change_mark(&mut self, args: &[Bytes], now: Time, effects: &mut Vec<Effect>) -> Reply {
        if !self.is_primary() || self.paused_until.is_some() || self.good_replicas(now) < self.min_replicas {
            return Reply::err("READONLY You can't write against a read only replica.");
        }
        let text = args.last().map(|word| String::from_utf8_lossy(word)).unwrap_or_default();
        self.mark = match text.strip_prefix("#!lua name=") {
            Some(_) if self.mark.is_some() => return Reply::err("ERR Function vedette_mark already exists"),
            Some(code) => code.lines().next().and_then(Mark::parse),
            None if self.mark.is_some_and(|mark| mark.name() == text) => None,
            None => return Reply::err("ERR Library not found"),
        };
        if self.has_backlog {
            self.feed(Item::Mark(self.mark), effects);
        }
        Reply::OK
    }
}
