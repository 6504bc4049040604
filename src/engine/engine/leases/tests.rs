//! Runs one engine of a fleet against a simulated API server.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::failover::{GroupLease, Instance, Primary, Rest};
use super::labels::{EPOCH, annotation};
use crate::engine::Engine;
use crate::protocol::resp::Reply;
use crate::types::action::{Action, Level};
use crate::types::explanation::Activity;
use crate::types::ids::{CallNo, GroupName, PodUid, RunId, Version};
use crate::types::input::Input;
use crate::types::machine::Machine;
use crate::types::names::group_lease;
use crate::types::objects::{
    Answer, Answered, Call, Kind, Lease, OUTSIDE, Object, POD_KEY, Pod, Seen, Service, TargetPort,
};
use crate::types::outside::OutsideAddresses;
use crate::types::settings::{Fleet, Node, Settings};
use crate::types::time::Time;

/// Many more than can claim at the same time.
const GROUPS: usize = 300;
/// A member has waited long enough by then to create a missing Lease.
const LATER: Time = Time::from_millis(20_000);

fn group(number: usize) -> String {
    format!("g{number:03}")
}

fn pod(number: usize) -> Object {
    Object::Pod(Pod {
        name: group(number),
        uid: PodUid::from(group(number)),
        ips: vec![format!("10.0.{}.{}", number / 100, number % 100 + 1).parse().unwrap()],
        labels: [("app".to_owned(), group(number))].into(),
        controller: String::new(),
        outside: None,
        node: "one".to_owned(),
        deleting: false,
        unready: false,
        over: false,
        containers: Vec::new(),
    })
}

fn service(number: usize) -> Object {
    Object::Service(Service {
        name: group(number),
        version: Version::from("1"),
        labels: [("vedette.dev/group".to_owned(), group(number))].into(),
        annotations: BTreeMap::new(),
        selector: [("app".to_owned(), group(number))].into(),
        port: Some(TargetPort::Number(6379)),
        headless: false,
        publishes_unready: false,
        created: 0,
        manager: "kubectl".to_owned(),
        deleting: false,
    })
}

/// A member that watches this many groups without Leases.
fn member(groups: usize) -> Engine {
    let fleet = Fleet {
        name: "fleet".to_owned(),
        member: "m".to_owned(),
        size: 3,
        observe: false,
        cold_start_wait: Duration::from_secs(30),
        began_at: 0,
        pods: BTreeMap::new(),
        services: BTreeMap::new(),
    };
    let node = Node { port: 26379, fleet: Some(fleet), ..Node::default() };
    let mut engine = Engine::new(Settings::default(), node, 1, Level::Notice, Time::ZERO);
    let mut out = Vec::new();
    engine.start(Time::ZERO, &mut out);
    let all = [
        (Kind::Lease, Vec::new()),
        (Kind::Node, Vec::new()),
        (Kind::Pod, (0..groups).map(pod).collect()),
        (Kind::Service, (0..groups).map(service).collect()),
    ];
    for (kind, objects) in all {
        engine.handle(Input::Seen(Seen::All(kind, objects)), Time::ZERO, &mut out);
        engine.handle(Input::Seen(Seen::Watching(kind, true)), Time::ZERO, &mut out);
    }
    engine
}

/// The first calls of new claims, each with its group.
fn begun(out: &mut Vec<Action>) -> Vec<(CallNo, String)> {
    let read = |action| match action {
        Action::Api { call, request: Call::ReadService { name }, .. } => Some((call, name)),
        _ => None,
    };
    out.drain(..).filter_map(read).collect()
}

#[test]
fn the_number_of_simultaneous_claims_is_limited_and_all_get_their_turn() {
    let mut engine = member(GROUPS);
    let mut out = Vec::new();
    engine.handle(Input::Timer { complete_until: LATER }, LATER, &mut out);
    let mut waiting = begun(&mut out);
    let most = waiting.len();
    assert!((1..GROUPS / 4).contains(&most), "{most} at once");
    let mut seen: BTreeSet<String> = BTreeSet::new();
    for _ in 0..GROUPS {
        let Some((call, name)) = waiting.pop() else { break };
        seen.insert(name);
        // The group tries again later, after the others.
        let answer = Answer::Unknown("no answer".to_owned());
        engine.handle(Input::Answered(Answered { call, answer }), LATER, &mut out);
        waiting.extend(begun(&mut out));
        assert!(waiting.len() <= most, "{} at once", waiting.len());
    }
    assert_eq!(seen.len(), GROUPS);
}

