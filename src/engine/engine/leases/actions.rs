//! Carries out the outputs of a group's failover state machine, as calls of the API server and commands to
//! data nodes, and feeds the answers back to it as inputs.

use std::collections::VecDeque;
use std::time::Duration;

use super::assessing;
use super::calls::{CallKind, LIMIT, Recipient};
use super::failover::LinkList;
use super::failover::{Basis, GroupLease, Input, Output, Service, Shown, Written, machine};
use super::labels::{EPOCH, epoch_of};
use super::state::{LeaseContext, LeaseGroup};
use super::{closing, report, rescue, service};
use crate::engine::fence::connection::{FencedConnection, ReplyOutcome};
use crate::engine::monitor::{fencing, requests};
use crate::engine::state::instance::InstanceRef;
use crate::engine::state::refusals::is_wrong_password;
use crate::protocol::resp::Reply;
use crate::types::action::{Action, Level};
use crate::types::ids::{CallNo, PodUid};
use crate::types::objects::{self, About, Answer, Call, Lease, Object, POD_KEY};
use crate::types::time::Time;

/// The pause after the second failed call in a row. Each further one is twice as long.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
/// Number of doublings after which the pause stays the same.
const DOUBLINGS: u32 = 5;
/// Longest pause that the API server can ask for.
const LONGEST_PAUSE: Duration = Duration::from_secs(10);
/// If the last failure is older than this, the next one counts as the first again.
const FAILURES_COUNT_FOR: Duration = Duration::from_secs(10);
/// Timeout of a call that moves the Service, if the API server may be slow. It needs no claim, and a patch that is cancelled has no effect.
const ROUTING_LIMIT: Duration = Duration::from_secs(5);
/// Shortest timeout of a call or command.
const SHORTEST_LIMIT: Duration = Duration::from_millis(10);

/// The timeout of a call: what is left of the claim's time if one is held, at most [`LIMIT`].
fn limit(leased: &LeaseGroup, cx: &LeaseContext<'_, '_>) -> Duration {
    let left = leased.machine.acts_until().map_or(LIMIT, |until| until.since(cx.base.now));
    left.min(LIMIT).max(SHORTEST_LIMIT)
}

fn has_failed_lately(leased: &LeaseGroup, now: Time) -> bool {
    leased.failures > 0 && now.since(leased.failed_at) <= FAILURES_COUNT_FOR
}

fn ask(leased: &LeaseGroup, call: CallNo, kind: CallKind, request: Call, cx: &mut LeaseContext<'_, '_>) {
    let limit = match leased.machine.router.routing(call) {
        None => limit(leased, cx),
        // A short first attempt finds a broken connection early.
        Some(Basis::Read) if !has_failed_lately(leased, cx.base.now) => LIMIT,
        Some(Basis::Seen | Basis::Read) => ROUTING_LIMIT,
    };
    cx.calls.call(Recipient::Claim(cx.group.id, call, kind), request, limit, cx.base.out);
}

/// Carries out one output. Returns an input if the result is known at once.
pub(crate) fn carry_out(
    leased: &mut LeaseGroup,
    output: Output,
    cx: &mut LeaseContext<'_, '_>,
) -> Option<Input> {
    let service = leased.scope.routes.as_ref().map(|routes| routes.primary.clone());
    match output {
        Output::Read(call) => {
            ask(leased, call, CallKind::ReadLease, Call::ReadLease { name: leased.lease.clone() }, cx);
        }
        Output::Put(call, version, lease) => {
            let about = About::Group(cx.group.name.as_str().to_owned());
            let (name, fields) = (leased.lease.clone(), lease.print());
            ask(leased, call, CallKind::WriteLease, Call::WriteLease { name, version, fields, about }, cx);
        }
        Output::Fence { node, call, cut } => return open_connection(leased, node, call, cut, cx),
        Output::Command { node, connection, call, run_id: _, command } => {
            let command = rescue::delay(leased, &node, command, cx);
            let limit = limit(leased, cx);
            let (group, base) = (&*cx.group, &mut *cx.base);
            let Some(connection) = leased.connections.get_mut(&connection) else {
                return Some(Input::NodeAnswered(node, call, None));
            };
            fencing::send(connection, (call, base.now + limit), &command, group, base);
        }
        Output::Promise(epoch) => {
            let there = cx.membership.promise(&cx.group.name, epoch, cx.base.now);
            return there.then_some(Input::PromiseRecorded(epoch));
        }
        Output::Release => {
            rescue::forget_answers(leased);
            for (_, connection) in std::mem::take(&mut leased.connections) {
                cx.conns.remove(&connection.conn);
                cx.base.out.push(Action::Close { conn: connection.conn });
            }
        }
        Output::ReadService(call) => match service {
            Some(name) => ask(leased, call, CallKind::ReadService, Call::ReadService { name }, cx),
            None => return Some(Input::Service(call, Some(Service::none()))),
        },
        Output::Patch(call, wanted) => {
            let Some(name) = service else { return Some(Input::Patched(call, Written::Conflict)) };
            let closed = closing::for_move(&wanted.pod, leased, cx);
            ask(leased, call, CallKind::PatchService, lead_to(name, wanted, closed), cx);
        }
        Output::Switched(_) => {
            leased.diverged = false;
            service::note_followed(leased, cx);
            // The group takes over the new primary in its next evaluation, which follows at once.
            cx.base.shared.marked.insert(cx.group.id);
        }
        Output::Diverged => {
            let text = "The data nodes hold data of different histories, and no Lease says which data belong \
                        to the group. No data node is changed. Delete the data that you don't need";
            // The state machine repeats this output. It is logged once.
            if !std::mem::replace(&mut leased.diverged, true) {
                report::warn(leased, "DataDiverged", text, cx);
            }
        }
        Output::UnknownData(node) => report::report_unknown_data(leased, node, cx),
        Output::DataKept(node) => report::report_kept_data(leased, node, cx),
        Output::Ended => leased.ended = true,
    }
    None
}

