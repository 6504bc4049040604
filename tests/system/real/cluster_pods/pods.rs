//! Cluster nodes that start as in Pods: by `vedette boot cluster`, each at its own loopback address, with the same ports.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use tempfile::TempDir;

use crate::support::cluster::{roles_and_slots, slots_of};
use crate::support::hosts::with_hosts;
use crate::support::{Certs, Client, Port, Process, Value, eventually, poll};

const VEDETTE: &str = env!("CARGO_BIN_EXE_vedette");
pub(super) const SERVICE: &str = "cache-pods.test.svc";
const RIGHTS: &str = "+ping +info +role +psync +sync +replconf +cluster|nodes +cluster|info +cluster|myid \
                      +cluster|failover +cluster|meet +cluster|replicate";
const KEYS: usize = 60;

pub(super) const ON_DISK: &str = "appendonly yes\nappendfsync no";
pub(super) const IN_MEMORY: &str = "appendonly no";

pub(super) fn ip(host: usize) -> String {
    format!("127.0.9.{host}")
}

pub(super) fn name(pod: usize) -> String {
    format!("cache-{pod}.{SERVICE}")
}

/// After [`Pods::formed`], Pods 0 to 2 are the primaries, and Pod `N + 3` is the replica of Pod `N`.
pub(super) struct Pods {
    processes: Vec<Option<Process>>,
    /// The last part of each Pod's address.
    pub(super) hosts: Vec<usize>,
    program: &'static str,
    certs: Option<Certs>,
    pub(super) port: Port,
    pub(super) bus: Port,
    dir: TempDir,
}

impl Pods {
    /// Nothing is started yet.
    pub(super) fn new(program: &'static str, count: usize, lines: &str, certs: Option<Certs>) -> Self {
        let (port, bus, dir) =
            (Port::reserve(), Port::reserve(), TempDir::with_prefix("vedette-pods").unwrap());
        let listens = certs.as_ref().map_or_else(
            || format!("port {}", port.number()),
            |certs| certs.lines(port.number()).join("\n") + "\ntls-cluster yes",
        );
        // No failover happens by itself within the node timeout.
        let config = format!(
            "{listens}\ncluster-enabled yes\ncluster-port {}\ncluster-node-timeout 60000\nprotected-mode no\nsave \"\"\n\
             cluster-allow-replica-migration no\ncluster-require-full-coverage no\nreplica-serve-stale-data no\n\
             repl-diskless-sync-delay 0\nrepl-ping-replica-period 1\nlogfile log.txt\n\
             user vedette on >secret {RIGHTS} +@write +select +multi +exec ~*\nmasteruser vedette\nmasterauth secret\n{lines}\n",
            bus.number()
        );
        fs::write(dir.path().join("redis.conf"), config).unwrap();
        fs::write(dir.path().join("password"), "secret\n").unwrap();
        fs::write(dir.path().join("resolv.conf"), "nameserver 127.0.0.1\n").unwrap();
        let processes = (0..count).map(|_| None).collect();
        let pods = Self { processes, hosts: (1..=count).collect(), program, certs, port, bus, dir };
        (0..count).for_each(|pod| fs::create_dir(pods.data(pod)).unwrap());
        pods.publish();
        pods
    }

