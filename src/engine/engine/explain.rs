//! Explains groups: whether clients can write, the current step and its deadline, and which replica would be
//! promoted. Each answer comes from the function that decides it.

mod forecast;
mod strict;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::forecast::{Forecast, Prospect};
use super::coordination::{Coordination, Plan};
use super::monitor::{changes, fleet_key, node_settings, password, reports, requests};
use super::state::State;
use super::state::addresses::Address;
use super::state::ballot::Ballot;
use super::state::context::Context;
use super::state::group::Group;
use super::state::instance::{ERROR_VALIDITY, Instance, Kind};
use super::state::refusals::is_temporary;
use crate::protocol::copy::DataCopy;
use crate::protocol::info::Info;
use crate::protocol::role::Role;
use crate::types::explanation::{
    Access, Activity, ConfigReplies, Daemon, Explanation, Facts, KubernetesNames, NoVote, Node, NodeRules,
    Observations, Refusal, Replica, Requested, RulesReader, Server, Uncounted, WriteRefusal, Writes,
};
use crate::types::ids::GroupId;
use crate::types::input::Secret;
use crate::types::text::with_port;
use crate::types::time::Time;

/// A reply that is overdue by this time is reported. Replies normally take milliseconds.
const LATE_REPLY: Duration = Duration::from_secs(1);

/// How long a hello from another daemon with this daemon's id is reported. Hellos come every two seconds.
const OWN_ID_VALIDITY: Duration = Duration::from_secs(10);

/// A daemon that has left out this many hellos doesn't monitor the group.
const MISSED_HELLOS: u32 = 8;

/// A new daemon is asked for its id, and replies within this time.
const UNANSWERED_FOR: Duration = Duration::from_secs(5);

/// Explains the groups with these names at time `now`.
pub(crate) fn explain(
    state: &mut State,
    coordination: &dyn Coordination,
    names: &[String],
    now: Time,
) -> Vec<Explanation> {
    let ids: Vec<GroupId> = names.iter().filter_map(|name| state.find(name)).collect();
    // Only shared references to the context are passed on, so nothing can be changed or requested.
    let mut no_actions = Vec::new();
    let (cx, groups) = state.split(now, &mut no_actions);
    let groups = ids.iter().filter_map(|id| groups.get(id));
    groups
        .map(|group| {
            let plan = coordination.explain(group, &cx);
            let Forecast { replicas, reason } = forecast::forecast(group, plan.situation.clone(), &cx);
            let explanation = Explanation::new(facts(group, plan, replicas, &cx)).with_rule(reason);
            reports::explain(explanation.with_observations(&observations(group, &cx)), group, &cx)
        })
        .collect()
}

fn observations(group: &Group, cx: &Context<'_>) -> Observations {
    let delays = cx.shared.links.get(group.current().link).map(|link| link.delays);
    let (late_pings, pings) = delays.unwrap_or_default().late();
    let mut nodes = std::iter::once(&group.primary).chain(group.replicas.values());
    let refusing = nodes.find(|node| password::is_refused(group, node, cx));
    let refuses_password = refusing.map(|node| shown(&node.address, cx));
    Observations { pings, late_pings, refuses_password, disk_hangs: cx.shared.disk.hangs(cx.now) }
}

