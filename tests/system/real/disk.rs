//! A configuration file that can't be saved, because the disk is full or the file system is read-only. The
//! daemon reports it, keeps working as redis-sentinel does, and saves the file when it can.
//!
//! The file is on its own small file system, so these tests need the permission to mount.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::support::group::NAME;
use crate::support::node::NodeSpec;
use crate::support::sentinel::SentinelSpec;
use crate::support::{Client, Node, Process, Program, Sentinel, Value, eventually, poll};

const FAILED: &str = "ERR Failed to save config file. Check server logs.";
const LOGGED: &str = "WARNING: Sentinel was not able to save the new configuration on disk!!!: ";

pub(crate) fn run(command: &str, words: &[&str]) {
    let output = Command::new(command).args(words).output().unwrap();
    assert!(output.status.success(), "{command} {words:?} (root is needed): {output:?}");
}

/// A mount that ends when it is dropped.
pub(crate) struct Mount(pub(crate) PathBuf);

impl Mount {
    /// Mounts a small file system in memory.
    fn memory(at: &Path) -> Self {
        fs::create_dir(at).unwrap();
        run("mount", &["-t", "tmpfs", "-o", "size=64k", "vedette-test", at.to_str().unwrap()]);
        Self(at.to_owned())
    }

    /// Mounts a file on itself, as container engines do with a file of the host.
    pub(crate) fn of_file(at: &Path) -> Self {
        run("mount", &["--bind", at.to_str().unwrap(), at.to_str().unwrap()]);
        Self(at.to_owned())
    }

    fn writable(&self, writable: bool) {
        let option = if writable { "remount,rw" } else { "remount,ro" };
        run("mount", &["-o", option, self.0.to_str().unwrap()]);
    }

    fn fill(&self) {
        let mut file = fs::File::create(self.0.join("ballast")).unwrap();
        let error = (0..).find_map(|_| file.write_all(&[b'x'; 4096]).err()).unwrap();
        assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
    }

    fn empty(&self) {
        fs::remove_file(self.0.join("ballast")).unwrap();
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).output();
    }
}

/// A primary, a replica, and a Sentinel whose configuration file is on a small disk. Its log and
/// all other files are elsewhere.
pub(crate) struct SmallDisk {
    process: Process,
    pub(crate) disk: Mount,
    pub(crate) sentinel: Sentinel,
    program: Program,
    primary: Node,
    replica: Node,
    _dir: TempDir,
}

impl SmallDisk {
    pub(crate) fn start(program: Program) -> Self {
        let primary = Node::start(&NodeSpec::default());
        let follow = format!("replicaof 127.0.0.1 {}", primary.port());
        let replica = Node::start(&NodeSpec { lines: vec![follow], ..NodeSpec::default() });
        eventually("the replica's link is up", || replica.follows(primary.port()));
        let sentinel = Sentinel::prepare(&SentinelSpec {
            program: program.clone(),
            lines: vec![
                format!("sentinel monitor {NAME} 127.0.0.1 {} 1", primary.port()),
                format!("sentinel down-after-milliseconds {NAME} 1000"),
                format!("sentinel failover-timeout {NAME} 2000"),
            ],
            ..SentinelSpec::default()
        });
        let dir = TempDir::with_prefix("vedette-disk").unwrap();
        let disk = Mount::memory(&dir.path().join("disk"));
        fs::copy(sentinel.conf(), disk.0.join("sentinel.conf")).unwrap();
        let process = launch(&program, &sentinel, &disk);
        let small = Self { process, disk, sentinel, program, primary, replica, _dir: dir };
        small.wait_until_settled();
        small
    }

    /// Waits until the daemon knows and has saved everything.
    fn wait_until_settled(&self) {
        poll("the daemon answers", || self.sentinel.connect()?.command(&["PING"]));
        poll("the daemon knows the replica", || {
            let rows = self.sentinel.rows("REPLICAS", NAME);
            if rows.len() == 1 && rows[0]["flags"] == "slave" { Ok(()) } else { Err(rows) }
        });
        let known = format!("known-replica {NAME} 127.0.0.1 {}", self.replica.port());
        poll("the replica is saved", || {
            let text = self.file();
            if text.contains(&known) { Ok(()) } else { Err(text) }
        });
    }