    /// Three shards of two Pods, with keys that the replicas have, too.
    pub(super) fn formed(program: &'static str, lines: &str, certs: Option<Certs>) -> Self {
        let mut pods = Self::new(program, 6, lines, certs);
        (0..6).for_each(|pod| pods.start(pod));
        let (port, bus) = (pods.port.number().to_string(), pods.bus.number().to_string());
        for pod in 0..6 {
            pods.wait_for_server(pod);
            if pod < 3 {
                let slots = slots_of(pod, 3);
                pods.ok(pod, &["CLUSTER", "SET-CONFIG-EPOCH", &(pod + 1).to_string()]);
                pods.ok(
                    pod,
                    &["CLUSTER", "ADDSLOTSRANGE", &slots.start().to_string(), &slots.end().to_string()],
                );
            }
            (0..pod)
                .for_each(|other| pods.ok(pod, &["CLUSTER", "MEET", &ip(pods.hosts[other]), &port, &bus]));
        }
        for pod in 3..6 {
            let id = pods.ask(pod - 3, &["CLUSTER", "MYID"]);
            eventually("the replica knows its primary", || {
                pods.ask(pod, &["CLUSTER", "REPLICATE", &id]) == "OK"
            });
        }
        pods.wait();
        for key in 0..KEYS {
            assert_eq!(pods.on_owner(&["SET", &format!("key{key}"), "1"]), "OK");
        }
        eventually("the replicas have all keys", || {
            (0..3).all(|pod| pods.ask(pod, &["DBSIZE"]) == pods.ask(pod + 3, &["DBSIZE"]))
        });
        for pod in 0..6 {
            eventually("the file has all names", || {
                pods.ok(pod, &["CLUSTER", "SAVECONFIG"]);
                (0..6).all(|other| pods.nodes_file(pod).contains(&name(other)))
            });
        }
        pods
    }

    pub(super) fn data(&self, pod: usize) -> PathBuf {
        self.dir.path().join(pod.to_string())
    }

    pub(super) fn nodes_file(&self, pod: usize) -> String {
        fs::read_to_string(self.data(pod).join("nodes.conf")).unwrap()
    }

    /// DNS gets the current addresses.
    pub(super) fn publish(&self) {
        self.publish_as(&self.hosts, &self.hosts);
    }

    /// Sets the addresses of the Pods' names, and those of the Service.
    pub(super) fn publish_as(&self, pods: &[usize], service: &[usize]) {
        let pods = pods.iter().enumerate().map(|(pod, host)| format!("{} {}\n", ip(*host), name(pod)));
        let service = service.iter().map(|host| format!("{} {SERVICE}\n", ip(*host)));
        fs::write(self.dir.path().join("hosts"), pods.chain(service).collect::<String>()).unwrap();
    }

    /// Adds the options for connections.
    fn connecting(&self, pod: usize, mut command: Command) -> Command {
        command.arg("--node-socket").arg(self.data(pod).join("socket"));
        command.args(["--user", "vedette", "--pass-file"]).arg(self.dir.path().join("password"));
        if let Some(certs) = &self.certs {
            command.args(["--tls=node", "--cacert"]).arg(certs.ca());
            command
                .arg("--cert")
                .arg(certs.dir().join("node.crt"))
                .arg("--key")
                .arg(certs.dir().join("node.key"));
        }
        command
    }

    /// Starts the container. Its log begins anew.
    pub(super) fn start(&mut self, pod: usize) {
        self.kill(pod);
        let (address, data) = (ip(self.hosts[pod]), self.data(pod));
        fs::write(data.join("err.txt"), "").unwrap();
        let mut command = with_hosts(&self.dir.path().join("hosts"), Path::new(VEDETTE));
        command.env("VEDETTE_RESOLVER", "builtin").env("VEDETTE_MODULES", "");
        command.args(["boot", "cluster", "--hostname", &name(pod), "--address", &address]);
        let mut command = self.connecting(pod, command);
        command.args(["--", self.program]).arg(self.dir.path().join("redis.conf"));
        command.args(["--bind", &address, "--bind-source-addr", &address]);
        command.arg("--dir").arg(&data).arg("--unixsocket").arg(data.join("socket"));
        self.processes[pod] = Some(Process::spawn(&format!("Pod {pod}"), command, &data));
    }

    pub(super) fn kill(&mut self, pod: usize) {
        self.processes[pod] = None;
    }

    pub(super) fn process(&mut self, pod: usize) -> &mut Process {
        self.processes[pod].as_mut().unwrap()
    }

    /// What `vedette boot` has written since the start.
    pub(super) fn log(&self, pod: usize) -> String {
        fs::read_to_string(self.data(pod).join("err.txt")).unwrap()
    }

    #[track_caller]
    pub(super) fn wait_for_log(&self, pod: usize, text: &str) {
        poll(text, || Some(self.log(pod)).filter(|log| !log.contains(text)).map_or(Ok(()), Err));
    }

