//! Several hosts on one machine: network namespaces that a bridge connects, and filters
//! that drop packets between them.
//!
//! Each [`Network`] has its own namespaces, also for the bridge. Networks of tests that run at the same time
//! are therefore separate, and the machine's own interfaces, routes and filters stay unchanged. To start a
//! process or open a socket on a host, a thread enters the host's namespace first. Tests connect to a process
//! from inside its host, where the filters don't apply.
//!
//! Needs root, `ip` (iproute2) and `nft` (nftables).

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, Once};
use std::thread;

use rustix::process::{Pid, Signal, kill_process};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::{Client, eventually};

/// iproute2 lists the names of namespaces in this folder.
const PLACE: &str = "/run/netns";
/// The names of all namespaces start with this. The id of the process that created them follows.
const PREFIX: &str = "vedette-test";

/// The address family of a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    V4,
    V6,
    /// Each host has one address of each family. IPv4 comes first.
    Dual,
}

impl Family {
    fn addresses(self, number: usize) -> Vec<String> {
        let (v4, v6) = (format!("10.77.0.{number}"), format!("fd77::{number:x}"));
        match self {
            Self::V4 => vec![v4],
            Self::V6 => vec![v6],
            Self::Dual => vec![v4, v6],
        }
    }
}

/// `HOST:PORT`, with brackets around an IPv6 address.
pub fn with_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// One host: a namespace with one interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    namespace: String,
    /// Never empty.
    addresses: Vec<String>,
}

impl Host {
    /// Its first address.
    pub fn address(&self) -> &str {
        &self.addresses[0]
    }

    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// The same host with another address. The address must be in a range from [`Host::take_range`].
    pub fn under(&self, address: &str) -> Self {
        Self { namespace: self.namespace.clone(), addresses: vec![address.to_owned()] }
    }

    /// Gives the host all addresses of a range, such as `10.100.0.0/16`.
    pub fn take_range(&self, range: &str) {
        ip(&["-n", &self.namespace, "route", "add", "local", range, "dev", "lo"]);
    }

    /// The value of `bind` for a process on the host `place`, or on loopback if there is none.
    pub fn bind(place: Option<&Self>, host: &str) -> String {
        match place {
            Some(host) => host.address().to_owned(),
            None if host.contains(':') => "::1".to_owned(),
            None => "127.0.0.1".to_owned(),
        }
    }