    pub(crate) fn restart(&mut self) {
        self.process.kill();
        self.process = launch(&self.program, &self.sentinel, &self.disk);
        self.wait_until_settled();
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.disk.0.join("sentinel.conf")
    }

    pub(crate) fn file(&self) -> String {
        fs::read_to_string(self.path()).unwrap()
    }

    /// Changes the quorum, a setting that is easy to check.
    pub(crate) fn set(&self, quorum: &str) -> Value {
        self.sentinel.call(&["SENTINEL", "SET", NAME, "quorum", quorum])
    }

    pub(crate) fn quorum_in_file(&self) -> String {
        let text = self.file();
        let line = text.lines().find(|line| line.starts_with("sentinel monitor")).unwrap();
        line.rsplit(' ').next().unwrap().to_owned()
    }

    /// Checks that every command that saves the file fails, that the file stays unchanged, and
    /// that the daemon still works.
    fn cannot_save(&mut self, reason: &str) {
        let before = self.file();
        let mut client = self.sentinel.connect().unwrap();
        assert_eq!(self.set("7"), Value::Error(FAILED.to_owned()));
        assert_eq!(client.call(&["SENTINEL", "FLUSHCONFIG"]), Value::Error(FAILED.to_owned()));
        assert_eq!(
            client.call(&["SENTINEL", "CONFIG", "SET", "announce-port", "4321"]),
            Value::Error(FAILED.to_owned())
        );
        poll("the log says why", || {
            let log = self.sentinel.log();
            if log.contains(&format!("{LOGGED}{reason}")) { Ok(()) } else { Err(log) }
        });
        assert_eq!(self.file(), before);
        assert_eq!(self.sentinel.master_field(NAME, "quorum"), "7", "the change is kept in memory");
        serves(&mut client, self.primary.port());
        assert_eq!(self.process.ended(), None);
        let mut names: Vec<String> = fs::read_dir(&self.disk.0)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .filter(|name| name != "ballast")
            .collect();
        names.sort();
        assert_eq!(names, ["sentinel.conf"], "a temporary file is left behind");
    }

    /// Checks that saving works again, and that a restart reads the result.
    fn saves_again(&mut self) {
        assert_eq!(self.set("5"), Value::Simple("OK".to_owned()));
        assert_eq!(self.quorum_in_file(), "5");
        self.sentinel.ok(&["SENTINEL", "FLUSHCONFIG"]);
        self.restart();
        assert_eq!(self.sentinel.master_field(NAME, "quorum"), "5");
        let port = self.sentinel.call(&["SENTINEL", "CONFIG", "GET", "announce-port"]);
        assert_eq!(port.texts(), ["announce-port", "4321"]);
    }

    /// Asks for a vote, as another daemon does. Returns the leader and the epoch of the reply.
    fn ask_vote(&self, epoch: u64, candidate: &str) -> (String, i64) {
        let (port, epoch) = (self.primary.port().to_string(), epoch.to_string());
        // Only daemons that a hello has announced get a vote.
        let hello = format!("127.0.0.1,1,{candidate},0,{NAME},127.0.0.1,{port},0");
        self.sentinel.call(&["PUBLISH", "__sentinel__:hello", &hello]);
        let words = ["SENTINEL", "IS-MASTER-DOWN-BY-ADDR", "127.0.0.1", &port, &epoch, candidate];
        let reply = self.sentinel.call(&words);
        let [Value::Int(0), leader, Value::Int(epoch)] = reply.items() else { panic!("{reply:?}") };
        (leader.text(), *epoch)
    }
}

fn launch(program: &Program, sentinel: &Sentinel, disk: &Mount) -> Process {
    let mut command = program.command();
    command.arg(disk.0.join("sentinel.conf")).current_dir(sentinel.dir());
    Process::spawn("sentinel", command, sentinel.dir())
}

fn serves(client: &mut Client, primary: u16) {
    assert_eq!(client.call(&["PING"]), Value::Simple("PONG".to_owned()));
    let address = client.call(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME]);
    assert_eq!(address.texts(), ["127.0.0.1", &primary.to_string()]);
}

