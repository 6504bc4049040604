//! Sites with a data node, a daemon and clients. Each of the three has a network namespace of its own.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::tz::TimeZone;
use jiff::{Timestamp, civil};

use crate::Options;
use crate::common::forwarder;
use crate::scenarios::Scenario;
use crate::support::forwarder::Forwarder;
use crate::support::group::NAME;
use crate::support::node::{NodeSpec, newest_redis};
use crate::support::{Group, Network, Node, Program, Sentinel, Spec, eventually};

pub(crate) const PARKED: &str = "replicaof 127.0.0.1 1";

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Subject {
    RedisSentinel,
    Vedette,
    Strict,
}

impl Subject {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::RedisSentinel => "redis-sentinel",
            Self::Vedette => "vedette",
            Self::Strict => "strict",
        }
    }

    /// The argument of WAIT.
    pub(crate) fn replicas(self, sites: usize) -> usize {
        if self == Self::Strict { sites / 2 } else { 1 }
    }
}

/// The indexes of a site's hosts in the network.
pub(crate) const fn node(site: usize) -> usize {
    3 * site
}

pub(crate) const fn daemon(site: usize) -> usize {
    3 * site + 1
}

pub(crate) const fn client(site: usize) -> usize {
    3 * site + 2
}

pub(crate) fn hosts(sites: impl IntoIterator<Item = usize>) -> Vec<usize> {
    sites.into_iter().flat_map(|site| [node(site), daemon(site), client(site)]).collect()
}

/// The processes end before their hosts.
pub(crate) struct Lab {
    /// One for each site, or none.
    pub(crate) forwarders: Vec<Forwarder>,
    pub(crate) group: Group,
    pub(crate) network: Network,
    pub(crate) sites: usize,
    subject: Subject,
    frozen: Vec<usize>,
    diary: String,
    /// Receives the logs at the end, also after a panic.
    logs: Option<PathBuf>,
}

impl Lab {
    /// Site 0 has the primary. Returns when the daemons know the whole group, and strict mode is in force.
    pub(crate) fn start(
        scenario: &Scenario,
        (subject, options): (Subject, &Options),
        vedette: &Path,
        logs: Option<PathBuf>,
    ) -> Self {
        let (sites, replicas) = (scenario.sites, subject.replicas(scenario.sites));
        let network = Network::new(3 * sites);
        let mut spec = Spec {
            host: network.host(node(0)).address().to_owned(),
            quorum: scenario.quorum.unwrap_or(sites / 2 + 1),
            down_after: scenario.down_after,
            failover_timeout: Duration::from_secs(10),
            node_lines: vec!["appendonly yes".to_owned(), "appendfsync no".to_owned()],
            ..Spec::default()
        };
        if options.marks && subject == Subject::Vedette {
            spec.head.push(format!("vedette marks {NAME} yes"));
        }
        if subject == Subject::Strict {
            spec.head.push(format!("vedette strict {NAME} {replicas}"));
            spec.head.extend(options.no_strict_wait.then(|| format!("vedette strict-wait {NAME} no")));
            spec.node_lines.push(format!("min-replicas-to-write {replicas}"));
            spec.node_lines.extend(["min-replicas-max-lag 2", "repl-backlog-ttl 0"].map(str::to_owned));
        }
        let group = Group { sentinels: Vec::new(), nodes: Vec::new(), spec };
        let mut lab = Self {
            forwarders: Vec::new(),
            group,
            network,
            sites,
            subject,
            frozen: Vec::new(),
            diary: String::new(),
            logs,
        };
        (0..sites).for_each(|site| lab.add_node(site, scenario));
        let port = lab.group.nodes[0].port();
        lab.group.wait_for_replicas(port);
        let program = if subject == Subject::RedisSentinel {
            Program::newest_redis()
        } else {
            Program::subject_at(vedette)
        };
        for site in 0..sites {
            let (place, mut one) = (lab.network.host(daemon(site)), lab.group.spec.sentinel(&program, port));
            (one.host, one.place) = (place.address().to_owned(), Some(place.clone()));
            lab.group.sentinels.push(Sentinel::start(&one));
        }
        lab.wait_until_ready();
        lab
    }

    /// Starts `vedette forward --confirm` on the host of each site's clients.
    pub(crate) fn add_forwarders(&mut self, vedette: &Path) {
        for site in 0..self.sites {
            let place = Some(self.network.host(client(site)));
            self.forwarders.push(forwarder::start(vedette, &self.group, place, &["--confirm"]));
        }
    }

    fn add_node(&mut self, site: usize, scenario: &Scenario) {
        let (place, mut lines) = (self.network.host(node(site)), self.group.spec.node_lines.clone());
        lines.extend(
            self.group.nodes.first().map(|first| format!("replicaof {} {}", first.host(), first.port())),
        );
        lines.extend((scenario.preferred == Some(site)).then(|| "replica-priority 10".to_owned()));
        let (host, place) = (place.address().to_owned(), Some(place.clone()));
        self.group.nodes.push(Node::start(&NodeSpec {
            program: newest_redis(),
            host,
            place,
            lines,
            ..NodeSpec::default()
        }));
    }

