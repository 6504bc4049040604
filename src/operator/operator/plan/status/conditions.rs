//! All conditions of a group.

use k8s_openapi::api::core::v1::Node;

use super::{backups, cluster, following, pending, protected, published, writes};
use crate::operator::mistakes;
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::pods;
use crate::operator::plan::observed::set::Set;
use crate::operator::plan::observed::source::{self, Stage};
use crate::operator::plan::rules::access::passwords;
use crate::operator::plan::rules::finding::{Finding, condition};
use crate::operator::plan::rules::instances::spread;
use crate::operator::plan::rules::problem::Problem;
use crate::operator::plan::rules::requests;
use crate::operator::plan::rules::shards::placement::Placement;
use crate::operator::types::RequestState::Refused;
use crate::operator::types::{Condition, RedisGroup, Request};
use crate::types::conditions::{Kind, Reason, Status};

/// Says why the request in an annotation was refused.
pub(super) fn refusal(group: &RedisGroup) -> Option<String> {
    let mut stored = group.status.requests.iter().rev();
    let Request { annotation, value, message, .. } =
        stored.find(|request| request.state == Refused && requests::is_present(group, request))?;
    Some(format!("The request {annotation}={value} is refused. {message}"))
}

/// The status, the reason and the message of the condition `Available`, for a group with one primary.
fn availability(seen: &Observed) -> Finding {
    let (status, reason, message) = match seen.primary_pod().filter(|pod| pods::is_ready(pod)) {
        None => (Status::False, Reason::NoPrimary, "No primary is ready"),
        Some(pod) if seen.servers.is_silent(pods::name(pod)) => {
            (Status::Unknown, Reason::PrimarySilent, "The primary doesn't answer the operator")
        }
        Some(pod) if seen.servers.report(pods::name(pod)).is_some_and(|report| !report.is_primary) => {
            (Status::False, Reason::NoPrimary, "The Service leads to an instance that is not a primary")
        }
        Some(_) => match writes::refusal("The primary", seen) {
            Some(refusal) => return refusal,
            None => (Status::True, Reason::PrimaryReady, "The Service leads to a primary that is ready"),
        },
    };
    (status, reason, message.to_owned())
}

/// Whether Kubernetes has one node besides those that are reserved for its control plane. Nodes that are down count.
fn has_one_node(seen: &Observed) -> bool {
    let is_reserved = |node: &Node| {
        let mut taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
        taints.any(|taint| taint.key == "node-role.kubernetes.io/control-plane")
    };
    seen.nodes.iter().filter(|node| !is_reserved(node)).count() == 1
}

pub(super) fn conditions(
    group: &RedisGroup,
    seen: &Observed,
    sets: &[Set<'_>],
    problem: Option<Problem>,
) -> Vec<Condition> {
    let condition = |kind, status, reason, message: &str| {
        condition(
            &group.metadata,
            &group.status.conditions,
            seen.now,
            kind,
            (status, reason, message.to_owned()),
        )
    };
    let (status, reason, message) = seen
        .cluster
        .as_ref()
        .map_or_else(|| availability(seen), |cluster| cluster::availability(cluster, seen, sets));
    let mut all = vec![condition(Kind::Available, status, reason, &message)];
    // This is added after all steps are decided, because an update or more memory can be the fix.
    let refused_writes = (reason == Reason::WritesRefused).then(|| Problem::passing(reason, message));
    match problem.or(refused_writes) {
        None => all.push(condition(
            Kind::Ready,
            Status::True,
            Reason::Ready,
            "The instances are as the spec describes them",
        )),
        Some(Problem { reason, message, is_stalled }) => {
            let message = mistakes::explain(&group.spec, reason, message);
            all.push(condition(Kind::Ready, Status::False, reason, &message));
            all.push(condition(
                if is_stalled { Kind::Stalled } else { Kind::Reconciling },
                Status::True,
                reason,
                &message,
            ));
        }
    }
    all.extend(
        protected::condition(group, seen)
            .map(|(status, reason, message)| condition(Kind::Protected, status, reason, &message)),
    );
    let of_primaries = || Placement::of(sets).filter(|_| group.is_cluster())?.warning();
    let crowded = sets.iter().find_map(|set| spread::warning(&set.group, &set.seen)).or_else(of_primaries);
    let crowded = crowded
        .map(|(reason, message)| (if has_one_node(seen) { Reason::SingleNode } else { reason }, message));
    all.extend(crowded.map(|(reason, message)| condition(Kind::Spread, Status::False, reason, &message)));
    let emptied = sets.iter().find_map(|set| cluster::emptied(seen.cluster.as_ref()?, set));
    let emptied = emptied.map(|message| (Status::False, Reason::RestartedEmpty, message));
    all.extend(
        passwords::line_feed(group, seen)
            .map(|message| condition(Kind::PasswordClean, Status::False, Reason::LineFeed, &message)),
    );
    let restored = source::progress(group, seen).filter(|progress| progress.stage == Stage::Done);
    all.extend(
        restored.map(|progress| condition(Kind::Restored, Status::True, Reason::Restored, &progress.note)),
    );
    all.extend(
        refusal(group)
            .map(|message| condition(Kind::RequestAccepted, Status::False, Reason::RequestRefused, &message)),
    );
    for (kind, found) in [
        (Kind::DataKept, emptied.or_else(|| backups::not_restored(group, seen))),
        (Kind::PodsPublished, published::condition(group, seen)),
        (Kind::BackedUp, backups::condition(group, seen)),
        (Kind::Following, following::condition(group, seen)),
        (Kind::VolumesGrown, pending::volumes(group, seen)),
        (Kind::TlsApplied, pending::tls(group, seen)),
    ] {
        all.extend(found.map(|(status, reason, message)| condition(kind, status, reason, &message)));
    }
    all.extend(pending::hazards(group, seen));
    all
}
