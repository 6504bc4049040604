//! Writes the `sentinel` lines of the configuration file, in Sentinel's order.

use std::collections::BTreeMap;

use super::grammar::quote;
use super::rewrite::{Draft, word};
use super::{pause_line, set_line, strict_line};
use crate::types::settings::{
    DEFAULT_DOWN_AFTER, DEFAULT_FAILOVER_TIMEOUT, DEFAULT_PARALLEL_SYNCS, GroupSettings, Settings,
};

/// All directives that this module writes. Their unused slots become empty lines, so that the lines of a
/// removed group disappear.
const KEYS: [&str; 25] = [
    "myid",
    "deny-scripts-reconfig",
    "resolve-hostnames",
    "announce-hostnames",
    "monitor",
    "down-after-milliseconds",
    "failover-timeout",
    "parallel-syncs",
    "notification-script",
    "client-reconfig-script",
    "auth-pass",
    "auth-user",
    "master-reboot-down-after-period",
    "config-epoch",
    "leader-epoch",
    "known-slave",
    "known-replica",
    "known-sentinel",
    "rename-command",
    "current-epoch",
    "announce-ip",
    "announce-port",
    "sentinel-user",
    "sentinel-pass",
    // A line with only the word `sentinel`.
    "",
];

/// The key for the slots of a `sentinel` directive.
pub(super) fn key(directive: &str) -> String {
    match directive {
        // Valkey's name for this directive. Valkey also reads the name that Redis uses, so that one is
        // written.
        "primary-reboot-down-after-period" => "sentinel master-reboot-down-after-period".to_owned(),
        _ => format!("sentinel {directive}"),
    }
}

/// Writes all `sentinel` lines.
pub(super) fn lines(draft: &mut Draft<'_>, settings: &Settings) {
    keep_defaults(draft, settings);
    if let Some(id) = &settings.my_id {
        emit(draft, "myid", &word(id.as_str()));
    }
    let flags = [
        ("deny-scripts-reconfig", !settings.allow_scripts_reconfig, true),
        ("resolve-hostnames", settings.resolve_hostnames, false),
        ("announce-hostnames", settings.announce_hostnames, false),
    ];
    for (directive, value, default) in flags {
        let text = format!("sentinel {directive} {}", if value { "yes" } else { "no" });
        draft.emit(&key(directive), text, value != default);
    }
    for group in &settings.groups {
        group_lines(draft, group);
    }
    emit(draft, "current-epoch", &settings.current_epoch.to_string());
    if let Some(ip) = &settings.announce_ip {
        emit(draft, "announce-ip", &quote(ip.as_bytes()));
    }
    if settings.announce_port != 0 {
        emit(draft, "announce-port", &settings.announce_port.to_string());
    }
    if let Some(user) = &settings.sentinel_user {
        emit(draft, "sentinel-user", &word(user));
    }
    if let Some(pass) = &settings.sentinel_pass {
        emit(draft, "sentinel-pass", &word(pass));
    }
    draft.blank_unused(pause_line::START);
    draft.blank_unused(strict_line::START);
    draft.blank_unused(set_line::START);
    for directive in KEYS {
        draft.blank_unused(&key(directive));
    }
}

/// Settings of a group that are only written if they differ from the default: directive, value, default.
fn optional_values(group: &GroupSettings) -> [(&'static str, u128, u128); 4] {
    [
        ("down-after-milliseconds", group.down_after.as_millis(), DEFAULT_DOWN_AFTER.as_millis()),
        ("failover-timeout", group.failover_timeout.as_millis(), DEFAULT_FAILOVER_TIMEOUT.as_millis()),
        ("parallel-syncs", group.parallel_syncs.into(), DEFAULT_PARALLEL_SYNCS.into()),
        ("master-reboot-down-after-period", group.reboot_down_after.as_millis(), 0),
    ]
}

/// Lines that contain a default value stay unchanged.
fn keep_defaults(draft: &mut Draft<'_>, settings: &Settings) {
    // By directive: the groups with its default value, and that value.
    let mut defaults: BTreeMap<&str, BTreeMap<&str, String>> = BTreeMap::new();
    for group in &settings.groups {
        for (directive, value, _) in
            optional_values(group).into_iter().filter(|(_, value, default)| value == default)
        {
            defaults.entry(directive).or_default().insert(group.name.as_str(), value.to_string());
        }
    }
    for (directive, groups) in defaults {
        draft.keep(&key(directive), |words| match words {
            [_, _, name, value] => groups.get(name.as_str()) == Some(value),
            _ => false,
        });
    }
    if settings.announce_port == 0 {
        draft.keep(&key("announce-port"), |words| words.get(2).is_some_and(|port| port == "0"));
    }
}

fn group_lines(draft: &mut Draft<'_>, group: &GroupSettings) {
    let name = word(group.name.as_str());
    emit(
        draft,
        "monitor",
        &format!("{name} {} {} {}", word(&group.primary.host), group.primary.port, group.quorum),
    );
    let [timing @ .., reboot] = optional_values(group);
    timing.into_iter().for_each(|values| optional_line(draft, group, values));
    let mut about = |directive: &str, values: &str| emit(draft, directive, &format!("{name} {values}"));
    let texts = [
        ("notification-script", &group.notification_script),
        ("client-reconfig-script", &group.client_reconfig_script),
        ("auth-pass", &group.auth_pass),
        ("auth-user", &group.auth_user),
    ];
    for (directive, text) in texts {
        if let Some(text) = text {
            about(directive, &word(text));
        }
    }
    optional_line(draft, group, reboot);
    let mut about = |directive: &str, values: &str| emit(draft, directive, &format!("{name} {values}"));
    about("config-epoch", &group.config_epoch.to_string());
    about("leader-epoch", &group.leader_epoch.to_string());
    for replica in &group.known_replicas {
        let line = format!("sentinel known-replica {name} {} {}", word(&replica.host), replica.port);
        draft.emit_in(&["sentinel known-slave", "sentinel known-replica"], line);
    }
    for known in &group.known_sentinels {
        let values =
            format!("{name} {} {} {}", word(&known.addr.host), known.addr.port, word(known.run_id.as_str()));
        emit(draft, "known-sentinel", &values);
    }
    for (old, new) in &group.renamed_commands {
        emit(draft, "rename-command", &format!("{name} {} {}", word(old), word(new)));
    }
    if group.share.granted.number > 0 {
        draft.emit(strict_line::START, strict_line::write(group.name.as_str(), &group.share), true);
    }
    if let Some(change) = group.strict_change {
        draft.emit(set_line::START, set_line::write(group.name.as_str(), change), true);
    }
    if group.pause.serial > 0 {
        draft.emit(pause_line::START, pause_line::write(group.name.as_str(), group.pause), true);
    }
}

fn optional_line(
    draft: &mut Draft<'_>,
    group: &GroupSettings,
    (directive, value, default): (&str, u128, u128),
) {
    // An included file can contain another value than the default.
    if value != default || draft.is_included(&["sentinel", directive, group.name.as_str()]) {
        emit(draft, directive, &format!("{} {value}", word(group.name.as_str())));
    }
}

fn emit(draft: &mut Draft<'_>, directive: &str, values: &str) {
    draft.emit(&key(directive), format!("sentinel {directive} {values}"), true);
}
