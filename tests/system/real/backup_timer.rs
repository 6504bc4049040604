//! The systemd units for backups, as `deploy/tree` installs them.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use super::console::ask;
use crate::support::group::NAME;
use crate::support::{Program, Spec};

#[test]
fn the_unit_is_valid_and_its_command_takes_a_backup() {
    let folder = tempfile::tempdir().unwrap();
    let units = folder.path().join("share/vedette");
    let mut tree = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/tree"));
    assert!(tree.arg(env!("CARGO_BIN_EXE_vedette")).arg(folder.path()).status().unwrap().success());
    let mut verify = Command::new("systemd-analyze");
    verify.args(["verify", "--man=no"]);
    verify.args(["service", "timer"].map(|kind| units.join(format!("vedette-backup@{NAME}.{kind}"))));
    verify.args(["follow", "forward"].map(|name| units.join(format!("vedette-{name}@{NAME}.service"))));
    let verified = verify.output().unwrap();
    // Unknown settings are only warnings. Those about other units of this machine don't matter.
    let warnings = String::from_utf8_lossy(&verified.stderr);
    assert!(verified.status.success() && !warnings.contains("vedette"), "{verified:?}");

    let group = Spec { replicas: 1, programs: vec![Program::subject()], ..Spec::default() }.start();
    let unit = fs::read_to_string(units.join("vedette-backup@.service")).unwrap().replace("%i", NAME);
    let words = |key: &str| unit.lines().find_map(|line| line.strip_prefix(key)).unwrap().split(' ');
    // Backups that succeed must not use up the limit of starts.
    assert!(words("ExecStartPost=").skip(1).eq(["reset-failed", "%n"]));
    let (store, at) = (folder.path().join("store"), format!("127.0.0.1:{}", group.sentinels[0].port()));
    let mut variables: BTreeMap<_, _> =
        words("Environment=").filter_map(|pair| pair.split_once('=')).collect();
    // What an administrator writes into the environment file.
    variables.extend([("KEEP", "1"), ("VEDETTE_STORE", store.to_str().unwrap()), ("VEDETTE_AT", &at)]);
    // For these values a shell expands the command as systemd does.
    let start = words("ExecStart=").collect::<Vec<_>>().join(" ");
    for _ in 0..2 {
        let output =
            Command::new("/bin/sh").args(["-uc", &start]).env_clear().envs(&variables).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    let files = fs::read_dir(store.join(NAME).join("snapshots")).unwrap().map(|file| file.unwrap().path());
    assert_eq!(files.filter(|path| path.extension().is_some_and(|end| end == "zst")).count(), 1);
    let (_, text) = ask(&group.sentinels[0], &["status", NAME]);
    assert!(text.contains("its checksum is verified"), "{text}");
}
