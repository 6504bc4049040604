//! Strict mode: a model of the record that the fleet keeps, and the order of the operator's steps.

use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use super::cluster::{self, Cluster, State};
use super::namespace::any_index;
use super::problems::{commands, condition, outcome, report, sets};
use super::{reconcile, settle, typed};
use crate::operator::plan::observed::ids::lease_id;
use crate::operator::plan::{Answer, Command, Failure, Observed, Step, id};
use crate::operator::render::strict::WANTED;
use crate::operator::types::RedisGroup;
use crate::types::strict::{ANNOTATION, Record};

impl Cluster {
    pub(super) fn record(&self) -> Option<Record> {
        let text =
            self.objects.get(&lease_id(&self.group))?["metadata"]["annotations"][ANNOTATION].as_str()?;
        Some(Record::parse(text).unwrap())
    }

    pub(super) fn write_record(&mut self, record: Option<Record>) {
        let lease = self.objects.get_mut(&lease_id(&self.group)).unwrap();
        let annotations = lease["metadata"]["annotations"].as_object_mut().unwrap();
        annotations.remove(ANNOTATION);
        annotations.extend(record.map(|record| (ANNOTATION.to_owned(), record.print().into())));
    }

    /// What the fleet would write now. `None` if it can't write.
    #[expect(clippy::option_option, reason = "the fleet can also remove the record")]
    pub(super) fn next_record(&self) -> Option<Option<Record>> {
        let wanted = self.objects.get(&self.service_id())?["metadata"]["annotations"][WANTED].as_str();
        let Some(replicas) = wanted.map(|text| text.parse::<usize>().unwrap()) else { return Some(None) };
        let node = |(ordinal, pod): (&usize, &cluster::Pod)| {
            let server = pod.server.as_ref().filter(|_| pod.state == State::InSync);
            (format!("cache-{ordinal}"), server.map(|server| server.run_id.clone()).unwrap_or_default())
        };
        let record = Record {
            replicas: replicas.try_into().unwrap(),
            primary: format!("cache-{}", self.serving()?),
            nodes: self.pods.iter().map(node).collect(),
            ..Record::default()
        };
        (self.pods.len() >= replicas + 2 && self.replicas_in_sync() >= replicas).then_some(Some(record))
    }

    fn replicas_in_sync(&self) -> usize {
        let is_replica = |ordinal: &&usize| Some(**ordinal) != self.serving();
        self.pods
            .keys()
            .filter(is_replica)
            .filter(|ordinal| self.state(**ordinal) == Some(State::InSync))
            .count()
    }

    fn set_strict(&mut self, replicas: u8, strict: u8) {
        self.edit("replicas", replicas.into());
        self.edit("failover", json!({"strictReplicas": strict}));
    }

    fn object(&self, api_version: &str, kind: &str, name: &str) -> &Value {
        &self.objects[&id(&self.group, api_version, kind, name)]
    }

    fn budget(&self) -> &Value {
        &self.object("policy/v1", "PodDisruptionBudget", "cache")["spec"]["maxUnavailable"]
    }

    fn uids(&self) -> Vec<String> {
        self.pods.values().map(|pod| pod.uid.clone()).collect()
    }
}

/// After a step that takes a working instance away, the record must count all others, and have no further one.
pub(super) fn assert_safe(cluster: &Cluster, step: &Step) {
    let taken = match step {
        Step::Evict(pod, _) | Step::Leave(pod) => cluster::ordinal(pod),
        Step::Apply(set) if set["kind"] == "StatefulSet" && set["metadata"]["name"] == "cache" => {
            set["spec"]["replicas"].as_u64().unwrap().try_into().unwrap()
        }
        _ => return,
    };
    let is_stop = cluster.wanted() == 0;
    let is_working = taken < cluster.replicas() && cluster.state(taken).is_some_and(State::is_ready);
    let Some(mut record) = cluster.record().filter(|_| is_working && !is_stop) else { return };
    record.nodes.remove(&format!("cache-{taken}"));
    let others = (0..cluster.replicas()).filter(|other| *other != taken);
    let running =
        others.map(|other| (format!("cache-{other}"), cluster.server(other).unwrap().run_id.clone()));
    assert_eq!(record.nodes, running.collect(), "{step:?}: {cluster}");
}

fn assert_writable_and_protected(cluster: &Cluster) {
    let needed =
        |ordinal| cluster.server(ordinal).unwrap().settings["min-replicas-to-write"].parse().unwrap();
    let needed: usize = needed(cluster.serving().unwrap());
    assert!(needed <= cluster.replicas_in_sync(), "writes are refused: {cluster}");
    let promised = cluster.record().map_or(0, |record| record.confirming());
    assert!(needed >= promised, "a primary that is cut off would accept writes: {cluster}");
}

