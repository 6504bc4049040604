//! SENTINEL FORGET and RESET ... STALE: remove replicas or daemons from this daemon's list, and change nothing
//! else.

use std::time::Duration;

use super::outcome;
use super::outcome::{Outcome, when_saved};
use super::words::Words;
use crate::engine::state::addresses::Names;
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{Instance, InstanceRef};
use crate::engine::state::{State, registry};
use crate::protocol::glob;
use crate::protocol::resp::Reply;
use crate::types::action::{Actions, Level};
use crate::types::explanation::STALE_AFTER;
use crate::types::ids::ClientId;
use crate::types::time::Time;

/// Refuses instances that are not down. They would be discovered again at once, and until then a daemon would
/// be missing in the count for the majority.
pub(crate) fn forget(
    state: &mut State,
    client: ClientId,
    words: &Words<'_>,
    now: Time,
    out: &mut Actions,
) -> Outcome {
    let Some((group, mut cx)) = outcome::named_mut(state, words, now, out) else {
        return Reply::NO_SUCH_GROUP.into();
    };
    if !group.duties.discover {
        return Reply::err("ERR On Kubernetes the Pods of the group are its replicas: delete the Pod").into();
    }
    let word = words.shown(3);
    let Some(which) = find(group, &word, &cx.shared.names) else {
        return Reply::error(format!("ERR '{}' has no replica or Sentinel '{word}'", group.name)).into();
    };
    if which == InstanceRef::Primary {
        let text = "use SENTINEL FAILOVER to replace it, or SENTINEL REMOVE to remove the group";
        return Reply::error(format!("ERR '{word}' is the master of '{}': {text}", group.name)).into();
    }
    if group.promoted().is_some_and(|name| which == InstanceRef::Replica(name.to_owned())) {
        return Reply::error(format!("INPROG '{word}' is being promoted to master")).into();
    }
    if !group.get(&which).is_some_and(Instance::is_down) {
        let text = "stop it, and try again when it has been down for down-after-milliseconds";
        return Reply::error(format!("ERR '{word}' is not down: {text}")).into();
    }
    remove(group, &which, &mut cx);
    when_saved(client, Reply::OK, &mut cx)
}

fn remove(group: &mut Group, which: &InstanceRef, cx: &mut Context<'_>) {
    match which {
        InstanceRef::Primary | InstanceRef::Former(_) => {}
        InstanceRef::Replica(key) => {
            cx.event(Level::Notice, "-slave", group, which, "");
            registry::forget_replica(group, key, cx);
        }
        InstanceRef::Peer(run_id) => {
            cx.event(Level::Notice, "-sentinel", group, which, "");
            registry::remove_peer(group, run_id, cx);
            group.strict.removed_daemons += usize::from(group.is_strict());
            group.lower_quorum();
        }
    }
    cx.shared.marked.insert(group.id);
}

/// SENTINEL RESET with STALE: removes the replicas and daemons that are down and have not replied for this time,
/// in seconds. Replies with their addresses.
pub(crate) fn forget_stale(
    state: &mut State,
    client: ClientId,
    words: &Words<'_>,
    now: Time,
    out: &mut Actions,
) -> Outcome {
    let seconds = if words.len() > 4 { words.integer(4) } else { Some(STALE_AFTER.as_secs().cast_signed()) };
    let Some(age) = seconds.and_then(|seconds| u64::try_from(seconds).ok()).map(Duration::from_secs) else {
        return Reply::err("ERR The time after STALE must be a number of seconds").into();
    };
    let (mut cx, groups) = state.split(now, out);
    let mut removed = Vec::new();
    for group in groups.values_mut() {
        if !group.duties.discover || !glob::matches(words.bytes(2), group.name.as_str().as_bytes(), false) {
            continue;
        }
        for which in group.instance_refs() {
            let is_listed = matches!(which, InstanceRef::Replica(_) | InstanceRef::Peer(_));
            let is_promoted =
                group.promoted().is_some_and(|name| which == InstanceRef::Replica(name.to_owned()));
            let Some(instance) = group.get(&which).filter(|instance| is_listed && instance.is_down()) else {
                continue;
            };
            let last_reply = cx.shared.links.get(instance.link).map_or(now, |link| link.ok_at);
            if !is_promoted && now.since(last_reply) >= age {
                removed.push(Reply::bulk(instance.address.shown_with_port(cx.shared.announce_hostnames)));
                remove(group, &which, &mut cx);
            }
        }
    }
    if removed.is_empty() {
        return Reply::Array(removed).into();
    }
    when_saved(client, Reply::Array(removed), &mut cx)
}

/// Finds an instance by its id, its name in SENTINEL REPLICAS, or its address (`host:port`, `[v6]:port`).
pub(super) fn find(group: &Group, word: &str, names: &Names) -> Option<InstanceRef> {
    let address = word.rsplit_once(':').and_then(|(host, port)| {
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        Some((host, port.parse::<u16>().ok()?))
    });
    let listed = group.instance_refs().into_iter().filter(|which| !matches!(which, InstanceRef::Former(_)));
    listed.into_iter().find(|which| {
        group.get(which).is_some_and(|instance| {
            let is_at = |(host, port)| names.equals(&instance.address, host, port);
            !word.is_empty() && (instance.run_id == word || instance.name == word)
                || address.is_some_and(is_at)
        })
    })
}