fn facts(group: &Group, plan: Plan, ranking: Vec<Prospect<'_>>, cx: &Context<'_>) -> Facts {
    let Plan { mut activity, majority, problems, kubernetes, no_route, .. } = plan;
    if let Some(since) = cx.shared.tilt.since().filter(|_| activity != Activity::Observing) {
        activity = Activity::Tilt { until: (since + cx.shared.periods.tilt_period()).as_millis() };
    } else if let Some(since) = silent_since(&group.primary, cx).filter(|_| !group.primary.is_down())
        && activity == Activity::Watching
    {
        activity = Activity::Suspecting { until: (since + group.options.down_after).as_millis() };
    }
    let mut replicas = replicas(group, ranking, cx);
    let strict = strict::facts(group, &mut replicas, cx);
    Facts {
        group: group.name.as_str().to_owned(),
        now: cx.now.as_millis(),
        version: format!("vedette {}", env!("CARGO_PKG_VERSION")),
        epoch: group.config_epoch,
        writes: writes(group, no_route, cx),
        activity,
        primary: node(group.current(), cx),
        replicas,
        strict,
        daemons: daemons(group, cx),
        uncounted: uncounted(group, cx),
        doubled_address: doubled_address(group, cx),
        full_syncs: group.current().data().and_then(|data| data.full_syncs.get(cx.now)),
        quorum: usize::try_from(group.quorum()).unwrap_or(usize::MAX),
        majority,
        problems,
        down_after_ms: u64::try_from(group.options.down_after.as_millis()).unwrap_or(u64::MAX),
        failover_timeout_ms: u64::try_from(group.options.failover_timeout.as_millis()).unwrap_or(u64::MAX),
        parallel_syncs: group.options.parallel_syncs,
        misread_numbers: cx.shared.node.misread_numbers.of(&group.name),
        requested: Some(&group.order.requested).filter(|asked| **asked != Requested::default()).cloned(),
        missing_rights: group.missing_rights.iter().map(|right| (*right).to_owned()).collect(),
        refusals: refusals(group, cx),
        paused: super::monitor::pause::explain(group, cx),
        access: access(group, kubernetes, cx),
    }
}

fn access(group: &Group, kubernetes: Option<KubernetesNames>, cx: &Context<'_>) -> Access {
    let login = requests::auth(group, Kind::Primary, false, cx);
    let has_file = |name| cx.shared.secrets.contains_key(&Secret::AuthPass(name));
    Access {
        node_password: login.is_some(),
        password_file: has_file(Some(group.name.clone())) || has_file(None),
        node_user: match login.as_deref() {
            Some([_, user, _]) => Some(String::from_utf8_lossy(user).into_owned()),
            Some(_) | None => None,
        },
        daemon_password: requests::auth(group, Kind::Peer, false, cx).is_some(),
        tls: cx.shared.node.tls_files.clone(),
        kubernetes,
        nodes: node_rules(group, cx),
        uses_fleet_key: cx.shared.node.has_fleet_key,
        lacks_fleet_key: fleet_key::is_missing(cx.shared),
        other_fleet_keys: fleet_key::others(cx),
        machines: machines(group, cx),
        has_marks: group.has_marks(),
    }
}

/// The IP addresses of the servers and daemons that are shown by a host name.
fn machines(group: &Group, cx: &Context<'_>) -> BTreeMap<String, String> {
    let instances =
        std::iter::once(&group.primary).chain(group.peers.values()).chain(group.replicas.values());
    let mut machines = BTreeMap::new();
    let mut local_ip = None;
    for instance in instances {
        local_ip = local_ip.or_else(|| cx.local_ip(instance.link));
        if cx.shared.announce_hostnames
            && !instance.address.is_literal()
            && let Some(ip) = instance.address.ip
        {
            machines.insert(shown(&instance.address, cx), ip.to_string());
        }
    }
    // A daemon doesn't resolve the name that it announces, unless a server has the same name.
    if let Some(name) = &cx.shared.announce_ip
        && name.parse::<std::net::IpAddr>().is_err()
        && let Some(ip) = cx.shared.names.known(name).or(local_ip)
    {
        machines.insert(own_address(group, cx), ip.to_string());
    }
    machines
}

fn node_rules(group: &Group, cx: &Context<'_>) -> Vec<NodeRules> {
    let mut reader = RulesReader::default();
    let (is_current, unread) = (node_settings::are_read(group), ConfigReplies::default());
    let rules = |node: &Instance| {
        let data = node.data()?;
        let config = if is_current { &data.rules_poll.config } else { &unread };
        reader.rules(shown(&node.address, cx), data.info_text.as_ref()?, config)
    };
    std::iter::once(&group.primary).chain(group.replicas.values()).filter_map(rules).collect()
}

