//! Plays one plan with one contender.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::client::{self, KEYS, Write, Writer, Writes};
use super::contender::Contender;
use super::disk::{self, Disk};
use super::kubernetes::Namespace;
use super::plan::{Daemons, Data, Files, Group, Persistence, Plan, Return, Stop};
use super::replies::{Sample, ranges};
use super::verdict::{AFTER_START, Outcome, Phase};
use crate::lab::{PARKED, Subject};
use crate::servers::{DAEMONS, DOWN_AFTER, Servers, host_of, within};
use crate::support::group::NAME;
use crate::support::k8s::ControlPlane;
use crate::support::{Sentinel, Value, eventually, poll};

/// The length of a phase in which only the client acts. It has a mark, and a replica's attempt to connect.
const PHASE: Duration = Duration::from_millis(1500);
/// How long a machine needs to start.
const BOOT: Duration = Duration::from_millis(2200);
const LATE: Duration = DOWN_AFTER.saturating_mul(2);
/// Longer than `empty-replica-wait-milliseconds`, and than two attempts of redis-sentinel.
const SETTLE_LIMIT: Duration = Duration::from_secs(80);
/// An agreement must last for this time. The daemons report a loss by a restart after 10 s.
const STEADY: Duration = Duration::from_secs(3);
const REPORT_TIME: Duration = Duration::from_secs(12);

/// What all runs share.
pub(super) struct Environment<'a> {
    /// The binary of the Redis servers.
    pub(super) server: &'static str,
    pub(super) vedette: &'a Path,
    /// Only if a contender uses Leases.
    pub(super) plane: Option<Arc<ControlPlane>>,
}

struct Player {
    plan: Plan,
    contender: Contender,
    servers: Servers,
    /// Only with Leases.
    namespace: Option<Namespace>,
    /// The nodes that have started without a file, and have not synchronized since.
    blank: Writes,
    /// The nodes whose stop is still to come.
    doomed: Vec<usize>,
    outcome: Outcome,
    diary: String,
    /// Receives the logs at the end, also after a panic.
    logs: PathBuf,
}

pub(super) fn play(
    plan: Plan,
    contender: Contender,
    environment: &Environment<'_>,
    logs: PathBuf,
) -> Outcome {
    let mut player = Player {
        plan,
        contender,
        servers: Servers::new(contender.subject(), environment.server, environment.vedette),
        namespace: None,
        blank: Writes::new(),
        doomed: plan.order(),
        outcome: Outcome::default(),
        diary: String::new(),
        logs,
    };
    player.set_up_servers();
    player.set_up_daemons(environment);
    let mut writer = Writer::start(&player.servers, plan.data);
    let disk = player.prepare(&writer);
    player.stop_all(disk.as_ref(), &writer);
    player.start_all(&writer);
    player.settle(&mut writer);
    player.outcome.clone()
}

impl Player {
    fn note(&mut self, text: &str) {
        writeln!(self.diary, "{} {text}", jiff::Zoned::now().strftime("%H:%M:%S%.3f")).unwrap();
    }

    fn enter(&mut self, name: &str, is_fault: bool) {
        self.note(name);
        let now = Instant::now();
        self.outcome.phases.push(Phase { name: name.to_owned(), since: now, is_fault, first_step: now });
    }

    fn set_up_servers(&mut self) {
        let servers = &mut self.servers;
        servers.node_lines = vec!["shutdown-timeout 1", "loading-process-events-interval-bytes 1024"];
        servers.node_lines.extend_from_slice(match self.plan.persistence {
            Persistence::Off => &[],
            Persistence::Snapshots => &["save 3600 1"],
            Persistence::EverySecond => &["appendonly yes"],
            Persistence::Always => &["appendonly yes", "appendfsync always"],
        });
        servers.node_lines.extend(self.contender.server_lines(self.plan));
        servers.add_member(None);
        let (primary, needed) = (&servers.nodes[0], "min-replicas-to-write");
        let fill = format!("for n = 0, {} do redis.call('SET', 'key:' .. n, 0) end", KEYS - 1);
        primary.set(needed, "0");
        assert!(!primary.call(&["EVAL", &fill, "0"]).is_error());
        primary.set(needed, if self.contender == Contender::Strict { "1" } else { "0" });
        for node in 1..self.plan.nodes() {
            let is_reader = self.plan.group == Group::PriorityZero && node == 2;
            servers.node_lines.extend(is_reader.then_some("replica-priority 0"));
            servers.add_member(Some(0));
        }
        eventually("the replicas are linked", || (1..self.plan.nodes()).all(|node| servers.follows(node, 0)));
    }