    /// Waits until the group is whole. In strict mode every daemon's record must name the present process of each node.
    pub(crate) fn wait_until_ready(&self) {
        eventually("the nodes and the daemons agree", || self.agreed_primary().is_some());
        self.group.wait_until_settled();
        if self.subject == Subject::Strict {
            let run_ids: Vec<String> = self.group.nodes.iter().map(|node| node.info("run_id")).collect();
            eventually("strict mode is in force", || {
                self.group
                    .running()
                    .map(Sentinel::conf_text)
                    .all(|text| run_ids.iter().all(|id| text.contains(id)))
            });
        }
    }

    /// Adds a line to the list of faults.
    pub(crate) fn note(&mut self, text: &str) {
        writeln!(self.diary, "{} {text}", jiff::Zoned::now().strftime("%d %b %Y %H:%M:%S%.3f")).unwrap();
    }

    pub(crate) fn daemons(&self) -> Vec<usize> {
        (0..self.sites).map(daemon).collect()
    }

    /// The hosts of all other sites.
    pub(crate) fn besides(&self, site: usize) -> Vec<usize> {
        hosts((0..self.sites).filter(|other| *other != site))
    }

    pub(crate) fn kill(&mut self, site: usize) {
        self.group.nodes[site].kill();
    }

    pub(crate) fn freeze(&mut self, site: usize) {
        self.group.nodes[site].pause();
        self.frozen.push(site);
    }

    pub(crate) fn restart_parked(&mut self, site: usize) {
        self.group.nodes[site].restart_with(&[PARKED]);
    }

    /// Ends all faults. In strict mode the data nodes start parked.
    pub(crate) fn repair(&mut self) {
        self.note("repair");
        self.network.heal();
        for site in self.frozen.drain(..) {
            self.group.nodes[site].resume();
        }
        for node in self.group.nodes.iter_mut().filter(|node| !node.running()) {
            node.restart_with(if self.subject == Subject::Strict { &[PARKED] } else { &[] });
        }
        self.group.sentinels.iter_mut().filter(|one| !one.running()).for_each(Sentinel::restart);
    }

    /// When each site's node was promoted, by its own log; the earliest first.
    pub(crate) fn promotions(&self) -> Vec<(Timestamp, usize)> {
        let mut found = vec![(Timestamp::MIN, 0)];
        for (site, node) in self.group.nodes.iter().enumerate() {
            let log = fs::read(node.dir().join("log.txt")).unwrap();
            let log = String::from_utf8_lossy(&log);
            let lines = log.lines().filter(|line| line.contains("MASTER MODE enabled"));
            found.extend(lines.map(|line| (time_of(line), site)));
        }
        found.sort_unstable();
        found
    }

    pub(crate) fn last_promoted(&self) -> usize {
        self.promotions().last().map_or(0, |(_, site)| *site)
    }

    /// The site of the primary, if all other nodes follow it and all daemons name it.
    pub(crate) fn agreed_primary(&self) -> Option<usize> {
        let nodes = &self.group.nodes;
        let site = nodes.iter().position(|node| node.info("role") == "master")?;
        let port = nodes[site].port();
        let is_named = |daemon: &Sentinel| daemon.address(NAME).is_some_and(|(_, named)| named == port);
        let is_followed = nodes.iter().all(|node| node.port() == port || node.follows(port));
        (is_followed && self.group.sentinels.iter().all(is_named)).then_some(site)
    }
}

/// The time of a line such as `7:M 04 Jan 2027 03:00:00.123 * MASTER MODE enabled`.
fn time_of(line: &str) -> Timestamp {
    let text = line.split(' ').skip(1).take(4).collect::<Vec<_>>().join(" ");
    let time = civil::DateTime::strptime("%d %b %Y %H:%M:%S%.f", &text);
    time.and_then(|time| TimeZone::system().to_timestamp(time))
        .unwrap_or_else(|error| panic!("{line}: {error}"))
}

impl Drop for Lab {
    fn drop(&mut self) {
        let Some(folder) = &self.logs else { return };
        let copy = || {
            fs::create_dir_all(folder)?;
            for (site, node) in self.group.nodes.iter().enumerate() {
                fs::copy(node.dir().join("log.txt"), folder.join(format!("node-{site}.log")))?;
            }
            for (site, daemon) in self.group.sentinels.iter().enumerate() {
                fs::write(folder.join(format!("daemon-{site}.log")), daemon.log())?;
                fs::copy(daemon.conf(), folder.join(format!("daemon-{site}.conf")))?;
            }
            for (site, forwarder) in self.forwarders.iter().enumerate() {
                fs::write(folder.join(format!("forwarder-{site}.log")), forwarder.log())?;
            }
            fs::write(folder.join("faults.log"), &self.diary)
        };
        if let Err(error) = copy() {
            eprintln!("failed to keep the logs in {}: {error}", folder.display());
        }
    }
}
