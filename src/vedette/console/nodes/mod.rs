//! Checks that need a login at the data nodes: `vedette doctor --node-user`. They only read.

mod acl;
mod clients;
mod notifications;
mod rights;
mod settings;
mod users;

use self::clients::{PROTECTED_MODE, Surveyed, USERS};
use self::settings::{CUT_OFF, PERSISTENCE};
use super::Failure;
use super::args::{ConnectArgs, TIMEOUT};
use super::daemons::{add, finding};
use super::gaps::{Gap, Reason};
use super::probe::Probe;
use crate::agent::options::address;
use crate::agent::settings::read_rules;
use crate::link::login::Login;
use crate::types::explanation::{Explanation, Facts, Finding, Node, Severity};

/// The results of checks: one for each that ran, and the others.
#[derive(Default)]
struct Results {
    done: Vec<Option<Finding>>,
    gaps: Vec<Gap>,
}

impl Results {
    fn skip(&mut self, checks: &[&'static str], node: &Node, failure: Option<Reason>) {
        let reason = failure.unwrap_or(Reason::RefusedByNode);
        self.gaps.extend(checks.iter().map(|check| Gap { check, at: node.address.clone(), reason }));
    }
}

/// Checks the data nodes of a group. Returns what it couldn't check.
pub(super) async fn check(explanation: &mut Explanation, connect: &ConnectArgs) -> Result<Vec<Gap>, Failure> {
    let facts = &explanation.facts.clone();
    let mut results = Results::default();
    if let Some(login) = connect.group_login(&facts.group)? {
        let mut nodes = survey(&login, facts.nodes_up()).await;
        let refused = check_rights(facts, &mut nodes, &mut results).await;
        check_clients(facts, &mut nodes, &mut results).await;
        results.done.extend(
            [clients::old_password(facts, &nodes), refused_login(facts, &nodes)]
                .into_iter()
                .filter(Option::is_some),
        );
        let mut readable = Vec::new();
        for Surveyed { node, probe, .. } in &mut nodes {
            if let Some(found) = settings::check(probe, facts, node).await {
                results.done.extend(found);
                readable.push((node.address.clone(), &mut probe.client));
            } else {
                results.skip(&[CUT_OFF, PERSISTENCE], node, probe.failure);
            }
        }
        // The daemon's own checks are repeated with this login, because the daemon may lack the rights for them.
        if !readable.is_empty() {
            explanation
                .check_with(read_rules(readable).await, login.user.is_none() && !login.passwords.is_empty());
        }
        // One fault gets one finding, and that about the permissions has the command that fixes it.
        if rights::explain_all_refusals(facts, &refused) {
            explanation.checkup.findings.retain(|finding| finding.check != Finding::REFUSALS);
        }
    } else {
        for node in facts.nodes_up() {
            results.skip(
                &[CUT_OFF, PERSISTENCE, rights::CHECK, USERS, PROTECTED_MODE],
                node,
                Some(Reason::NoLogin),
            );
        }
    }
    add(&mut explanation.checkup, results.done);
    explanation.checkup.not_checked += results.gaps.len();
    Ok(results.gaps)
}

/// Whether [`check`] has answered this check of the daemon from the primary's settings.
pub(super) fn has_answered(check: &str, facts: &Facts, gaps: &[Gap]) -> bool {
    let is_skipped = gaps.iter().any(|gap| gap.check == check && gap.at == facts.primary.address);
    [CUT_OFF, PERSISTENCE].contains(&check) && !facts.primary.down && !is_skipped
}

/// For a switchover to the replica `to`, or to any: why it might not serve the primary's clients. Empty without a login
/// on the data nodes.
pub(super) async fn warnings(facts: &Facts, to: Option<&str>, connect: &ConnectArgs) -> Vec<String> {
    // A switchover needs no such login, so it goes on without one that can be read.
    let Ok(Some(login)) = connect.group_login(&facts.group) else { return Vec::new() };
    if !facts.writes.has_primary() {
        return Vec::new();
    }
    let mut wanted = facts.nodes_up();
    wanted.retain(|node| node.address == facts.primary.address || to.is_none_or(|to| to == node.address));
    let mut results = Results::default();
    check_clients(facts, &mut survey(&login, wanted).await, &mut results).await;
    results.done.into_iter().flatten().map(|found| found.why).collect()
}

async fn survey<'a>(login: &Login, nodes: Vec<&'a Node>) -> Vec<Surveyed<'a>> {
    let mut all = Vec::new();
    for node in nodes {
        let Ok(place) = address(&node.address) else { continue };
        all.push(
            Surveyed::read(node, Probe::new(login.client_within(&place, TIMEOUT).with_patient_lookup()))
                .await,
        );
    }
    all
}

