//! A model of what the operator works with: the API server, the StatefulSet controller, the kubelet and the fleet.

use std::collections::BTreeMap;
use std::fmt;

use k8s_openapi::ByteString;
use proptest::sample::Index;
use serde_json::{Value, json};

use crate::kubernetes::ObjectId;
use crate::operator::plan::{
    NewPasswords, Observed, Plan, Settings, Step, id, ids, is_managed, keep_plain_port, live, plan,
    postpone_requirement, volumes,
};
use crate::operator::render::{MANAGER, digest};
use crate::operator::types::{Quantity, RedisGroup};
use crate::types::objects::{LEAVING, POD_KEY};

/// A Secret with a certificate, which the user has created.
pub(super) const TLS_SECRET: &str = "certificate";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// No server runs.
    Pending,
    /// The server runs, but isn't ready.
    Starting,
    /// Ready, but without a link to the primary.
    Unlinked,
    InSync,
    /// Being deleted.
    Leaving,
    /// Being deleted, but no kubelet ever confirms that.
    OnLostNode,
}

impl State {
    pub(super) const fn is_ready(self) -> bool {
        matches!(self, Self::Unlinked | Self::InSync)
    }

    const fn is_deleted(self) -> bool {
        matches!(self, Self::Leaving | Self::OnLostNode)
    }
}

pub(super) struct Pod {
    pub(super) state: State,
    is_asked_to_leave: bool,
    /// The template from which it was created.
    template: Value,
    /// The digest of this template.
    revision: String,
}

#[derive(Debug)]
pub(super) struct Claim {
    size: Value,
    pub(super) is_lost: bool,
    /// A deleted claim stays as long as its Pod.
    is_deleted: bool,
}

/// What Kubernetes or the fleet will do at some time.
enum Task {
    ObserveSet,
    CreatePod(usize),
    ChangePod(usize, State),
    RemovePod(usize),
    Promote(usize),
}

/// A namespace with the group `cache`. Pods and claims are indexed by their ordinals.
pub(super) struct Cluster {
    pub(super) group: RedisGroup,
    objects: BTreeMap<ObjectId, Value>,
    pub(super) pods: BTreeMap<usize, Pod>,
    pub(super) claims: BTreeMap<usize, Claim>,
    /// Counts the plans, so that each gets other random passwords.
    plans: u64,
}

/// The number at the end of the name of a Pod or a claim.
pub(super) fn ordinal(object: &ObjectId) -> usize {
    object.name.rsplit('-').next().unwrap().parse().unwrap()
}

impl Cluster {
    pub(super) fn new(has_volumes: bool) -> Self {
        let metadata = json!({"name": "cache", "namespace": "shop", "uid": "u"});
        let spec = json!({"storage": has_volumes.then(|| json!({"size": "1Gi"}))});
        let group: RedisGroup = serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap();
        let pem = ByteString(b"pem".into());
        let secret = json!({"data": {"tls.crt": pem, "tls.key": pem, "ca.crt": pem}});
        let objects = BTreeMap::from([(id(&group, "v1", "Secret", TLS_SECRET), secret)]);
        Self { group, objects, pods: BTreeMap::new(), claims: BTreeMap::new(), plans: 0 }
    }

    pub(super) const fn has_volumes(&self) -> bool {
        self.group.spec.storage.is_some()
    }

    pub(super) fn state(&self, ordinal: usize) -> Option<State> {
        self.pods.get(&ordinal).map(|pod| pod.state)
    }

    /// The number of instances of the StatefulSet. Without one, the highest ordinal counts.
    pub(super) fn replicas(&self) -> usize {
        let count = self.set().and_then(|set| set["spec"]["replicas"].as_u64());
        let existing = self.pods.last_key_value().map_or(0, |(last, _)| last + 1);
        count.map_or(existing, |count| usize::try_from(count).unwrap())
    }

    /// The Pod that the Service selects.
    pub(super) fn primary(&self) -> Option<usize> {
        let name = self.objects.get(&self.service_id())?["spec"]["selector"][POD_KEY].as_str()?;
        name.strip_prefix("cache-")?.parse().ok()
    }

    pub(super) fn has_ready_primary(&self) -> bool {
        self.primary().and_then(|primary| self.state(primary)).is_some_and(State::is_ready)
    }

