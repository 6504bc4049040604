//! Limits clients to queries: `vedette outside-read-only` and `vedette anonymous-read-only`.
//!
//! The lists name what is allowed, so a new command is refused until it is added.

use bytes::Bytes;

use super::client::Client;
use super::inner::Inner;
use super::peer::Peer;
use super::relations::Relations;
use crate::acl::DEFAULT_USER;
use crate::acl::session::Session as _;
use crate::protocol::commands::CommandSpec;
use crate::protocol::resp::Reply;

/// Checks a request that the client's user may run. The error is the reply.
pub(super) fn check(
    server: &Inner,
    client: &Client,
    spec: &CommandSpec,
    args: &[Bytes],
) -> Result<(), Reply> {
    let name = spec.full_name;
    if server.config.general.outside_read_only && server.is_outside(client) && !is_query(spec) {
        return Err(Reply::error(format!(
            "NOPERM '{name}' is not allowed at this port, which only answers queries"
        )));
    }
    let Some(relations) = server.relations.get() else { return Ok(()) };
    let is_anonymous = &*client.user() == DEFAULT_USER && server.acl.borrow().default_user_has_nopass();
    if !is_anonymous || allows(&**relations, &client.peer, client.fingerprint.borrow().as_deref(), spec, args)
    {
        return Ok(());
    }
    Err(Reply::error(refusal(&**relations, spec, args)))
}

/// The error for a request that a client without a login may not send.
fn refusal(relations: &dyn Relations, spec: &CommandSpec, args: &[Bytes]) -> String {
    // NAT can hide the address of a preStop hook. After NOPERM it would let its server stop. After INPROG it waits, while
    // the fleet moves the role by itself.
    if spec.names() == ("sentinel", "failover")
        && let [_, _, group] = args
        && str::from_utf8(group).is_ok_and(|group| relations.is_primary_deleted(group))
    {
        return "INPROG Failover already in progress".to_owned();
    }
    format!(
        "NOPERM '{}' is not allowed without a login. Use 'kubectl vedette', or see 'vedette anonymous-read-only' and \
         the chart value fleet.openPort",
        spec.full_name
    )
}

/// Whether a client without a login may send this request.
fn allows(
    relations: &dyn Relations,
    peer: &Peer,
    fingerprint: Option<&str>,
    spec: &CommandSpec,
    args: &[Bytes],
) -> bool {
    let Peer::Tcp { remote, local } = peer else { return true };
    let (ip, own) = (remote.ip().to_canonical(), local.ip().to_canonical());
    // 'kubectl exec' and 'port-forward' connect to loopback. The proxy of a service mesh passes on all other clients to
    // the Pod's address, and its source is loopback or that same address.
    if is_query(spec) || ip.is_loopback() && own.is_loopback() {
        return true;
    }
    let group = args.get(2).and_then(|name| str::from_utf8(name).ok()).unwrap_or_default();
    let is_allowed = match spec.names() {
        // The members ask each other, which must work whatever they know of Pods. With Leases this is never a vote.
        (
            "sentinel",
            "is-master-down-by-addr" | "is-primary-down-by-addr" | "explain" | "history" | "check-set",
        ) => true,
        ("sentinel", "backup-report") => {
            relations.is_backup(ip, fingerprint, group) || relations.is_node(ip, group)
        }
        // No switchover waits for the id '*'.
        ("sentinel", "forwarder") => {
            args.get(3).is_some_and(|id| id == "*")
                || fingerprint.is_some_and(|fingerprint| relations.is_forwarder(fingerprint, group))
        }
        ("sentinel", "info-cache") => args.len() == 3 && relations.is_node(ip, group),
        ("sentinel", "failover" | "check-failover" | "pause" | "resume" | "set" | "reset") => {
            relations.is_node(ip, group)
        }
        _ => false,
    };
    is_allowed || ip != own && relations.is_member(ip)
}

