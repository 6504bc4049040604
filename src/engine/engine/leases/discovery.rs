//! Finds the groups by the labels of Services, and their data nodes by the labels of Pods.

use std::collections::BTreeMap;
use std::time::Duration;

use super::labels::{Scope, annotation, group_of, is_observed, labelled};
use super::state::{GroupPod, LeaseGroup, Leases, Problems, with_group};
use super::{actions, belonging, members, service_repair};
use crate::engine::policy::EMPTY_REPLICA_WAIT;
use crate::engine::state::duties::Duties;
use crate::engine::state::group::{Group, Options};
use crate::engine::state::timers::Key;
use crate::engine::state::{State, registry};
use crate::types::action::Actions;
use crate::types::ids::{GroupId, GroupName, PodUid};
use crate::types::objects::{Kind, Pod, Service};
use crate::types::settings::{
    DEFAULT_DOWN_AFTER, DEFAULT_FAILOVER_TIMEOUT, DEFAULT_PARALLEL_SYNCS, Fleet, GroupSettings, HostPort,
    MAX_STRICT, parse_strict,
};
use crate::types::time::Time;

/// Most groups that are taken from labels.
const MOST_GROUPS: usize = 10_000;

/// Updates the groups and their Pods from what the watches showed. The change of one object only costs work
/// for its own groups: there can be a thousand groups, and as many changes in a mass failover.
pub(crate) fn discover(fleet: &mut Leases, state: &mut State, now: Time, out: &mut Actions) {
    // This runs after each input, so it must cost nothing while nothing changes.
    if fleet.is_up_to_date() && !state.groups_changed {
        return;
    }
    let mut stale = std::mem::take(&mut fleet.stale);
    let groups_changed = std::mem::take(&mut state.groups_changed);
    for name in &stale.services {
        let here = fleet.objects.services.get(name).and_then(group_of);
        let there = fleet.by_service.get(name).map(GroupName::as_str);
        stale.all |= here != there || starts_again(fleet, state, name);
    }
    if stale.all && fleet.objects.is_listed(Kind::Service) {
        take_groups_from_services(fleet, state, now, out);
    } else {
        for name in &stale.services {
            let first = fleet.by_service.get(name).filter(|group| fleet.leads(group, name));
            let group = first.and_then(|group| state.find(group.as_str()));
            let (Some(id), Some(service)) = (group, fleet.objects.services.get(name).cloned()) else {
                continue;
            };
            take_options_from(fleet, state, id, &service, out);
        }
    }
    if stale.all || groups_changed {
        stale.all |= add_groups(fleet, state, now, out);
        state.groups_changed = false;
    }
    let concerned: Vec<(GroupId, bool)> = fleet
        .groups
        .iter()
        .filter_map(|(id, leased)| {
            let first = leased.scope.routes.as_ref().map(|routes| &routes.primary);
            let service = first
                .into_iter()
                .chain(&leased.scope.further_services)
                .any(|name| stale.services.contains(name));
            let pods = || stale.pods.iter().any(|name| concerns(leased, name, fleet.objects.pods.get(name)));
            (stale.all || service || pods()).then_some((*id, stale.all || service))
        })
        .collect();
    for (id, services) in concerned {
        take_pods(fleet, state, id, services, now, out);
    }
}

/// Whether a Service's annotation switches its group into or out of observe mode.
fn starts_again(fleet: &Leases, state: &State, service: &str) -> bool {
    let group = fleet.by_service.get(service).filter(|group| fleet.leads(group, service));
    let group = group.and_then(|group| state.groups.get(&state.find(group.as_str())?));
    let service = fleet.objects.services.get(service);
    group.zip(service).is_some_and(|(group, service)| !has_duties(group, service, &fleet.config))
}

fn has_duties(group: &Group, service: &Service, config: &Fleet) -> bool {
    group.duties.observe == is_observed(service, config)
}

/// A group that switches into or out of observe mode is removed and added again, as if this daemon had
/// restarted.
fn take_groups_from_services(fleet: &mut Leases, state: &mut State, now: Time, out: &mut Actions) {
    let labelled = labelled(&fleet.objects);
    let names = |services: &[&Service]| services.iter().map(|service| service.name.clone()).collect();
    let known: BTreeMap<GroupName, Vec<String>> =
        labelled.iter().take(MOST_GROUPS).map(|(group, services)| (group.clone(), names(services))).collect();
    let first = |(group, services): (GroupName, Vec<&Service>)| Some((group, (*services.first()?).clone()));
    let labelled: BTreeMap<GroupName, Service> =
        labelled.into_iter().take(MOST_GROUPS).filter_map(first).collect();
    let gone: Vec<GroupId> = state
        .groups
        .values()
        .filter(|group| group.service.is_some())
        .filter(|group| {
            labelled.get(&group.name).is_none_or(|service| !has_duties(group, service, &fleet.config))
        })
        .map(|group| group.id)
        .collect();
    for id in gone {
        fleet.forget(id, out);
        state.shared.timers.set(Key::Coordination(Some(id)), None);
        registry::remove(state, id, now, out);
    }
    let of_group = |(group, services): (&GroupName, &Vec<String>)| {
        services.iter().map(|service| (service.clone(), group.clone())).collect::<Vec<_>>()
    };
    fleet.by_service = known.iter().flat_map(of_group).collect();
    fleet.labelled = known;
    for (name, service) in labelled {
        let id = match state.find(name.as_str()) {
            Some(id) => id,
            None => {
                let settings = GroupSettings::new(name.clone(), HostPort::nowhere(), 1);
                let duties = Duties::with_leases(is_observed(&service, &fleet.config));
                let usual = std::mem::replace(&mut state.shared.duties, duties);
                let id = registry::add_group(state, settings, now);
                state.shared.duties = usual;
                if let Some(group) = state.groups.get_mut(&id) {
                    group.service = Some(service.name.clone());
                }
                id
            }
        };
        take_options_from(fleet, state, id, &service, out);
    }
}

