//! The passwords of a group. A changed password stays valid for a while beside the new one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use super::fleet_login;
use crate::kubernetes::ObjectId;
use crate::kubernetes::logins::group_password;
use crate::operator::plan::observed::ids::id;
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::{owners, pods, secrets};
use crate::operator::plan::rules::instances::strict;
use crate::operator::plan::rules::problem::Problem;
use crate::operator::plan::rules::step::Step;
use crate::operator::render::{self, FleetLogin, Password, Passwords};
use crate::operator::types::{RedisGroup, User};
use crate::types::conditions::Reason;

/// The key of the password in the Secrets for applications, and by default in those of the user.
const KEY: &str = "password";
/// Most former passwords of a user. The oldest ones stay, because applications keep the password of their start.
const MOST_PREVIOUS: usize = 8;

/// Where the password of one user is stored.
struct Login<'a> {
    /// The name of the Secret for applications.
    binding_name: String,
    /// That Secret, if it exists.
    binding: Option<&'a Value>,
    /// The name of the user's own Secret, and that Secret if it exists. Its password has priority.
    named: Option<(&'a str, Option<&'a Value>)>,
    /// The key of the password in that Secret.
    key: &'a str,
}

impl<'a> Login<'a> {
    fn new(group: &RedisGroup, seen: &'a Observed, suffix: &str, named: [&'a Option<String>; 2]) -> Self {
        let get = |name: &str| seen.secret(group, name);
        let [named, key] = named.map(Option::as_deref);
        let binding_name = format!("{}{suffix}", group.name());
        Self {
            binding: get(&binding_name),
            binding_name,
            named: named.map(|name| (name, get(name))),
            key: key.unwrap_or(KEY),
        }
    }

    fn of_default_user(group: &'a RedisGroup, seen: &'a Observed) -> Self {
        Self::new(group, seen, "-auth", [&group.spec.auth.secret_name, &group.spec.auth.secret_key])
    }

    fn of_user(group: &RedisGroup, seen: &'a Observed, user: &'a User) -> Self {
        Self::new(group, seen, &render::user_secret(&user.name), [&user.secret_name, &user.secret_key])
    }

    fn all(group: &'a RedisGroup, seen: &'a Observed) -> impl Iterator<Item = Self> {
        let users = group.spec.users.iter().map(|user| Self::of_user(group, seen, user));
        std::iter::once(Self::of_default_user(group, seen)).chain(users)
    }

    fn named_password(&self) -> Option<String> {
        render::text(self.named?.1?, self.key)
    }

    /// Whether the user's own Secret has the name of the one for applications. It then stays as it is.
    fn is_replaced(&self) -> bool {
        self.named.is_some_and(|(name, secret)| {
            name == self.binding_name && !secret.is_some_and(owners::is_managed)
        })
    }

    fn password(&self) -> Option<String> {
        self.named_password().or_else(|| render::text(self.binding.filter(|_| !self.is_replaced())?, KEY))
    }

    /// Reports a Secret without a password. The operator generates one only when it creates a Secret.
    fn problem(&self) -> Option<Problem> {
        let (name, key, advice) = match self.named {
            Some((name, _)) if self.named_password().is_none() => {
                (name, self.key, "Create the Secret with a password")
            }
            None if self.binding.is_some() && self.password().is_none() => {
                (&*self.binding_name, KEY, "Set a password, or delete the Secret to get a random one")
            }
            Some(_) | None => return None,
        };
        let message = format!(
            "The key '{key}' of the Secret '{name}' is missing, empty or not UTF-8. An earlier password, if \
             there is one, stays valid. {advice}"
        );
        Some(Problem::stalled(Reason::PasswordMissing, message))
    }
}