#[test]
fn a_group_that_is_added_while_the_process_ends_is_not_claimed() {
    for ends in [false, true] {
        let (mut engine, mut out) = (member(0), Vec::new());
        if ends {
            engine.handle(Input::Terminate, Time::ZERO, &mut out);
        }
        for object in [pod(0), service(0)] {
            engine.handle(Input::Seen(Seen::Changed(object)), Time::ZERO, &mut out);
        }
        engine.handle(Input::Timer { complete_until: LATER }, LATER, &mut out);
        assert_eq!(begun(&mut out).is_empty(), ends);
    }
}

#[test]
fn a_group_is_only_observed_as_long_as_its_service_says_so() {
    let mut engine = member(1);
    for (at, observe) in [(0, "yes"), (20_000, "no")] {
        let Object::Service(service) = service(0) else { panic!("no Service") };
        let annotations = [(annotation("observe"), observe.to_owned())].into();
        let (changed, now) = (Object::Service(Service { annotations, ..service }), Time::from_millis(at));
        engine.handle(Input::Seen(Seen::Changed(changed)), now, &mut Vec::new());
        let (mut out, later) = (Vec::new(), Time::from_millis(at + 20_000));
        engine.handle(Input::Timer { complete_until: later }, later, &mut out);
        assert_eq!(begun(&mut out).is_empty(), observe == "yes", "{observe}");
        // The late timer has caused TILT, which doesn't matter for a group that is only observed.
        assert!(engine.view(later).tilt);
        let activity = engine.explain(&[group(0)], later).remove(0).facts.activity;
        assert_eq!(activity == Activity::Observing, observe == "yes", "{activity:?}");
    }
}

/// The API reads the names first, and explains a few groups in each turn of the loop.
#[test]
fn a_group_that_no_longer_exists_hides_no_other_explanation() {
    let explained = member(2).explain(&[0, 7, 1].map(group), Time::ZERO);
    let names: Vec<String> = explained.into_iter().map(|explanation| explanation.facts.group).collect();
    assert_eq!(names, [0, 1].map(group));
}

#[test]
fn an_invalid_annotation_is_logged_once_each_time_it_is_set() {
    let (mut engine, mut warnings) = (member(0), Vec::new());
    for quorum in ["many", "many", "2", "many"] {
        let Object::Service(service) = service(0) else { panic!("no Service") };
        let annotations = [(annotation("quorum"), quorum.to_owned())].into();
        let mut out = Vec::new();
        let changed = Object::Service(Service { annotations, ..service });
        engine.handle(Input::Seen(Seen::Changed(changed)), Time::ZERO, &mut out);
        let logged = |action| matches!(action, &Action::Log { level: Level::Warning, .. });
        warnings.push(out.iter().filter(|action| logged(action)).count());
    }
    assert_eq!(warnings, [1, 0, 0, 1]);
}

#[test]
fn an_edit_is_reverted_even_if_the_service_was_shown_before_the_commit() {
    let mut engine = member(1);
    let Object::Service(bare) = service(0) else { panic!("no Service") };
    let mut turned = bare.clone();
    turned.selector.insert(POD_KEY.to_owned(), group(0));
    turned.annotations.insert(EPOCH.to_owned(), "8".to_owned());
    let instance = Instance {
        pod: group(0),
        uid: PodUid::from(group(0)),
        address: "10.0.0.1:6379".to_owned(),
        run_id: RunId::from("r"),
    };
    let primary =
        Primary { instance, replication_id: "h".to_owned(), offset: 0, epoch: 8, rest: Rest::new() };
    let lease = GroupLease { primary: Some(primary), ..GroupLease::new(GroupName::from(group(0))) };
    let name = group_lease("fleet", &group(0));
    let lease = Object::Lease(Lease { name, version: Version::from("2"), fields: lease.print() });
    let mut out = Vec::new();
    for object in [Object::Service(turned), lease, Object::Service(bare)] {
        engine.handle(Input::Seen(Seen::Changed(object)), Time::ZERO, &mut out);
    }
    let repaired =
        |action: &Action| matches!(action, Action::Log { text, .. } if text.contains("changed Service"));
    assert_eq!(out.iter().filter(|action| repaired(action)).count(), 1, "{out:?}");
}

