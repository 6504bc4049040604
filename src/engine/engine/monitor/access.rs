//! Instances that reply but refuse this daemon, because of its certificate or its credentials. The log says
//! what to correct.
//!
//! Such an instance is subjectively down, as with redis-sentinel. But if it has never accepted this daemon,
//! the fault is most likely in this daemon's own configuration. Then this daemon's opinion doesn't count, and
//! it starts no failover.

use super::{requests, returned};
use crate::engine::state::addresses::Address;
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::{InstanceRef, Kind};
use crate::engine::state::links::{Request, Tag};
use crate::engine::state::refusals::is_wrong_password;
use crate::engine::state::strict::RulesPart;
use crate::engine::state::{State, registry};
use crate::protocol::hello::Hello;
use crate::types::action::{Actions, Level};
use crate::types::ids::ConnId;
use crate::types::input::Secret;
use crate::types::time::Time;

/// A TLS connection failed. `alive` tells whether the other side took part in the handshake.
pub(crate) fn tls_failed(
    state: &mut State,
    conn: ConnId,
    cause: &str,
    alive: bool,
    now: Time,
    out: &mut Actions,
) {
    let Some((id, _)) = state.shared.links.find(conn) else { return };
    let user = state.users(id).into_iter().next();
    let (mut cx, groups) = state.split(now, out);
    if let Some(link) = cx.shared.links.get_mut(id).filter(|_| alive) {
        (link.refused_on, link.refused_at) = (Some(conn), now);
    }
    let Some((group, which)) = user else { return };
    let Some(group) = groups.get(&group) else { return };
    let Some(instance) = group.get(&which) else { return };
    let address = instance.address.shown_with_port(false);
    let text = format!("The TLS connection to '{address}' failed: {cause}");
    cx.warn_once(Some(group), &text.clone(), text);
}

/// Whether an error is a refusal that an administrator must correct. ROLE and the steps of a switchover have
/// alternatives, naming a connection is optional, and a refused change or round is reported for itself.
pub(crate) fn is_refusal(text: &str, tag: &Tag) -> bool {
    let no_right = text.starts_with("NOPERM")
        && !text.contains("setname")
        && !tag.is_change()
        && !matches!(
            tag,
            Tag::Role(_)
                | Tag::RoleCheck(_)
                | Tag::Rules(_)
                | Tag::Mark
                | Tag::Marker(_)
                | Tag::Report(_)
                | Tag::Round(..)
                | Tag::Coordination(_, Request::Switchover { .. } | Request::Clients)
        );
    no_right || is_wrong_password(text) && !matches!(tag, Tag::Password | Tag::Rules(RulesPart::Login(_)))
}

/// An instance refused a command because of missing credentials or rights.
pub(crate) fn refused(group: &Group, which: &InstanceRef, conn: ConnId, text: &str, cx: &mut Context<'_>) {
    let Some(instance) = group.get(which) else { return };
    let (link, kind) = (instance.link, instance.kind);
    if let Some(link) = cx.shared.links.get_mut(link) {
        (link.refused_on, link.refused_at) = (Some(conn), cx.now);
        if kind != Kind::Peer
            && is_wrong_password(text)
            && requests::has_former_password(group, cx)
            && let Some(link) = cx.shared.links.get_mut(instance.link)
            && link.password.refused()
        {
            cx.close_conns(instance.link);
            cx.shared.marked.insert(group.id);
            return;
        }
    }
    let address = instance.address.shown_with_port(false);
    let (user, pass) = directives(group, kind, cx);
    let given = requests::auth(group, kind, false, cx).is_some();
    let advice = if text.starts_with("NOPERM") {
        let named = user.map_or_else(|| "'default'".to_owned(), |user| format!("in '{user}'"));
        format!("refuses a command ({text}): give the user {named} this right")
    } else if given {
        let user = user.map(|user| format!(" and '{user}'")).unwrap_or_default();
        format!("refuses this Sentinel's credentials: correct '{pass}'{user}")
    } else {
        format!("asks for a password: set '{pass}'")
    };
    let name = if kind == Kind::Peer { "Sentinel" } else { group.name.as_str() };
    cx.warn_once(Some(group), &format!("{name} {advice}"), format!("The instance '{address}' {advice}"));
    // Only a new connection logs in. The node may have got the user or the password since.
    let command = cx.shared.links.get(link).and_then(|link| link.command.as_ref());
    let pause = cx.shared.periods.min_link_reconnect_period();
    let is_old = command.is_some_and(|command| command.id == conn && cx.now >= command.opened_at + pause);
    if is_old && given && kind != Kind::Peer && is_wrong_password(text) {
        cx.close_conns(link);
        cx.shared.marked.insert(group.id);
    }
}

