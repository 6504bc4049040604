//! A model of a namespace with one group that has shards.
//!
//! The servers are those of the model in `redis_cluster`. Their Pods have no preStop hook, so the plan alone must move each
//! role in time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};

use super::cluster::{choose, settings};
use super::kubelet::{Resizes, Size, revisions};
use super::typed;
use crate::kubernetes::ObjectId;
use crate::operator::plan::{
    Answer, Command, FOR_SWITCHOVER, MOVED_FOR, NewPasswords, Observed, Plan, Report, Step, apply_size,
    commands, further_ids, ids, inquiries, plan, survey,
};
use crate::operator::render::{MANAGER, digest};
use crate::operator::scaling::{History, SIZE as RECORDED_SIZE};
use crate::operator::types::{BUS_PORT, PLAIN_PORT, RedisGroup};
use crate::redis_cluster::sim::commands::{STAGES, carry_out};
use crate::redis_cluster::sim::model::{self, Model, State};
use crate::redis_cluster::{self, Presence};
use crate::types::objects::LEAVING;

/// A group must be at rest after this many turns without a disturbance.
const MAX_TURNS: usize = 400;

pub(super) struct Pod {
    pub(super) template: Value,
    pub(super) is_leaving: bool,
    pub(super) uid: String,
    node: String,
    size: Size,
    /// The value of its annotation.
    pub(super) leaving: Option<&'static str>,
    settings: BTreeMap<String, String>,
}

enum Task {
    ObserveSet(ObjectId),
    CreatePod(String, Value),
    DeletePod(String),
    RemovePod(String),
}

pub(super) struct Namespace {
    pub(super) group: RedisGroup,
    pub(super) objects: BTreeMap<ObjectId, Value>,
    pub(super) pods: BTreeMap<String, Pod>,
    claims: BTreeSet<String>,
    pub(super) servers: Model,
    /// Pods of this shard and higher ones are refused, as by a quota.
    pub(super) first_refused: usize,
    /// The operator sees so many nodes.
    pub(super) nodes: usize,
    /// The node of all new Pods. `None`: each node gets one instance of each shard, so the primaries must be spread.
    pub(super) next_node: Option<&'static str>,
    /// Counts the Pods, so that each gets another uid.
    pub(super) created: u64,
    pub(super) load: History,
}

pub(super) fn any_index() -> Index {
    any::<Index>().new_tree(&mut TestRunner::deterministic()).unwrap().current()
}

/// The shard in the name of a Pod.
fn shard(pod: &str) -> usize {
    pod.split('-').nth(1).unwrap().parse().unwrap()
}

/// The model has a port for each address.
fn address(port: u16) -> String {
    format!("10.0.{}.{}", port / 256, port % 256)
}

fn with_addresses(mut report: redis_cluster::Report) -> redis_cluster::Report {
    for node in &mut report.nodes.0 {
        (node.ip, node.port, node.bus_port) = (address(node.bus_port), PLAIN_PORT, BUS_PORT);
    }
    report.link.iter_mut().for_each(|link| (link.ip, link.port) = (address(link.port), PLAIN_PORT));
    report
}

impl Namespace {
    pub(super) fn new(replicas: i32, has_volumes: bool) -> Self {
        let spec = json!({"shards": 3, "replicas": replicas, "storage": has_volumes.then(|| json!({"size": "1Gi"}))});
        let group =
            typed(&json!({"metadata": {"name": "cache", "namespace": "shop", "uid": "u"}, "spec": spec}));
        let servers = Model::new(0, 1, has_volumes);
        Self {
            group,
            objects: BTreeMap::new(),
            pods: BTreeMap::new(),
            claims: BTreeSet::new(),
            servers,
            first_refused: usize::MAX,
            nodes: 0,
            next_node: None,
            created: 0,
            load: History::default(),
        }
    }

    fn pod_object(&self, server: &model::Pod) -> Value {
        let (pod, me) = (&self.pods[&server.name], server.server.me());
        let mut object = pod.template.clone();
        let metadata = &mut object["metadata"];
        (metadata["name"], metadata["uid"]) = (server.name.as_str().into(), pod.uid.as_str().into());
        metadata["labels"]["controller-revision-hash"] = digest(&pod.template).into();
        if let Some(value) = pod.leaving {
            metadata["annotations"][LEAVING] = value.into();
        }
        metadata["deletionTimestamp"] = json!(pod.is_leaving.then_some("1971-01-01T00:00:00Z"));
        let is_ready = if me.is_primary { !me.slots.is_empty() } else { server.server.was_linked };
        object["spec"]["nodeName"] = pod.node.as_str().into();
        object["status"] = json!({
            "conditions": [{"type": "Ready", "status": if is_ready { "True" } else { "False" }}],
            "containerStatuses": [{"name": "redis", "state": {"running": {}}}],
            "podIP": address(me.bus_port),
        });
        pod.size.write_into(&mut object);
        object
    }