/// Takes the options of a group from its Service. A group from the configuration file keeps those of the
/// file.
fn take_options_from(
    fleet: &mut Leases,
    state: &mut State,
    id: GroupId,
    service: &Service,
    out: &mut Actions,
) {
    let Some(group) = state.groups.get_mut(&id).filter(|group| group.service.is_some()) else { return };
    group.service = Some(service.name.clone());
    take_options(&mut group.options, service, &fleet.config, &mut fleet.problems, out);
    // An annotation comes before the directive.
    let directives = state.shared.durability.get(&group.name).copied().unwrap_or_default();
    let mut annotated = |name| yes_or_no(service, name, &mut fleet.problems, out);
    group.options.durability.marks = annotated("marks").or(directives.marks);
    group.options.durability.skips_wait =
        annotated("strict-wait").map_or(directives.skips_wait, |waits| !waits);
    state.shared.marked.insert(id);
}

/// Creates the failover state machine of each new group, except while the process ends. Returns whether there
/// were any.
fn add_groups(fleet: &mut Leases, state: &mut State, now: Time, out: &mut Actions) -> bool {
    let lacks = |id: &&GroupId| fleet.ends_at.is_none() && !fleet.groups.contains_key(id);
    let missing: Vec<GroupId> = state.groups.keys().filter(lacks).copied().collect();
    if fleet.groups.len() + missing.len() > state.groups.len() {
        let gone: Vec<GroupId> =
            fleet.groups.keys().filter(|id| !state.groups.contains_key(id)).copied().collect();
        for id in gone {
            fleet.forget(id, out);
            state.shared.timers.set(Key::Coordination(Some(id)), None);
        }
    }
    for id in &missing {
        let Some(group) = state.groups.get(id) else { continue };
        let leased = LeaseGroup::new(group, &fleet.config, &fleet.me, fleet.life);
        fleet.by_lease.insert(leased.lease.clone(), *id);
        fleet.groups.insert(*id, leased);
        state.shared.marked.insert(*id);
    }
    if !missing.is_empty() {
        members::update_peers(fleet, state, now, out);
    }
    !missing.is_empty()
}

/// Updates one group's Pods, and its Services if `services` is set.
fn take_pods(
    fleet: &mut Leases,
    state: &mut State,
    id: GroupId,
    services: bool,
    now: Time,
    out: &mut Actions,
) {
    let labelled = state.groups.get(&id).filter(|_| services);
    let labelled = labelled.and_then(|group| fleet.labelled.get(&group.name)).cloned().unwrap_or_default();
    with_group(fleet, state, id, now, out, |leased, cx| {
        if services {
            leased.scope = Scope::of(cx.group, cx.config, &labelled, cx.objects);
        }
        let own = belonging::own_pods(leased, cx);
        let before = std::mem::replace(&mut leased.pods, group_pods(&leased.scope, own.iter().copied()));
        leased.pending_pods = pending_pods(&leased.scope, own.into_iter());
        belonging::keep_force_deleted(leased, before, cx);
        cx.base.shared.marked.insert(cx.group.id);
        if services {
            service_repair::service_shown(leased, cx);
        }
        if leased.machine.observed().is_none() && cx.objects.is_listed(Kind::Lease) {
            let lease = cx.objects.leases.get(&leased.lease);
            actions::lease_shown(leased, lease, cx);
        }
    });
}

/// Whether a Pod is or was in the group.
fn concerns(leased: &LeaseGroup, name: &str, pod: Option<&Pod>) -> bool {
    leased.pods.values().any(|place| place.pod == name)
        || leased.pending_pods.values().any(|pod| pod == name)
        || pod.is_some_and(|pod| leased.scope.matches(pod))
}

