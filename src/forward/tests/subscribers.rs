//! The second connection of a subscriber, and connections that receive invalidations.

use super::rig::{Connection, Peer, Rig, run, wait};
use crate::hold::Step;

const SUBSCRIBED: &str = "*3;$9;subscribe;$1;a;:1;";

fn message(digit: u8) -> String {
    format!("*3;$7;message;$1;a;$1;{digit};")
}

/// Takes the second step of a hold, up to the daemon's proof. Returns the connection at the next primary.
async fn subscribe_again(rig: &mut Rig, subscriber: &mut Connection) -> Peer {
    assert_eq!(rig.step(), Step::Subscribing);
    rig.say_still().await;
    let mut standby = rig.accept().await;
    assert!(standby.take().await.contains("SUBSCRIBE"));
    standby.send(SUBSCRIBED).await;
    assert!(subscriber.server.take().await.contains("PING"));
    subscriber.server.send("*2;$4;pong;$0;;").await;
    assert_eq!(rig.step(), Step::Subscribed);
    standby
}

#[test]
fn a_slow_subscriber_moves_beside_a_command_that_outlasts_the_last_hold() {
    for is_proven in [true, false] {
        run(async |rig| {
            let mut subscriber = rig.connect().await;
            let mut slow = rig.connect().await;
            subscriber.exchange("SUBSCRIBE a;", SUBSCRIBED).await;
            slow.pass("KEYS *;").await;
            rig.hold_for_the_last_time().await;
            let earlier = message(1).repeat(10_000);
            subscriber.server.send(&earlier).await;
            wait(200).await;
            let mut standby = subscribe_again(rig, &mut subscriber).await;
            if is_proven {
                rig.say_still().await;
            }
            standby.send(&message(2)).await;
            rig.switch_over([subscriber.server, slow.server]).await;
            let later = if is_proven { message(2) } else { "<closed>".to_owned() };
            assert!(subscriber.client.take().await == earlier + &later);
        });
    }
}

#[test]
fn after_an_undone_switchover_a_subscriber_gets_each_message_once() {
    run(async |rig| {
        let mut subscriber = rig.connect().await;
        subscriber.exchange("SUBSCRIBE a;", SUBSCRIBED).await;
        rig.hold().await;
        let mut standby = subscribe_again(rig, &mut subscriber).await;
        subscriber.server.send(&message(1)).await;
        standby.send(&message(1)).await;
        rig.release().await;
        assert_eq!(subscriber.client.take().await, message(1));
        assert_eq!(standby.take().await, "<closed>");
    });
}

#[test]
fn a_connection_that_receives_redirected_invalidations_is_closed_too() {
    for (requests, replies, end) in [
        ("SUBSCRIBE __redis__:invalidate;", SUBSCRIBED, "<closed>"),
        ("CLIENT ID;", ":7;", "<closed>"),
        ("CLIENT ID;", ":8;", ""),
    ] {
        run(async |rig| {
            let mut receiver = rig.connect().await;
            let mut reader = rig.connect().await;
            receiver.exchange(requests, replies).await;
            reader.exchange("CLIENT TRACKING ON REDIRECT 7;", "+OK;").await;
            rig.hold().await;
            assert_eq!(rig.step(), Step::Held);
            rig.switch_over([receiver.server, reader.server]).await;
            assert_eq!(reader.client.take().await, "<closed>");
            assert_eq!(receiver.client.take().await, end, "{replies}");
        });
    }
}

#[test]
fn valkey_go_moves_with_an_emptied_cache_even_if_the_server_lacks_setinfo() {
    run(async |rig| {
        let mut one = rig.connect().await;
        let setup = "HELLO 3;CLIENT TRACKING ON OPTIN;CLIENT SETINFO LIB-NAME valkey;";
        one.exchange(setup, "%0;+OK;-ERR unknown subcommand;").await;
        one.exchange("CLIENT CACHING YES;MULTI;GET a;EXEC;", "+OK;+OK;+QUEUED;*1;_;").await;
        rig.hold().await;
        rig.switch_over([one.server]).await;
        let mut server = rig.accept().await;
        assert!(server.take().await.contains("OPTIN"));
        server.send("%0;+OK;").await;
        assert_eq!(one.client.take().await, ">2;$10;invalidate;_;");
    });
}
