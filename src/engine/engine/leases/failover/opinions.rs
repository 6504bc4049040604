//! Counts the members that consider a primary down, and those that are alive. An opinion is about one process
//! at one committed epoch. For any other it is void, and can't influence the next failover. A member counts
//! once, even if its opinion arrives both over RESP and in its Lease.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::lease::Primary;
use super::presence::Presence;
use crate::types::ids::{GroupName, RunId};
use crate::types::time::Time;

/// Limit for the members whose answers are kept. A fleet has three or five.
const MOST_ANSWERS: usize = 64;

/// An opinion that a member sent over RESP.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Answer {
    run_id: RunId,
    epoch: u64,
    at: Time,
}

/// The other members' answers about one group's primary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Opinions {
    answers: BTreeMap<RunId, Answer>,
}

/// The result of a count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Count {
    /// The members that consider the primary down, including this one if it does.
    pub down: BTreeSet<RunId>,
    /// The members with a current Lease, and this one.
    pub alive: BTreeSet<RunId>,
}

/// What a claim needs: the group's quorum, and a majority of the fleet's configured size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Needed {
    /// How many live members must consider the primary down.
    pub quorum: usize,
    /// The configured number of members. It is never derived from the members that are seen.
    pub fleet: usize,
}

impl Opinions {
    /// Records a member's answer: the run id and epoch of the primary that it considers down, or `None`.
    pub fn answered(&mut self, member: RunId, down: Option<(RunId, u64)>, now: Time) {
        match down {
            Some((run_id, epoch))
                if self.answers.len() < MOST_ANSWERS || self.answers.contains_key(&member) =>
            {
                self.answers.insert(member, Answer { run_id, epoch, at: now });
            }
            Some(_) => {}
            None => {
                self.answers.remove(&member);
            }
        }
    }

    /// Counts the opinions. `own`: whether this member considers the primary down. Answers older than `fresh`
    /// don't count, nor do those of members without a current Lease.
    #[must_use]
    pub fn count<'a>(
        &self,
        me: &RunId,
        own: bool,
        (group, primary): (&GroupName, &Primary),
        members: impl IntoIterator<Item = &'a Presence>,
        fresh: Duration,
        now: Time,
    ) -> Count {
        let about = |run_id: &RunId, epoch: u64| *run_id == primary.instance.run_id && epoch == primary.epoch;
        let mut count = Count { down: BTreeSet::new(), alive: BTreeSet::from([me.clone()]) };
        if own {
            count.down.insert(me.clone());
        }
        for lease in members.into_iter().filter(|member| member.lives(now)).map(Presence::lease) {
            let Some(id) = lease.holder.as_ref().filter(|id| *id != me) else { continue };
            count.alive.insert(id.clone());
            let in_lease = lease.down.get(group);
            let by_lease = in_lease.is_some_and(|opinion| about(&opinion.run_id, opinion.epoch));
            let answer = self.answers.get(id).filter(|answer| now < answer.at + fresh);
            if by_lease || answer.is_some_and(|answer| about(&answer.run_id, answer.epoch)) {
                count.down.insert(id.clone());
            }
        }
        count
    }
}

impl Count {
    /// Whether the member `me` may claim the group: the quorum is reached, its own opinion is part of it, and
    /// a majority of the fleet is alive. CKQUORUM reports the same.
    #[must_use]
    pub fn suffices(&self, me: &RunId, needed: Needed) -> bool {
        self.down.contains(me) && self.down.len() >= needed.quorum.max(1) && self.majority_lives(needed)
    }

