//! The passwords of a group. A changed password stays valid for a while beside the new one.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use super::{Observed, id};
use crate::operator::render::{self, Passwords};
use crate::operator::types::RedisGroup;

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
