//! Planned changes of the primary: the old primary's clients, a pause by an administrator, the server's FAILOVER.

use std::time::Duration;

use super::{expect_new_primary, fill, planned, request_switchover};
use crate::support::poll::{LIMIT, holds_for, holds_until};
use crate::support::{Client, eventually, poll};

#[test]
fn a_switchover_in_a_group_of_two_disconnects_all_clients_of_the_old_primary() {
    let group = planned(1).start();
    let old = &group.nodes[0];
    assert_eq!(old.call(&["XGROUP", "CREATE", "stream", "group", "$", "MKSTREAM"]).text(), "OK");
    let blocking = [
        "BLPOP list 0",
        "BLMOVE list other LEFT LEFT 0",
        "XREAD BLOCK 0 STREAMS stream $",
        "XREADGROUP GROUP group worker BLOCK 0 STREAMS stream >",
        "WAIT 5 0",
    ];
    let replying = ["SUBSCRIBE channel", "PSUBSCRIBE channel*", "SSUBSCRIBE channel", "PING"];
    let open = |command: &'static str| {
        let mut client = old.connect().unwrap();
        client.send(&command.split(' ').collect::<Vec<_>>()).unwrap();
        (command, client)
    };
    let mut clients: Vec<(&str, Client)> = replying.map(open).into();
    for (command, client) in &mut clients {
        assert!(!client.read().unwrap().is_error(), "{command}");
    }
    clients.extend(blocking.map(open));
    eventually("the clients are blocked", || old.info("blocked_clients") == blocking.len().to_string());
    request_switchover(&group);
    group.wait_for_replicas(group.wait_for_switch_from(old.port()));
    for (command, client) in &mut clients {
        poll(&format!("the client that sent {command} is disconnected"), || client.read_to_close());
    }
    // A replica that is still paused would not apply this write.
    group.nodes[1].write_replicated("after", "write", 1);
}

#[test]
fn a_switchover_works_while_an_administrator_has_paused_writes() {
    let group = planned(2).start_after(fill);
    group.set_period("PUBLISH-PERIOD", 500);
    let (old, pause) = (group.primary_port(), (LIMIT * 2).as_millis().to_string());
    assert_eq!(group.nodes[0].call(&["CLIENT", "PAUSE", &pause, "WRITE"]).text(), "OK");
    // In this time each daemon sends a hello, which the pause blocks with all later commands of its connection.
    holds_for(Duration::from_millis(2500), "the primary stays", || group.primary_port() == old);
    request_switchover(&group);
    holds_until(
        "the switchover isn't aborted",
        || !group.sentinels[0].log().contains("-failover-abort"),
        || group.sentinels[0].log().contains("+promoted-slave"),
    );
    group.wait_for_replicas(expect_new_primary(&group, old));
}

#[test]
fn the_daemons_follow_the_failover_command_of_the_server() {
    let group = planned(1).start_after(fill);
    group.set_period("INFO-PERIOD", 1000);
    let old = group.primary_port();
    poll("the primary accepts FAILOVER", || {
        let reply = group.nodes[0].call(&["FAILOVER"]);
        if reply.is_error() { Err(reply) } else { Ok(()) }
    });
    group.wait_for_replicas(expect_new_primary(&group, old));
}

#[test]
fn sentinel_failover_replaces_a_frozen_primary_before_it_counts_as_down() {
    let mut group = planned(2).start_after(fill);
    let old = group.primary_port();
    group.node(old).pause();
    request_switchover(&group);
    expect_new_primary(&group, old);
    group.wait_for_log("the requested failover is forced");
}