    /// Whether a majority of the configured fleet is alive.
    #[must_use]
    pub fn majority_lives(&self, needed: Needed) -> bool {
        self.alive.len() > needed.fleet / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::leases::failover::fields::Rest;
    use crate::engine::leases::failover::instance::Instance;
    use crate::engine::leases::failover::member::{MEMBER_SECONDS, MemberLease, Opinion};
    use crate::types::ids::{PodUid, Version};

    const NEEDED: Needed = Needed { quorum: 2, fleet: 3 };
    const FRESH: Duration = Duration::from_secs(5);

    fn primary() -> Primary {
        let instance = Instance {
            pod: "p".to_owned(),
            uid: PodUid::from("p"),
            address: "10.0.0.1:6379".to_owned(),
            run_id: RunId::from("r"),
        };
        Primary { instance, replication_id: String::new(), offset: 0, epoch: 4, rest: Rest::new() }
    }

    fn member(id: &str, down: Option<(&str, u64)>) -> Presence {
        let opinion = down.map(|(run_id, epoch)| {
            let address = String::new();
            let evidence = "silent".to_owned();
            let opinion =
                Opinion { address, run_id: RunId::from(run_id), epoch, evidence, rest: Rest::new() };
            (GroupName::from("g"), opinion)
        });
        let lease = MemberLease {
            holder: Some(RunId::from(id)),
            seconds: MEMBER_SECONDS,
            transitions: 1,
            announce: String::new(),
            epoch: 0,
            promised: BTreeMap::new(),
            down: opinion.into_iter().collect(),
            unknown: BTreeMap::new(),
        };
        let mut presence = Presence::new(Version::from("1"), lease.clone(), Time::ZERO);
        presence.see(Version::from("2"), lease, Time::ZERO);
        presence
    }

    fn count(opinions: &Opinions, members: &[Presence], now: u64) -> Count {
        let about = (&GroupName::from("g"), &primary());
        opinions.count(&RunId::from("a"), true, about, members, FRESH, Time::from_millis(now))
    }

    fn suffices(opinions: &Opinions, members: &[Presence], now: u64) -> bool {
        count(opinions, members, now).suffices(&RunId::from("a"), NEEDED)
    }

    #[test]
    fn a_member_counts_once_over_resp_and_lease() {
        let mut opinions = Opinions::default();
        opinions.answered(RunId::from("b"), Some((RunId::from("r"), 4)), Time::ZERO);
        let count = count(&opinions, &[member("b", Some(("r", 4))), member("b", None), member("c", None)], 1);
        assert_eq!((count.down.len(), count.alive.len()), (2, 3));
        assert!(!count.suffices(&RunId::from("a"), Needed { quorum: 3, fleet: 3 }));
    }

    #[test]
    fn an_opinion_over_resp_or_in_the_lease_is_enough() {
        let none = Opinions::default();
        assert!(suffices(&none, &[member("b", Some(("r", 4)))], 1));
        assert!(!suffices(&none, &[member("b", None), member("c", None)], 1));
        let mut opinions = Opinions::default();
        opinions.answered(RunId::from("b"), Some((RunId::from("r"), 4)), Time::ZERO);
        assert!(suffices(&opinions, &[member("b", None)], 1));
        opinions.answered(RunId::from("b"), None, Time::ZERO);
        assert!(!suffices(&opinions, &[member("b", None)], 1), "withdrawn");
    }

    #[test]
    fn opinions_about_another_run_or_epoch_are_void() {
        for other in [("q", 4), ("r", 3), ("r", 5)] {
            assert!(!suffices(&Opinions::default(), &[member("b", Some(other))], 1));
            let mut opinions = Opinions::default();
            opinions.answered(RunId::from("b"), Some((RunId::from(other.0), other.1)), Time::ZERO);
            assert!(!suffices(&opinions, &[member("b", None)], 1));
        }
    }

    #[test]
    fn opinions_and_members_lapse() {
        let mut opinions = Opinions::default();
        opinions.answered(RunId::from("b"), Some((RunId::from("r"), 4)), Time::ZERO);
        assert!(suffices(&opinions, &[member("b", None)], 4_999));
        assert!(!suffices(&opinions, &[member("b", None)], 5_000));
        assert!(suffices(&Opinions::default(), &[member("b", Some(("r", 4)))], 5_999));
        assert!(!suffices(&Opinions::default(), &[member("b", Some(("r", 4)))], 6_000));
        assert!(!suffices(&opinions, &[], 1), "a member without a Lease doesn't count");
    }

    #[test]
    fn the_lease_of_a_dead_member_does_not_count() {
        let left = member("b", Some(("r", 4))).lease().clone();
        let mut presence = Presence::new(Version::from("1"), left.clone(), Time::ZERO);
        assert_eq!(count(&Opinions::default(), &[presence.clone()], 1).alive.len(), 1);
        assert!(!suffices(&Opinions::default(), &[presence.clone()], 1));
        // The same version again, for example from a list, is no renewal.
        presence.see(Version::from("1"), left.clone(), Time::from_millis(1000));
        assert!(!suffices(&Opinions::default(), &[presence.clone()], 1001));
        presence.see(Version::from("2"), left, Time::from_millis(2000));
        assert!(suffices(&Opinions::default(), &[presence], 2001));
    }

    #[test]
    fn a_majority_of_the_configured_fleet_must_live() {
        let count = count(&Opinions::default(), &[member("b", Some(("r", 4)))], 1);
        assert!(!count.suffices(&RunId::from("a"), Needed { quorum: 2, fleet: 4 }));
    }

    #[test]
    fn the_own_opinion_is_required() {
        let about = (&GroupName::from("g"), &primary());
        let members = [member("b", Some(("r", 4))), member("c", Some(("r", 4)))];
        let me = RunId::from("a");
        let count = Opinions::default().count(&me, false, about, &members, FRESH, Time::ZERO);
        assert_eq!(count.down.len(), 2);
        assert!(!count.suffices(&me, NEEDED));
    }
}
