//! Renews this member's own Lease. It shows the other members that this one is alive, its address, the
//! primaries that it considers down, and the epochs that it promised.

use std::collections::BTreeMap;
use std::time::Duration;

use super::failover::{MEMBER_SECONDS, MOST_OPINIONS, MOST_PROMISES, MemberLease, Opinion};
use crate::types::ids::{GroupName, RunId, Version};
use crate::types::objects::{About, Answer, Call, Lease, Object};
use crate::types::time::Time;

/// Time between two renewals.
const RENEWAL: Duration = Duration::from_secs(2);
/// Opinions that change within this time are written together.
const TOGETHER: Duration = Duration::from_millis(20);
/// Pause after a write that failed.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// What is known of the stored Lease, or the call in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The stored version is unknown.
    Unknown,
    Reading,
    /// The stored version is the one that was written or read last.
    Known,
    Writing {
        began: Time,
        epoch: u64,
    },
}

/// How far a promise has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    New,
    /// Part of the last write, which is not answered yet.
    Sent,
    Written,
}

/// An epoch that a claim is about to commit. It is written here first, so that it survives if the group's
/// Lease is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Promise {
    epoch: u64,
    state: State,
}

#[derive(Debug)]
pub(crate) struct Membership {
    name: String,
    id: RunId,
    phase: Phase,
    version: Option<Version>,
    /// What the Lease held before the first write of this process.
    found: Option<MemberLease>,
    /// How often this member has started, for `leaseTransitions`. `None` before the first write.
    starts: Option<u64>,
    announce: String,
    /// The highest committed epoch of all groups, as far as this member knows.
    epoch: u64,
    /// The highest committed epoch that is stored in the Lease.
    recorded: u64,
    /// Promised epochs above `epoch`.
    promised: BTreeMap<GroupName, Promise>,
    /// The highest committed epoch that an earlier run of this process stored.
    earlier: u64,
    down: BTreeMap<GroupName, Opinion>,
    /// Time of the oldest change that isn't written yet.
    news_at: Option<Time>,
    /// When the last successful write began.
    renewed_at: Option<Time>,
    /// When the last write began, successful or not.
    tried_at: Option<Time>,
    /// No call is made before this time.
    pause_until: Option<Time>,
    /// The last write had a conflict.
    contested: bool,
    leaving: bool,
    left: bool,
}

