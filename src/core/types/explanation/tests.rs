use super::*;

fn node(address: &str, offset: u64) -> Node {
    Node { address: address.to_owned(), offset: Some(offset), last_reply: Some(999_000), ..Node::default() }
}

fn replica(address: &str, behind: u64, obstacle: Option<Obstacle>) -> Replica {
    let node = node(address, 5000 - behind);
    Replica {
        node,
        priority: 100,
        behind: Some(behind),
        linked: true,
        online: true,
        contact_at: None,
        obstacle,
        preferred: None,
    }
}

/// Three daemons, a primary and two replicas, on three hosts.
pub(super) fn healthy() -> Facts {
    let daemon = |host: u8| Daemon {
        address: format!("10.0.{host}.10:26379"),
        id: host.to_string(),
        down: false,
        last_reply: None,
        ping_us: Some(300),
        reports_down: false,
        vote: None,
        other_primary: None,
        cannot_vote: None,
    };
    let server = Server {
        guards_writes: Some(true),
        persistent: Some(true),
        appends: Some(true),
        ..Server::default()
    };
    Facts {
        group: "orders".to_owned(),
        now: 1_000_000,
        version: "vedette 1.0.0".to_owned(),
        epoch: 7,
        writes: Writes::Yes { since: Some(100_000), exact: true },
        activity: Activity::Watching,
        primary: Node { server, ..node("10.0.1.1:6379", 5000) },
        replicas: vec![replica("10.0.2.1:6379", 0, None), replica("10.0.3.1:6379", 1200, None)],
        daemons: vec![daemon(1), daemon(2), daemon(3)],
        uncounted: Vec::new(),
        doubled_address: None,
        full_syncs: Some(2),
        quorum: 2,
        majority: 2,
        problems: Vec::new(),
        down_after_ms: 5000,
        failover_timeout_ms: 180_000,
        parallel_syncs: 1,
        misread_numbers: Vec::new(),
        requested: None,
        missing_rights: Vec::new(),
        paused: None,
        strict: None,
        refusals: Vec::new(),
        access: Access::default(),
    }
}

pub(super) fn lines(explanation: &Explanation) -> [String; 3] {
    let line = |answer: &Answer| answer.line.render(explanation.facts.now, &|at| at.to_string());
    [line(&explanation.can_write), line(&explanation.doing), line(&explanation.advice)]
}

#[test]
fn a_healthy_group_needs_nothing() {
    let explanation = Explanation::new(healthy());
    assert_eq!(explanation.checkup.findings, []);
    assert_eq!(explanation.status, Status::Ok);
    let expected = ["yes, to 10.0.1.1:6379, for 15 min", "watching; a failover would work", "do nothing"];
    assert_eq!(lines(&explanation), expected);
}

#[test]
fn the_remedy_with_the_least_loss_comes_first() {
    let broken = Obstacle::LinkBroken { before_ms: 11_520_000, allowed_ms: 50_000 };
    let facts = Facts {
        writes: Writes::Down { since: Some(866_000) },
        activity: Activity::NoReplica { until: Some(1_106_000) },
        replicas: vec![
            replica("10.0.2.1:6379", 4000, Some(broken)),
            replica("10.0.3.1:6379", 0, Some(Obstacle::PriorityZero)),
        ],
        ..healthy()
    };
    let explanation = Explanation::new(facts);
    assert_eq!(explanation.status, Status::NoPrimary);
    let expected = [
        "no, for 2 min 14 s",
        "waiting: no replica may be promoted; tries in 1 min 46 s",
        "allow 10.0.3.1:6379 to be promoted",
    ];
    assert_eq!(lines(&explanation), expected);
    let remedies: Vec<(&str, bool)> = explanation
        .remedies
        .iter()
        .map(|remedy| (remedy.command.lines().next().unwrap_or(""), remedy.loses))
        .collect();
    let allow = "redis-cli -h 10.0.3.1 -e config set replica-priority 100 &&";
    assert_eq!(
        remedies,
        [
            (allow, false),
            ("", false),
            ("vedette switchover orders --to 10.0.2.1:6379 --accept-loss --yes --at 10.0.1.10:26379", true)
        ]
    );
}

