//! A simulated API server and a few data nodes, on which the tests' members act.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{
    Command, Config, Failover, FailoverMachine, Fence, Gathered, GroupLease, Input, Instance, Listed,
    NodeStatus, Output, Primary, Purpose, Rest, Role, Rules, Service, Shown, Step, Written, machine,
};
use crate::engine::fence::messages::Details;
use crate::engine::policy::{Disk, Situation};
use crate::types::ids::{ClaimId, GroupName, PodUid, RunId, Version};
use crate::types::time::Time;

pub(crate) fn config(member: &str) -> Config {
    Config {
        member: RunId::from(member),
        life: 1,
        group: GroupName::from("g"),
        fence_wait: Duration::ZERO,
        cold_start_wait: Duration::from_secs(30),
        retry_after: Duration::from_secs(4),
        parallel_syncs: 1,
        observe: false,
        began_at: 0,
        rules: Rules::default(),
    }
}

pub(crate) fn status(run_id: &str, of: Option<&str>, offset: u64) -> NodeStatus {
    NodeStatus {
        run_id: RunId::from(run_id),
        role: of.map_or(Role::Primary, |of| Role::Replica { of: of.to_owned() }),
        replication_id: "history".to_owned(),
        earlier_id: String::new(),
        offset,
        busy: false,
        loading: false,
        linked: of.is_some_and(|of| of != NOWHERE),
        was_linked: of != Some(NOWHERE),
        priority: 100,
        empty: false,
    }
}

pub(crate) fn instance(pod: &str) -> Instance {
    Instance {
        pod: pod.to_owned(),
        uid: PodUid::from(pod),
        address: format!("{pod}:6379"),
        run_id: RunId::from(format!("{pod}1")),
    }
}

pub(crate) fn primary() -> Primary {
    Primary {
        instance: instance("a"),
        replication_id: "history".to_owned(),
        offset: 0,
        epoch: 7,
        rest: Rest::new(),
    }
}

/// An unfinished failover from a to b, by the claim of this name. It had recorded b.
pub(crate) fn left_at_b(claim: &str) -> Failover {
    Failover {
        claim: ClaimId::from(claim),
        kind: Purpose::Failover,
        epoch: 8,
        why: "down".to_owned(),
        from: Some(instance("a")),
        candidate: Some(instance("b")),
        tried: vec![instance("b")],
        step: Step::Chosen,
        opinions: Vec::new(),
        fence: Fence::None,
        times: BTreeMap::new(),
        rest: Rest::new(),
    }
}

/// The address that a node without a role follows: a closed port.
pub(crate) const NOWHERE: &str = "127.0.0.1:1";

/// Carries out the members' outputs at once, unless a test makes it fail.
pub(crate) struct World {
    pub(crate) version: u64,
    pub(crate) lease: Option<GroupLease>,
    pub(crate) service: Service,
    pub(crate) nodes: BTreeMap<PodUid, NodeStatus>,
    pub(crate) down: Vec<&'static str>,
    /// The nodes that write their append-only file anew.
    pub(crate) rewriting: Vec<&'static str>,
    /// What monitoring knows about nodes.
    pub(crate) details: BTreeMap<&'static str, Details>,
    /// For each of the next writes of the Lease: whether it lands, and whether it is answered.
    pub(crate) puts: Vec<(bool, bool)>,
    pub(crate) now: Time,
    pub(crate) log: Vec<String>,
}

impl World {
    pub(crate) fn new() -> Self {
        let nodes = [
            ("a", status("a1", None, 9)),
            ("b", status("b1", Some("a:6379"), 9)),
            ("c", status("c1", Some("a:6379"), 8)),
        ];
        let lease = GroupLease { primary: Some(primary()), ..GroupLease::new(GroupName::from("g")) };
        Self {
            version: 1,
            lease: Some(lease),
            service: Service { version: Version::from("s"), pod: "a".to_owned(), epoch: 7 },
            nodes: nodes.map(|(uid, status)| (PodUid::from(uid), status)).into(),
            down: Vec::new(),
            rewriting: Vec::new(),
            details: BTreeMap::new(),
            puts: Vec::new(),
            now: Time::ZERO,
            log: Vec::new(),
        }
    }

    pub(crate) fn shown(&self) -> Shown {
        self.lease.clone().map(|lease| (Version::from(self.version.to_string()), lease))
    }

    pub(crate) fn listed(&self) -> Input {
        let listed = |uid: &PodUid| Listed {
            pod: uid.to_string(),
            address: format!("{uid}:6379"),
            down: self.down.contains(&uid.as_str()),
            leaving: false,
        };
        Input::Nodes(self.nodes.keys().map(|uid| (uid.clone(), listed(uid))).collect())
    }

    /// A member that has seen the nodes, the Service and the Lease.
    pub(crate) fn member(&mut self, name: &str) -> FailoverMachine {
        let mut claimant = FailoverMachine::new(config(name));
        self.feed(&mut claimant, self.listed());
        self.feed(&mut claimant, Input::ServiceSeen(self.service.clone()));
        self.feed(&mut claimant, Input::Seen(self.shown()));
        claimant
    }

    pub(crate) fn gathered(&self) -> Input {
        let about = self.lease.as_ref().unwrap().primary.clone().unwrap();
        let opinions = ["m", "n"].map(RunId::from).into();
        Input::Gathered(Some(Gathered {
            about,
            opinions,
            fence: Fence::Refused,
            start_after: Duration::ZERO,
        }))
    }

