//! Decides from the daemons' answers which primary to follow, and when to hold clients. It does no IO.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use crate::link::login::Address;

/// How long all answers must have a lower epoch before that counts. A daemon that is only behind catches up sooner.
const RESET_AFTER: Duration = Duration::from_secs(5);

/// One daemon's answer.
#[derive(Clone, Debug, Default)]
pub(crate) struct View {
    /// The daemon's id. One daemon may be asked at two addresses.
    pub(crate) id: String,
    pub(crate) primary: Address,
    pub(crate) epoch: u64,
    /// The daemons that it knows, itself included.
    pub(crate) daemons: usize,
    /// Its switchovers wait for this forwarder.
    pub(crate) is_registered: bool,
    /// `None` if it is unknown.
    pub(crate) strict: Option<Strict>,
    /// False for a daemon of version 0.1.1, which begins a hold at once.
    pub(crate) gives_notice: bool,
    pub(crate) notice: Option<Notice>,
    pub(crate) hold: Option<Hold>,
    /// The primary has all writes of the primary of that epoch.
    pub(crate) handed_over_from: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Strict {
    /// The number in force.
    pub(crate) replicas: u32,
    pub(crate) is_wanted: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Notice {
    /// The number of the hold that will follow.
    pub(crate) number: u64,
    /// The next primary.
    pub(crate) next: Option<Address>,
}

#[derive(Clone, Debug)]
pub(crate) struct Hold {
    pub(crate) number: u64,
    /// The next primary.
    pub(crate) next: Option<Address>,
    /// How long the daemon waits for the confirmation.
    pub(crate) wait: Duration,
    pub(crate) ends_at: Instant,
    /// The daemon tries again if this hold is declined.
    pub(crate) is_repeatable: bool,
    /// The daemon has the step for subscribers.
    pub(crate) has_second_step: bool,
    /// During that step: the next primary, and how long the daemon still waits.
    pub(crate) still: Option<(Address, Duration)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// No write is lost, so connections can move.
    Switchover,
    Failover,
    /// The first primary, or another name in the same epoch. It may be the same server.
    Name,
}

#[derive(Debug, Default)]
pub(crate) struct Choice {
    pub(crate) followed: Option<View>,
    /// Since when all answers have a lower epoch.
    lower_since: Option<Instant>,
}

impl Choice {
    /// Takes the present answers. `is_denied`: the followed primary says that it is none.
    pub(crate) fn update(&mut self, views: &[&View], is_denied: bool, now: Instant) -> Option<Change> {
        let lower_since = self.lower_since.take();
        let count = |is_counted: &dyn Fn(&View) -> bool| {
            views.iter().filter(|view| is_counted(view)).map(|view| &view.id).collect::<BTreeSet<_>>().len()
        };
        let old = self.followed.as_ref();
        let is_lossless = |view: &View| old.is_some_and(|old| view.handed_over_from == Some(old.epoch));
        let best = *views.iter().max_by_key(|view| {
            let votes = count(&|other| (other.epoch, &other.primary) == (view.epoch, &view.primary));
            (view.epoch, is_lossless(view), votes, old.is_some_and(|old| old.primary == view.primary))
        })?;
        let change = match old {
            None => Change::Name,
            Some(old) if best.epoch == old.epoch => Change::Name,
            // SENTINEL MONITOR begins at epoch 0 again. But a minority may be cut off together with an old primary.
            Some(old) if best.epoch < old.epoch => {
                let is_credible = is_denied || 2 * count(&|_| true) > old.daemons;
                self.lower_since = is_credible.then(|| lower_since.unwrap_or(now));
                self.lower_since.take_if(|since| now >= *since + RESET_AFTER)?;
                Change::Failover
            }
            Some(_) if is_lossless(best) => Change::Switchover,
            // Only the daemon that leads a switchover knows whether it has lost writes.
            Some(_) if self.held_until(views, now).is_some() => return None,
            Some(_) => Change::Failover,
        };
        let is_same = old.is_some_and(|old| old.primary == best.primary);
        let daemons = views.iter().map(|view| view.daemons).max()?;
        self.followed = Some(View { daemons, ..best.clone() });
        (!is_same).then_some(change)
    }

    /// Whether a daemon has given notice of a hold for the followed primary.
    pub(crate) fn has_notice(&self, views: &[&View]) -> bool {
        let epoch = self.followed.as_ref().map(|followed| followed.epoch);
        views.iter().any(|view| Some(view.epoch) == epoch && view.notice.is_some())
    }

    /// The end of the hold for the followed primary, if there is one.
    pub(crate) fn held_until(&self, views: &[&View], now: Instant) -> Option<Instant> {
        let epoch = self.followed.as_ref()?.epoch;
        let holds = views.iter().filter(|view| view.epoch == epoch).filter_map(|view| view.hold.as_ref());
        holds.map(|hold| hold.ends_at).max().filter(|end| now < *end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(id: &str, port: u16, epoch: u64) -> View {
        View { id: id.to_owned(), primary: ("h".to_owned(), port), epoch, daemons: 3, ..View::default() }
    }

    fn following() -> (Choice, Instant) {
        (Choice { followed: Some(view("a", 1, 5)), lower_since: None }, Instant::now())
    }

    #[test]
    fn the_highest_epoch_wins_and_then_the_most_daemons() {
        let (mut choice, now) = following();
        let [a, b, c] = [view("a", 1, 5), view("b", 2, 5), view("c", 2, 5)];
        assert_eq!(choice.update(&[], false, now), None);
        assert_eq!(choice.update(&[&a, &b, &b], false, now), None);
        assert_eq!(choice.update(&[&a, &b, &c], false, now), Some(Change::Name));
        assert_eq!(choice.update(&[&view("a", 3, 6), &b, &c], false, now), Some(Change::Failover));
        assert_eq!(choice.followed.unwrap().primary.1, 3);
    }

    #[test]
    fn a_lower_epoch_needs_time_and_a_majority_or_a_demoted_primary() {
        let [b, c] = [view("b", 2, 0), view("c", 2, 0)];
        for (views, is_denied, change) in [
            ([&b, &b], false, None),
            ([&b, &c], false, Some(Change::Failover)),
            ([&b, &b], true, Some(Change::Failover)),
        ] {
            let (mut choice, now) = following();
            assert_eq!(choice.update(&views, is_denied, now), None);
            assert_eq!(choice.update(&views, is_denied, now + RESET_AFTER), change);
        }
    }

    #[test]
    fn connections_move_only_if_the_leader_has_handed_over_from_their_epoch() {
        for (from, change) in
            [(Some(5), Change::Switchover), (Some(6), Change::Failover), (None, Change::Failover)]
        {
            let (mut choice, now) = following();
            let leader = View { handed_over_from: from, ..view("a", 2, 7) };
            assert_eq!(choice.update(&[&leader, &view("b", 2, 7)], false, now), Some(change));
        }
    }

    #[test]
    fn another_daemons_news_wait_for_the_end_of_the_hold() {
        let (mut choice, now) = following();
        let ends_at = now + Duration::from_secs(2);
        let leader = View {
            hold: Some(Hold {
                number: 1,
                next: None,
                wait: Duration::ZERO,
                ends_at,
                is_repeatable: false,
                has_second_step: false,
                still: None,
            }),
            ..view("a", 1, 5)
        };
        let views = [&leader, &view("b", 2, 6)];
        assert_eq!(
            (choice.update(&views, false, now), choice.held_until(&views, now)),
            (None, Some(ends_at))
        );
        assert_eq!(choice.update(&views, false, ends_at), Some(Change::Failover));
        assert_eq!(choice.held_until(&views, now), None);
    }
}