/// The call that changes a Service's selector to another Pod, and maybe one more annotation.
pub(crate) fn lead_to(name: String, wanted: Service, more: Option<(String, Option<String>)>) -> Call {
    let selector = [(POD_KEY.to_owned(), Some(wanted.pod))].into();
    let annotations = [(EPOCH.to_owned(), Some(wanted.epoch.to_string()))].into_iter().chain(more).collect();
    Call::PatchService { name, version: wanted.version, selector, annotations }
}

// === The API server ===

/// Takes the API server's answer to a call of this claim.
pub(crate) fn answered(
    leased: &mut LeaseGroup,
    call: CallNo,
    kind: CallKind,
    answer: Answer,
    cx: &mut LeaseContext<'_, '_>,
) {
    let read = matches!(answer, Answer::Read(_));
    let wait = match &answer {
        Answer::Read(_) => None,
        Answer::Landed(_) => {
            leased.failures = 0;
            None
        }
        Answer::Refused { after, .. } => Some(after.unwrap_or_default().min(LONGEST_PAUSE)),
        Answer::Conflict | Answer::Unknown(_) => Some(Duration::ZERO),
    };
    let input = answer_to_input(leased, call, kind, answer, cx);
    // An unusable answer counts as a failure, and the read is repeated.
    let useless = read && matches!(input, Input::Read(_, None) | Input::Service(_, None));
    let wait = wait.or(useless.then_some(Duration::ZERO));
    let Some(wait) = wait else { return process_input(leased, input, cx) };
    let now = cx.base.now;
    if !has_failed_lately(leased, now) {
        leased.failures = 0;
    }
    leased.failed_at = now;
    // The first failure is processed at once: another member may just have been faster. The next ones are
    // delayed.
    let pause = match leased.failures {
        0 => Duration::ZERO,
        n => FIRST_PAUSE * (1 << (n - 1).min(DOUBLINGS)),
    };
    leased.failures = leased.failures.saturating_add(1);
    let pause = pause.max(wait);
    if pause.is_zero() {
        process_input(leased, input, cx);
    } else {
        leased.delayed.push((now + pause, input));
    }
}

fn answer_to_input(
    leased: &mut LeaseGroup,
    call: CallNo,
    kind: CallKind,
    answer: Answer,
    cx: &mut LeaseContext<'_, '_>,
) -> Input {
    match kind {
        CallKind::ReadLease => {
            let shown = match &answer {
                Answer::Read(Some(Object::Lease(lease))) => read(leased, Some(lease), cx).ok(),
                Answer::Read(None) => read(leased, None, cx).ok(),
                Answer::Read(Some(_))
                | Answer::Landed(_)
                | Answer::Conflict
                | Answer::Refused { .. }
                | Answer::Unknown(_) => None,
            };
            Input::Read(call, shown)
        }
        CallKind::ReadService => {
            let service = match &answer {
                Answer::Read(Some(Object::Service(service))) => Some(as_read(service)),
                Answer::Read(None) => Some(Service::none()),
                Answer::Read(Some(_))
                | Answer::Landed(_)
                | Answer::Conflict
                | Answer::Refused { .. }
                | Answer::Unknown(_) => None,
            };
            Input::Service(call, service)
        }
        CallKind::WriteLease => Input::Put(call, written(answer)),
        CallKind::PatchService => Input::Patched(call, written(answer)),
    }
}