    fn set_up_daemons(&mut self, environment: &Environment<'_>) {
        if self.contender == Contender::Marks {
            self.servers.daemon_lines.push(format!("vedette marks {NAME} yes"));
        }
        if self.contender.uses_leases() {
            let plane = environment.plane.as_ref().expect("an API server");
            let annotations = self.contender.annotations(self.plan);
            let mut namespace = Namespace::create(plane, &self.servers.nodes, &annotations);
            namespace.start_daemons(&mut self.servers);
            self.namespace = Some(namespace);
        } else {
            (0..DAEMONS).for_each(|host| self.servers.add_daemon(host, NAME, 0, 2));
        }
        eventually("node 0 is the primary", || self.whole() == Some(0));
        self.rewrite();
        eventually("the daemons know the group", || self.servers.is_known());
    }

    fn rewrite(&self) {
        for node in self.servers.nodes.iter().filter(|_| self.plan.appends()) {
            let is_over =
                || node.info("aof_rewrite_in_progress") == "0" && node.info("aof_rewrite_scheduled") == "0";
            eventually("the last rewrite has ended", is_over);
            node.set("rdb-key-save-delay", "100");
            assert!(!node.call(&["BGREWRITEAOF"]).is_error());
            eventually("the rewrite has ended", is_over);
            node.set("rdb-key-save-delay", "0");
        }
    }

    /// Gives the files and the replicas their past. Returns the files that the primary will find, unless they are its own.
    fn prepare(&mut self, writer: &Writer) -> Option<Disk> {
        self.enter("all is well", false);
        sleep(PHASE);
        if self.plan.files == Files::Rewritten {
            self.rewrite();
        }
        self.sample_all(writer);
        self.enter("after the old files", false);
        let primary = &self.servers.nodes[0];
        let mut disk = (self.plan.files == Files::Lost).then(Disk::default);
        match self.plan.files {
            Files::Old if self.plan.appends() => disk = Some(Disk::read(primary)),
            Files::Old => {
                self.servers.nodes.iter().for_each(|node| assert!(!node.call(&["SAVE"]).is_error()));
            }
            Files::FirstRewrite => {
                for (option, value) in
                    [("appendonly", "no"), ("rdb-key-save-delay", "50000"), ("appendonly", "yes")]
                {
                    primary.set(option, value);
                }
            }
            Files::Fresh | Files::Truncated | Files::Rewritten | Files::Lost => {}
        }
        sleep(PHASE);
        if self.plan.group == Group::CutOff {
            self.enter("node 2 is cut off", true);
            self.servers.network.cut(&[host_of(0)], &[host_of(2)]);
            sleep(PHASE);
        }
        if self.plan.data == Data::Idle {
            writer.shared.is_idle.store(true, Ordering::Relaxed);
            sleep(PHASE * 2);
        }
        disk
    }

    fn stop_all(&mut self, disk: Option<&Disk>, writer: &Writer) {
        let order = self.plan.order();
        for &node in &order {
            if node == 0 {
                self.stop_primary(disk, writer);
            } else {
                self.stop(node, writer);
            }
        }
        for node in (0..self.plan.nodes()).filter(|node| !order.contains(node)) {
            self.sample(node, writer);
        }
    }

    fn stop_primary(&mut self, disk: Option<&Disk>, writer: &Writer) {
        if self.plan.order()[0] != 0 {
            sleep(PHASE);
        }
        let truncated = (self.plan.files == Files::Truncated).then(|| {
            self.enter("after the end of the file", false);
            let disk = Disk::read(&self.servers.nodes[0]).truncated();
            sleep(Duration::from_secs(1));
            disk
        });
        if self.plan.data == Data::Drained {
            self.drain(writer);
        }
        if self.plan.daemons == Daemons::Restarted {
            self.servers.daemons.iter_mut().for_each(Sentinel::kill);
        }
        self.stop(0, writer);
        self.outcome.first_primary = writer.shared.next.load(Ordering::Relaxed).min(KEYS);
        writer.shared.is_idle.store(false, Ordering::Relaxed);
        if let Some(disk) = truncated.as_ref().or(disk) {
            disk.restore(&self.servers.nodes[0]);
        }
        if self.plan.group == Group::CutOff {
            // Otherwise the kernel would deliver the primary's last writes when the cut ends.
            self.servers.ask(2, &["CLIENT", "KILL", "TYPE", "master"]);
        }
    }

    /// Deletes the remaining keys by one command, which counts as a write for each of them.
    fn drain(&self, writer: &Writer) {
        let Ok(mut client) = self.servers.nodes[0].connect() else { return };
        let first = writer.shared.next.swap(KEYS, Ordering::Relaxed);
        let keys: Vec<String> = (0..KEYS).map(|number| format!("key:{number}")).collect();
        let words: Vec<&str> = ["DEL"].into_iter().chain(keys.iter().map(String::as_str)).collect();
        if !client.call(&words).is_error() {
            let at = Instant::now();
            let is_confirmed = matches!(client.call(&["WAIT", "1", "200"]), Value::Int(1..));
            let writes = (first..KEYS).map(|number| Write { number: Some(number), at, is_confirmed });
            writer.shared.writes.lock().unwrap().extend(writes);
        }
        sleep(Duration::from_millis(300));
    }

