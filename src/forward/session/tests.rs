use std::time::Duration;

use proptest::prelude::*;
use tokio::time::Instant;

use super::*;

mod moves;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10_000))]

    #[test]
    fn a_client_gets_the_replies_of_one_server_and_each_command_runs_once(
        steps in prop::collection::vec(any::<u8>(), 0..200)
    ) {
        fuzz::fuzz(&steps);
    }
}

/// A session with what all have in common. `;` stands for a line end in all texts.
#[derive(Default)]
struct Rig {
    session: Session,
    common: Common,
    is_lifted: bool,
    later: Duration,
}

impl std::ops::Deref for Rig {
    type Target = Session;

    fn deref(&self) -> &Session {
        &self.session
    }
}

fn shown(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).replace("\r\n", ";")
}

/// The words of the requests, without the lines that give their sizes.
fn words(text: &str) -> String {
    let is_word = |line: &&str| line.len() == 1 || !line.is_empty() && !line.starts_with(['*', '$']);
    text.split(';').filter(is_word).collect::<Vec<_>>().join(" ")
}

fn send(rig: &mut Rig, text: &str, admit: Admit) -> String {
    let (mut out, turn) =
        (BytesMut::new(), Turn { admit, is_lifted: rig.is_lifted, now: Instant::now() + rig.later });
    rig.session.send(text.replace(';', "\r\n").as_bytes(), turn, &rig.common, &mut out);
    shown(&out)
}

/// The replies arrive byte by byte.
fn receive(rig: &mut Rig, text: &str) -> Result<String, Broken> {
    let mut out = BytesMut::new();
    for byte in text.replace(';', "\r\n").bytes() {
        rig.session.receive(&[byte], &mut rig.common, &mut out)?;
    }
    Ok(shown(&out))
}

fn after(requests: &str, replies: &str) -> Rig {
    let mut rig = Rig { is_lifted: true, ..Rig::default() };
    assert_eq!(send(&mut rig, requests, Admit::All), requests);
    assert_eq!(receive(&mut rig, replies).unwrap(), replies);
    Rig { is_lifted: false, ..rig }
}

/// Returns the words that the server with this number gets first.
fn move_to(rig: &mut Rig, server: u64) -> String {
    let mut out = BytesMut::new();
    assert_eq!(rig.obstacle(), None);
    rig.session.repeat_setup(server, &mut out);
    words(&shown(&out))
}

#[test]
fn a_connection_moves_when_the_server_keeps_nothing_else_for_it() {
    for (requests, replies) in [
        (";*0;PING;", "+PONG;"),
        ("GET;GET;GET;GET;", "|1;+k;,1.5;~2;#t;_;=5;txt:a;!1;x;*2;$-1;(-12;"),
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
        ("MULTI;BLPOP a 0;", "+OK;+QUEUED;", Awaited::Client),
        ("CONFIG SET notify-keyspace-events Ex;", "+OK;", Awaited::Nothing),
        ("HIMPORT PREPARE a b;", "+OK;", Awaited::Nothing),
        ("FT.AGGREGATE a b WITHCURSOR;", "*0;", Awaited::Nothing),
        ("WAIT 9 0;", "", Awaited::Client),
        ("PING;*2;$3;GET;$9000;a", "+PONG;", Awaited::Client),
        ("*2;$3;GET;$9000;a", "", Awaited::Nothing),
        ("PING;BLPOP a 0;PING;", "+PONG;", Awaited::Client),
        ("XREAD STREAMS a 0;", "", Awaited::Server),
        ("SSUBSCRIBE a;", "*3;$10;ssubscribe;$1;a;:1;", Awaited::Nothing),
        ("CLIENT TRACKING ON;", "+OK;", Awaited::Nothing),
        ("MULTI;SELECT 1;EXEC;", "+OK;+QUEUED;*1;+OK;", Awaited::Nothing),
        ("EXEC;", "*1;>1;+x;", Awaited::Nothing),
        ("MONITOR;", "+OK;", Awaited::Nothing),
        ("*01;$4;PING;", "-ERR;", Awaited::Nothing),
        ("", "-DENIED;", Awaited::Nothing),
    ] {
        let session = after(requests, replies);
        assert_eq!((session.can_move(), session.awaited(Instant::now())), (false, awaited), "{requests}");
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
    assert_eq!(session.awaited(Instant::now()), Awaited::Client);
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
    assert_eq!(session.awaited(Instant::now()), Awaited::Server);
    receive(&mut session, ":1;:1;").unwrap();
    assert_eq!(send(&mut session, "GET a;", Admit::Transaction), "");
}

#[test]
fn commands_wait_for_the_repeated_setup_and_a_refusal_shows_no_password() {
    let mut session = after("AUTH a;SELECT 3;AUTH b;", "+OK;+OK;+OK;");
    assert_eq!(move_to(&mut session, 1), "AUTH b SELECT 3");
    assert_eq!(receive(&mut session, "+OK;").unwrap(), "");
    assert_eq!(send(&mut session, "FLUSHDB;", Admit::All), "");
    assert_eq!(receive(&mut session, "-ERR unknown command 'b';"), Err(Broken::Refused("ERR".to_owned())));
}

#[test]
fn wait_on_a_moved_connection_covers_the_earlier_writes() {
    for (reply, is_accepted) in [(":0;:2;", true), ("-ERR unknown command;:2;", false), ("-NOPERM;", false)] {
        let mut session = after("INCR a;", ":1;");
        move_to(&mut session, 1);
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
        let mut session = Rig { session: Session::new(true), ..Rig::default() };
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
    assert_eq!(session.session.receive(b"+OK\r\n", &mut session.common, &mut BytesMut::new()), Ok(true));
}
