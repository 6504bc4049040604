//! `vedette init` with real servers. The tests run the commands that it prints, in a shell.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Command;
use std::rc::Rc;

use tempfile::TempDir;

use crate::support::node::NodeSpec;
use crate::support::sentinel::SentinelSpec;
use crate::support::{Certs, Host, Login, Network, Node, Process, Program, Sentinel, eventually, poll};

const PASSWORD: &str = "s3cret \"$x' #";

/// A shell in an empty folder of a host.
pub(super) struct Machine {
    host: Host,
    pub(super) folder: TempDir,
}

impl Machine {
    pub(super) fn new(host: &Host) -> Self {
        Self { host: host.clone(), folder: TempDir::with_prefix("vedette-machine").unwrap() }
    }

    pub(super) fn shell(&self, line: &str) -> Command {
        let programs = Path::new(env!("CARGO_BIN_EXE_vedette")).parent().unwrap();
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
        let mut command = Command::new("sh");
        command.args(["-ec", line]).env("PATH", path).env_remove("REDISCLI_AUTH").current_dir(&self.folder);
        command
    }

    /// The exit status and the output.
    pub(super) fn run(&self, line: &str) -> (i32, String) {
        let output = self.host.run(|| self.shell(line).output()).unwrap();
        (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }

    #[track_caller]
    pub(super) fn ok(&self, line: &str) -> String {
        let (status, text) = self.run(line);
        assert_eq!(status, 0, "{line}\n{text}");
        text
    }

    pub(super) fn spawn(&self, command: Command) -> Process {
        Process::spawn_at(Some(&self.host), self.host.address(), command, self.folder.path())
    }

    /// Runs a line whose last command keeps running. That command replaces the shell, so that it ends with the test.
    fn start(&self, line: &str) -> Process {
        let (before, last) = line.rsplit_once(" && ").unwrap_or((":", line));
        self.ok(before);
        self.spawn(self.shell(&format!("exec {last}")))
    }

    pub(super) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.folder.path().join(file)).unwrap()
    }

    /// `vedette init` must fail with this text, and leave no file.
    #[track_caller]
    fn refuses(&self, arguments: &str, expected: &str) {
        let (status, text) = self.run(&format!("vedette init {arguments}"));
        assert!(status == 1 && text.contains(expected) && !text.contains("s3cret"), "{arguments}: {text}");
        assert!(!self.folder.path().join("sentinel.conf").exists());
    }

    /// Waits until doctor has checked three daemons and two replicas, and has found nothing.
    fn wait_for_no_finding(&self, doctor: &str) {
        poll("doctor has no finding", || match self.run(doctor) {
            (0, text) if text.contains(" 0 fail, 0 advice") => Ok(()),
            other => Err(other),
        });
    }
}

fn node(host: &Host, lines: &[&str]) -> NodeSpec {
    let lines = lines.iter().map(|line| (*line).to_owned()).collect();
    NodeSpec { host: host.address().to_owned(), place: Some(host.clone()), lines, ..NodeSpec::default() }
}

/// The commands after the sentence that begins with `start`.
fn commands<'a>(report: &'a str, start: &str) -> Vec<&'a str> {
    let paragraph = report.split("\n\n").find(|paragraph| paragraph.starts_with(start));
    let lines = paragraph.unwrap_or_else(|| panic!("no '{start}' in\n{report}")).lines();
    lines.filter_map(|line| line.strip_prefix("    ")).collect()
}