/// The passwords that are valid now, from the Secrets of the group. Missing ones come from `seen.new_passwords`.
pub(in crate::operator) fn passwords(group: &RedisGroup, seen: &Observed, fleet: &FleetLogin) -> Passwords {
    let text = |key: &str| render::text(secrets::users_secret(group, seen)?, key);
    let grace = i64::try_from(render::milliseconds(&group.spec.auth.grace) / 1000).unwrap_or(i64::MAX);
    let now = seen.now.as_second();
    let end = now.saturating_add(grace);
    // `first` is the password that the instances had before the operator recorded one.
    let with_previous = |user: &str, stored: Option<String>, new: String, first: Option<String>| {
        let [known, previous, earlier] = render::record_keys(user).map(|key| text(&key));
        let known = known.or_else(|| first.as_deref().map(render::password_hash));
        let is_lost = stored.is_none();
        let current = stored.unwrap_or(new);
        let hash = render::password_hash(&current);
        let mut all: Vec<(String, i64)> =
            previous.iter().chain(&earlier).flat_map(|text| text.lines()).filter_map(parse).collect();
        if let Some(known) = known.filter(|known| *known != hash) {
            // A change by the user ends the older passwords. The deletion of a Secret may be an accident.
            all.retain(|_| is_lost);
            all.insert(0, (known, end));
        } else if secrets::users_secret(group, seen).is_none() {
            all.extend(accepted(seen, user).into_iter().filter(|own| *own != hash).map(|own| (own, end)));
        }
        // A shorter `grace` also applies to a password that was replaced before.
        let all = all.into_iter().map(|(hash, until)| (hash, until.min(end)));
        let mut previous: Vec<_> = all.filter(|(_, until)| *until > now).collect();
        previous.drain(..previous.len().saturating_sub(MOST_PREVIOUS));
        Password { current, previous }
    };
    let of_user = |user: &User| {
        let new = render::password_hash(&format!("{}{}", seen.new_passwords.seed, user.name));
        with_previous(&user.name, Login::of_user(group, seen, user).password(), new, None)
    };
    let source = secrets::source_password(group, seen);
    let stored = Login::of_default_user(group, seen).password().or_else(|| source.clone());
    let has_foreign_pods = seen.pods.iter().any(pods::is_foreign);
    let new = seen.new_passwords.default_user.clone();
    let default_user = with_previous("default", stored, new, source.filter(|_| has_foreign_pods));
    let by_user = render::password_hash(&format!("{}{}", group.uid(), default_user.current));
    let by_key = seen.recovery_key.as_ref().map(|key| group_password(key, group.namespace(), group.uid()));
    Passwords {
        recovery: [by_user].into_iter().chain(by_key).collect(),
        default_user,
        is_open: !group.spec.auth.enabled,
        is_cluster: group.is_cluster(),
        is_strict: strict::is_concerned(group, seen),
        needs_replicas: !group.is_cluster() && render::needed_replicas(&group.spec) > 0,
        has_marks: strict::is_concerned(group, seen) || group.spec.storage.is_some() && !group.is_cluster(),
        users: group.spec.users.iter().map(of_user).collect(),
        fleet: fleet.clone(),
        operator: text(render::OPERATOR).unwrap_or_else(|| seen.new_passwords.operator.clone()),
    }
}

/// The hashes of the passwords that the group's own servers accept for a user.
fn accepted(seen: &Observed, user: &str) -> BTreeSet<String> {
    let own = seen.pods.iter().filter(|pod| !pods::is_foreign(pod));
    let lines = own.filter_map(|pod| seen.servers.report(pods::name(pod))).flat_map(|report| &report.users);
    let words = lines.filter(|line| line.split(' ').nth(1) == Some(user)).flat_map(|line| line.split(' '));
    words.filter_map(|word| word.strip_prefix('#')).map(str::to_owned).collect()
}

/// The time until the next previous password expires.
pub(in crate::operator) fn next_expiry(passwords: &Passwords, now: Timestamp) -> Option<Duration> {
    let all = passwords.users.iter().chain([&passwords.default_user]);
    let until = all.flat_map(|password| &password.previous).map(|(_, until)| *until).min()?;
    u64::try_from(until - now.as_second()).ok().map(Duration::from_secs)
}

/// The rules of each user for ACL SETUSER. Empty rules leave a user unchanged.
///
/// The rules contain only passwords that are stored in a Secret. A new password would be lost if the operator exits.
pub(in crate::operator) fn live_users(
    group: &RedisGroup,
    seen: &Observed,
    passwords: &Passwords,
) -> BTreeMap<String, String> {
    let is_stored = Login::of_default_user(group, seen).password().is_some();
    let replace = |hashes: String| if is_stored { format!("resetpass {hashes}") } else { String::new() };
    let mut users = BTreeMap::from([
        ("default".to_owned(), replace(passwords.default_rules())),
        (render::OPERATOR_USER.to_owned(), replace(passwords.operator_hashes())),
    ]);
    // During a change this user keeps its former passwords: the files in the Pods change only after a while.
    let reset = if fleet_login::is_final(&passwords.fleet) { "resetpass " } else { "" };
    users.insert("vedette".to_owned(), format!("{reset}{}", passwords.fleet_rules()));
    if group.spec.backup.is_some() {
        users.insert(render::BACKUP_USER.to_owned(), format!("reset {}", passwords.backup_rules()));
    }
    if group.spec.forwarder.is_some() {
        let rules = passwords.forwarder_rules(&group.spec);
        users.insert(render::FORWARDER_USER.to_owned(), format!("reset {rules}"));
    }
    if let Some(publish) = &group.spec.publish_pods {
        let rules = passwords.publisher_rules(&publish.prefix);
        users.insert(render::PUBLISHER_USER.to_owned(), format!("reset {rules}"));
    }
    for (user, password) in group.spec.users.iter().zip(&passwords.users) {
        let login = Login::of_user(group, seen, user);
        let [record, ..] = render::record_keys(&user.name);
        let is_new =
            secrets::users_secret(group, seen).and_then(|users| render::text(users, &record)).is_none();
        let rules = match login.password() {
            Some(_) => format!("reset {}", passwords.user_rules(&user.rules, password)),
            // The server checks the rules of a new user before they are written to the ACL file.
            None if is_new => format!("reset {} off", user.rules),
            None => String::new(),
        };
        users.insert(user.name.clone(), rules);
    }
    users
}

