use super::*;
use crate::types::ids::PodUid;

#[test]
fn other_claims_are_found_by_connection_name() {
    let list = "id=3 addr=10.0.0.1:1 name= age=1\nid=7 addr=10.0.0.1:2 name=vedette-claim-a-1 age=1\n\
                id=8 addr=10.0.0.2:2 name=vedette-claim-b-1 age=1\nid=9 addr=10.0.0.2:2 name=sentinel-b-cmd age=1\n";
    assert_eq!(other_claims(list, "vedette-claim-b-1"), ["7"]);
    assert_eq!(other_claims(list, "vedette-claim-c-1"), ["7", "8"]);
}

#[test]
fn members_are_not_taken_for_sentinels() {
    let list = "id=3 name=sentinel-aaaaaaaa-cmd age=1\nid=4 name=sentinel-bbbbbbbb-pubsub age=1\n";
    assert_eq!(foreign_sentinel(list, &["bbbbbbbb0000".to_owned()]), None);
    assert_eq!(
        foreign_sentinel(list, &["aaaaaaaa0000".to_owned()]),
        Some("sentinel-bbbbbbbb-pubsub".to_owned())
    );
    let mut connection = connection(None).without_sentinels(Vec::new());
    let outcome = reply(&mut connection, Reply::Bulk(list.into()));
    assert_eq!(outcome, ReplyOutcome::ForeignSentinel("sentinel-bbbbbbbb-pubsub".to_owned()));
}

const REFUSED: &str = "NOPERM this user has no permissions to run the 'client|kill' command";
const INFO: &str = "run_id:r1\r\nrole:master\r\n";

fn connection(auth: Option<Vec<Bytes>>) -> FencedConnection<PodUid> {
    let address = crate::engine::state::addresses::parse_address("10.0.0.1:6379").unwrap();
    let until = Time::from_millis(1000);
    let mut connection =
        FencedConnection::new((ConnId(1), CallNo(1)), (PodUid::from("a"), address), 7, true, until);
    let named = usize::from(auth.is_some());
    assert_eq!(connection.open(auth, "CLIENT", "INFO").len(), 2 + named);
    for _ in 0..=named {
        assert_eq!(reply(&mut connection, ok()), ReplyOutcome::Nothing);
    }
    connection
}

fn ok() -> Reply {
    Reply::Simple("OK".into())
}

fn reply(connection: &mut FencedConnection<PodUid>, reply: Reply) -> ReplyOutcome {
    connection.handle_reply(&reply, "CLIENT", "INFO")
}

/// The sent requests, one line each.
fn sent(outcome: ReplyOutcome) -> Vec<String> {
    let ReplyOutcome::Send(requests) = outcome else { panic!("{outcome:?}") };
    let line = |words: Vec<Bytes>| {
        let words = words.iter().map(|word| String::from_utf8_lossy(word).into_owned());
        words.collect::<Vec<_>>().join(" ")
    };
    requests.into_iter().map(line).collect()
}

#[test]
fn a_fence_fails_if_client_kill_is_refused() {
    let mut connection = connection(None);
    let list = Reply::Bulk("id=7 name=vedette-claim-other-1 age=1\n".into());
    assert_eq!(sent(reply(&mut connection, list)), ["CLIENT KILL ID 7", "INFO"]);
    assert_eq!(reply(&mut connection, Reply::error(REFUSED)), ReplyOutcome::Failed(Some(REFUSED.to_owned())));
}

#[test]
fn a_fence_fails_if_client_kill_type_is_refused() {
    let mut connection = connection(None);
    assert_eq!(sent(reply(&mut connection, Reply::error("NOPERM"))), ["CLIENT KILL TYPE normal", "INFO"]);
    assert_eq!(reply(&mut connection, Reply::error(REFUSED)), ReplyOutcome::Failed(Some(REFUSED.to_owned())));
}

#[test]
fn an_aborted_transaction_reports_the_error_of_its_command() {
    let mut connection = connection(None);
    connection.expected.clear();
    connection.command((CallNo(2), Time::from_millis(9)), &Command::Promote, str::to_owned);
    let loading = || Reply::error("LOADING Redis is loading the dataset in memory");
    for answer in [ok(), loading(), loading()] {
        assert_eq!(reply(&mut connection, answer), ReplyOutcome::Nothing);
    }
    let abort = Reply::error("EXECABORT Transaction discarded because of previous errors.");
    let ReplyOutcome::Failed(Some(error)) = reply(&mut connection, abort) else { panic!("no failure") };
    assert!(error.starts_with("LOADING"), "{error}");
}

