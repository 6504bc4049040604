use super::*;
use crate::types::machine::Machine;

const SAVE_FAILED: &str = "-ERR Failed to save config file. Check server logs.";

fn invalid(value: &str, option: &str) -> String {
    format!("-ERR Invalid argument '{value}' for SENTINEL SET '{option}'")
}

fn unknown(option: &str) -> String {
    format!("-ERR Unknown option or number of arguments for SENTINEL SET '{option}'")
}

fn with_scripts_allowed() -> Harness {
    let mut harness = Harness::with(Settings { allow_scripts_reconfig: true, ..settings() });
    harness.scripts = vec!["./ok.sh"];
    harness
}

#[test]
fn numbers_are_checked() {
    let mut harness = Harness::new();
    for (option, value) in [
        ("quorum", "0"),
        ("quorum", "-1"),
        ("quorum", "x"),
        ("quorum", "''"),
        ("quorum", "2147483648"),
        ("parallel-syncs", "0"),
        ("down-after-milliseconds", "0"),
        ("down-after-milliseconds", "-20"),
        ("failover-timeout", "abc"),
        ("failover-timeout", "99999999999999999999"),
        ("master-reboot-down-after-period", "-1"),
    ] {
        let shown = if value == "''" { "" } else { value };
        assert_eq!(harness.ask(&format!("sentinel set mm {option} {value}")), invalid(shown, option));
    }
    assert_eq!((harness.saves, harness.events.len()), (0, 0), "nothing was applied");
    harness.check(&[
        ("sentinel set mm Quorum 5", OK),
        ("sentinel set mm parallel-syncs 4 failover-timeout 9000", OK),
        ("sentinel set mm down-after-milliseconds 9223372036854775807", OK),
        ("sentinel set mm master-reboot-down-after-period 0", OK),
        ("sentinel set mm primary-reboot-down-after-period 70", OK),
    ]);
    assert_eq!(harness.saves, 5, "one per command");
    assert_eq!(
        harness.events,
        [
            "+set master mm 127.0.0.1 6379 Quorum 5",
            "+set master mm 127.0.0.1 6379 parallel-syncs 4",
            "+set master mm 127.0.0.1 6379 failover-timeout 9000",
            "+set master mm 127.0.0.1 6379 down-after-milliseconds 9223372036854775807",
            "+set master mm 127.0.0.1 6379 master-reboot-down-after-period 0",
            "+set master mm 127.0.0.1 6379 primary-reboot-down-after-period 70",
        ]
    );
    let group = &harness.engine.snapshot().groups[0];
    assert_eq!((group.quorum, group.parallel_syncs), (5, 4));
    assert_eq!(group.failover_timeout, Duration::from_secs(9));
    assert_eq!(group.reboot_down_after, Duration::from_millis(70));
}

#[test]
fn options_before_an_invalid_one_are_changed_and_saved() {
    let mut harness = Harness::new();
    for (options, reply) in [
        ("quorum 3 quorum abc", invalid("abc", "quorum")),
        ("parallel-syncs 3 fakeoption 1", unknown("fakeoption")),
        ("failover-timeout 5000 quorum", unknown("quorum")),
        ("down-after-milliseconds 77 rename-command a", unknown("rename-command")),
    ] {
        assert_eq!(harness.ask(&format!("sentinel set mm {options}")), reply);
    }
    assert_eq!(harness.saves, 4);
    let group = &harness.engine.snapshot().groups[0];
    assert_eq!((group.quorum, group.parallel_syncs), (3, 3));
    assert_eq!(group.failover_timeout, Duration::from_secs(5));
    assert_eq!(group.down_after, Duration::from_millis(77));
    for options in ["fakeoption 1 quorum 9", "config-epoch 5", "'' ''"] {
        let first = options.split(' ').next().unwrap().trim_matches('\'');
        assert_eq!(harness.ask(&format!("sentinel set mm {options}")), unknown(first));
    }
    assert_eq!(harness.saves, 4, "nothing more to save");
}

#[test]
fn the_reply_waits_until_the_change_is_saved() {
    let mut harness = Harness::new();
    harness.disk = None;
    harness.send(&["sentinel", "set", "mm", "quorum", "9"]);
    assert!(harness.replies.is_empty());
    assert_eq!(harness.ask("sentinel myid"), ME, "a query doesn't wait");
    harness.replies.clear();
    let upto = harness.unsaved.pop().unwrap();
    harness.handle(Input::Persisted { upto, ok: true });
    assert_eq!(harness.replies, [(ClientId(7), Reply::OK)]);
    harness.disk = Some(false);
    for command in [
        "sentinel set mm quorum 8",
        "sentinel flushconfig",
        "sentinel config set announce-port 1",
        "sentinel monitor x 127.0.0.1 1 1",
        "sentinel remove x",
    ] {
        assert_eq!(harness.ask(command), SAVE_FAILED, "{command}");
    }
    assert_eq!(harness.engine.snapshot().groups[0].quorum, 8, "the change stays");
    assert_eq!(harness.ask("sentinel set mm quorum 7 fake 1"), unknown("fake"));
}

#[test]
fn scripts_are_denied_unless_allowed() {
    let mut harness = Harness::new();
    harness.scripts = vec!["./ok.sh"];
    let denied = "-ERR Reconfiguration of scripts path is denied for security reasons. Check the \
                  deny-scripts-reconfig configuration directive in your Sentinel configuration";
    for option in ["notification-script", "client-reconfig-script"] {
        for path in ["./ok.sh", "/nope", "''"] {
            assert_eq!(harness.ask(&format!("sentinel set mm {option} {path}")), denied);
        }
    }
}