/// The directives that set the user (if there is one) and the password for an instance.
fn directives(group: &Group, kind: Kind, cx: &Context<'_>) -> (Option<String>, String) {
    let secrets = &cx.shared.secrets;
    match kind {
        Kind::Primary | Kind::Replica => {
            let name = &group.name;
            let from_file = secrets.contains_key(&Secret::AuthUser(Some(name.clone())))
                || secrets.contains_key(&Secret::AuthUser(None));
            let user = group.options.auth_user.is_some() || from_file;
            (user.then(|| format!("sentinel auth-user {name}")), format!("sentinel auth-pass {name}"))
        }
        Kind::Peer if cx.shared.sentinel_pass.is_some() || secrets.contains_key(&Secret::SentinelPass) => {
            let user = cx.shared.sentinel_user.as_ref().map(|_| "sentinel sentinel-user".to_owned());
            (user, "sentinel sentinel-pass".to_owned())
        }
        // All Sentinels of a fleet are expected to have the same password.
        Kind::Peer => (None, "requirepass".to_owned()),
    }
}

/// Whether the primary has always refused this daemon. Then this daemon must not act on its own opinion that
/// the primary is down.
pub(crate) fn is_own_fault(group: &Group, cx: &Context<'_>) -> bool {
    let link = cx.shared.links.get(group.primary.link);
    link.is_some_and(|link| link.refused_on.is_some() && !link.was_ok)
}

/// A hello contains this daemon's own id. If it was sent from another address, that daemon has a copy of the
/// id.
pub(crate) fn hello_with_own_id(hello: &Hello<'_>, cx: &mut Context<'_>) {
    let at = Address { host: hello.host.to_owned(), ip: hello.host.parse().ok(), port: hello.port };
    if cx.is_own_address(&at) {
        return;
    }
    cx.shared.own_id_at = Some((at.clone(), cx.now));
    let text = format!(
        "The Sentinel at '{}' has the same id as this one, so neither counts the other as a peer: remove \
         'sentinel myid' from the copied configuration file and restart that Sentinel",
        at.shown_with_port(true)
    );
    cx.warn_once(None, &text.clone(), text);
}

/// Closes the links to the primary and all replicas, so that they reconnect with new credentials.
pub(crate) fn use_new_login(group: &mut Group, cx: &mut Context<'_>) {
    for link in std::iter::once(&group.primary).chain(group.replicas.values()).map(|instance| instance.link) {
        cx.drop_link(link);
    }
    returned::note_possible_return(group, cx);
    cx.shared.marked.insert(group.id);
}

/// A credential has changed. The links that use it reconnect.
pub(crate) fn take_secret(
    state: &mut State,
    secret: Secret,
    value: Option<String>,
    former: Option<String>,
    now: Time,
    out: &mut Actions,
) {
    let old = match value.clone() {
        Some(value) => state.shared.secrets.insert(secret.clone(), value),
        None => state.shared.secrets.remove(&secret),
    };
    if matches!(secret, Secret::AuthPass(_)) {
        // Data nodes change their password one after the other, so some still need the previous one.
        match former.or_else(|| old.clone()).filter(|former| value.as_ref() != Some(former)) {
            Some(former) => state.shared.former_passes.insert(secret.clone(), former),
            None => state.shared.former_passes.remove(&secret),
        };
    }
    if old == value {
        return;
    }
    let (mut cx, groups) = state.split(now, out);
    match secret {
        Secret::AuthUser(about) | Secret::AuthPass(about) => {
            for group in groups.values_mut() {
                if about.as_ref().is_none_or(|name| *name == group.name) {
                    use_new_login(group, &mut cx);
                }
            }
        }
        Secret::SentinelPass => registry::drop_peer_links(state, now, out),
        Secret::FleetKey => {
            let (level, text) = match value {
                Some(_) => (
                    Level::Notice,
                    "The fleet key was read: only hellos and votes that it signs are accepted",
                ),
                None => (
                    Level::Warning,
                    "The fleet key file is empty: other Sentinels are ignored until it contains a key",
                ),
            };
            cx.log(level, None, text.to_owned());
        }
    }
}
