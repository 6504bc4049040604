//! What the operator does after a change of a RedisGroup, in words, for the person who is about to make it.
//!
//! Only the object is known here. Where the outcome depends on the servers, the sentence says so.

mod access;
mod continuous;
mod forwarder;
mod sizes;

use std::cmp::Ordering;

use serde::Serialize;

pub(crate) use self::continuous::of_rollback;
use super::plan::saves;
use super::render::{self, MAXMEMORY, directives};
use super::scaling::sized;
use super::types::{ALLOW_EVICTION, Delete, GroupSpec, Instance, PrimaryUpdate, RedisGroup};
use crate::files::value::memory;
use crate::types::conditions::{Kind, Reason, Status};
use crate::types::explanation::{self, Tone};

/// One consequence of a change
#[derive(Debug, PartialEq, Eq, Serialize, utoipa::ToSchema)]
pub(crate) struct Effect {
    pub(crate) text: String,
    /// `failure`: data are lost, or clients lose their access.
    pub(crate) tone: Tone,
}

pub(crate) fn plain(text: impl Into<String>) -> Effect {
    Effect { text: text.into(), tone: Tone::Plain }
}

pub(crate) fn warning(text: impl Into<String>) -> Effect {
    Effect { text: text.into(), tone: Tone::Warning }
}

fn loss(text: impl Into<String>) -> Effect {
    Effect { text: text.into(), tone: Tone::Failure }
}

/// The numbers of a spec are signed, and never below 0.
fn counted(count: i32, word: &str) -> String {
    explanation::counted(count.unsigned_abs().into(), word)
}

fn shards(spec: &GroupSpec) -> i32 {
    spec.shards.unwrap_or(1)
}

/// What a group with this spec doesn't survive.
fn weakness(spec: &GroupSpec) -> Option<Effect> {
    match (spec.replicas, saves(spec, None)) {
        (1, false) => {
            Some(warning("There is no replica and no saved file: the data are lost when an instance stops."))
        }
        (1, true) => Some(warning("There is no replica: clients wait while an instance restarts.")),
        (2.., false) => Some(plain(
            "The data are in memory only. They are lost if a primary and all its replicas stop at once.",
        )),
        _ => None,
    }
}

pub(crate) fn of_creation(spec: &GroupSpec) -> Vec<Effect> {
    let instances = counted(spec.replicas * shards(spec), "instance");
    let mut all = vec![plain(match spec.shards {
        Some(count) => format!(
            "A Redis Cluster with {count} shards and {instances} is created. Its clients must support Redis Cluster."
        ),
        None => format!("A group with {instances} is created."),
    })];
    let is_filled = spec.source.as_ref().is_some_and(|source| source.stateful_set.name.is_empty());
    all.extend(spec.storage.as_ref().map(|storage| {
        let size = &storage.size.0;
        if is_filled {
            return warning(format!(
                "Each instance gets a volume of {size}. Don't use the name of an earlier group that has left volumes. If they were \
                 filled from the same source, the group continues with their data and copies nothing. Otherwise it waits until you delete them."
            ));
        }
        plain(format!("Each instance gets a volume of {size}. If an earlier group with this name has left volumes, their data are used."))
    }));
    if is_filled && spec.replicas == 1 && saves(spec, None) {
        all.push(warning(
            "Each instance restarts once after it has loaded the data. Wait until the group is ready.",
        ));
    }
    all.extend(weakness(spec));
    all.extend(sizes::of_eviction(&GroupSpec::default(), spec));
    all.extend(sizes::of_autoscale(&GroupSpec::default(), spec));
    all.extend(continuous::of_edit(&GroupSpec::default(), spec));
    all.extend(of_strict_mode(0, spec.failover.strict_replicas));
    all.extend(forwarder::of_edit(&GroupSpec::default(), spec));
    all.extend(access::of_open_users(&GroupSpec::default(), spec));
    if let Some(source) = &spec.source {
        all.extend(source.backup.as_ref().map(|name| {
            plain(format!("It starts with the data of the backup '{name}'. No other group changes."))
        }));
        all.extend(source.object.as_ref().map(continuous::of_source));
        all.extend(source.group.as_ref().map(|name| {
            plain(format!("It starts with a copy of the data of '{name}', and doesn't get later writes."))
        }));
        if !source.stateful_set.name.is_empty() {
            all.push(warning(format!(
                "It takes over the StatefulSet '{}' after the cutover.",
                source.stateful_set.name
            )));
        }
    }
    all.extend(
        (!spec.auth.enabled)
            .then(|| warning("It has no password: everybody who can connect has all rights.")),
    );
    all
}