#[test]
fn scripts_must_be_executable() {
    let mut harness = with_scripts_allowed();
    harness.check(&[
        (
            "sentinel set mm notification-script /nope",
            "-ERR Notification script seems non existing or non executable",
        ),
        (
            "sentinel set mm client-reconfig-script /nope",
            "-ERR Client reconfiguration script seems non existing or non executable",
        ),
        ("sentinel set mm quorum 4 client-reconfig-script ./ok.sh notification-script ./ok.sh", OK),
        ("sentinel set mm client-reconfig-script ''", OK),
    ]);
    let group = &harness.engine.snapshot().groups[0];
    assert_eq!(group.notification_script.as_deref(), Some("./ok.sh"));
    assert_eq!((group.client_reconfig_script.as_deref(), group.quorum), (None, 4));
    let runs: Vec<String> = harness.runs.iter().map(|argv| argv.join("|")).collect();
    assert_eq!(
        runs,
        [
            "./ok.sh|+set|master mm 127.0.0.1 6379 notification-script ./ok.sh",
            "./ok.sh|+set|master mm 127.0.0.1 6379 client-reconfig-script ",
        ]
    );
    let rows = harness.ask("sentinel pending-scripts");
    assert!(
        rows.starts_with("[[argv [./ok.sh +set master mm 127.0.0.1 6379 notification-script ./ok.sh] flags running pid 0 run-time 0 retry-num 1] "),
        "{rows}"
    );
}

#[test]
fn a_group_is_removed_while_its_script_is_checked() {
    let mut harness = with_scripts_allowed();
    let mut out = Vec::new();
    let args = ["sentinel", "set", "mm", "notification-script", "./ok.sh"].map(Bytes::from).to_vec();
    harness.engine.handle(Input::command(ClientId(7), args), harness.now, &mut out);
    let id = out
        .iter()
        .find_map(|action| if let Action::CheckExecutable { id, .. } = action { Some(*id) } else { None })
        .unwrap();
    assert_eq!(harness.ask("sentinel remove mm"), OK);
    harness.replies.clear();
    harness.handle(Input::Executable { id, ok: vec![true] });
    assert_eq!(text(&harness.replies[0].1), NO_SUCH);
    harness.handle(Input::Executable { id, ok: vec![true] });
    assert_eq!(harness.replies.len(), 1, "answered once");
}

#[test]
fn new_credentials_close_the_connections_and_the_password_is_not_shown() {
    let mut harness = Harness::new();
    let before = harness.closed;
    assert_eq!(harness.ask_words(&["sentinel", "set", "mm", "AUTH-PASS", "a b\n\"c"]), OK);
    assert_eq!(harness.closed - before, 4, "two connections each of the primary and the replica");
    assert_eq!(harness.ask_words(&["sentinel", "set", "mm", "auth-user", "bob\r\n"]), OK);
    assert_eq!(
        harness.events,
        ["+set master mm 127.0.0.1 6379 AUTH-PASS ******", "+set master mm 127.0.0.1 6379 auth-user bob  "]
    );
    let group = &harness.engine.snapshot().groups[0];
    assert_eq!(group.auth_pass.as_deref(), Some("a b\n\"c"));
    assert_eq!(group.auth_user.as_deref(), Some("bob\r\n"));
    harness.check(&[("sentinel set mm auth-pass ''", OK), ("sentinel set mm auth-user ''", OK)]);
    let group = &harness.engine.snapshot().groups[0];
    assert_eq!((group.auth_pass.as_deref(), group.auth_user.as_deref()), (None, None));
}

#[test]
fn a_renamed_command_can_get_its_name_back() {
    let mut harness = Harness::new();
    let pair = |from: &str, to: &str| (from.to_owned(), to.to_owned());
    harness.check(&[
        ("sentinel set mm rename-command '' b", &invalid("", "rename-command")),
        ("sentinel set mm rename-command a ''", &invalid("", "rename-command")),
        ("sentinel set mm rename-command PING PONG rename-command config guessed", OK),
        ("sentinel set mm rename-command ping PUNG", OK),
    ]);
    assert_eq!(
        harness.engine.snapshot().groups[0].renamed_commands,
        [pair("config", "guessed"), pair("ping", "PUNG")]
    );
    assert_eq!(harness.ask("sentinel set mm rename-command PING ping"), OK);
    assert_eq!(harness.engine.snapshot().groups[0].renamed_commands, [pair("config", "guessed")]);
    assert_eq!(harness.events.last().unwrap(), "+set master mm 127.0.0.1 6379 rename-command PING ping");
}

#[test]
fn control_characters_are_refused_before_anything_is_changed() {
    let mut harness = with_scripts_allowed();
    for words in [
        ["quorum", "9", "notification-script", "/a\nsentinel x"],
        ["quorum", "9", "client-reconfig-script", "/a\r"],
        ["quorum", "9", "fake\n", "1"],
        ["rename-command", "a\u{7f}", "b", "quorum"],
        ["rename-command", "a", "\t", "quorum"],
    ] {
        let reply = harness.ask_words(&[&["sentinel", "set", "mm"][..], &words].concat());
        assert!(reply.starts_with("-ERR Invalid argument at index "), "{reply}");
        assert!(reply.contains(" for SENTINEL SET: control characters are not allowed"), "{reply}");
        assert!(reply.contains("must not contain control characters"), "{reply}");
    }
    assert_eq!((harness.saves, harness.events.len()), (0, 0));
    let args = [&b"sentinel"[..], b"set", b"mm", b"auth-pass", b"\xff\xfe"].map(Bytes::from_static).to_vec();
    harness.replies.clear();
    harness.handle(Input::command(ClientId(7), args));
    assert!(text(&harness.replies[0].1).contains("must be UTF-8"), "the file can only contain UTF-8");
}
