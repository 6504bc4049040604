//! Whether subscribers would get the same keyspace notifications after a promotion.
//!
//! Applications such as Spring Session enable them with CONFIG SET when they start, and that command isn't replicated.

use std::collections::BTreeSet;

use super::clients::Surveyed;
use crate::console::daemons::finding;
use crate::types::explanation::{Facts, Finding, Severity};

const CHECK: &str = "keyspace-notifications";
const SETTING: &str = "notify-keyspace-events";

/// Compares each eligible replica with the primary. A server that doesn't show the setting is skipped.
pub(super) async fn check(
    facts: &Facts,
    primary: &mut Surveyed<'_>,
    replicas: &mut [Surveyed<'_>],
) -> Option<Finding> {
    let wanted = primary.probe.setting(SETTING).await?;
    let mut differences = Vec::new();
    for Surveyed { node, probe, .. } in replicas {
        if facts.fit().any(|fit| fit.node.address == node.address)
            && let Some(value) = probe.setting(SETTING).await
            && flags(&value) != flags(&wanted)
        {
            differences.push(format!("'{value}' on {}", node.address));
        }
    }
    if differences.is_empty() {
        return None;
    }
    let why = format!(
        "{SETTING} is '{wanted}' on the primary, but {}, so subscribers may miss keyspace notifications when the \
         primary changes.",
        differences.join(" and ")
    );
    let remedy = if facts.primary.server.is_of_operator() {
        format!("Set {SETTING} in spec.config of the RedisGroup, because CONFIG SET isn't replicated.")
    } else {
        format!(
            "Give every server the same {SETTING}, also in its configuration file, because CONFIG SET isn't replicated."
        )
    };
    let title = "The servers send different keyspace notifications";
    Some(finding(facts, CHECK, Severity::Advice, title, why, &remedy))
}

/// The order of the letters has no meaning.
fn flags(value: &str) -> BTreeSet<char> {
    value.chars().collect()
}
