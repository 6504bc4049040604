//! Why a group whose primary doesn't work for this daemon won't get a new one by itself.

use super::facts::{Activity, Daemon, Facts, NoVote, Obstacle, Writes};

/// The other daemons and the replicas have answered this long after the primary went down, in milliseconds.
const ANSWERED_AFTER: u64 = 3_000;
/// A failover takes less than a second. After this time, in milliseconds, something prevents it.
const OVERDUE_AFTER: u64 = 30_000;
/// A replica that received data this long after the primary's last reply has not lost it, in milliseconds. It is longer
/// than the time between two PINGs.
const STILL_REACHED_AFTER: u64 = 2_000;

/// The cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outage {
    /// The primary runs, and refuses this daemon's password or certificate.
    Login,
    /// Replicas or other daemons reach the primary.
    OwnView,
    /// This daemon reaches no node and no other daemon.
    Isolated,
    /// Too few daemons are up or agree, or they lack the API server.
    NoQuorum,
    /// No replica may be promoted, or all refuse.
    NoReplica,
    /// Too few data nodes count for a strict failover.
    Strict,
    /// Only the pause prevents the failover.
    Paused,
    /// Nothing is known to be wrong, but no failover has succeeded.
    Overdue,
}

impl Outage {
    /// Whether clients may be able to write all the same.
    pub(super) const fn is_uncertain(self) -> bool {
        matches!(self, Self::Login | Self::OwnView | Self::Isolated)
    }
}

impl Facts {
    /// `None` if the primary works, or a failover can be expected.
    pub(super) fn outage(&self) -> Option<Outage> {
        if !self.writes.lacks_primary() {
            return None;
        }
        if self.primary.refuses_login || self.activity == Activity::Refused {
            return Some(Outage::Login);
        }
        let down_for = self.primary.down_since.map_or(0, |since| self.now.saturating_sub(since));
        let has_answers = down_for >= ANSWERED_AFTER;
        let is_agreed = self.daemons_agreeing() >= self.quorum;
        let is_silent = matches!(self.writes, Writes::Down { .. });
        if is_silent
            && self.is_reached_by_others()
            && has_answers
            && (!is_agreed || down_for >= OVERDUE_AFTER)
        {
            return Some(Outage::OwnView);
        }
        let knows_others = self.daemons.len() > 1 && !self.replicas.is_empty();
        if self.primary.down && knows_others && self.daemons_up() == 1 && self.nodes_up().is_empty() {
            return Some(Outage::Isolated);
        }
        let is_chosen = matches!(
            self.activity,
            Activity::Promoting { .. } | Activity::Reconfiguring { .. } | Activity::Adopting { .. }
        );
        let lacks_replica = self.fit().next().is_none() || self.all_fit_refuse();
        // No late reply changes this, so it holds during an attempt, too.
        let is_forbidden =
            self.replicas.iter().all(|replica| replica.obstacle == Some(Obstacle::PriorityZero));
        // A primary that loads its data may be waited for.
        let is_needed = self.primary.down || is_silent;
        if is_needed && !is_chosen && (!self.has_quorum() || has_answers && !is_agreed && self.is_asking()) {
            Some(Outage::NoQuorum)
        } else if self.strict_refusal().is_some() && (has_answers || is_agreed || !is_silent) && !is_chosen {
            Some(Outage::Strict)
        } else if matches!(self.activity, Activity::NoReplica { .. })
            || (has_answers || is_agreed && is_forbidden) && lacks_replica && !is_chosen
        {
            Some(Outage::NoReplica)
        } else if self.paused.is_some()
            && (is_needed || self.writes == Writes::NotPrimary)
            && self.activity == Activity::Watching
        {
            Some(Outage::Paused)
        } else {
            (down_for >= OVERDUE_AFTER).then_some(Outage::Overdue)
        }
    }

    const fn is_asking(&self) -> bool {
        matches!(self.activity, Activity::Agreeing { .. })
    }

    /// Whether enough daemons are up for a failover, and nothing keeps them from coordinating it.
    pub(super) fn has_quorum(&self) -> bool {
        self.voters().count() >= self.votes_needed()
            && self.problems.is_empty()
            && !self.access.lacks_fleet_key
    }

    /// Whether only a daemon that refuses its vote can collect enough votes: its own, and those of the voters.
    pub(super) fn needs_another_leader(&self) -> bool {
        self.problems.is_empty()
            && self.voters().count() + 1 == self.votes_needed()
            && self.daemons.iter().any(|daemon| daemon.cannot_vote == Some(NoVote::Refuses))
    }

