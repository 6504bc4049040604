//! What follows from a change of the continuous backup, and from a point in a store.

use super::{Effect, loss, plain, warning};
use crate::operator::render::{backlog, milliseconds};
use crate::operator::types::{GroupSpec, SourceObject};

pub(super) fn of_edit(old: &GroupSpec, new: &GroupSpec) -> Vec<Effect> {
    match (old.continuous(), new.continuous()) {
        (None, Some(own)) => {
            let first = plain(format!(
                "A Pod takes a snapshot and then stores every write. Any time of the last {} can be restored.",
                own.window
            ));
            let second = backlog(new).map(|bytes| {
                warning(format!(
                    "The replication backlog may then use {} MiB of maxmemory in each instance.",
                    bytes >> 20
                ))
            });
            [first].into_iter().chain(second).collect()
        }
        (Some(_), None) => {
            vec![warning("New writes are no longer stored. The stored ones stay until you prune them.")]
        }
        (Some(before), Some(after)) if milliseconds(&after.window) < milliseconds(&before.window) => {
            vec![loss(format!("The stored writes that are older than {} are deleted.", after.window))]
        }
        (Some(_), Some(_)) | (None, None) => Vec::new(),
    }
}

pub(super) fn of_source(object: &SourceObject) -> Effect {
    let point = match object {
        SourceObject { name: Some(name), .. } => format!("in the snapshot {name}"),
        SourceObject { time: Some(time), .. } => format!("at {time}"),
        SourceObject { before: Some(command), .. } => format!("just before its last {command}"),
        SourceObject { position: Some(position), .. } => format!("at the position {position}"),
        SourceObject { .. } => "at its newest stored write".to_owned(),
    };
    plain(format!("It starts with the data that '{}' had {point}. No other group changes.", object.group))
}