/// The program under test and redis-sentinel. Both must behave in the same way.
fn both_programs() -> [Program; 2] {
    [Program::subject(), Program::genuine()]
}

#[test]
fn a_full_disk_is_an_error_until_there_is_room() {
    for program in both_programs() {
        let mut small = SmallDisk::start(program);
        small.disk.fill();
        small.cannot_save("No space left on device");
        small.disk.empty();
        small.saves_again();
    }
}

#[test]
fn a_read_only_file_system_is_an_error_until_it_can_be_written() {
    for program in both_programs() {
        let mut small = SmallDisk::start(program);
        small.disk.writable(false);
        small.cannot_save("Read-only file system");
        small.disk.writable(true);
        small.saves_again();
    }
}

#[test]
fn an_unsaved_change_is_saved_as_soon_as_possible() {
    let small = SmallDisk::start(Program::subject());
    small.disk.fill();
    assert_eq!(small.set("7").text(), FAILED);
    assert_eq!(small.quorum_in_file(), "1");
    small.disk.empty();
    eventually("the change is in the file", || small.quorum_in_file() == "7");
    small.sentinel.wait_for_log("Sentinel new configuration saved on disk");
}

#[test]
fn a_start_on_a_full_disk_serves_and_saves_its_id_later() {
    let mut small = SmallDisk::start(Program::subject());
    small.process.kill();
    let kept: Vec<String> =
        small.file().lines().filter(|line| !line.contains("myid")).map(str::to_owned).collect();
    fs::write(small.path(), kept.join("\n") + "\n").unwrap();
    small.disk.fill();
    small.process = launch(&small.program, &small.sentinel, &small.disk);
    small.wait_until_settled();
    let id = small.sentinel.call(&["SENTINEL", "MYID"]).text();
    assert_eq!(id.len(), 40);
    serves(&mut small.sentinel.connect().unwrap(), small.primary.port());
    assert!(!small.file().contains(&id));
    small.disk.empty();
    eventually("the id is in the file", || small.file().contains(&format!("sentinel myid {id}")));
}

#[test]
fn a_daemon_with_a_full_disk_votes_except_right_after_its_start() {
    let mut small = SmallDisk::start(Program::subject());
    let [first, second] = ["a", "b"].map(|letter| letter.repeat(40));
    assert_eq!(small.ask_vote(1, &first), (first.clone(), 1));
    assert!(small.file().contains(&format!("sentinel leader-epoch {NAME} 1")));
    small.disk.fill();
    assert_eq!(small.ask_vote(1, &second), (first, 1));
    assert_eq!(small.ask_vote(2, &second), (second.clone(), 2));
    assert!(small.file().contains(&format!("sentinel leader-epoch {NAME} 1")));
    // The restarted process doesn't know this vote.
    small.restart();
    assert_eq!(small.ask_vote(2, &"c".repeat(40)), ("*".to_owned(), 2));
    small.sentinel.wait_for_log("gives no vote for 10 seconds");
    let mut epoch = 2;
    eventually("it votes again", || {
        epoch += 1;
        small.ask_vote(epoch, &second) == (second.clone(), epoch.try_into().unwrap())
    });
    small.disk.empty();
    eventually("the vote is in the file", || {
        small.file().contains(&format!("sentinel leader-epoch {NAME} {epoch}"))
    });
    small.sentinel.wait_for_log("can be written again");
}

#[test]
fn a_primary_is_replaced_although_the_disk_is_full() {
    let mut small = SmallDisk::start(Program::subject());
    small.disk.fill();
    let new = small.replica.port();
    small.primary.kill();
    eventually("the replica is promoted", || {
        small.sentinel.address(NAME).is_some_and(|(_, port)| port == new)
    });
    assert_eq!(small.replica.info("role"), "master");
    small.sentinel.wait_for_log(LOGGED);
    assert_eq!(small.sentinel.log().matches(LOGGED).count(), 1, "logged once");
    small.disk.empty();
    eventually("the new primary is in the file", || {
        small.file().contains(&format!("sentinel monitor {NAME} 127.0.0.1 {new} 1"))
    });
}
