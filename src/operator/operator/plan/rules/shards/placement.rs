//! Spreads a Redis Cluster over zones and nodes, as its [`Layout`] advises: first the roles, and then replicas.

use k8s_openapi::api::core::v1::{Node, Pod};

use super::layout::{Layout, Level, Move, Site};
use crate::operator::plan::observed::ids::id;
use crate::operator::plan::observed::set::Set;
use crate::operator::plan::observed::{nodes, pods};
use crate::operator::plan::rules::step::Step;
use crate::operator::render::effective::reserved_replicas;
use crate::operator::types::{GroupSpec, PrimaryUpdate, Spread};
use crate::redis_cluster::Instance;
use crate::types::conditions::Reason;

/// The annotation of a shard's StatefulSet with the numbers of faults and of usable nodes when a replica was evicted. The
/// scheduler decides where that starts. The shard loses no further replica until there are fewer faults, or more nodes.
pub(in crate::operator) const MOVED_FOR: &str = "vedette.dev/moved-for";
/// After so many evictions without effect, the Pods probably can't move.
const MOST_ATTEMPTS: usize = 3;

/// A cluster in which each shard has one primary with slots, and all its other instances are in sync.
pub(in crate::operator) struct Placement<'s> {
    spec: &'s GroupSpec,
    shards: &'s [Set<'s>],
    /// In the order of the layout.
    pods: Vec<Vec<&'s Pod>>,
    layout: Layout<'s>,
    knows_nodes: bool,
}

/// The Pods of a shard at rest, the primary first.
fn by_role<'s>(shard: &'s Set<'_>) -> Option<Vec<&'s Pod>> {
    let (mut primaries, mut replicas) = (Vec::new(), Vec::new());
    for pod in &shard.seen.pods {
        let works = pods::is_ready(pod) && !pods::hands_over(pod);
        let report = shard.seen.servers.report(pods::name(pod)).filter(|_| works)?;
        if report.is_linked {
            replicas.push(pod);
        } else {
            report.cluster.as_ref()?.nodes.myself().filter(|own| !own.slots.is_empty())?;
            primaries.push(pod);
        }
    }
    (primaries.len() == 1).then(|| [primaries, replicas].concat())
}

fn site(node: &Node) -> Site<'_> {
    Site {
        zone: nodes::zone(node).unwrap_or_default(),
        node: node.metadata.name.as_deref().unwrap_or_default(),
    }
}

