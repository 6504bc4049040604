//! What the operator sends to running instances, and what they reply.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{Certificates, Observed, certificates, passwords, pods};
use crate::operator::render;
use crate::operator::types::RedisGroup;

/// The configuration that the operator sends to running instances.
#[derive(Clone, Default)]
pub(in crate::operator) struct Live {
    /// The passwords of the user `vedette-operator`.
    pub(in crate::operator) passwords: [String; 2],
    /// All users, and their rules.
    pub(in crate::operator) users: BTreeMap<String, String>,
    /// Directives and their values.
    pub(in crate::operator) settings: BTreeMap<String, String>,
    /// Whether `maxmemory` follows the memory limit, because `spec.config` doesn't set it.
    pub(in crate::operator) derives_maxmemory: bool,
    /// The certificates, with those of former CAs. `None` without TLS.
    pub(in crate::operator) certificates: Option<Certificates>,
    /// Whether the operator may change the instances that it created.
    pub(in crate::operator) may_change: bool,
    /// For instances that another program created.
    pub(in crate::operator) foreign: Foreign,
}

impl Live {
    /// The directives for one instance. After the memory limit was raised, an old Pod keeps its `maxmemory`:
    /// otherwise its data could grow until the kernel kills the server.
    pub(in crate::operator) fn settings_for(&self, pod: &Value) -> BTreeMap<String, String> {
        let mut settings = self.settings.clone();
        if !pods::is_ready(pod) {
            // With an outdated value, the server may refuse the vedettes, and so never get a role.
            settings.retain(|name, _| name == render::AUTH_CLIENTS);
        }
        if self.derives_maxmemory
            && let Some(value) = settings.get_mut(render::MAXMEMORY)
            && let Some(allowed) = pods::memory_limit(pod).map(render::maxmemory)
            && value.parse().is_ok_and(|wanted: u64| wanted > allowed)
        {
            *value = allowed.to_string();
        }
        settings
    }
}

/// What instances need before the group can take them over. They stay otherwise unchanged until their Pods are
/// replaced.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct Foreign {
    /// The passwords that their default user may have.
    pub(in crate::operator) passwords: Vec<String>,
    /// The users that they lack, each as a line of an ACL file.
    pub(in crate::operator) users: Vec<String>,
    /// Whether the default user of the group needs a password.
    pub(in crate::operator) needs_password: bool,
}

/// What the running instances replied.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct Applied {
    /// Settings that only a restart changes.
    pub(in crate::operator) needs_restart: BTreeMap<String, String>,
    /// Invalid settings, and the server's reason.
    pub(in crate::operator) refused: BTreeMap<String, String>,
    /// Whether all instances present the newest certificate.
    pub(in crate::operator) has_new_certificates: bool,
    /// Pods whose server is a primary, or a replica whose link to the primary is up.
    pub(in crate::operator) in_sync: BTreeSet<String>,
    /// Pods that could not be asked, and why.
    pub(in crate::operator) unreachable: BTreeMap<String, String>,
}

/// The configuration to send to the running instances before the plan is made. `None` if there are none yet.
pub(in crate::operator) fn live(group: &RedisGroup, seen: &Observed) -> Option<Live> {
    let users = passwords::users_secret(group, seen)
        .filter(|users| render::text(users, render::OPERATOR).is_some())?;
    if group.spec.paused {
        return None;
    }
    let fleet = passwords::fleet_password(group, seen).or_else(|| render::text(users, "vedette"))?;
    let passwords = passwords::passwords(group, seen, &fleet);
    let mut settings = render::settings(&group.spec);
    settings.insert("masterauth".to_owned(), fleet);
    let lines = render::text(users, "users.acl").unwrap_or_default();
    let foreign = Foreign {
        passwords: [Some(passwords.default_user.current.clone()), passwords::source_password(group, seen)]
            .into_iter()
            .flatten()
            .collect(),
        users: lines.lines().skip(1).map(str::to_owned).collect(),
        needs_password: group.spec.auth.enabled,
    };
    // The plan reports missing or incomplete certificates.
    let certificates = certificates::certificates(group, seen).ok()?;
    Some(Live {
        users: passwords::live_users(group, seen, &passwords),
        passwords: [passwords.operator, passwords.recovery],
        settings,
        derives_maxmemory: !group.spec.config.contains_key(render::MAXMEMORY),
        certificates,
        may_change: group.may_change(),
        foreign,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_instance_that_is_not_ready_learns_only_whether_clients_need_a_certificate() {
        let settings = [(render::AUTH_CLIENTS, "no"), ("maxmemory-policy", "allkeys-lru")];
        let live = Live {
            settings: settings.map(|(name, value)| (name.into(), value.into())).into(),
            ..Live::default()
        };
        let pod = |ready: &str| json!({"status": {"conditions": [{"type": "Ready", "status": ready}]}});
        assert_eq!(live.settings_for(&pod("True")), live.settings);
        assert_eq!(Vec::from_iter(live.settings_for(&pod("False")).keys()), [render::AUTH_CLIENTS]);
    }
}