/// Whether client libraries send this command to find a primary and its replicas. It changes only its own connection.
fn is_query(spec: &CommandSpec) -> bool {
    match spec.names() {
        (_, "help") | ("acl", "whoami") => true,
        ("sentinel", name) => matches!(
            name,
            "get-master-addr-by-name"
                | "get-primary-addr-by-name"
                | "master"
                | "primary"
                | "masters"
                | "primaries"
                | "replicas"
                | "slaves"
                | "sentinels"
                | "myid"
                | "ckquorum"
        ),
        ("client", name) => matches!(
            name,
            "id" | "info"
                | "getname"
                | "setname"
                | "setinfo"
                | "capa"
                | "reply"
                | "tracking"
                | "trackinginfo"
                | "caching"
                | "getredir"
        ),
        (name, _) => matches!(
            name,
            "auth"
                | "hello"
                | "info"
                | "role"
                | "command"
                | "ping"
                | "quit"
                | "subscribe"
                | "psubscribe"
                | "unsubscribe"
                | "punsubscribe"
        ),
    }
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, SocketAddr};

    use super::*;
    use crate::protocol::commands::Table;
    use crate::protocol::identity::Identity;

    const OWN: &str = "10.0.0.1";
    const MEMBER: &str = "10.0.0.2";
    const NODE: &str = "10.0.0.3";
    const OTHER: &str = "10.0.0.4";

    struct Namespace;

    impl Relations for Namespace {
        fn is_member(&self, ip: IpAddr) -> bool {
            [OWN, MEMBER].contains(&&*ip.to_string())
        }
        fn is_node(&self, ip: IpAddr, group: &str) -> bool {
            ip.to_string() == NODE && group == "cache"
        }
        fn is_backup(&self, _: IpAddr, _: Option<&str>, _: &str) -> bool {
            false
        }
        fn is_forwarder(&self, fingerprint: &str, group: &str) -> bool {
            fingerprint == "of cache" && group == "cache"
        }
        fn is_primary_deleted(&self, group: &str) -> bool {
            group == "drained"
        }
    }

    #[test]
    fn the_password_of_a_forwarder_opens_one_command_for_one_group() {
        let table = Table::new(Identity::Redis80);
        let [remote, local] = [OTHER, OWN].map(|ip| SocketAddr::new(ip.parse().unwrap(), 1));
        for (fingerprint, request, expected) in [
            ("of cache", "SENTINEL FORWARDER cache id 0", true),
            ("of cache", "SENTINEL FORWARDER cache id 1 SUBSCRIBING", true),
            ("of cache", "SENTINEL FORWARDER orders id 0", false),
            ("of cache", "SENTINEL FAILOVER cache", false),
            ("of orders", "SENTINEL FORWARDER cache id 0", false),
        ] {
            let args: Vec<Bytes> = request.split(' ').map(Bytes::from).collect();
            let (peer, spec) = (Peer::Tcp { remote, local }, table.find(&args).ok().unwrap());
            assert_eq!(allows(&Namespace, &peer, Some(fingerprint), spec, &args), expected, "{request}");
        }
    }

    #[test]
    fn an_unknown_hook_of_a_deleted_primary_is_told_to_wait() {
        let table = Table::new(Identity::Redis80);
        for (request, code) in [
            ("SENTINEL FAILOVER drained", "INPROG"),
            ("SENTINEL FAILOVER drained TO h:1", "NOPERM"),
            ("SENTINEL FAILOVER cache", "NOPERM"),
            ("SENTINEL RESET drained", "NOPERM"),
        ] {
            let args: Vec<Bytes> = request.split(' ').map(Bytes::from).collect();
            assert!(
                refusal(&Namespace, table.find(&args).ok().unwrap(), &args).starts_with(code),
                "{request}"
            );
        }
    }

    #[test]
    fn what_a_client_without_a_login_may_do_depends_on_its_pod() {
        let table = Table::new(Identity::Redis80);
        for (from, to, request, expected) in [
            (OTHER, OWN, "CLIENT TRACKING ON OPTIN", true),
            (OTHER, OWN, "SENTINEL IS-MASTER-DOWN-BY-ADDR h 1 9 id", true),
            (OTHER, OWN, "SENTINEL FORWARDER cache * 0", true),
            (OTHER, OWN, "SENTINEL FORWARDER cache id 0", false),
            (OTHER, OWN, "SENTINEL FAILOVER cache", false),
            (OTHER, OWN, "SENTINEL FAILOVER drained", false),
            (OTHER, OWN, "SENTINEL FAILOVER drained TO h:1 ACCEPT-LOSS", false),
            (NODE, OWN, "SENTINEL FAILOVER cache", true),
            ("::ffff:10.0.0.3", OWN, "SENTINEL FAILOVER cache", true),
            (NODE, OWN, "SENTINEL FAILOVER orders", false),
            (NODE, OWN, "SENTINEL INFO-CACHE cache orders", false),
            (NODE, OWN, "SENTINEL RESET *", false),
            (NODE, OWN, "SHUTDOWN", false),
            (MEMBER, OWN, "SHUTDOWN", true),
            ("::1", "::1", "SHUTDOWN", true),
            ("127.0.0.6", OWN, "SHUTDOWN", false),
            (OWN, OWN, "SHUTDOWN", false),
        ] {
            let [remote, local] = [from, to].map(|ip| SocketAddr::new(ip.parse().unwrap(), 1));
            let args: Vec<Bytes> = request.split(' ').map(Bytes::from).collect();
            let spec = table.find(&args).ok().unwrap();
            assert_eq!(
                allows(&Namespace, &Peer::Tcp { remote, local }, None, spec, &args),
                expected,
                "{from}: {request}"
            );
        }
    }
}
