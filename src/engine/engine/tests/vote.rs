use super::*;
use crate::engine::coordination::Coordination as _;
use crate::engine::monitor::opinions::Question;
use crate::engine::votes::Votes;
use crate::types::machine::Machine;

const CLIENT: ClientId = ClientId(7);

fn ask(world: &mut World, epoch: u64, candidate: &str) -> Option<Reply> {
    let mut out = Vec::new();
    world.replies.clear();
    let (mut cx, groups) = world.engine.state.split(world.now, &mut out);
    let question = Question::new("127.0.0.1", PRIMARY, epoch, candidate, cx.shared);
    Votes::default().on_question(&question, CLIENT, groups, &mut cx);
    world.carry_out(out);
    world.replies.pop().map(|(_, reply)| reply)
}

#[test]
fn the_first_request_in_an_epoch_gets_the_vote() {
    let mut world = World::new(settings());
    let (x, y) = (id('b'), id('c'));
    assert_eq!(ask(&mut world, 20, &x), Some(opinion(false, &x, 20)));
    assert_eq!(ask(&mut world, 20, &y), Some(opinion(false, &x, 20)));
    assert_eq!(ask(&mut world, 19, &y), Some(opinion(false, &x, 20)));
    assert_eq!(ask(&mut world, 21, &y), Some(opinion(false, &y, 21)));
    assert_eq!(
        world.events_from("+new-epoch"),
        ["+new-epoch", "+vote-for-leader", "+new-epoch", "+vote-for-leader"]
    );
}

/// This daemon has promoted a replica in epoch 1, and voted for daemon b in epoch 2 meanwhile.
fn promoted_and_voted() -> World {
    let mut settings = settings();
    settings.groups[0].failover_timeout = Duration::from_secs(60);
    let mut world = World::new(settings);
    world.run(3_000);
    world.fake(REPLICA_A).ignores_slaveof = true;
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.kill(PRIMARY);
    world.until("+failover-state-wait-promotion");
    assert_eq!(ask(&mut world, 2, &id('b')), Some(opinion(true, &id('b'), 2)));
    world.fake(REPLICA_A).follows = None;
    world.until("+promoted-slave");
    world
}

fn reconfigures_the_other_replica(world: &World) -> bool {
    world.sent.contains(&format!("{REPLICA_B}: SLAVEOF 127.0.0.1 {REPLICA_A}"))
}

#[test]
fn after_a_vote_for_a_later_attempt_the_other_replicas_are_left_to_it_for_a_while() {
    let mut world = promoted_and_voted();
    world.run(7_500);
    assert!(!reconfigures_the_other_replica(&world), "{:#?}", world.sent);
    world.run(2_000);
    assert!(reconfigures_the_other_replica(&world), "{:#?}", world.events);
}

#[test]
fn but_not_for_longer_than_that_attempt_lasts() {
    // The hello of daemon b: its epoch, its primary and the epoch of that configuration. Then whether it
    // shows that the attempt is over.
    for (epoch, primary, config, over) in
        [(2, PRIMARY, 0, false), (1, REPLICA_A, 1, false), (2, REPLICA_A, 1, true)]
    {
        let mut world = promoted_and_voted();
        let sender = format!("127.0.0.1,{PEER_B},{},{epoch}", id('b'));
        world.receive_hello_at(REPLICA_B, &format!("{sender},mymaster,127.0.0.1,{primary},{config}"));
        world.run(1_000);
        assert_eq!(reconfigures_the_other_replica(&world), over, "{epoch} {config}: {:#?}", world.events);
    }
}

#[test]
fn a_vote_is_kept_after_a_restart() {
    let mut world = World::new(settings());
    ask(&mut world, 20, &id('b'));
    let saved = world.engine.snapshot();
    assert_eq!((saved.current_epoch, saved.groups[0].leader_epoch), (20, 20));
    let mut world = World::new(saved);
    assert_eq!(
        ask(&mut world, 20, &id('c')),
        Some(opinion(false, "*", 20)),
        "the file doesn't contain the candidate"
    );
    assert_eq!(ask(&mut world, 21, &id('c')), Some(opinion(false, &id('c'), 21)));
}

#[test]
fn a_vote_waits_for_the_save_and_is_given_even_if_that_fails() {
    let mut world = World::new(settings());
    world.disk = None;
    assert_eq!(ask(&mut world, 5, &id('b')), None);
    let save = world.unsaved.pop().unwrap();
    world.handle(Input::Persisted { upto: save, ok: true });
    assert_eq!(world.replies, [(CLIENT, opinion(false, &id('b'), 5))]);
    world.disk = Some(false);
    assert_eq!(ask(&mut world, 6, &id('b')), Some(opinion(false, &id('b'), 6)));
    assert_eq!(ask(&mut world, 6, &id('c')), Some(opinion(false, &id('b'), 6)));
}

/// The daemon restarts, and its file can't be written.
fn restarted_on_a_full_disk() -> World {
    let mut world = World::new(settings());
    world.disk = Some(false);
    let node = Node { port: 26379, file_refused: true, ..Node::default() };
    world.engine = Engine::new(settings(), node, 1, Level::Notice, world.now);
    world.conns.clear();
    let mut out = Vec::new();
    world.engine.start(world.now, &mut out);
    world.carry_out(out);
    world
}

