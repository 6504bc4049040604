//! From the first opinion to the elected leader: the primary is objectively down, the daemons stand for
//! election one after the other, and each gives one vote for each group and epoch. A vote is saved before it
//! is sent.

use std::time::Duration;

use super::{attempt, epochs, newer_config, share, turns};
use crate::engine::monitor::opinions::{self, Question};
use crate::engine::monitor::{access, requests, returned};
use crate::engine::policy::{Trouble, Verdict};
use crate::engine::state::Groups;
use crate::engine::state::ballot::{self, votes};
use crate::engine::state::context::{Context, Deferred, Saved};
use crate::engine::state::failover::{Failover, FailoverState};
use crate::engine::state::faults::Mistake;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::jitter::DESYNC_MS;
use crate::engine::state::switchover::Switchover;
use crate::engine::switchover::Order;
use crate::protocol::hello::ABSURD_EPOCH;
use crate::protocol::role::Role;
use crate::types::action::{FailoverResult, Level, Observation, Phase};
use crate::types::ids::{ClientId, SaveNo};
use crate::types::time::Time;

// === When to stand for election ===

/// Counts opinions: `+odown`, `-odown`.
pub(crate) fn count_opinions(group: &mut Group, cx: &mut Context<'_>) {
    opinions::void_stale(group, cx);
    let opinions =
        1 + group.peers.values().filter_map(Instance::peer).filter(|peer| peer.reports_down).count();
    let quorum = usize::try_from(group.quorum()).unwrap_or(usize::MAX);
    let is_agreed = opinions >= quorum || is_only_witness(group);
    let down = group.primary.is_down() && is_agreed && !access::is_own_fault(group, cx);
    if down && group.odown_since.is_none() {
        group.odown_since = Some(cx.now);
        group.attempts.set_turn(Some(cx.now + turns::first_delay(group, cx)));
        let rest = format!(" #quorum {opinions}/{quorum}");
        cx.event(Level::Warning, "+odown", group, &InstanceRef::Primary, &rest);
        if let Some(since) = group.primary.down_since {
            cx.observe(Observation::Phase { phase: Phase::Agree, took: cx.now.since(since) });
        }
    } else if !down && group.odown_since.is_some() {
        group.odown_since = None;
        group.attempts.set_turn(None);
        cx.event(Level::Warning, "-odown", group, &InstanceRef::Primary, "");
    }
}

/// Whether this daemon asks for votes without a quorum of opinions, because it has seen a manual promotion. The other
/// daemons may have been stopped together with the primary, and then know nothing of it. No election has made that
/// promotion, and the primary's earlier process wrote nothing that the promoted replica is known to lack.
fn is_only_witness(group: &Group) -> bool {
    let (Some(restart), Some(primary)) = (group.copies.restart(), group.primary.copy()) else { return false };
    let promoted = group.assessment.verdict().and_then(Verdict::promoted);
    let Some(own) = promoted.and_then(|name| group.replicas.get(name)?.copy()) else { return false };
    group.assessment.trouble() == Some(Trouble::Superseded)
        && group.primary.data().is_some_and(|data| data.role == Role::Primary)
        && group.ballot.epoch
            <= group.config_epoch.max(group.failover.as_ref().map_or(0, |failover| failover.epoch))
        && !primary.beyond_on(&restart.before.copy, &own).is_certain()
}

pub(crate) fn start_if_due(group: &mut Group, cx: &mut Context<'_>) {
    let Some(turn_at) = group.attempts.turn_at() else { return };
    if group.failover.is_some() || group.odown_since.is_none() || attempt::is_adopting(group, cx) {
        return;
    }
    if group.is_failover_paused(cx.now) {
        return;
    }
    // Without its own vote this daemon can't be elected.
    if cx.shared.no_vote_until.is_some_and(|until| !cx.due(until, "end of the pause in voting")) {
        return;
    }
    if newer_config::is_pending(group, cx) || returned::is_reply_awaited(group, cx) {
        return;
    }
    if let Some((attempt_at, end)) = group.attempts.last_at().zip(turns::next_attempt_at(group, cx)) {
        if !cx.due(end, "next attempt") {
            if group.attempts.is_delay_news() {
                let deadline = group.assessment.verdict().and_then(Verdict::deadline);
                let seconds = deadline.unwrap_or(end).since(cx.now).as_secs();
                let text =
                    format!("Next failover delay: I will not start a failover before {seconds} s from now");
                cx.log(Level::Notice, Some(group), text);
            }
            return;
        }
        let may_run = cx.now < attempt_at + group.options.failover_timeout * 2;
        if may_run && turns::is_rival_leading(group, end, cx) {
            return;
        }
    }
    if cx.due(turn_at + turns::delay_for_other_groups(group, cx), "turn to start") {
        start(group, false, None, cx);
    }
}

