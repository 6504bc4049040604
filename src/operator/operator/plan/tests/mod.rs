//! Property tests of the whole plan. Random edits, losses and crashes of the operator bring a group into a random state.
//! From there it must come to rest, and each step on the way must be safe.
//!
//! In the model the operator reaches all instances, and they accept all settings. The system tests cover the rest.

mod autoscale;
mod backups;
mod cluster;
mod consent;
mod data;
mod faults;
mod follower;
mod forwarder;
mod hazards;
mod healing;
mod kubelet;
mod logins;
mod namespace;
mod node;
mod pending;
mod precautions;
mod problems;
mod rebuilt;
mod requests;
mod resize;
mod rollback;
mod server;
mod shards;
mod sources;
mod strict;

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use self::cluster::{Cluster, State};
use self::kubelet::Resizes;
use super::{Plan, Step};
use crate::operator::types::{NEW_PASSWORD, REPLACE, SWITCHOVER};

/// A group must be at rest after this many turns without a disturbance.
const MAX_TURNS: usize = 500;

/// An object as its type.
pub(super) fn typed<K: DeserializeOwned>(object: &Value) -> K {
    K::deserialize(object).unwrap()
}

#[derive(Clone, Debug)]
enum Event {
    /// The user sets this field of the spec.
    Edit(&'static str, Value),
    /// The user makes a request for a Pod.
    Request(&'static str, Index),
    /// The user sets the memory limit and the CPU request, and Kubernetes treats resizes in this way from now on.
    Resize(&'static str, &'static str, Resizes),
    /// The user doubles the size of the volumes.
    GrowVolumes,
    /// The primary reports so many MiB.
    Load(u64),
    /// The user deletes an object of the operator.
    DeleteObject(Index),
    /// Another program overwrites the operator's fields of an object.
    OverwriteObject(Index),
    /// A Pod gets into this state.
    Fail(Index, State),
    /// The volume of a Pod is lost.
    LoseVolume(Index),
    /// The operator is killed after this number of writes.
    Reconcile(usize),
    /// Kubernetes and the fleet do these of their pending tasks.
    Advance(Vec<Index>),
}

fn edit() -> impl Strategy<Value = Event> {
    let field = |name, values: Vec<Value>| {
        proptest::sample::select(values).prop_map(move |value| Event::Edit(name, value))
    };
    let tls = |plain: bool| json!({"secretName": cluster::TLS_SECRET, "plain": plain});
    prop_oneof![
        field("replicas", (0..6).map(Value::from).collect()),
        field("image", vec![json!("valkey:8"), json!("valkey:9")]),
        field("config", vec![json!({}), json!({"maxmemory-policy": "allkeys-lru"})]),
        field("users", vec![json!([]), json!([{"name": "reports"}])]),
        field("tls", vec![Value::Null, tls(true), tls(false)]),
        field(
            "autoscale",
            vec![Value::Null, json!({"maxMemory": "2Gi"}), json!({"maxMemory": "4Gi", "maxStorage": "64Gi"})]
        ),
        (100..2000_u64).prop_map(Event::Load),
        Just(Event::GrowVolumes),
    ]
}

fn resize() -> impl Strategy<Value = Event> {
    use Resizes::{Applied, Deferred, Infeasible, OverQuota, Refused};
    use proptest::sample::select;
    let resizes = select(vec![Applied, Applied, Deferred, Infeasible, Refused, OverQuota]);
    (select(vec!["1Gi", "2Gi", "3Gi"]), select(vec!["100m", "1"]), resizes)
        .prop_map(|(memory, cpu, resizes)| Event::Resize(memory, cpu, resizes))
}

fn event() -> impl Strategy<Value = Event> {
    let failures = vec![State::Pending, State::Starting, State::Unlinked, State::Leaving, State::OnLostNode];
    prop_oneof![
        3 => edit(),
        2 => resize(),
        2 => (proptest::sample::select(vec![SWITCHOVER, REPLACE, NEW_PASSWORD]), any::<Index>()).prop_map(|(name, pod)| Event::Request(name, pod)),
        1 => any::<Index>().prop_map(Event::DeleteObject),
        1 => any::<Index>().prop_map(Event::OverwriteObject),
        2 => (any::<Index>(), proptest::sample::select(failures)).prop_map(|(pod, state)| Event::Fail(pod, state)),
        1 => any::<Index>().prop_map(Event::LoseVolume),
        5 => prop_oneof![0..4_usize, Just(usize::MAX)].prop_map(Event::Reconcile),
        5 => proptest::collection::vec(any::<Index>(), 1..12).prop_map(Event::Advance),
    ]
}

fn happen(cluster: &mut Cluster, event: Event) {
    match event {
        Event::Edit(field, value) => cluster.edit(field, value),
        Event::Request(annotation, pod) => {
            let value = cluster::choose(pod, &cluster.pods)
                .map(|(ordinal, pod)| format!("cache-{ordinal}/{}", pod.uid));
            requests::annotate(&mut cluster.group, annotation, &value.unwrap_or_default());
        }
        Event::Resize(memory, cpu, resizes) => {
            cluster.edit("resources", json!({"requests": {"cpu": cpu}, "limits": {"memory": memory}}));
            cluster.resizes = resizes;
        }
        Event::Load(mib) => cluster.load = autoscale::load(1, mib),
        Event::GrowVolumes => cluster.grow_volumes(),
        Event::DeleteObject(object) => cluster.delete_object(object),
        Event::OverwriteObject(object) => cluster.overwrite_object(object),
        Event::Fail(pod, state) => cluster.fail(pod, state),
        Event::LoseVolume(pod) => cluster.lose_volume(pod),
        Event::Reconcile(writes) => drop(reconcile(cluster, writes)),
        Event::Advance(tasks) => tasks.into_iter().for_each(|task| _ = cluster.advance(task)),
    }
}

/// Makes a plan, and carries out its first steps. The status is the last write. Returns whether it had a step, or has
/// changed a request.
fn reconcile(cluster: &mut Cluster, mut writes: usize) -> bool {
    let Plan { steps, status, .. } = cluster.plan_within(&mut writes);
    for step in steps.iter().take(writes) {
        assert_safe(cluster, step);
        strict::assert_safe(cluster, step);
        cluster.carry_out(step);
    }
    let has_changed = !steps.is_empty() || status.requests != cluster.group.status.requests;
    if steps.is_empty() || writes > steps.len() {
        cluster.group.status = status;
    }
    has_changed
}

fn assert_safe(cluster: &Cluster, step: &Step) {
    let others_are_in_sync = |count: usize, except: usize| {
        // A primary that serves needs no link.
        let serves = |other| cluster.has_ready_primary() && cluster.serving() == Some(other);
        (0..count)
            .all(|other| other == except || serves(other) || cluster.state(other) == Some(State::InSync))
    };
    let assert_ready_primary =
        || assert!(cluster.has_ready_primary(), "the only copy may be lost: {cluster}");
    match step {
        Step::Evict(pod, _) | Step::Leave(pod) => {
            let ordinal = cluster::ordinal(pod);
            let state = cluster.pods[&ordinal].state;
            if state == State::Starting && matches!(step, Step::Leave(_)) {
                // A primary whose probe fails hands over its role, and keeps its Pod until then.
                assert!(others_are_in_sync(cluster.replicas(), ordinal), "no successor: {cluster}");
            } else if state != State::Pending {
                assert_ready_primary();
            }
            if state.is_ready() {
                assert!(
                    others_are_in_sync(cluster.replicas(), ordinal),
                    "a second instance is away: {cluster}"
                );
                assert!(cluster.has_volumes() || cluster.replicas() > 1, "the only copy is lost: {cluster}");
                let is_removed = ordinal + 1 == cluster.replicas() && cluster.wanted() <= ordinal;
                let mut replaced = cluster.outdated();
                replaced.retain(|other| *other != ordinal && cluster.pods[other].size.attempt.is_none());
                let has_cause =
                    cluster.outdated().contains(&ordinal) || cluster.pods[&ordinal].size.attempt.is_some();
                let is_last = has_cause && replaced.is_empty() || is_removed;
                assert!(
                    cluster.primary() != Some(ordinal) || is_last,
                    "the primary is not the last: {cluster}"
                );
            }
        }
        Step::Apply(set) if set["kind"] == "StatefulSet" && set["metadata"]["name"] == "cache" => {
            let wanted = usize::try_from(set["spec"]["replicas"].as_u64().unwrap()).unwrap();
            let stops_all = wanted == 0 && cluster.has_volumes();
            if wanted < cluster.replicas() && !stops_all {
                assert_eq!(wanted + 1, cluster.replicas(), "two instances are removed at once: {cluster}");
                assert!(others_are_in_sync(wanted, wanted), "a second instance is away: {cluster}");
                assert_ne!(cluster.primary(), Some(wanted), "the primary is removed: {cluster}");
            }
        }
        Step::BeginSwitchover(pod) => {
            assert_eq!(cluster.primary(), Some(cluster::ordinal(pod)));
            assert!(others_are_in_sync(cluster.replicas(), usize::MAX), "an instance is away: {cluster}");
        }
        Step::Abandon(pod, _) => {
            assert_ready_primary();
            assert_eq!(cluster.state(cluster::ordinal(pod)), Some(State::OnLostNode));
        }
        Step::DeleteClaim(claim, _) => {
            assert_ready_primary();
            assert!(cluster.claims[&cluster::ordinal(claim)].is_lost, "data is deleted: {cluster}");
        }
        _ => {}
    }
}

/// Lets the operator and Kubernetes take turns until neither has anything left to do.
fn settle(cluster: &mut Cluster, order: &[Index]) {
    for task in order.iter().cycle().take(MAX_TURNS) {
        let has_written = reconcile(cluster, usize::MAX);
        if !cluster.advance(*task) && !has_written && !cluster.repair_by_hand() {
            return;
        }
    }
    panic!("the group doesn't come to rest: {cluster} {:?}", cluster.plan().steps);
}

#[test]
fn a_survivor_that_a_scale_down_has_marked_brings_the_data_back() {
    let (mut cluster, order) = (Cluster::new(false), [namespace::any_index()]);
    cluster.edit("replicas", 2.into());
    settle(&mut cluster, &order);
    cluster.run(node::Task::Promote(1));
    cluster.write();
    cluster.edit("replicas", 1.into());
    (0..3).for_each(|_| _ = reconcile(&mut cluster, usize::MAX));
    assert!(cluster.pods[&1].is_asked_to_leave);
    cluster.run(node::Task::Promote(0));
    cluster.pods.get_mut(&0).unwrap().state = State::OnLostNode;
    settle(&mut cluster, &order);
    assert_eq!(cluster.group.status.condition("Ready").unwrap().reason, "Ready", "{cluster}");
    assert_eq!((cluster.pods.len(), cluster.serving(), cluster.server(0).unwrap().data), (1, Some(0), 1));
}

proptest! {
    // The variables PROPTEST_CASES and PROPTEST_RNG_SEED choose other cases.
    #![proptest_config(ProptestConfig { cases: 100, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn from_any_state_a_group_comes_to_rest_by_safe_steps(
        has_volumes: bool,
        starts_at_rest: bool,
        events in proptest::collection::vec(event(), 0..30),
        order in proptest::collection::vec(any::<Index>(), 1..8),
    ) {
        let mut cluster = Cluster::new(has_volumes);
        happen(&mut cluster, Event::Resize("1Gi", "100m", Resizes::Applied));
        if starts_at_rest {
            settle(&mut cluster, &order);
        }
        for event in events {
            happen(&mut cluster, event);
        }
        settle(&mut cluster, &order);
        // Only a person ends a lack of room.
        if cluster.plan().status.condition("Stalled").is_some() {
            cluster.resizes = Resizes::Applied;
            cluster.pods.values_mut().for_each(|pod| pod.size.wait_a_minute());
            settle(&mut cluster, &order);
        }

        let status = cluster.plan().status;
        prop_assert_eq!(&status.condition("Ready").unwrap().reason, "Ready", "{}", cluster);
        prop_assert_eq!(status.replicas, cluster.group.spec.replicas);
        prop_assert_eq!(cluster.outdated(), [0; 0]);
        prop_assert!(cluster.pods.values().all(|pod| !pod.is_asked_to_leave));
        cluster.assert_all_follows_the_spec();
    }
}
