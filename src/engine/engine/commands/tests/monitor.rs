use super::*;

const NO_HOST: &str = "-ERR Invalid IP address or hostname specified";
const NO_PORT: &str = "-ERR Invalid port number.";

#[test]
fn monitor_checks_its_arguments_in_the_order_of_sentinel() {
    let mut harness = Harness::new();
    harness.check(&[
        ("sentinel monitor mm x y z", "-ERR Invalid quorum"),
        ("sentinel monitor mm x y 2147483648", "-ERR Invalid quorum"),
        ("sentinel monitor mm x y 0", "-ERR Invalid port"),
        ("sentinel monitor mm 127.0.0.1 01 1", "-ERR Invalid port"),
        ("sentinel monitor mm x 99999 0", "-ERR Quorum must be 1 or greater."),
        ("sentinel monitor mm x 99999 -1", "-ERR Quorum must be 1 or greater."),
        ("sentinel monitor mm localhost 99999 1", NO_HOST),
        ("sentinel monitor mm '' 1 1", NO_HOST),
        ("sentinel monitor mm [::1] 1 1", NO_HOST),
        ("sentinel monitor mm 127.0.0.1 99999 1", NO_PORT),
        ("sentinel monitor mm 127.0.0.1 -1 1", NO_PORT),
        ("sentinel monitor mm 127.0.0.1 6379 1", "-ERR Duplicate master name."),
    ]);
    assert_eq!((harness.saves, harness.events.len()), (0, 0));
    harness.check(&[
        ("sentinel debug default-down-after 1234 default-failover-timeout 4321", OK),
        ("sentinel monitor v6 ::1 0 3", OK),
        ("sentinel get-master-addr-by-name v6", "[::1 0]"),
        ("role", "[sentinel [mm v6]]"),
    ]);
    assert_eq!(
        (harness.saves, harness.events.as_slice()),
        (1, &["+monitor master v6 ::1 0 quorum 3".to_owned()][..])
    );
    assert_eq!(harness.field("v6", "flags").as_deref(), Some("master,disconnected"));
    assert_eq!(harness.field("v6", "down-after-milliseconds").as_deref(), Some("1234"));
    assert_eq!(harness.field("v6", "failover-timeout").as_deref(), Some("4321"));
}

#[test]
fn monitor_with_the_present_values_changes_nothing() {
    let mut harness = Harness::new();
    harness.check(&[
        ("sentinel monitor mm 127.0.0.1 6379 2", OK),
        ("sentinel monitor mm 127.0.0.1 6380 2", "-ERR Duplicate master name."),
        ("sentinel monitor mm 127.0.0.2 6379 2", "-ERR Duplicate master name."),
        ("sentinel monitor mm 127.0.0.1 6379 3", "-ERR Duplicate master name."),
    ]);
    assert_eq!((harness.saves, harness.events.len()), (0, 0));
}

#[test]
fn clients_can_add_a_bounded_number_of_groups() {
    let mut harness = Harness::new();
    for index in 1..4096 {
        assert_eq!(harness.ask(&format!("sentinel monitor g{index} 127.0.0.1 0 1")), OK);
    }
    let refusal = "-ERR SENTINEL MONITOR allows at most 4096 masters: add more in the configuration file";
    harness.check(&[
        ("sentinel monitor more 127.0.0.1 0 1", refusal),
        ("sentinel monitor g1 127.0.0.1 0 1", OK),
        ("sentinel remove g1", OK),
        ("sentinel monitor more 127.0.0.1 0 1", OK),
    ]);
}

#[test]
fn names_and_hosts_that_would_break_the_file_are_refused() {
    let mut harness = Harness::new();
    for words in [["a\nb", "127.0.0.1", "1", "1"], ["a", "127.0.0.1\n", "x", "y"]] {
        let reply = harness.ask_words(&[&["sentinel", "monitor"][..], &words].concat());
        assert!(reply.contains(" for SENTINEL MONITOR: control characters are not allowed"), "{reply}");
        assert!(reply.contains("must not contain control characters"), "{reply}");
    }
}