/// Reports the first Secret without a password.
pub(in crate::operator) fn missing(group: &RedisGroup, seen: &Observed) -> Option<Problem> {
    Login::all(group, seen).find_map(|login| login.problem())
}

/// The Secrets for applications that the operator doesn't write, because the user's own have their names.
pub(in crate::operator) fn replaced(group: &RedisGroup, seen: &Observed) -> Vec<ObjectId> {
    let replaced = Login::all(group, seen).filter(Login::is_replaced);
    replaced.map(|login| id(group, "v1", "Secret", &login.binding_name)).collect()
}

/// Warns of the first password that ends with a line feed, as `echo` and most editors add one.
pub(in crate::operator) fn line_feed(group: &RedisGroup, seen: &Observed) -> Option<String> {
    let login = Login::all(group, seen)
        .find(|login| login.password().is_some_and(|password| password.ends_with('\n')))?;
    let name = login.named.map_or(&*login.binding_name, |(name, _)| name);
    Some(format!(
        "The password in the Secret '{name}' ends with a line feed. It counts as a part of the password, so a client that \
         drops it can't log in. Remove it unless it is intended"
    ))
}

/// The writes that copy changed passwords from the user's Secrets to those for applications.
pub(in crate::operator) fn copies(group: &RedisGroup, seen: &Observed) -> Vec<Step> {
    let copy = |login: Login<'_>| {
        let (password, binding) = (login.named_password()?, login.binding.filter(|_| !login.is_replaced())?);
        let is_outdated = render::text(binding, KEY).as_ref() != Some(&password);
        is_outdated.then(|| Step::SetPassword(id(group, "v1", "Secret", &login.binding_name), password))
    };
    Login::all(group, seen).filter_map(copy).collect()
}

/// Parses `HASH SECONDS`.
fn parse(text: &str) -> Option<(String, i64)> {
    let (hash, until) = text.split_once(' ')?;
    Some((hash.to_owned(), until.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;
    use serde_json::json;

    use super::*;
    use crate::operator::plan::tests::typed;

    #[test]
    fn a_shorter_grace_applies_to_an_old_password() {
        let [_, previous, _] = render::record_keys("default");
        let users = json!({"data": {previous: ByteString("hash 86400".into())}});
        for (grace, expected) in [("48h", Some(86400)), ("1m", Some(60)), ("0s", None)] {
            let group: RedisGroup =
                typed(&json!({"metadata": {"name": "cache"}, "spec": {"auth": {"grace": grace}}}));
            let objects = BTreeMap::from([(id(&group, "v1", "Secret", "cache-users"), users.clone())]).into();
            let all = passwords(&group, &Observed { objects, ..Observed::default() }, &FleetLogin::default());
            assert_eq!(all.default_user.previous.first().map(|(_, until)| *until), expected);
        }
    }

    #[test]
    fn the_password_of_the_source_is_added_only_while_its_pods_exist() {
        let source = json!({"name": "redis", "password": {"secretName": "old", "key": "password"}});
        let spec = json!({"source": {"statefulSet": source}, "auth": {"secretName": "new"}});
        let group: RedisGroup =
            serde_json::from_value(json!({"metadata": {"name": "cache"}, "spec": spec})).unwrap();
        let secret = |name: &str| {
            (id(&group, "v1", "Secret", name), json!({"data": {"password": ByteString(name.into())}}))
        };
        let previous = |labels: Value| {
            let pods = vec![typed(&json!({"metadata": {"labels": labels}}))];
            let seen = Observed {
                objects: BTreeMap::from(["old", "new"].map(secret)).into(),
                pods,
                ..Observed::default()
            };
            let password = passwords(&group, &seen, &FleetLogin::default()).default_user;
            assert_eq!(password.current, "new");
            password.previous.into_iter().next().map(|(hash, _)| hash)
        };
        assert_eq!(previous(json!({})), Some(render::password_hash("old")));
        assert_eq!(previous(json!({render::GROUP_LABEL: "cache"})), None);
    }
}