#[test]
fn a_daemon_without_a_majority_does_not_advise_writes_without_replicas() {
    let mut facts =
        Facts { writes: Writes::Refused { cause: WriteRefusal::Replicas { good: 0 } }, ..healthy() };
    let allows = |facts: &Facts| {
        Explanation::new(facts.clone()).remedies.iter().any(|one| one.command.contains("to-write 0"))
    };
    assert!(allows(&facts));
    facts.daemons[1..].iter_mut().for_each(|daemon| daemon.down = true);
    assert!(!allows(&facts));
}

#[test]
fn without_the_api_server_no_failover_is_offered_and_the_remedy_names_kubectl() {
    let mut facts = Facts { writes: Writes::Down { since: Some(866_000) }, ..healthy() };
    facts.problems =
        ["Not enough Sentinels", "The API server's watch is interrupted"].map(str::to_owned).into();
    facts.access.kubernetes =
        Some(KubernetesNames { namespace: "shop".to_owned(), ..KubernetesNames::default() });
    let explanation = Explanation::new(facts);
    assert_eq!(lines(&explanation)[2], "restore the connection to the API server");
    assert!(explanation.remedies.iter().all(|one| one.command.starts_with("kubectl -n shop get")));
}

#[test]
fn a_daemon_that_is_alone_with_its_view_says_so() {
    let mut facts = healthy();
    facts.daemons[1..].iter_mut().for_each(|daemon| daemon.other_primary = Some("10.0.2.1:6379".to_owned()));
    assert!(lines(&Explanation::new(facts))[0].ends_with("but 2 of 3 daemons name 10.0.2.1:6379"));
    let mut facts = Facts {
        writes: Writes::Down { since: Some(866_000) },
        activity: Activity::Agreeing { agree: 1 },
        ..healthy()
    };
    (facts.primary.down, facts.primary.down_since, facts.daemons[0].reports_down) =
        (true, Some(871_000), true);
    let explanation = Explanation::new(facts);
    assert!(
        lines(&explanation)[0].starts_with("unknown: 10.0.1.1:6379 doesn't reply to this daemon, but 2 of 2")
    );
    assert_eq!(explanation.status, Status::Unknown);
}

