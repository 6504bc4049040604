use proptest::prelude::*;

use super::*;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10_000))]

    #[test]
    fn a_client_gets_the_replies_of_one_server_and_each_command_runs_once(
        steps in prop::collection::vec(any::<u8>(), 0..200)
    ) {
        fuzz::fuzz(&steps);
    }
}

/// `;` stands for a line end in all texts.
fn send(session: &mut Session, text: &str, admit: Admit) -> String {
    let mut out = BytesMut::new();
    session.send(text.replace(';', "\r\n").as_bytes(), admit, &Commands::default(), &mut out);
    String::from_utf8_lossy(&out).replace("\r\n", ";")
}

/// The replies arrive byte by byte.
fn receive(session: &mut Session, text: &str) -> Result<String, Broken> {
    let mut out = BytesMut::new();
    for byte in text.replace(';', "\r\n").bytes() {
        session.receive(&[byte], &mut out)?;
    }
    Ok(String::from_utf8_lossy(&out).replace("\r\n", ";"))
}

fn after(requests: &str, replies: &str) -> Session {
    let mut session = Session::default();
    assert_eq!(send(&mut session, requests, Admit::All), requests);
    assert_eq!(receive(&mut session, replies).unwrap(), replies);
    session
}

#[test]
fn a_connection_moves_when_the_server_keeps_nothing_else_for_it() {
    for (requests, replies) in [
        (";*0;PING;", "+PONG;"),
        ("a;b;c;d;", "|1;+k;,1.5;~2;#t;_;=5;txt:a;!1;x;*2;$-1;(-12;"),
        ("CLIENT MAINT_NOTIFICATIONS ON;CLIENT ID;", "-ERR unknown;:4;"),
        ("WATCH a;MULTI;x;EXEC;", "+OK;+OK;-ERR;-EXECABORT;"),
        ("WATCH a;UNWATCH;MULTI;DISCARD;MULTI;", "+OK;+OK;+OK;+OK;-NOPERM;"),
        ("EVALSHA a 0;EVALSHA_RO b 0;SCRIPT FLUSH;", ":1;-NOSCRIPT;+OK;"),
        ("MULTI;FCALL f 0;EXEC;EVALSHA a 0;", "+OK;+QUEUED;*1;:1;:1;"),
        ("HSCAN h 0;HSCAN h 5;", "*2;$1;5;*0;*2;$1;0;*0;"),
        (
            "SUBSCRIBE a;PSUBSCRIBE b;UNSUBSCRIBE;PUNSUBSCRIBE;LRANGE;",
            "*3;$9;subscribe;$1;a;:1;*3;$10;psubscribe;$1;b;:2;*3;$11;unsubscribe;$1;a;:1;\
             *4;$8;pmessage;$1;b;$1;b;$0;;*3;$12;punsubscribe;$1;b;:0;*1;$7;message;",
        ),
    ] {
        assert!(after(requests, replies).can_move(), "{requests}");
    }
}

#[test]
fn any_other_connection_stays_and_delays_a_hold_only_if_that_helps() {
    for (requests, replies, awaited) in [
        ("GET a;", "$2;a", Awaited::Server),
        ("MULTI;EXEC;", "+OK;", Awaited::Server),
        ("WATCH a;EXEC;", "+OK;-ERR EXEC without MULTI;", Awaited::Client),
        ("MULTI;BLPOP a 0;", "+OK;", Awaited::Client),
        ("WAIT 9 0;", "", Awaited::Client),
        ("PING;*2;$3;GET;$9000;a", "+PONG;", Awaited::Client),
        ("*2;$3;GET;$9000;a", "", Awaited::Nothing),
        ("BLPOP a 0;", "", Awaited::Client),
        ("SCAN 0;SSCAN s 0;", "*2;$1;5;*0;*2;$1;0;*0;", Awaited::Nothing),
        ("SSUBSCRIBE a;", "*3;$10;ssubscribe;$1;a;:1;", Awaited::Nothing),
        ("CLIENT TRACKING ON;", "+OK;", Awaited::Nothing),
        ("MULTI;SELECT 1;EXEC;", "+OK;+QUEUED;*1;+OK;", Awaited::Nothing),
        ("EXEC;", "*1;>1;+x;", Awaited::Nothing),
        ("MONITOR;", "+OK;", Awaited::Nothing),
        ("*01;$4;PING;", "-ERR;", Awaited::Nothing),
        ("", "-DENIED;", Awaited::Nothing),
    ] {
        let session = after(requests, replies);
        assert_eq!((session.can_move(), session.awaited()), (false, awaited), "{requests}");
    }
}

