//! Evaluates the hello messages of Sentinels that monitor the same group. `vedette observe yes` follows them
//! as long as no Lease names a primary.
//!
//! A primary with a later config epoch is followed at once, as Sentinels do it. But Sentinels that were set
//! up again count from 0, and a Service can have a later epoch from a time when this fleet decided. In these
//! cases the Sentinels must agree for some time first. The epoch that clients and the Service see always
//! increases.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use crate::engine::state::group::MAX_PEERS;
use crate::protocol::hello::Hello;
use crate::types::time::Time;

/// A hello message counts for this long. Sentinels repeat theirs every two seconds.
const FRESH: Duration = Duration::from_secs(6);
/// A Sentinel without hello messages for this long no longer counts for the majority.
const FORGOTTEN: Duration = Duration::from_secs(60);
/// How long the Sentinels must agree on a new primary if their epochs don't show that it is the later one.
const AGREED: Duration = Duration::from_secs(10);
/// Pause before an unclear result is evaluated again.
const RECHECK: Duration = Duration::from_secs(1);
/// Epochs from here on are ignored. Later epochs must still be possible.
const ABOVE_ALL: u64 = 1 << 52;
/// Longest host name in DNS.
const LONGEST_HOST: usize = 253;

/// What a Sentinel's last hello message says.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Report {
    /// The primary's host, as the message has it.
    host: String,
    port: u16,
    epoch: u64,
    heard_at: Time,
}

/// A primary's Pod, and the epoch of its promotion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PrimaryPod {
    pub(crate) pod: String,
    pub(crate) epoch: u64,
}

/// The result of an evaluation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// There are no recent hello messages.
    NoHello,
    /// This Pod is the primary, at an epoch of this fleet.
    Follow(PrimaryPod),
    /// The messages contradict each other, or the Sentinels must agree for longer.
    Unclear,
    /// The named address belongs to no Pod of the group.
    UnknownAddress(String),
}

#[derive(Debug, Default)]
pub(crate) struct Sentinels {
    /// By the Sentinels' ids.
    reports: BTreeMap<String, Report>,
    /// The Pod that is followed, with the Sentinels' own epoch.
    followed: Option<PrimaryPod>,
    /// The Pod that all recent messages name, and since when.
    agreed: Option<(String, Time)>,
    /// When to evaluate again without a new message.
    recheck_at: Option<Time>,
}

impl Sentinels {
    /// Stores a hello message. Returns whether it says something new.
    pub(crate) fn record(&mut self, hello: &Hello<'_>, now: Time) -> bool {
        let host = hello.primary_host;
        if hello.config_epoch >= ABOVE_ALL || host.is_empty() || host.len() > LONGEST_HOST {
            return false;
        }
        if !self.reports.contains_key(hello.run_id) {
            self.reports.retain(|_, report| now < report.heard_at + FORGOTTEN);
            if self.reports.len() >= MAX_PEERS {
                return false;
            }
        }
        let report = Report {
            host: host.to_owned(),
            port: hello.primary_port,
            epoch: hello.config_epoch,
            heard_at: now,
        };
        let before = self.reports.insert(hello.run_id.to_owned(), report);
        before.is_none_or(|before| {
            let same = before.host == host && before.port == hello.primary_port;
            !same || before.epoch != hello.config_epoch || now >= before.heard_at + FRESH
        })
    }

    pub(crate) const fn next_deadline(&self) -> Option<Time> {
        self.recheck_at
    }

