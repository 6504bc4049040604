//! Tests how several files add to each other.

use super::super::file::Skipped;
use super::super::settings::StoreVariables;
use super::*;

const SAMPLE: &str = include_str!("../../../../../config/sentinel.conf");
const TIMER: &str =
    "VEDETTE_STORE=s3://b/p\nAWS_SECRET_ACCESS_KEY=secret\nOPTIONS=--allow-http --encrypt-to age1a\n";
const OF_DAEMON: &str = "127.0.0.1:26379,10.0.0.2:26379 :inline :of-nodes";

impl Host {
    fn and(self, name: &str, text: &str) -> Self {
        fs::write(self.folder.path().join(name), self.expand(text)).unwrap();
        self
    }

    fn backups(&self, line: &str, group: Option<&str>, store: Option<&str>) -> BackupSettings {
        self.settle(line).unwrap().backups(group, store, Needs::StoreAndRecipients).unwrap().into_settings()
    }

    /// Root can read any file, so the refusal is simulated.
    fn refusing(&self, line: &str, reason: Reason) -> ConnectArgs {
        let mut connect = self.settle(line).unwrap();
        connect.settled.found.skipped.push(Skipped::new("fleet.conf".as_ref(), reason, String::new()));
        connect
    }
}

fn runs(connect: &ConnectArgs, store: Option<&str>, needs: Needs, newest: Newest) -> bool {
    let Ok(merged) = connect.backups(None, store, needs) else { return false };
    merged.unread.is_none_or(|unread| unread.check(newest).is_ok())
}

#[test]
fn each_setting_comes_from_the_first_file_that_has_it() {
    let host =
        Host::with("sentinel.conf", DAEMON).and("fleet.conf", "store /a\nencrypt-to age1a\nallow-http\n");
    assert_eq!(host.shown(""), OF_DAEMON);
    let host = host.and("own.conf", "store /b\nallow-http no\nnode-user me\nnode-pass-file daemons\n");
    assert_eq!(host.shown("--at 10.0.0.2"), "10.0.0.2:26379 :inline me:of-daemons");
    let backups = host.backups("", None, None);
    assert_eq!(backups.store.unwrap(), "/b");
    assert_eq!(backups.encrypt_to, ["age1a"]);
    assert!(!backups.allows_http);
    assert_eq!(host.shown("-c DIR/fleet.conf"), "127.0.0.1:26379 : :");
}

#[test]
fn a_user_gets_no_password_of_another_user() {
    let host = Host::with("fleet.conf", FLEET).and("own.conf", "node-user me\n");
    assert!(host.shown("").ends_with(" :of-daemons me:"));
    assert!(host.and("own.conf", "node-pass-file daemons\n").shown("").ends_with(" :of-daemons :of-daemons"));
}

#[test]
fn the_addresses_of_one_file_get_no_password_of_another_fleet() {
    for (name, text) in [
        ("sentinel.conf", DAEMON),
        ("fleet.conf", FLEET),
        ("fleet.conf", "sentinel-pass-file daemons\n"),
        ("timer", "REDISCLI_AUTH=secret\n"),
    ] {
        let host = Host::with(name, text).and("own.conf", "at 10.0.0.2,192.0.2.1\n");
        assert_eq!(host.shown(""), "10.0.0.2:26379,192.0.2.1:26379 : :", "{text}");
    }
    let mut host = Host::with("own.conf", "sentinel-pass-file daemons\n").and("fleet.conf", "at 192.0.2.1\n");
    host.has_default_daemon = true;
    assert_eq!(host.shown(""), "127.0.0.1:26379 :of-daemons :");
    assert_eq!(host.shown("--at 192.0.2.1"), "192.0.2.1:26379 : :");
}

#[test]
fn an_address_does_not_turn_off_the_encryption_of_the_machine() {
    let backups = Host::with("fleet.conf", "encrypt-to age1a\norigin here\n").backups("--at b", None, None);
    assert_eq!(backups.encrypt_to, ["age1a"]);
    assert_eq!(backups.origin, None);
}