    fn stop(&mut self, node: usize, writer: &Writer) {
        let is_fresh = self.plan.persistence == Persistence::Snapshots && self.plan.files != Files::Old;
        self.sample(node, writer);
        self.doomed.retain(|other| *other != node);
        self.enter(&format!("node {node} stops"), true);
        if node == 0 {
            self.outcome.stopped_at = Some(Instant::now());
        }
        if is_fresh {
            self.servers.ask(node, &["SAVE"]);
        }
        let pid = self.servers.nodes[node].process().pid();
        let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
        match self.plan.stop {
            Stop::Clean => {
                self.servers.ask(node, &["SHUTDOWN", if is_fresh { "SAVE" } else { "NOSAVE" }, "FORCE"]);
                self.servers.nodes[node].process().wait();
            }
            Stop::Killed => {}
            Stop::Vanished => self.servers.network.split_off(&[host_of(node)]),
        }
        // A child that writes a file would keep the connections open.
        for child in children.split_whitespace().filter_map(|child| Pid::from_raw(child.parse().ok()?)) {
            let _ = kill_process(child, Signal::KILL);
        }
        self.servers.nodes[node].kill();
        self.outcome.phases.last_mut().unwrap().since = Instant::now();
        // The kubelet of a machine that has vanished reports nothing.
        if self.plan.stop != Stop::Vanished
            && let Some(namespace) = &mut self.namespace
        {
            namespace.kubelet.report_exit(node);
        }
    }

    fn start_all(&mut self, writer: &Writer) {
        if self.plan.stop == Stop::Vanished {
            sleep(BOOT);
        }
        let is_at_once = matches!(self.plan.back, Return::AtOnce | Return::Loading);
        let is_gone = self.plan.stop == Stop::Vanished && !is_at_once;
        self.servers.network.split_off_only(&Vec::from_iter(is_gone.then_some(host_of(0))));
        for node in self.plan.order().into_iter().filter(|node| *node != 0 || is_at_once) {
            self.start(node, writer);
        }
        self.servers.daemons.iter_mut().filter(|one| !one.running()).for_each(Sentinel::restart);
        if self.plan.back == Return::Loading {
            eventually("the primary has loaded its data", || {
                sleep(Duration::from_millis(50));
                self.sample(0, writer)
            });
            self.enter(&format!("{AFTER_START}node 0 has loaded"), true);
            self.servers.ask(0, &["CONFIG", "SET", "key-load-delay", "0"]);
        } else if self.plan.back == Return::Late {
            sleep(LATE);
            self.sample_all(writer);
            self.servers.network.heal();
            self.start(0, writer);
        }
    }

    fn start(&mut self, index: usize, writer: &Writer) {
        let is_slow = index == 0 && self.plan.back == Return::Loading;
        let node = &mut self.servers.nodes[index];
        let mut text = fs::read_to_string(node.conf()).unwrap();
        text.extend(is_slow.then_some("key-load-delay 2500\n"));
        if self.contender.restarts_parked() {
            writeln!(text, "{PARKED}").unwrap();
        }
        fs::write(node.conf(), text).unwrap();
        self.blank.extend((!disk::has_files(node)).then_some(index));
        node.launch();
        if let Some(namespace) = &mut self.namespace {
            namespace.kubelet.report_restart(index);
        }
        let start = Instant::now();
        // The first reply counts, because a daemon or the primary may change the node at any moment.
        while self.servers.nodes[index].connect().is_err() {
            assert!(start.elapsed() < SETTLE_LIMIT, "node {index} doesn't start");
            sleep(Duration::from_millis(5));
        }
        self.enter(&format!("{AFTER_START}node {index}"), true);
        if !is_slow {
            eventually("the node has loaded its data", || self.sample(index, writer));
        }
    }

    fn sample_all(&mut self, writer: &Writer) {
        for node in 0..self.plan.nodes() {
            self.sample(node, writer);
        }
    }

