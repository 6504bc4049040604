//! The objects of the API server and the data nodes. They carry out every request, whenever it arrives, and
//! record violated invariants.

use std::collections::{BTreeMap, BTreeSet};

use vedette_core::types::ids::{CallNo, ClaimId, GroupName, PodUid, RunId, Version};
use vedette_engine::engine::leases::failover::{
    Command, GroupLease, Instance, Listed, NodeStatus, Outcome, Primary, Rest, Role, Service, Shown, Written,
};

/// The committed epoch at the start.
pub(crate) const EPOCH: u64 = 7;
const HISTORY: &str = "history";

/// What must always hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Invariant {
    /// Each committed epoch has one primary and is later than the one before, even if the Lease was deleted.
    OneCommit,
    /// A node is a primary when it is committed, unless it has just restarted.
    CommittedIsPrimary,
    /// A committed node has data if any node has.
    CommittedHasData,
    /// Only the holder of the claim makes the committed primary a replica.
    NotDemoted,
    /// After a failover was undone, none of its candidates is promoted.
    UndoneStays,
    /// The Service only selects committed primaries, and never returns to an earlier one.
    ServiceForward,
}

pub(crate) const INVARIANTS: [(Invariant, &str); 6] = [
    (Invariant::OneCommit, "each epoch has one primary, and epochs only increase"),
    (Invariant::CommittedIsPrimary, "a committed node is a primary"),
    (Invariant::CommittedHasData, "a committed node has data if any node has"),
    (Invariant::NotDemoted, "only the claim's holder demotes the committed primary"),
    (Invariant::UndoneStays, "no replica is promoted after an undone failover"),
    (Invariant::ServiceForward, "the Service never returns to an earlier primary"),
];

/// Identifies a claim's connection: the member's index, how often the member has started, and the call number.
pub(crate) type Connection = (usize, u64, CallNo);

/// One data node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Node {
    /// The number of its starts.
    run: u64,
    /// The address that it replicates from: a closed port after a start, `None` for a primary.
    follows: Option<String>,
    data: bool,
    /// Connections that were not closed by a fence.
    open: BTreeSet<Connection>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct World {
    pub(crate) lease: Option<GroupLease>,
    version: u64,
    pub(crate) service: Service,
    service_version: u64,
    nodes: Vec<Node>,
    commits: BTreeMap<u64, PodUid>,
    routed: u64,
    pub(crate) violated: BTreeSet<Invariant>,
    pub(crate) undone: bool,
}

fn uid(node: usize) -> PodUid {
    PodUid::from(["a", "b", "c"][node])
}

fn address(uid: &PodUid) -> String {
    format!("{uid}:6379")
}

fn run_id(uid: &PodUid, run: u64) -> RunId {
    RunId::from(format!("{uid}{run}"))
}

impl World {
    /// The first node is the primary, the others are its replicas.
    pub(crate) fn new(nodes: usize) -> Self {
        let a = uid(0);
        let instance =
            Instance { pod: a.to_string(), address: address(&a), run_id: run_id(&a, 1), uid: a.clone() };
        let primary = Primary {
            instance,
            replication_id: HISTORY.to_owned(),
            offset: 0,
            epoch: EPOCH,
            rest: Rest::new(),
        };
        let node =
            |at| Node { run: 1, follows: (at > 0).then(|| address(&a)), data: true, open: BTreeSet::new() };
        Self {
            lease: Some(GroupLease { primary: Some(primary), ..GroupLease::new(GroupName::from("g")) }),
            version: 1,
            service: Service { version: Version::from("1"), pod: a.to_string(), epoch: EPOCH },
            service_version: 1,
            nodes: (0..nodes).map(node).collect(),
            commits: [(EPOCH, a.clone())].into(),
            routed: EPOCH,
            violated: BTreeSet::new(),
            undone: false,
        }
    }

    pub(crate) fn listed(&self) -> BTreeMap<PodUid, Listed> {
        let listed = |uid: &PodUid| Listed {
            pod: uid.to_string(),
            address: address(uid),
            down: false,
            leaving: false,
        };
        (0..self.nodes.len()).map(uid).map(|uid| (uid.clone(), listed(&uid))).collect()
    }

    pub(crate) fn shown(&self) -> Shown {
        self.lease.clone().map(|lease| (Version::from(self.version.to_string()), lease))
    }

    pub(crate) fn committed_epochs(&self) -> usize {
        self.commits.len()
    }

    fn node(&mut self, wanted: &PodUid) -> &mut Node {
        let at = (0..self.nodes.len()).find(|at| uid(*at) == *wanted).unwrap();
        &mut self.nodes[at]
    }

    fn record_violation(&mut self, invariant: Invariant, is_violated: bool) {
        if is_violated {
            self.violated.insert(invariant);
        }
    }

    // === The API server ===