impl<'s> Placement<'s> {
    pub(in crate::operator::plan) fn of(shards: &'s [Set<'s>]) -> Option<Self> {
        let Set { group, seen } = shards.first()?;
        let pods: Vec<Vec<&Pod>> = shards.iter().map(by_role).collect::<Option<_>>()?;
        let site_of =
            |pod: &&'s Pod| seen.node_of(pod).map_or_else(|| Site { zone: "", node: pods::node(pod) }, site);
        let usable = seen.nodes.iter().filter(|node| nodes::admits(node, pods[0][0]));
        let mut layout = Layout {
            shards: pods.iter().map(|pods| pods.iter().map(site_of).collect()).collect(),
            usable: usable.map(|node| site(node)).collect(),
            levels: vec![Level::Node],
        };
        layout.usable.sort_by_key(|site| site.node);
        let zones = layout.places(Level::Zone);
        if zones.len() > 1 && !zones.contains("") && group.spec.placement.zones != Spread::Any {
            layout.levels.insert(0, Level::Zone);
        }
        let knows_nodes = !seen.nodes.is_empty();
        (group.spec.placement.nodes != Spread::Any).then_some(Self {
            spec: &group.spec,
            shards,
            pods,
            layout,
            knows_nodes,
        })
    }

    /// Marks the primary that hands over next. Its heir is the replica whose `host` has the fewest primaries.
    pub(super) fn mark(&self, instances: &mut [Instance]) {
        let Some((shard, level)) = self.layout.to_hand_over() else { return };
        for (pod, site) in self.pods.iter().flatten().zip(self.layout.shards.iter().flatten()) {
            if let Some(instance) = instances.iter_mut().find(|one| one.name == pods::name(pod)) {
                site.at(level).clone_into(&mut instance.host);
                instance.hands_over |= instance.name == pods::name(self.pods[shard][0]);
            }
        }
    }

    fn moved_for(&self, shard: usize) -> Option<(usize, usize)> {
        let note = self.shards[shard].seen.set.as_ref()?.metadata.annotations.as_ref()?.get(MOVED_FOR)?;
        let (faults, nodes) = note.split_once('/')?;
        faults.parse().ok().zip(nodes.parse().ok())
    }

    /// The replica to evict, or why there is none.
    fn next_move(&self) -> Result<Move<'s>, &'static str> {
        if self.spec.replicas == 1 {
            return Err("The operator moves only replicas. Raise spec.replicas");
        } else if self.spec.update.primary == PrimaryUpdate::Manual {
            return Err("The operator moves nothing while spec.update.primary is Manual");
        } else if self.spec.replicas - 1 <= reserved_replicas(self.spec) {
            return Err(
                "No replica can move, because spec.failover.minReplicas needs all. Raise spec.replicas",
            );
        } else if !self.knows_nodes {
            return Err(
                "The operator may not read nodes. If another one has room, delete the Pod of a replica",
            );
        }
        let faults = self.layout.faults();
        let has_failed = |shard: &usize| {
            self.moved_for(*shard)
                .is_some_and(|(before, nodes)| before <= faults && nodes >= self.layout.usable.len())
        };
        let attempts = (0..self.shards.len()).filter(has_failed).count();
        let next = self
            .layout
            .moves()
            .take_while(|_| attempts < MOST_ATTEMPTS)
            .find(|next| !has_failed(&next.shard));
        next.ok_or(if attempts == 0 {
            "No move of one replica helps"
        } else {
            "Evicted replicas have not reached a better node. Make room on one, or let the volumes move, and delete the Pod of a replica"
        })
    }

    /// The next steps, while nothing else happens in the cluster.
    pub(in crate::operator::plan) fn steps(&self) -> Vec<Step> {
        let note = |shard: usize, faults: Option<usize>| {
            let group = &self.shards[shard].group;
            Step::NoteMove(
                id(group, "apps/v1", "StatefulSet", group.set_name()),
                faults.map(|count| format!("{count}/{}", self.layout.usable.len())),
            )
        };
        if self.layout.moves().next().is_none() {
            let noted = (0..self.shards.len()).filter(|shard| self.moved_for(*shard).is_some());
            return noted.map(|shard| note(shard, None)).collect();
        }
        let Ok(Move { shard, replica, .. }) = self.next_move() else { return Vec::new() };
        let (pod, uid) = pods::identify(&self.shards[shard].group, self.pods[shard][replica]);
        vec![Step::Evict(pod, uid), note(shard, Some(self.layout.faults()))]
    }

    /// Says which node or zone the cluster can't lose, and what helps.
    pub(in crate::operator::plan) fn warning(&self) -> Option<(Reason, String)> {
        let layout = &self.layout;
        let crowded = |level: &Level| {
            let (place, load) = layout.crowded(*level)?;
            Some(format!(
                "The {} '{place}' runs {load} of {} primaries. After its loss no election is possible, and all shards refuse \
                 clients until the operator promotes replicas. {}",
                word(*level),
                self.shards.len(),
                self.advice_for_primaries(*level)
            ))
        };
        let confined = |level: &Level| {
            let shard = layout.confined(*level).next()?;
            Some(format!(
                "The {} '{}' runs each instance of '{}', so no failover follows its loss. {}",
                word(*level),
                layout.shards[shard][0].at(*level),
                self.shards[shard].group.set_name(),
                self.advice_for_pods()
            ))
        };
        let message =
            layout.levels.iter().rev().find_map(|level| confined(level).or_else(|| crowded(level)))?;
        let is_alone = self.knows_nodes && layout.places(Level::Node).len() == 1;
        Some((if is_alone { Reason::NoOtherNode } else { Reason::Crowded }, message))
    }

    fn advice_for_primaries(&self, level: Level) -> String {
        let (places, needed) = (self.layout.places(level).len(), self.layout.needed());
        if self.knows_nodes && places < needed {
            // Three places are enough for each number of shards but four.
            let or_shards = if places == 3 { ", or 3 or 5 shards" } else { "" };
            format!("No layout avoids that. It takes {needed} usable {}s{or_shards}", word(level))
        } else if self.layout.to_hand_over().is_some() && self.spec.update.primary == PrimaryUpdate::Automatic
        {
            "The operator moves roles".to_owned()
        } else {
            self.advice_for_pods()
        }
    }

    fn advice_for_pods(&self) -> String {
        self.next_move().map_or_else(str::to_owned, |Move { shard, replica, to }| {
            format!(
                "The operator evicts '{}', which can run on the node '{}'",
                pods::name(self.pods[shard][replica]),
                to.node
            )
        })
    }
}

const fn word(level: Level) -> &'static str {
    match level {
        Level::Zone => "zone",
        Level::Node => "node",
    }
}