    /// `vedette ready` or `vedette leave`.
    pub(super) fn tool(&self, pod: usize, words: &[&str]) -> Command {
        let mut command = Command::new(VEDETTE);
        command.args(words).args(["cache", "--cluster"]);
        self.connecting(pod, command)
    }

    /// The error is the reason.
    pub(super) fn ready(&self, pod: usize) -> Result<(), String> {
        let Output { status, stderr, .. } = self.tool(pod, &["ready"]).output().unwrap();
        if status.success() { Ok(()) } else { Err(String::from_utf8(stderr).unwrap()) }
    }

    pub(super) fn connect(&self, pod: usize) -> io::Result<Client> {
        Client::connect_unix(&self.data(pod).join("socket"))
    }

    /// The reply, also an error, as text. Empty if the server doesn't answer.
    pub(super) fn ask(&self, pod: usize, words: &[&str]) -> String {
        let reply = self.connect(pod).and_then(|mut client| client.command(words));
        reply.as_ref().map(Value::text).unwrap_or_default()
    }

    /// As [`Pods::ask`], at the port of clients. Only there a server with TLS lists TLS ports.
    pub(super) fn ask_at_port(&self, pod: usize, words: &[&str]) -> String {
        let (host, port) = (ip(self.hosts[pod]), self.port.number());
        let client = (self.certs.as_ref())
            .map_or_else(|| Client::connect(&host, port), |certs| Client::connect_tls(&host, port, certs));
        client.and_then(|mut client| client.command(words)).as_ref().map(Value::text).unwrap_or_default()
    }

    #[track_caller]
    pub(super) fn ok(&self, pod: usize, words: &[&str]) {
        assert_eq!(self.ask(pod, words), "OK", "Pod {pod}: {words:?}");
    }

    pub(super) fn wait_for_server(&self, pod: usize) {
        eventually("the server answers", || self.ask(pod, &["CLUSTER", "MYID"]).len() == 40);
    }

    fn running(&self) -> impl Iterator<Item = usize> {
        (0..self.hosts.len()).filter(|pod| self.processes[*pod].is_some())
    }

    pub(super) fn on_owner(&self, words: &[&str]) -> String {
        self.running().map(|pod| self.ask(pod, words)).find(|reply| !reply.starts_with("MOVED")).unwrap()
    }

    pub(super) fn is_primary(&self, pod: usize) -> bool {
        self.ask(pod, &["INFO", "replication"]).contains("role:master")
    }

    /// How many of the keys of [`Pods::formed`] are missing.
    pub(super) fn missing_keys(&self) -> usize {
        (0..KEYS).filter(|key| self.on_owner(&["GET", &format!("key{key}")]) != "1").count()
    }

    /// Waits until all Pods are ready, agree, know all addresses, and replicate from the right ones.
    #[track_caller]
    pub(super) fn wait(&self) {
        poll("the cluster is at rest", || {
            let views: Vec<String> = self.running().map(|pod| self.ask(pod, &["CLUSTER", "NODES"])).collect();
            for (pod, view) in self.running().zip(&views) {
                let has = |other: usize| {
                    let address = format!(" {}:", ip(self.hosts[other]));
                    view.lines().any(|line| line.contains(&address) && line.contains(&name(other)))
                };
                let info = self.ask(pod, &["INFO", "replication"]);
                let partner = format!("master_host:{}\r", ip(self.hosts[(pod + 3) % 6]));
                let is_linked = info.contains("role:master")
                    || info.contains(&partner) && info.contains("link_status:up");
                let is_ok = self.ask(pod, &["CLUSTER", "INFO"]).contains("cluster_state:ok");
                if !self.running().all(has) || !is_linked || !is_ok || view.contains("handshake") {
                    return Err(format!("Pod {pod}, ok: {is_ok}, linked: {is_linked}\n{view}"));
                }
            }
            if views.iter().any(|view| roles_and_slots(view) != roles_and_slots(&views[0])) {
                return Err(views.join("\n"));
            }
            self.running().try_for_each(|pod| self.ready(pod))
        });
    }
}