/// Three servers that know nothing of each other become a group that fails over, by the printed commands alone.
fn sets_up_three_machines(certs: Option<Rc<Certs>>) {
    let network = Network::new(3);
    let machines = [0, 1, 2].map(|index| Machine::new(network.host(index)));
    let mut nodes = [0, 1, 2].map(|index| {
        let mut spec = node(network.host(index), &[]);
        if certs.is_some() {
            spec.lines.push(r#"requirepass "s3cret \"$x' #""#.to_owned());
            (spec.login, spec.certs) = (Login::password(PASSWORD), certs.clone());
        }
        Node::start(&spec)
    });
    let mut init = format!("vedette init {}:{} --name 'a;>x;b'", nodes[0].host(), nodes[0].port());
    if let Some(certs) = &certs {
        for machine in &machines {
            fs::write(machine.folder.path().join("the password"), format!("{PASSWORD}\n")).unwrap();
            symlink(certs.dir(), machine.folder.path().join("tls")).unwrap();
        }
        machines[0].refuses(&init["vedette init ".len()..], "add --cacert");
        init.push_str(" --cacert tls/ca.crt --cert tls/node.crt --key tls/node.key");
        machines[0].refuses(&init["vedette init ".len()..], "requires a password");
        init.push_str(" --pass-file 'the password' --sentinel-pass-file 'the password'");
    }
    let report = machines[0].ok(&init);
    assert!(!report.contains("s3cret"), "{report}");
    for file in ["sentinel.conf", "sentinel.conf.tokens"] {
        assert_eq!(
            fs::metadata(machines[0].folder.path().join(file)).unwrap().permissions().mode() & 0o77,
            0
        );
    }

    let mut script =
        if certs.is_some() { commands(&report, "The next commands").join("\n") } else { String::new() };
    for replica in &nodes[1..] {
        let lines = commands(&report, "Attach 2 replicas").join("\n");
        script += &format!(
            "\n{}",
            lines.replace("HOST", replica.host()).replace("PORT", &replica.port().to_string())
        );
    }
    script += &format!("\n{}", commands(&report, "When the replicas are attached").join("\n"));
    let replies = machines[0].ok(&script);
    assert!(replies.lines().all(|reply| reply == "OK"), "{script}\n{replies}");
    eventually("both replicas follow", || nodes[1..].iter().all(|replica| replica.follows(nodes[0].port())));

    let doctor = commands(&report, "Check that")[0];
    let mut daemons = vec![machines[0].start(commands(&report, "Start the daemon")[0])];
    for machine in &machines[1..] {
        daemons.push(machine.start(commands(&report, "Run this on 2 more machines")[0]));
    }
    machines.iter().for_each(|machine| machine.wait_for_no_finding(doctor));
    assert!(machines.iter().all(|machine| !machine.folder.path().join("x").exists()));
    assert!(machines[2].ok("curl -fsS --noproxy '*' http://127.0.0.1:9355/").contains("<title>"));

    let before = machines[0].read("sentinel.conf");
    let (status, text) = machines[0].run(&init);
    assert!(status == 1 && text.contains("'sentinel.conf' exists"), "{text}");
    assert_eq!(machines[0].read("sentinel.conf"), before);

    let _forwarder = machines[0].start(commands(&report, "Give applications")[0]);
    nodes[0].write_replicated("key", "value", 2);
    nodes[0].kill();
    let new = poll("a replica is promoted", || {
        nodes[1..].iter().find(|node| node.info("role") == "master").map(Node::port).ok_or("none")
    });
    nodes[0].restart();
    eventually("the old primary replicates", || nodes[0].follows(new));
    assert_eq!(nodes[0].call(&["GET", "key"]).text(), "value");
    let login = if certs.is_some() { "REDISCLI_AUTH=$(cat 'the password')" } else { "" };
    poll("the forwarder leads to the new primary", || {
        let (_, reply) = machines[0].run(&format!("{login} redis-cli -p 7379 getset key other"));
        (reply == "value\n").then_some(()).ok_or(reply)
    });
}

#[test]
fn the_printed_commands_set_up_three_machines() {
    sets_up_three_machines(None);
}

#[test]
fn the_printed_commands_set_up_three_machines_with_passwords_and_tls() {
    sets_up_three_machines(Some(Rc::new(Certs::new())));
}

#[test]
fn what_is_no_working_primary_is_refused() {
    let network = Network::new(1);
    let (host, machine) = (network.host(0), Machine::new(network.host(0)));
    let at = |node: &Node| format!("{}:{}", node.host(), node.port());
    machine.refuses("10.77.0.1", "10.77.0.1:6379 doesn't answer");
    machine.refuses("redis://:s3cret@10.77.0.1:6379", "not by a URL");
    machine
        .refuses(&at(&Node::start(&node(host, &["cluster-enabled yes", "cluster-port 7"]))), "cluster mode");
    machine.refuses(
        &at(&Node::start(&node(host, &["replicaof 10.77.0.1 1"]))),
        "is a replica of 10.77.0.1:1, and",
    );
    let locked =
        Node::start(&NodeSpec { login: Login::password("right"), ..node(host, &["requirepass right"]) });
    machine.ok("echo s3cret >wrong");
    machine.refuses(&format!("{} --pass-file wrong", at(&locked)), "refuses the password");
    machine.refuses(&format!("{} --pass-file missing", at(&locked)), "'missing'");
    let (one, other) = (Node::start(&node(host, &[])), Node::start(&node(host, &[])));
    machine.refuses(&format!("{} --port {}", at(&one), other.port()), "choose another one with --port");
    for (replica, primary) in [(&one, &other), (&other, &one)] {
        replica.call(&["REPLICAOF", primary.host(), &primary.port().to_string()]);
    }
    machine.refuses(&at(&one), "the replicas follow each other");
}

#[test]
fn a_replica_leads_to_its_primary_and_a_sentinel_gives_its_settings() {
    let network = Network::new(2);
    let (host, machine) = (network.host(0), Machine::new(network.host(1)));
    let primary = Node::start(&node(host, &[]));
    let address = format!("10.77.0.1 {}", primary.port());
    let replica = Node::start(&node(host, &[&format!("replicaof {address}")]));
    let sentinel = Sentinel::start(&SentinelSpec {
        program: Program::genuine(),
        host: host.address().to_owned(),
        place: Some(host.clone()),
        lines: vec![
            format!("sentinel monitor orders {address} 3"),
            "sentinel down-after-milliseconds orders 7000".to_owned(),
        ],
        ..SentinelSpec::default()
    });
    eventually("the Sentinel has subscribed", || {
        primary.call(&["PUBSUB", "NUMSUB", "__sentinel__:hello"]).texts()[1] == "1"
    });
    machine.refuses(&format!("10.77.0.1:{}", sentinel.port()), "is a Sentinel");
    machine.refuses(&format!("10.77.0.1:{} --name other", primary.port()), "as 'orders'");
    let report = machine.ok(&format!("vedette init 10.77.0.1:{}", replica.port()));
    assert!(report.contains("is a replica of") && report.contains("is a redis-sentinel"), "{report}");
    let file = machine.read("sentinel.conf");
    assert!(file.contains(&format!("\nsentinel monitor orders {address} 3\n")), "{file}");
    assert!(
        file.contains("\nsentinel down-after-milliseconds orders 7000\n") && !file.contains("myid"),
        "{file}"
    );
}

#[test]
fn a_loopback_address_is_replaced_or_stays_on_one_machine() {
    let network = Network::new(1);
    let (host, machine) = (network.host(0), Machine::new(network.host(0)));
    let open = Node::start(&node(host, &["bind 10.77.0.1 127.0.0.1"]));
    machine.ok(&format!("vedette init localhost:{} --file open.conf", open.port()));
    assert!(machine.read("open.conf").contains(&format!("monitor mymaster 10.77.0.1 {} 2\n", open.port())));

    let server = |port: u16, role: &str| {
        let options =
            "--bind 127.0.0.1 --appendonly yes --min-replicas-to-write 1 --repl-diskless-sync-delay 0";
        machine.start(&format!("mkdir {port} && redis-server --dir {port} --port {port} {options} {role}"))
    };
    let _primary = server(6379, "");
    let _replicas = [6380, 6381].map(|port| server(port, "--replicaof 127.0.0.1 6379"));
    eventually("both replicas follow", || {
        machine.run("redis-cli info").1.matches("state=online").count() == 2
    });
    let report = machine.ok("vedette init 127.0.0.1");
    assert!(report.contains("127.0.0.1:6379 is a loopback address"), "{report}");
    let lines = [commands(&report, "Start the daemon"), commands(&report, "Start 2 more daemons")].concat();
    let _daemons: Vec<_> = lines.iter().map(|line| machine.start(line)).collect();
    machine.wait_for_no_finding(commands(&report, "Check that")[0]);
}