    /// Decides which Pod is the primary. `known` is the one that is followed so far. `service` is the one
    /// that the Service selects, if the Service has an epoch. `pod` finds the Pod at an address. `quorum`
    /// Sentinels must agree if the epochs don't decide.
    pub(crate) fn judge(
        &mut self,
        known: Option<&PrimaryPod>,
        service: Option<&PrimaryPod>,
        quorum: usize,
        pod: impl Fn(&str, u16) -> Option<String>,
        now: Time,
    ) -> Verdict {
        self.recheck_at = None;
        let fresh = || self.reports.values().filter(|report| now < report.heard_at + FRESH);
        let Some(newest) = fresh().max_by_key(|report| report.epoch).cloned() else {
            self.agreed = None;
            return Verdict::NoHello;
        };
        // Messages also expire, so evaluate again later.
        self.recheck_at = Some(now + RECHECK);
        let mut named: Vec<Option<String>> = fresh()
            .filter(|report| report.epoch == newest.epoch)
            .map(|report| pod(&report.host, report.port))
            .collect();
        named.sort();
        named.dedup();
        let said = match (named.as_slice(), known) {
            ([Some(one)], _) => one.clone(),
            ([None], _) => {
                self.agreed = None;
                return Verdict::UnknownAddress(format!("{}:{}", newest.host, newest.port));
            }
            (_, Some(known)) if named.iter().flatten().any(|one| *one == known.pod) => known.pod.clone(),
            (_, Some(_) | None) => {
                self.agreed = None;
                return Verdict::Unclear;
            }
        };
        let agreeing =
            fresh().filter(|report| pod(&report.host, report.port).as_ref() == Some(&said)).count();
        let all = fresh().count();
        let there = self.reports.values().filter(|report| now < report.heard_at + FORGOTTEN).count();
        let agree = agreeing == all && agreeing >= quorum.max(1) && agreeing > there / 2;
        let since = match self.agreed.take() {
            _ if !agree => None,
            Some((one, since)) if one == said => Some(since),
            Some(_) | None => Some(now),
        };
        self.agreed = since.map(|since| (said.clone(), since));
        let sure = since.is_some_and(|since| now >= since + AGREED);
        // If the known epoch didn't come from a Sentinel, subtract one, so that a hello message with the same
        // epoch takes precedence.
        let theirs =
            self.followed.as_ref().filter(|theirs| known.is_some_and(|known| known.pod == theirs.pod));
        let before = theirs.map(|theirs| theirs.epoch).or(known.and_then(|known| known.epoch.checked_sub(1)));
        let epoch = epoch_of((&said, newest.epoch), (known, before), service, sure);
        match epoch {
            Some(epoch) => {
                self.recheck_at = None;
                self.followed = Some(PrimaryPod { pod: said.clone(), epoch: newest.epoch });
                Verdict::Follow(PrimaryPod { pod: said, epoch })
            }
            None => {
                // Evaluate earlier if the Sentinels' agreement reaches `AGREED` before the next check.
                let agreed = since.map(|since| since + AGREED).filter(|at| *at > now);
                self.recheck_at = agreed.into_iter().chain(self.recheck_at).min();
                Verdict::Unclear
            }
        }
    }
}

/// The epoch at which to follow the Pod, or `None` if it isn't followed yet. `before` is the Sentinels' epoch
/// of the Pod that is followed so far.
fn epoch_of(
    (pod, theirs): (&str, u64),
    (known, before): (Option<&PrimaryPod>, Option<u64>),
    service: Option<&PrimaryPod>,
    sure: bool,
) -> Option<u64> {
    let same = known.is_some_and(|known| known.pod == pod);
    let least = known.map_or(0, |known| if same { known.epoch } else { known.epoch.saturating_add(1) });
    let mut epoch = least.max(theirs);
    let mut against = false;
    match service {
        Some(service) if service.pod == pod => epoch = epoch.max(service.epoch),
        // A Service with the same epoch and another Pod was edited by hand, and is corrected.
        Some(service) => against = service.epoch > epoch || (service.epoch == epoch && !same),
        None => {}
    }
    let later = before.is_none_or(|before| theirs > before);
    if (same || later) && !against {
        return Some(epoch);
    }
    let above =
        service.filter(|service| service.pod != pod).map_or(0, |service| service.epoch.saturating_add(1));
    sure.then_some(epoch.max(above))
}

