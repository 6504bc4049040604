//! The fleet, which all groups of a namespace share.
//!
//! One of the groups, its keeper, writes it. The others only read its password.

use std::sync::Arc;

use super::objects;
use super::problem::Problem;
use super::step::Step;
use crate::kubernetes::ObjectId;
use crate::operator::plan::observed::ids::id;
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::{owners, secrets};
use crate::operator::plan::rules::instances::{recovery, spread};
use crate::operator::render::GROUP_LABEL;
use crate::operator::render::fleet::{self, NAME, PASSWORD, SECRET};
use crate::operator::render::outside::FLEET_OUTSIDE;
use crate::operator::settings::Settings;
use crate::operator::types::RedisGroup;
use crate::types::conditions::Reason;

/// The keeper among the groups of a namespace, which are sorted by uid.
pub(in crate::operator) fn keeper(groups: &[Arc<RedisGroup>]) -> Option<&RedisGroup> {
    groups.iter().map(Arc::as_ref).find(|group| !group.spec.paused && !group.is_cluster())
}

/// Whether this change of a group needs a plan of the keeper.
pub(in crate::operator) fn changes_fleet(before: &RedisGroup, after: &RedisGroup) -> bool {
    let effect = |group: &RedisGroup| {
        let objects = fleet::objects("", &[Arc::new(group.clone())], &Settings::default(), "");
        (group.spec.paused, group.metadata.deletion_timestamp.is_some(), objects)
    };
    effect(before) != effect(after)
}

pub(in crate::operator) fn is_keeper(group: &RedisGroup, groups: &[Arc<RedisGroup>]) -> bool {
    keeper(groups).is_some_and(|keeper| keeper.uid() == group.uid())
}

/// The next writes for the fleet, and the password by which it logs in after them.
pub(in crate::operator) fn plan(
    group: &RedisGroup,
    seen: &Observed,
    settings: &Settings,
) -> Result<(Vec<Step>, String), Problem> {
    if group.is_cluster() {
        let own = secrets::replication_password(group, seen);
        return Ok((Vec::new(), own.unwrap_or_else(|| seen.new_passwords.fleet.clone())));
    }
    // A fleet that the operator didn't create is used, but not changed.
    let is_own = seen.objects.get(&id(group, "apps/v1", "StatefulSet", NAME)).is_none_or(owners::is_managed);
    let password = secrets::fleet_password(group, seen);
    if password.is_none() && (!is_own || seen.secret(group, SECRET).is_some()) {
        return Err(without_password());
    }
    if !is_own || !is_keeper(group, &seen.groups) {
        let keeper = keeper(&seen.groups).map_or("", RedisGroup::name);
        let message = format!(
            "The vedettes are created first. If this takes long, see 'kubectl describe rdg/{keeper}'"
        );
        return password
            .map(|password| (Vec::new(), password))
            .ok_or_else(|| Problem::passing(Reason::Applying, message));
    }
    let password = password.unwrap_or_else(|| seen.new_passwords.fleet.clone());
    let wanted = fleet::objects(group.namespace(), &seen.groups, settings, &password);
    objects::name_taken(&wanted, seen, owners::is_managed)?;
    let unused = outside_ids(group)
        .into_iter()
        .filter(|id| wanted.iter().all(|wanted| ObjectId::of(&wanted.object) != *id));
    // A group may have this name.
    let is_shared = |id: &ObjectId| {
        seen.objects.get(id).is_some_and(|object| object["metadata"]["labels"][GROUP_LABEL].is_null())
    };
    let mut steps: Vec<Step> =
        unused.filter(is_shared).filter_map(|id| objects::deletion(group, seen, id)).collect();
    steps.extend(wanted.into_iter().flat_map(|wanted| objects::writes(wanted, seen)));
    steps.extend(recovery::of_members(group, seen));
    if steps.is_empty() {
        steps = spread::of_members(group, seen);
    }
    Ok((steps, password))
}

/// The objects that open the fleet to clients outside Kubernetes, while a group has `spec.service.perInstance`.
pub(in crate::operator) fn outside_ids(group: &RedisGroup) -> [ObjectId; 2] {
    [("v1", "Service"), ("networking.k8s.io/v1", "NetworkPolicy")]
        .map(|(version, kind)| id(group, version, kind, FLEET_OUTSIDE))
}

fn without_password() -> Problem {
    let message = format!(
        "The fleet of this namespace has no password for the instances. Set the key '{PASSWORD}' of the Secret \
         '{SECRET}', and add the line 'vedette auth-pass-file * /etc/vedette-auth/{PASSWORD}' to the fleet's sentinel.conf"
    );
    Problem::stalled(Reason::FleetWithoutPassword, message)
}