pub(crate) fn of_edit(group: &RedisGroup, new: &GroupSpec) -> Vec<Effect> {
    if group.spec == *new {
        return vec![plain("Nothing changes.")];
    }
    let new = &sized(group, new);
    let group = &RedisGroup { spec: sized(group, &group.spec), ..group.clone() };
    let old = &group.spec;
    let mut all = Vec::new();
    match (old.paused, new.paused) {
        (false, true) => {
            all.push(warning("The operator stops changing and repairing this group. Failovers go on."));
        }
        (true, false) => all.push(warning(
            "The operator goes on, and carries out all changes that were made during the pause.",
        )),
        _ => all.extend(delay(group)),
    }
    all.extend(of_size(group, new));
    // Running servers get `tls.clients` by CONFIG SET.
    let mut live = old.clone();
    live.tls.iter_mut().zip(&new.tls).for_each(|(own, next)| own.clients = next.clients);
    let restarts = of_restarts(&live, new);
    let is_quiet = restarts.is_empty() && old.paused == new.paused && old.config == new.config;
    let may_skip_restart = !restarts.is_empty() && has_unapplied_edit(group);
    all.extend(restarts);
    if may_skip_restart {
        all.push(plain("The instances don't have the last edit. If this one only corrects or undoes it, they may not restart."));
    }
    all.extend(of_memory(group, new));
    all.extend(sizes::of_autoscale(old, new));
    all.extend(of_storage(old, new));
    all.extend(access::of_edit(old, new));
    all.extend(of_strict_mode(old.failover.strict_replicas, new.failover.strict_replicas));
    all.extend(forwarder::of_edit(old, new));
    all.extend(of_backups(old, new));
    all.extend(continuous::of_edit(old, new));
    all.extend(weakness(new).filter(|weakness_now| weakness(old).as_ref() != Some(weakness_now)));
    all.extend((is_quiet && new.replicas > 0 && old.replicas > 0).then(|| plain("No instance restarts.")));
    all
}

/// Whether the status shows that the instances may still run with an earlier spec.
fn has_unapplied_edit(group: &RedisGroup) -> bool {
    let refusals =
        [Reason::SettingRefused, Reason::TooFewDatabases, Reason::MemoryTooSmall, Reason::PodRefused];
    let reason = group.status.get(Kind::Ready).and_then(|ready| ready.reason());
    is_tls_pending(group) || reason.is_some_and(|reason| refusals.contains(&reason))
}

/// Whether `spec.tls` is set, but clients must still use the port without TLS.
pub(crate) fn is_tls_pending(group: &RedisGroup) -> bool {
    group.status.get(Kind::TlsApplied).is_some_and(|applied| applied.has(Status::False))
}

/// Why the operator may not begin at once.
fn delay(group: &RedisGroup) -> Option<Effect> {
    if group.spec.paused {
        return Some(warning("The group is paused, so this waits until it is resumed."));
    }
    if !group.may_change() {
        return Some(warning("The instances don't change before the cutover."));
    }
    // Refused writes delay no step.
    let is_ready = group
        .status
        .get(Kind::Ready)
        .is_some_and(|ready| ready.has(Status::True) || ready.reason() == Some(Reason::WritesRefused));
    (!is_ready)
        .then(|| warning("The group is not ready. A step that needs all instances in sync waits for that."))
}