/// The group's Pods. If two have the same address, the terminating one is left out.
fn group_pods<'a>(scope: &Scope, pods: impl Iterator<Item = &'a Pod>) -> BTreeMap<PodUid, GroupPod> {
    let mut group_pods: BTreeMap<PodUid, GroupPod> = BTreeMap::new();
    let mut pods: Vec<&Pod> = pods.filter(|pod| scope.holds(pod)).collect();
    pods.sort_by_key(|pod| pod.deleting);
    for pod in pods {
        let Some(address) = scope.address(pod) else { continue };
        if group_pods.len() >= super::failover::MOST_REPLICAS
            || group_pods.values().any(|place| place.address == address)
        {
            continue;
        }
        group_pods.insert(pod.uid.clone(), GroupPod::new(pod.name.clone(), address));
    }
    group_pods
}

/// The names of the group's Pods that have no address yet. The data that they will hold are unknown.
fn pending_pods<'a>(scope: &Scope, pods: impl Iterator<Item = &'a Pod>) -> BTreeMap<PodUid, String> {
    let waits = |pod: &&Pod| pod.ips.is_empty() && !pod.deleting && scope.matches(pod);
    let pods = pods.filter(waits).take(super::failover::MOST_REPLICAS);
    pods.map(|pod| (pod.uid.clone(), pod.name.clone())).collect()
}

/// The log message for an invalid value in a Service.
fn about(service: &Service, place: &str, value: &str, problem: &str) -> String {
    let shown: String = value.chars().filter(|c| !c.is_control()).take(80).collect();
    format!("Service '{}': {place}: '{shown}' {problem}", service.name)
}

/// Reads a number from an annotation. `None` if it is missing or invalid.
pub(super) fn number(
    service: &Service,
    directive: &str,
    least: u64,
    problems: &mut Problems,
    out: &mut Actions,
) -> Option<u64> {
    let key = annotation(directive);
    let text = service.annotations.get(&key);
    let within = |number: &u64| (least..=u64::from(u32::MAX)).contains(number);
    let number = text.and_then(|text| text.parse().ok()).filter(within);
    match text.filter(|_| number.is_none()) {
        Some(text) => {
            let problem = format!("is not a whole number from {least} to 4294967295; the default is used");
            problems.log(&service.name, &key, about(service, &key, text, &problem), out);
        }
        None => problems.resolved(&service.name, &key),
    }
    number
}

/// Reads a group's options from the annotations of the Service that defines it. The default quorum is a
/// majority of the fleet. The other defaults are Sentinel's.
fn take_options(
    options: &mut Options,
    service: &Service,
    config: &Fleet,
    problems: &mut Problems,
    out: &mut Actions,
) {
    let mut number = |directive, least| number(service, directive, least, problems, out);
    let small = |number: Option<u64>| number.and_then(|number| u32::try_from(number).ok());
    let majority = u32::try_from(config.size / 2 + 1).unwrap_or(u32::MAX);
    options.quorum = small(number("quorum", 1)).unwrap_or(majority);
    let mut millis =
        |directive, least, default| number(directive, least).map_or(default, Duration::from_millis);
    options.down_after = millis("down-after-milliseconds", 1, DEFAULT_DOWN_AFTER);
    options.failover_timeout = millis("failover-timeout", 1, DEFAULT_FAILOVER_TIMEOUT);
    options.reboot_down_after = millis("master-reboot-down-after-period", 0, Duration::ZERO);
    options.empty_replica_wait = Some(millis("empty-replica-wait-milliseconds", 0, EMPTY_REPLICA_WAIT));
    options.parallel_syncs = small(number("parallel-syncs", 1)).unwrap_or(DEFAULT_PARALLEL_SYNCS);
    options.closed_for = number("close-former-primary-milliseconds", 0).map(Duration::from_millis);
    let fast = number("fast-down-after-milliseconds", 0);
    options.fast_down_after = fast.map_or(Duration::ZERO, Duration::from_millis);
    let user = service.annotations.get(&annotation("auth-user"));
    options.auth_user = user.filter(|user| !user.is_empty()).cloned();
    take_strict(options, service, problems, out);
}

/// Reads `yes` or `no` from an annotation. `None` if it is missing or invalid.
fn yes_or_no(service: &Service, directive: &str, problems: &mut Problems, out: &mut Actions) -> Option<bool> {
    let key = annotation(directive);
    let text = service.annotations.get(&key).map(String::as_str);
    if let Some(text) = text.filter(|text| !matches!(*text, "yes" | "no")) {
        problems.log(
            &service.name,
            &key,
            about(service, &key, text, "is not yes or no; the default is used"),
            out,
        );
        return None;
    }
    problems.resolved(&service.name, &key);
    text.map(|text| text == "yes")
}

/// An invalid value keeps the present one, so that a typing error doesn't turn strict mode off.
fn take_strict(options: &mut Options, service: &Service, problems: &mut Problems, out: &mut Actions) {
    let key = annotation("strict");
    let text = service.annotations.get(&key).map_or("0", String::as_str);
    if let Some(replicas) = parse_strict(text) {
        options.strict = replicas;
        problems.resolved(&service.name, &key);
    } else {
        let problem =
            format!("is not a whole number from 0 to {MAX_STRICT}; the value stays {}", options.strict);
        problems.log(&service.name, &key, about(service, &key, text, &problem), out);
    }
}