/// Takes the group's Lease as the watch showed it. `None`: it doesn't exist.
pub(crate) fn lease_shown(leased: &mut LeaseGroup, lease: Option<&Lease>, cx: &mut LeaseContext<'_, '_>) {
    let before = leased.machine.seen().cloned();
    let Ok(shown) = read(leased, lease, cx) else { return };
    let rests = shown.as_ref().is_some_and(|(_, lease)| lease.holder.is_none());
    let news = shown.as_ref().map(|(version, _)| version) != before.as_ref();
    process_input(leased, Input::Seen(shown), cx);
    if rests && news {
        // Roles may have changed, so the last INFO replies are outdated.
        requests::ask_info(cx.group, &InstanceRef::Primary, cx.base);
        requests::ask_replicas_info(cx.group, cx.base);
    }
}

// === Data nodes ===

/// Connects with the password that monitoring uses for this node. If the node rejects it, tries the other one
/// once.
fn open_connection(
    leased: &mut LeaseGroup,
    node: PodUid,
    call: CallNo,
    cut: bool,
    cx: &mut LeaseContext<'_, '_>,
) -> Option<Input> {
    let (group, base) = (&*cx.group, &*cx.base);
    let instance = leased.which(&node, group).and_then(|which| group.get(&which));
    let password = fencing::password(group, instance, base);
    log_in(leased, node, call, cut, password, cx)
}

fn log_in(
    leased: &mut LeaseGroup,
    node: PodUid,
    call: CallNo,
    cut: bool,
    (former, may_try_other): (bool, bool),
    cx: &mut LeaseContext<'_, '_>,
) -> Option<Input> {
    let Some(address) = leased.pods.get(&node).map(|place| place.address.clone()) else {
        return Some(Input::NodeAnswered(node, call, None));
    };
    let limit = limit(leased, cx);
    let (group, base) = (&*cx.group, &mut *cx.base);
    let conn = base.shared.links.number();
    let mut connection = FencedConnection::new((conn, call), (node, address), cx.life, cut, base.now + limit)
        .with_password(former, may_try_other);
    connection.keeps_readers = true;
    if leased.machine.is_creating_lease() {
        let peers = group.peers.names().cloned();
        connection = connection.without_sentinels(peers.chain([cx.me.to_string()]).collect());
    }
    if !fencing::connect(&mut connection, group, base) {
        return Some(Input::NodeAnswered(connection.node, call, None));
    }
    cx.conns.insert(conn, (group.id, call));
    leased.connections.insert(call, connection);
    None
}

/// Takes a reply on a claim's connection.
pub(crate) fn connection_replied(
    leased: &mut LeaseGroup,
    fence: CallNo,
    reply: &Reply,
    cx: &mut LeaseContext<'_, '_>,
) {
    let Some(connection) = leased.connections.get_mut(&fence) else { return };
    match fencing::on_reply(connection, reply, cx.group, cx.base) {
        ReplyOutcome::Nothing | ReplyOutcome::Send(_) => {}
        ReplyOutcome::Answer(call, mut status, details) => {
            let primary = leased.machine.observed().and_then(|observed| observed.lease.primary.as_ref());
            status.empty &= !details.has_deleted_its_keys(&status, &super::failover::recorded_line(primary));
            let node = connection.node.clone();
            leased.machine.change_hold(|hold| hold.fences.note_details(&node, details));
            leased.answers.insert(node.clone(), status.clone());
            process_input(leased, Input::NodeAnswered(node, call, Some(status)), cx);
        }
        ReplyOutcome::ForeignSentinel(name) => {
            let node = connection.node.clone();
            warn_of_sentinel(leased, &node, &name, cx);
            process_input(leased, Input::SentinelSeen, cx);
            close_connection(leased, fence, true, cx);
        }
        ReplyOutcome::Failed(Some(error)) if connection.may_try_other && is_wrong_password(&error) => {
            let (conn, node) = (connection.conn, connection.node.clone());
            let (cut, former) = (connection.cuts(), connection.former);
            leased.connections.remove(&fence);
            cx.conns.remove(&conn);
            cx.base.out.push(Action::Close { conn });
            if let Some(input) = log_in(leased, node, fence, cut, (!former, false), cx) {
                process_input(leased, input, cx);
            }
        }
        ReplyOutcome::Failed(refused) => {
            if let Some(error) = refused {
                let node = connection.node.clone();
                log_refusal(leased, &node, error, cx);
            }
            close_connection(leased, fence, true, cx);
        }
    }
}

/// Warns once. Sentinels and this fleet each have a quorum of their own: together they could promote two
/// replicas.
fn warn_of_sentinel(leased: &mut LeaseGroup, node: &PodUid, name: &str, cx: &mut LeaseContext<'_, '_>) {
    if leased.sentinel_warning.is_some() {
        return;
    }
    let pod = leased.pods.get(node).map_or(node.as_str(), |place| &place.pod);
    let text = format!(
        "Sentinels still monitor this group (connection '{name}' at Pod '{pod}'), so this fleet doesn't act. \
         Stop the Sentinels, or set 'vedette observe yes' for this fleet"
    );
    report::warn(leased, "SentinelsListen", &text, cx);
    leased.sentinel_warning = Some(text);
}

