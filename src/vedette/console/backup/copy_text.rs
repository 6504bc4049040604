//! What a restore into running servers says before and after the copy.

use super::args::RestoreArgs;
use crate::backup::copy::{Copied, Counts, Plan};
use crate::types::explanation::{counted, grouped};

pub(super) fn consequences(plan: &Plan, args: &RestoreArgs) -> String {
    let group = args.into_group.as_ref().map(|group| format!(" of '{group}'")).unwrap_or_default();
    let functions = if plan.libraries > 0 { ", and functions" } else { "" };
    let replaces = args.copy.replace || args.copy.exact;
    let fate = if replaces { "will be OVERWRITTEN" } else { "keep their values; --replace overwrites them" };
    let mut changes = Vec::new();
    if plan.total.existing > 0 {
        changes
            .push(format!("{} of them are in the snapshot, too, and {fate}", grouped(plan.total.existing)));
    }
    if plan.total.extra > 0 {
        changes.push(format!(
            "{} of them are not in the snapshot, and will be DELETED",
            grouped(plan.total.extra)
        ));
    }
    if plan.may_evict {
        changes.push("at its maxmemory it evicts keys, also those that are not selected".to_owned());
    }
    let changes = if changes.is_empty() { "none of them is changed".to_owned() } else { changes.join("; ") };
    let target = if plan.is_cluster {
        format!("cluster of {}", plan.primary)
    } else {
        format!("primary {}{group}", plan.primary)
    };
    format!(
        "It has {} to copy{functions}. The {target} has {}; {changes}.",
        counted(plan.total.selected, "key"),
        counted(plan.present, "key"),
    )
}

/// The paragraphs after the [`consequences`].
pub(super) fn details(plan: &Plan, args: &RestoreArgs) -> Vec<String> {
    let mut lines = Vec::new();
    if plan.databases.len() > 1 {
        for (database, Counts { selected, existing, extra }) in &plan.databases {
            let extra =
                if args.copy.exact { format!(", {} to delete", grouped(*extra)) } else { String::new() };
            let (missing, existing) = (grouped(selected - existing), grouped(*existing));
            lines.push(format!("Database {database}: {missing} to add, {existing} in both{extra}."));
        }
        if args.copy.selection().databases.is_empty() {
            lines.push("--db NUMBER limits the restore to one database.".to_owned());
        }
    }
    if plan.by_commands {
        lines.push(
            "The target refuses this format of RESTORE, so the keys are copied by ordinary commands."
                .to_owned(),
        );
    }
    if args.copy.has_undo() {
        lines.push("A snapshot of the present data is stored first.".to_owned());
    } else if args.copy.exact {
        lines.push("No snapshot of the present data is stored first.".to_owned());
    } else if args.copy.replace && plan.total.existing > 0 {
        lines.push("The overwritten values are lost, unless you add --undo.".to_owned());
    }
    lines.extend_from_slice(&plan.warnings);
    lines
}

pub(super) fn summary(copied: &Copied, plan: &Plan, args: &RestoreArgs) -> String {
    let others = if args.copy.exact {
        format!("Deleted: {}", grouped(copied.deleted))
    } else {
        format!("Existed already: {}", grouped(copied.existed))
    };
    // A server drops expired keys when it loads them, so it is unknown which of them were selected.
    let expired = if args.copy.selection().is_all() || plan.expired == 0 {
        grouped(copied.expired)
    } else {
        format!("unknown for this selection, at most {}", grouped(copied.expired + plan.expired))
    };
    let mut text = format!("Copied {}. {others}. Expired since: {expired}.", counted(copied.keys, "key"));
    for (label, count) in [
        ("Libraries of functions", copied.functions),
        ("Evicted meanwhile", copied.evicted),
        ("Replicas that have it all", copied.replicas),
    ] {
        if count > 0 {
            text += &format!(" {label}: {}.", grouped(count));
        }
    }
    text
}
