//! Compares the users of the primary with those of a replica. Users are not replicated.

use super::acl::{Categories, Lost, Rules, User, Users};
use crate::console::probe::Logins;

/// Most commands or patterns that a sentence names.
const MOST_NAMED: usize = 3;
/// What a replica sends to its primary.
const REPLICATION: [&str; 2] = ["psync", "replconf"];

/// How a user of the primary differs on a replica.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Difference {
    pub(super) user: String,
    /// Follows "On the replica it".
    pub(super) how: String,
    /// Whether clients or replicas that use the primary now would be refused.
    pub(super) is_outage: bool,
}

/// The kinds of connections that the replica would refuse for this user.
#[derive(Clone, Copy, Default)]
struct Victims {
    clients: bool,
    replicas: bool,
}

/// Whether [`compare`] needs the categories of the commands.
pub(super) fn have_other_rules(primary: &Users, replica: &Users) -> bool {
    primary.iter().any(|(name, user)| replica.get(name).is_some_and(|other| other.rules != user.rules))
}

/// `logins` are those on the primary. The worst difference comes first.
pub(super) fn compare(
    primary: &Users,
    replica: &Users,
    logins: &Logins,
    categories: &Categories,
) -> Vec<Difference> {
    let has_keys = |user: &User| user.rules.iter().any(|rules| !rules.keys.is_empty());
    let with_keys = primary.values().filter(|user| has_keys(user)).count();
    let mut all = Vec::new();
    for (name, user) in primary {
        let Some((how, victims)) = difference(user, replica.get(name), categories) else { continue };
        // If no other user reaches any key, clients need this one, also while none is connected.
        let has_clients = logins.of_clients.contains(name) || with_keys == 1 && has_keys(user);
        let is_outage =
            victims.clients && has_clients || victims.replicas && logins.of_replicas.contains(name);
        all.push(Difference { user: name.clone(), how, is_outage });
    }
    all.sort_by_key(|difference| !difference.is_outage);
    all
}

fn difference(user: &User, other: Option<&User>, categories: &Categories) -> Option<(String, Victims)> {
    let everyone = Victims { clients: true, replicas: true };
    let Some(other) = other else { return Some(("is missing or off".to_owned(), everyone)) };
    if !other.needs_no_password && user.hashes.is_disjoint(&other.hashes) {
        let how = if user.needs_no_password { "needs a password" } else { "has another password" };
        return Some((how.to_owned(), everyone));
    }
    if let Some(lost) = lost_rights(&user.rules, &other.rules, categories) {
        // With selectors, several sets of rules may add up to the same rights.
        let is_certain = other.rules.len() == 1;
        let is_ordinary = |command: &String| !categories.is_for_administrators(command);
        let victims = Victims {
            clients: is_certain && (!lost.keys.is_empty() || lost.commands.iter().any(is_ordinary)),
            replicas: is_certain
                && lost.commands.iter().any(|command| REPLICATION.contains(&command.as_str())),
        };
        return Some((format!("lacks {}", names(&lost)), victims));
    }
    let how = if user.hashes == other.hashes {
        format!("also has {}", names(&lost_rights(&other.rules, &user.rules, categories)?))
    } else if other.needs_no_password {
        "needs no password".to_owned()
    } else {
        "has other passwords besides a common one".to_owned()
    };
    Some((how, Victims::default()))
}

/// What the first set of rules in `own` loses that no set in `others` covers.
fn lost_rights(own: &[Rules], others: &[Rules], categories: &Categories) -> Option<Lost> {
    let least =
        |rules: &Rules| others.iter().map(|other| rules.lost_in(other, categories)).min_by_key(Lost::count);
    own.iter().filter_map(least).find(|lost| lost.count() > 0)
}

