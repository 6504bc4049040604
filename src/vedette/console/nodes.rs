//! Checks that need a login at the data nodes: `vedette doctor --node-user`. They only read.

use super::args::{DoctorArgs, TIMEOUT};
use super::daemons::add;
use super::{Failure, users};
use crate::agent::options::address;
use crate::agent::settings::read_rules;
use crate::link::client::Client;
use crate::protocol::resp::Reply;
use crate::types::explanation::{Explanation, Facts, Finding, Severity};

/// Number of checks for each data node.
const CHECKS: usize = 3;
/// What the daemon's user must be allowed to do, as arguments of ACL DRYRUN.
const NEEDED: [&[&str]; 9] = [
    &["slaveof", "no", "one"],
    &["client", "pause", "1", "write"],
    &["client", "unpause"],
    &["client", "kill", "type", "normal"],
    &["config", "rewrite"],
    &["publish", "__sentinel__:hello", "x"],
    &["subscribe", "__sentinel__:hello"],
    &["role"],
    &["info"],
];

/// Checks the data nodes of a group. Returns what it couldn't check.
pub(super) async fn check(explanation: &mut Explanation, args: &DoctorArgs) -> Result<Vec<String>, Failure> {
    let login = args.connect.group_login(&explanation.facts.group)?;
    let (mut clients, mut results, mut skipped) = (Vec::new(), Vec::new(), Vec::new());
    for at in explanation.facts.nodes_up().iter().map(|node| &node.address) {
        let mut found = None;
        if let (Some(login), Ok(place)) = (&login, address(at)) {
            let mut client = login.client_within(&place, TIMEOUT).with_patient_lookup();
            found = ask(&mut client, &explanation.facts, at).await;
            if found.is_some() {
                clients.push((at.clone(), client));
            }
        }
        match found {
            Some(found) => results.extend(found),
            None => skipped.push(format!("the settings of {at}")),
        }
    }
    results.extend(users::check(&explanation.facts, &mut clients).await.into_iter().map(Some));
    check_promotion(explanation, &mut clients).await;
    add(&mut explanation.checkup, results);
    explanation.checkup.not_checked += CHECKS * skipped.len();
    Ok(skipped)
}

/// Repeats the daemon's checks with this command's login. The daemon may lack the rights for them.
async fn check_promotion(explanation: &mut Explanation, clients: &mut [(String, Client)]) {
    let Some((_, first)) = clients.first() else { return };
    let needs_password = first.user.is_none() && !first.passwords.is_empty();
    let rules = read_rules(clients.iter_mut().map(|(at, client)| (at.clone(), client)).collect()).await;
    explanation.check_with(rules, needs_password);
}

/// `None` if the node can't be asked.
async fn ask(client: &mut Client, facts: &Facts, at: &str) -> Option<[Option<Finding>; CHECKS]> {
    let guard = match setting(client, "min-replicas-to-write").await {
        Some(value) => value,
        None => setting(client, "min-slaves-to-write").await?,
    };
    let appends = setting(client, "appendonly").await?;
    let saves = setting(client, "save").await?;
    let finding = |check: &str, title: &str, why: String, (remedy, command): (String, String)| Finding {
        group: facts.group.clone(),
        check: check.to_owned(),
        severity: Severity::Advice,
        title: title.to_owned(),
        why,
        remedy,
        command,
        short: String::new(),
    };
    // With half of the nodes, a primary in the smaller part of a partition has too few replicas.
    let nodes = facts.nodes_up();
    let half = nodes.len() / 2;
    let is_default = facts.strict.is_none();
    let too_low = guard.parse().ok().filter(|guard| is_default && (1..half).contains(guard)).map(|guard: usize| {
        let why = format!(
            "min-replicas-to-write is {guard} on {at}, and {} data nodes are up. If it is cut off as the primary \
             together with {guard} of them, it takes writes that are lost.",
            nodes.len()
        );
        let remedy = facts.set_on_nodes(&nodes, "min-replicas-to-write", &half.to_string());
        finding("cut-off-primary", "A cut-off primary can take writes", why, remedy)
    });
    let unguarded = (is_default && guard == "0").then(|| {
        let why = format!("min-replicas-to-write is 0 on {at}. If it is cut off as the primary, it takes writes that are lost.");
        let title = "A primary that is cut off takes writes";
        finding("cut-off-primary", title, why, facts.guard_writes())
    });
    let unsaved = (appends == "no" && saves.is_empty()).then(|| {
        let why = format!("{at} saves nothing to its disk: appendonly is no, and save is empty.");
        let title = "A restart of the whole group loses all data";
        finding("persistence", title, why, facts.turn_on_persistence())
    });
    let missing = missing_right(client, facts).await.map(|(user, right)| {
        let why = format!("The daemon's user '{user}' lacks the right +{right} on {at}.");
        let found = finding("rights", "A failover or switchover could fail", why, facts.grant(&user, &right));
        // Without this right no role changes.
        if right == "slaveof" { Finding { severity: Severity::Fails, ..found } } else { found }
    });
    Some([unguarded.or(too_low), unsaved, missing])
}

async fn setting(client: &mut Client, name: &str) -> Option<String> {
    let reply = client.ask(&["CONFIG", "GET", name]).await.ok()?;
    reply.elements()?.get(1)?.text().map(str::to_owned)
}

/// The user that daemons log in with, and a right that it lacks. `None` also from servers before Redis 7, which
/// don't know ACL DRYRUN.
async fn missing_right(client: &mut Client, facts: &Facts) -> Option<(String, String)> {
    let list = client.ask(&["CLIENT", "LIST"]).await.ok()?;
    // Daemons name their connections, and the server adds the user.
    let line = list.text()?.lines().find(|line| line.contains(" name=sentinel-"))?;
    let user = line.split(' ').find_map(|word| word.strip_prefix("user="))?.to_owned();
    let for_strict = facts.strict.as_ref().map(|_| ["config", "get", "repl-backlog-ttl"].as_slice());
    for needed in NEEDED.into_iter().chain(for_strict) {
        let words: Vec<&str> =
            ["ACL", "DRYRUN", user.as_str()].into_iter().chain(needed.iter().copied()).collect();
        if client.ask(&words).await.ok()? != Reply::OK {
            let has_subcommand = ["client", "config"].contains(&needed[0]);
            return Some((user, needed[..1 + usize::from(has_subcommand)].join("|")));
        }
    }
    None
}