    /// The Pods whose template isn't that of the StatefulSet, or that were asked to leave.
    pub(super) fn outdated(&self) -> Vec<usize> {
        let template = self.set().map(|set| &set["spec"]["template"]);
        self.pods
            .iter()
            .filter(|(_, pod)| pod.is_asked_to_leave || Some(&pod.template) != template)
            .map(|(ordinal, _)| *ordinal)
            .collect()
    }

    pub(super) fn assert_all_follows_the_spec(&self) {
        let overwritten =
            self.objects.values().find(|object| object["metadata"]["managedFields"] == json!([]));
        assert_eq!(overwritten, None);
        let spec = &self.group.spec;
        for (ordinal, pod) in &self.pods {
            let server = &pod.template["spec"]["containers"][0];
            assert_eq!(server["image"], spec.image.as_deref().unwrap_or("valkey"));
            let ports = server["ports"].as_array().unwrap().iter().map(|port| port["containerPort"].clone());
            assert!(ports.eq(spec.ports().into_iter().map(|(_, port)| json!(port))), "{self}");
            if let Some(storage) = &spec.storage {
                assert_eq!(self.claims[ordinal].size, json!(storage.size), "{self}");
            }
        }
    }

    fn set(&self) -> Option<&Value> {
        self.objects.get(&self.set_id())
    }

    fn set_id(&self) -> ObjectId {
        id(&self.group, "apps/v1", "StatefulSet", "cache")
    }

    fn service_id(&self) -> ObjectId {
        id(&self.group, "v1", "Service", "cache")
    }
}

/// The user, and failures.
impl Cluster {
    /// Sets a field of the spec. Without volumes, the definition refuses 0 instances.
    pub(super) fn edit(&mut self, field: &str, value: Value) {
        if self.has_volumes() || field != "replicas" || value != 0 {
            let mut spec = json!(self.group.spec);
            spec[field] = value;
            self.group.spec = serde_json::from_value(spec).unwrap();
        }
    }

    pub(super) fn grow_volumes(&mut self) {
        if let Some(storage) = &mut self.group.spec.storage {
            storage.size = Quantity((storage.size.units().unwrap() * 2).to_string());
        }
    }

    /// The Pods of a StatefulSet stay.
    pub(super) fn delete_object(&mut self, choice: Index) {
        if let Some(id) = self.managed_object(choice) {
            self.objects.remove(&id);
        }
    }

    pub(super) fn overwrite_object(&mut self, choice: Index) {
        // The operator doesn't update the Secret of a removed user.
        let id = self.managed_object(choice).filter(|id| !id.name.contains("-user-"));
        if let Some(object) = id.and_then(|id| self.objects.get_mut(&id)) {
            object["metadata"]["managedFields"] = json!([]);
        }
    }

    pub(super) fn fail(&mut self, choice: Index, state: State) {
        let Some(ordinal) = choose(choice, self.pods.keys().copied()) else { return };
        let pod = self.pods.get_mut(&ordinal).unwrap();
        if pod.state.is_ready() {
            pod.state = state;
        }
    }

    pub(super) fn lose_volume(&mut self, choice: Index) {
        let Some(ordinal) = choose(choice, self.claims.keys().copied()) else { return };
        self.claims.get_mut(&ordinal).unwrap().is_lost = true;
        if let Some(pod) = self.pods.get_mut(&ordinal).filter(|pod| !pod.state.is_deleted()) {
            pod.state = State::Pending;
        }
    }

    /// Without a ready instance, only the user may give up the data of a lost node or volume. Returns whether that was
    /// necessary.
    pub(super) fn repair_by_hand(&mut self) -> bool {
        if self.pods.values().any(|pod| pod.state.is_ready()) {
            return false;
        }
        self.claims.retain(|_, claim| !claim.is_lost);
        !std::mem::take(&mut self.pods).is_empty()
    }

    fn managed_object(&self, choice: Index) -> Option<ObjectId> {
        choose(choice, self.objects.iter().filter(|(_, object)| is_managed(object)).map(|(id, _)| id.clone()))
    }
}

