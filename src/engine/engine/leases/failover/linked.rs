//! Records which Pods receive the primary's writes.
//!
//! A file can't show that it is outdated while the newer ones are away. After a power cut, only the Lease says that the
//! first nodes to return had lost the primary earlier.

use std::collections::{BTreeMap, BTreeSet};

use super::fences::Fences;
use super::instance::Instance;
use super::lease::{GroupLease, MOST_REPLICAS};
use super::lineage::recorded_line;
use super::messages::{Listed, Role};
use crate::engine::fence::messages::Lag;
use crate::engine::state::group::Group;
use crate::protocol::copy::Excess;
use crate::types::ids::PodUid;

/// The annotation that has the list: the names of the Pods in JSON, with that of the primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum LinkList {
    WithMarks,
    /// A member of version 0.1.1 removes the other annotation from a group without marks, and leaves this one alone.
    WithoutMarks,
}

impl LinkList {
    const ALL: [Self; 2] = [Self::WithMarks, Self::WithoutMarks];

    /// `None` for a strict group.
    pub(crate) fn of(group: &Group) -> Option<Self> {
        let list = if group.has_marks() { Self::WithMarks } else { Self::WithoutMarks };
        (!group.is_strict_or_wanted()).then_some(list)
    }

    const fn annotation(self) -> &'static str {
        match self {
            Self::WithMarks => "vedette.dev/linked",
            Self::WithoutMarks => "vedette.dev/linked-unmarked",
        }
    }
}

impl GroupLease {
    /// `None` if that is not recorded for the present primary.
    pub(crate) fn linked(&self) -> Option<BTreeSet<String>> {
        LinkList::ALL.into_iter().find_map(|list| self.linked_in(list))
    }

    /// The next claim replaces a value that is unreadable.
    pub(crate) fn linked_in(&self, list: LinkList) -> Option<BTreeSet<String>> {
        let pods: BTreeSet<String> = serde_json::from_str(self.unknown.get(list.annotation())?).ok()?;
        pods.contains(&self.primary.as_ref()?.instance.pod).then_some(pods)
    }

    pub(super) fn set_linked(&mut self, list: Option<LinkList>, pods: Option<BTreeSet<String>>) {
        for old in LinkList::ALL {
            self.unknown.remove(old.annotation());
        }
        if let (Some(list), Some(pods)) = (list, pods) {
            let names: serde_json::Value = pods.into_iter().take(MOST_REPLICAS).collect();
            self.unknown.insert(list.annotation().to_owned(), names.to_string());
        }
    }
}

/// The Pods to record at the end of a claim in which the primary has answered. One that is about to be linked again stays
/// in the list.
pub(super) fn observed(
    leader: &PodUid,
    lease: &GroupLease,
    fences: &Fences,
    nodes: &BTreeMap<PodUid, Listed>,
) -> Option<BTreeSet<String>> {
    let (primary, known) = (nodes.get(leader)?, lease.linked().unwrap_or_default());
    let replicas = fences.statuses().filter_map(|(uid, status)| {
        let pod = &nodes.get(uid)?.pod;
        let follows = matches!(&status.role, Role::Replica { of } if *of == primary.address);
        (follows
            && (status.linked && !fences.details(uid).is_silent
                || known.contains(pod) && fences.was_sent_follow(uid)))
        .then_some(pod)
    });
    Some(replicas.chain([&primary.pod]).cloned().collect())
}

/// The Pods that have not answered, and may have the only copies of writes that this node has missed.
fn missed_by(
    node: &Instance,
    lease: &GroupLease,
    fences: &Fences,
    nodes: &BTreeMap<PodUid, Listed>,
) -> BTreeSet<String> {
    let mut pods =
        lease.linked_in(LinkList::WithMarks).filter(|pods| !pods.contains(&node.pod)).unwrap_or_default();
    let line = recorded_line(lease.primary.as_ref());
    let loaded = || fences.statuses().filter(|(_, status)| !status.loading);
    let is_linked = |uid: &PodUid| nodes.get(uid).is_some_and(|it| pods.contains(&it.pod));
    let has_all_of =
        |uid: &PodUid| fences.copy(uid).beyond_on(&line, &fences.copy(&node.uid)) == Excess::Nothing;
    // The record can be some seconds old.
    let is_complete = fences.details(&node.uid).lag == Lag::KeptUp
        || loaded().any(|(uid, status)| is_linked(uid) && !status.empty && has_all_of(uid));
    let has_answered =
        |pod: &String| loaded().any(|(uid, _)| nodes.get(uid).is_some_and(|it| it.pod == *pod));
    pods.retain(|pod| !is_complete && !has_answered(pod));
    pods
}

/// In a group with marks, takes these Pods out of the group's record when `node` is committed. They then keep their data when they return,
/// unless they still have the group's replication id.
pub(super) fn keep_missed(
    node: &Instance,
    lease: &mut GroupLease,
    fences: &Fences,
    nodes: &BTreeMap<PodUid, Listed>,
) {
    let missed = missed_by(node, lease, fences, nodes);
    lease.replicas.names.retain(|pod| !missed.contains(pod));
    lease.replicas.allowed.retain(|uid| nodes.get(uid).is_none_or(|node| !missed.contains(&node.pod)));
}
