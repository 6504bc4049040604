//! The reply of a data node to INFO, as a claim needs it.

use std::time::Duration;

use super::messages::{Details, NodeStatus, Role};
use crate::engine::policy::Disk;
use crate::engine::state::addresses::{Address, literal};
use crate::engine::state::copies::Evidence;
use crate::protocol::info::Info;
use crate::protocol::resp::Reply;
use crate::protocol::role;
use crate::types::ids::RunId;

/// A primary sends a ping every ten seconds.
const LONGEST_SILENCE: u64 = 12;

/// `None` if the run id or the role is missing.
pub(crate) fn parse_all(reply: &Reply) -> Option<(NodeStatus, Details)> {
    let Reply::Bulk(text) = reply else { return None };
    let info = Info::parse(text).filter(|info| !info.run_id.is_empty())?;
    let loading = info.loading || info.async_loading;
    let role = match info.role? {
        role::Role::Primary => Role::Primary,
        role::Role::Replica => {
            let (host, port) = info.primary.unwrap_or_default();
            Role::Replica { of: address(host, port) }
        }
    };
    let is_emptied = info.is_emptied();
    let details = Details {
        fork: info.fork,
        replicas: info.connected_replicas,
        good_replicas: info.good_replicas,
        evidence: Evidence::of(&info),
        is_emptied,
        is_silent: info.silent_seconds > Some(LONGEST_SILENCE),
        disk: disk(&info),
        keys: Some(info.keys),
        link_age: Duration::from_secs(info.link_down_seconds.or(info.silent_seconds).unwrap_or(0)),
        ..Details::default()
    };
    let status = NodeStatus {
        run_id: RunId::from(info.run_id),
        replication_id: info.replication_id.to_owned(),
        earlier_id: info.previous_id.to_owned(),
        offset: info.offset(),
        // A node with a full disk would be replaced again at once.
        busy: loading || info.synchronizes || info.has_failed_write,
        loading,
        linked: info.link_up,
        was_linked: role == Role::Primary || info.link_up || info.link_down_seconds.is_some(),
        priority: info.priority.unwrap_or(100),
        // While a server loads its file, its databases don't show all keys yet.
        empty: info.keys == 0 && !loading,
        role,
    };
    Some((status, details))
}

/// A failed RDB file shows in the reply to PING instead, if it makes the server refuse writes.
pub(crate) const fn disk(info: &Info<'_>) -> Disk {
    if info.has_failed_write || info.appends && info.has_failed_rewrite {
        Disk::Fails
    } else if info.appends && info.rewrites {
        Disk::Rewriting
    } else {
        Disk::Works
    }
}

/// Whether a host and a port from INFO are this address.
pub(crate) fn is_at(host: &str, port: u16, at: &Address) -> bool {
    match host.parse() {
        Ok(ip) => at.ip == Some(ip) && at.port == port,
        Err(_) => address(host, port) == at.shown_with_port(false),
    }
}

/// `host:port` in the form that is compared.
pub(crate) fn address(host: &str, port: u16) -> String {
    host.parse().map_or_else(|_| format!("{host}:{port}"), |ip| literal(ip, port).shown_with_port(false))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Option<NodeStatus> {
        parse_all(&Reply::bulk(text.to_owned())).map(|(status, _)| status)
    }

    #[test]
    fn the_info_of_a_replica_is_parsed() {
        let status = parse(
            "# Server\r\nrun_id:r1\r\nloading:0\r\nrole:slave\r\nmaster_host:::1\r\nmaster_port:6379\r\nmaster_link_status:down\r\n\
             master_sync_in_progress:1\r\nslave_repl_offset:69\r\nslave_priority:10\r\nmaster_replid:abc\r\n\
             master_replid2:0000000000000000000000000000000000000000\r\nmaster_repl_offset:70\r\ndb0:keys=1,expires=0\r\n",
        )
        .unwrap();
        assert_eq!(status.role, Role::Replica { of: "[::1]:6379".to_owned() });
        assert_eq!((status.offset, status.priority), (69, 10));
        assert!(status.busy && !status.loading && !status.linked && !status.empty);
        assert!(!status.was_linked, "without the time since the link went down, there was no link");
        assert_eq!((status.replication_id.as_str(), status.earlier_id.as_str()), ("abc", ""));
    }

    #[test]
    fn a_link_to_a_primary_is_detected_even_if_it_is_down() {
        let replica = "run_id:r1\r\nrole:slave\r\nmaster_link_status:";
        for (rest, was_linked) in [
            ("up\r\n", true),
            ("down\r\nmaster_link_down_since_seconds:0\r\n", true),
            ("down\r\nmaster_link_down_since_seconds:-1\r\n", false),
            // Servers before Redis 7 send this if there was no link.
            ("down\r\nmaster_link_down_since_seconds:1700000000\r\n", false),
        ] {
            assert_eq!(parse(&format!("{replica}{rest}")).unwrap().was_linked, was_linked, "{rest}");
        }
    }

    #[test]
    fn a_failed_rewrite_counts_until_one_succeeds_or_the_file_is_turned_off() {
        for (appends, result, disk) in
            [(1, "err", Disk::Fails), (1, "ok", Disk::Works), (0, "err", Disk::Works)]
        {
            let text = format!(
                "run_id:r1\r\nrole:slave\r\naof_enabled:{appends}\r\naof_last_bgrewrite_status:{result}\r\n"
            );
            assert_eq!(parse_all(&Reply::bulk(text)).unwrap().1.disk, disk, "{appends} {result}");
        }
    }

    #[test]
    fn a_node_without_keys_is_empty() {
        let status =
            parse("run_id:r1\r\nrole:master\r\nmaster_repl_offset:7\r\ndb0:keys=0,expires=0\r\n").unwrap();
        assert!(status.empty);
        assert_eq!((status.role, status.offset), (Role::Primary, 7));
        let loads = parse("run_id:r1\r\nloading:1\r\nrole:master\r\nmaster_repl_offset:0\r\n").unwrap();
        assert!(loads.busy && !loads.empty, "the data are unknown until the file is loaded");
        assert_eq!(parse("role:master\r\n"), None);
        assert_eq!(parse("run_id:r1\r\n"), None);
    }
}