fn of_size(group: &RedisGroup, new: &GroupSpec) -> Vec<Effect> {
    let old = &group.spec;
    let mut all = Vec::new();
    let each = if new.shards.is_some() { " in each shard" } else { "" };
    let volumes = if new.storage.is_some() { " Their volumes are kept." } else { "" };
    match new.replicas.cmp(&old.replicas) {
        Ordering::Equal => {}
        Ordering::Less if new.replicas == 0 && !saves(new, None) => {
            all.push(warning("The instances keep running until spec.config lets them save their data."));
        }
        Ordering::Less if new.replicas == 0 => all.push(loss(
            "All instances stop, after the last write is saved. Clients can't read or write until you start them again. The volumes keep the data.",
        )),
        Ordering::Greater if old.replicas == 0 => all.push(plain("The instances start again with the data of their volumes.")),
        Ordering::Greater => {
            all.push(plain(format!("It adds {}{each}. Each copies the data from its primary.", counted(new.replicas - old.replicas, "replica"))));
        }
        Ordering::Less => {
            let removed = counted(old.replicas - new.replicas, "instance");
            all.push(plain(format!("It removes {removed}{each}, one at a time.{volumes}")));
            let is_removed = |name: &str| name.rsplit('-').next().and_then(|number| number.parse().ok()).is_some_and(|ordinal: i32| ordinal >= new.replicas);
            let primaries = group.status.instances.iter().filter(|one| one.role == "Primary" && is_removed(&one.name));
            let names: Vec<&str> = primaries.map(|one| one.name.as_str()).collect();
            if !names.is_empty() {
                all.push(plain(format!("Before that, the primary's role moves away from {}. No acknowledged write is lost.", names.join(", "))));
            }
        }
    }
    match shards(new).cmp(&shards(old)) {
        Ordering::Equal => {}
        Ordering::Greater => all.push(plain(format!(
            "It adds {}. Slots move there with their keys, while clients go on writing.",
            counted(shards(new) - shards(old), "shard")
        ))),
        Ordering::Less => {
            let deletes = new.storage.as_ref().map(|storage| storage.on_delete == Delete::Delete);
            let volumes =
                deletes.map_or("", |deletes| if deletes { " Their volumes are deleted." } else { volumes });
            all.push(warning(format!(
                "It removes {}, after their keys have moved to the others. Those need the memory for all data.{volumes}",
                counted(shards(old) - shards(new), "shard")
            )));
        }
    }
    all
}

fn of_restarts(old: &GroupSpec, new: &GroupSpec) -> Vec<Effect> {
    let (before, after) = (render::reset_by_restart(old), render::settings(new));
    let needs_start = before.iter().any(|name| !after.contains_key(name))
        || directives::AT_START.iter().any(|name| old.config.get(*name) != new.config.get(*name));
    let mut all = Vec::new();
    if old.replicas == 0 || new.replicas == 0 {
        return all;
    }
    if render::is_resize(old, new) && !needs_start {
        let text = "The servers get the directives while they run. If they refuse that for one, they restart one at a time.";
        all.extend((old.config != new.config).then(|| plain(text)));
        let text = "The instances are resized while they run. If Kubernetes can't do that, they are replaced one at a time.";
        all.extend((old.resources != new.resources).then(|| plain(text)));
        return all;
    }
    let sets = shards(old).min(shards(new));
    let instances = counted(old.replicas.min(new.replicas) * sets, "instance");
    all.push(if new.replicas == 1 && saves(new, None) {
        warning(format!(
            "It restarts {instances} without a replica. Clients wait until the data are loaded again."
        ))
    } else {
        plain(format!(
            "It replaces {instances}, one at a time, with {}. No acknowledged write is lost.",
            counted(sets, "switchover")
        ))
    });
    if new.update.primary == PrimaryUpdate::Manual {
        all.push(warning("The update stops before the primary, until you switch over or replace it."));
    }
    if old.image != new.image {
        all.push(warning(
            "The new server must be able to read the present data, or the update stops at its first instance. An older server often can't read the data of a newer one, so there may be no way back.",
        ));
    }
    all
}