    /// The daemons that are up, and for which the primary is down.
    pub(super) fn daemons_agreeing(&self) -> usize {
        self.daemons.iter().filter(|daemon| !daemon.down && daemon.reports_down).count()
    }

    /// The other daemons that are up, and for which the primary isn't down.
    pub(super) fn dissenters(&self) -> impl Iterator<Item = &Daemon> {
        self.voters().skip(1).filter(|daemon| !daemon.reports_down)
    }

    /// The replicas that have received data from the primary since it stopped replying to this daemon.
    pub(super) fn replicas_in_contact(&self) -> usize {
        let since = self.primary.last_reply.map(|at| at + STILL_REACHED_AFTER).or(self.primary.down_since);
        let linked = self.replicas.iter().filter(|replica| replica.linked && !replica.node.down);
        linked.filter(|replica| replica.contact_at > since).count()
    }

    /// A daemon with a longer down-after doesn't report a dead primary yet, but then the replicas have lost their links.
    fn is_reached_by_others(&self) -> bool {
        let mut up = self.replicas.iter().filter(|replica| !replica.node.down).peekable();
        let may_be_linked = up.peek().is_none() || up.any(|replica| replica.linked);
        self.replicas_in_contact() > 0 || self.dissenters().next().is_some() && may_be_linked
    }

    /// What the others say about a primary that doesn't reply to this daemon.
    pub(super) fn others_view(&self) -> String {
        let (daemons, replicas) = (self.dissenters().count(), self.replicas_in_contact());
        format!(
            "{daemons} of {} other daemons don't report it as down, and {replicas} of {} replicas receive data from it",
            self.daemons.len().saturating_sub(1),
            self.replicas.len()
        )
    }

    /// Why there is no quorum, without a full stop.
    pub(super) fn why_no_quorum(&self) -> String {
        let (up, needed, known) = (self.daemons_up(), self.votes_needed(), self.daemons.len());
        // Without the API server no member counts as alive, so it comes first.
        if let Some(problem) = self.api_problem().or_else(|| self.problems.first().filter(|_| up >= needed)) {
            return problem.clone();
        }
        if let Some((_, why)) = self.without_vote() {
            let hope = ". A daemon that refuses its vote may still lead a failover itself";
            let hope = if self.needs_another_leader() { hope } else { "" };
            return format!(
                "{} of {known} daemons can vote; {needed} are needed. {why}{hope}",
                self.voters().count()
            );
        }
        if up >= needed {
            let agree = self.daemons_agreeing();
            let others = addresses(self.dissenters());
            return format!(
                "The primary is down for {agree} of {known} daemons, but not for {others}; {} must agree",
                self.quorum
            );
        }
        match self.missing_daemons() {
            missing if missing.is_empty() => {
                format!("{needed} daemons must agree, but this one knows only {known}, itself included")
            }
            missing => {
                format!("{up} of {known} daemons are up; {needed} are needed. No reply from {missing}")
            }
        }
    }

    /// What to do about the daemons that are up and don't vote, and why. Both without a full stop.
    pub(super) fn without_vote(&self) -> Option<(String, String)> {
        if let Some(problem) = self.key_problem() {
            return Some(problem);
        }
        let reason = self.daemons.iter().find_map(|daemon| daemon.cannot_vote)?;
        let all = addresses(self.daemons.iter().filter(|daemon| daemon.cannot_vote == Some(reason)));
        Some(match reason {
            NoVote::NoHello if self.access.uses_fleet_key => (
                format!("Let {all} read the fleet key, or monitor {} again by vedette add", self.group),
                format!("No hello about this group comes from {all}"),
            ),
            NoVote::NoHello => (
                format!("Let {all} monitor {} again, by vedette add", self.group),
                format!("No hello about this group comes from {all}"),
            ),
            NoVote::Refuses => (
                format!("Give the daemons' user the right +sentinel|is-master-down-by-addr on {all}"),
                format!("SENTINEL IS-MASTER-DOWN-BY-ADDR is refused by {all}"),
            ),
        })
    }

    pub(super) fn api_problem(&self) -> Option<&String> {
        self.problems.iter().find(|problem| problem.contains("API server"))
    }

    /// The addresses of the daemons that are down.
    pub(super) fn missing_daemons(&self) -> String {
        addresses(self.daemons.iter().filter(|daemon| daemon.down))
    }
}

fn addresses<'d>(daemons: impl Iterator<Item = &'d Daemon>) -> String {
    daemons.map(|daemon| daemon.address.as_str()).collect::<Vec<_>>().join(", ")
}