#[test]
fn a_host_name_is_resolved_before_the_port_is_checked() {
    let mut harness = Harness::with(Settings { resolve_hostnames: true, ..settings() });
    harness.names = Some([("db", [10, 0, 0, 9].into())].into());
    harness.check(&[
        ("sentinel monitor a unknown.example 99999 1", NO_HOST),
        ("sentinel monitor a db 99999 1", NO_PORT),
        ("sentinel monitor a db 7 1", OK),
        ("sentinel get-master-addr-by-name a", "[10.0.0.9 7]"),
        ("sentinel config set announce-hostnames yes", OK),
        ("sentinel get-master-addr-by-name a", "[db 7]"),
    ]);
    assert!(harness.events.contains(&"+monitor master a 10.0.0.9 7 quorum 1".to_owned()));
}

#[test]
fn the_number_of_commands_that_wait_for_the_resolver_is_limited() {
    let mut harness = Harness::with(Settings { resolve_hostnames: true, ..settings() });
    harness.names = None;
    for index in 0..64 {
        harness.send(&["sentinel", "monitor", &format!("g{index}"), "db", "7", "1"]);
    }
    assert!(harness.replies.is_empty());
    assert_eq!(harness.resolves.len(), 1, "all commands share one question");
    assert!(harness.ask("sentinel monitor more db 7 1").starts_with("-ERR Too many"));
    harness.replies.clear();
    let answer = harness.resolves.pop_front().unwrap();
    harness.handle(answer);
    assert_eq!(harness.replies.len(), 64);
    assert!(harness.replies.iter().all(|(_, reply)| *reply == Reply::OK));
    assert_eq!(harness.engine.state.groups.len(), 65);
}

#[test]
fn remove_closes_the_connections_of_the_group() {
    let mut harness = Harness::new();
    harness.check(&[("sentinel remove mm", OK), ("sentinel masters", "[]"), ("sentinel remove mm", NO_SUCH)]);
    assert_eq!(
        (harness.saves, harness.events.as_slice()),
        (1, &["-monitor master mm 127.0.0.1 6379".to_owned()][..])
    );
    assert_eq!(harness.closed, 5, "two of each data node, one of the other daemon");
    assert_eq!(harness.ask("sentinel monitor mm 127.0.0.1 6379 2"), OK);
}

#[test]
fn reset_matches_a_pattern_and_is_not_saved() {
    let mut harness = Harness::new();
    harness.ask("sentinel monitor other 127.0.0.1 7000 1");
    harness.events.clear();
    let saves = harness.saves;
    harness.check(&[
        ("sentinel reset M?", ":0"),
        ("sentinel reset m[a-n]", ":1"),
        ("sentinel replicas mm", "[]"),
        ("sentinel slaves mm", "[]"),
        ("sentinel sentinels mm", "[]"),
        ("sentinel reset *", ":2"),
    ]);
    assert_eq!(harness.saves, saves);
    assert_eq!(
        harness.events,
        [
            "+reset-master master mm 127.0.0.1 6379",
            "+reset-master master mm 127.0.0.1 6379",
            "+reset-master master other 127.0.0.1 7000",
        ]
    );
    let hello = format!("127.0.0.1,26380,{PEER},0,mm,127.0.0.1,6379,0");
    harness.ask(&format!("publish __sentinel__:hello {hello}"));
    assert_eq!(harness.ask("sentinel sentinels mm"), "[]", "nothing is discovered for 100 ms");
    harness.now = harness.now + Duration::from_millis(100);
    harness.ask(&format!("publish __sentinel__:hello {hello}"));
    assert_eq!(harness.field("mm", "num-other-sentinels").as_deref(), Some("1"));
}

#[test]
fn failover_without_a_good_replica() {
    let mut harness = Harness::new();
    assert_eq!(harness.ask("sentinel failover mm"), "-NOGOODSLAVE No suitable replica to promote");
}

#[test]
fn flushconfig_saves() {
    let mut harness = Harness::new();
    assert_eq!(harness.ask("sentinel flushconfig"), OK);
    assert_eq!(harness.saves, 1);
}

#[test]
fn names_and_values_that_would_not_fit_into_the_file_are_refused() {
    let mut harness = Harness::new();
    let long = "\u{e9}".repeat(8000);
    let full = "-ERR names and values would need more than 32 MiB in the configuration file";
    let refused =
        (0..100).find(|at| harness.ask(&format!("sentinel monitor {long}{at} 127.0.0.1 0 1")) == full);
    assert_eq!(refused, Some(47));
    harness.check(&[
        (&format!("sentinel set mm auth-pass {long}"), full),
        (&format!("sentinel set {long}0 quorum 2"), OK),
        (&format!("sentinel remove {long}0"), OK),
        (&format!("sentinel set mm auth-pass {long}"), OK),
    ]);
}