    /// Passes an input to a member and carries out at most `steps` outputs. The others are lost, as if the
    /// member had died.
    pub(crate) fn feed_limited(&mut self, claimant: &mut FailoverMachine, input: Input, mut steps: usize) {
        self.feed_except(claimant, input, |_| {
            let lost = steps == 0;
            steps = steps.saturating_sub(1);
            lost
        });
    }

    /// Passes an input to a member and carries out the outputs that aren't withheld. Returns all outputs.
    pub(crate) fn feed_except(
        &mut self,
        claimant: &mut FailoverMachine,
        input: Input,
        mut withheld: impl FnMut(&Output) -> bool,
    ) -> Vec<Output> {
        let mut outputs = Vec::new();
        machine::handle(claimant, input, self.now, &mut outputs);
        let mut at = 0;
        while let Some(output) = outputs.get(at).cloned() {
            at += 1;
            let input = if withheld(&output) { None } else { self.carry_out(output) };
            if let Some(input) = input {
                self.answer(claimant, input, &mut outputs);
            }
        }
        outputs
    }

    /// After a successful write the watch delivers the Lease.
    pub(crate) fn answer(&self, claimant: &mut FailoverMachine, input: Input, outputs: &mut Vec<Output>) {
        if let Input::NodeAnswered(node, ..) = &input {
            let known = self.details.get(node.as_str()).copied().unwrap_or_default();
            let disk = if self.rewriting.contains(&node.as_str()) { Disk::Rewriting } else { known.disk };
            let details = Details { disk, ..known };
            claimant.change_hold(|hold| hold.fences.note_details(node, details));
        }
        let landed = matches!(input, Input::Put(_, Written::Landed(_)));
        machine::handle(claimant, input, self.now, outputs);
        if landed {
            machine::handle(claimant, Input::Seen(self.shown()), self.now, outputs);
        }
    }

    pub(crate) fn feed(&mut self, claimant: &mut FailoverMachine, input: Input) {
        self.feed_limited(claimant, input, 1000);
    }

    pub(crate) fn carry_out(&mut self, output: Output) -> Option<Input> {
        Some(match output {
            Output::Read(call) => Input::Read(call, Some(self.shown())),
            Output::Put(call, version, lease) => Input::Put(call, self.put(version, *lease)),
            Output::Fence { node, call, cut } => {
                assert!(cut);
                let answer = self.nodes.get(&node).filter(|_| !self.down.contains(&node.as_str()));
                Input::NodeAnswered(node.clone(), call, answer.cloned())
            }
            Output::Command { node, call, run_id, command, .. } => {
                let there = self.nodes.get_mut(&node).unwrap();
                assert_eq!(there.run_id, run_id);
                self.log.push(format!("{node} {command:?}"));
                there.role = match command {
                    Command::Promote => Role::Primary,
                    Command::Follow(of) | Command::Demote(of) => Role::Replica { of },
                    Command::Ask
                    | Command::BlockWrites(_)
                    | Command::UnblockWrites
                    | Command::DisconnectClients => there.role.clone(),
                };
                Input::NodeAnswered(node, call, Some(there.clone()))
            }
            Output::ReadService(call) => Input::Service(call, Some(self.service.clone())),
            Output::Patch(call, service) => {
                self.log.push(format!("service {} {}", service.pod, service.epoch));
                self.service = service;
                Input::Patched(call, Written::Landed(self.service.version.clone()))
            }
            Output::Switched(primary) => {
                self.log.push(format!("switched {} {}", primary.instance.pod, primary.epoch));
                return None;
            }
            Output::Diverged => {
                self.log.push("diverged".to_owned());
                return None;
            }
            Output::UnknownData(node) => {
                self.log.push(format!("{node} holds unknown data"));
                return None;
            }
            Output::DataKept(node) => {
                self.log.push(format!("{node} keeps its data"));
                return None;
            }
            Output::Ended => {
                self.log.push("ended".to_owned());
                return None;
            }
            Output::Promise(epoch) => Input::PromiseRecorded(epoch),
            Output::Release => return None,
        })
    }

    pub(crate) fn put(&mut self, version: Option<Version>, lease: GroupLease) -> Written {
        let (lands, answers) = if self.puts.is_empty() { (true, true) } else { self.puts.remove(0) };
        if version != self.shown().map(|(version, _)| version) {
            return Written::Conflict;
        }
        assert_eq!(GroupLease::parse(&lease.print()).as_ref(), Ok(&lease));
        if lands {
            self.version += 1;
            let step = lease.failover.as_ref().map_or("rest", |failover| failover.step.word());
            self.log.push(format!("put {step} {}", lease.epoch()));
            self.lease = Some(lease);
        }
        if answers { Written::Landed(Version::from(self.version.to_string())) } else { Written::Unknown }
    }

    pub(crate) fn take_log(&mut self) -> Vec<String> {
        std::mem::take(&mut self.log)
    }

    pub(crate) fn lease(&self) -> &GroupLease {
        self.lease.as_ref().unwrap()
    }
}

impl FailoverMachine {
    /// What monitoring knows, for a test to change.
    pub(crate) fn knows(&mut self) -> &mut Situation {
        self.monitored.get_or_insert_default()
    }

    pub(crate) fn set_wait_over(&mut self, is_over: bool) {
        if is_over {
            self.knows().limits.empty_replica_wait = Duration::ZERO;
        }
    }
}
