//! What follows from a change of users, passwords, TLS and Services.

use super::{Effect, counted, loss, warning};
use crate::operator::render;
use crate::operator::types::{GroupSpec, User};

/// The users that only `new` opens to any password.
pub(super) fn of_open_users(old: &GroupSpec, new: &GroupSpec) -> Vec<Effect> {
    let is_open = |user: &User| user.rules.split_whitespace().any(|rule| rule.eq_ignore_ascii_case("nopass"));
    let was_open = |name: &str| old.users.iter().any(|user| user.name == name && is_open(user));
    let opened = new.users.iter().filter(|user| is_open(user) && !was_open(&user.name));
    let text = |name: &str| {
        format!("The user '{name}' has the rule nopass: any password logs in, not only that in its Secret.")
    };
    opened.map(|user| warning(text(&user.name))).collect()
}

fn of_other_secret(user: &str, spec: &GroupSpec) -> Effect {
    let start = format!("If this changes the password of the user '{user}', the present one");
    match render::milliseconds(&spec.auth.grace) {
        0 => loss(format!("{start} stops working at once.")),
        _ => warning(format!("{start} works for another {}.", spec.auth.grace)),
    }
}

pub(super) fn of_edit(old: &GroupSpec, new: &GroupSpec) -> Vec<Effect> {
    let removed = old.users.iter().filter(|user| new.users.iter().all(|kept| kept.name != user.name));
    let mut all: Vec<Effect> = removed
        .map(|user| loss(format!("The user '{}' is removed, and its clients lose their access.", user.name)))
        .collect();
    for (before, after) in old
        .users
        .iter()
        .filter_map(|user| Some((user, new.users.iter().find(|kept| kept.name == user.name)?)))
    {
        if before.rules != after.rules {
            all.push(loss(format!(
                "The user '{}' gets other rights at once. Its clients may lose their access.",
                after.name
            )));
        }
        if (&before.secret_name, &before.secret_key) != (&after.secret_name, &after.secret_key) {
            all.push(of_other_secret(&after.name, new));
        }
    }
    all.extend(of_open_users(old, new));
    match (old.auth.enabled, new.auth.enabled) {
        (true, false) => all.push(warning("Everybody who can connect gets all rights, without a password.")),
        (false, true) => all.push(loss("Clients without the password lose their access.")),
        _ if (&old.auth.secret_name, &old.auth.secret_key)
            != (&new.auth.secret_name, &new.auth.secret_key) =>
        {
            all.push(of_other_secret("default", new));
        }
        _ => {}
    }
    if old.ports().iter().any(|port| !new.ports().contains(port))
        || !old.requires_client_certificates() && new.requires_client_certificates()
    {
        all.push(loss("Clients lose their access unless they use the new settings for TLS."));
    }
    all.extend((old.service != new.service).then(|| {
        warning("The Services change. That can change who reaches the group, and at which address.")
    }));
    if new.failover.min_replicas > old.failover.min_replicas {
        all.push(warning(format!(
            "A primary refuses writes while it has fewer than {} in sync.",
            counted(new.failover.min_replicas, "replica")
        )));
    }
    all
}
