//! Moves the data of a running server into a new group: `spec.source.address`.
//!
//! Until the cutover the fleet only observes. The first instance replicates from the server, and the others from the
//! first. All have `replica-priority 0`, so neither the fleet nor the server's own Sentinels can promote one. At the
//! cutover the first instance stops replicating and gets its priority. The fleet then promotes it, as in any new group.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;

use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::servers::{Command, Report};
use crate::operator::plan::observed::{pods, secrets, source};
use crate::operator::plan::rules::problem::{self, Problem};
use crate::operator::render::{self, AUTHORITY, MAXMEMORY, SOURCE_CA};
use crate::operator::types::{ALLOW_EVICTION, CUTOVER, RedisGroup, SourceAddress};
use crate::types::conditions::Reason;

/// The directive without which no instance is promoted.
pub(in crate::operator) const PRIORITY: &str = "replica-priority";
/// The directive with the CA certificates that a server trusts.
const CA_FILE: &str = "tls-ca-cert-file";
/// The directives whose values are needed.
pub(in crate::operator) const DIRECTIVES: [&str; 2] = [PRIORITY, CA_FILE];
const DUAL_CHANNEL: &str = "dual-channel-replication-enabled";
/// A server sends up to this many bytes before a snapshot.
const KEEP_ALIVE_BYTES: u64 = 1000;
/// Where an instance without a role replicates from, as after `vedette boot`.
const CLOSED_PORT: (&str, i32) = ("127.0.0.1", 1);

pub(in crate::operator) fn address(group: &RedisGroup) -> Option<&SourceAddress> {
    group.spec.source.as_ref()?.address.as_ref()
}

/// The server, until the group has a primary.
pub(in crate::operator) fn pending<'g>(group: &'g RedisGroup, seen: &Observed) -> Option<&'g SourceAddress> {
    address(group).filter(|_| source::is_loading(group, seen))
}

fn first<'s>(group: &RedisGroup, seen: &'s Observed) -> Option<(&'s Pod, &'s Report)> {
    let pod = seen.pods.iter().find(|pod| pods::ordinal(group, pods::name(pod)) == Some(0))?;
    Some((pod, seen.servers.report(pods::name(pod))?))
}

const fn has_data(report: &Report) -> bool {
    !report.was_never_linked && !report.is_receiving && !report.is_loading
}

/// Whether a replica has received a snapshot and failed to load it. It would request one after the other, and the server forks for each.
fn has_failed(group: &RedisGroup, report: &Report) -> bool {
    // With that directive, INFO doesn't show a transfer.
    let is_idle = !report.is_receiving && !report.is_loading && !group.spec.config.contains_key(DUAL_CHANNEL);
    report.was_never_linked && is_idle && report.replicated_bytes > KEEP_ALIVE_BYTES
}

/// A replica ignores `maxmemory`. As the primary it would evict keys, or refuse writes.
fn fits(group: &RedisGroup, report: &Report) -> bool {
    let limit = report.setting(MAXMEMORY).and_then(|limit| limit.parse::<u64>().ok());
    group.says_yes(ALLOW_EVICTION) || limit.is_none_or(|limit| limit == 0 || report.data_bytes <= limit)
}

/// Whether the first instance is to become the primary. Once it has a priority, the fleet may promote it at any moment,
/// so removing the annotation no longer stops that.
pub(in crate::operator) fn cuts_over(group: &RedisGroup, seen: &Observed) -> bool {
    first(group, seen).is_some_and(|(_, report)| {
        let has_begun = report.setting(PRIORITY).is_some_and(|priority| priority != "0");
        report.is_primary || has_data(report) && (has_begun || group.says_yes(CUTOVER) && fits(group, report))
    })
}

/// Whether a link or a role is about to change, which no watch reports.
pub(in crate::operator) fn is_changing(group: &RedisGroup, seen: &Observed) -> bool {
    let is_steady = seen.servers.reports().all(|(_, report)| report.is_linked) && !cuts_over(group, seen);
    pending(group, seen).is_some() && !is_steady
}

/// Reports a Secret that the connection to the server needs.
pub(in crate::operator) fn check(group: &RedisGroup, seen: &Observed) -> Result<(), Problem> {
    let Some(address) = pending(group, seen).filter(|_| !cuts_over(group, seen)) else { return Ok(()) };
    let keys = [(&address.secret_name, "password"), (&address.ca_secret_name, AUTHORITY)];
    let lacking =
        keys.into_iter().find_map(|(name, key)| secrets::lacking(group, seen, name.as_ref()?, Some(key)));
    lacking.map_or(Ok(()), |message| Err(problem::missing_source(message)))
}

/// The CA certificates of the server, while they are needed.
pub(in crate::operator) fn authority(group: &RedisGroup, seen: &Observed) -> Option<String> {
    render::text(seen.secret(group, pending(group, seen)?.ca_secret_name.as_ref()?)?, AUTHORITY)
}