    /// Reads the objects and asks the servers, as the controller does.
    pub(super) fn read(&self) -> (RedisGroup, Observed) {
        let read = |ids: Vec<ObjectId>| {
            ids.into_iter().filter_map(|id| Some((id.clone(), self.objects.get(&id)?.clone()))).collect()
        };
        let claim = |pod: &String| {
            let labels = json!({"vedette.dev/shard": shard(pod).to_string()});
            typed(&json!({"metadata": {"name": format!("data-{pod}"), "uid": pod, "labels": labels}}))
        };
        let [default_user, fleet, operator, seed] = ["a", "b", "c", "d"].map(str::to_owned);
        let status = json!({"conditions": [{"type": "Ready", "status": "True"}]});
        let node =
            |number| json!({"metadata": {"name": format!("node-{number}")}, "spec": {}, "status": status});
        let mut seen = Observed {
            nodes: (0..self.nodes).map(|number| Arc::new(typed(&node(number)))).collect(),
            pods: self.servers.pods.iter().map(|pod| typed(&self.pod_object(pod))).collect(),
            claims: self.claims.iter().map(claim).collect(),
            for_resize: revisions(self.pods.values().map(|pod| &pod.template)),
            new_passwords: NewPasswords { default_user, fleet, operator, seed },
            load: self.load.clone(),
            ..Observed::of(&self.group, read(ids(&self.group, &[]))).unwrap()
        };
        let mut group = self.group.clone();
        apply_size(&mut group, &mut seen);
        seen.extend(&group, read(further_ids(&group, &seen))).unwrap();
        seen.servers.are_asked = inquiries(&self.group, &seen).is_some();
        for instance in self.servers.observe().instances.into_iter().filter(|_| seen.servers.are_asked) {
            let Presence::Answers(own) = instance.presence else { continue };
            let report = Report {
                is_primary: own.link.is_none(),
                is_linked: own.link.as_ref().is_some_and(|link| link.is_up),
                has_complete_file: true,
                settings: self.pods[&instance.name].settings.clone(),
                cluster: Some(Arc::new(with_addresses(*own))),
                ..Report::default()
            };
            seen.servers.answers.insert(instance.name, Answer { report: Some(report), ..Answer::default() });
        }
        survey(&group, &mut seen);
        (group, seen)
    }

    /// Makes a plan, and carries out at most `writes` of its commands and as many of its steps.
    pub(super) fn reconcile(&mut self, writes: usize, stages: usize) -> Plan {
        let (group, seen) = self.read();
        for (pod, commands) in commands(&group, &seen) {
            let settings = commands.into_iter().filter_map(|command| match command {
                Command::Set(name, value) => Some((name, value)),
                _ => None,
            });
            self.pods.get_mut(&pod).unwrap().settings.extend(settings);
        }
        let plan = plan(&group, &seen, &settings());
        plan.cluster_commands
            .iter()
            .take(writes)
            .all(|command| carry_out(&mut self.servers, command, stages).is_some());
        plan.steps.iter().take(writes).for_each(|step| self.carry_out(step));
        self.group.status = plan.status.clone();
        plan
    }

    pub(super) fn carry_out(&mut self, step: &Step) {
        match step {
            Step::Create(object) | Step::Apply(object) => {
                let (mut object, id) = (object.clone(), ObjectId::of(object));
                let known = self.objects.remove(&id).unwrap_or_default();
                if !known["data"]["password"].is_null() {
                    object["data"]["password"] = known["data"]["password"].clone();
                }
                if let Some(size) = known["metadata"]["annotations"].get(RECORDED_SIZE) {
                    object["metadata"]["annotations"][RECORDED_SIZE] = size.clone();
                }
                let generation = known["metadata"]["generation"].as_u64().unwrap_or_default();
                object["metadata"]["generation"] =
                    (generation + u64::from(object["spec"] != known["spec"])).into();
                object["metadata"]["managedFields"] =
                    json!([{"manager": MANAGER, "operation": "Apply", "fieldsV1": {}}]);
                (object["metadata"]["uid"], object["status"]) = ("u".into(), known["status"].clone());
                self.objects.insert(id, object);
            }
            Step::Evict(pod, _) => self.pods.get_mut(&pod.name).unwrap().is_leaving = true,
            Step::Resize { pod, resources, attempt, .. } => {
                let size = &mut self.pods.get_mut(&pod.name).unwrap().size;
                size.request(resources, attempt, Resizes::Applied);
                size.advance(Resizes::Applied);
            }
            Step::SetRevision { pod, revision, .. } => {
                let set =
                    self.objects.values().find(|set| set["status"]["updateRevision"] == *revision).unwrap();
                let pod = self.pods.get_mut(&pod.name).unwrap();
                (pod.template, pod.size.attempt) = (set["spec"]["template"].clone(), None);
            }
            Step::Leave(pod) => self.pods.get_mut(&pod.name).unwrap().leaving = Some("yes"),
            Step::BeginSwitchover(pod) => {
                self.pods.get_mut(&pod.name).unwrap().leaving = Some(FOR_SWITCHOVER);
            }
            Step::EndSwitchover(pod) => self.pods.get_mut(&pod.name).unwrap().leaving = None,
            Step::NoteMove(set, note) => {
                let all =
                    self.objects.get_mut(set).unwrap()["metadata"]["annotations"].as_object_mut().unwrap();
                all.remove(MOVED_FOR);
                all.extend(note.iter().map(|note| (MOVED_FOR.to_owned(), json!(note))));
            }
            Step::Delete(id, _) => drop(self.objects.remove(id).unwrap()),
            Step::RecordSize { map, record, .. } => {
                self.objects.get_mut(map).unwrap()["metadata"]["annotations"][RECORDED_SIZE] =
                    json!(record).to_string().into();
            }
            _ => panic!("the model has no cause for this step: {step:?}"),
        }
    }

