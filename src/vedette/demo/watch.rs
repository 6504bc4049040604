//! Queries every process regularly and updates the scene.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::sleep;

use super::processes::{GROUP, Place};
use super::scene::{DaemonState, NodeState, Scene};
use crate::link::client::Client;
use crate::protocol::info::Info;
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;

/// Time between two queries of a process.
const QUERY_INTERVAL: Duration = Duration::from_millis(150);
const LIMIT: Duration = Duration::from_millis(400);

/// Queries a data node. Never returns. `index` is its position in the scene.
pub(super) async fn node(place: Place, index: usize, scene: Rc<RefCell<Scene>>) {
    let mut client = Client::new("127.0.0.1", place.port, LIMIT);
    loop {
        let reply = client.ask(&["INFO", "replication"]).await;
        let new = reply.ok().as_ref().and_then(Reply::text).and_then(node_state);
        update(&mut scene.borrow_mut().nodes[index], new, NodeState::Starting, NodeState::Down);
        sleep(QUERY_INTERVAL).await;
    }
}

/// Queries a daemon. Never returns. `index` is its position in the scene.
pub(super) async fn daemon(place: Place, index: usize, scene: Rc<RefCell<Scene>>) {
    let mut client = Client::new("127.0.0.1", place.port, LIMIT);
    loop {
        let new = daemon_state(&mut client).await;
        update(&mut scene.borrow_mut().daemons[index], new, DaemonState::Starting, DaemonState::Down);
        sleep(QUERY_INTERVAL).await;
    }
}

/// Updates a state. A process without a reply is down, unless it has never replied.
fn update<T: PartialEq>(state: &mut T, new: Option<T>, starting: T, down: T) {
    match new {
        Some(new) => *state = new,
        None if *state == starting => {}
        None => *state = down,
    }
}

fn node_state(info: &str) -> Option<NodeState> {
    let info = Info::parse(info)?;
    Some(match info.role? {
        Role::Primary => NodeState::Primary { offset: info.sent },
        Role::Replica => NodeState::Replica {
            of: info.primary?.1,
            linked: info.link_up && !info.synchronizes,
            offset: info.received.unwrap_or_default(),
        },
    })
}

async fn daemon_state(client: &mut Client) -> Option<DaemonState> {
    let address = client.ask(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", GROUP]).await.ok()?;
    let group = client.ask(&["SENTINEL", "MASTER", GROUP]).await.ok()?;
    parse_daemon(&address, &group)
}

fn parse_daemon(address: &Reply, group: &Reply) -> Option<DaemonState> {
    let count = |name| group.field(name).and_then(|value| value.parse().ok());
    Some(DaemonState::Watching {
        primary: address.elements()?.get(1)?.text()?.parse().ok()?,
        flags: group.field("flags")?.to_owned(),
        replicas: count("num-slaves")?,
        peers: count("num-other-sentinels")?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_roles() {
        let primary = "# Replication\r\nrole:master\r\nmaster_repl_offset:77\r\n";
        assert_eq!(node_state(primary), Some(NodeState::Primary { offset: 77 }));
        let replica = "role:slave\r\nmaster_host:127.0.0.1\r\nmaster_port:7001\r\nmaster_link_status:up\r\n\
                       master_sync_in_progress:0\r\nslave_repl_offset:76\r\n";
        assert_eq!(node_state(replica), Some(NodeState::Replica { of: 7001, linked: true, offset: 76 }));
        let syncing = replica.replace("progress:0", "progress:1");
        assert!(matches!(node_state(&syncing), Some(NodeState::Replica { linked: false, .. })));
        assert_eq!(node_state("LOADING Redis is loading the dataset in memory"), None);
    }

    #[test]
    fn reads_what_a_daemon_knows() {
        let array =
            |words: &[&str]| Reply::Array(words.iter().map(|word| Reply::bulk((*word).to_owned())).collect());
        let group = array(&["flags", "master", "num-slaves", "2", "num-other-sentinels", "1"]);
        let expected =
            DaemonState::Watching { primary: 7001, flags: "master".to_owned(), replicas: 2, peers: 1 };
        assert_eq!(parse_daemon(&array(&["127.0.0.1", "7001"]), &group), Some(expected));
        assert_eq!(parse_daemon(&Reply::Nil, &group), None);
        assert_eq!(parse_daemon(&array(&["127.0.0.1", "7001"]), &Reply::err("ERR No such master")), None);
    }
}
