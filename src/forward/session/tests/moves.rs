//! What a session carries to the next server.

use super::*;
use crate::protocol::resp::Reply;

/// The hash of the script `b`.
const HASH: &str = "e9d71f5ee7c92d6dc9e92ffdad17b8bd49418f98";
const UNBLOCKED: &str = "-UNBLOCKED client unblocked via CLIENT UNBLOCK;";
const DEMOTED: &str =
    "-UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?);";

#[test]
fn a_script_moves_if_its_body_is_known_and_the_server_has_loaded_it() {
    let large = |size: usize| format!("*3;$4;EVAL;${size};{};$1;0;", "x".repeat(size));
    let queued = format!("MULTI;EVALSHA {HASH} 0;EXEC;");
    for (requests, replies, moves) in [
        ("EVAL b 0;".to_owned(), ":1;", true),
        ("eval_ro b 0;".to_owned(), "-ERR the script has failed;", true),
        ("EVAL b 0;".to_owned(), "-NOAUTH;", false),
        (large(90_000), ":1;", true),
        (large(300_000), ":1;", false),
        (format!("SCRIPT EXISTS {HASH};"), "*1;:1;", false),
        (format!("SCRIPT EXISTS {};SCRIPT LOAD b;", HASH.to_uppercase()), "*1;:0;$1;a;", true),
        (queued.clone(), "+OK;+QUEUED;*1;:1;", false),
        (format!("SCRIPT LOAD b;{queued}"), "$1;a;+OK;+QUEUED;*1;:1;", true),
    ] {
        let rig = after(&requests, replies);
        let finds = [0, 1].map(|loaded| rig.finds_its_scripts(loaded, &rig.common));
        assert_eq!((rig.can_move(), finds), (true, [false, moves]), "{requests:.60}");
    }
}

#[test]
fn redis_py_needs_the_script_of_another_forwarder_only_until_its_pipeline_has_ended() {
    for (library, moves) in [("redis-py", true), ("other", false)] {
        let mut rig = after(&format!("CLIENT SETINFO LIB-NAME {library};"), "+OK;");
        for (requests, replies, moves) in [
            (format!("SCRIPT EXISTS {HASH};"), "*1;:1;", false),
            (format!("MULTI;EVALSHA {HASH} 0;EXEC;"), "+OK;+QUEUED;*1;:1;", moves),
            (format!("MULTI;EVALSHA {HASH} 0;EXEC;"), "+OK;+QUEUED;*1;:1;", false),
        ] {
            send(&mut rig, &requests, Admit::All);
            receive(&mut rig, replies).unwrap();
            assert_eq!(rig.finds_its_scripts(u64::MAX, &rig.common), moves, "{library}: {requests}");
        }
    }
}

#[test]
fn the_stored_scripts_are_bounded_and_end_with_script_flush() {
    let mut rig = Rig::default();
    for number in 0..=1000 {
        assert!(rig.finds_its_scripts(u64::MAX, &rig.common));
        send(&mut rig, &format!("EVAL {number} 0;"), Admit::All);
        receive(&mut rig, ":1;").unwrap();
    }
    assert!(!rig.finds_its_scripts(u64::MAX, &rig.common));
    for (reply, left) in [("-NOPERM;", 1000), ("+OK;", 0)] {
        send(&mut rig, "SCRIPT FLUSH;", Admit::All);
        receive(&mut rig, reply).unwrap();
        assert_eq!(rig.common.scripts.after(0).0.len(), left);
    }
}

/// The server is blocked in this command, and has answered the forwarder's questions with `replies`.
fn blocked(command: &str, replies: &str) -> Rig {
    let mut rig = Rig::default();
    let sent = send(&mut rig, &format!("{command};GET behind;"), Admit::All);
    assert!(words(&sent).starts_with("CLIENT ID") && sent.ends_with(&format!("{command};")), "{sent}");
    assert_eq!(receive(&mut rig, replies).unwrap(), "");
    assert_eq!(send(&mut rig, "GET behind;", Admit::All), "");
    rig
}