#[test]
fn an_unused_file_does_not_hide_that_of_the_daemon() {
    for unused in [SAMPLE, "port 26379\nrequirepass other\n"] {
        assert_eq!(Host::with("sentinel.conf", unused).and("redis.conf", DAEMON).shown(""), OF_DAEMON);
        assert_eq!(Host::with("redis.conf", unused).and("sentinel.conf", DAEMON).shown(""), OF_DAEMON);
    }
    let stale = DAEMON.replace("inline", "stale");
    assert_eq!(Host::with("sentinel.conf", &stale).and("running.conf", DAEMON).shown(""), OF_DAEMON);
    assert_eq!(Host::with("sentinel.conf", SAMPLE).settle("").unwrap().filed_groups(), None);
}

#[test]
fn an_unreadable_file_stops_the_commands_that_depend_on_it() {
    let host = Host::with("sentinel.conf", DAEMON);
    assert!(host.refusing("", Reason::Forbidden).check_readable().is_err());
    assert!(host.refusing("--at a", Reason::Forbidden).check_readable().is_ok());
    assert!(host.refusing("", Reason::Hidden).check_readable().is_ok());
    for (reason, store, needs, works) in [
        (Reason::Forbidden, None, Needs::Store, false),
        (Reason::Forbidden, Some("/a"), Needs::StoreAndRecipients, false),
        (Reason::Forbidden, Some("/a"), Needs::Store, true),
        (Reason::Forbidden, None, Needs::Undo, false),
        (Reason::Forbidden, None, Needs::Nothing, true),
        (Reason::Hidden, None, Needs::StoreAndRecipients, false),
        (Reason::Hidden, Some("/a"), Needs::StoreAndRecipients, true),
    ] {
        let result = runs(&host.refusing("--at a", reason), store, needs, Newest::Missing);
        assert_eq!(result, works, "{reason:?} {store:?} {needs:?}");
    }
    let connect = Host::with("own.conf", FLEET).refusing("", Reason::Forbidden);
    assert!(
        connect.check_readable().is_ok() && connect.backups(None, None, Needs::StoreAndRecipients).is_ok()
    );

    std::os::unix::fs::symlink("missing", host.folder.path().join("timer")).unwrap();
    assert!(!runs(&host.settle("").unwrap(), None, Needs::Store, Newest::Missing));
    assert_eq!(host.backups("GROUP=a KEEP=7", None, None), BackupSettings::default());
    std::os::unix::fs::symlink("missing", host.folder.path().join("fleet.conf")).unwrap();
    assert!(host.settle("").unwrap_err().contains("fleet.conf"));
}

#[test]
fn the_store_of_the_timer_is_known_with_its_keys() {
    let host = Host::with("timer", TIMER)
        .and("timer-b", "OPTIONS=--store '/of b'\n")
        .and("timer-c", "GROUP=c/d\nVEDETTE_CONFIG=DIR/c.conf\nVEDETTE_STORE=\n")
        .and("c.conf", "store /c\n");
    for (group, store) in
        [(None, "s3://b/p"), (Some("a"), "s3://b/p"), (Some("b"), "/of b"), (Some("c/d"), "/c")]
    {
        assert_eq!(host.backups("--at new", group, None).store.unwrap(), store);
    }
    let clean = host.backups("", None, None);
    let named = host.backups("", None, Some("s3://b/p/"));
    assert_eq!(named, clean);
    assert!(clean.allows_http && clean.encrypt_to == ["age1a"] && clean.variables.0.len() == 1);
    assert!(!format!("{clean:?}").contains("secret"));
    assert_eq!(host.backups("", None, Some("s3://other")), BackupSettings::default());
    assert_eq!(host.backups("-c /dev/null", None, None), BackupSettings::default());
    // systemd ignores the line that has the byte order mark.
    for (form, bytes) in saved_forms(&format!("# Backups\n{TIMER}")) {
        fs::write(host.folder.path().join("timer"), bytes).unwrap();
        assert_eq!(host.backups("", None, None), clean, "{form}");
    }
    assert_eq!(Host::with("timer-a", TIMER).backups("", None, None), clean);
}

#[test]
fn the_credentials_of_the_timer_come_last() {
    let host = Host::with("timer", "VEDETTE_AT=10.0.0.2\nREDISCLI_AUTH=t\n").and("sentinel.conf", SAMPLE);
    assert_eq!(host.shown(""), "10.0.0.2:26379 :t :t");
    assert_eq!(host.and("sentinel.conf", DAEMON).shown(""), OF_DAEMON);
    // The timer's own user can't restore.
    assert!(Host::with("timer", "VEDETTE_NODE_USER=u\nVEDETTE_NODE_PASS=t\n").shown("").ends_with(" : :"));
}