/// Returns what each node would refuse.
async fn check_rights(
    facts: &Facts,
    nodes: &mut [Surveyed<'_>],
    results: &mut Results,
) -> Vec<rights::Refused> {
    let mut all = Vec::new();
    for Surveyed { node, probe, logins, .. } in nodes {
        let refused =
            rights::read(probe, facts, &node.address, logins.of_daemons.first().map(String::as_str)).await;
        if !refused.is_known {
            results.skip(&[rights::CHECK], node, probe.failure);
        }
        all.push(refused);
    }
    let is_checked = all.iter().any(|refused| refused.is_known);
    results.done.extend(rights::check(facts, &all).into_iter().filter(|found| is_checked || found.is_some()));
    all
}

/// Compares each replica that can be promoted with the primary.
async fn check_clients(facts: &Facts, nodes: &mut [Surveyed<'_>], results: &mut Results) {
    let Some((primary, replicas)) = nodes.split_first_mut() else { return };
    let (mut differences, mut protected) = (Vec::new(), Vec::new());
    let (mut has_users, mut has_modes) = (false, false);
    if primary.node.address != facts.primary.address {
        return results.skip(&[USERS, PROTECTED_MODE], &facts.primary, Some(Reason::NoAnswer));
    }
    for replica in &mut *replicas {
        let node = replica.node;
        if facts.fit().all(|fit| fit.node.address != node.address) {
            continue;
        }
        let found = replica.differences(primary).await;
        let failure = replica.probe.failure.or(primary.probe.failure);
        has_users |= found.is_some();
        match found {
            Some(found) => differences.extend(found.into_iter().map(|one| (node.address.as_str(), one))),
            None => results.skip(&[USERS], node, failure),
        }
        let is_protected = replica.is_protected_unlike(primary);
        has_modes |= is_protected.is_some();
        match is_protected {
            Some(true) => protected.push(node),
            Some(false) => {}
            None => results.skip(&[PROTECTED_MODE], node, failure),
        }
    }
    results.done.extend(has_users.then(|| clients::other_users(facts, &differences)));
    results.done.extend(has_modes.then(|| clients::protected_mode(facts, &protected)));
    results.done.extend(notifications::check(facts, primary, replicas).await.map(Some));
}

fn refused_login(facts: &Facts, nodes: &[Surveyed<'_>]) -> Option<Finding> {
    let refusing: Vec<&Surveyed<'_>> =
        nodes.iter().filter(|one| one.probe.failure == Some(Reason::RefusedLogin)).collect();
    let user = refusing.first()?.probe.client.user.as_deref().unwrap_or("default");
    let places = refusing.iter().map(|one| one.node.address.as_str()).collect::<Vec<_>>().join(", ");
    let why = format!(
        "The password for the user '{user}' is wrong on {places}, or the user is missing or off there."
    );
    let remedy = "Correct --node-user and --node-pass-file, or the variable or the file that gives them. If only some \
                  data nodes refuse, give all of them the same users.";
    Some(finding(
        facts,
        "node-login",
        Severity::Advice,
        "A data node refused the login of this command",
        why,
        remedy,
    ))
}