/// What the data nodes have refused. A role that can't be changed comes first.
fn refusals(group: &Group, cx: &Context<'_>) -> Vec<Refusal> {
    let nodes = std::iter::once(&group.primary).chain(group.replicas.values());
    let of = |node| {
        changes::refusals(group, node, cx).into_iter().map(move |(change, refused)| (change, node, refused))
    };
    let mut all: Vec<_> = nodes.flat_map(of).filter(|(.., refused)| !is_temporary(&refused.reply)).collect();
    all.sort_by_key(|(change, ..)| *change);
    let all = all.into_iter().map(|(change, node, refused)| Refusal {
        node: shown(&node.address, cx),
        command: change.command().to_owned(),
        reply: refused.reply.clone(),
        effect: change.effect().to_owned(),
        at: refused.at.as_millis(),
    });
    all.collect()
}

fn shown(address: &Address, cx: &Context<'_>) -> String {
    address.shown_with_port(cx.shared.announce_hostnames)
}

/// Since when a reply is overdue, if it is late.
fn silent_since(instance: &Instance, cx: &Context<'_>) -> Option<Time> {
    let link = cx.shared.links.get(instance.link).filter(|link| link.was_ok)?;
    link.silent_since().filter(|since| cx.now.since(*since) > LATE_REPLY)
}

/// How long the last PING took, in microseconds. `None` while one is on its way.
fn ping_us(instance: &Instance, cx: &Context<'_>) -> Option<u64> {
    let link = cx.shared.links.get(instance.link).filter(|link| link.was_ok)?;
    let sent_at = link.ping_sent_at.filter(|sent_at| *sent_at <= link.ok_at)?;
    Some(link.ok_at.as_micros() - sent_at.as_micros())
}

fn node(instance: &Instance, cx: &Context<'_>) -> Node {
    let data = instance.data();
    let failing = cx.shared.links.get(instance.link).filter(|link| link.silent_since().is_some());
    let is_recent = |at| cx.now.since(at) < ERROR_VALIDITY;
    Node {
        address: shown(&instance.address, cx),
        down: instance.is_down(),
        down_since: instance.down_since.map(Time::as_millis),
        refuses_login: failing.is_some_and(|link| link.refused_on.is_some() && is_recent(link.refused_at)),
        replies_with_errors: failing.is_some_and(|link| link.pong_at > link.ok_at && is_recent(link.pong_at)),
        last_reply: forecast::last_reply(instance, cx),
        ping_us: ping_us(instance, cx),
        slowest_ping_us: cx
            .shared
            .links
            .get(instance.link)
            .and_then(|link| link.slowest.get(cx.now))
            .map(micros),
        reported_at: data.and_then(|data| data.info_at).map(Time::as_millis),
        offset: data.and_then(|data| data.history).map(|history| history.offset),
        server: data
            .and_then(|data| data.info_text.as_ref())
            .map_or_else(Server::default, |text| Server::parse(text)),
    }
}