#[test]
fn each_fault_has_a_finding() {
    let check = |change: &dyn Fn(&mut Facts)| {
        let mut facts = healthy();
        change(&mut facts);
        let checkup = Explanation::new(facts).checkup;
        checkup.findings.into_iter().map(|finding| finding.check).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(check(&|facts| facts.replicas.clear()), "replicas");
    assert_eq!(check(&|facts| facts.replicas.truncate(1)), "second-replica");
    assert_eq!(check(&|facts| facts.daemons[1].down = true), "spare-daemon");
    assert_eq!(check(&|facts| facts.daemons.truncate(1)), "quorum");
    assert_eq!(check(&|facts| facts.daemons[1].address = "10.0.1.10:26380".to_owned()), "hosts");
    let same_host = |facts: &mut Facts| {
        for (port, replica) in (2..).zip(&mut facts.replicas) {
            replica.node.address = format!("10.0.1.1:{port}");
        }
    };
    assert_eq!(check(&same_host), "hosts");
    assert_eq!(check(&|facts| facts.quorum = 1), "lone-quorum");
    assert_eq!(check(&|facts| facts.missing_rights.push("client|pause".to_owned())), "rights");
    assert_eq!(check(&|facts| facts.replicas[0].node.address = "127.0.0.1:1".to_owned()), "addresses");
    assert_eq!(check(&|facts| facts.primary.slowest_ping_us = Some(3_000_000)), "latency");
    assert_eq!(check(&|facts| facts.primary.server.persistent = Some(false)), "persistence");
    assert_eq!(check(&|facts| facts.primary.server.guards_writes = Some(false)), "cut-off-primary");
    let stale = |facts: &mut Facts| {
        facts.now += 4_000_000;
        (facts.daemons[2].down, facts.daemons[2].last_reply) = (true, Some(1_000_000));
    };
    assert_eq!(check(&stale), "stale-daemons spare-daemon");
    let silent = |facts: &mut Facts| {
        let node = &mut facts.replicas[1].node;
        (node.down, node.last_reply) = (true, None);
    };
    assert_eq!(check(&silent), "unreachable");
    assert_eq!(check(&|facts| facts.doubled_address = Some("10.0.1.1:6379".to_owned())), "unreachable");
    let uncounted = |has_own_id| {
        move |facts: &mut Facts| {
            facts.uncounted = vec![Uncounted { address: "172.17.0.2:26379".to_owned(), has_own_id }];
        }
    };
    assert_eq!(check(&uncounted(false)), "unreachable");
    assert_eq!(check(&uncounted(true)), "same-id");
    assert_eq!(check(&|facts| facts.full_syncs = Some(7)), "resynchronization");
    let skewed = |facts: &mut Facts| {
        for (clock, node) in [(5_000_000, &mut facts.primary), (5_004_000, &mut facts.replicas[0].node)] {
            (node.server.clock, node.reported_at) = (Some(clock), Some(999_000));
        }
    };
    assert_eq!(check(&skewed), "clocks");
    let older = |facts: &mut Facts| {
        facts.primary.server.version = Some("Redis 7.2.5".to_owned());
        facts.replicas[1].node.server.version = Some("Redis 7.0.15".to_owned());
    };
    assert_eq!(check(&older), "versions");
}

#[test]
fn a_further_loss_changes_the_choice() {
    let facts = healthy();
    let without = |lost: &str| facts.without(&Lost::parse(lost).unwrap()).text;
    assert_eq!(
        without("host:10.0.2.1"),
        "If 10.0.2.1 and the primary are lost, 10.0.3.1:6379 is promoted. It is 1.2 KB behind the primary. 3 of \
         3 daemons remain, 2 are needed."
    );
    let two_down = Facts { daemons: facts.daemons[..2].to_vec(), ..facts.clone() };
    let aftermath = two_down.without(&Lost::Daemon("2".to_owned()));
    assert_eq!(aftermath.promoted, None);
    let blocked = Facts { problems: vec!["The API server doesn't answer".to_owned()], ..facts.clone() };
    assert_eq!(blocked.without(&Lost::Host("10.0.2.1".to_owned())).promoted, None);
    assert!(Lost::parse("10.0.2.1").is_err() && Lost::parse("host:").is_err());
}

#[test]
fn an_explanation_survives_json() {
    let explanation = Explanation::new(healthy());
    let json = serde_json::to_string(&explanation).unwrap();
    assert_eq!(serde_json::from_str::<Explanation>(&json).unwrap(), explanation);
}

#[test]
fn the_server_is_read_from_info() {
    let info = "redis_version:7.2.4\r\nvalkey_version:8.1.3\r\nserver_time_usec:9000000000\r\nuptime_in_seconds:8000\r\n\
                connected_clients:7\r\ninstantaneous_input_kbps:38.21\r\nrole:master\r\naof_enabled:0\r\n\
                rdb_last_save_time:1000\r\nrdb_changes_since_last_save:5\r\nrepl_backlog_size:16384\r\n";
    let expected = Server {
        version: Some("Valkey 8.1.3".to_owned()),
        clock: Some(9_000_000),
        input_rate: Some(38_000),
        clients: Some(7),
        guards_writes: Some(false),
        persistent: Some(false),
        appends: Some(false),
        good_replicas: None,
        config_file: None,
        backlog_bytes: Some(16384),
    };
    assert_eq!(Server::parse(info.as_bytes()), expected);
    let saved = info.replace("save_time:1000", "save_time:5000");
    assert_eq!(Server::parse(saved.as_bytes()).persistent, Some(true));
    let young = info.replace("seconds:8000", "seconds:8000\r\nuptime_in_seconds:60");
    assert_eq!(Server::parse(young.as_bytes()).persistent, None, "it is too early to tell");
}

#[test]
fn a_daemon_that_refuses_its_vote_may_still_lead() {
    let mut facts = healthy();
    facts.daemons[1].cannot_vote = Some(NoVote::Refuses);
    facts.daemons[2].down = true;
    let explanation = Explanation::new(facts.clone());
    assert!(lines(&explanation)[1].contains("this daemon can't lead a failover"));
    assert!(explanation.checkup.findings[0].why.contains("may still lead a failover itself"));
    facts.daemons[1].cannot_vote = Some(NoVote::NoHello);
    assert!(lines(&Explanation::new(facts))[1].contains("a failover would fail"));
}

#[cfg(feature = "daemon")]
#[test]
fn problems_of_backups_are_advice_only() {
    use crate::types::backup::{Summary, Verdict, Verified};
    let check = |verdict: Option<Verdict>, hours: u64, keys: u64, previous_keys: u64| {
        let summary = Summary {
            name: "20270104T030000Z-7f3a".to_owned(),
            taken_ms: 0,
            keys,
            bytes: 0,
            stored_bytes: 0,
            server: String::new(),
            encrypted: true,
            verified: verdict.map(|result| Verified { result, at_ms: 0 }),
        };
        let (store, stored_as) = ("-a $b".to_owned(), "cache".to_owned());
        let previous_keys = Some(previous_keys);
        let snapshot = NewestSnapshot { summary, age_ms: hours * 3_600_000, store, stored_as, previous_keys };
        let mut explanation = Explanation::new(healthy());
        let backups = BackupStatus::new(&explanation.facts, Some(snapshot), Vec::new());
        explanation.check_backups(&backups);
        assert!(lines(&explanation)[1].contains("a failover would work"));
        let checks: Vec<String> = explanation.checkup.findings.into_iter().map(|found| found.check).collect();
        assert_eq!(explanation.status, if checks.is_empty() { Status::Ok } else { Status::Advice });
        (checks.join(" "), backups.restore_command)
    };
    let (checks, command) = check(Some(Verdict::Checksum), 26, 50, 100);
    assert_eq!(checks, "");
    assert!(command.contains("\nvedette restore cache '--store=-a $b' --snapshot 2027"), "{command}");
    assert!(command.ends_with(" --at 10.0.1.10:26379 --identity \"$IDENTITY\""), "{command}");
    assert_eq!(check(Some(Verdict::Loaded), 0, 0, 99).0, "");
    assert_eq!(check(None, 27, 50, 101).0, "backup-old backup-shrank backup-unverified");
    assert_eq!(check(Some(Verdict::Damaged), 0, 1, 1), ("backup-damaged".to_owned(), String::new()));
}

#[cfg(feature = "daemon")]
#[test]
fn a_follower_gets_advice_when_it_is_silent_fails_or_is_behind() {
    use crate::types::restorable::{Following, Restorable};
    let mut facts = healthy();
    facts.replicas[1].node.server.backlog_bytes = Some(1 << 20);
    let check = |report: &Following, report_age: u64, behind: u64, minute_bytes: u64| {
        let followers = vec![FollowerStatus::new(&facts, report, report_age * 1000, behind * 1000)];
        let backups = BackupStatus { followers, minute_bytes, ..BackupStatus::new(&facts, None, Vec::new()) };
        let found = backups.findings(&facts);
        found.iter().map(|one| format!("{}: {} {}", one.check, one.why, one.remedy)).collect::<String>()
    };
    let [store, stored_as] = ["/srv", "cache"].map(str::to_owned);
    let starting = Following { store, stored_as, interval_ms: 10_000, ..Following::default() };
    let restorable = Some(Restorable { to_ms: 1_799_071_670_100, gap_count: 2, ..Restorable::default() });
    let good = Following { restorable, ..starting.clone() };
    let failing = Following { error: Some("the disk is full".to_owned()), ..good.clone() };
    let slow = Following { interval_ms: 600_000, ..good.clone() };
    assert_eq!(
        [check(&good, 30, 300, 1 << 20), check(&starting, 0, 9, 0), check(&slow, 90, 900, 0)].concat(),
        ""
    );
    for (found, expected) in [
        (
            check(&failing, 31, 40, 0),
            "-silent: For /srv, the follower has not reported for 31 s. Its last error: the",
        ),
        (
            check(&failing, 1, 400, 0),
            "-failing: For /srv, the follower fails; the newest restorable time is 6 min",
        ),
        (check(&good, 1, 301, 0), "backup-behind: "),
        (check(&starting, 1, 301, 0), "is behind; it has reported no restorable time for 5 min 1 s."),
        (check(&good, 1, 1, 3 << 20), "Set repl-backlog-size to 6mb on 10.0.3.1:6379"),
    ] {
        assert!(found.contains(expected), "{found}");
    }
    let status = FollowerStatus::new(&facts, &good, 0, 0);
    let range =
        "any time from 1970-01-01T00:00:00.000Z to 2027-01-04T14:07:50.100Z, except in 2 gaps (no failover)";
    assert_eq!(status.restorable_text, range);
    let command =
        "vedette restore cache --store /srv --time 2027-01-04T14:07:50.100Z --into-group orders --at ";
    assert!(status.restore_command.contains(command), "{}", status.restore_command);
}
