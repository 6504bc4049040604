//! Extracts shell commands from the documentation, so that tests can run them unchanged.

use std::fs;

/// The only code block of a page that contains `text`.
#[track_caller]
pub fn printed(page: &str, text: &str) -> String {
    let page = fs::read_to_string(crate::project().join(page)).unwrap();
    let blocks = page.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    let found: Vec<&str> = blocks.filter(|block| block.contains(text)).collect();
    assert_eq!(found.len(), 1, "expected exactly one code block with '{text}': {found:?}");
    found[0].to_owned()
}

/// The metrics that a daemon has only after reports about backups.
pub const BACKUP_METRICS: [&str; 14] = [
    "vedette_backup_failure_timestamp_seconds",
    "vedette_backup_failures_total",
    "vedette_backup_follower_failing",
    "vedette_backup_follower_queued_bytes",
    "vedette_backup_follower_start_timestamp_seconds",
    "vedette_backup_gap_timestamp_seconds",
    "vedette_backup_gaps_total",
    "vedette_backup_oldest_restorable_timestamp_seconds",
    "vedette_backup_previous_snapshot_keys",
    "vedette_backup_restorable_timestamp_seconds",
    "vedette_backup_snapshot_keys",
    "vedette_backup_snapshot_timestamp_seconds",
    "vedette_backup_success_timestamp_seconds",
    "vedette_backup_verified_timestamp_seconds",
];