/// A Pod with this annotation for its outside address.
fn exposed(number: usize, outside: Option<&str>) -> Object {
    let Object::Pod(pod) = pod(number) else { panic!("no Pod") };
    Object::Pod(Pod { outside: outside.map(str::to_owned), ..pod })
}

/// A Service that selects only this Pod, with the annotation.
fn exposing(name: &str, pod: &str, outside: &str) -> Object {
    let Object::Service(service) = service(0) else { panic!("no Service") };
    Object::Service(Service {
        name: name.to_owned(),
        labels: BTreeMap::new(),
        annotations: [(OUTSIDE.to_owned(), outside.to_owned())].into(),
        selector: [(POD_KEY.to_owned(), pod.to_owned())].into(),
        ..service
    })
}

/// Shows an object to the engine. Returns what it publishes for clients outside, and the number of its
/// warnings.
fn shown(engine: &mut Engine, object: Object) -> (Vec<String>, usize) {
    let mut out = Vec::new();
    engine.handle(Input::Seen(Seen::Changed(object)), Time::ZERO, &mut out);
    let warnings =
        out.iter().filter(|action| matches!(action, Action::Log { level: Level::Warning, .. })).count();
    let published = out.into_iter().filter_map(|action| match action {
        Action::PublishOutside { channel, payload } => Some(format!("{channel} {payload}")),
        _ => None,
    });
    (published.collect(), warnings)
}

/// The group's Lease, with this Pod as primary.
fn committed(number: usize, epoch: u64) -> Object {
    let instance = Instance {
        pod: group(number),
        uid: PodUid::from(group(number)),
        address: format!("10.0.0.{}:6379", number + 1),
        run_id: RunId::from("r"),
    };
    let primary = Primary { instance, replication_id: "h".to_owned(), offset: 0, epoch, rest: Rest::new() };
    let lease = GroupLease { primary: Some(primary), ..GroupLease::new(GroupName::from(group(0))) };
    let name = group_lease("fleet", &group(0));
    Object::Lease(Lease { name, version: Version::from(epoch.to_string()), fields: lease.print() })
}

#[test]
fn clients_outside_follow_the_primary_and_its_annotation() {
    let mut engine = member(1);
    let address = |engine: &Engine| {
        let inside = Reply::Array(vec![Reply::bulk("10.0.0.1"), Reply::bulk("6379")]);
        engine.outside().reply(&inside).elements().map(|words| words[0].text().unwrap().to_owned())
    };
    assert_eq!(shown(&mut engine, committed(0, 8)), (vec![], 0));
    assert_eq!(address(&engine), None);
    let switch = |words: &str| (vec![format!("+switch-master g000 {words}")], 0);
    assert_eq!(shown(&mut engine, exposed(0, Some("node-a:31000"))), switch("? 0 node-a 31000"));
    assert_eq!(address(&engine).as_deref(), Some("node-a"));
    assert_eq!(shown(&mut engine, exposed(0, Some("node-b:31000"))), switch("node-a 31000 node-b 31000"));
    // A wrong annotation is logged once. Until it is corrected there is no address.
    assert_eq!(shown(&mut engine, exposed(0, Some("node-c"))), (vec![], 1));
    assert_eq!(shown(&mut engine, service(0)), (vec![], 0));
    assert_eq!(address(&engine), None);
    // The Service's annotation counts if the Pod has none.
    assert_eq!(
        shown(&mut engine, exposing("one", "g000", "node-d:31000")),
        switch("node-b 31000 node-d 31000")
    );
    assert_eq!(shown(&mut engine, exposed(0, Some("node-e:31000"))), switch("node-d 31000 node-e 31000"));
    assert_eq!(shown(&mut engine, exposed(0, None)), switch("node-e 31000 node-d 31000"));
}

#[test]
fn an_address_of_two_pods_is_ignored() {
    let mut engine = member(1);
    shown(&mut engine, committed(0, 8));
    shown(&mut engine, exposed(0, Some("node:31000")));
    assert_eq!(shown(&mut engine, exposed(1, Some("node:31000"))), (vec![], 1));
    assert_eq!(engine.outside(), OutsideAddresses::default());
    assert_eq!(shown(&mut engine, exposed(1, Some("node:31001"))), (vec![], 0));
    assert_ne!(engine.outside(), OutsideAddresses::default());
}