fn writes(group: &Group, no_route: Option<WriteRefusal>, cx: &Context<'_>) -> Writes {
    let current = group.current();
    if current.address.port == 0 {
        return Writes::Unknown;
    }
    if let Some(until) = group.writes_held_until.filter(|until| *until > cx.now) {
        return Writes::Held { until: until.as_millis() };
    }
    // From its promotion on, the chosen replica takes writes. Before, the primary's state counts.
    if let Some((_, state_at)) = group.chosen().filter(|_| !std::ptr::eq(current, &group.primary)) {
        return Writes::Yes { since: Some(state_at.as_millis()), exact: true };
    }
    let Some(data) = current.data() else { return Writes::Unknown };
    if data.loading && !current.is_down() && cx.local_ip(current.link).is_some() {
        return Writes::Loading { since: data.loading_since.map(Time::as_millis) };
    }
    // It counts as down after a while, but it still replies.
    let replies = cx
        .shared
        .links
        .get(current.link)
        .is_some_and(|link| link.was_ok && cx.now.since(link.ok_at) < ERROR_VALIDITY);
    if current.is_down() && replies && data.role == Role::Replica {
        return Writes::NotPrimary;
    }
    if current.is_down() || group.down_evidence.is_some() || silent_since(current, cx).is_some() {
        return Writes::Down { since: forecast::last_reply(current, cx) };
    }
    // After a switch, the promotion is known before the new primary has replied to this daemon.
    if data.info_at.is_none() && group.generation == 0 {
        return Writes::Unknown;
    }
    if data.role == Role::Replica {
        return Writes::NotPrimary;
    }
    if data.loading || data.loading_since.is_some() {
        return Writes::Loading { since: data.loading_since.map(Time::as_millis) };
    }
    if let Some(cause) = data.write_refusal.clone().or(no_route) {
        return Writes::Refused { cause };
    }
    Writes::Yes { since: Some(data.role_at.as_millis()), exact: group.generation > 0 }
}

/// The data nodes that are not the primary, in the order of `ranking`.
fn replicas(group: &Group, ranking: Vec<Prospect<'_>>, cx: &Context<'_>) -> Vec<Replica> {
    let acknowledged = Acknowledged::of(group);
    let replica = |Prospect { instance, obstacle, preferred }: Prospect<'_>| {
        if std::ptr::eq(instance, group.current()) {
            return None;
        }
        let mut node = node(instance, cx);
        node.offset = instance.data().map(|data| data.offset);
        Some(Replica {
            behind: acknowledged.behind(instance, cx),
            online: acknowledged.has(instance, cx),
            node,
            priority: instance.data()?.priority,
            linked: instance.data().is_some_and(|data| data.link_up),
            contact_at: instance.data().and_then(|data| data.primary_contact_at).map(Time::as_millis),
            obstacle,
            preferred,
        })
    };
    ranking.into_iter().filter_map(replica).collect()
}

/// The replication offsets in the primary's last INFO: the primary's own, and what each replica had acknowledged.
struct Acknowledged<'a> {
    own: Option<u64>,
    line: Option<DataCopy>,
    replicas: Vec<(&'a str, u16, u64)>,
}

impl<'a> Acknowledged<'a> {
    fn of(group: &'a Group) -> Self {
        let text = group.primary.data().and_then(|data| data.info_text.as_ref());
        let Some(info) = text.and_then(Info::parse) else {
            return Self { own: None, line: None, replicas: Vec::new() };
        };
        let acknowledged = info.replicas.iter().filter(|_| !group.primary.is_down());
        let replicas = acknowledged.filter_map(|replica| Some((replica.host, replica.port, replica.offset?)));
        Self { own: Some(info.sent), line: group.copies.of_primary(), replicas: replicas.collect() }
    }

    /// Whether the primary lists this replica as online.
    fn has(&self, replica: &Instance, cx: &Context<'_>) -> bool {
        let names = &cx.shared.names;
        self.replicas.iter().any(|(host, port, _)| names.equals(&replica.address, host, *port))
    }

