//! Decides what to write next: a pure function from the RedisGroup, the objects that exist and the servers' replies.
//!
//! A plan never depends on what an earlier one did. So the operator can exit after any write, and the next operator
//! continues.
//!
//! `observed` has the facts, `rules` decides steps and problems, and `status` words the result. Each imports only those
//! before it.

mod observed;
mod rules;
mod status;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(super) use self::observed::data::saves;
pub(super) use self::observed::forwarders::ids as forwarder_ids;
pub(super) use self::observed::ids::id;
pub(super) use self::observed::jobs::{ended, pods_of};
pub(super) use self::observed::model::{ForResize, NewPasswords, Observed, Obstacle};
pub(super) use self::observed::nodes::{KILL_SECONDS, is_ready as is_ready_node};
pub(super) use self::observed::owners::{is_managed, shard_of};
pub(super) use self::observed::pods::{FOR_SWITCHOVER, REVISION, SERVER};
pub(super) use self::observed::servers::{Answer, Command, Failure, Report};
use self::observed::set::Set;
pub(super) use self::observed::sizes::{Attempt, RESIZE, ResizeReply, old_revisions};
pub(super) use self::observed::start::add_own_source;
use self::observed::{ids, shards};
pub(super) use self::rules::access::certificates::Certificates;
use self::rules::access::{certificates, fleet_login, outside};
pub(super) use self::rules::autoscale::{after_refused_growth, apply_size};
pub(super) use self::rules::backups::follower::{address as follower_address, ids as follower_ids};
pub(crate) use self::rules::backups::rollback::refusal as rollback_refusal;
pub(super) use self::rules::backups::schedule::cron_job_id;
use self::rules::backups::{follower, schedule, stream, tasks};
pub(super) use self::rules::contact::{Contact, Server, contact};
pub(super) use self::rules::fleet::{changes_fleet, keeper};
use self::rules::group::{self, Outcome};
pub(super) use self::rules::instances::culprits::lacks_volume;
pub(super) use self::rules::instances::evictions::may_be_evicted;
pub(super) use self::rules::instances::faults::may_hang;
use self::rules::instances::order::{Instances, Next, Waiting};
pub(super) use self::rules::instances::spread::TRIED;
use self::rules::instances::{drains, growth, maxmemory, resize, rollout, strict};
pub(super) use self::rules::live::{Inquiry, inquiries};
use self::rules::problem::Problem;
pub(super) use self::rules::publishing::{Fields, Publication, further_fields, own_fields, publication};
pub(super) use self::rules::requests::GENERATED_FOR;
pub(crate) use self::rules::requests::{password_refusal, switchover_refusal};
pub(super) use self::rules::rivals::other_operator;
pub(super) use self::rules::shards::placement::MOVED_FOR;
use self::rules::shards::placement::Placement;
use self::rules::shards::{survey, turns};
pub(super) use self::rules::source::adoption::adopted;
use self::rules::source::restore;
pub(super) use self::rules::step::Step;
use self::rules::{autoscale, fleet, forwarder, live, objects, precautions, requests, rivals};
pub(super) use self::status::forwarding::forwarder_refused;
pub(super) use self::status::refusals::{
    backup_refused, has_two_budgets, is_certificate, out_of_memory, refused,
};
use self::status::{fields, following, forwarding, ready, size};
use super::render::{self, Inputs, Password};
use super::scaling::{self, Situation};
use super::settings::Settings;
use super::types::{GroupStatus, RedisGroup};
use crate::kubernetes::ObjectId;
use crate::redis_cluster;
use crate::types::conditions::Reason;

/// How often a running backup is looked at. No watch reports that its Pod is refused or late.
const JOB_INTERVAL: Duration = Duration::from_secs(10);
/// How often a growing volume is looked at. Claims aren't watched.
const GROWTH_INTERVAL: Duration = Duration::from_secs(30);