#[test]
fn a_connection_that_relies_on_a_script_stays() {
    let large = format!("*3;$4;EVAL;$9000;{};$1;0;", "x".repeat(9000));
    for (requests, replies) in [
        ("EVAL body 0;", ":1;"),
        ("eval_ro body 0;", "-ERR the script has failed;"),
        (&large, ":1;"),
        ("SCRIPT LOAD body;RESET;", "$1;a;+RESET;"),
        ("script exists a;GET a;", "*1;:1;_;"),
        ("MULTI;EVALSHA a 0;EXEC;", "+OK;+QUEUED;*1;:1;"),
        ("MULTI;EVALSHA_RO a 0;DISCARD;", "+OK;+QUEUED;+OK;"),
    ] {
        let session = after(requests, replies);
        assert_eq!((session.can_move(), session.awaited()), (false, Awaited::Nothing), "{requests}");
    }
}

#[test]
fn a_hold_lets_only_an_open_transaction_end() {
    let mut session = after("WATCH a;", "+OK;");
    assert_eq!(send(&mut session, "GET a;", Admit::None), "");
    assert_eq!(send(&mut session, "MULTI;INCR a;EXEC;MULTI;", Admit::Transaction), "MULTI;INCR a;EXEC;");
}

#[test]
fn a_hold_lets_the_transaction_pass_whose_scripts_were_checked() {
    let mut session = after("SCRIPT EXISTS a;", "*1;:0;");
    assert_eq!(session.awaited(), Awaited::Client);
    let transaction = "SCRIPT LOAD body;MULTI;INCR a;EVALSHA a 0;EXEC;";
    assert_eq!(
        send(&mut session, &format!("{transaction}SCRIPT EXISTS a;"), Admit::Transaction),
        transaction
    );
}

#[test]
fn a_hold_does_not_divide_the_pipeline_whose_scripts_were_checked() {
    let mut session = after("SCRIPT EXISTS a;", "*1;:1;");
    assert_eq!(send(&mut session, "INCR a;EVALSHA a 0;", Admit::Transaction), "INCR a;EVALSHA a 0;");
    assert_eq!(session.awaited(), Awaited::Server);
    receive(&mut session, ":1;:1;").unwrap();
    assert_eq!(send(&mut session, "GET a;", Admit::Transaction), "");
}

#[test]
fn commands_wait_for_the_repeated_setup_and_a_refusal_shows_no_password() {
    let (mut session, mut out) = (after("AUTH a;SELECT 3;AUTH b;", "+OK;+OK;+OK;"), BytesMut::new());
    session.repeat_setup(&mut out);
    assert_eq!(out, "*2;$4;AUTH;$1;b;*2;$6;SELECT;$1;3;".replace(';', "\r\n"));
    assert_eq!(receive(&mut session, "+OK;").unwrap(), "");
    assert_eq!(send(&mut session, "FLUSHDB;", Admit::All), "");
    assert_eq!(receive(&mut session, "-ERR unknown command 'b';"), Err(Broken::Refused("ERR".to_owned())));
}

#[test]
fn wait_on_a_moved_connection_covers_the_earlier_writes() {
    for (reply, is_accepted) in [(":0;:2;", true), ("-ERR unknown command;:2;", false), ("-NOPERM;", false)] {
        let mut session = after("INCR a;", ":1;");
        session.repeat_setup(&mut BytesMut::new());
        assert_eq!(send(&mut session, "WAIT 1 0;WAIT 2 0;", Admit::All), "WAIT 1 0;");
        receive(&mut session, ":1;").unwrap();
        assert!(send(&mut session, "WAIT 2 0;", Admit::All).starts_with("*3;$8;SPUBLISH;"));
        assert_eq!(receive(&mut session, reply).is_ok_and(|passed| passed.is_empty()), is_accepted);
        assert_eq!(send(&mut session, "WAIT 2 0;", Admit::All) == "WAIT 2 0;", is_accepted);
    }
}

#[test]
fn with_confirm_nothing_passes_that_hides_the_replies() {
    for request in ["CLIENT REPLY OFF;", "MONITOR;", "PSYNC ? -1;", "*1;+x;", "SET \"a;"] {
        let mut session = Session::new(true);
        assert_eq!(send(&mut session, &format!("PING;{request}"), Admit::All), "PING;");
        assert!(!session.is_unconfirmable());
        receive(&mut session, "+PONG;").unwrap();
        assert_eq!(send(&mut session, request, Admit::All), "");
        assert!(session.is_unconfirmable());
    }
}

#[test]
fn a_client_that_reads_nothing_costs_bounded_memory() {
    let mut session = after(&"SELECT 1;".repeat(10_000), "");
    assert_eq!(session.pending.capacity(), 0);
    assert_eq!(session.receive(b"+OK\r\n", &mut BytesMut::new()), Ok(true));
}