pub(crate) fn start(group: &mut Group, forced: bool, switchover: Option<Switchover>, cx: &mut Context<'_>) {
    let epoch = epochs::of_new_attempt(group, forced, cx);
    if !forced {
        group.order = Order::default();
    }
    group.failover = Some(Failover { switchover, ..Failover::new(epoch, forced, cx.now) });
    cx.event(Level::Warning, "+try-failover", group, &InstanceRef::Primary, "");
    group.attempts.begin(jittered_now(cx));
    vote_for_self(group, epoch, cx);
    cx.shared.marked.insert(group.id);
}

/// Votes for this daemon. When the vote is saved, the other daemons are asked for theirs.
pub(crate) fn vote_for_self(group: &mut Group, epoch: u64, cx: &mut Context<'_>) {
    let my_id = cx.shared.my_id.clone();
    if let Some(save) = vote(group, epoch, &my_id, cx) {
        cx.after(save, Deferred::Continue(group.id, Saved::OwnVote(epoch)));
    }
}

/// This daemon's vote is saved, or the write failed. Now the other daemons are asked for their votes.
pub(crate) fn own_vote_saved(group: &mut Group, epoch: u64, cx: &mut Context<'_>) {
    if let Some(failover) = group.failover.as_mut().filter(|failover| failover.epoch == epoch) {
        failover.own_vote_saved = true;
        group.ask_for_votes();
    }
    cx.shared.marked.insert(group.id);
}

/// When an attempt is given up if it isn't elected.
pub(crate) fn election_end(group: &Group, failover: &Failover, cx: &Context<'_>) -> Time {
    let patience = cx.shared.periods.election_timeout().min(group.options.failover_timeout);
    group.attempts.last_at().unwrap_or(failover.state_at) + patience
}

pub(crate) fn wait_start(group: &mut Group, cx: &mut Context<'_>) -> bool {
    let Some(failover) = &group.failover else { return false };
    let votes = votes_for_me(group, failover.epoch, &cx.shared.my_id);
    let needed = ballot::needed(group.peers.len(), group.quorum());
    let needed = if cx.shared.faults.makes(Mistake::OneVoteShort) { needed - 1 } else { needed };
    let elected = failover.own_vote_saved && (failover.forced || votes >= needed);
    if !elected {
        let end = election_end(group, failover, cx);
        if cx.due(end, "election") {
            cx.event(Level::Warning, "-failover-abort-not-elected", group, &InstanceRef::Primary, "");
            attempt::abort(group, FailoverResult::NotElected, cx);
        } else if turns::is_repeat_due(group, cx) {
            repeat_election(group, cx);
        }
        return false;
    }
    cx.event(Level::Warning, "+elected-leader", group, &InstanceRef::Primary, "");
    attempt::end_phase(group, Phase::Elect, cx);
    if cx.shared.crash_after_election {
        attempt::crash(cx);
        return false;
    }
    attempt::enter(group, FailoverState::SelectReplica, cx);
    cx.event(Level::Warning, "+failover-state-select-slave", group, &InstanceRef::Primary, "");
    requests::ask_replicas_info(group, cx);
    true
}

/// Stands again in a later epoch. The time limit of the attempt stays the same.
fn repeat_election(group: &mut Group, cx: &mut Context<'_>) {
    let before = cx.shared.current_epoch;
    let epoch = epochs::of_new_attempt(group, false, cx);
    if let Some(failover) = &mut group.failover {
        // In an epoch that other groups began, this group has had no election yet.
        failover.lost_elections = failover.lost_elections.saturating_add(u32::from(epoch != before));
        (failover.epoch, failover.election_at) = (epoch, cx.now);
        (failover.own_vote_saved, failover.again_at) = (false, None);
    }
    vote_for_self(group, epoch, cx);
}

// === Votes ===

