//! Tests what all commands share, in a fleet whose daemons and data nodes have different passwords.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::rc::Rc;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::group::NAME;
use crate::support::resp::Login;
use crate::support::tls::Certs;
use crate::support::{Group, Port, Spec, eventually, poll};

/// A fleet, and the home folder of its administrator with the files `daemons` and `nodes`.
struct Desk {
    group: Group,
    home: TempDir,
}

/// A command that ends with its test.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Desk {
    fn start(certs: Option<Rc<Certs>>) -> Self {
        let spec = Spec {
            node_lines: vec!["requirepass node-secret".to_owned(), "masterauth node-secret".to_owned()],
            head: vec!["requirepass daemon-secret".to_owned()],
            group_lines: vec![format!("auth-pass {NAME} node-secret")],
            node_login: Login::password("node-secret"),
            sentinel_login: Login::password("daemon-secret"),
            certs,
            ..Spec::default()
        };
        let home = TempDir::new().unwrap();
        fs::write(home.path().join("daemons"), "daemon-secret\r\n").unwrap();
        fs::write(home.path().join("nodes"), "node-secret\r\n").unwrap();
        Self { group: spec.start(), home }
    }

    fn with_fleet_conf() -> Self {
        let desk = Self::start(None);
        let at: Vec<String> = (0..3).map(|index| desk.at(index)).collect();
        let lines = "sentinel-pass-file ../../daemons\nnode-pass-file ../../nodes\nstore ../../store\n";
        let folder = desk.home.path().join(".config/vedette");
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join("fleet.conf"), format!("at {}\n{lines}", at.join(","))).unwrap();
        desk
    }

    fn at(&self, index: usize) -> String {
        format!("127.0.0.1:{}", self.group.sentinels[index].port())
    }

    fn shell(&self, line: &str) -> Command {
        let folder = Path::new(env!("CARGO_BIN_EXE_vedette")).parent().unwrap();
        let path = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap());
        let mut command = Command::new("bash");
        command.args(["-c", line]).current_dir(self.home.path()).stdin(Stdio::null());
        command.env("PATH", path).env("HOME", self.home.path()).env_remove("XDG_CONFIG_HOME");
        command
    }

    /// The exit status, standard output, and standard error in one line.
    fn run(&self, line: &str) -> (i32, String, String) {
        let Output { status, stdout, stderr } = self.shell(line).output().unwrap();
        let [out, errors] = [stdout, stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert!(!out.contains("-secret") && !errors.contains("-secret"), "{line}: {out}{errors}");
        (status.code().unwrap(), out, errors.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    fn ok(&self, line: &str) -> String {
        let (status, out, errors) = self.run(line);
        assert_eq!(status, 0, "{line}: {out}{errors}");
        out
    }

    fn fails(&self, line: &str, expected: i32, part: &str) {
        let (status, out, errors) = self.run(line);
        assert!(status == expected && errors.contains(part), "{line}: {status} {out}{errors}");
    }

    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{line} -o json"))).unwrap()
    }

    /// Waits until a command prints a remedy that contains `part`, and returns it as a person would copy it.
    fn remedy(&self, line: &str, part: &str) -> String {
        poll("the remedy is printed", || {
            let out = self.run(line).1;
            let (mut all, mut goes_on) = (Vec::<String>::new(), false);
            for line in out.lines() {
                match all.last_mut() {
                    Some(last) if goes_on => *last += &format!("\n{line}"),
                    Some(_) | None => all.push(line.to_owned()),
                }
                goes_on = line.ends_with(['\\', '&']);
            }
            all.into_iter().rfind(|command| command.contains(part)).ok_or(out)
        })
    }
}

#[test]
fn one_file_says_where_the_fleet_is() {
    let mut desk = Desk::with_fleet_conf();
    eventually("a failover would work", || desk.run("vedette status").0 == 0);
    assert_eq!(desk.json("vedette list")[0]["group"], NAME);
    assert_eq!(desk.ok("vedette get quorum"), "2\n");
    desk.ok("vedette backup take && vedette backup verify && vedette -o json restore --into restored");
    let primary = format!("127.0.0.1:{}", desk.group.primary_port());
    desk.fails(&format!("vedette backup take {NAME} --node {primary}"), 3, "--config uses it");
    desk.fails(
        "VEDETTE_SENTINEL_PASS=wrong vedette list",
        3,
        "daemons' login: --sentinel-user, --sentinel-pass-file",
    );
    desk.fails(
        "VEDETTE_NODE_PASS=wrong vedette backup take",
        3,
        "nodes' login: --node-user, --node-pass-file",
    );

    desk.group.sentinels[0].kill();
    desk.fails("vedette pause --for 10", 0, &format!("asking {}", desk.at(1)));
    desk.ok("vedette resume && vedette backup take");
    desk.group.sentinels[1].kill();
    desk.group.sentinels[2].kill();
    desk.fails("vedette get", 3, &desk.at(2));
}

#[test]
fn the_file_of_a_daemon_has_the_logins_and_the_certificates() {
    let mut desk = Desk::start(Some(Rc::new(Certs::new())));
    let vedette = format!("vedette -c {}", desk.group.sentinels[0].conf().display());
    eventually("the file has the other daemons", || {
        desk.group.sentinels[0].conf_text().matches("known-sentinel").count() == 2
    });
    desk.group.sentinels[0].kill();
    desk.ok(&format!("{vedette} backup take --store store"));
    // Only a login on the data nodes shows this.
    assert!(desk.run(&format!("{vedette} doctor")).1.contains("saves nothing to its disk"));
}

#[test]
fn status_fails_while_the_local_daemon_is_stopped() {
    let mut desk = Desk::start(None);
    let status = format!("vedette -c {} status", desk.group.sentinels[0].conf().display());
    eventually("the file has the other daemons", || {
        desk.group.sentinels[0].conf_text().matches("known-sentinel").count() == 2
    });
    eventually("another daemon reports no problem", || {
        desk.run(&format!("{status} --at {}", desk.at(1))).0 == 0
    });
    desk.group.sentinels[0].kill();
    for arguments in ["", NAME, "-o json"] {
        let (code, out, errors) = desk.run(&format!("{status} {arguments}"));
        let has_report = out.contains(&format!("127.0.0.1:{}", desk.group.primary_port()));
        assert!(code != 0 && has_report && errors.contains(&desk.at(0)), "{code} {out}{errors}");
    }
}

#[test]
fn get_takes_the_group_from_the_file_when_another_daemon_answers() {
    let mut desk = Desk::start(None);
    eventually("the file has the other daemons", || {
        desk.group.sentinels[0].conf_text().matches("known-sentinel").count() == 2
    });
    desk.group.sentinels[0].kill();
    let unused = Port::reserve();
    for daemon in &desk.group.sentinels[1..] {
        daemon.ok(&["SENTINEL", "MONITOR", "other", "127.0.0.1", &unused.number().to_string(), "3"]);
    }
    let file = desk.group.sentinels[0].conf();
    assert_eq!(desk.ok(&format!("vedette -c {} get quorum", file.display())), "2\n");
}

#[test]
fn a_dry_run_changes_nothing_and_each_change_reports_as_json() {
    let desk = Desk::with_fleet_conf();
    let (old, first) = (desk.group.primary_port(), &desk.group.sentinels[0]);
    let replica =
        format!("127.0.0.1:{}", desk.group.nodes.iter().find(|node| node.port() != old).unwrap().port());
    eventually("a switchover would work", || desk.run("vedette switchover --dry-run").0 == 0);
    let files = || desk.group.running().map(|daemon| daemon.conf_text()).collect::<Vec<_>>();
    eventually("the files have all members", || {
        files().iter().all(|text| text.matches("sentinel known-").count() == 4)
    });
    let before = files();
    fs::write(desk.home.path().join("high.conf"), "sentinel current-epoch 9223372036854775806\n").unwrap();
    let port = Port::reserve();
    for line in [
        "switchover --yes".to_owned(),
        format!("promote {replica} --yes"),
        format!("detach {NAME} --yes {replica}"),
        "pause".to_owned(),
        "resume".to_owned(),
        "set quorum 3".to_owned(),
        format!("add other redis://{replica} --node-pass-file nodes"),
        format!("remove {NAME} --yes"),
        "reset --stale --gone-for 0".to_owned(),
        "backup take".to_owned(),
        "repair high.conf".to_owned(),
        format!(
            "init {replica} --node-pass-file nodes --sentinel-pass-file daemons --port {}",
            port.number()
        ),
    ] {
        assert_eq!(desk.json(&format!("vedette {line} --dry-run"))["dry_run"], true, "{line}");
    }
    assert_eq!(files(), before);
    assert!(!desk.home.path().join("store").exists() && !desk.home.path().join("sentinel.conf").exists());
    assert_eq!(desk.json("vedette repair high.conf")["lowered"], 1);
    desk.fails("vedette set quorum x --dry-run", 1, "quorum takes a number");

    desk.fails("vedette set down-after-milliseconds 5", 2, "add --yes");
    assert_eq!(files(), before);
    let set = desk.json("vedette set down-after-milliseconds 5s");
    assert_eq!((&set["value"], set["daemons"].as_array().unwrap().len()), (&json!(5000), 3));
    assert_eq!(desk.json("vedette get")["down-after-milliseconds"], 5000);

    let mut watch = Running(desk.shell("exec vedette watch --once -o json >events").spawn().unwrap());
    let events = || fs::read_to_string(desk.home.path().join("events")).unwrap_or_default();
    eventually("the command watches", || events().contains("watching"));
    let moved = poll("the switchover succeeds", || {
        let (status, out, _) = desk.run(&format!("vedette switchover --to {replica} --yes -o json"));
        let result: Value = serde_json::from_str(&out).unwrap();
        if status == 0 { Ok(result) } else { Err(result) }
    });
    assert_eq!((&moved["ok"], &moved["to"], &moved["group"]), (&json!(true), &json!(replica), &json!(NAME)));
    watch.0.wait().unwrap();
    assert!(events().lines().all(|line| serde_json::from_str::<Value>(line).unwrap()["event"].is_string()));
    assert!(events().contains("+try-failover"), "{}", events());

    first.ok(&["SENTINEL", "MONITOR", "second", "127.0.0.1", &port.number().to_string(), "2"]);
    desk.fails("vedette pause", 2, &format!("has {NAME}, second"));
    let failed: Value = serde_json::from_str(&desk.run("vedette pause '' -o json").1).unwrap();
    assert!(failed["ok"] == false && failed["error"].as_str().unwrap().contains("no group is named ''"));
}

#[test]
fn remedies_run_as_pasted_with_two_passwords() {
    let desk = Desk::start(None);
    let options = format!("--at {} --sentinel-pass-file daemons", desk.at(0));
    let both = format!("{options} --node-pass-file nodes");
    let follow = format!("exec vedette backup follow {both} --interval 1s --store \"$PWD/store\" >log 2>&1");
    let _follower = Running(desk.shell(&follow).spawn().unwrap());
    for (given, start) in [(&options, "export REDISCLI_AUTH=$(tr -d '\\r' <~/nodes)\n"), (&both, "")] {
        let restore = desk.remedy(&format!("vedette status {NAME} {given}"), "vedette restore");
        desk.ok(&format!("cd / && {start}{restore} --dry-run --server {}", desk.group.spec.server));
    }
    // In `status` the option of the data nodes is also a name for that of the daemons.
    desk.ok(&format!("vedette status --at {} --node-pass-file daemons | grep Clients", desk.at(0)));

    desk.group.sentinels[1].ok(&["SENTINEL", "SET", NAME, "failover-timeout", "77777"]);
    desk.ok(&desk.remedy(&format!("vedette doctor {both}"), " -e sentinel set"));
    assert_ne!(desk.group.sentinels[1].master_field(NAME, "failover-timeout"), "77777");
    desk.ok(&desk.remedy(&format!("vedette doctor {both}"), "config rewrite"));
}