/// Logs once per reason that a data node refuses the claim's commands.
fn log_refusal(leased: &mut LeaseGroup, node: &PodUid, error: String, cx: &mut LeaseContext<'_, '_>) {
    // The data node accepts the commands when it has read its data.
    if error.starts_with("LOADING") || leased.refused.as_ref() == Some(&error) {
        return;
    }
    let pod = leased.pods.get(node).map_or(node.as_str(), |place| &place.pod);
    let text = format!(
        "Pod '{pod}' rejects commands that a failover needs, so it can't become primary or replica: {}. \
         Check the password and the rights of the user that vedette logs in as",
        error.trim_end_matches('.')
    );
    cx.base.log(Level::Warning, Some(cx.group), text);
    leased.refused = Some(error);
}

/// Closes a claim's connection, unless the other side did, and reports it to the state machine.
pub(crate) fn close_connection(
    leased: &mut LeaseGroup,
    fence: CallNo,
    close: bool,
    cx: &mut LeaseContext<'_, '_>,
) {
    let Some(connection) = leased.connections.remove(&fence) else { return };
    cx.conns.remove(&connection.conn);
    if close {
        cx.base.out.push(Action::Close { conn: connection.conn });
    }
    process_input(leased, Input::NodeAnswered(connection.node, fence, None), cx);
}

/// Closes connections whose reply is overdue, and those to Pods that no longer exist or have another address.
pub(crate) fn close_connections(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    let now = cx.base.now;
    let gone = |connection: &FencedConnection<PodUid>| {
        leased.pods.get(&connection.node).is_none_or(|place| place.address != connection.address)
    };
    let over = |connection: &FencedConnection<PodUid>| connection.until().is_some_and(|until| until <= now);
    let shut: Vec<CallNo> = leased
        .connections
        .iter()
        .filter(|(_, connection)| over(connection) || gone(connection))
        .map(|(call, _)| *call)
        .collect();
    for fence in shut {
        close_connection(leased, fence, true, cx);
    }
}

pub(crate) fn as_read(service: &objects::Service) -> Service {
    let pod = service.selector.get(POD_KEY).cloned().unwrap_or_default();
    Service { version: service.version.clone(), pod, epoch: epoch_of(service) }
}

fn written(answer: Answer) -> Written {
    match answer {
        Answer::Landed(version) => Written::Landed(version),
        Answer::Conflict => Written::Conflict,
        Answer::Read(_) | Answer::Refused { .. } | Answer::Unknown(_) => Written::Unknown,
    }
}

/// Most inputs that can follow from one. Only a bug could reach this limit.
const MOST_INPUTS: usize = 10_000;

/// Sends an input to the state machine, and carries out its outputs.
pub(crate) fn process_input(leased: &mut LeaseGroup, input: Input, cx: &mut LeaseContext<'_, '_>) {
    leased.machine.link_list = LinkList::of(cx.group);
    let mut inputs = VecDeque::from([input]);
    for _ in 0..MOST_INPUTS {
        let Some(input) = inputs.pop_front() else { return };
        let mut outputs = Vec::new();
        leased.machine.set_admission(cx.calls.admission());
        if leased.machine.claimed().is_some() {
            leased.machine.monitored =
                Some(Box::new(assessing::monitored(leased, cx.group, cx.objects, cx.base)));
        }
        machine::handle(&mut leased.machine, input, cx.base.now, &mut outputs);
        leased.machine.monitored = None;
        for output in outputs {
            inputs.extend(carry_out(leased, output, cx));
        }
    }
}

/// Parses the group's Lease. `Err`: it is unreadable. Such a Lease is never written either.
pub(crate) fn read(
    leased: &mut LeaseGroup,
    lease: Option<&Lease>,
    cx: &mut LeaseContext<'_, '_>,
) -> Result<Shown, ()> {
    let Some(lease) = lease else {
        leased.unreadable = None;
        return Ok(None);
    };
    let problem = match GroupLease::parse(&lease.fields) {
        Ok(parsed) if parsed.group == cx.group.name => {
            leased.unreadable = None;
            return Ok(Some((lease.version.clone(), parsed)));
        }
        Ok(parsed) => format!("vedette.dev/group: '{}' is the name of another group", parsed.group),
        Err(error) => error.to_string(),
    };
    if leased.unreadable.as_ref() != Some(&problem) {
        let text = format!(
            "Lease '{}' is unreadable. It isn't changed, and the group can't fail over until it is corrected \
             or deleted: {problem}",
            lease.name
        );
        cx.base.log(Level::Warning, Some(cx.group), text);
        leased.unreadable = Some(problem);
    }
    Err(())
}
