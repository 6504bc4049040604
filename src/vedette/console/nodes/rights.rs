//! Whether the data nodes would accept the commands that the daemons send in a failover.

use crate::console::daemons::finding;
use crate::console::places::by_finding;
use crate::console::probe::Probe;
use crate::protocol::resp::Reply;
use crate::types::explanation::{Facts, Finding, Severity};

pub(super) const CHECK: &str = "rights";
/// Without this command no role changes.
const SLAVEOF: &str = "slaveof";
/// Each right that the daemon's user needs, with a command for ACL DRYRUN.
const NEEDED: [(&str, &[&str]); 9] = [
    (SLAVEOF, &[SLAVEOF, "no", "one"]),
    ("client|pause", &["client", "pause", "1", "write"]),
    ("client|unpause", &["client", "unpause"]),
    ("client|kill", &["client", "kill", "type", "normal"]),
    ("config|rewrite", &["config", "rewrite"]),
    ("publish", &["publish", "__sentinel__:hello", "x"]),
    ("subscribe", &["subscribe", "__sentinel__:hello"]),
    ("role", &["role"]),
    ("info", &["info"]),
];
const FOR_STRICT_MODE: (&str, &[&str]) = ("config|get", &["config", "get", "repl-backlog-ttl"]);
/// A promotion needs SLAVEOF, and INFO shows its result.
const VITAL: [&str; 2] = [SLAVEOF, "info"];

/// What one data node would refuse.
#[derive(Debug, Default)]
pub(super) struct Refused {
    pub(super) at: String,
    pub(super) can_be_promoted: bool,
    /// The daemon's user. Empty if it is unknown.
    user: String,
    rights: Vec<&'static str>,
    /// It has no command with the name SLAVEOF.
    lacks_slaveof: bool,
    /// It has neither SLAVEOF nor REPLICAOF under any name.
    has_fixed_role: bool,
    /// Whether it has answered for all rights.
    pub(super) is_known: bool,
}

impl Refused {
    /// Whether the daemon's user lacks the permission for a command, such as `CLIENT PAUSE`.
    fn forbids(&self, command: &str) -> bool {
        let right = command.to_ascii_lowercase().replace(' ', "|");
        self.rights.contains(&right.as_str())
    }
}

/// Whether a missing permission explains each command that a node has refused to the daemon.
pub(super) fn explain_all_refusals(facts: &Facts, nodes: &[Refused]) -> bool {
    facts
        .refusals
        .iter()
        .all(|refusal| nodes.iter().any(|node| node.at == refusal.node && node.forbids(&refusal.command)))
}

/// `connected` is the user of the daemons' open connections.
pub(super) async fn read(probe: &mut Probe, facts: &Facts, at: &str, connected: Option<&str>) -> Refused {
    let access = &facts.access;
    let can_be_promoted = facts.fit().any(|replica| replica.node.address == at);
    let mut refused = Refused { at: at.to_owned(), can_be_promoted, ..Refused::default() };
    let known = probe.ask(&["COMMAND", "INFO", SLAVEOF]).await;
    if matches!(known.as_ref().and_then(Reply::elements), Some([Reply::Nil | Reply::NilArray])) {
        refused.lacks_slaveof = true;
        // COMMAND LIST shows a renamed command under its first name.
        let names = probe.texts(&["COMMAND", "LIST"]).await;
        refused.has_fixed_role =
            names.is_some_and(|names| names.iter().all(|name| name != SLAVEOF && name != "replicaof"));
    }
    let user =
        access.node_user.as_deref().or(connected).or_else(|| access.node_password.then_some("default"));
    // Every server has PING. Asking for it first avoids an entry in ACL LOG for each right.
    let Some(user) = user else { return refused };
    if probe.allows(user, &["ping"]).await.is_none() {
        return refused;
    }
    for (right, command) in NEEDED.into_iter().chain(facts.strict.as_ref().map(|_| FOR_STRICT_MODE)) {
        if probe.allows(user, command).await == Some(false) {
            refused.rights.push(right);
        }
    }
    Refused { user: user.to_owned(), is_known: probe.failure.is_none(), ..refused }
}