#[test]
fn after_a_start_without_a_writable_file_no_vote_is_given_for_ten_seconds() {
    let mut world = restarted_on_a_full_disk();
    assert!(world.logs.iter().any(|line| line.contains("no vote for 10 seconds")), "{:#?}", world.logs);
    assert_eq!(ask(&mut world, 5, &id('b')), Some(opinion(false, "*", 5)));
    world.run(9_900);
    assert_eq!(ask(&mut world, 6, &id('b')), Some(opinion(false, "*", 6)));
    world.run(200);
    assert_eq!(
        ask(&mut world, 6, &id('b')),
        Some(opinion(false, "*", 6)),
        "the vote in this epoch was refused before"
    );
    assert_eq!(ask(&mut world, 7, &id('b')), Some(opinion(false, &id('b'), 7)));
}

#[test]
fn a_very_high_epoch_in_that_time_does_not_prevent_later_votes() {
    let mut world = restarted_on_a_full_disk();
    ask(&mut world, u64::MAX / 2 - 1, &id('b'));
    world.run(10_100);
    let next = world.engine.snapshot().current_epoch + 1;
    let epoch = i64::try_from(next).unwrap();
    assert_eq!(ask(&mut world, next, &id('b')), Some(opinion(false, &id('b'), epoch)));
}

#[test]
fn no_failover_begins_in_that_time() {
    let mut world = restarted_on_a_full_disk();
    let start = world.now;
    world.run(2_000);
    world.peers_answer(&opinion(true, &id('a'), 1));
    world.kill(PRIMARY);
    let begun = world.until("+try-failover");
    assert!((10_000..11_000).contains(&begun.millis_since(start)), "{begun:?}");
    world.until("+switch-master");
}

#[test]
fn questions_that_request_no_vote_change_nothing() {
    let mut world = World::new(settings());
    let before = world.engine.snapshot();
    assert_eq!(ask(&mut world, 99, "*"), Some(opinion(false, "*", 0)));
    assert_eq!(ask(&mut world, u64::MAX, &id('b')), Some(opinion(false, "*", 0)), "an epoch above the limit");
    assert_eq!(world.engine.snapshot(), before);
}

#[test]
fn a_request_with_epoch_0_returns_the_last_vote_and_gets_none() {
    let mut world = World::new(settings());
    assert_eq!(ask(&mut world, 0, &id('c')), Some(opinion(false, "*", 0)));
    ask(&mut world, 20, &id('b'));
    let before = world.engine.snapshot();
    assert_eq!(ask(&mut world, 0, &id('c')), Some(opinion(false, &id('b'), 20)));
    assert_eq!(world.engine.snapshot(), before);
}

#[test]
fn no_election_begins_after_the_last_epoch() {
    let last = u64::MAX / 2;
    let mut world = World::new(Settings { current_epoch: last - 1, ..settings() });
    assert_eq!(ask(&mut world, last - 1, &id('b')), Some(opinion(false, &id('b'), i64::MAX - 1)));
    world.peers_answer(&opinion(true, "*", 0));
    world.kill(PRIMARY);
    world.run(60_000);
    assert!(world.saw("+try-failover"), "{:?}", world.events);
    world.run(600_000);
    assert!(!world.saw("+elected-leader"), "{:?}", world.events);
    let saved = world.engine.snapshot();
    assert_eq!(
        (saved.current_epoch, saved.groups[0].leader_epoch),
        (last, last),
        "the file can't hold a higher epoch"
    );
}

#[test]
fn a_question_is_not_repeated_before_it_is_answered() {
    let mut world = World::new(settings());
    world.run(3_000);
    let port = PRIMARY.to_string();
    let words = ["sentinel", "is-master-down-by-addr", "127.0.0.1", &port, "0", "*"];
    // This daemon doesn't answer properly.
    world.fake(PEER_B).opinion = Reply::OK;
    world.kill(PRIMARY);
    world.run(1_100);
    assert!(world.saw("+sdown"));
    let questions = |world: &World| {
        let to_b = format!("{PEER_B}: SENTINEL is-master-down-by-addr");
        world.sent.iter().filter(|line| line.starts_with(&to_b)).count()
    };
    let before = questions(&world);
    for _ in 0..30 {
        assert_eq!(world.ask(&words), opinion(true, "*", 0));
        world.run(30);
    }
    assert!((1..=2).contains(&(questions(&world) - before)), "{:#?}", world.sent);
    // It answers now, and is asked again as soon as there is news.
    world.fake(PEER_B).opinion = opinion(false, "*", 0);
    world.run(1_000);
    let before = questions(&world);
    for _ in 0..5 {
        assert_eq!(world.ask(&words), opinion(true, "*", 0));
        world.run(30);
    }
    assert!(questions(&world) - before >= 4, "{:#?}", world.sent);
}

#[test]
fn a_daemon_that_knows_no_suitable_replica_lets_the_others_start_first() {
    let turn = |priority| {
        let mut world = World::new(settings());
        for port in [REPLICA_A, REPLICA_B] {
            world.fake(port).priority = priority;
        }
        world.run(12_000);
        world.peers_answer(&opinion(true, "*", 0));
        world.kill(PRIMARY);
        let agreed = world.until("+odown");
        let first = world.until("+try-failover");
        world.events.clear();
        let second = world.until("+try-failover");
        (first.millis_since(agreed), second.millis_since(first))
    };
    let step = crate::engine::votes::RANK_STEP_MS;
    let ((usual, usually_again), (last, again)) = (turn(100), turn(0));
    assert!(last >= usual + 2 * step - 15, "{usual} ms, then {last} ms");
    let twice_the_timeout = 20_000;
    assert!((10_000..11_200).contains(&usually_again), "when the election ends: {usually_again} ms");
    assert!(again >= twice_the_timeout + 3_000, "{again} ms");
}
