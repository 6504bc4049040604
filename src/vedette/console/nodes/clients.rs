//! Whether a replica would accept the clients of the primary after its promotion.

use super::acl::{self, Categories, Users};
use super::settings::Reach;
use super::users::{self, Difference};
use crate::console::daemons::finding;
use crate::console::places::by_finding;
use crate::console::probe::{Logins, Probe};
use crate::types::explanation::{Facts, Finding, Node, Severity};

pub(super) const USERS: &str = "users";
pub(super) const PROTECTED_MODE: &str = "protected-mode";
/// Most users that a finding names.
const MOST_NAMED: usize = 5;
/// Most categories of commands that are read. Servers have about 30.
const MOST_CATEGORIES: usize = 128;

/// A data node, with its users, its open logins and its settings for access.
pub(super) struct Surveyed<'a> {
    pub(super) node: &'a Node,
    pub(super) probe: Probe,
    pub(super) logins: Logins,
    pub(super) users: Option<Users>,
    reach: Option<Reach>,
}

impl<'a> Surveyed<'a> {
    pub(super) async fn read(node: &'a Node, mut probe: Probe) -> Self {
        let logins = probe.logins().await.unwrap_or_default();
        let users = probe.texts(&["ACL", "LIST"]).await.map(|lines| acl::parse(&lines));
        let reach = match &users {
            Some(users) => read_reach(&mut probe, node, users).await,
            None => None,
        };
        Self { node, probe, logins, users, reach }
    }

    /// The result of [`USERS`] for this replica. `None` if a node doesn't show its users.
    pub(super) async fn differences(&mut self, primary: &mut Self) -> Option<Vec<Difference>> {
        let (own, theirs) = self.users.as_ref().zip(primary.users.as_ref())?;
        let mut categories = Categories::default();
        if users::have_other_rules(theirs, own) {
            categories =
                read_categories(&mut primary.probe).await?.common(&read_categories(&mut self.probe).await?);
        }
        Some(users::compare(theirs, own, &primary.logins, &categories))
    }

    /// The result of [`PROTECTED_MODE`] for this replica. `None` if a node doesn't show its settings.
    pub(super) fn is_protected_unlike(&self, primary: &Self) -> Option<bool> {
        Some(self.reach.as_ref()?.refuses_clients_of(primary.reach.as_ref()?))
    }
}

async fn read_reach(probe: &mut Probe, node: &Node, users: &Users) -> Option<Reach> {
    Some(Reach {
        has_protected_mode: probe.setting("protected-mode").await? == "yes",
        is_open: users.get("default").is_some_and(|user| user.needs_no_password),
        bind: probe.setting("bind").await?,
        is_redis_6: node.server.version.as_ref().is_some_and(|version| version.starts_with("Redis 6.")),
    })
}

async fn read_categories(probe: &mut Probe) -> Option<Categories> {
    let mut categories = Categories::default();
    for name in probe.texts(&["ACL", "CAT"]).await?.iter().take(MOST_CATEGORIES) {
        categories.add(name, &probe.texts(&["ACL", "CAT", name]).await?);
    }
    Some(categories)
}

/// One finding about all differences. Each comes with the address of its replica.
pub(super) fn other_users(facts: &Facts, differences: &[(&str, Difference)]) -> Option<Finding> {
    let mut merged = by_finding(differences.iter().map(|(at, difference)| (*at, difference)));
    merged.sort_by_key(|(difference, _)| !difference.is_outage);
    let (severity, title) = if merged.first()?.0.is_outage {
        (Severity::Fails, "Clients or replicas would be refused after a failover")
    } else {
        (Severity::Advice, "The data nodes have different users")
    };
    let sentence = |(Difference { user, how, is_outage }, places): &(&Difference, Vec<&str>)| {
        let in_use = if *is_outage { ", which is in use" } else { "" };
        format!("The primary has the user '{user}'{in_use}. On {} it {how}.", places.join(", "))
    };
    let mut why: Vec<String> = merged.iter().take(MOST_NAMED).map(sentence).collect();
    if merged.len() > MOST_NAMED {
        why.push(format!("Further differences: {}.", merged.len() - MOST_NAMED));
    }
    let remedy = "Give all data nodes the same users, passwords and rules: they are not replicated. ACL LIST shows them.";
    Some(finding(facts, USERS, severity, title, why.join(" "), remedy))
}

/// The finding about the replicas that are in protected mode, unlike the primary.
pub(super) fn protected_mode(facts: &Facts, nodes: &[&Node]) -> Option<Finding> {
    let places = nodes.iter().map(|node| node.address.as_str()).collect::<Vec<_>>().join(", ");
    let why =
        format!("Protected mode refuses clients from other hosts on {places}. The primary accepts them.");
    let remedy = "Give all data nodes the same password and the same protected-mode. It applies while the default user \
                  has no password.";
    let title = "Clients on other hosts would be refused after a failover";
    (!nodes.is_empty()).then(|| finding(facts, PROTECTED_MODE, Severity::Fails, title, why, remedy))
}

/// Finds a change of a password that wasn't finished.
pub(super) fn old_password(facts: &Facts, nodes: &[Surveyed<'_>]) -> Option<Finding> {
    // The operator keeps a former password on purpose, and removes it itself.
    if facts.primary.server.is_of_operator() {
        return None;
    }
    nodes.iter().find_map(|one| {
        let names: Vec<&str> = users::with_old_password(one.users.as_ref()?).take(MOST_NAMED).collect();
        let who = match names[..] {
            [] => return None,
            [name] => format!("The user '{name}' has"),
            _ => format!("The users '{}' have", names.join("', '")),
        };
        let why =
            format!("{who} several passwords on {}, as during a change of the password.", one.node.address);
        let remedy =
            "When all clients, replicas and daemons use the new one, remove the old one on each data node.";
        Some(finding(facts, "old-password", Severity::Advice, "An old password may still work", why, remedy))
    })
}