fn at_rest(strict: u8) -> Cluster {
    let mut cluster = Cluster::new(true);
    cluster.is_calm = true;
    cluster.set_strict(3, strict);
    settle(&mut cluster, &[any_index()]);
    cluster
}

/// A strict group at rest, and the names of its primary and of a replica.
fn observed() -> (RedisGroup, Observed, [String; 2]) {
    let mut cluster = at_rest(1);
    let primary = cluster.primary().unwrap();
    let (group, seen) = cluster.read();
    (group, seen, [primary, (primary + 1) % 3].map(|ordinal| format!("cache-{ordinal}")))
}

fn protected(group: &RedisGroup, seen: &Observed) -> String {
    let condition = condition(group, seen, "Protected");
    format!("{} {}", condition.status, condition.reason)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 25, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn no_sequence_of_edits_stops_writes_or_breaks_the_record(
        edits in proptest::collection::vec((0..6_usize, any::<bool>(), proptest::collection::vec(any::<Option<Index>>(), 0..60)), 1..4),
    ) {
        let mut cluster = at_rest(0);
        for (size, is_new_image, turns) in edits {
            let (replicas, strict) = [(2, 0), (3, 0), (3, 1), (4, 1), (4, 2), (5, 2)][size];
            cluster.set_strict(replicas, strict);
            cluster.edit("image", if is_new_image { "valkey:9" } else { "valkey" }.into());
            for turn in turns {
                _ = match turn {
                    Some(task) => cluster.advance(task),
                    None => reconcile(&mut cluster, usize::MAX),
                };
                assert_writable_and_protected(&cluster);
            }
        }
        for _ in 0..super::MAX_TURNS {
            let has_written = reconcile(&mut cluster, usize::MAX);
            let has_advanced = cluster.advance(any_index());
            assert_writable_and_protected(&cluster);
            if !has_written && !has_advanced && cluster.plan().steps.is_empty() {
                break;
            }
        }
        let (status, strict) = (cluster.plan().status, cluster.group.spec.failover.strict_replicas);
        prop_assert_eq!(&status.condition("Ready").unwrap().reason, "Ready", "{}", cluster);
        prop_assert_eq!(status.condition("Protected").map(|own| own.reason.as_str()), (strict > 0).then_some("Protected"));
        prop_assert_eq!(cluster.record().map_or(0, |record| i64::from(record.replicas)), i64::from(strict));
        prop_assert_eq!(cluster.budget(), 1);
    }
}

#[test]
fn turning_it_on_and_off_replaces_no_pod_and_leaves_nothing() {
    let mut cluster = at_rest(0);
    let state = |cluster: &mut Cluster| {
        let names = ["min-replicas-to-write", "min-replicas-max-lag", "repl-backlog-ttl"];
        let live = names.map(|name| cluster.server(0).unwrap().settings[name].clone()).join(" ");
        let (group, seen) = cluster.read();
        let may_check = commands(&group, &seen, "cache-0").iter().any(
            |command| matches!(command, Command::SetUser(name, rules) if name == "vedette" && rules.contains("+config|get")),
        );
        (live, may_check, cluster.object("v1", "ConfigMap", "cache")["data"].to_string(), cluster.uids())
    };
    let before = state(&mut cluster);
    assert_eq!((&*before.0, before.1), ("0 10 3600", false));
    cluster.set_strict(3, 1);
    settle(&mut cluster, &[any_index()]);
    let (live, may_check, file, uids) = state(&mut cluster);
    assert_eq!((&*live, may_check, &uids), ("1 2 0", true, &before.3));
    assert!(
        file.contains("min-replicas-max-lag 2\\nmin-replicas-to-write 1\\nrepl-backlog-ttl 0\\n"),
        "{file}"
    );
    cluster.set_strict(3, 0);
    settle(&mut cluster, &[any_index()]);
    assert_eq!(state(&mut cluster), before);
}

#[test]
fn the_fleet_is_asked_only_when_the_servers_have_the_directives() {
    let (mut group, seen) = at_rest(0).read();
    group.spec.failover.strict_replicas = 1;
    assert_eq!(sets(&commands(&group, &seen, "cache-0"), "min-replicas-to-write").as_deref(), Some("1"));
    let is_service = |step: &Step| matches!(step, Step::Apply(object) if object["kind"] == "Service");
    assert!(!outcome(&group, &seen).steps.iter().any(is_service));
    assert_eq!(protected(&group, &seen), "False Preparing");
}

