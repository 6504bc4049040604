//! `vedette demo` with real processes: it shows two failovers and leaves no process or file behind.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::support::external;

const LIMIT: Duration = Duration::from_secs(240);

/// A running demo with its own temporary folder. Dropping it ends the demo.
struct Demo {
    child: Child,
    folder: TempDir,
    output: PathBuf,
}

impl Demo {
    fn start(args: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let output = folder.path().join("output");
        fs::create_dir(folder.path().join("tmp")).unwrap();
        let child = Command::new(env!("CARGO_BIN_EXE_vedette"))
            .arg("demo")
            .args(args)
            .env("TMPDIR", folder.path().join("tmp"))
            .stdin(Stdio::null())
            .stdout(File::create(&output).unwrap())
            .stderr(File::create(folder.path().join("errors")).unwrap())
            .spawn()
            .unwrap();
        Self { child, folder, output }
    }

    fn text(&self) -> String {
        fs::read_to_string(&self.output).unwrap()
    }

    fn wait_until(&mut self, what: &str, done: impl Fn(&Self) -> bool) {
        let start = Instant::now();
        while !done(self) {
            let ended = self.child.try_wait().unwrap();
            assert!(ended.is_none() && start.elapsed() < LIMIT, "{what}: {ended:?}\n{}", self.transcript());
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// The exit status. Panics after [`LIMIT`].
    fn end(&mut self) -> Option<i32> {
        let start = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                return status.code();
            }
            assert!(start.elapsed() < LIMIT, "the demo doesn't end\n{}", self.transcript());
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn transcript(&self) -> String {
        let errors = fs::read_to_string(self.folder.path().join("errors")).unwrap();
        format!("{}\n{errors}", self.text())
    }

    /// Processes that run in the temporary folder. This finds every process that the demo starts.
    fn processes(&self) -> Vec<PathBuf> {
        let processes = fs::read_dir("/proc").unwrap().filter_map(|entry| Some(entry.ok()?.path()));
        let below = |path: &PathBuf| {
            fs::read_link(path.join("cwd")).is_ok_and(|cwd| cwd.starts_with(self.folder.path()))
        };
        processes.filter(below).collect()
    }

    fn assert_nothing_left(&self) {
        assert_eq!(self.processes(), Vec::<PathBuf>::new());
        let files: Vec<_> = fs::read_dir(self.folder.path().join("tmp")).unwrap().collect();
        assert!(files.is_empty(), "{files:?}");
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        if self.child.try_wait().unwrap().is_none() {
            // SIGTERM, so that the demo ends its own processes, too.
            kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
            self.child.wait().unwrap();
        }
    }
}

#[test]
fn it_shows_both_failovers_and_leaves_nothing_behind() {
    for server in ["redis-server", "valkey-server"] {
        shows_both_failovers_and_leaves_nothing_behind(server);
    }
}

fn shows_both_failovers_and_leaves_nothing_behind(server: &str) {
    // The demo prints this path in its first line, and would truncate a long path.
    let short = tempfile::tempdir().unwrap();
    let program = short.path().join(server);
    symlink(external("servers").join("usr/bin").join(server), &program).unwrap();
    let mut demo = Demo::start(&["--once", "--server-program", program.to_str().unwrap()]);
    demo.wait_until("processes run", |demo| demo.processes().len() == 6);
    assert_eq!(demo.end(), Some(0), "{}", demo.transcript());
    let text = demo.text();
    assert!(text.lines().next().is_some_and(|line| line.contains(server)), "{text}");
    let place = |what: &str| text.find(what).unwrap_or_else(|| panic!("no {what} in\n{text}"));
    let killed = place("kill -9 of n1, the primary");
    let moved = place("SENTINEL FAILOVER demo, sent to v1");
    assert!(killed < moved);
    for part in [&text[killed..moved], &text[moved..]] {
        for event in
            ["+try-failover", "+elected-leader", "+selected-slave", "+promoted-slave", "+switch-master"]
        {
            assert!(part.contains(event), "no {event} in\n{part}");
        }
        assert!(part.contains("first write") && part.contains(" writes acknowledged, "), "{part}");
    }
    assert!(text[moved..].contains(" writes acknowledged, 0 lost"), "{text}");
    for event in ["+sdown", "+odown"] {
        assert!(text[killed..moved].contains(event), "no {event} in\n{text}");
    }
    let missing = |command: &str| {
        let line = text[place("vedette backup follow demo")..].split(command).nth(1).unwrap();
        let words: Vec<&str> = line.split_whitespace().take(3).collect();
        (words[0].parse::<u32>().unwrap(), words[2].parse::<u32>().unwrap())
    };
    let (flushed, checked) = missing("FLUSHALL");
    assert!(flushed == checked && checked > 0, "{text}");
    assert_eq!(missing("vedette restore demo --before FLUSHALL"), (0, checked), "{text}");
    assert!(!text.contains('\x1b'), "the redirected output contains ANSI escape codes");
    for line in text.lines() {
        // The first line has the paths of programs, which can have any length.
        assert!(line.len() <= 79 || line.starts_with("vedette demo:"), "{line}");
    }
    demo.assert_nothing_left();
}

#[test]
fn a_signal_during_the_demo_stops_all_its_processes() {
    for (signal, status) in [(Signal::INT, 130), (Signal::TERM, 143), (Signal::HUP, 129)] {
        let mut demo = Demo::start(&[]);
        demo.wait_until("daemons run", |demo| demo.processes().len() == 6);
        kill_process(Pid::from_child(&demo.child), signal).unwrap();
        assert_eq!(demo.end(), Some(status), "{}", demo.transcript());
        demo.assert_nothing_left();
    }
}

#[test]
fn it_runs_until_a_signal_ends_it() {
    let mut demo = Demo::start(&[]);
    demo.wait_until("the demo prints its hints", |demo| demo.text().contains("is restarted after 5 s"));
    let port = demo.text().split("psubscribe").next().and_then(|text| {
        let line = text.lines().last()?;
        line.split_whitespace().nth(2)?.parse::<u16>().ok()
    });
    std::net::TcpStream::connect(("127.0.0.1", port.unwrap())).unwrap();
    let text = demo.text();
    let after = |start: &str| text.split(start).nth(1).unwrap().split(['/', '\n']).next().unwrap();
    let page =
        Command::new("curl").args(["-sS", "--noproxy", "*", after("browser: http://")]).output().unwrap();
    assert!(String::from_utf8_lossy(&page.stdout).contains("<title>vedette</title>"), "{page:?}");
    let mut status = Command::new(env!("CARGO_BIN_EXE_vedette"));
    let status = status.args(["status", "--at", after(" status --at ")]).output().unwrap();
    assert!(status.stdout.starts_with(b"Clients can write"), "{status:?}");
    kill_process(Pid::from_child(&demo.child), Signal::INT).unwrap();
    assert_eq!(demo.end(), Some(0), "{}", demo.transcript());
    demo.assert_nothing_left();
}

#[test]
fn a_missing_server_is_named_with_the_command_that_installs_it() {
    let output = Command::new(env!("CARGO_BIN_EXE_vedette")).arg("demo").env("PATH", "").output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    let errors = String::from_utf8(output.stderr).unwrap();
    assert!(errors.contains("redis-server") && errors.contains("apt install"), "{errors}");
    assert!(output.stdout.is_empty());
}

#[test]
fn a_process_that_ends_too_early_is_named_with_its_exit_status() {
    let mut demo = Demo::start(&["--once", "--sentinel-program", "/bin/false"]);
    assert_eq!(demo.end(), Some(1));
    // All three daemons exit. The demo may notice any of them first.
    let named = ["v1", "v2", "v3"].map(|name| format!("{name} ended (exit status: 1)"));
    assert!(named.iter().any(|words| demo.transcript().contains(words)), "{}", demo.transcript());
    demo.assert_nothing_left();
}