/// The results of two checks: the rights, and the name of SLAVEOF.
pub(super) fn check(facts: &Facts, nodes: &[Refused]) -> [Option<Finding>; 2] {
    let rights = missing_rights(nodes).map(|missing| {
        let title = match missing.severity {
            Severity::Fails => "A replica would refuse its promotion",
            Severity::Advice => "A failover or switchover could fail",
        };
        let (remedy, command) = facts.grant_all(missing.user, &missing.rights);
        Finding { command, ..finding(facts, CHECK, missing.severity, title, missing.why, &remedy) }
    });
    let renamed = missing_command(nodes).map(|(severity, why)| {
        let remedy = "Remove 'rename-command SLAVEOF' from the node's configuration, and restart the node. If the command \
                      has a new name, give that to each daemon by 'sentinel rename-command'.";
        finding(facts, "renamed-command", severity, "A data node lacks the command SLAVEOF", why, remedy)
    });
    [rights, renamed]
}

struct MissingRights<'a> {
    severity: Severity,
    why: String,
    user: &'a str,
    rights: Vec<&'static str>,
}

fn missing_rights(nodes: &[Refused]) -> Option<MissingRights<'_>> {
    let lacking: Vec<&Refused> = nodes.iter().filter(|node| !node.rights.is_empty()).collect();
    let user = lacking.first()?.user.as_str();
    let all = NEEDED.into_iter().chain([FOR_STRICT_MODE]).map(|(right, _)| right);
    let rights: Vec<&str> =
        all.filter(|right| lacking.iter().any(|node| node.rights.contains(right))).collect();
    let parts: Vec<String> = by_finding(lacking.iter().map(|node| (node.at.as_str(), &node.rights)))
        .iter()
        .map(|(rights, places)| format!("+{} on {}", rights.join(" +"), places.join(", ")))
        .collect();
    let noun = if rights.len() == 1 { "right" } else { "rights" };
    let why = format!("The daemon's user '{user}' lacks the {noun} {}.", parts.join("; "));
    let fails = lacking
        .iter()
        .any(|node| node.can_be_promoted && VITAL.iter().any(|right| node.rights.contains(right)));
    Some(MissingRights {
        severity: if fails { Severity::Fails } else { Severity::Advice },
        why,
        user,
        rights,
    })
}

/// The daemons don't tell which commands they send under another name.
fn missing_command(nodes: &[Refused]) -> Option<(Severity, String)> {
    let lacking: Vec<&Refused> = nodes.iter().filter(|node| node.lacks_slaveof).collect();
    let fails = lacking.iter().any(|node| node.can_be_promoted && node.has_fixed_role);
    let places = lacking.iter().map(|node| node.at.as_str()).collect::<Vec<_>>().join(", ");
    let effect = if fails {
        "No command can promote a replica"
    } else {
        "A failover works only if the daemons have another name for it"
    };
    let why = format!("SLAVEOF is renamed or removed on {places}. {effect}.");
    (!lacking.is_empty()).then_some((if fails { Severity::Fails } else { Severity::Advice }, why))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(at: &str, can_be_promoted: bool, rights: &[&'static str]) -> Refused {
        Refused {
            at: at.to_owned(),
            can_be_promoted,
            user: "sen".to_owned(),
            rights: rights.to_vec(),
            ..Refused::default()
        }
    }

    #[test]
    fn all_missing_rights_are_named_and_a_refused_promotion_fails() {
        let nodes = [
            node("a", false, &["role"]),
            node("b", true, &[SLAVEOF, "client|pause"]),
            node("c", true, &[SLAVEOF, "client|pause"]),
        ];
        let missing = missing_rights(&nodes).unwrap();
        assert_eq!(
            missing.why,
            "The daemon's user 'sen' lacks the rights +role on a; +slaveof +client|pause on b, c."
        );
        assert_eq!(missing.rights, [SLAVEOF, "client|pause", "role"]);
        assert_eq!(missing.severity, Severity::Fails);
        let nodes = [node("a", false, &[SLAVEOF]), node("b", true, &["client|pause"])];
        assert_eq!(missing_rights(&nodes).unwrap().severity, Severity::Advice);
        assert!(missing_rights(&[node("a", true, &[])]).is_none());
    }

    #[test]
    fn a_missing_command_fails_only_with_proof() {
        let lacking =
            |has_fixed_role| [Refused { lacks_slaveof: true, has_fixed_role, ..node("b", true, &[]) }];
        assert_eq!(missing_command(&lacking(true)).unwrap().0, Severity::Fails);
        assert_eq!(missing_command(&lacking(false)).unwrap().0, Severity::Advice);
        assert_eq!(missing_command(&[node("b", true, &[])]), None);
    }
}