/// Changes the directives for an instance. Returns two lists of commands: to send before the directives, and after.
pub(in crate::operator) fn adjust(
    group: &RedisGroup,
    seen: &Observed,
    pod: &Pod,
    report: &Report,
    settings: &mut BTreeMap<String, String>,
) -> (Option<Command>, Option<Command>) {
    let mut set = |name: &str, value: &str| drop(settings.insert(name.to_owned(), value.to_owned()));
    if address(group).is_some() {
        // These undo the values below. A server may have started with a file that the kubelet hadn't updated yet.
        let own = [PRIORITY, "slave-priority"].iter().find_map(|name| group.spec.config.get(*name));
        set(PRIORITY, &own.map_or_else(|| "100".to_owned(), |value| render::directives::argument(value)));
        if report.setting(CA_FILE).is_some_and(|file| file.ends_with(SOURCE_CA)) {
            set(CA_FILE, "/tls/ca.crt");
        }
    }
    let Some(address) = pending(group, seen) else { return (None, None) };
    let has_primary = seen.servers.reports().any(|(_, report)| report.is_primary);
    let follow = |host: &str, port: i32| {
        let differs = report.followed != (host.to_owned(), port.to_string());
        (differs && !report.is_loading && !has_primary)
            .then(|| Command::Follow(host.to_owned(), port.to_string()))
    };
    let is_first = pods::ordinal(group, pods::name(pod)) == Some(0);
    if is_first && cuts_over(group, seen) {
        return (follow(CLOSED_PORT.0, CLOSED_PORT.1), None);
    }
    set(PRIORITY, "0");
    let command = if !is_first {
        let linked = first(group, seen).filter(|(_, first)| first.is_linked && !cuts_over(group, seen));
        linked
            .and_then(|(first, _)| follow(first.status.as_ref()?.pod_ip.as_ref()?, group.spec.port().into()))
    } else if check(group, seen).is_ok() && !has_failed(group, report) {
        let login = |key| render::text(seen.secret(group, address.secret_name.as_ref()?)?, key);
        set("masteruser", &login("username").unwrap_or_default());
        set("masterauth", &login("password").unwrap_or_default());
        if group.spec.tls.is_some() {
            set("tls-replication", if address.tls { "yes" } else { "no" });
        }
        if address.tls {
            set(CA_FILE, &format!("/auth/{SOURCE_CA}"));
        }
        follow(&address.host, address.port)
    } else {
        // The server must never get the password of the group's own replicas.
        return (follow(CLOSED_PORT.0, CLOSED_PORT.1), None);
    };
    settings.remove("slave-priority");
    (None, command)
}

/// How far the move is. `None` while the first instance doesn't answer.
pub(super) fn problem(group: &RedisGroup, seen: &Observed) -> Option<Problem> {
    let (server, (pod, report)) = (source::server_name(address(group)?), first(group, seen)?);
    let (pod, name) = (pods::name(pod), group.name());
    let (reason, message) = if cuts_over(group, seen) {
        let message = format!(
            "Pod '{pod}' no longer replicates from '{server}', and becomes the primary. If this takes long, see 'kubectl \
             logs vedette-0'"
        );
        (Reason::WaitingForPrimary, message)
    } else if has_failed(group, report) {
        let message = format!(
            "Pod '{pod}' has received data of '{server}' but hasn't loaded them, so its synchronization is stopped. If \
             'kubectl logs {pod} -c redis' says that {} can't handle the RDB format or a module, set spec.image to the \
             server's image. Otherwise delete the Pod to try again",
            report.product
        );
        return Some(Problem::stalled(Reason::RestoreFailed, message));
    } else if report.is_receiving || report.is_loading {
        let megabytes = report.received_bytes.max(report.data_bytes) >> 20;
        (
            Reason::Synchronizing,
            format!("Pod '{pod}' receives the data of '{server}': about {megabytes} MiB so far"),
        )
    } else if !fits(group, report) {
        let message = format!(
            "The data of '{server}' need about {} MiB, which is above the maxmemory of Pod '{pod}', so no cutover is \
             possible. Raise the memory limit and delete that Pod. To let the server evict keys, run 'kubectl annotate \
             redisgroup {name} {ALLOW_EVICTION}=yes'",
            report.data_bytes >> 20
        );
        return Some(Problem::stalled(Reason::MemoryTooSmall, message));
    } else if report.is_linked {
        let linked = seen.servers.reports().filter(|(_, report)| report.is_linked).count();
        let message = format!(
            "The link to '{server}' is up at offset {}, and {linked} of {} instances are in sync. Stop the writes to that \
             server, and run 'kubectl annotate redisgroup {name} {CUTOVER}=yes'",
            report.offset, group.spec.replicas
        );
        (Reason::WaitingForCutover, message)
    } else {
        let state = if has_data(report) {
            format!("It has the data up to offset {}, and a cutover would keep only these", report.offset)
        } else {
            "No cutover is possible before its first synchronization".to_owned()
        };
        let message = format!(
            "Pod '{pod}' has no link to '{server}'. {state}. 'kubectl logs {pod} -c redis' shows whether the address, the \
             login, TLS or the server's version is the cause"
        );
        (Reason::SourceUnreachable, message)
    };
    Some(Problem::passing(reason, message))
}