#[test]
fn a_connection_that_is_already_closed_is_no_failure() {
    let mut connection = connection(None);
    reply(&mut connection, Reply::Bulk("id=7 name=vedette-claim-other-1 age=1\n".into()));
    assert_eq!(reply(&mut connection, Reply::error("ERR No such client")), ReplyOutcome::Nothing);
    assert!(matches!(reply(&mut connection, Reply::Bulk(INFO.into())), ReplyOutcome::Answer(CallNo(1), ..)));
}

#[test]
fn without_the_client_list_only_the_own_users_connections_are_closed() {
    let auth = || Some(words(["AUTH", "vedette", "secret"]));
    let mut of_user = connection(auth());
    let cut = sent(reply(&mut of_user, Reply::error("NOPERM")));
    assert_eq!(cut, ["CLIENT KILL USER vedette SKIPME yes"]);
    assert_eq!(sent(reply(&mut of_user, Reply::Int(2))), ["INFO"]);
    assert!(matches!(reply(&mut of_user, Reply::Bulk(INFO.into())), ReplyOutcome::Answer(CallNo(1), ..)));
    // If the server doesn't support CLIENT KILL USER, the connections of all users are closed.
    let mut connection = connection(auth());
    reply(&mut connection, Reply::error("NOPERM"));
    let cut = sent(reply(&mut connection, Reply::error("ERR syntax error")));
    assert_eq!(cut, ["CLIENT KILL TYPE normal", "INFO"]);
}

#[test]
fn writes_are_paused_only_in_a_transaction() {
    for (multi, sends) in [(ok(), 3), (Reply::error("NOPERM"), 0)] {
        let mut connection = connection(None);
        reply(&mut connection, Reply::Bulk("".into()));
        reply(&mut connection, Reply::Bulk(INFO.into()));
        let hold = Command::BlockWrites(std::time::Duration::from_secs(1));
        let first = connection.command((CallNo(2), Time::from_millis(1000)), &hold, str::to_owned);
        assert_eq!(first, [words(["MULTI"])]);
        match reply(&mut connection, multi) {
            ReplyOutcome::Send(requests) => assert_eq!(requests.len(), sends),
            outcome => assert_eq!((outcome, sends), (ReplyOutcome::Failed(Some("NOPERM".to_owned())), 0)),
        }
    }
}

#[test]
fn a_promotion_does_not_depend_on_client_kill() {
    let mut connection = connection(None);
    connection.expected.clear();
    let requests = connection.command((CallNo(2), Time::from_millis(9)), &Command::Promote, str::to_owned);
    assert_eq!(sent(ReplyOutcome::Send(requests)), ["MULTI", "SLAVEOF NO ONE", "INFO", "EXEC"]);
    for _ in 0..3 {
        assert_eq!(reply(&mut connection, ok()), ReplyOutcome::Nothing);
    }
    let done = reply(&mut connection, Reply::Array(vec![ok(), Reply::Bulk(INFO.into())]));
    assert!(matches!(done, ReplyOutcome::Answer(CallNo(2), ..)), "{done:?}");
    assert_eq!(connection.take_change_reply(), Some((Change::Role, ok())));
    let rest = sent(ReplyOutcome::Send(connection.complete_change()));
    assert_eq!(rest, ["CLIENT KILL TYPE normal", "CLIENT KILL TYPE pubsub"]);
    assert_eq!(reply(&mut connection, Reply::error(REFUSED)), ReplyOutcome::Nothing);
    assert_eq!(connection.take_change_reply(), Some((Change::Kill, Reply::error(REFUSED))));
}

#[test]
fn a_drained_file_still_counts_as_data_after_its_promotion() {
    let address = crate::engine::state::addresses::literal([10, 0, 0, 1].into(), 6379);
    let mut connection = FencedConnection::new((ConnId(1), CallNo(1)), ((), address), 1, true, Time::ZERO);
    let mark = Mark { place: crate::protocol::copy::Place::new("x", 40), activity: 0, replicas: 2 };
    for role in [
        "role:slave master_link_status:down master_link_down_since_seconds:-1 master_replid:made-up",
        "role:master master_replid:new master_replid2:made-up second_repl_offset:1",
    ] {
        let info = format!("run_id:r aof_enabled:1 master_repl_offset:0 {role} ").replace(' ', "\r\n");
        let (status, mut details) = node_status::parse_all(&Reply::bulk(info)).unwrap();
        details.evidence = details.evidence.map(|evidence| evidence.marked(Some(mark)));
        connection.trace(&mut details);
        assert!(details.has_deleted_its_keys(&status, &DataCopy::new("x", 0, false)), "{role}");
    }
}