/// SENTINEL IS-MASTER-DOWN-BY-ADDR: the reply contains an opinion, and a vote if the question names a
/// candidate. If it shows a vote or an epoch that is not on the disk yet, it waits for the save. It is also
/// sent if the save fails.
pub(crate) fn asked(question: &Question<'_>, client: ClientId, groups: &mut Groups, cx: &mut Context<'_>) {
    let Some((group, down)) = opinions::asked(question, groups, cx) else {
        return cx.reply(client, opinions::answer(false, None));
    };
    let Some(run_id) = question.run_id.filter(|_| question.epoch < ABSURD_EPOCH) else {
        return cx.reply(client, opinions::answer(down, None));
    };
    // Vote only for known daemons. An unknown id may be forged, and would use up the vote. Sentinel's tests ask
    // with the daemon's own id. That vote delays nothing: the next election has a later epoch.
    let is_known =
        group.peers.contains(run_id) || cx.shared.introductions.names(run_id) || run_id == cx.shared.my_id;
    // If the fleet has a key, only signed requests get a vote. During a pause the candidate has missed the pause.
    // In a strict group it doesn't know the record.
    if is_known && question.is_signed && !group.is_failover_paused(cx.now) && !group.is_strict() {
        vote(group, question.epoch, run_id, cx);
    }
    // After a restart only the epoch of the last vote is known.
    let reply = opinions::answer(down, Some((group.ballot.leader.as_deref(), group.ballot.epoch)));
    if cx.shared.faults.makes(Mistake::VoteBeforeSave) {
        return cx.reply(client, reply);
    }
    match cx.shared.saves.vote {
        None => cx.reply(client, reply),
        Some(save) => cx.after(save, Deferred::Answer { client, saved: reply.clone(), failed: reply }),
    }
}

/// Gives the vote at this epoch, if it is still free. Returns the save that the vote waits for.
pub(crate) fn vote(group: &mut Group, epoch: u64, run_id: &str, cx: &mut Context<'_>) -> Option<SaveNo> {
    let barred = cx.shared.no_vote_until.is_some_and(|until| cx.now < until);
    let cast = if barred {
        group.ballot.abstain(&mut cx.shared.current_epoch, epoch)
    } else {
        group.ballot.cast(&mut cx.shared.current_epoch, epoch, run_id)
    };
    // One save is enough for the vote and the epoch: it writes the state as it is after this input.
    let save = (cast.new_epoch || cast.voted || barred).then(|| cx.save_vote());
    if cast.new_epoch {
        cx.own_event(Level::Warning, "+new-epoch", cx.shared.current_epoch.to_string());
    }
    if cast.voted {
        share::note_vote(group);
        cx.group_event(Level::Warning, "+vote-for-leader", group, format!("{run_id} {epoch}"));
        cx.observe(Observation::Vote);
        if run_id != cx.shared.my_id {
            let wait_until = turns::end_of_wait_after_vote(cx);
            group
                .attempts
                .vote_for_other(group.odown_since.unwrap_or(cx.now), wait_until, || jittered_now(cx));
        }
    }
    save
}

/// Whether this daemon has voted for a later attempt by another one since its own attempt began. A replica
/// may have been promoted by that attempt, and not be known as a primary yet. Four hello periods after the
/// vote it would be known. The wait ends sooner if the other daemon has adopted the promotion by this one.
pub(crate) fn voted_for_later_attempt(group: &Group, cx: &mut Context<'_>) -> bool {
    let Some(failover) = &group.failover else { return false };
    if group.ballot.epoch <= failover.epoch || leader_gave_up(group, failover.epoch) {
        return false;
    }
    let wait = cx.shared.periods.publish_period() * 4;
    group.attempts.last_at().is_some_and(|at| !cx.due(at + wait, "another daemon's attempt"))
}

/// Whether the daemon that got the vote has given up its attempt. It began the attempt with a configuration
/// older than `epoch`, because votes are requested against the primary that is being replaced. If it holds a
/// configuration of that epoch now, it follows the other promotion.
fn leader_gave_up(group: &Group, epoch: u64) -> bool {
    let leader = group.ballot.leader.as_ref().and_then(|leader| group.peers.get(leader)?.peer());
    leader.is_some_and(|leader| leader.epoch >= group.ballot.epoch && leader.config_epoch >= epoch)
}

/// Now, plus Sentinel's random delay.
pub(crate) fn jittered_now(cx: &mut Context<'_>) -> Time {
    cx.now + Duration::from_millis(cx.shared.jitter.below(DESYNC_MS))
}

/// The votes for this daemon in the epoch of its attempt, including its own.
pub(crate) fn votes_for_me(group: &Group, epoch: u64, my_id: &str) -> usize {
    let reported = group.peers.values().filter_map(Instance::peer).map(|peer| &peer.ballot);
    votes(&group.ballot, reported, my_id, epoch)
}
