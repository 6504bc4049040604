use super::*;

const REPLICA: &str = "127.0.0.1:6380";

/// Marks all replicas and daemons as down, until the engine checks them again.
fn all_down(harness: &mut Harness) {
    let now = harness.now;
    for group in harness.engine.state.groups.values_mut() {
        group
            .replicas
            .values_mut()
            .chain(group.peers.values_mut())
            .for_each(|instance| instance.down_since = Some(now));
    }
}

#[test]
fn an_instance_that_is_down_is_forgotten_by_its_address_or_id() {
    for (word, event) in [
        (REPLICA, "-slave slave 127.0.0.1:6380 127.0.0.1 6380 @ mm 127.0.0.1 6379".to_owned()),
        (PEER, format!("-sentinel sentinel {PEER} 127.0.0.1 26380 @ mm 127.0.0.1 6379")),
        ("127.0.0.1:26380", format!("-sentinel sentinel {PEER} 127.0.0.1 26380 @ mm 127.0.0.1 6379")),
    ] {
        let mut harness = Harness::new();
        all_down(&mut harness);
        assert_eq!(harness.ask(&format!("sentinel forget mm {word}")), OK);
        assert_eq!((harness.saves, &harness.events[0]), (1, &event));
        let left = harness.engine.snapshot().groups.remove(0);
        assert_eq!(left.known_replicas.len() + left.known_sentinels.len(), 1, "{word}");
        let again = harness.ask(&format!("sentinel forget mm {word}"));
        assert_eq!(again, format!("-ERR 'mm' has no replica or Sentinel '{word}'"));
    }
}

#[test]
fn the_primary_and_instances_that_are_not_down_are_refused() {
    let mut harness = Harness::new();
    let refused = |harness: &mut Harness, word: &str, reason: &str| {
        let reply = harness.ask(&format!("sentinel forget mm {word}"));
        assert!(reply.starts_with(&format!("-ERR '{word}' {reason}")), "{reply}");
    };
    refused(&mut harness, REPLICA, "is not down: ");
    refused(&mut harness, PEER, "is not down: ");
    all_down(&mut harness);
    refused(&mut harness, "127.0.0.1:6379", "is the master of 'mm': ");
    assert_eq!(harness.ask(&format!("sentinel forget other {REPLICA}")), NO_SUCH);
    assert_eq!(harness.saves, 0);
}

#[test]
fn a_forgotten_daemon_is_discovered_again_by_its_hello() {
    let mut harness = Harness::new();
    all_down(&mut harness);
    assert_eq!(harness.ask(&format!("sentinel forget mm {PEER}")), OK);
    assert_eq!(harness.field("mm", "num-other-sentinels").as_deref(), Some("0"));
    harness.ask(&format!("publish __sentinel__:hello 127.0.0.1,26380,{PEER},0,mm,127.0.0.1,6379,0"));
    assert_eq!(harness.field("mm", "num-other-sentinels").as_deref(), Some("1"));
}

/// One of five daemons, with `vedette quorum mm majority`.
fn with_majority_quorum() -> Harness {
    let mut settings = settings();
    settings.groups[0].known_sentinels = (0..4_u16)
        .map(|peer| KnownSentinel { addr: at(26380 + peer), run_id: format!("{peer:040}").as_str().into() })
        .collect();
    Harness::at(settings, Node { port: 26379, majority_quorum: ["mm".into()].into(), ..Node::default() })
}

#[test]
fn the_quorum_can_be_a_majority_of_the_known_daemons() {
    let mut harness = with_majority_quorum();
    let quorum = |harness: &mut Harness| {
        let shown = harness.field("mm", "quorum").unwrap_or_default();
        assert_eq!(
            harness.engine.snapshot().groups[0].quorum.to_string(),
            shown,
            "the file has the same quorum"
        );
        assert_eq!(harness.engine.view(harness.now).groups[0].quorum.to_string(), shown);
        shown
    };
    assert_eq!(quorum(&mut harness), "3");
    assert_eq!(
        harness.ask("sentinel monitor mm 127.0.0.1 6379 2"),
        OK,
        "the configured quorum doesn't matter"
    );
    let refused = harness.ask("sentinel set mm quorum 2");
    assert!(refused.ends_with("'vedette quorum mm majority' requires at least 3"), "{refused}");
    for (peer, left) in [(0, "3"), (1, "2")] {
        all_down(&mut harness);
        assert_eq!(harness.ask(&format!("sentinel forget mm {peer:040}")), OK);
        assert_eq!(quorum(&mut harness), left);
    }
    all_down(&mut harness);
    assert!(harness.ask("sentinel ckquorum mm").contains("NOQUORUM 1 usable"));
    // A daemon that has forgotten all others must not reach the quorum alone.
    harness.ask("sentinel reset mm");
    assert_eq!(quorum(&mut harness), "2");
}