#[test]
fn a_command_that_was_unblocked_is_repeated_with_the_rest_of_its_time() {
    for (command, repeated) in [
        ("BRPOP a b 0", "BRPOP a b 0"),
        ("BLMOVE a b LEFT LEFT 1.5", "BLMOVE a b LEFT LEFT 0.011"),
        ("BZMPOP 30 1 a MIN", "BZMPOP 0.011 1 a MIN"),
        (
            "XREADGROUP GROUP block w NOACK BLOCK 900 STREAMS s >",
            "XREADGROUP GROUP block w NOACK BLOCK 11 STREAMS s >",
        ),
    ] {
        let mut rig = blocked(command, ":7;");
        assert_eq!((rig.awaited(Instant::now()), rig.session.unblock()), (Awaited::Unblock, Some(7)));
        assert_eq!(receive(&mut rig, UNBLOCKED).unwrap(), "");
        assert_eq!(
            (words(&send(&mut rig, "", Admit::None)).as_str(), rig.can_move()),
            ("ECHO __vedette__", false)
        );
        assert_eq!(receive(&mut rig, "$11;__vedette__;").unwrap(), "");
        assert_eq!(send(&mut rig, "GET behind;", Admit::Transaction), "");
        move_to(&mut rig, 1);
        rig.later = Duration::from_secs(60);
        assert_eq!(words(&send(&mut rig, "GET behind;", Admit::All)), format!("CLIENT ID {repeated}"));
        assert_eq!(receive(&mut rig, ":8;*-1;").unwrap(), "*-1;");
    }
}

#[test]
fn a_command_that_runs_after_its_error_is_not_repeated() {
    let mut rig = blocked("BRPOP a 0", ":7;");
    rig.session.unblock();
    receive(&mut rig, UNBLOCKED).unwrap();
    send(&mut rig, "", Admit::None);
    assert_eq!(receive(&mut rig, "*2;$1;a;$1;b;$11;__vedette__;").unwrap(), "*2;$1;a;$1;b;");
    assert_eq!(send(&mut rig, "GET behind;", Admit::All), "GET behind;");
}

#[test]
fn an_error_that_may_be_the_forwarders_own_closes_the_connection() {
    let mut rig = blocked("BRPOP a 0", ":7;");
    rig.session.unblock();
    receive(&mut rig, UNBLOCKED).unwrap();
    send(&mut rig, "", Admit::None);
    assert_eq!(receive(&mut rig, "-BUSY;"), Err(Broken::Unblocked));
}

#[test]
fn the_client_gets_the_errors_that_no_switchover_has_caused() {
    for error in [UNBLOCKED, "-UNBLOCKED the stream key no longer exists;", "-WRONGTYPE;"] {
        assert_eq!(receive(&mut blocked("BRPOP a 0", ":7;"), error).unwrap(), error);
    }
    assert_eq!(receive(&mut after("WAIT 9 0;", ""), DEMOTED), Err(Broken::Unblocked));
}

#[test]
fn xread_goes_on_after_the_last_entry_also_without_an_id() {
    let mut rig = blocked("XREAD BLOCK 0 STREAMS a b c $ 5-0 +", "-NOPERM;*1;*2;$3;7-1;*2;$1;f;$1;v;*0;");
    assert_eq!(
        (rig.awaited(Instant::now()), receive(&mut rig, DEMOTED)),
        (Awaited::Element, Ok(String::new()))
    );
    assert_eq!(send(&mut rig, "", Admit::All), "");
    move_to(&mut rig, 1);
    assert_eq!(words(&send(&mut rig, "", Admit::All)), "CLIENT ID XREAD BLOCK 0 STREAMS a b c 7-1 5-0 0-0");

    let mut rig = Rig::default();
    send(&mut rig, "XREAD BLOCK 0 STREAMS a $;", Admit::All);
    assert_eq!(receive(&mut rig, &format!(":7;-NOPERM;{DEMOTED}")), Err(Broken::Unblocked));
}

#[test]
fn a_hold_does_not_wait_long_for_an_unknown_command_that_blocks() {
    let entry = ["blmovem".into(), "0".into()]
        .map(Reply::Simple)
        .into_iter()
        .chain([Reply::Array(vec![Reply::bulk("blocking")])]);
    let mut rig = Rig::default();
    rig.common.commands = Commands::parse(&Reply::Array(vec![Reply::Array(entry.collect())]));
    send(&mut rig, "BLMOVEM a b;", Admit::All);
    assert_eq!(rig.awaited(Instant::now()), Awaited::Client);
    receive(&mut rig, "*0;").unwrap();
    assert_eq!(rig.obstacle(), Some(Obstacle::State));
}

#[test]
fn a_subscriber_gets_the_messages_up_to_the_cut() {
    let message = "*3;$7;message;$1;a;$1;1;";
    let mut rig = after(
        "SUBSCRIBE a b;UNSUBSCRIBE b;PSUBSCRIBE c;",
        "*3;$9;subscribe;$1;a;:1;*3;$9;subscribe;$1;b;:2;\
        *3;$11;unsubscribe;$1;b;:1;*3;$10;psubscribe;$1;c;:2;",
    );
    let (mut standby, mut out) = (rig.session.cut(&mut BytesMut::new()).unwrap(), BytesMut::new());
    standby.repeat_setup(1, &mut out);
    assert_eq!(words(&shown(&out)), "SUBSCRIBE a PSUBSCRIBE c");
    assert_eq!(receive(&mut rig, &format!("{message}*2;$4;pong;$0;;")).unwrap(), message);
    assert!(rig.is_cut());
    receive(&mut rig, "*").unwrap();
    assert!(!rig.is_cut());
}

