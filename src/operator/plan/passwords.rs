//! The passwords of a group. A changed password stays valid for a while beside the new one.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use super::{Observed, Problem, id};
use crate::operator::render::{self, Passwords};
use crate::operator::types::{RedisGroup, User};

/// The passwords that are valid now, from the Secrets of the group. Missing ones come from `seen.new_passwords`.
/// Also returns the time until the previous password expires.
pub(super) fn passwords(
    group: &RedisGroup,
    seen: &Observed,
    binding: Option<&Value>,
    users: Option<&Value>,
    fleet: &str,
) -> (Passwords, Option<Duration>) {
    let text = |key| users.and_then(|users| render::text(users, key));
    let current = binding.and_then(render::password).or_else(|| source_password(group, seen));
    let current = current.unwrap_or_else(|| seen.new_passwords.default_user.clone());
    let hash = render::password_hash(&current);
    let previous = match text(render::CURRENT) {
        Some(known) if known != hash => {
            let grace =
                i64::try_from(render::milliseconds(&group.spec.auth.grace) / 1000).unwrap_or(i64::MAX);
            Some((known, seen.now.as_second().saturating_add(grace)))
        }
        Some(_) | None => text(render::PREVIOUS).as_deref().and_then(parse),
    };
    let previous = previous.filter(|(_, until)| *until > seen.now.as_second());
    let ends_in = previous.as_ref().map(|(_, until)| until - seen.now.as_second());
    let passwords = Passwords {
        current,
        is_open: !group.spec.auth.enabled,
        previous,
        fleet: fleet.to_owned(),
        operator: text(render::OPERATOR).unwrap_or_else(|| seen.new_passwords.operator.clone()),
    };
    (passwords, ends_in.and_then(|seconds| u64::try_from(seconds).ok()).map(Duration::from_secs))
}

/// The passwords of the additional users, in their order. Missing ones come from `seen.new_passwords`.
pub(super) fn user_passwords(group: &RedisGroup, seen: &Observed) -> Vec<String> {
    let password = |user: &User| {
        let known = secret(group, seen, &render::user_secret(&user.name)).and_then(render::password);
        known.unwrap_or_else(|| render::password_hash(&format!("{}{}", seen.new_passwords.seed, user.name)))
    };
    group.spec.users.iter().map(password).collect()
}

/// The rules of each user for ACL SETUSER. Empty rules leave a user unchanged.
///
/// The rules contain only passwords that are stored in a Secret. A new password would be lost if the operator exits.
pub(super) fn live_users(
    group: &RedisGroup,
    seen: &Observed,
    passwords: &Passwords,
) -> BTreeMap<String, String> {
    let stored = secret(group, seen, "-auth").and_then(render::password);
    let default_rules = stored.map(|_| format!("resetpass{}", passwords.hashes()));
    let mut users = BTreeMap::from([("default".to_owned(), default_rules.unwrap_or_default())]);
    for user in &group.spec.users {
        let rules = match secret(group, seen, &render::user_secret(&user.name)) {
            Some(secret) => render::password(secret)
                .map(|password| format!("reset {}", render::user_rules(&user.rules, &password))),
            // The server checks the rules of a new user before they are written to the ACL file.
            None => Some(format!("reset {} off", user.rules)),
        };
        users.insert(user.name.clone(), rules.unwrap_or_default());
    }
    users
}

/// Reports a Secret without a password. The operator writes a password only when it creates the Secret.
pub(super) fn missing(group: &RedisGroup, seen: &Observed) -> Option<Problem> {
    let of_users = group.spec.users.iter().map(|user| render::user_secret(&user.name));
    let suffix = of_users.chain(["-auth".to_owned()]).find(|suffix| {
        secret(group, seen, suffix).is_some_and(|secret| render::password(secret).is_none())
    })?;
    let message = format!(
        "The key 'password' of the Secret '{}{suffix}' is missing, empty or not UTF-8, so the last password stays \
         valid. Set a password, or delete the Secret to get a random one",
        group.name()
    );
    Some(Problem { reason: "PasswordMissing", message, is_stalled: true })
}

/// The Secret whose name is the group's name with this suffix.
pub(super) fn secret<'a>(group: &RedisGroup, seen: &'a Observed, suffix: &str) -> Option<&'a Value> {
    seen.objects.get(&id(group, "v1", "Secret", &format!("{}{suffix}", group.name())))
}

/// The password of the instances that are taken over.
pub(super) fn source_password(group: &RedisGroup, seen: &Observed) -> Option<String> {
    let place = group.spec.source.as_ref()?.stateful_set.password.as_ref()?;
    render::text(seen.objects.get(&id(group, "v1", "Secret", &place.secret_name))?, &place.key)
}

/// Parses `HASH SECONDS`.
fn parse(text: &str) -> Option<(String, i64)> {
    let (hash, until) = text.split_once(' ')?;
    Some((hash.to_owned(), until.parse().ok()?))
}

/// Formats a time as metav1.Time.
pub(super) fn written(time: Timestamp) -> String {
    format!("{time:.0}")
}
