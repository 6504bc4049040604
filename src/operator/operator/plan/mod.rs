//! Decides what to write next: a pure function from the RedisGroup, the objects that exist and the servers' replies.
//!
//! A plan never depends on what an earlier one did. So the operator can exit after any write, and the next operator
//! continues.

mod adoption;
mod backups;
mod causes;
mod certificates;
mod cluster_status;
mod contact;
mod data;
mod fleet;
mod follower;
mod formats;
mod group;
mod instances;
mod jobs;
mod live;
mod model;
mod moving;
mod objects;
mod outside;
mod ownership;
mod passwords;
mod pods;
mod point;
mod primaries;
mod publishing;
mod records;
mod recovery;
mod requests;
mod rivals;
mod servers;
mod set;
mod shards;
mod source;
mod spread;
mod status;
mod strict;
#[cfg(test)]
mod tests;
mod volumes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(super) use self::adoption::adopted;
pub(super) use self::backups::{BACKED_UP, cron_job_id};
pub(super) use self::certificates::Certificates;
pub(super) use self::contact::{Contact, Server, contact};
pub(super) use self::fleet::{changes_fleet, keeper};
pub(super) use self::follower::{FOLLOWING, address as follower_address, ids as follower_ids};
use self::group::Outcome;
use self::instances::{Instances, Next, Waiting};
pub(super) use self::jobs::{ended, pods_of};
pub(super) use self::live::{Inquiry, inquiries};
use self::model::Problem;
pub(super) use self::model::{NewPasswords, Observed, Plan, Step, id};
pub(super) use self::objects::is_managed;
pub(super) use self::pods::FOR_SWITCHOVER;
pub(super) use self::publishing::{
    Fields, Obstacle, PUBLISHED, Publication, further_fields, own_fields, publication,
};
pub(super) use self::requests::GENERATED_FOR;
pub(super) use self::rivals::other_operator;
pub(super) use self::servers::{Answer, Command, Failure, Report};
use self::set::Set;
pub(super) use self::shards::number as shard_of;
pub(crate) use self::source::RESTORED;
pub(super) use self::spread::{TRIED, is_ready as is_ready_node};
pub(super) use self::strict::PROTECTED;
use super::render::{self, Inputs, Password};
use super::settings::Settings;
use super::types::{GroupStatus, RedisGroup};
use crate::kubernetes::ObjectId;

/// How often a running backup is looked at. No watch reports that its Pod is refused or late.
const JOB_INTERVAL: Duration = Duration::from_secs(10);

/// The objects that the plan of a group depends on. `groups` are those of its namespace.
pub(super) fn ids(group: &RedisGroup, groups: &[Arc<RedisGroup>]) -> Vec<ObjectId> {
    let mut inputs = Inputs::default();
    inputs.passwords.users = vec![Password::default(); group.spec.users.len()];
    let mut shared = render::fleet::objects(group.namespace(), &[], &inputs.settings, "");
    let is_keeper = fleet::is_keeper(group, groups);
    shared.retain(|wanted| {
        let is_read = wanted.object["kind"] == "StatefulSet" || wanted.object["kind"] == "Secret";
        is_keeper || is_read && !group.is_cluster()
    });
    let mut own = render::objects(group, &inputs);
    own.extend((!group.is_cluster()).then(|| render::set_objects(group, &inputs)).into_iter().flatten());
    let for_outside = is_keeper.then(|| fleet::outside_ids(group)).into_iter().flatten();
    let lease = (!group.is_cluster()).then(|| model::lease_id(group));
    let named = group.named_secrets().into_iter().map(|name| id(group, "v1", "Secret", &name));
    let created = shared.iter().chain(&own).map(|wanted| ObjectId::of(&wanted.object));
    created.chain(for_outside).chain(named).chain(lease).collect()
}

/// The objects whose names follow from the Pods and the ConfigMap.
pub(super) fn further_ids(group: &RedisGroup, seen: &Observed) -> Vec<ObjectId> {
    [shards::ids(group, seen), outside::ids(group, seen)].concat()
}

