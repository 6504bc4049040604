//! Takes over the StatefulSet of `spec.source`.
//!
//! Until the user sets `vedette.dev/cutover`, the vedettes only observe the group, and the user's objects stay
//! unchanged. Then the vedettes record the primary, and the StatefulSet is replaced by the operator's. Its Pods
//! stay, and get one rolling update. If the annotation is removed, the operator stops changing the instances.

use k8s_openapi::api::core::v1::Container;

use crate::operator::plan::observed::ids::id;
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::{data, set};
use crate::operator::plan::rules::instances::{growth, safety};
use crate::operator::plan::rules::live;
use crate::operator::plan::rules::problem::Problem;
use crate::operator::plan::rules::step::Step;
use crate::operator::render::{self, ADOPTED};
use crate::operator::types::{Adopted, PLAIN_PORT, RedisGroup};
use crate::types::conditions::Reason;

/// What the takeover needs next.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::operator) enum Takeover {
    /// Nothing: the instances are the operator's.
    Done,
    /// The user or the vedettes must do something first.
    Wait(Problem),
    /// The user's StatefulSet must be deleted, without its Pods.
    Replace(Step),
}

/// What the group keeps of its former StatefulSet. The ConfigMap records it, because that StatefulSet is deleted.
pub(in crate::operator) fn adopted(group: &RedisGroup, seen: &Observed) -> Option<Adopted> {
    group.source_set()?;
    let existing =
        || seen.objects.get(&id(group, "apps/v1", "StatefulSet", group.set_name())).map(Adopted::from_set);
    let recorded = || serde_json::from_str(seen.recorded(group, ADOPTED)?).ok();
    set::theirs(group, seen).and_then(|_| existing()).or_else(recorded).or_else(existing)
}

/// The image of the server in the StatefulSet of `spec.source`. Another product or version may not read its data.
pub(in crate::operator) fn source_image<'s>(group: &RedisGroup, seen: &'s Observed) -> Option<&'s str> {
    let containers = &set::theirs(group, seen)?.spec.as_ref()?.template.spec.as_ref()?.containers;
    let is_known = |name: &str| ["redis", "valkey"].contains(&name);
    // Sentinels, exporters and proxies run beside it. The first of the best matches counts.
    let signs = |container: &&Container| {
        let has_port =
            container.ports.iter().flatten().any(|port| port.container_port == i32::from(PLAIN_PORT));
        let mut parts = container.image.iter().flat_map(|image| image.split(['/', ':', '@']));
        (has_port, is_known(&container.name), parts.any(is_known))
    };
    containers.iter().rev().max_by_key(signs)?.image.as_deref()
}

/// Refuses a group without `spec.source` whose volumes are those of a StatefulSet that it took over: it would get new,
/// empty ones.
pub(in crate::operator) fn check_source(group: &RedisGroup, seen: &Observed) -> Result<(), Problem> {
    if group.source_set().is_some() || seen.set.is_some() || seen.recorded(group, ADOPTED).is_none() {
        return Ok(());
    }
    let message = "An earlier RedisGroup of this name took over a StatefulSet, whose volumes have the data. Create the group \
                   again with its spec.source, or delete those claims to start empty";
    Err(Problem::stalled(Reason::SourceUnsuitable, message.to_owned()))
}

/// The directives and users of the running servers that the group lacks.
pub(in crate::operator) fn left_behind(group: &RedisGroup, seen: &Observed) -> Vec<String> {
    let Some(report) = data::primary(seen).or_else(|| Some(seen.servers.reports().next()?.1)) else {
        return Vec::new();
    };
    let own = render::settings(&group.spec);
    let directives = live::COMPARED.iter().filter_map(|(name, usual)| {
        let value = report.setting(name).filter(|value| value != usual)?;
        own.get(*name).is_none_or(|own| own == usual).then(|| format!("'{name}: {value}'"))
    });
    let is_kept = |name: &&str| {
        *name == "default"
            || name.starts_with("vedette")
            || group.spec.users.iter().any(|user| user.name == *name)
    };
    let users = report.users.iter().filter_map(|line| line.split(' ').nth(1)).filter(|name| !is_kept(name));
    directives.chain(users.map(|name| format!("the user '{name}'"))).collect()
}

/// Decides what the takeover needs next.
pub(in crate::operator) fn takeover(group: &RedisGroup, seen: &Observed) -> Takeover {
    let Some(source) = group.source_set() else { return Takeover::Done };
    let (name, set_name) = (group.name(), &source.name);
    let problem = |reason, message| Takeover::Wait(Problem { reason, message, is_stalled: false });
    let invalid =
        |message| Takeover::Wait(Problem { reason: Reason::SourceUnsuitable, message, is_stalled: true });
    let Some(adopted) = &group.adopted else {
        return invalid(format!("The StatefulSet '{set_name}' of spec.source doesn't exist"));
    };
    let theirs = set::theirs(group, seen);
    if theirs.is_some() {
        if adopted.selector.is_empty() {
            return invalid(format!(
                "The StatefulSet '{set_name}' of spec.source selects its Pods without matchLabels"
            ));
        }
        if adopted.claim.is_some() != group.spec.storage.is_some() {
            let (has, do_what) =
                if adopted.claim.is_some() { ("has volumes", "with") } else { ("has no volumes", "without") };
            return invalid(format!(
                "The StatefulSet '{set_name}' of spec.source {has}: create the RedisGroup again {do_what} spec.storage"
            ));
        }
        if group.spec.tls.is_some() {
            return invalid(
                "spec.tls can only be added after the instances of spec.source are taken over".to_owned(),
            );
        }
        if let Some(problem) = live::unreachable(group, seen) {
            return Takeover::Wait(problem);
        }
    }
    if !group.may_change() && seen.set.is_none() {
        let message = format!(
            "The StatefulSet '{set_name}' doesn't exist. To start its instances from their volumes, run 'kubectl annotate \
             redisgroup {name} vedette.dev/cutover=yes'"
        );
        return Takeover::Wait(Problem::stalled(Reason::WaitingForCutover, message));
    }
    if !group.may_change() {
        let left = left_behind(group, seen).join(", ");
        let warning = if left.is_empty() {
            left
        } else {
            format!(". The takeover drops what spec.config and spec.users lack: {left}")
        };
        return problem(
            Reason::WaitingForCutover,
            format!(
                "The vedettes observe the instances of '{set_name}', and nothing changes. To take them over, first remove \
                 the group from its Sentinels, if it has any, and then run \
                 'kubectl annotate redisgroup {name} vedette.dev/cutover=yes'{warning}"
            ),
        );
    }
    let Some(theirs) = theirs else { return Takeover::Done };
    if !data::has_recorded_primary(seen) || data::primary(seen).is_none() {
        return problem(
            Reason::WaitingForPrimary,
            format!(
                "The vedettes have not taken over the group yet. They wait while a Sentinel monitors it. If this takes \
                 long, see 'kubectl describe service {name}'"
            ),
        );
    }
    // From now on a Pod that ends is replaced by one that loads the append-only file.
    safety::conversion(group, seen)
        .map_or_else(|| Takeover::Replace(growth::replacement(group, theirs)), Takeover::Wait)
}