fn of_memory(group: &RedisGroup, new: &GroupSpec) -> Vec<Effect> {
    let limit = |spec: &GroupSpec| {
        memory(&directives::argument(render::settings(spec).get(MAXMEMORY)?)).filter(|bytes| *bytes > 0)
    };
    let mut all = Vec::new();
    if let Some(bytes) = limit(new).filter(|bytes| limit(&group.spec).is_none_or(|old| *bytes < old)) {
        let size = format!("The data may then use {} MiB in each instance.", bytes >> 20);
        all.push(if group.says_yes(ALLOW_EVICTION) {
            loss(format!("{size} If they need more, keys are evicted or writes fail, because the group has {ALLOW_EVICTION}."))
        } else {
            warning(format!("{size} If they need more now, the operator changes nothing, and says so."))
        });
    }
    all.extend(sizes::of_eviction(&group.spec, new));
    all
}

fn of_storage(old: &GroupSpec, new: &GroupSpec) -> Vec<Effect> {
    let Some((before, after)) = old.storage.as_ref().zip(new.storage.as_ref()) else { return Vec::new() };
    let mut all = Vec::new();
    if after.size.units() < before.size.units() {
        all.push(plain("Volumes that have already grown keep their size."));
    } else if before.size.units() != after.size.units() {
        all.push(warning(format!(
            "The volumes grow to {}, if their StorageClass allows it. They can't shrink again.",
            after.size.0
        )));
    }
    match (before.on_delete, after.on_delete) {
        (Delete::Retain, Delete::Delete) => {
            all.push(warning("Deleting the group will also delete its volumes."));
        }
        (Delete::Delete, Delete::Retain) => all.push(plain("Deleting the group will keep its volumes.")),
        _ => {}
    }
    all.extend(
        (saves(old, None) && !saves(new, None))
            .then(|| loss("The servers stop saving their data to the volumes.")),
    );
    all
}

/// The numbers are those of `failover.strictReplicas`.
fn of_strict_mode(old: i32, new: i32) -> Option<Effect> {
    (old != new).then(|| match new {
        0 => warning("Strict mode ends. A failover can then lose writes, also those that WAIT has confirmed."),
        _ => warning(format!(
            "Once the condition Protected is true, no failover loses a write that WAIT {new} has confirmed. The primary refuses writes \
             while it has fewer than {} in sync. A failover takes up to 4.5 s longer, and waits while more than {} can't be compared.",
            counted(new, "replica"),
            counted(new, "instance")
        )),
    })
}

fn of_backups(old: &GroupSpec, new: &GroupSpec) -> Vec<Effect> {
    let runs =
        |spec: &GroupSpec| spec.backup.as_ref().is_some_and(|own| own.schedule.is_some() && !own.suspend);
    let mut all = Vec::from_iter(
        (runs(old) && !runs(new))
            .then(|| warning("No more backups are scheduled. The stored snapshots stay.")),
    );
    match (&old.backup, &new.backup) {
        (Some(before), Some(after)) if after.keep < before.keep => {
            all.push(loss(format!(
                "The next backup deletes all but the newest {}.",
                counted(after.keep, "snapshot")
            )));
        }
        (None, Some(after)) => all.push(plain(format!(
            "Each backup deletes this group's snapshots beyond the newest {}.",
            after.keep
        ))),
        _ => {}
    }
    if old
        .backup
        .as_ref()
        .zip(new.backup.as_ref())
        .is_some_and(|(before, after)| !before.destination.is_same_store(&after.destination))
    {
        all.push(warning("New snapshots go to another store. Those in the old one stay there."));
    }
    all
}