/// The operator and the API server.
impl Cluster {
    /// Reads the objects as the controller does, and makes a plan.
    pub(super) fn plan(&mut self) -> Plan {
        self.plans += 1;
        let random = |name: &str| format!("{name}{}", self.plans);
        let mut group = self.group.clone();
        let read = |id| self.objects.get(&id).map(|object| (id, object.clone()));
        let mut seen = Observed {
            groups: vec![group.clone()],
            objects: ids(&group).into_iter().filter_map(read).collect(),
            pods: self.pods.iter().map(|(ordinal, pod)| self.pod_object(*ordinal, pod)).collect(),
            claims: self.claims.iter().map(|(ordinal, claim)| claim_object(*ordinal, claim)).collect(),
            new_passwords: NewPasswords {
                default_user: random("default"),
                fleet: random("fleet"),
                operator: random("operator"),
                seed: random("seed"),
            },
            ..Observed::default()
        };
        keep_plain_port(&mut group, &seen.pods);
        postpone_requirement(&mut group, &seen);
        if let Some(live) = live(&group, &seen) {
            let in_sync = self.pods.iter().filter(|(_, pod)| pod.state == State::InSync);
            seen.applied.in_sync = in_sync.map(|(ordinal, _)| format!("cache-{ordinal}")).collect();
            seen.applied.has_new_certificates = live.certificates.is_some();
        }
        let [vedette_image, server_image, namespace] = ["vedette", "valkey", "system"].map(str::to_owned);
        plan(&group, &seen, &Settings { vedette_image, server_image, namespace })
    }

    /// Panics where the API server would refuse the step.
    pub(super) fn carry_out(&mut self, step: &Step) {
        match step {
            Step::Create(object) => {
                assert_eq!(self.objects.insert(ObjectId::of(object), object.clone()), None);
            }
            Step::Apply(object) => self.apply(object.clone()),
            Step::Evict(pod, _) => self.pods.get_mut(&ordinal(pod)).unwrap().state = State::Leaving,
            Step::Abandon(pod, _) => self.run(Task::RemovePod(ordinal(pod))),
            Step::DeleteClaim(claim, _) => self.claims.get_mut(&ordinal(claim)).unwrap().is_deleted = true,
            Step::Grow(claim, size) => self.claims.get_mut(&ordinal(claim)).unwrap().size = json!(size),
            Step::Replace(set, _) => drop(self.objects.remove(set).unwrap()),
            Step::Leave(pod) => self.pods.get_mut(&ordinal(pod)).unwrap().is_asked_to_leave = true,
            Step::SetPassword(..) => panic!("only for objects of the user: {step:?}"),
        }
    }

    fn apply(&mut self, mut object: Value) {
        let known = self.objects.remove(&ObjectId::of(&object)).unwrap_or_default();
        if !known.is_null() {
            assert_eq!(volumes::size(&object), volumes::size(&known), "the claim template is immutable");
        }
        // These fields belong to other field managers.
        for (parent, field) in [("data", "password"), ("data", "data-nodes"), ("spec", "selector")] {
            if object[parent][field].is_null() && !known[parent][field].is_null() {
                object[parent][field] = known[parent][field].clone();
            }
        }
        object["status"] = known["status"].clone();
        let generation = known["metadata"]["generation"].as_u64().unwrap_or_default();
        object["metadata"]["generation"] = (generation + u64::from(object["spec"] != known["spec"])).into();
        object["metadata"]["managedFields"] =
            json!([{"manager": MANAGER, "operation": "Apply", "fieldsV1": {}}]);
        self.objects.insert(ObjectId::of(&object), object);
    }

    fn pod_object(&self, ordinal: usize, pod: &Pod) -> Value {
        let mut object = pod.template.clone();
        let metadata = &mut object["metadata"];
        metadata["name"] = format!("cache-{ordinal}").into();
        metadata["uid"] = "u".into();
        metadata["labels"]["controller-revision-hash"] = pod.revision.as_str().into();
        if pod.is_asked_to_leave {
            metadata["annotations"][LEAVING] = "yes".into();
        }
        if pod.state.is_deleted() {
            // The present time is the beginning of 1970.
            let year = if pod.state == State::OnLostNode { 1969 } else { 1971 };
            metadata["deletionTimestamp"] = format!("{year}-01-01T00:00:00Z").into();
        }
        if self.has_volumes() {
            let volume = json!({"persistentVolumeClaim": {"claimName": format!("data-cache-{ordinal}")}});
            object["spec"]["volumes"].as_array_mut().unwrap().push(volume);
        }
        let state = if pod.state == State::Pending { "waiting" } else { "running" };
        object["status"] = json!({
            "conditions": [{"type": "Ready", "status": if pod.state.is_ready() { "True" } else { "False" }}],
            "containerStatuses": [{"name": "redis", "state": {state: {}}}],
        });
        object
    }
}

