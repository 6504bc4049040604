//! A model of the StatefulSet controller, the garbage collector, the kubelet and the fleet.

use proptest::sample::Index;
use serde_json::{Value, json};

use super::cluster::{Claim, Cluster, Pod, SIZE, State, choose};
use super::kubelet::Size;
use super::server::{Files, Server};
use crate::operator::plan::id;
use crate::operator::plan::observed::ids::lease_id;
use crate::operator::render::digest;
use crate::types::lease::PRIMARY as RECORDED_PRIMARY;
use crate::types::objects::{AWAIT_PRIMARY, POD_KEY};
use crate::types::strict::Record;

/// What Kubernetes, a server or the fleet will do at some time.
pub(super) enum Task {
    ObserveSet,
    CreatePod(usize),
    StartServer(usize),
    ChangePod(usize, State),
    Replicate(usize),
    Resize(usize),
    FinishRewrite(usize),
    RemovePod(usize),
    Promote(usize),
    /// Let a new Service select the primary.
    Select(usize),
    /// Write the record of strict mode, or remove it.
    Record(Option<Record>),
}

impl Cluster {
    /// Does one of the pending tasks. Returns whether there was one.
    pub(super) fn advance(&mut self, choice: Index) -> bool {
        choose(choice, self.tasks()).map(|task| self.run(task)).is_some()
    }

    /// The Pod whose server accepts writes.
    pub(super) fn serving(&self) -> Option<usize> {
        let is_promoted = |pod: &Pod| pod.server.as_ref().is_some_and(|server| server.is_promoted);
        self.pods.iter().find(|(_, pod)| is_promoted(pod)).map(|(ordinal, _)| *ordinal)
    }

    pub(super) fn server(&self, ordinal: usize) -> Option<&Server> {
        self.pods.get(&ordinal)?.server.as_ref()
    }

    fn server_mut(&mut self, ordinal: usize) -> &mut Server {
        self.pods.get_mut(&ordinal).unwrap().server.as_mut().unwrap()
    }

    /// A client writes, also to a primary whose Pod is being deleted.
    pub(super) fn write(&mut self) {
        if let Some(primary) =
            self.serving().filter(|primary| self.server(*primary).unwrap().accepts_writes())
        {
            self.server_mut(primary).data += 1;
            self.acknowledged += 1;
        }
    }

    /// The user deletes the group and applies it again. What has another owner stays.
    pub(super) fn create_again(&mut self) {
        let uid = format!("{}+", self.group.uid());
        (self.group.metadata.uid, self.group.status) = (Some(uid), Default::default());
        self.objects.retain(|_, object| match &mut object["metadata"]["ownerReferences"] {
            Value::Array(owners) => {
                owners.retain(|owner| owner["kind"] != "RedisGroup");
                !owners.is_empty()
            }
            _ => true,
        });
        self.pods.values_mut().for_each(|pod| pod.state = State::Leaving);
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
        let has_service = self.objects.contains_key(&self.service_id());
        tasks.extend(
            self.serving()
                .filter(|serving| has_service && self.primary() != Some(*serving))
                .map(Task::Select),
        );
        tasks.extend(self.next_record().filter(|next| *next != self.record()).map(Task::Record));
        let source = self.serving().filter(|primary| self.pods[primary].state.is_ready());
        let needs_primary = source.is_none_or(|primary| self.pods[&primary].is_asked_to_leave);
        let has_config = self.config().is_some();
        for (&ordinal, pod) in &self.pods {
            let is_surplus = self.set().is_some() && ordinal >= self.replicas();
            let has_lost_volume = self.claims.get(&ordinal).is_some_and(|claim| claim.is_lost);
            let data = |ordinal| self.server(ordinal).map(|server| server.data);
            let is_rewriting = pod.server.as_ref().is_some_and(|server| server.is_rewriting);
            tasks.extend(is_rewriting.then_some(Task::FinishRewrite(ordinal)));
            tasks.extend(pod.size.has_task(self.resizes).then_some(Task::Resize(ordinal)));
            tasks.extend(match pod.state {
                State::OnLostNode => None,
                State::Leaving => {
                    (!is_rewriting && !self.awaits_hand_over(ordinal)).then_some(Task::RemovePod(ordinal))
                }
                _ if is_surplus => Some(Task::ChangePod(ordinal, State::Leaving)),
                State::Pending => (!has_lost_volume && has_config).then_some(Task::StartServer(ordinal)),
                State::Starting => Some(Task::ChangePod(ordinal, State::Unlinked)),
                State::Unlinked if source.is_some() => Some(Task::Replicate(ordinal)),
                State::InSync if source.is_some_and(|primary| data(primary) != data(ordinal)) => {
                    Some(Task::Replicate(ordinal))
                }
                State::Unlinked | State::InSync => {
                    (has_service && needs_primary && self.is_candidate(ordinal))
                        .then_some(Task::Promote(ordinal))
                }
            });
        }
        tasks
    }

    /// The preStop hook of a primary waits while a replica can take over.
    fn awaits_hand_over(&self, ordinal: usize) -> bool {
        let can_take_over = |other: &usize| *other < self.replicas() && self.is_candidate(*other);
        let has_service = self.objects.contains_key(&self.service_id());
        self.is_calm && has_service && self.serving() == Some(ordinal) && self.pods.keys().any(can_take_over)
    }

