//! Every executed command gets its whole reply, however slowly its client reads.

use tokio::io::AsyncReadExt as _;
use tokio::sync::mpsc;

use super::rig::{BUDGET, run, wait};
use crate::hold::Step;
use crate::shared::CHUNK;

/// A reply of about this size, in which a misplaced part would show.
fn large(size: usize) -> String {
    let text: String = (0..size / 8).map(|number| format!("{number:08}")).collect();
    format!("${};{text};", text.len())
}

#[test]
fn a_slow_client_gets_its_whole_reply_after_the_old_primary_has_closed_the_connection() {
    for has_notice in [true, false] {
        run(async |rig| {
            let mut slow = rig.connect().await;
            let reply = large(BUDGET / 2);
            slow.pass("GETDEL a;").await;
            let rest = slow.server.offer(&reply).await;
            assert!(reply.len() - rest.len() < 2 * CHUNK, "nothing is read ahead without a switchover");
            if has_notice {
                rig.give_notice().await;
            }
            rig.hold().await;
            assert_eq!(rig.step(), Step::Listening);
            slow.server.send(&rest).await;
            assert_eq!((rig.step(), rig.progress().unmoved), (Step::Held, None));

            slow.client.send("INCR b;").await;
            rig.switch_over([slow.server]).await;
            let mut server = rig.accept().await;
            assert_eq!(server.take().await, "INCR b;");
            server.send(":1;").await;
            wait(59_000).await;
            assert!(slow.client.take().await == reply + ":1;");
            assert_eq!(rig.shared.read_ahead.available_permits(), BUDGET / CHUNK);
        });
    }
}

#[test]
fn a_client_past_its_share_of_the_memory_is_named_and_closed_alone() {
    run(async |rig| {
        let mut greedy = rig.connect().await;
        let mut modest = rig.connect().await;
        greedy.exchange("CLIENT SETNAME export;CLIENT SETINFO LIB-NAME redis-py;", "+OK;+OK;").await;
        greedy.pass("GET a;").await;
        modest.pass("GET b;").await;
        rig.give_notice().await;
        assert!(greedy.server.offer(&large(2 * BUDGET)).await.len() > BUDGET);
        modest.server.send(&large(BUDGET / 8)).await;
        rig.hold().await;
        wait(125).await;
        assert_eq!(rig.step(), Step::Busy);

        rig.give_notice().await;
        rig.hold_for_the_last_time().await;
        wait(200).await;
        let unmoved = rig.progress().unmoved.unwrap();
        assert!(
            unmoved.starts_with("127.0.0.1:5001 (name=export lib-name=redis-py): it had not received"),
            "{unmoved}"
        );
        assert!(!unmoved.contains(":5002"), "{unmoved}");
        rig.switch_over([greedy.server, modest.server]).await;
        assert!(modest.client.take().await == large(BUDGET / 8));
        wait(15_000).await;
        assert_eq!(rig.shared.read_ahead.available_permits(), BUDGET / CHUNK);
        assert!(greedy.client.take().await.ends_with("<closed>"));
    });
}

#[test]
fn a_connection_that_cannot_move_is_closed_only_after_its_reply() {
    run(async |rig| {
        let mut pinned = rig.connect().await;
        pinned.exchange("CONFIG SET a b;", "+OK;").await;
        pinned.pass("GETDEL a;").await;
        rig.hold_for_the_last_time().await;
        pinned.server.send(&large(BUDGET / 2)).await;
        rig.switch_over([pinned.server]).await;
        let mut received = Vec::new();
        while pinned.client.0.read_buf(&mut received).await.unwrap() > 0 {
            wait(500).await;
        }
        assert!(received == large(BUDGET / 2).replace(';', "\r\n").as_bytes());
    });
}

#[test]
fn a_reply_that_was_read_ahead_is_completed_only_if_its_write_is_confirmed() {
    for is_confirmed in [true, false] {
        run(async |rig| {
            let (confirmer, mut requests) = mpsc::channel(1);
            rig.set_primary(1, Some(confirmer));
            let mut slow = rig.connect().await;
            let reply = large(BUDGET / 2);
            slow.pass("GETDEL a;").await;
            rig.hold().await;
            slow.server.send(&reply).await;
            assert_eq!(rig.step(), Step::Listening);
            let request = requests.try_recv().unwrap();
            if is_confirmed {
                request.send(()).unwrap();
            } else {
                drop(request);
            }
            wait(1).await;
            assert_eq!(rig.step(), Step::Held);
            rig.switch_over([slow.server]).await;
            let received = slow.client.take().await;
            assert_eq!(received.starts_with(&reply), is_confirmed);
            assert_eq!(received.ends_with("<closed>"), !is_confirmed);
        });
    }
}

#[test]
fn a_client_that_writes_a_whole_pipeline_first_continues_it_at_the_new_primary() {
    run(async |rig| {
        let mut job = rig.connect().await;
        job.exchange("SELECT 1;", "+OK;").await;
        let reply = large(1000);
        job.pass(&"LPOP a;".repeat(1000)).await;
        rig.hold().await;
        job.server.send(&reply.repeat(1000)).await;
        job.client.send(&"LPOP b;".repeat(3000)).await;
        assert_eq!((rig.step(), job.server.take().await.as_str()), (Step::Held, ""));

        rig.switch_over([job.server]).await;
        let mut server = rig.accept().await;
        assert!(server.take().await.contains("SELECT"));
        server.send("+OK;").await;
        assert!(server.take().await == "LPOP b;".repeat(3000));
        server.send(&":1;".repeat(3000)).await;
        assert!(job.client.take().await == reply.repeat(1000) + &":1;".repeat(3000));
    });
}

#[test]
fn a_client_that_stops_reading_gives_the_memory_back() {
    run(async |rig| {
        let mut frozen = rig.connect().await;
        frozen.pass("GET a;").await;
        rig.hold().await;
        frozen.server.send(&large(BUDGET / 2)).await;
        rig.switch_over([frozen.server]).await;
        wait(71_000).await;
        assert_eq!(rig.shared.read_ahead.available_permits(), BUDGET / CHUNK);
        assert!(frozen.client.take().await.ends_with("<closed>"));
    });
}