#[test]
fn too_many_subscriptions_do_not_move() {
    let mut rig = Rig::default();
    for count in 1..=300 {
        send(&mut rig, &format!("SUBSCRIBE {count:01000};"), Admit::All);
        receive(&mut rig, &format!("*3;$9;subscribe;$1;a;:{count};")).unwrap();
        assert_eq!(rig.needs_standby(), count <= 254, "{count}");
    }
}

#[test]
fn a_scan_begins_again_once_also_on_another_connection() {
    let common = after("HSCAN h 0;", "*2;$2;17;*0;").common;
    let mut rig = Rig { common, ..Rig::default() };
    move_to(&mut rig, 1);
    for (request, sent) in
        [("SCAN 17;", "SCAN 17"), ("HSCAN h 17 COUNT 5;", "HSCAN h 0 COUNT 5"), ("HSCAN h 17;", "HSCAN h 17")]
    {
        assert_eq!(words(&send(&mut rig, request, Admit::All)), sent);
        receive(&mut rig, "*2;$2;17;*0;").unwrap();
    }
}

#[test]
fn a_transaction_whose_keys_were_watched_at_the_last_server_has_a_conflict() {
    for (reply, result) in
        [("+QUEUED;", "*-1;"), ("-ERR;", "-EXECABORT Transaction discarded because of previous errors.;")]
    {
        let mut rig = after("WATCH a;", "+OK;");
        move_to(&mut rig, 1);
        let transaction = "MULTI;INCR a;EXEC;";
        assert_eq!(words(&send(&mut rig, &transaction.repeat(2), Admit::All)), "MULTI INCR a DISCARD");
        assert_eq!(receive(&mut rig, &format!("+OK;{reply}+OK;")).unwrap(), format!("+OK;{reply}{result}"));
        assert_eq!(send(&mut rig, transaction, Admit::All), transaction);
    }
}

#[test]
fn only_a_tested_library_keeps_its_tracking_and_its_cache_is_emptied() {
    let tracking = |hello: &str, library: &str, more: &str| {
        after(
            &format!("HELLO {hello};CLIENT TRACKING ON{more};CLIENT SETINFO LIB-NAME {library};"),
            "%0;+OK;+OK;",
        )
    };
    for rig in [
        tracking("2", "redis-py", ""),
        tracking("3", "Lettuce", ""),
        tracking("3", "redis-py", " REDIRECT 4"),
    ] {
        assert_eq!(rig.obstacle(), Some(Obstacle::Tracking));
    }
    let mut rig = tracking("3", "redis-py(shop_v1)", " BCAST");
    assert!(move_to(&mut rig, 1).starts_with("HELLO 3 CLIENT TRACKING ON BCAST"));
    assert_eq!(receive(&mut rig, "%0;+OK;+OK;").unwrap(), ">2;$10;invalidate;_;");
}

#[test]
fn a_long_pipeline_passes_in_parts_unless_its_client_reads_nothing() {
    let (mut rig, pipeline) = (Rig::default(), "INCR a;".repeat(3000));
    assert_eq!(send(&mut rig, &pipeline, Admit::All), "INCR a;".repeat(1000));
    receive(&mut rig, ":1;").unwrap();
    assert_eq!(send(&mut rig, &pipeline, Admit::All), "INCR a;");
    rig.is_lifted = true;
    assert_eq!(send(&mut rig, &pipeline, Admit::All), pipeline);
}

#[test]
fn after_a_move_a_nested_multi_aborts_the_transaction_only_on_valkey() {
    for (error, result) in [
        ("-ERR MULTI calls can not be nested;", "*-1;"),
        ("-ERR Command 'multi' not allowed inside a transaction;", "-EXECABORT"),
    ] {
        let mut rig = after("WATCH a;", "+OK;");
        move_to(&mut rig, 1);
        send(&mut rig, "MULTI;MULTI;EXEC;", Admit::All);
        receive(&mut rig, &format!("+OK;{error}")).unwrap();
        assert!(receive(&mut rig, "+OK;").unwrap().starts_with(result), "{error}");
    }
}

#[test]
fn a_notice_paces_only_commands_that_may_be_slow() {
    let entry = [Reply::bulk("get"), Reply::Int(2), Reply::Array(vec![Reply::bulk("fast")])];
    for (command, passed) in [("GET a;", 500), ("LPOS a b;", 32)] {
        let mut rig = Rig::default();
        rig.common.commands = Commands::parse(&Reply::Array(vec![Reply::Array(entry.to_vec())]));
        assert_eq!(send(&mut rig, &command.repeat(500), Admit::Paced), command.repeat(passed));
    }
}
