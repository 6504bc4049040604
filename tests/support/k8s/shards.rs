//! Clients and checks for a RedisGroup with shards.
//!
//! Two client libraries find the cluster through its Service. Each writes one new key after the other, and notes in a file
//! the keys whose writes were acknowledged. After an error it goes on with the next key.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use super::site::{NAMESPACE, Site};
use crate::hosts::with_hosts;
use crate::{Process, external, poll};

/// So many keys in a row fall into all shards.
const ROW: usize = 30;

impl Site {
    /// The Pods that the status of a group names as the primaries of its shards.
    pub fn primaries(&self, group: &str) -> Vec<String> {
        let shards = self.status(group)["shards"].take();
        shards
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|shard| Some(shard["primary"].as_str()?.to_owned()))
            .collect()
    }

    /// The keys of all instances that are primaries.
    pub fn keys(&self, group: &str) -> BTreeSet<String> {
        let of_pod = |(pod, _): (String, String)| {
            let mut client = self.try_connect(group, &pod).ok()?;
            let is_primary = client.command(&["INFO", "replication"]).ok()?.text().contains("role:master");
            is_primary
                .then(|| client.command(&["KEYS", "*"]).ok().filter(|reply| !reply.is_error()))?
                .map(|reply| reply.texts())
        };
        self.pods(group).into_iter().filter_map(of_pod).flatten().collect()
    }

    /// Waits until a group is ready, `redis-cli --cluster check` has no complaint, and it knows only the group's Pods.
    #[track_caller]
    pub fn wait_until_sound(&self, group: &str) {
        self.wait_until_ready(group);
        poll("redis-cli finds the cluster sound", || self.check_cluster(group));
    }

    /// Runs `redis-cli --cluster check`. The error is its output.
    pub fn check_cluster(&self, group: &str) -> Result<(), String> {
        let pods = self.pods(group);
        let address = pods.first().and_then(|(pod, _)| self.kubelet.address(pod)).ok_or("no Pod runs")?;
        let mut command = with_hosts(&self.kubelet.hosts(), Path::new("redis-cli"));
        let port = self.secret(&format!("{group}-auth"), "port");
        if port == "6380" {
            command.arg("--tls").arg("--cacert").arg(self.certs.ca());
        }
        command
            .args(["--cluster", "check", &format!("{address}:{port}")])
            .env("REDISCLI_AUTH", self.password(group));
        // On a terminal of some kinds it prints colours.
        command.env_remove("TERM");
        let output = self.client().run(|| command.output().unwrap());
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let nodes = text.lines().filter(|line| line.starts_with("M: ") || line.starts_with("S: ")).count();
        let is_clean = output.status.success()
            && !["[WARNING]", "[ERR]", "Could not"].iter().any(|word| text.contains(word));
        if is_clean && nodes == pods.len() { Ok(()) } else { Err(text) }
    }

    /// Starts the two clients, and waits until they write. The names of their keys begin with `prefix`.
    #[track_caller]
    pub fn cluster_writers(&self, group: &str, prefix: &str) -> ClusterWriters {
        let dir = TempDir::with_prefix("vedette-clients").unwrap();
        let port = self.secret(&format!("{group}-auth"), "port");
        let start = |language: &str, program: &Path, script: PathBuf| {
            let mut command: Command = with_hosts(&self.kubelet.hosts(), program);
            let file = dir.path().join(format!("{language}.keys"));
            command.arg(script).env("SERVICE", format!("{group}.{NAMESPACE}.svc")).env("PORT", &port);
            command.env("PASSWORD", self.password(group)).env("PREFIX", format!("{prefix}-{language}"));
            command.env("ACKNOWLEDGED", &file).envs((port == "6380").then(|| ("AUTHORITY", self.certs.ca())));
            (Process::spawn_at(Some(&self.client()), language, command, dir.path()), file)
        };
        let (python, node) = (external("client-python"), external("client-node"));
        let clients = [
            start("python", &python.join("venv/bin/python"), python.join("cluster.py")),
            start("node", Path::new("node"), node.join("cluster.js")),
        ];
        let writers = ClusterWriters { clients, _dir: dir };
        writers.wait_for_writes();
        writers
    }
}

/// The two clients, each with its file.
pub struct ClusterWriters {
    clients: [(Process, PathBuf); 2],
    _dir: TempDir,
}

fn acknowledged(file: &Path) -> Vec<String> {
    let text = fs::read_to_string(file).unwrap_or_default();
    text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')).map(str::to_owned).collect()
}

impl ClusterWriters {
    /// Waits until each has written a row of new keys without an error.
    #[track_caller]
    pub fn wait_for_writes(&self) {
        let number = |key: &String| key.rsplit(':').next().unwrap().parse::<usize>().unwrap();
        for (_, file) in &self.clients {
            let before = acknowledged(file).len();
            poll("a client writes to all shards", || {
                let keys = acknowledged(file);
                let has_row =
                    keys[before..].windows(ROW).any(|row| number(&row[ROW - 1]) - number(&row[0]) == ROW - 1);
                has_row.then_some(()).ok_or_else(|| (file, keys.len() - before))
            });
        }
    }

    /// Checks that both write, and that the group has each write that is acknowledged by now. Returns these keys.
    #[track_caller]
    pub fn check(&self, site: &Site, group: &str) -> BTreeSet<String> {
        site.wait_until_sound(group);
        self.wait_for_writes();
        let written: BTreeSet<String> =
            self.clients.iter().flat_map(|(_, file)| acknowledged(file)).collect();
        expect_keys(site, group, &written);
        written
    }
}

/// Checks that the primaries have these keys. A lost key never returns, so waiting hides no loss.
#[track_caller]
pub fn expect_keys(site: &Site, group: &str, expected: &BTreeSet<String>) {
    poll("the primaries have each acknowledged key", || {
        let found = site.keys(group);
        let lost: Vec<&String> = expected.difference(&found).collect();
        if lost.is_empty() { Ok(()) } else { Err(format!("{} are missing, such as {}", lost.len(), lost[0])) }
    });
}