/// The next writes, in this order, and the status.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::operator) struct Plan {
    pub(in crate::operator) steps: Vec<Step>,
    /// The writes for backups. Neither kind of steps waits for the other.
    pub(in crate::operator) backup_steps: Vec<Step>,
    /// The writes for the forwarders. They wait for no other steps either.
    pub(in crate::operator) forwarder_steps: Vec<Step>,
    /// The commands that form, repair or change a Redis Cluster. They wait for no write.
    pub(in crate::operator) cluster_commands: Vec<redis_cluster::Command>,
    pub(in crate::operator) status: GroupStatus,
    /// When the group must be reconciled again, even if nothing changes.
    pub(in crate::operator) again: Option<Duration>,
    /// What the next samples of the load are judged by.
    pub(in crate::operator) situation: Option<Situation>,
}

/// The objects that the plan of a group depends on. `groups` are those of its namespace.
pub(super) fn ids(group: &RedisGroup, groups: &[Arc<RedisGroup>]) -> Vec<ObjectId> {
    let mut inputs = Inputs::default();
    inputs.passwords.users = vec![Password::default(); group.spec.users.len()];
    let mut shared = render::fleet::objects(group.namespace(), &[], &inputs.settings, [""; 2]);
    let is_keeper = fleet::is_keeper(group, groups);
    shared.retain(|wanted| {
        let is_read = wanted.object["kind"] == "StatefulSet" || wanted.object["kind"] == "Secret";
        is_keeper || is_read && !group.is_cluster()
    });
    let mut own = render::objects(group, &inputs);
    own.extend((!group.is_cluster()).then(|| render::set_objects(group, &inputs)).into_iter().flatten());
    let for_outside = is_keeper.then(|| fleet::outside_ids(group)).into_iter().flatten();
    let lease = (!group.is_cluster()).then(|| ids::lease_id(group));
    let named = group.named_secrets().into_iter().map(|name| id(group, "v1", "Secret", &name));
    let created = shared.iter().chain(&own).map(|wanted| ObjectId::of(&wanted.object));
    created.chain(for_outside).chain(named).chain(lease).collect()
}

/// The objects whose names follow from the Pods and the ConfigMap.
pub(super) fn further_ids(group: &RedisGroup, seen: &Observed) -> Vec<ObjectId> {
    [shards::ids(group, seen), outside::ids(group, seen), certificates::ids(group, seen)].concat()
}

/// Adds the state of a Redis Cluster to what its servers have replied.
pub(super) fn survey(group: &RedisGroup, seen: &mut Observed) {
    seen.cluster = survey::survey(group, seen).map(Arc::new);
}