    /// After a restart of all Pods the fleet prefers the recorded primary. It waits for its start only if the Service
    /// says so, and it can't wait for a Pod that isn't to exist.
    fn is_candidate(&self, ordinal: usize) -> bool {
        let pod = &self.pods[&ordinal];
        // As in the engine, the mark only excludes the target of a switchover. A failover ignores it.
        let is_switchover = self.serving().is_some_and(|old| self.pods[&old].state != State::OnLostNode);
        if pod.is_asked_to_leave && is_switchover || !pod.state.is_ready() {
            return false;
        }
        if !self.is_calm || self.serving().is_some() {
            return !self.is_calm || pod.state == State::InSync;
        }
        let lease = self.objects.get(&lease_id(&self.group));
        let recorded = lease.and_then(|lease| lease["metadata"]["annotations"][RECORDED_PRIMARY].as_str());
        let is_recorded =
            |ordinal: &usize| recorded.is_some_and(|text| text.contains(&format!("\"cache-{ordinal}\"")));
        let annotations =
            self.objects.get(&self.service_id()).map(|service| &service["metadata"]["annotations"]);
        let waits = annotations.is_some_and(|all| all[AWAIT_PRIMARY] == "yes");
        (0..self.replicas())
            .find(is_recorded)
            .is_none_or(|recorded| recorded == ordinal || !waits && !self.runs(recorded))
    }

    fn runs(&self, ordinal: usize) -> bool {
        self.server(ordinal).is_some()
    }

    fn config(&self) -> Option<&str> {
        self.objects.get(&id(&self.group, "v1", "ConfigMap", "cache"))?["data"]["redis.conf"].as_str()
    }

    pub(super) fn run(&mut self, task: Task) {
        match task {
            Task::ObserveSet => {
                let set = self.objects.get_mut(&self.set_id()).unwrap();
                let (generation, revision) =
                    (&set["metadata"]["generation"], digest(&set["spec"]["template"]));
                set["status"] = json!({"observedGeneration": generation, "updateRevision": revision});
            }
            Task::CreatePod(ordinal) => {
                let set = self.set().unwrap();
                let (template, size) = (set["spec"]["template"].clone(), set.pointer(SIZE).cloned());
                if let Some(size) = size {
                    let claim = Claim { size, files: Files::default(), is_lost: false, is_deleted: false };
                    self.claims.entry(ordinal).or_insert(claim);
                }
                let revision = digest(&template);
                self.created += 1;
                let uid = format!("{:036}", self.created);
                let pod = Pod {
                    state: State::Pending,
                    uid,
                    is_asked_to_leave: false,
                    stays: false,
                    revision,
                    size: Size::of(&template),
                    template,
                    server: None,
                };
                self.pods.insert(ordinal, pod);
            }
            Task::StartServer(ordinal) => {
                let files = self.claims.get(&ordinal).map(|claim| claim.files).unwrap_or_default();
                self.created += 1;
                let server = Some(Server::start(self.config().unwrap(), files, self.created.to_string()));
                let pod = self.pods.get_mut(&ordinal).unwrap();
                (pod.state, pod.server) = (State::Starting, server);
            }
            Task::ChangePod(ordinal, state) => self.pods.get_mut(&ordinal).unwrap().state = state,
            Task::Replicate(ordinal) => {
                self.server_mut(ordinal).data = self.server(self.serving().unwrap()).unwrap().data;
                self.pods.get_mut(&ordinal).unwrap().state = State::InSync;
            }
            Task::Resize(ordinal) => self.pods.get_mut(&ordinal).unwrap().size.advance(self.resizes),
            Task::FinishRewrite(ordinal) => self.server_mut(ordinal).is_rewriting = false,
            Task::RemovePod(ordinal) => {
                let server = self.pods.remove(&ordinal).unwrap().server;
                if let Some((server, claim)) = server.zip(self.claims.get_mut(&ordinal)) {
                    server.stop(&mut claim.files);
                }
                self.claims.retain(|other, claim| *other != ordinal || !claim.is_deleted);
            }
            Task::Record(record) => self.write_record(record),
            Task::Promote(ordinal) => self.promote(ordinal),
            Task::Select(ordinal) => {
                let service = self.objects.get_mut(&self.service_id()).unwrap();
                service["spec"]["selector"][POD_KEY] = format!("cache-{ordinal}").into();
            }
        }
    }

    /// A primary that still runs hands over all its writes.
    fn promote(&mut self, ordinal: usize) {
        if let Some(old) = self.serving() {
            self.server_mut(old).is_promoted = false;
            self.server_mut(ordinal).data = self.server(old).unwrap().data;
        }
        self.server_mut(ordinal).is_promoted = true;
        self.pods.get_mut(&ordinal).unwrap().state = State::InSync;
        self.server_mut(ordinal).evict();
        self.run(Task::Select(ordinal));
        if let Some(lease) = self.objects.get_mut(&lease_id(&self.group)) {
            lease["metadata"]["annotations"][RECORDED_PRIMARY] =
                json!({"pod": format!("cache-{ordinal}"), "epoch": 0}).to_string().into();
        }
    }
}