    /// Runs `act` on a thread inside the host. Sockets that it opens and processes that
    /// it starts belong to the host.
    pub fn run<T: Send>(&self, act: impl FnOnce() -> T + Send) -> T {
        thread::scope(|scope| {
            let inside = scope.spawn(|| {
                self.enter();
                act()
            });
            inside.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// Moves the calling thread into the host. It can't leave again.
    pub fn enter(&self) {
        let file = File::open(Path::new(PLACE).join(&self.namespace)).unwrap();
        move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
    }

    /// Connects to a port of this host from the host itself.
    pub fn connect(&self, port: u16) -> io::Result<Client> {
        self.run(|| Client::connect(self.address(), port))
    }
}

/// A command that runs `program` with `hosts` as `/etc/hosts`. If the same folder has a `resolv.conf` or an
/// `nsswitch.conf`, they replace those in `/etc`.
pub fn with_hosts(hosts: &Path, program: &Path) -> Command {
    let script = r#"set -e; folder=$(dirname "$0"); mount --bind "$0" /etc/hosts
        for name in resolv.conf nsswitch.conf; do [ ! -e "$folder/$name" ] || mount --bind "$folder/$name" /etc/$name; done
        exec "$@""#;
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", script]);
    command.args([hosts, program]);
    command
}

/// Hosts that a bridge connects. Dropping this value removes everything, also after a panic.
#[derive(Debug)]
pub struct Network {
    switch: String,
    hosts: Vec<Host>,
    /// Packets from the first host to the second are dropped.
    cuts: Mutex<BTreeSet<(usize, usize)>>,
}

impl Network {
    /// Creates `count` hosts that reach each other by IPv4.
    pub fn new(count: usize) -> Self {
        Self::of(Family::V4, count)
    }

    /// As [`Network::new`], with addresses of `family`.
    pub fn of(family: Family, count: usize) -> Self {
        static LEFTOVERS: Once = Once::new();
        static SERIAL: AtomicUsize = AtomicUsize::new(0);
        require();
        LEFTOVERS.call_once(remove_leftovers);
        let serial = SERIAL.fetch_add(1, Ordering::Relaxed);
        let name = |part: &str| format!("{PREFIX}-{}-{serial}-{part}", std::process::id());
        let hosts = (1..=count).map(|number| Host {
            namespace: name(&format!("h{number}")),
            addresses: family.addresses(number),
        });
        let network = Self { switch: name("switch"), hosts: hosts.collect(), cuts: Mutex::default() };
        network.build();
        network
    }

    fn build(&self) {
        let switch = self.switch.as_str();
        ip(&["netns", "add", switch]);
        ip(&["-n", switch, "link", "add", "name", "bridge", "type", "bridge"]);
        ip(&["-n", switch, "link", "set", "bridge", "up"]);
        for (index, host) in self.hosts.iter().enumerate() {
            let (namespace, port) = (host.namespace.as_str(), format!("port{index}"));
            ip(&["netns", "add", namespace]);
            let pair = ["-n", switch, "link", "add", "name", &port, "type", "veth", "peer", "name", "eth0"];
            ip(&[&pair[..], &["netns", namespace]].concat());
            ip(&["-n", switch, "link", "set", &port, "master", "bridge", "up"]);
            ip(&["-n", namespace, "link", "set", "lo", "up"]);
            for address in &host.addresses {
                // Without duplicate address detection the address works at once.
                let (bits, more): (_, &[&str]) =
                    if address.contains(':') { (64, &["nodad"]) } else { (24, &[]) };
                let address = format!("{address}/{bits}");
                ip(&[&["-n", namespace, "addr", "add", &address, "dev", "eth0"], more].concat());
            }
            ip(&["-n", namespace, "link", "set", "eth0", "up"]);
            self.filter(index, &BTreeSet::new());
        }
    }

    /// The host with this index, from 0.
    pub fn host(&self, index: usize) -> &Host {
        &self.hosts[index]
    }

    pub(crate) fn namespaces(&self) -> impl Iterator<Item = &str> {
        self.hosts.iter().map(|host| host.namespace.as_str()).chain([self.switch.as_str()])
    }

    pub fn len(&self) -> usize {
        self.hosts.len()
    }

    /// The index of the host with this address.
    pub fn index_of(&self, address: &str) -> usize {
        self.hosts.iter().position(|host| host.address() == address).expect("a host with that address")
    }

    /// Drops all packets from the hosts `from` to the hosts `to`.
    pub fn cut_one_way(&self, from: &[usize], to: &[usize]) {
        self.change(|cuts| cuts.extend(pairs(from, to)));
    }

    /// Drops all packets between the two sides, in both directions.
    pub fn cut(&self, one: &[usize], other: &[usize]) {
        self.change(|cuts| {
            cuts.extend(pairs(one, other));
            cuts.extend(pairs(other, one));
        });
    }

    /// Separates the hosts `side` from all others.
    pub fn split_off(&self, side: &[usize]) {
        let rest: Vec<usize> = (0..self.hosts.len()).filter(|index| !side.contains(index)).collect();
        self.cut(side, &rest);
    }

    /// Separates the hosts `side` from all others, and ends all other partitions in the same step.
    pub fn split_off_only(&self, side: &[usize]) {
        let rest: Vec<usize> = (0..self.hosts.len()).filter(|index| !side.contains(index)).collect();
        self.change(|cuts| *cuts = pairs(side, &rest).into_iter().chain(pairs(&rest, side)).collect());
    }

    /// Ends all network partitions.
    pub fn heal(&self) {
        self.change(BTreeSet::clear);
    }

    /// Lets the packets from the hosts `from` to the hosts `to` pass again.
    pub fn heal_one_way(&self, from: &[usize], to: &[usize]) {
        self.change(|cuts| {
            cuts.retain(|(sender, receiver)| !(from.contains(sender) && to.contains(receiver)));
        });
    }

    /// The filters change one after the other. Those of the most isolated hosts come last, so that such a host never
    /// receives packets that it can't answer yet.
    fn change(&self, change: impl FnOnce(&mut BTreeSet<(usize, usize)>)) {
        let mut cuts = self.cuts.lock().unwrap();
        let before = cuts.clone();
        change(&mut cuts);
        let mut order: Vec<usize> = (0..self.hosts.len()).collect();
        order.sort_by_key(|index| before.iter().filter(|(_, to)| to == index).count());
        for index in order {
            let to_it = |cuts: &BTreeSet<(usize, usize)>| -> BTreeSet<usize> {
                cuts.iter().filter(|(_, to)| *to == index).map(|(from, _)| *from).collect()
            };
            if to_it(&before) != to_it(&cuts) {
                self.filter(index, &to_it(&cuts));
            }
        }
    }

    /// Drops packets at the receiver's interface, so that the sender gets no error, as in a broken network.
    fn filter(&self, index: usize, from: &BTreeSet<usize>) {
        let rule = |address: &String| {
            let family = if address.contains(':') { "ip6" } else { "ip" };
            format!("iifname \"eth0\" {family} saddr {address} drop\n")
        };
        let rules: String = from.iter().flat_map(|&from| &self.hosts[from].addresses).map(rule).collect();
        // nft applies the text as one transaction, so there is no moment without rules.
        let text = format!(
            "table inet cut\ndelete table inet cut\ntable inet cut {{ chain input {{ \
             type filter hook input priority 0; policy accept;\n{rules}}}\n}}\n"
        );
        let host = &self.hosts[index];
        host.run(|| {
            let mut command = Command::new("nft");
            command.args(["-f", "-"]).stdin(Stdio::piped());
            let mut child = command.spawn().expect("nft (Debian's nftables)");
            child.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
            assert!(child.wait().unwrap().success(), "nft refused\n{text}");
        });
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for name in self.namespaces() {
            let _ = Command::new("ip").args(["netns", "del", name]).stderr(Stdio::null()).status();
        }
    }
}

fn pairs(from: &[usize], to: &[usize]) -> Vec<(usize, usize)> {
    from.iter().flat_map(|&a| to.iter().map(move |&b| (a, b))).filter(|(a, b)| a != b).collect()
}

#[track_caller]
fn ip(words: &[&str]) {
    let output = Command::new("ip").args(words).output().expect("ip (Debian's iproute2)");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "ip {}: {errors}", words.join(" "));
}

/// Panics with a clear message if the test doesn't run as root, or if `ip` or `nft` is missing.
fn require() {
    assert!(
        rustix::process::geteuid().is_root(),
        "these tests create network namespaces, which needs root: run them with 'make system'"
    );
    for (tool, package) in [("ip", "iproute2"), ("nft", "nftables")] {
        let found = Command::new(tool).arg("-V").stdout(Stdio::null()).stderr(Stdio::null()).status();
        assert!(found.is_ok(), "these tests need {tool}: install {package}");
    }
}

/// Removes the namespaces that a killed test process left behind, and kills the processes in them.
fn remove_leftovers() {
    let Ok(names) = fs::read_dir(PLACE) else { return };
    for name in names.filter_map(|entry| entry.ok()?.file_name().into_string().ok()) {
        let maker = name.strip_prefix(PREFIX).and_then(|rest| rest.split('-').nth(1));
        let Some(maker) = maker.and_then(|text| text.parse::<u32>().ok()) else { continue };
        if Path::new(&format!("/proc/{maker}")).exists() {
            continue;
        }
        let inside = || {
            let output = Command::new("ip").args(["netns", "pids", &name]).output().unwrap();
            let text = String::from_utf8_lossy(&output.stdout).into_owned();
            text.split_whitespace().filter_map(|pid| Pid::from_raw(pid.parse().ok()?)).collect::<Vec<_>>()
        };
        for pid in inside() {
            let _ = kill_process(pid, Signal::KILL);
        }
        eventually("all processes in the namespace have ended", || inside().is_empty());
        let _ = Command::new("ip").args(["netns", "del", &name]).stderr(Stdio::null()).status();
    }
}