    /// Reads a node's mark, its INFO and its writes below the number `end`, in one transaction.
    fn read(&self, node: usize, end: &str) -> Option<[Value; 3]> {
        let mut client = self.servers.nodes[node].connect().ok()?;
        let listing = client::listing(self.plan.data);
        // The operator's replicas refuse reads without a primary. No other client sees the change inside the transaction.
        let serves_stale_data = if self.contender == Contender::Operator { "no" } else { "yes" };
        let commands: [&[&str]; 6] = [
            &["MULTI"],
            &["FCALL_RO", "vedette_mark", "0"],
            &["INFO"],
            &["CONFIG", "SET", "replica-serve-stale-data", "yes"],
            &["EVAL_RO", &listing, "0", end],
            &["CONFIG", "SET", "replica-serve-stale-data", serves_stale_data],
        ];
        for words in commands {
            client.command(words).ok()?;
        }
        let Value::Array(replies) = client.command(&["EXEC"]).ok()? else { return None };
        let [mark, info, _, writes, _] = <[Value; 5]>::try_from(replies).ok()?;
        Some([mark, info, writes])
    }

    /// Records what a node holds. Returns whether it has answered.
    fn sample(&mut self, node: usize, writer: &Writer) -> bool {
        // The client goes on meanwhile.
        let end = (writer.shared.next.load(Ordering::Relaxed) + 100).to_string();
        let Some([mark, info, writes]) = self.read(node, &end) else { return false };
        let info = info.text();
        let is_blank =
            self.blank.contains(&node) && !info.contains("db0:") && !info.contains("master_link_status:up");
        let has_data = !is_blank && (self.plan.data == Data::Drained || info.contains("db0:keys="));
        let writes = writes.text();
        let writes = writes.split_whitespace().filter(|_| has_data).map(|it| it.parse().unwrap()).collect();
        let mark = Some(&mark).filter(|reply| !reply.is_error()).map(Value::text);
        self.note(&format!(
            "  node {node} has [{}] {}",
            ranges(&writes),
            mark.as_deref().unwrap_or_default()
        ));
        let is_final = !self.doomed.contains(&node) && self.outcome.stopped_at.is_some();
        self.outcome.samples.push(Sample { node, mark, info, writes, has_data, is_final });
        true
    }

    /// The only primary, if all other nodes that run follow it.
    fn whole(&self) -> Option<usize> {
        let servers = &self.servers;
        let primary = servers.only_primary()?;
        let others = (0..self.plan.nodes()).filter(|node| *node != primary && servers.nodes[*node].running());
        others.into_iter().all(|node| servers.follows(node, primary)).then_some(primary)
    }

    /// The command with which a daemon says that a person can end strict mode's refusal.
    fn advice(&self) -> Option<Vec<String>> {
        let servers = &self.servers;
        if servers.subject != Subject::Strict || !servers.is_refused() {
            return None;
        }
        servers.fleet().iter().find_map(|daemon| {
            let text = daemon.call(&["SENTINEL", "EXPLAIN", NAME]).text();
            let (_, rest) = text.split_once(&format!("SENTINEL FAILOVER {NAME} TO "))?;
            let words = ["SENTINEL", "FAILOVER", NAME, "TO", rest.split(' ').next()?, "ACCEPT-LOSS"];
            Some(words.map(str::to_owned).to_vec())
        })
    }

    fn settle(&mut self, writer: &mut Writer) {
        let start = Instant::now();
        let mut has_advised = false;
        let primary = within(SETTLE_LIMIT, || {
            if !has_advised && start.elapsed() > LATE + STEADY {
                let advice = self.advice().unwrap_or_default();
                let words: Vec<&str> = advice.iter().map(String::as_str).collect();
                has_advised = !words.is_empty() && !self.servers.daemons[0].call(&words).is_error();
            }
            let primary = self.whole()?;
            sleep(STEADY);
            self.whole().filter(|again| *again == primary)
        });
        self.outcome.writes = writer.finish();
        (self.outcome.is_whole, self.outcome.was_refused) = (primary.is_some(), has_advised);
        self.note(&format!("the end; refused: {has_advised}; {}", self.servers.summary()));
        if let Some(primary) = primary.or_else(|| self.servers.only_primary()) {
            poll("the primary answers", || self.sample(primary, writer).then_some(()).ok_or(primary));
            self.outcome.last = self.outcome.samples.pop();
        }
        if self.servers.subject != Subject::RedisSentinel {
            sleep(REPORT_TIME.saturating_sub(start.elapsed()));
            let explained =
                self.servers.fleet().iter().map(|one| one.call(&["SENTINEL", "EXPLAIN", NAME]).text());
            self.outcome.reports = explained.filter(|text| text.contains("discarded-writes")).count();
            self.outcome.is_void = self.servers.fleet().iter().any(|one| one.log().contains("+strict-void"));
        }
    }
}

impl Drop for Player {
    fn drop(&mut self) {
        self.servers.keep_logs(&self.logs, &self.diary);
        if let Some(namespace) = &self.namespace {
            namespace.keep_lease(&self.logs);
        }
    }
}