#[test]
fn a_stopped_group_starts_strict_again() {
    let mut cluster = at_rest(1);
    for (replicas, expected) in [(0, "False Stopped"), (3, "True Protected")] {
        cluster.set_strict(replicas, 1);
        // The first plan of a stop has only commands.
        cluster.plan();
        settle(&mut cluster, &[any_index()]);
        let (group, seen) = cluster.read();
        assert_eq!((cluster.pods.len(), &*protected(&group, &seen)), (replicas.into(), expected));
        assert_eq!(cluster.object("v1", "Service", "cache")["metadata"]["annotations"][WANTED], "1");
    }
}

#[test]
fn no_pod_can_be_evicted_while_a_ready_one_does_not_count() {
    let mut cluster = at_rest(1);
    let replica = (cluster.primary().unwrap() + 1) % 3;
    cluster.pods.get_mut(&replica).unwrap().server.as_mut().unwrap().run_id = "restarted".to_owned();
    reconcile(&mut cluster, usize::MAX);
    let (group, seen) = cluster.read();
    assert_eq!((cluster.budget(), &*protected(&group, &seen)), (&json!(0), "True FailoverWouldWait"));
    let ready = condition(&group, &seen, "Ready");
    assert!(ready.message.contains(&format!("count the instance 'cache-{replica}'")), "{ready:?}");
    settle(&mut cluster, &[any_index()]);
    assert_eq!(cluster.budget(), 1);
}

#[test]
fn a_conflicting_directive_is_reported_and_never_weakens_the_servers() {
    for (strict, expected) in [(0, "0"), (1, "1")] {
        let mut cluster = at_rest(strict);
        cluster.set_strict(3, 1);
        cluster.edit("config", json!({"min-replicas-to-write": 0}));
        settle(&mut cluster, &[any_index()]);
        let stalled = cluster.plan().status.condition("Stalled").unwrap().clone();
        assert!(stalled.message.contains("'min-replicas-to-write: 0' conflicts"), "{stalled:?}");
        assert_eq!(cluster.server(0).unwrap().settings["min-replicas-to-write"], expected);
        assert_eq!(cluster.record().is_some(), strict > 0);
    }
}

#[test]
fn pods_of_another_program_postpone_it() {
    let (mut group, mut seen) = at_rest(0).read();
    group.spec.failover.strict_replicas = 1;
    seen.pods[2].metadata.labels = None;
    assert_eq!(protected(&group, &seen), "False WaitingForSource");
    assert_eq!(sets(&commands(&group, &seen, "cache-0"), "min-replicas-to-write"), None);
}

#[test]
fn the_condition_follows_what_is_observed() {
    let (group, seen, [primary, replica]) = observed();
    let after = |change: &dyn Fn(&mut Observed)| {
        let mut seen = seen.clone();
        change(&mut seen);
        protected(&group, &seen)
    };
    assert_eq!(after(&|_| {}), "True Protected");
    for (name, value) in [
        ("min-replicas-to-write", "0"),
        ("min-replicas-max-lag", "0"),
        ("repl-backlog-ttl", "1"),
        ("replica-priority", "0"),
    ] {
        let change =
            |seen: &mut Observed| drop(report(seen, &replica).settings.insert(name.into(), value.into()));
        assert_eq!(after(&change), "False SettingsDiffer", "{name}");
    }
    assert_eq!(after(&|seen| report(seen, &primary).writes.good_replicas = Some(2)), "True Protected");
    assert_eq!(after(&|seen| report(seen, &primary).writes.good_replicas = Some(3)), "False UnknownReplica");
    let command = |seen: &mut Observed| {
        seen.pods[0].spec.as_mut().unwrap().containers[0].command = typed(&json!(["redis-server"]));
    };
    assert_eq!(after(&command), "False StartsWithRole");
    let silent = Answer { failure: Some(Failure::Silent(String::new())), ..Answer::default() };
    assert_eq!(
        after(&|seen| drop(seen.servers.answers.insert(replica.clone(), silent.clone()))),
        "Unknown InstanceSilent"
    );
    assert_eq!(after(&|seen| seen.servers = Default::default()), "Unknown NotChecked");
    let newer_primary = |seen: &mut Observed| {
        let annotations = seen.lease.as_mut().unwrap().metadata.annotations.as_mut().unwrap();
        annotations.insert("vedette.dev/primary".into(), json!({"pod": primary, "epoch": 1}).to_string());
    };
    assert_eq!(after(&newer_primary), "False WaitingForRecord");
}

#[test]
fn a_deleted_service_comes_back_strict_while_a_replica_is_missing() {
    let (group, mut seen, [_, replica]) = observed();
    Arc::make_mut(&mut seen.objects).remove(&id(&group, "v1", "Service", "cache"));
    (seen.service, report(&mut seen, &replica).is_linked) = (None, false);
    let is_strict =
        |step: &Step| matches!(step, Step::Apply(object) if object["metadata"]["annotations"][WANTED] == "1");
    assert!(outcome(&group, &seen).steps.iter().any(is_strict));
}