impl Membership {
    pub(crate) const fn new(name: String, id: RunId) -> Self {
        Self {
            name,
            id,
            phase: Phase::Unknown,
            version: None,
            found: None,
            starts: None,
            announce: String::new(),
            epoch: 0,
            recorded: 0,
            promised: BTreeMap::new(),
            earlier: 0,
            down: BTreeMap::new(),
            news_at: None,
            renewed_at: None,
            tried_at: None,
            pause_until: None,
            contested: false,
            leaving: false,
            left: false,
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Sets the address at which this member listens.
    pub(crate) fn announce(&mut self, at: String, now: Time) {
        if self.announce != at {
            self.announce = at;
            self.news_at.get_or_insert(now);
        }
    }

    /// Takes note of a committed epoch. It is written with the next renewal.
    pub(crate) fn committed(&mut self, epoch: u64) {
        self.epoch = self.epoch.max(epoch);
    }

    /// Promises an epoch before it is committed. Returns whether the promise is already stored. If not, it is
    /// written soon.
    pub(crate) fn promise(&mut self, group: &GroupName, epoch: u64, now: Time) -> bool {
        if self.is_recorded(group, epoch) {
            return true;
        }
        if self.promised(group) < epoch {
            self.take_promise(group, Promise { epoch, state: State::New });
            self.news_at.get_or_insert(now);
        }
        false
    }

    fn take_promise(&mut self, group: &GroupName, promise: Promise) {
        if self.promised.len() < MOST_PROMISES || self.promised.contains_key(group) {
            self.promised.insert(group.clone(), promise);
        } else {
            // Without room for the group, the epoch is stored as the committed one, which covers all groups.
            self.committed(promise.epoch);
        }
    }

    /// Whether the stored Lease has this epoch or a later one.
    pub(crate) fn is_recorded(&self, group: &GroupName, epoch: u64) -> bool {
        let there = |promise: &Promise| promise.state == State::Written && promise.epoch >= epoch;
        self.recorded >= epoch || self.promised.get(group).is_some_and(there)
    }

    /// The promised epoch of a group, from this run of the process or an earlier one. 0 without a promise.
    pub(crate) fn promised(&self, group: &GroupName) -> u64 {
        self.promised.get(group).map_or(0, |promise| promise.epoch)
    }

    pub(crate) const fn earlier(&self) -> u64 {
        self.earlier
    }

    /// Sets or removes this member's opinion that a group's primary is down. Returns false if there is no
    /// room for it.
    pub(crate) fn set_opinion(&mut self, group: &GroupName, opinion: Option<Opinion>, now: Time) -> bool {
        if self.down.get(group) == opinion.as_ref() {
            return true;
        }
        match opinion {
            Some(_) if self.down.len() >= MOST_OPINIONS && !self.down.contains_key(group) => return false,
            Some(opinion) => drop(self.down.insert(group.clone(), opinion)),
            None => drop(self.down.remove(group)),
        }
        self.news_at.get_or_insert(now);
        true
    }

    /// Releases the Lease, because the process ends.
    pub(crate) const fn leave(&mut self, now: Time) {
        self.leaving = true;
        self.news_at = Some(now);
        self.pause_until = None;
    }

    /// After [`Self::leave`]: whether the Lease is released.
    pub(crate) const fn has_left(&self) -> bool {
        self.left
    }

    /// Whether the other members still count this one as alive, as far as it can know.
    pub(crate) fn is_fresh(&self, now: Time) -> bool {
        self.renewed_at.is_some_and(|at| now < at + Duration::from_secs(MEMBER_SECONDS))
    }

    /// When to call [`Self::step`] next.
    pub(crate) fn next_deadline(&self) -> Option<Time> {
        let due = match self.phase {
            _ if self.left => return None,
            Phase::Reading | Phase::Writing { .. } => return None,
            Phase::Unknown => self.tried_at.unwrap_or(Time::ZERO),
            Phase::Known => {
                let renewal = self.tried_at.map_or(Time::ZERO, |at| at + RENEWAL);
                let together = if self.leaving { Duration::ZERO } else { TOGETHER };
                self.news_at.map_or(renewal, |at| renewal.min(at + together))
            }
        };
        Some(self.pause_until.map_or(due, |until| due.max(until)))
    }

    /// The call to the API server that is due now.
    pub(crate) fn step(&mut self, now: Time) -> Option<Call> {
        if self.next_deadline().is_none_or(|at| now < at) {
            return None;
        }
        self.pause_until = None;
        if self.phase == Phase::Unknown {
            self.phase = Phase::Reading;
            return Some(Call::ReadLease { name: self.name.clone() });
        }
        self.phase = Phase::Writing { began: now, epoch: self.epoch };
        // A committed epoch makes promises up to it superfluous.
        self.promised.retain(|_, promise| promise.epoch > self.epoch);
        for promise in self.promised.values_mut().filter(|promise| promise.state == State::New) {
            promise.state = State::Sent;
        }
        self.tried_at = Some(now);
        self.news_at = None;
        let starts =
            *self.starts.get_or_insert_with(|| self.found.take().map_or(0, |found| found.transitions) + 1);
        let lease = MemberLease {
            holder: (!self.leaving).then(|| self.id.clone()),
            seconds: MEMBER_SECONDS,
            transitions: starts,
            announce: self.announce.clone(),
            epoch: self.epoch,
            promised: self.promised.iter().map(|(group, promise)| (group.clone(), promise.epoch)).collect(),
            down: if self.leaving { BTreeMap::new() } else { self.down.clone() },
            unknown: BTreeMap::new(),
        };
        let (name, version, fields) = (self.name.clone(), self.version.clone(), lease.print());
        Some(Call::WriteLease { name, version, fields, about: About::Member })
    }

    /// Takes the answer to the call of [`Self::step`].
    pub(crate) fn answered(&mut self, answer: Answer, now: Time) {
        let written = match self.phase {
            Phase::Writing { began, epoch } => Some((began, epoch)),
            Phase::Unknown | Phase::Reading | Phase::Known => None,
        };
        match answer {
            Answer::Read(object) => {
                self.phase = Phase::Known;
                self.version = None;
                if let Some(Object::Lease(Lease { version, fields, .. })) = object {
                    self.version = Some(version);
                    self.found = MemberLease::parse(&fields).ok();
                    // An earlier run of this process may have known later epochs.
                    if let Some(found) = self.found.clone() {
                        self.earlier = if self.starts.is_none() { found.epoch } else { self.earlier };
                        self.epoch = self.epoch.max(found.epoch);
                        self.recorded = self.recorded.max(found.epoch);
                        for (group, epoch) in &found.promised {
                            if self.promised(group) <= *epoch {
                                self.take_promise(group, Promise { epoch: *epoch, state: State::Written });
                            }
                        }
                    }
                }
                self.news_at.get_or_insert(now);
            }
            Answer::Landed(version) => {
                self.phase = Phase::Known;
                self.version = Some(version);
                self.contested = false;
                if let Some((began, epoch)) = written {
                    self.renewed_at = Some(began);
                    self.recorded = self.recorded.max(epoch);
                }
                for promise in self.promised.values_mut().filter(|promise| promise.state == State::Sent) {
                    promise.state = State::Written;
                }
                // A write that began before the end was requested doesn't count.
                self.left = self.leaving && self.news_at.is_none();
            }
            // The first conflict can come from an own write whose answer was lost. A second one means that
            // another process writes this Lease too.
            Answer::Conflict if !std::mem::replace(&mut self.contested, true) => self.phase = Phase::Unknown,
            Answer::Conflict => self.failed(RETRY_PAUSE, now),
            // After a longer pause the others would count this member as dead.
            Answer::Refused { after, .. } => {
                self.failed(after.unwrap_or(RETRY_PAUSE).clamp(RETRY_PAUSE, RENEWAL), now);
            }
            Answer::Unknown(_) => self.failed(RETRY_PAUSE, now),
        }
    }

    fn failed(&mut self, pause: Duration, now: Time) {
        self.phase = Phase::Unknown;
        self.pause_until = Some(now + pause);
        // If the release fails, the process ends without it. The Lease then expires.
        self.left = self.leaving;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn membership() -> Membership {
        Membership::new("v-member-a".to_owned(), RunId::from("a"))
    }

    /// Makes all calls up to `until` and gives each write this answer. Returns the times of the writes in
    /// milliseconds.
    fn writes(own: &mut Membership, until: u64, answer: &Answer) -> Vec<u64> {
        let mut writes = Vec::new();
        for at in 0..until {
            let now = Time::from_millis(at);
            for _ in 0..100 {
                match own.step(now) {
                    Some(Call::WriteLease { .. }) => {
                        writes.push(at);
                        own.answered(answer.clone(), now);
                    }
                    Some(_) => own.answered(Answer::Read(None), now),
                    None => break,
                }
            }
        }
        writes
    }

    #[test]
    fn repeated_write_conflicts_are_retried_slowly() {
        let mut own = membership();
        let writes = writes(&mut own, 5000, &Answer::Conflict);
        assert!((3..=12).contains(&writes.len()), "{writes:?}");
        assert!(writes[1] - writes[0] < 100, "the first conflict can come from an own write: {writes:?}");
    }

    #[test]
    fn the_epoch_of_an_earlier_run_is_kept() {
        let mut before = membership();
        before.committed(7);
        let Some(Call::ReadLease { .. }) = before.step(Time::ZERO) else { panic!("the Lease is read first") };
        before.answered(Answer::Read(None), Time::ZERO);
        let Some(Call::WriteLease { name, fields, .. }) = before.step(Time::from_millis(20)) else {
            panic!("then it is written")
        };
        let lease = Lease { name, version: Version::from("1"), fields };
        let mut after = membership();
        assert!(matches!(after.step(Time::ZERO), Some(Call::ReadLease { .. })));
        after.answered(Answer::Read(Some(Object::Lease(lease))), Time::ZERO);
        let Some(Call::WriteLease { fields, .. }) = after.step(Time::from_millis(20)) else {
            panic!("it is written again")
        };
        assert_eq!(MemberLease::parse(&fields).unwrap().epoch, 7);
    }

    #[test]
    fn a_promise_counts_once_it_is_stored() {
        let mut own = membership();
        let [one, other] = ["g", "h"].map(GroupName::from);
        own.answered(Answer::Read(None), Time::ZERO);
        assert!(own.step(Time::from_millis(20)).is_some());
        own.answered(Answer::Landed(Version::from("1")), Time::from_millis(20));
        assert!(!own.promise(&one, 7, Time::from_millis(100)));
        assert_eq!(own.next_deadline(), Some(Time::from_millis(120)), "soon");
        assert!(own.step(Time::from_millis(120)).is_some());
        assert!(!own.promise(&one, 7, Time::from_millis(120)), "the write is not answered yet");
        assert_eq!(own.news_at, None);
        assert!(!own.promise(&one, 8, Time::from_millis(120)), "the write in progress has an earlier epoch");
        own.answered(Answer::Landed(Version::from("2")), Time::from_millis(121));
        assert!(
            !own.promise(&one, 8, Time::from_millis(121)) && !own.promise(&other, 7, Time::from_millis(121))
        );
        let Some(Call::WriteLease { fields, .. }) = own.step(Time::from_millis(140)) else {
            panic!("it is written soon")
        };
        assert_eq!(
            MemberLease::parse(&fields).unwrap().promised,
            [(one.clone(), 8), (other.clone(), 7)].into()
        );
        own.answered(Answer::Unknown("no answer".to_owned()), Time::from_millis(141));
        assert!(!own.promise(&one, 8, Time::from_millis(141)), "the result of the write is unknown");
        let Some(Call::ReadLease { name }) = own.step(Time::from_millis(700)) else {
            panic!("it is read again")
        };
        let lease = Lease { name, version: Version::from("3"), fields };
        own.answered(Answer::Read(Some(Object::Lease(lease))), Time::from_millis(701));
        assert!(
            own.promise(&one, 8, Time::from_millis(701)) && own.promise(&other, 7, Time::from_millis(701))
        );
        // A committed epoch needs no promise any more.
        own.committed(7);
        let Some(Call::WriteLease { fields, .. }) = own.step(Time::from_millis(800)) else {
            panic!("it is renewed")
        };
        assert_eq!(MemberLease::parse(&fields).unwrap().promised, [(one, 8)].into());
        own.answered(Answer::Landed(Version::from("4")), Time::from_millis(801));
        assert!(own.is_recorded(&other, 7));
    }

    #[test]
    fn the_number_of_promises_is_limited() {
        let group = |number: usize| GroupName::from(format!("g{number}"));
        let write = |own: &mut Membership, at| {
            let Some(Call::WriteLease { fields, .. }) = own.step(Time::from_millis(at)) else {
                panic!("it is written")
            };
            own.answered(Answer::Landed(Version::from("1")), Time::from_millis(at));
            fields
        };
        let mut before = membership();
        before.promise(&GroupName::from("h"), 8, Time::ZERO);
        before.answered(Answer::Read(None), Time::ZERO);
        let (name, fields) = (before.name().to_owned(), write(&mut before, 20));
        let mut own = membership();
        for number in 0..MOST_PROMISES {
            assert!(!own.promise(&group(number), 9, Time::ZERO));
        }
        let lease = Lease { name, version: Version::from("1"), fields };
        own.answered(Answer::Read(Some(Object::Lease(lease))), Time::ZERO);
        let lease = MemberLease::parse(&write(&mut own, 20)).unwrap();
        assert_eq!(
            (lease.epoch, lease.promised.len()),
            (8, MOST_PROMISES),
            "one epoch covers the promises without room"
        );
        assert!(!own.promise(&group(MOST_PROMISES), 9, Time::from_millis(30)));
        let lease = MemberLease::parse(&write(&mut own, 50)).unwrap();
        assert_eq!((lease.epoch, lease.promised.len()), (9, 0));
        assert!(own.is_recorded(&group(MOST_PROMISES), 9));
    }

    #[test]
    fn a_long_retry_after_does_not_make_a_member_look_dead() {
        let mut own = membership();
        let refused = Answer::Refused { after: Some(Duration::from_secs(60)), reason: "busy".to_owned() };
        let writes = writes(&mut own, 7000, &refused);
        assert!((3..=4).contains(&writes.len()), "{writes:?}");
    }
}