/// Takes back the changes of the spec for which the Pods, the fleet or the clients aren't prepared yet, and those that
/// can't work.
pub(super) fn postpone(group: &mut RedisGroup, seen: &mut Observed) {
    precautions::postpone(group, seen);
    certificates::postpone_unusable(group, seen);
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
    let instances: Vec<Instances> = sets.iter().map(rollout::instances).collect();
    let mut next: Vec<Next> = match &seen.cluster {
        Some(cluster) => turns::next(cluster, sets, &instances),
        None => {
            let next =
                |own| restore::next(group, seen, own).unwrap_or_else(|| strict::next(group, seen, own));
            instances.iter().map(next).collect()
        }
    };
    sets.iter().zip(&mut next).for_each(|(set, next)| resize::adjust(set, next));
    let count = |(next, instances): (&Next, &Instances)| {
        if let Next::Scale(count) = next { *count } else { instances.replicas }
    };
    let counted: Vec<(&Set<'_>, i32)> = sets.iter().zip(next.iter().zip(&instances).map(count)).collect();
    let rival = rivals::problem(seen);
    let mut cluster_commands = if rival.is_some() { Vec::new() } else { turns::commands(group, seen) };
    // No switchover leads to a Pod that keeps the mark of the last one, so neither a pause nor a problem holds this back.
    let releases = if rival.is_some() { Vec::new() } else { requests::releases(group, seen) };
    let request =
        if rival.is_some() { Vec::new() } else { group::certificate_request(group, seen, settings) };
    let Outcome { mut steps, problem, frees_instances, again } = rival
        .map_or_else(|| plan_objects(group, seen, settings, &counted), Err)
        .unwrap_or_else(Outcome::from);
    steps.splice(..0, releases);
    if frees_instances && steps.is_empty() {
        steps.extend(requests::new_password(group, seen));
        steps.extend(resize::steps(sets));
        steps.extend(rollout::steps_of_all(seen, sets, &next));
        if steps.is_empty() && group.is_cluster() && rollout::is_at_rest(seen, &next) {
            steps.extend(Placement::of(sets).iter().flat_map(Placement::steps));
        }
    }
    steps.extend(request);
    if resize::has_priority(seen, &steps) || turns::keeps_shards(group, seen, problem.as_ref()) {
        cluster_commands.retain(|command| !turns::moves_slots(command));
    }
    if !steps.is_empty() && next.iter().all(|next| *next == Next::Rest) {
        next.fill(Next::Wait(Waiting::Controller));
    }
    // The group is ready without them.
    if frees_instances && steps.is_empty() {
        steps = drains::annotations(group, seen);
    }
    let of_sets = sets
        .iter()
        .zip(&next)
        .flat_map(|(set, next)| {
            [rollout::due_in(&set.seen, *next), resize::due_in(set), maxmemory::due_in(set)]
        })
        .flatten()
        .filter(|_| frees_instances);
    let of_cluster =
        seen.cluster.as_ref().map(|cluster| turns::due_in(cluster, !cluster_commands.is_empty()));
    let of_backups = seen.backups.need_polling().then_some(JOB_INTERVAL);
    let requests = requests::entries(group, seen, &all);
    let of_requests = (requests != group.status.requests).then_some(requests::FOLLOW_UP);
    let others = [
        again,
        of_cluster,
        of_backups,
        of_requests,
        growth::small_volume(group, seen).map(|_| GROWTH_INTERVAL),
        fleet_login::added_during_pause(group, seen).map(|_| fleet_login::INTERVAL),
        strict::due_in(group, seen),
        following::due_in(group, seen),
    ];
    let again = of_sets.chain(others.into_iter().flatten()).min();
    let of_instances =
        sets.iter().zip(&instances).zip(&next).map(|((set, instances), next)| (set, instances, *next));
    let problem = ready::first_problem(group, seen, problem, &of_instances.collect::<Vec<_>>());
    let problem = ready::explain(group, &requests, problem);
    let situation = autoscale::situation(group, seen, sets, problem.is_none());
    let decision = situation.as_ref().map(|own| scaling::decide(own, &seen.load, seen.now));
    // The other steps may be meant for the old size.
    let steps =
        decision.as_ref().and_then(|own| autoscale::step(group, seen, own)).map_or(steps, |step| vec![step]);
    let mut status = fields::status(group, seen, &all, problem, requests);
    status.conditions.extend(size::condition(group, seen, decision));
    let mut backup_steps =
        [schedule::steps, follower::steps, tasks::steps].map(|steps| steps(group, seen, settings)).concat();
    backup_steps.extend(stream::step(group, seen, status.restorable.as_ref()));
    let forwarder_steps = forwarder::steps(group, seen, settings);
    status.conditions.extend(forwarding::condition(group, seen, !forwarder_steps.is_empty()));
    Plan { steps, backup_steps, forwarder_steps, cluster_commands, status, again, situation }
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
            Reason::Paused,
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
    let (mut steps, login) = fleet::plan(group, seen, settings)?;
    let own = predecessor.map_or_else(|| group::plan(group, seen, settings, &login, sets), Err);
    let own = own.unwrap_or_else(Outcome::from);
    steps.extend(own.steps);
    Ok(Outcome { steps, ..own })
}