pub(crate) fn of_switchover(group: &RedisGroup, pod: &str) -> Vec<Effect> {
    let text = format!(
        "A replica becomes the primary in place of {pod}. Writes wait for a moment, and clients connect again. No acknowledged write is lost."
    );
    let continues = group
        .status
        .get(Kind::Ready)
        .is_some_and(|ready| ready.reason() == Some(Reason::WaitingForSwitchover));
    let next = if continues {
        Some(plain(format!("Then the update goes on, and {pod} gets a new Pod.")))
    } else {
        delay(group)
    };
    let spreads = group.is_cluster() && group.spec.update.primary == PrimaryUpdate::Automatic;
    let back = spreads.then(|| {
        warning(
            "If that puts too many primaries on one node, the operator moves a role again, perhaps this one.",
        )
    });
    let set = |name: &str| name.rsplit_once('-').map(|(set, _)| set.to_owned());
    let has =
        |role: &str| group.status.instances.iter().any(|one| one.role == role && set(&one.name) == set(pod));
    let waits = (!has("Primary") || !has("Replica"))
        .then(|| warning("The request waits until the primary and a replica are ready."));
    std::iter::once(plain(text)).chain(waits).chain(next).chain(back).collect()
}

pub(crate) fn of_replacement(group: &RedisGroup, instance: &Instance) -> Vec<Effect> {
    let (spec, pod) = (&group.spec, &instance.name);
    let first = match (instance.role == "Primary", spec.replicas, saves(spec, None)) {
        (false, _, false) if instance.lag.is_none() => loss(format!(
            "{pod} gets a new Pod. It has no link to a primary, so data that only it has are lost."
        )),
        (false, ..) => {
            plain(format!("{pod} gets a new Pod, which copies the data from the primary. Writes go on."))
        }
        (true, 1, true) => warning(format!(
            "{pod} gets a new Pod. It has no replica, so clients wait until the data are loaded again."
        )),
        (true, ..) => plain(format!(
            "A replica becomes the primary, and then {pod} gets a new Pod. No acknowledged write is lost."
        )),
    };
    let volume = spec.storage.as_ref().map(|_| plain("It keeps its volume."));
    std::iter::once(first).chain(volume).chain(delay(group)).collect()
}

pub(crate) fn of_new_password(group: &RedisGroup) -> Vec<Effect> {
    let (name, grace) = (group.name(), &group.spec.auth.grace);
    let first = plain(format!("The Secret '{name}-auth' gets a new random password. No instance restarts."));
    let second = if render::milliseconds(grace) == 0 {
        loss("The present password stops working at once.")
    } else {
        warning(format!(
            "The present password works for another {grace}, and an earlier one stops at once. Give your clients the new one before then."
        ))
    };
    [first, second].into_iter().chain(delay(group).filter(|_| group.spec.paused)).collect()
}

pub(crate) fn of_deletion(group: &RedisGroup) -> Vec<Effect> {
    if !group.may_change() {
        return vec![warning(
            "The takeover ends. The StatefulSet and its data stay, but the group's Services and Secrets go.",
        )];
    }
    let same =
        if group.source_set().is_some() { "name, namespace and spec.source" } else { "name and namespace" };
    let is_applied = !group.spec.paused
        && group.metadata.generation == Some(group.status.observed_generation)
        && group.status.get(Kind::Stalled).is_none();
    let data = match group.spec.storage.as_ref().map(|storage| storage.on_delete) {
        None => loss("All data are lost, because the group has no volumes."),
        Some(Delete::Delete) => loss("The volumes are deleted with all data."),
        Some(Delete::Retain) if !saves(&group.spec, None) => {
            loss("The volumes are kept, but the servers don't save their data there.")
        }
        Some(Delete::Retain) if is_applied => {
            plain(format!("The volumes are kept. A new group with this {same} continues with their data."))
        }
        Some(Delete::Retain) => warning(
            "The spec says to keep the volumes, but the operator may not have applied it. If storage.onDelete was Delete before, they are deleted.",
        ),
    };
    let backups = group.status.last_backup.as_ref().map_or_else(
        || warning("No verified backup of this group is known."),
        |last| plain(format!("The stored snapshots stay. The newest has the data of {}.", last.time)),
    );
    let backups = group.status.restorable.as_ref().map_or(backups, continuous::of_deletion);
    vec![loss("All instances stop, and clients can no longer connect."), data, backups]
}

#[cfg(test)]
mod tests;
