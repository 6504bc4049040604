//! When the proxy is ready for a hold, and when it declines one.

use super::rig::{run, wait};
use crate::hold::{Progress, Step};

#[test]
fn without_a_busy_client_the_notice_and_the_hold_end_at_once() {
    run(async |rig| {
        let mut small = rig.connect().await;
        small.pass("GET a;").await;
        rig.give_notice().await;
        assert_eq!(rig.step(), Step::Ready);
        rig.hold().await;
        assert_eq!(rig.step(), Step::Ready);
        small.server.send(":1;").await;
        assert_eq!((rig.step(), rig.progress().unmoved), (Step::Held, None));
    });
}

#[test]
fn a_notice_waits_for_the_backlog_and_then_passes_what_the_server_answers_in_20_ms() {
    for (micros, sizes) in [(500, 15..=45), (10_000, 1..=3), (1, 1000..=1000)] {
        run(async |rig| {
            let mut job = rig.connect().await;
            job.client.send(&"GET a;".repeat(8000)).await;
            rig.give_notice().await;
            wait(300).await;
            assert_eq!(rig.step(), Step::Listening);
            let mut in_flight = 0;
            for _ in 0..6 {
                in_flight = job.server.take().await.matches("GET").count();
                wait(in_flight as u64 * micros / 1000).await;
                job.server.send(&":1;".repeat(in_flight)).await;
            }
            assert!(sizes.contains(&in_flight), "{in_flight} commands of {micros} us");
            assert_eq!(rig.step(), Step::Ready);
        });
    }
}

#[test]
fn an_open_transaction_declines_the_hold_and_the_next_attempt_succeeds() {
    for (begin, end, replies) in [
        ("MULTI;", "EXEC;", "*0;"),
        ("WATCH a;", "MULTI;EXEC;", "+OK;*0;"),
        ("CLIENT CACHING YES;", "GET a;", ":1;"),
    ] {
        run(async |rig| {
            let mut slow = rig.connect().await;
            let mut small = rig.connect().await;
            slow.exchange(begin, "+OK;").await;
            rig.give_notice().await;
            small.exchange("GET a;", ":1;").await;
            assert_eq!(rig.step(), Step::Listening, "{begin}");
            wait(200).await;
            assert_eq!(rig.step(), Step::Ready);
            rig.hold().await;
            small.client.send("GET b;").await;
            wait(100).await;
            assert_eq!((rig.step(), small.server.take().await.as_str()), (Step::Busy, ""));

            rig.give_notice().await;
            assert_eq!(small.server.take().await, "GET b;");
            small.server.send(":2;").await;
            rig.hold().await;
            slow.exchange(end, replies).await;
            slow.client.send(begin).await;
            assert_eq!((rig.step(), slow.server.take().await.as_str()), (Step::Held, ""));
        });
    }
}

#[test]
fn during_a_notice_only_a_slow_transaction_is_followed_by_a_rest() {
    for (millis, at_once, later) in [(150, "EXEC;", "MULTI;"), (0, "EXEC;MULTI;", "")] {
        run(async |rig| {
            let mut one = rig.connect().await;
            one.exchange("MULTI;", "+OK;").await;
            rig.give_notice().await;
            wait(millis).await;
            one.client.send("EXEC;MULTI;").await;
            assert_eq!(one.server.take().await, at_once);
            wait(70).await;
            assert_eq!(one.server.take().await, later);
        });
    }
}

#[test]
fn a_watch_is_not_waited_for_after_a_second_unless_it_is_renewed() {
    for (renewal, step) in [("GET a;", Step::Held), ("WATCH b;", Step::Busy), ("MULTI;", Step::Busy)] {
        run(async |rig| {
            let mut pooled = rig.connect().await;
            pooled.exchange("WATCH a;", "+OK;").await;
            wait(1000).await;
            pooled.exchange(renewal, "+OK;").await;
            rig.give_notice().await;
            rig.hold().await;
            wait(125).await;
            assert_eq!(rig.step(), step, "{renewal}");
        });
    }
}

#[test]
fn the_last_hold_closes_only_the_connection_inside_multi() {
    run(async |rig| {
        let mut stuck = rig.connect().await;
        let mut small = rig.connect().await;
        stuck.exchange("MULTI;", "+OK;").await;
        small.exchange("GET a;", ":1;").await;
        rig.hold_for_the_last_time().await;
        wait(100).await;
        assert_eq!(rig.progress().words(true), ["0", "HELD", "127.0.0.1:5001: it had an open transaction"]);
        rig.switch_over([stuck.server, small.server]).await;
        assert_eq!(stuck.client.take().await, "<closed>");
        small.server = rig.accept().await;
        small.exchange("GET a;", ":1;").await;
    });
}

#[test]
fn an_older_daemon_gets_only_the_words_that_it_knows() {
    for (step, words) in [(Step::Listening, "0"), (Step::Held, "7"), (Step::Subscribing, "7 SUBSCRIBING")] {
        let progress = Progress { attempt: 7, step, unmoved: Some("a client".to_owned()) };
        assert_eq!(progress.words(false).join(" "), words);
    }
}

#[test]
fn a_connection_that_cannot_move_finishes_its_pipeline_first() {
    run(async |rig| {
        let mut pinned = rig.connect().await;
        pinned.exchange("CONFIG SET a b;", "+OK;").await;
        rig.give_notice().await;
        pinned.client.send(&"DEL a;".repeat(1500)).await;
        rig.hold().await;
        for count in [1000, 500] {
            assert_eq!(rig.step(), Step::Ready);
            assert_eq!(pinned.server.take().await.matches("DEL").count(), count);
            pinned.server.send(&":1;".repeat(count)).await;
        }
        pinned.client.send("DEL b;").await;
        assert_eq!((rig.step(), pinned.server.take().await.as_str()), (Step::Held, ""));
    });
}

#[test]
fn after_two_seconds_only_a_client_that_makes_progress_declines_a_hold() {
    for (makes_progress, step) in [(true, Step::Busy), (false, Step::Held)] {
        run(async |rig| {
            let mut slow = rig.connect().await;
            slow.exchange("MULTI;", "+OK;").await;
            rig.give_notice().await;
            wait(1500).await;
            if makes_progress {
                slow.exchange("INCR a;", "+QUEUED;").await;
            }
            wait(500).await;
            rig.give_notice().await;
            rig.hold().await;
            wait(125).await;
            assert_eq!((rig.step(), rig.progress().unmoved.is_some()), (step, !makes_progress));
        });
    }
}

#[test]
fn the_overlapping_transactions_of_a_pool_come_to_an_end_together() {
    run(async |rig| {
        for number in 0..8 {
            let mut one = rig.connect().await;
            tokio::task::spawn_local(async move {
                loop {
                    one.client.send("MULTI;").await;
                    while one.server.take().await.is_empty() {}
                    one.server.send("+OK;").await;
                    wait(150 + 20 * number).await;
                    one.client.send("EXEC;").await;
                    while one.server.take().await.is_empty() {}
                    one.server.send("*0;").await;
                }
            });
        }
        wait(2000).await;
        let end = tokio::time::Instant::now() + std::time::Duration::from_secs(2);
        while rig.step() != Step::Held {
            assert!(tokio::time::Instant::now() < end, "no attempt has succeeded");
            rig.give_notice().await;
            wait(50).await;
            while rig.step() == Step::Listening {
                wait(1).await;
            }
            rig.hold().await;
            while rig.step() == Step::Ready {
                wait(1).await;
            }
        }
        assert_eq!(rig.progress().unmoved, None);
    });
}