fn claim_object(ordinal: usize, claim: &Claim) -> Value {
    let mut object = json!({
        "metadata": {"name": format!("data-cache-{ordinal}"), "uid": "u"},
        "spec": {"resources": {"requests": {"storage": claim.size}}},
        "status": {"phase": if claim.is_lost { "Lost" } else { "Bound" }},
    });
    if claim.is_deleted {
        object["metadata"]["deletionTimestamp"] = "1970-01-01T00:00:00Z".into();
    }
    object
}

/// The StatefulSet controller, the kubelet and the fleet.
impl Cluster {
    /// Does one of the pending tasks. Returns whether there was one.
    pub(super) fn advance(&mut self, choice: Index) -> bool {
        choose(choice, self.tasks()).map(|task| self.run(task)).is_some()
    }

    fn tasks(&self) -> Vec<Task> {
        let mut tasks = Vec::new();
        if let Some(set) = self.set() {
            if set["status"]["observedGeneration"] != set["metadata"]["generation"] {
                tasks.push(Task::ObserveSet);
            }
            tasks.extend(
                (0..self.replicas()).filter(|ordinal| self.state(*ordinal).is_none()).map(Task::CreatePod),
            );
        }
        let has_primary = self.has_ready_primary();
        let needs_primary =
            !has_primary || self.primary().is_some_and(|primary| self.pods[&primary].is_asked_to_leave);
        for (&ordinal, pod) in &self.pods {
            let is_surplus = self.set().is_some() && ordinal >= self.replicas();
            let has_lost_volume = self.claims.get(&ordinal).is_some_and(|claim| claim.is_lost);
            tasks.extend(match pod.state {
                State::OnLostNode => None,
                State::Leaving => Some(Task::RemovePod(ordinal)),
                _ if is_surplus => Some(Task::ChangePod(ordinal, State::Leaving)),
                State::Pending => (!has_lost_volume).then_some(Task::ChangePod(ordinal, State::Starting)),
                State::Starting => Some(Task::ChangePod(ordinal, State::Unlinked)),
                State::Unlinked if has_primary => Some(Task::ChangePod(ordinal, State::InSync)),
                State::Unlinked | State::InSync => {
                    let has_service = self.objects.contains_key(&self.service_id());
                    (has_service && needs_primary && !pod.is_asked_to_leave).then_some(Task::Promote(ordinal))
                }
            });
        }
        tasks
    }

    fn run(&mut self, task: Task) {
        match task {
            Task::ObserveSet => {
                let set = self.objects.get_mut(&self.set_id()).unwrap();
                let (generation, revision) =
                    (&set["metadata"]["generation"], digest(&set["spec"]["template"]));
                set["status"] = json!({"observedGeneration": generation, "updateRevision": revision});
            }
            Task::CreatePod(ordinal) => {
                let set = self.set().unwrap();
                let (template, size) = (set["spec"]["template"].clone(), volumes::size(set).cloned());
                if let Some(size) = size {
                    self.claims.entry(ordinal).or_insert(Claim { size, is_lost: false, is_deleted: false });
                }
                self.pods.insert(
                    ordinal,
                    Pod {
                        state: State::Pending,
                        is_asked_to_leave: false,
                        revision: digest(&template),
                        template,
                    },
                );
            }
            Task::ChangePod(ordinal, state) => self.pods.get_mut(&ordinal).unwrap().state = state,
            Task::RemovePod(ordinal) => {
                self.pods.remove(&ordinal);
                self.claims.retain(|other, claim| *other != ordinal || !claim.is_deleted);
            }
            Task::Promote(ordinal) => {
                let service = self.objects.get_mut(&self.service_id()).unwrap();
                service["spec"]["selector"][POD_KEY] = format!("cache-{ordinal}").into();
            }
        }
    }
}

impl fmt::Display for Cluster {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let states: BTreeMap<_, _> = self.pods.iter().map(|(ordinal, pod)| (ordinal, pod.state)).collect();
        write!(out, "{} instances of {}, {states:?}, ", self.replicas(), self.group.spec.replicas)?;
        write!(out, "primary {:?}, outdated {:?}, claims {:?}", self.primary(), self.outdated(), self.claims)
    }
}

fn choose<T>(choice: Index, items: impl IntoIterator<Item = T>) -> Option<T> {
    let mut items: Vec<T> = items.into_iter().collect();
    (!items.is_empty()).then(|| items.swap_remove(choice.index(items.len())))
}