/// Whether the host in a hello message is this Pod: its address, or a name whose first label is the Pod's
/// name.
pub(crate) fn is_pod(host: &str, pod: &str, ip: Option<IpAddr>) -> bool {
    match host.parse::<IpAddr>() {
        Ok(host) => ip == Some(host),
        Err(_) => host.split('.').next().is_some_and(|label| label.eq_ignore_ascii_case(pod)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The followed Pod and the Service, as a member has them.
    #[derive(Default)]
    struct Member {
        sentinels: Sentinels,
        known: Option<PrimaryPod>,
        service: Option<PrimaryPod>,
    }

    fn named(pod: &str, epoch: u64) -> PrimaryPod {
        PrimaryPod { pod: pod.to_owned(), epoch }
    }

    impl Member {
        fn receive(&mut self, sentinel: &str, host: &str, epoch: u64, at: u64) {
            let text = format!("10.0.9.9,26379,{sentinel},{epoch},g,{host},6379,{epoch}");
            self.sentinels.record(&Hello::parse(&text).unwrap(), Time::from_millis(at));
        }

        fn all(&mut self, host: &str, epoch: u64, at: u64) {
            for sentinel in ["s1", "s2", "s3"] {
                self.receive(sentinel, host, epoch, at);
            }
        }

        /// Evaluates, and follows the result.
        fn judge(&mut self, at: u64) -> Verdict {
            let pods = [("a", "10.0.0.1"), ("b", "10.0.0.2"), ("c", "10.0.0.3")];
            let find = |host: &str, port: u16| {
                let found = pods.iter().find(|(pod, ip)| port == 6379 && is_pod(host, pod, ip.parse().ok()));
                found.map(|(pod, _)| (*pod).to_owned())
            };
            let (known, service) = (self.known.as_ref(), self.service.as_ref());
            let verdict = self.sentinels.judge(known, service, 2, find, Time::from_millis(at));
            if let Verdict::Follow(named) = &verdict {
                self.known = Some(named.clone());
            }
            verdict
        }
    }

    #[test]
    fn a_later_epoch_is_followed_at_once_and_an_earlier_one_is_ignored() {
        let mut member = Member::default();
        assert_eq!(member.judge(0), Verdict::NoHello);
        member.all("10.0.0.1", 0, 0);
        assert_eq!(member.judge(0), Verdict::Follow(named("a", 0)));
        member.receive("s1", "10.0.0.2", 1, 100);
        assert_eq!(member.judge(100), Verdict::Follow(named("b", 1)));
        // The other Sentinels are late, or in another partition.
        member.receive("s2", "10.0.0.1", 0, 200);
        assert_eq!(member.judge(200), Verdict::Follow(named("b", 1)));
        assert_eq!(member.sentinels.next_deadline(), None);
    }

    #[test]
    fn a_pod_is_found_by_its_address_or_its_name() {
        assert!(is_pod("10.0.0.1", "a", "10.0.0.1".parse().ok()));
        assert!(is_pod("redis-node-0.redis-headless.ns.svc.cluster.local", "redis-node-0", None));
        assert!(is_pod("redis-node-0", "redis-node-0", None));
        assert!(!is_pod("redis-node-10.redis-headless", "redis-node-1", None));
        assert!(!is_pod("10.0.0.1", "10", "10.0.0.2".parse().ok()));
        assert!(is_pod("fd00::1", "a", "fd00:0:0::1".parse().ok()));
    }

    #[test]
    fn an_address_without_a_pod_is_reported() {
        let mut member = Member::default();
        member.all("10.0.0.1", 3, 0);
        member.judge(0);
        member.receive("s1", "10.7.7.7", 4, 100);
        assert_eq!(member.judge(100), Verdict::UnknownAddress("10.7.7.7:6379".to_owned()));
        assert_eq!(member.known, Some(named("a", 3)));
    }

    #[test]
    fn sentinels_that_were_set_up_again_are_followed_once_they_agree() {
        let mut member = Member::default();
        member.all("10.0.0.1", 5, 0);
        member.judge(0);
        member.service = Some(named("a", 5));
        // One Sentinel alone isn't enough.
        member.receive("s1", "10.0.0.2", 0, 1000);
        assert_eq!(member.judge(1000), Verdict::Follow(named("a", 5)));
        for at in [8000, 12_000, 17_000] {
            member.all("10.0.0.2", 0, at);
            assert_eq!(member.judge(at), Verdict::Unclear, "{at}");
        }
        member.all("10.0.0.2", 0, 18_000);
        assert_eq!(member.judge(18_000), Verdict::Follow(named("b", 6)), "the epoch still increases");
        // Their next failover is followed at once.
        member.receive("s2", "10.0.0.3", 1, 18_100);
        assert_eq!(member.judge(18_100), Verdict::Follow(named("c", 7)));
    }

    #[test]
    fn a_minority_with_the_old_primary_is_not_followed() {
        let mut member = Member::default();
        member.all("10.0.0.1", 5, 0);
        member.judge(0);
        // Another member followed a failover that this one has no message of.
        member.service = Some(named("b", 6));
        for at in (1000..60_000).step_by(1000) {
            member.receive("s1", "10.0.0.1", 5, at);
            member.judge(at);
            assert_eq!(member.known, Some(named("a", 5)), "{at}");
        }
    }

    #[test]
    fn contradicting_messages_are_decided_when_one_expires() {
        let mut member = Member::default();
        member.receive("s1", "10.0.0.1", 0, 0);
        member.receive("s2", "10.0.0.2", 0, 0);
        member.receive("s3", "10.0.0.2", 0, 0);
        assert_eq!(member.judge(0), Verdict::Unclear);
        for at in [2000, 4000] {
            member.receive("s2", "10.0.0.2", 0, at);
            member.receive("s3", "10.0.0.2", 0, at);
        }
        // No new message arrives, but an evaluation is still due.
        assert!(member.sentinels.next_deadline().is_some());
        assert_eq!(member.judge(6001), Verdict::Follow(named("b", 0)));
        assert_eq!(member.sentinels.next_deadline(), None);
    }

    #[test]
    fn the_epoch_rises_above_that_of_the_service() {
        // This fleet decided up to epoch 2005. Then Sentinels took over, starting from 0.
        let mut member =
            Member { known: Some(named("b", 2005)), service: Some(named("b", 2005)), ..Member::default() };
        member.all("10.0.0.2", 0, 0);
        assert_eq!(member.judge(0), Verdict::Follow(named("b", 2005)));
        member.receive("s1", "10.0.0.3", 1, 100);
        assert_eq!(member.judge(100), Verdict::Follow(named("c", 2006)));
        // A member that starts now finds the Service like this.
        let mut other = Member { service: Some(named("c", 2006)), ..Member::default() };
        other.receive("s1", "10.0.0.3", 1, 200);
        assert_eq!(other.judge(200), Verdict::Follow(named("c", 2006)));
    }

    #[test]
    fn a_member_that_was_behind_takes_the_epoch_of_the_service() {
        let mut member =
            Member { known: Some(named("a", 5)), service: Some(named("b", 9)), ..Member::default() };
        member.receive("s1", "10.0.0.2", 6, 0);
        assert_eq!(member.judge(0), Verdict::Follow(named("b", 9)));
    }

    #[test]
    fn an_edited_service_is_corrected_at_the_same_epoch() {
        let mut member = Member::default();
        member.all("10.0.0.1", 5, 0);
        member.judge(0);
        member.service = Some(named("c", 5));
        assert_eq!(member.judge(100), Verdict::Follow(named("a", 5)));
    }

    #[test]
    fn a_hello_message_wins_over_the_same_epoch_of_the_service() {
        // The Service selects b, and this member has had no hello message before.
        for epoch in [0, 5] {
            let service = Some(named("b", epoch));
            let mut member = Member { known: service.clone(), service, ..Member::default() };
            member.receive("s1", "10.0.0.1", epoch, 0);
            assert_eq!(member.judge(0), Verdict::Follow(named("a", epoch + 1)));
            let service = Some(named("b", epoch));
            let mut member = Member { known: service.clone(), service, ..Member::default() };
            if epoch > 0 {
                member.receive("s1", "10.0.0.1", epoch - 1, 0);
                assert_eq!(member.judge(0), Verdict::Unclear, "its epoch is older");
            }
        }
    }

    #[test]
    fn messages_expire_and_their_number_is_limited() {
        let mut member = Member::default();
        member.all("10.0.0.1", 5, 0);
        assert_eq!(member.judge(6000), Verdict::NoHello);
        for number in 0..2 * MAX_PEERS {
            member.receive(&format!("x{number}"), "10.0.0.1", 5, 61_000);
        }
        assert_eq!(member.sentinels.reports.len(), MAX_PEERS);
        let absurd = format!("10.0.9.9,26379,s9,0,g,10.0.0.1,6379,{}", 1_u64 << 60);
        assert!(!member.sentinels.record(&Hello::parse(&absurd).unwrap(), Time::from_millis(130_000)));
    }
}