    pub(crate) fn put(&mut self, version: Option<&Version>, lease: GroupLease) -> Written {
        if version != self.shown().as_ref().map(|(version, _)| version) {
            return Written::Conflict;
        }
        // A write that only updates the primary's offset isn't a commit. A new run id or epoch is a commit.
        let before = self.lease.as_ref().and_then(|lease| lease.primary.clone());
        let again = |primary: &Primary| {
            let one = |known: &Primary| known.epoch == primary.epoch && known.instance == primary.instance;
            before.as_ref().is_some_and(one)
        };
        if let Some(primary) = lease.primary.clone().filter(|primary| !again(primary)) {
            self.committed(&primary);
        }
        self.undone |= lease.history.last().is_some_and(|past| past.outcome == Outcome::Undone);
        self.version += 1;
        self.lease = Some(lease);
        Written::Landed(Version::from(self.version.to_string()))
    }

    fn committed(&mut self, primary: &Primary) {
        let last = self.commits.keys().next_back().copied().unwrap_or(0);
        self.record_violation(Invariant::OneCommit, primary.epoch <= last);
        self.commits.insert(primary.epoch, primary.instance.uid.clone());
        let uid = &primary.instance.uid;
        let data = self.nodes.iter().any(|node| node.data);
        let Node { run, follows, data: has_data, .. } = self.node(uid).clone();
        if primary.instance.run_id == run_id(uid, run) {
            self.record_violation(Invariant::CommittedIsPrimary, follows.is_some());
            self.record_violation(Invariant::CommittedHasData, data && !has_data);
        }
    }

    /// An administrator deletes the Lease.
    pub(crate) fn delete(&mut self) {
        self.lease = None;
        self.version += 1;
    }

    pub(crate) fn patch(&mut self, wanted: &Service) -> Written {
        if wanted.version != self.service.version {
            return Written::Conflict;
        }
        let right = self.commits.get(&wanted.epoch).is_some_and(|uid| uid.as_str() == wanted.pod);
        self.record_violation(Invariant::ServiceForward, !right || wanted.epoch < self.routed);
        self.routed = self.routed.max(wanted.epoch);
        self.edit(wanted.pod.clone(), wanted.epoch);
        Written::Landed(self.service.version.clone())
    }

    /// An administrator or a controller edits the Service.
    pub(crate) fn edit(&mut self, pod: String, epoch: u64) {
        self.service_version += 1;
        self.service = Service { version: Version::from(self.service_version.to_string()), pod, epoch };
    }

    // === Data nodes ===

    fn standing(&mut self, uid: &PodUid) -> NodeStatus {
        let Node { run, follows, data, .. } = self.node(uid).clone();
        NodeStatus {
            run_id: run_id(uid, run),
            role: follows.map_or(Role::Primary, |of| Role::Replica { of }),
            replication_id: if data { HISTORY } else { "" }.to_owned(),
            earlier_id: String::new(),
            offset: u64::from(data),
            busy: false,
            loading: false,
            linked: true,
            was_linked: true,
            priority: 100,
            empty: !data,
        }
    }

    pub(crate) fn fence(&mut self, uid: &PodUid, connection: Connection, cut: bool) -> NodeStatus {
        let node = self.node(uid);
        if cut {
            node.open.clear();
        }
        node.open.insert(connection);
        self.standing(uid)
    }

    /// A command arrives, at once or late. `None` if its connection was closed.
    pub(crate) fn command(
        &mut self,
        uid: &PodUid,
        connection: Connection,
        command: &Command,
        claim: Option<&ClaimId>,
    ) -> Option<NodeStatus> {
        if !self.node(uid).open.contains(&connection) {
            return None;
        }
        let run = run_id(uid, self.node(uid).run);
        match command {
            Command::Promote => {
                let lease = self.lease.as_ref();
                let recorded =
                    lease.is_some_and(|lease| lease.failover.is_some() || lease.is_primary(uid, &run));
                let undone = lease
                    .and_then(|lease| lease.history.last())
                    .is_some_and(|past| past.outcome == Outcome::Undone);
                let rises = self.node(uid).follows.is_some();
                self.record_violation(Invariant::UndoneStays, rises && undone && !recorded);
                self.node(uid).follows = None;
            }
            // Only planned switchovers send these, and the model has none.
            Command::Ask
            | Command::BlockWrites(_)
            | Command::Demote(_)
            | Command::UnblockWrites
            | Command::DisconnectClients => {}
            Command::Follow(of) => {
                let holder = self.lease.as_ref().and_then(|lease| lease.holder.as_ref());
                let primary = self.lease.as_ref().is_some_and(|lease| lease.is_primary(uid, &run));
                let rightful = claim.is_some() && holder == claim;
                self.record_violation(Invariant::NotDemoted, primary && !rightful);
                self.node(uid).follows = Some(of.clone());
            }
        }
        Some(self.standing(uid))
    }

    /// Whether a late command would still be carried out.
    pub(crate) fn is_open(&self, uid: &PodUid, connection: Connection) -> bool {
        self.clone().node(uid).open.contains(&connection)
    }

    /// The server in a Pod restarts without its data, and waits for its role.
    pub(crate) fn restart(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        *node = Node {
            run: node.run + 1,
            follows: Some("closed".to_owned()),
            data: false,
            open: BTreeSet::new(),
        };
    }

    pub(crate) fn nodes(&self) -> usize {
        self.nodes.len()
    }
}