    fn tasks(&self) -> Vec<Task> {
        let (mut tasks, mut wanted) = (Vec::new(), BTreeSet::new());
        let has_config = self.objects.keys().any(|id| id.kind == "ConfigMap");
        for (id, set) in self.objects.iter().filter(|(id, _)| id.kind == "StatefulSet") {
            if set["status"]["observedGeneration"] != set["metadata"]["generation"] {
                tasks.push(Task::ObserveSet(id.clone()));
            }
            for name in
                (0..set["spec"]["replicas"].as_u64().unwrap()).map(|ordinal| format!("{}-{ordinal}", id.name))
            {
                if has_config && shard(&name) < self.first_refused && !self.pods.contains_key(&name) {
                    tasks.push(Task::CreatePod(name.clone(), set["spec"]["template"].clone()));
                }
                wanted.insert(name);
            }
        }
        for (name, pod) in &self.pods {
            if pod.is_leaving {
                tasks.push(Task::RemovePod(name.clone()));
            } else if !wanted.contains(name) {
                tasks.push(Task::DeletePod(name.clone()));
            }
        }
        tasks
    }

    /// Kubernetes does one of its pending tasks. Returns whether there was one.
    pub(super) fn advance(&mut self, choice: Index) -> bool {
        let (has_volumes, Some(task)) = (self.group.spec.storage.is_some(), choose(choice, self.tasks()))
        else {
            return false;
        };
        match task {
            Task::ObserveSet(id) => {
                let set = self.objects.get_mut(&id).unwrap();
                let (generation, revision) =
                    (&set["metadata"]["generation"], digest(&set["spec"]["template"]));
                set["status"] = json!({"observedGeneration": generation, "updateRevision": revision});
            }
            Task::CreatePod(name, template) => {
                let server =
                    self.servers.kept.remove(&name).unwrap_or_else(|| self.servers.new_server(&name));
                let (shard, state) = (shard(&name), State::Down(0));
                self.servers.pods.push(model::Pod {
                    name: name.clone(),
                    shard,
                    state,
                    hands_over: false,
                    server,
                });
                self.servers.start(self.servers.pods.len() - 1);
                self.claims.extend(has_volumes.then(|| name.clone()));
                self.created += 1;
                let (uid, settings) = (format!("{:036}", self.created), BTreeMap::new());
                let node = format!("node-{}", self.next_node.or_else(|| name.rsplit('-').next()).unwrap());
                self.pods.insert(
                    name,
                    Pod {
                        size: Size::of(&template),
                        template,
                        node,
                        is_leaving: false,
                        uid,
                        leaving: None,
                        settings,
                    },
                );
            }
            Task::DeletePod(name) => self.pods.get_mut(&name).unwrap().is_leaving = true,
            Task::RemovePod(name) => {
                let index = self.servers.pods.iter().position(|pod| pod.name == name).unwrap();
                let server = self.servers.pods.remove(index).server;
                self.pods.remove(&name);
                self.servers.kept.extend(has_volumes.then_some((name, server)));
            }
        }
        self.servers.replicate();
        true
    }

    /// Takes some turns, and returns the reason and the message of the condition `Ready`.
    pub(super) fn run(&mut self, turns: usize) -> (String, String) {
        for _ in 0..turns {
            self.reconcile(usize::MAX, STAGES);
            while self.advance(any_index()) {}
            self.servers.gossip();
        }
        let ready = self.group.status.condition("Ready").unwrap();
        (ready.reason.clone(), ready.message.clone())
    }

    pub(super) fn at_rest(replicas: i32, has_volumes: bool) -> Self {
        let mut namespace = Self::new(replicas, has_volumes);
        namespace.settle(&[any_index()]);
        namespace
    }

    pub(super) fn edit(&mut self, field: &str, value: Value) {
        let mut spec = json!(self.group.spec);
        spec[field] = value;
        self.group.spec = typed(&spec);
    }

    /// Lets the operator, the servers and Kubernetes take turns until the group is ready.
    pub(super) fn settle(&mut self, order: &[Index]) {
        for tasks in order.iter().cycle().take(MAX_TURNS) {
            let plan = self.reconcile(usize::MAX, STAGES);
            let has_advanced = (0..3).filter(|_| self.advance(*tasks)).count() > 0;
            self.servers.gossip();
            if !has_advanced
                && plan.steps.is_empty()
                && plan.status.condition("Ready").unwrap().status == "True"
            {
                return;
            }
        }
        panic!("the group doesn't come to rest: {:#?}", self.reconcile(0, 0));
    }
}