    /// How many bytes a replica lacks at most, by the last reports.
    fn behind(&self, replica: &Instance, cx: &Context<'_>) -> Option<u64> {
        let names = &cx.shared.names;
        let listed = self.replicas.iter().find(|(host, port, _)| names.equals(&replica.address, host, *port));
        let reported = replica.copy().zip(self.line).and_then(|(own, line)| {
            own.within(&line).map(|shared| shared.offset()).or(own.is_empty().then_some(0))
        });
        // Offsets only rise, so the replica has at least as much as either report says.
        let offset = listed.map(|(_, _, offset)| *offset).max(reported)?;
        Some(self.own?.saturating_sub(offset))
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// An address under which the primary lists two replicas, or itself as its own replica.
fn doubled_address(group: &Group, cx: &Context<'_>) -> Option<String> {
    let primary = group.current();
    let info = Info::parse(primary.data().filter(|data| data.role == Role::Primary)?.info_text.as_ref()?)?;
    let mut seen = BTreeSet::new();
    let mut online = info.replicas.iter().filter(|replica| replica.online);
    let doubled = online.find(|replica| {
        cx.shared.names.equals(&primary.address, replica.host, replica.port)
            || !seen.insert((replica.host, replica.port))
    })?;
    Some(with_port(doubled.host, doubled.port))
}

fn uncounted(group: &Group, cx: &Context<'_>) -> Vec<Uncounted> {
    let one = |address: &Address, has_own_id| Uncounted { address: shown(address, cx), has_own_id };
    let copy = cx.shared.own_id_at.as_ref().filter(|(_, at)| cx.now.since(*at) < OWN_ID_VALIDITY);
    let silent = cx.shared.introductions.unanswered(group.id, UNANSWERED_FOR, cx.now);
    copy.map(|(address, _)| one(address, true))
        .into_iter()
        .chain(silent.map(|address| one(address, false)))
        .collect()
}

/// The address at which others reach this daemon.
fn own_address(group: &Group, cx: &Context<'_>) -> String {
    let shared = &cx.shared;
    let port = if shared.announce_port == 0 { shared.node.port } else { shared.announce_port };
    let mut all = std::iter::once(&group.primary).chain(group.peers.values()).chain(group.replicas.values());
    let local = || all.find_map(|instance| cx.local_ip(instance.link)).map(|ip| ip.to_string());
    let host = shared.announce_ip.clone().or_else(local).unwrap_or_default();
    with_port(&host, port)
}

/// Why a daemon that answers PING takes no part in a failover of this group.
fn why_no_vote(group: &Group, instance: &Instance, cx: &Context<'_>) -> Option<NoVote> {
    let peer = instance.peer().filter(|_| !instance.is_down())?;
    if peer.refused_at.is_some_and(|at| cx.now.since(at) < ERROR_VALIDITY) {
        return Some(NoVote::Refuses);
    }
    let silence = cx.now.since(instance.last_up_at.map_or(peer.hello_at, |at| at.max(peer.hello_at)));
    // A daemon that reports the primary as down monitors the group, even if its hellos don't arrive.
    let is_expected = group.duties.publish_hellos && !cx.shared.tilt.active() && !peer.reports_down;
    (is_expected && silence > cx.shared.periods.publish_period() * MISSED_HELLOS).then_some(NoVote::NoHello)
}

fn daemons(group: &Group, cx: &Context<'_>) -> Vec<Daemon> {
    let ballots = group.peers.values().filter_map(|peer| Some(&peer.peer()?.ballot));
    let latest = ballots.chain([&group.ballot]).map(|ballot| ballot.epoch).max().unwrap_or_default();
    let vote = |ballot: &Ballot| ballot.leader.clone().filter(|_| ballot.epoch == latest);
    let own = Daemon {
        address: own_address(group, cx),
        id: cx.shared.my_id.clone(),
        down: false,
        last_reply: None,
        ping_us: None,
        reports_down: group.primary.is_down(),
        vote: vote(&group.ballot),
        other_primary: None,
        cannot_vote: None,
    };
    let peer = |peer: &Instance| Daemon {
        address: shown(&peer.address, cx),
        id: peer.run_id.clone(),
        down: peer.is_down(),
        last_reply: forecast::last_reply(peer, cx),
        ping_us: ping_us(peer, cx),
        cannot_vote: why_no_vote(group, peer, cx),
        reports_down: peer.peer().is_some_and(|peer| peer.reports_down),
        vote: peer.peer().and_then(|peer| vote(&peer.ballot)),
        other_primary: peer
            .peer()
            .and_then(|peer| peer.other_primary(&group.current().address, cx.now))
            .map(|address| shown(address, cx)),
    };
    let mut others: Vec<Daemon> = group.peers.values().map(peer).collect();
    others.sort_by(|a, b| a.address.cmp(&b.address));
    std::iter::once(own).chain(others).collect()
}
