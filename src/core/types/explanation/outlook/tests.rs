use super::super::logins::Digest;
use super::*;
use crate::protocol::resp::Reply;
use crate::types::explanation::tests::{healthy, lines};
use crate::types::explanation::{
    Asker, ConfigReplies, Explanation, Facts, Obstacle, Promotion, Refusal, RulesReader, Status,
    WriteRefusal, Writes,
};

const NODES: [&str; 3] = ["10.0.1.1:6379", "10.0.2.1:6379", "10.0.3.1:6379"];
const GUARD: &str = "min_slaves_good_slaves:0\r\n";

/// A node's lines of INFO, and its settings as `name=value`.
type Described<'a> = (&'a str, &'a str);

fn group(nodes: [Described<'_>; 3]) -> Facts {
    asked_group(nodes, &Asker::default(), |_| Reply::err("NOPERM")).0
}

/// `reply` answers each question about a login. Also returns the questions.
fn asked_group(
    nodes: [Described<'_>; 3],
    asker: &Asker,
    reply: impl Fn(&str) -> Reply,
) -> (Facts, Vec<String>) {
    let (mut facts, mut asked) = (healthy(), Vec::new());
    let mut reader = RulesReader::default();
    facts.access.node_password = !asker.passwords.is_empty();
    let configs = nodes.map(|(_, settings)| {
        let words = settings.split([' ', '=']).map(|word| Reply::bulk(word.to_owned()));
        let mut config = ConfigReplies::default();
        config.read(&Reply::Array(words.collect()));
        config
    });
    let logins = configs.iter().filter_map(ConfigReplies::sent_login).collect();
    for ((address, (lines, _)), mut config) in NODES.into_iter().zip(nodes).zip(configs) {
        let info = format!("redis_version:7.2.4\r\nrun_id:a\r\nrole:slave\r\n{lines}");
        for _ in 0..2 {
            for question in config.questions(&logins, info.as_bytes(), asker) {
                let words = question.words(asker).join(" ");
                config.answers.note(&question, &reply(&words));
                asked.push(words);
            }
        }
        facts.access.nodes.push(reader.rules(address.to_owned(), info.as_bytes(), &config).unwrap());
    }
    asked.sort();
    asked.dedup();
    (facts, asked)
}

fn lose_a_replica(facts: &mut Facts) {
    facts.replicas[1].node.down = true;
    facts.replicas[1].obstacle = Some(Obstacle::Down { since: None });
}

fn answer(facts: &Facts, promotion: Promotion) -> String {
    match facts.worst_outlook(promotion).unwrap() {
        Outlook::Accepts => "yes".to_owned(),
        Outlook::Unknown(why) => format!("unknown: {}", why.text()),
        Outlook::Refuses(why) => format!("no: {}", why.text()),
    }
}

#[test]
fn the_old_primary_counts_only_after_a_switchover() {
    let mut facts = group([(GUARD, "min-replicas-to-write=1"); 3]);
    assert_eq!(answer(&facts, Promotion::Failover), "yes");
    lose_a_replica(&mut facts);
    assert_eq!(answer(&facts, Promotion::Switchover), "yes");
    let why = "10.0.2.1:6379 has min-replicas-to-write 1 and would have no replica";
    assert_eq!(answer(&facts, Promotion::Failover), format!("no: {why}"));
    let explanation = Explanation::new(facts);
    assert_eq!(lines(&explanation)[1], format!("watching; a failover would end without writes: {why}"));
    assert_eq!(explanation.status, Status::AtRisk);
    assert!(!explanation.row().could_fail_over && explanation.facts.could_promote());
}

#[test]
fn an_unknown_number_is_neither_yes_nor_a_failure() {
    let mut facts = group([(GUARD, ""); 3]);
    assert_eq!(facts.would_failover_work(), None);
    let explanation = Explanation::new(facts.clone());
    assert_eq!(explanation.status, Status::Advice);
    assert!(lines(&explanation)[1].contains("uncertain"));
    lose_a_replica(&mut facts);
    assert_eq!(facts.would_failover_work(), Some(false));
    assert_eq!(group([("", ""); 3]).would_failover_work(), Some(true));
}

#[test]
fn each_replica_that_may_be_promoted_must_accept_writes() {
    for (last, expected) in [
        (
            (GUARD, "min-replicas-to-write=2"),
            "no: 10.0.3.1:6379 has min-replicas-to-write 2 and would have 1 replica",
        ),
        (("", "min-replicas-to-write=2 min-replicas-max-lag=0"), "yes"),
        (
            ("maxmemory:5\r\nused_memory:9\r\nmaxmemory_policy:noeviction\r\n", ""),
            "no: 10.0.3.1:6379 has more data",
        ),
        (
            ("maxmemory:5\r\nused_memory:9\r\nmaxmemory_policy:allkeys-lru\r\ndb0:keys=9,expires=0,\r\n", ""),
            "yes",
        ),
        (
            (
                "maxmemory:5\r\nused_memory:9\r\nmaxmemory_policy:volatile-lru\r\ndb0:keys=9,expires=1,\r\n",
                "",
            ),
            "unknown",
        ),
        (("aof_enabled:1\r\naof_last_write_status:err\r\n", ""), "no: 10.0.3.1:6379 has failed to write"),
        (("redis_version:6.2.0\r\nrdb_last_bgsave_status:err\r\n", ""), "unknown"),
    ] {
        let mut facts = group([("", ""), ("", ""), last]);
        let found = answer(&facts, Promotion::Failover);
        assert!(found.starts_with(expected), "{last:?}: {found}");
        facts.replicas[1].priority = 200;
        assert_eq!(answer(&facts, Promotion::Failover), "yes", "{last:?}");
    }
}

fn asker(user: &str, password: &str) -> Asker {
    Asker { user: user.to_owned(), passwords: vec![password.to_owned()], is_thorough: false }
}

/// A reply to ACL GETUSER.
fn user(flags: &str, password: &str) -> Reply {
    let list = |text: &str| Reply::Array(text.split(' ').map(|word| Reply::bulk(word.to_owned())).collect());
    Reply::Array(vec![
        Reply::bulk("flags"),
        list(flags),
        Reply::bulk("passwords"),
        list(Digest::of(password).hex()),
    ])
}

fn is_as_expected(found: &str, expected: &str) -> bool {
    let (start, end) = expected.split_once(": ").unwrap_or((expected, ""));
    found.starts_with(start) && found.ends_with(end)
}

#[test]
fn only_the_next_primary_can_prove_a_login() {
    const BY_DEFAULT: &str = "requirepass=own masterauth=own";
    const BY_USER: &str = "requirepass= masteruser=u masterauth=own";
    const OPEN: &str = "requirepass= masterauth=";
    const REFUSED: &str = "no: that the next primary refuses";
    const UNPROVEN: &str = "unknown: is not known to be able to log in there";
    let (denied, wrong) = (|| Reply::err("NOPERM"), || Reply::err("WRONGPASS"));
    let needless = Reply::err("ERR AUTH <password> called without any password configured");
    // The settings of all nodes, the asker's user, and the replies to AUTH or ACL GETUSER, and to ACL DRYRUN.
    for (settings, name, login, rights, expected) in [
        (BY_DEFAULT, "", Reply::OK, denied(), "yes"),
        (BY_DEFAULT, "other", denied(), denied(), "yes"),
        // ACL SETUSER has changed the password, and requirepass still shows the old one.
        (BY_DEFAULT, "", wrong(), denied(), REFUSED),
        ("requirepass=new masterauth=own", "", wrong(), denied(), REFUSED),
        ("requirepass=new masterauth=own", "", Reply::OK, denied(), "yes"),
        ("requirepass=new masterauth=own", "other", denied(), denied(), UNPROVEN),
        ("requirepass= masterauth=own", "", needless, denied(), REFUSED),
        ("requirepass= masterauth=own", "other", user("on nopass", ""), Reply::OK, REFUSED),
        ("requirepass= masteruser=default masterauth=own", "other", user("on nopass", ""), Reply::OK, "yes"),
        ("requirepass=own masterauth=", "", denied(), denied(), "no: has no masterauth"),
        // The asker's password is that of another user than the replicas'.
        ("requirepass=new masterauth=own", "other", user("on", "new"), Reply::OK, REFUSED),
        (BY_USER, "u", Reply::OK, denied(), "yes"),
        (BY_USER, "u", wrong(), denied(), REFUSED),
        (BY_USER, "", denied(), denied(), UNPROVEN),
        (BY_USER, "", Reply::Nil, denied(), REFUSED),
        (BY_USER, "", user("on", "own"), Reply::OK, "yes"),
        (BY_USER, "", user("off", "own"), Reply::OK, REFUSED),
        (BY_USER, "", user("on", "another"), Reply::OK, REFUSED),
        (BY_USER, "", user("on", "own"), Reply::bulk("no permissions"), REFUSED),
        (OPEN, "other", user("on nopass", ""), Reply::OK, "yes"),
        (OPEN, "other", user("on", "own"), Reply::OK, "no: has no masterauth"),
        (OPEN, "other", denied(), denied(), UNPROVEN),
        ("x=x", "", denied(), denied(), "unknown: has not shown its masterauth"),
    ] {
        let settings = format!("min-replicas-to-write=1 {settings}");
        let reply =
            |words: &str| if words.starts_with("ACL DRYRUN") { rights.clone() } else { login.clone() };
        let (facts, _) = asked_group([(GUARD, &settings); 3], &asker(name, "own"), reply);
        let found = answer(&facts, Promotion::Failover);
        assert!(is_as_expected(&found, expected), "{settings}, {name}, {login:?}: {found}");
        assert!(!serde_json::to_string(&facts.access.nodes).unwrap().contains("own"));
    }
}

#[test]
fn a_node_is_asked_no_more_than_the_answer_needs() {
    const OLD: &str = "redis_version:5.0.14\r\nmin_slaves_good_slaves:0\r\n";
    let asked = |lines, settings, name| {
        let settings = format!("min-replicas-to-write=1 {settings}");
        let (facts, asked) =
            asked_group([(lines, &settings); 3], &asker(name, "a"), |_| Reply::err("NOPERM"));
        (asked.join(", "), facts.would_failover_work())
    };
    assert_eq!(asked(GUARD, "requirepass= masteruser=u masterauth=a", "u").0, "AUTH u a");
    assert_eq!(asked(GUARD, "requirepass= masteruser=u masterauth=a", "").0, "ACL GETUSER u");
    assert_eq!(asked(GUARD, "requirepass=b masterauth=b", "u"), (String::new(), Some(true)));
    // There a failed AUTH would end the daemon's login.
    assert_eq!(asked(OLD, "requirepass=b masterauth=a", ""), (String::new(), Some(false)));
    assert_eq!(asked(OLD, "requirepass= masterauth=", ""), (String::new(), Some(true)));
}

#[test]
fn the_old_primary_must_be_able_to_log_in_after_a_switchover() {
    const USUAL: &str = "min-replicas-to-write=1 requirepass=a masterauth=a";
    for (primary, expected) in [
        (USUAL, "yes"),
        ("requirepass=a masterauth=", "no: has no masterauth"),
        ("requirepass=a masterauth=old", "unknown: may refuse"),
        ("requirepass=a masterauth=a tls-replication=yes", "no: than the next primary"),
        ("x=x", "unknown: has not shown its masterauth"),
    ] {
        let mut facts = group([(GUARD, primary), (GUARD, USUAL), (GUARD, USUAL)]);
        assert_eq!(answer(&facts, Promotion::Failover), "yes", "{primary}");
        lose_a_replica(&mut facts);
        let found = answer(&facts, Promotion::Switchover);
        assert!(is_as_expected(&found, expected), "{primary}: {found}");
    }
}

#[test]
fn a_dead_replica_counts_also_while_the_primary_is_new() {
    let mut facts = group([(GUARD, "min-replicas-to-write=1"); 3]);
    facts.writes = Writes::Yes { since: Some(facts.now), exact: true };
    facts.replicas[1].linked = false;
    assert_eq!(Explanation::new(facts.clone()).status, Status::NewPrimary);
    lose_a_replica(&mut facts);
    assert_eq!(Explanation::new(facts).status, Status::AtRisk);
}

#[test]
fn a_primary_at_its_limit_of_connections_needs_attention() {
    let status = |info| {
        let explanation = Explanation::new(group([(info, ""), ("", ""), ("", "")]));
        (explanation.status.needs_attention(), lines(&explanation)[0].contains("maxclients"))
    };
    assert_eq!(status("maxclients:20\r\nconnected_clients:17\r\nconnected_slaves:2\r\n"), (false, false));
    assert_eq!(status("maxclients:20\r\nconnected_clients:18\r\nconnected_slaves:2\r\n"), (true, true));
}

#[test]
fn an_old_refusal_of_slaveof_leaves_a_doubt() {
    let mut facts = group([("", ""); 3]);
    let refusal = |node: &str| Refusal {
        node: node.to_owned(),
        command: "SLAVEOF".to_owned(),
        reply: "NOPERM".to_owned(),
        effect: String::new(),
        at: 0,
    };
    facts.now += 3_600_000;
    facts.refusals.push(refusal(NODES[1]));
    assert_eq!(answer(&facts, Promotion::Failover), "yes");
    facts.refusals.push(refusal(NODES[2]));
    assert!(answer(&facts, Promotion::Failover).starts_with("unknown: 10.0.2.1:6379 has refused SLAVEOF"));
}

#[test]
fn no_promotion_is_offered_that_would_end_without_writes() {
    let offers_promotion = |login: &str| {
        let settings = format!("min-replicas-to-write=1 {login}");
        let mut facts = group([(GUARD, &settings); 3]);
        facts.writes = Writes::Refused { cause: WriteRefusal::Replicas { good: 0 } };
        facts.replicas.iter_mut().for_each(|replica| replica.linked = false);
        Explanation::new(facts).remedies.iter().any(|remedy| remedy.command.contains("--accept-loss"))
    };
    assert!(offers_promotion("requirepass=a masterauth=a") && !offers_promotion("requirepass=a masterauth="));
}

#[test]
fn a_replica_without_a_link_is_not_counted_on() {
    let mut facts = group([(GUARD, "min-replicas-to-write=1"); 3]);
    facts.replicas[1].linked = false;
    assert!(
        answer(&facts, Promotion::Failover).ends_with("because 10.0.3.1:6379 has no link to the primary")
    );
    assert_eq!(facts.would_failover_work(), None);
}

#[test]
fn another_fleet_key_is_named_instead_of_a_lower_quorum() {
    let mut facts = healthy();
    facts.daemons.truncate(1);
    facts.access.other_fleet_keys.push("10.0.2.10:26379".to_owned());
    let explanation = Explanation::new(facts);
    let finding = &explanation.checkup.findings[0];
    assert!(finding.why.contains("differs from that of 10.0.2.10:26379"), "{finding:?}");
    assert_eq!(finding.remedy, "Give all daemons the same key in 'vedette fleet-key-file'.");
}