/// Adds the state of a Redis Cluster to what its servers have replied.
pub(super) fn survey(group: &RedisGroup, seen: &mut Observed) {
    seen.cluster = shards::survey(group, seen).map(Arc::new);
}

/// Takes back the changes of the spec for which the Pods, the fleet or the clients aren't prepared yet.
pub(super) fn postpone(group: &mut RedisGroup, seen: &Observed) {
    objects::keep_replica_address(group, seen);
    certificates::keep_plain_port(group, &seen.pods);
    certificates::postpone_requirement(group, seen);
}

/// Decides the commands for the servers, by the names of their Pods. They are sent before [`plan`] is called, and their
/// errors are added to `seen`: only a server can tell whether it accepts a setting.
pub(super) fn commands(group: &RedisGroup, seen: &Observed) -> BTreeMap<String, Vec<Command>> {
    let sets = if rivals::problem(seen).is_some() { Vec::new() } else { Set::all(group, seen) };
    sets.iter().flat_map(|set| live::commands(&set.group, &set.seen)).collect()
}

/// Decides the next writes for a group.
pub(super) fn plan(group: &RedisGroup, seen: &Observed, settings: &Settings) -> Plan {
    let all = Set::all(group, seen);
    // The shards beyond these are being deleted.
    let sets = all.get(..shards::kept(group, seen)).filter(|_| group.is_cluster()).unwrap_or(&all);
    let instances: Vec<Instances> = sets.iter().map(Set::instances).collect();
    let mut next: Vec<Next> = match &seen.cluster {
        Some(cluster) => shards::next(cluster, sets, &instances),
        None => {
            let next = |own| source::next(group, seen, own).unwrap_or_else(|| strict::next(group, seen, own));
            instances.iter().map(next).collect()
        }
    };
    let count = |(next, instances): (&Next, &Instances)| {
        if let Next::Scale(count) = next { *count } else { instances.replicas }
    };
    let counted: Vec<(&Set<'_>, i32)> = sets.iter().zip(next.iter().zip(&instances).map(count)).collect();
    let rival = rivals::problem(seen);
    let cluster_commands = if rival.is_some() { Vec::new() } else { shards::commands(group, seen) };
    // A Pod that keeps the mark of a switchover is never promoted, so neither a pause nor a problem holds this back.
    let releases = if rival.is_some() { Vec::new() } else { requests::releases(group, seen) };
    let Outcome { mut steps, problem, frees_instances, again } = rival
        .map_or_else(|| plan_objects(group, seen, settings, &counted), Err)
        .unwrap_or_else(Outcome::from);
    steps.splice(..0, releases);
    if frees_instances && steps.is_empty() {
        steps.extend(requests::new_password(group, seen));
        steps.extend(set::steps_of_all(seen, sets, &next));
    }
    if !steps.is_empty() && next.iter().all(|next| *next == Next::Rest) {
        next.fill(Next::Wait(Waiting::Controller));
    }
    let of_sets = sets
        .iter()
        .zip(&next)
        .filter_map(|(set, next)| set::due_in(&set.seen, *next))
        .filter(|_| frees_instances);
    let of_cluster =
        seen.cluster.as_ref().map(|cluster| shards::due_in(cluster, !cluster_commands.is_empty()));
    let of_backups = seen.backups.need_polling().then_some(JOB_INTERVAL);
    let requests = requests::entries(group, seen, &all);
    let of_requests = (requests != group.status.requests).then_some(requests::FOLLOW_UP);
    let others = [
        again,
        of_cluster,
        of_backups,
        of_requests,
        strict::due_in(group, seen),
        follower::due_in(group, seen),
    ];
    let again = of_sets.chain(others.into_iter().flatten()).min();
    let of_instances =
        sets.iter().zip(&instances).zip(&next).map(|((set, instances), next)| (set, instances, *next));
    let problem = status::first_problem(group, seen, problem, &of_instances.collect::<Vec<_>>());
    let problem = requests::explain(group, &requests, problem);
    let status = status::status(group, seen, &all, problem, requests);
    let backup_steps =
        [backups::steps(group, seen, settings), follower::steps(group, seen, settings)].concat();
    Plan { steps, backup_steps, cluster_commands, status, again }
}

/// The writes for the fleet, and then those for the group's own objects.
fn plan_objects(
    group: &RedisGroup,
    seen: &Observed,
    settings: &Settings,
    sets: &[(&Set<'_>, i32)],
) -> Result<Outcome, Problem> {
    if group.spec.paused {
        return Err(Problem::passing(
            "Paused",
            "The operator changes nothing until spec.paused is false".to_owned(),
        ));
    }
    let predecessor = match objects::predecessor(group, seen) {
        // The fleet is being deleted with it.
        Some(problem) if seen.groups.iter().filter(|other| !other.is_cluster()).count() == 1 => {
            return Err(problem);
        }
        other => other,
    };
    let (mut steps, password) = fleet::plan(group, seen, settings)?;
    let own = predecessor.map_or_else(|| group::plan(group, seen, settings, &password, sets), Err);
    let own = own.unwrap_or_else(Outcome::from);
    steps.extend(own.steps);
    Ok(Outcome { steps, ..own })
}

/// The status after the API server refused a step. `why` names the object and the field.
pub(super) fn refused(
    group: &RedisGroup,
    seen: &Observed,
    status: GroupStatus,
    step: &Step,
    why: &str,
) -> GroupStatus {
    let problem = if is_certificate(step) {
        let advice = "Install cert-manager, or name a Secret by spec.tls.secretName";
        Problem::stalled(
            "CertificateRefused",
            format!("No certificate can be requested from cert-manager: {why}. {advice}"),
        )
    } else if has_two_budgets(why) {
        let message = format!(
            "No Pod can be evicted: {why}. Delete your own PodDisruptionBudget for these Pods; 'kubectl get pdb' lists them"
        );
        Problem::stalled("TwoDisruptionBudgets", message)
    } else {
        Problem::stalled("WriteRefused", format!("The API server refuses a write of the operator: {why}"))
    };
    with_problem(group, seen, status, problem)
}

/// The status after a server has refused a key that moves to it, because its memory is full. `None` for other errors.
pub(super) fn out_of_memory(
    group: &RedisGroup,
    seen: &Observed,
    status: &GroupStatus,
    error: &str,
) -> Option<GroupStatus> {
    let message = format!(
        "A slot is half moved, and its target is full: {error}. No Pod is replaced until it has moved. Delete keys there, or \
         raise maxmemory in spec.config, which takes effect at once"
    );
    error
        .contains("OOM ")
        .then(|| with_problem(group, seen, status.clone(), Problem::stalled("NotEnoughMemory", message)))
}

fn with_problem(group: &RedisGroup, seen: &Observed, status: GroupStatus, problem: Problem) -> GroupStatus {
    let mut conditions = status::conditions(group, seen, &Set::all(group, seen), Some(problem));
    // A refusal for a backup stays.
    for kind in [BACKED_UP, FOLLOWING] {
        conditions.retain(|condition| condition.kind != kind);
        conditions.extend(status.condition(kind).cloned());
    }
    GroupStatus { conditions, ..status }
}

/// Changes the status after the API server refused one of [`Plan::backup_steps`].
pub(super) fn backup_refused(
    group: &RedisGroup,
    seen: &Observed,
    status: &mut GroupStatus,
    step: &Step,
    why: &str,
) {
    let (kind, (reason, message)) = if follower::has_step(group, step) {
        (FOLLOWING, ("WriteRefused", format!("The API server refuses a write for the follower: {why}")))
    } else {
        (BACKED_UP, backups::refusal(step, why))
    };
    let words = [kind, "False", reason, &message];
    status.conditions.retain(|condition| condition.kind != kind);
    status.conditions.push(status::condition(&group.metadata, &group.status.conditions, seen.now, words));
}

/// Whether a step requests a certificate, whose kind may be unknown to the API server.
pub(super) fn is_certificate(step: &Step) -> bool {
    matches!(step, Step::Apply(object) if object["kind"] == "Certificate")
}

/// Whether this error of an eviction says that two PodDisruptionBudgets select the Pod.
pub(super) fn has_two_budgets(error: &str) -> bool {
    error.contains("more than one PodDisruptionBudget")
}