#[test]
fn the_continuous_backup_is_encrypted_like_the_snapshots() {
    let line = "GROUP=a WINDOW=7d OPTIONS=--encrypt-to=age1a,age1b -c /dev/null";
    assert_eq!(Host::with("timer", "").backups(line, None, Some("/a")).encrypt_to, ["age1a", "age1b"]);
    let empty = Host::with("timer", "").backups("GROUP=a WINDOW=7d OPTIONS=--encrypt-to", None, None);
    assert_eq!(empty.encrypt_to, [""]);
}

#[test]
fn the_keys_of_a_store_are_not_mixed_or_sent_elsewhere() {
    let names = ["AWS_ACCESS_KEY_ID", "AWS_ENDPOINT_URL"];
    let filed = StoreVariables::among(names.map(|name| (name.to_owned(), "filed".to_owned())));
    for (own, expected) in [
        ("AWS_REGION", &names[..]),
        ("AZURE_CLIENT_ID", &names),
        ("AWS_PROFILE", &names[1..]),
        ("AWS_ENDPOINT", &[]),
    ] {
        let added = filed.missing_in(&StoreVariables::among([(own.to_owned(), "own".to_owned())]));
        assert_eq!(added.into_iter().map(|(name, _)| name).collect::<Vec<_>>(), expected, "{own}");
    }
}

#[test]
fn the_local_daemon_counts_only_in_its_own_fleet() {
    for (text, expected) in
        [("", Some(default_daemon())), (FLEET, Some(default_daemon())), ("at other\n", None)]
    {
        let connect = Host::with("sentinel.conf", DAEMON).and("fleet.conf", text).settle("").unwrap();
        assert_eq!(
            connect.settled.found.local_daemon.as_ref().and_then(FleetFile::own_address),
            expected.as_ref(),
            "{text}"
        );
    }
}

#[test]
fn each_setting_is_shown_with_its_source_and_without_secrets() {
    let host = Host::with("sentinel.conf", DAEMON).and("fleet.conf", "node-user ops\n").and("timer", TIMER);
    let connect = host.settle("--at 10.0.0.2 VEDETTE_NODE_PASS=secret").unwrap();
    let rows = connect.show(&|_| None, &StoreVariables::default()).unwrap().settings;
    let rows: Vec<String> = rows.into_iter().map(|row| [row.name, row.value, row.from].join(" ")).collect();
    let expected = [
        "at 10.0.0.2:26379 --at",
        "sentinel-pass (hidden) DIR/sentinel.conf",
        "node-user ops DIR/fleet.conf",
        "node-pass (hidden) VEDETTE_NODE_PASS",
        "store s3://b/p DIR/timer",
        "encrypt-to age1a DIR/timer",
        "allow-http yes DIR/timer",
        "AWS_SECRET_ACCESS_KEY (hidden) DIR/timer",
    ];
    assert_eq!(rows, expected.map(|row| host.expand(row)));
}

#[test]
fn nothing_is_deleted_from_an_inherited_store() {
    for (host, line, store, deletes) in [
        (Host::with("timer", TIMER), "", None, false),
        (Host::with("timer-a", "OPTIONS=--store /a"), "", None, false),
        (Host::with("fleet.conf", "store /a").and("own.conf", "node-user me"), "", None, false),
        (Host::with("timer", TIMER), "", Some("s3://b/p"), true),
        (Host::with("timer", TIMER).and("fleet.conf", "store s3://b/p"), "", None, true),
        (Host::with("timer", "VEDETTE_STORE=/var/lib/vedette/backups/"), "", None, true),
        (Host::with("fleet.conf", "store /a"), "GROUP=a KEEP=7 VEDETTE_AT=b", None, true),
    ] {
        let merged = host.settle(line).unwrap().merge_backups(Some("a"), store);
        assert_eq!(merged.check_deletion().is_ok(), deletes, "{:?}", merged.sum);
    }
}