fn names(lost: &Lost) -> String {
    let commands = lost.commands.iter().map(|command| format!("+{command}"));
    let all = lost.keys.iter().chain(&lost.channels).cloned().chain(commands);
    let named = all.take(MOST_NAMED).collect::<Vec<_>>().join(" ");
    match lost.count().saturating_sub(MOST_NAMED) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

/// The users with several passwords.
pub(super) fn with_old_password(users: &Users) -> impl Iterator<Item = &str> {
    users.iter().filter(|(_, user)| user.hashes.len() > 1).map(|(name, _)| name.as_str())
}

#[cfg(test)]
mod tests {
    use super::super::acl::parse;
    use super::*;

    const CLIENT: &str = "id=1 name= flags=N cmd=set user=app";
    const REPLICA: &str = "id=1 name= flags=S cmd=replconf user=app";

    fn categories(set_is_in: &str) -> Categories {
        let mut all = Categories::default();
        all.add("read", &["get", "keys"]);
        all.add("string", &["get", "set"]);
        all.add(set_is_in, &["set"]);
        all.add("dangerous", &["keys", "psync", "client|kill"]);
        all.add("slow", &["client", "client|kill"]);
        all
    }

    /// The difference of the user `app`, beside a default user that is the same on both nodes.
    fn judge(primary: &str, replica: &str, connections: &str) -> Option<(String, bool)> {
        let users = |rules| parse(&[format!("user app {rules}"), "user default on #0 ~* +@all".to_owned()]);
        let common = categories("write").common(&categories("write"));
        let found = compare(&users(primary), &users(replica), &Logins::parse(connections), &common).pop()?;
        Some((found.how, found.is_outage))
    }

    #[test]
    fn a_difference_is_an_outage_if_a_connected_client_or_replica_would_be_refused() {
        let all = "on #1 ~* &* +@all";
        for (replica, how, for_clients, for_replicas) in [
            ("off #1 ~* &* +@all", "is missing or off", true, true),
            ("on #2 ~* &* +@all", "has another password", true, true),
            ("on #1 ~* &* +@all -@write", "lacks +set", true, false),
            ("on #1 %R~* &* +@all", "lacks ~*", true, false),
            ("on #1 ~* &* +@all -psync", "lacks +psync", false, true),
            ("on #1 ~* &* +@all -client", "lacks +client|kill", false, false),
            ("on #1 ~* resetchannels +@all", "lacks &*", false, false),
            ("on #1 ~* &* +@all -set (~* &* -@all +set)", "lacks +set", false, false),
            ("on #1 #2 ~* &* +@all", "has other passwords besides a common one", false, false),
            ("on nopass ~* &* +@all", "needs no password", false, false),
        ] {
            assert_eq!(judge(all, replica, CLIENT), Some((how.to_owned(), for_clients)));
            assert_eq!(judge(all, replica, REPLICA), Some((how.to_owned(), for_replicas)));
            let others = "name=sentinel-1-cmd cmd=ping user=app\nname= cmd=client|list user=app";
            assert_eq!(judge(all, replica, others), Some((how.to_owned(), false)));
        }
        assert_eq!(
            judge("on #1 %R~a:* +get", "on #1 ~a* +get", CLIENT),
            Some(("also has ~a*".to_owned(), false))
        );
    }

    #[test]
    fn clients_need_the_only_user_that_reaches_keys() {
        let primary = parse(&["user default on #1 ~* +@all", "user copier on #1 -@all +psync"]);
        let found = compare(&primary, &Users::new(), &Logins::default(), &Categories::default());
        let found: Vec<_> = found.iter().map(|one| (one.user.as_str(), one.is_outage)).collect();
        assert_eq!(found, [("default", true), ("copier", false)]);
    }

    #[test]
    fn other_spellings_of_the_same_rules_are_no_difference() {
        let old = "on #1 ~a* ~b* resetchannels -@all +@string (~c* resetchannels -@all +get +keys)";
        let new = "on sanitize-payload #1 ~b* ~a* resetchannels -@all +@read +@write -@dangerous (~c* resetchannels -@all +@read)";
        assert_eq!(judge(old, new, CLIENT), None);
        assert_eq!(judge("on #1 ~* &* +@all", "on #1 ~* +@all", CLIENT), None);
        // A command that has moved to another category is left out.
        let users = |rules: &str| parse(&[format!("user app on #1 ~* {rules}")]);
        let common = categories("write").common(&categories("other"));
        assert_eq!(compare(&users("+@string"), &users("+get +@other"), &Logins::default(), &common), []);
    }
}
