//! Configuration files as people mount and write them.

use std::fs;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::real::disk::{Mount, SmallDisk, run};
use crate::support::group::{NAME, Spec};
use crate::support::sentinel::SentinelSpec;
use crate::support::{Node, Process, Program, Sentinel, eventually, poll};

/// Container engines mount a single file in this way: it can be written, but not replaced.
#[test]
fn a_fleet_with_single_mounted_files_fails_over_and_saves_its_state() {
    let spec = Spec { replicas: 1, programs: Vec::new(), ..Spec::default() };
    let mut group = spec.start_without_waiting();
    let primary = group.nodes[0].port();
    let mut mounts = Vec::new();
    for _ in 0..3 {
        let mut sentinel = Sentinel::prepare(&group.spec.sentinel(&Program::subject(), primary));
        mounts.push(Mount::of_file(&sentinel.conf()));
        sentinel.restart();
        group.sentinels.push(sentinel);
    }
    group.wait_until_settled();
    let inode = |sentinel: &Sentinel| fs::metadata(sentinel.conf()).unwrap().ino();
    let before: Vec<u64> = group.sentinels.iter().map(inode).collect();
    group.nodes[0].kill();
    let new = group.wait_for_switch_from(primary);
    for (sentinel, before) in group.sentinels.iter_mut().zip(before) {
        sentinel.terminate();
        assert_eq!(inode(sentinel), before);
        assert!(sentinel.conf_text().contains(&format!("sentinel monitor {NAME} 127.0.0.1 {new} 2")));
        assert_eq!(sentinel.log().matches("is written in place").count(), 1, "{}", sentinel.log());
        sentinel.restart();
        assert_eq!(sentinel.address(NAME).unwrap().1, new);
    }
}

#[test]
fn a_file_in_a_read_only_folder_is_written_in_place() {
    let mut small = SmallDisk::start(Program::subject());
    let mount = Mount::of_file(&small.path());
    run("mount", &["-o", "remount,ro,bind", small.disk.0.to_str().unwrap()]);
    assert!(fs::write(small.disk.0.join("other"), "").is_err());
    assert_eq!(small.set("7").text(), "OK");
    assert_eq!(small.quorum_in_file(), "7");
    small.restart();
    assert_eq!(small.sentinel.master_field(NAME, "quorum"), "7");
    drop(mount);
}

/// Starts the program with a path that isn't a regular file. It must end at once with a reason,
/// and leave the path unchanged.
fn is_refused(dir: &Path, path: &Path, what: &str) {
    let mut command = Program::subject().command();
    command.arg(path);
    let mut process = Process::spawn("sentinel", command, dir);
    assert!(!process.wait().success());
    let text =
        ["out.txt", "err.txt"].map(|name| fs::read_to_string(dir.join(name)).unwrap_or_default()).concat();
    assert!(text.contains(what), "{text}");
}

#[test]
fn devices_fifos_and_streams_are_refused_as_configuration_files() {
    let dir = TempDir::with_prefix("vedette-files").unwrap();
    let [fifo, device] = ["fifo", "device"].map(|name| dir.path().join(name));
    run("mkfifo", &[fifo.to_str().unwrap()]);
    is_refused(dir.path(), &fifo, "it is a FIFO, not a regular file");
    assert!(fs::metadata(&fifo).unwrap().file_type().is_fifo());
    is_refused(dir.path(), Path::new("/dev/stdin"), "it is a stream of this process, not a regular file");
    // A device like /dev/zero that only this test uses. An ordinary user can't create one.
    let made = Command::new("mknod").args([device.to_str().unwrap(), "c", "1", "5"]).output().unwrap();
    if made.status.success() {
        is_refused(dir.path(), &device, "it is a device, not a regular file");
        assert!(fs::metadata(&device).unwrap().file_type().is_char_device());
    }
}

#[test]
fn included_lines_and_defaults_stay_where_they_are() {
    let mut primary = Node::start(&crate::support::node::NodeSpec::default());
    let follow = format!("replicaof 127.0.0.1 {}", primary.port());
    let replica = Node::start(&crate::support::node::NodeSpec { lines: vec![follow], ..Default::default() });
    let dir = TempDir::with_prefix("vedette-files").unwrap();
    let common = dir.path().join("common.conf");
    let included = format!(
        "sentinel monitor {NAME} 127.0.0.1 {} 1\nsentinel down-after-milliseconds {NAME} 1000\n",
        primary.port()
    );
    fs::write(&common, &included).unwrap();
    let default = format!("sentinel parallel-syncs {NAME} 1");
    let lines = vec![format!("include {}", common.display()), default.clone()];
    let mut sentinel = Sentinel::start(&SentinelSpec { lines, ..SentinelSpec::default() });
    let replica_known = format!("known-replica {NAME} 127.0.0.1 {}", replica.port());
    eventually("the replica is saved", || sentinel.conf_text().contains(&replica_known));
    let text = sentinel.conf_text();
    assert!(text.contains(&default) && !text.contains("sentinel monitor"), "{text}");
    sentinel.terminate();
    sentinel.restart();
    poll("the daemon knows the replica", || {
        let rows = sentinel.rows("REPLICAS", NAME);
        if rows.len() == 1 && rows[0]["flags"] == "slave" { Ok(()) } else { Err(rows) }
    });
    primary.kill();
    let new = replica.port();
    eventually("the replica is promoted", || sentinel.address(NAME).is_some_and(|(_, port)| port == new));
    sentinel.terminate();
    assert_eq!(sentinel.conf_text().matches("sentinel monitor").count(), 1);
    assert_eq!(fs::read_to_string(&common).unwrap(), included);
    sentinel.restart();
    assert_eq!(sentinel.address(NAME).unwrap().1, new);
}