#[test]
fn a_password_of_the_timer_goes_only_to_its_own_servers() {
    for (name, more, expected) in [
        ("timer", "", ":t"),
        ("timer-a", "", ":t"),
        ("timer-b", "GROUP=a", ":t"),
        ("timer-b", "", ":"),
        ("timer-b", "OPTIONS=--as a", ":"),
        ("timer", "GROUP=b", ":"),
        ("timer", "OPTIONS=--node x:1", ":"),
        ("timer-a", "OPTIONS=--node x:1", ":"),
    ] {
        let host = Host::with(name, &format!("VEDETTE_NODE_PASS=t\n{more}"));
        let mut connect = host.settle("").unwrap();
        connect.select_group("b");
        connect.select_group("a");
        assert_eq!(shown(&connect.node_login(None).unwrap()), expected, "{name} {more}");
    }
}

#[test]
fn recipients_apply_to_every_spelling_of_their_store() {
    for (name, text) in [
        ("timer", "VEDETTE_STORE=DIR/s\nOPTIONS=--encrypt-to age1a"),
        ("timer", "FOLLOW_OPTIONS=--store file://DIR/link/s --encrypt-to age1a"),
        ("own.conf", "at other\nstore s\nencrypt-to age1a"),
    ] {
        let host = Host::with(name, text);
        std::os::unix::fs::symlink(".", host.folder.path().join("link")).unwrap();
        for store in ["DIR/./s/", "file://DIR/s", "DIR/link/s", "DIR/new/../s"] {
            assert_eq!(
                host.backups("--at b", None, Some(&host.expand(store))).encrypt_to,
                ["age1a"],
                "{text} {store}"
            );
        }
        assert!(host.backups("--at b", None, Some("/other")).encrypt_to.is_empty(), "{text}");
    }
}

#[test]
fn each_unit_encrypts_if_the_other_one_does() {
    let host = Host::with("x.conf", "encrypt-to age1a");
    for unit in ["KEEP=7 FOLLOW_OPTIONS", "WINDOW=7d OPTIONS"] {
        for option in ["--encrypt-to=age1a", "--config=DIR/x.conf"] {
            let line = format!("GROUP=a {unit}={option}");
            assert_eq!(host.backups(&line, None, None).encrypt_to, ["age1a"], "{line}");
        }
    }
}

#[test]
fn a_unit_with_an_unlisted_address_keeps_its_store_and_encrypts() {
    let host = Host::with("fleet.conf", "at 10.0.0.1\nstore /a\nencrypt-to age1a");
    let backups = host.backups("GROUP=a KEEP=7 VEDETTE_AT=127.0.0.1", None, None);
    assert_eq!(backups.store, None);
    assert_eq!(backups.encrypt_to, ["age1a"]);
    assert!(host.backups("--at other", None, Some("/b")).encrypt_to.is_empty());
}

#[test]
fn the_store_of_the_continuous_backup_does_not_hide_that_of_the_timer() {
    let host = Host::with("timer", "FOLLOW_OPTIONS=--store /b --encrypt-to age1a");
    let merged = host.settle("").unwrap().merge_backups(None, None);
    assert!(merged.differences[0].ends_with("another store: /b"));
    assert_eq!(merged.into_settings(), BackupSettings::default());
}

#[test]
fn the_stored_backups_decide_if_the_file_of_the_timer_is_unreadable() {
    let writes = Needs::StoreAndRecipients;
    for (conf, store, needs, expected) in [
        ("", None, Needs::Store, [false, true, true]),
        ("", None, Needs::Undo, [false, true, true]),
        ("", None, writes, [false, true, false]),
        ("", Some("/a"), writes, [true, true, false]),
        ("store /a", None, writes, [false, true, false]),
        ("store /a\nencrypt-to age1a", None, writes, [true; 3]),
    ] {
        let host = Host::with("fleet.conf", conf);
        std::os::unix::fs::symlink("missing", host.folder.path().join("timer")).unwrap();
        let connect = host.settle("").unwrap();
        let all = [Newest::Missing, Newest::Plain, Newest::Encrypted];
        assert_eq!(
            all.map(|newest| runs(&connect, store, needs, newest)),
            expected,
            "{conf} {store:?} {needs:?}"
        );
    }
}

#[test]
fn a_line_that_systemd_ignores_does_not_count() {
    for (start, store) in [("\u{feff}", None), ("export ", None), ("\u{feff}# Backups\n", Some("/a"))] {
        let host = Host::with("timer", &format!("{start}VEDETTE_STORE=/a"));
        let merged = host.settle("").unwrap().merge_backups(Some("a"), None);
        assert_eq!(merged.sum.backups.store.as_deref(), store, "{start:?}");
    }
}
