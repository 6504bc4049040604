//! Migration from genuine Sentinels: the fleet follows them, takes over, and hands back.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::{Arc, Mutex};
use std::thread;

use k8s_openapi::api::coordination::v1::Lease;
use kube::api::DeleteParams;
use tempfile::TempDir;

use crate::k8s::Member;
use crate::k8s::container::PORT;
use crate::k8s::member::FLEET;
use crate::k8s::world::{EPOCH, GROUP, GUARD, World};
use crate::support::sentinel::SentinelSpec;
use crate::support::{Program, Sentinel, poll};

/// The only commands that an observing fleet may send to data nodes.
const ALLOWED: [&str; 5] = ["ping", "info", "role", "subscribe", "client|setname"];

/// A Redis with three Pods, three Sentinels, and a fleet that only observes.
struct Migration {
    // The fields are dropped in this order.
    world: World,
    sentinels: Vec<Sentinel>,
    /// What the data nodes received: the client's address, and the command.
    received: Received,
    /// The hosts file, if the Sentinels use host names.
    hosts: Option<TempDir>,
}

type Received = Arc<Mutex<Vec<(String, String)>>>;

impl Migration {
    /// As with spotahome's operator: with addresses, and data nodes that start as replicas without a primary.
    fn with_boot_guard() -> Self {
        Self::new(|text| text, None)
    }

    /// As with Bitnami's chart: with addresses, and data nodes that start as primaries.
    fn without_boot_guard() -> Self {
        Self::new(|text| text.replace(GUARD, ""), None)
    }

    /// As [`Migration::without_boot_guard`], with host names everywhere.
    fn named() -> Self {
        let hosts = TempDir::with_prefix("vedette-hosts").unwrap();
        let file = hosts.path().join("hosts");
        fs::write(&file, "").unwrap();
        let command = format!("command: [with-hosts, {}]\n          args: [", file.display());
        Self::new(|text| text.replace(GUARD, "").replace("args: [", &command), Some(hosts))
    }

    fn new(change: impl FnOnce(String) -> String, hosts: Option<TempDir>) -> Self {
        let world = World::build(0, 3, change, &["vedette observe yes"]);
        let first = "redis-0".to_owned();
        poll("all data nodes answer", || {
            let roles: Vec<_> =
                (0..3).map(|number| world.role(&format!("redis-{number}"))).filter_map(Result::ok).collect();
            if roles.len() == 3 { Ok(()) } else { Err(roles) }
        });
        let mut migration = Self { world, sentinels: Vec::new(), received: Received::default(), hosts };
        if let Some(hosts) = &migration.hosts {
            let pods = migration.world.pods();
            let lines =
                pods.iter().map(|(pod, _, address)| format!("{address} {}\n", migration.known_as(pod)));
            fs::write(hosts.path().join("hosts"), lines.collect::<String>()).unwrap();
            for (pod, ..) in &pods {
                let mut client = migration.world.kubelet.connect(pod).unwrap();
                client.call(&["CONFIG", "SET", "replica-announce-ip", &migration.known_as(pod)]);
            }
        }
        let address = migration.known_as(&first);
        migration.world.kubelet.connect(&first).unwrap().call(&["REPLICAOF", "NO", "ONE"]);
        for other in ["redis-1", "redis-2"] {
            let mut client = migration.world.kubelet.connect(other).unwrap();
            client.call(&["REPLICAOF", &address, &PORT.to_string()]);
        }
        migration.start_sentinels(&address);
        migration.wait_for_sentinels();
        for (pod, ..) in migration.world.pods() {
            migration.monitor(&pod);
        }
        migration.world.members.iter_mut().for_each(Member::launch);
        migration
    }

    /// The address or host name of a Pod for Sentinels and data nodes.
    fn known_as(&self, pod: &str) -> String {
        match &self.hosts {
            Some(_) => format!("{pod}.redis-headless.default.svc.cluster.local"),
            None => self.world.kubelet.address(pod).unwrap(),
        }
    }

    /// Starts new Sentinels, which know only the primary.
    fn start_sentinels(&mut self, primary: &str) {
        self.sentinels = (0..3)
            .map(|number| {
                let place = self.world.network.host(World::OTHERS + number);
                let program = match &self.hosts {
                    Some(hosts) => Program::genuine().with_hosts(&hosts.path().join("hosts")),
                    None => Program::genuine(),
                };
                let names = if self.hosts.is_some() { "yes" } else { "no" };
                let lines = [
                    format!("sentinel resolve-hostnames {names}"),
                    format!("sentinel announce-hostnames {names}"),
                    format!("sentinel monitor {GROUP} {primary} {PORT} 2"),
                    format!("sentinel down-after-milliseconds {GROUP} 3000"),
                    format!("sentinel failover-timeout {GROUP} 10000"),
                ];
                Sentinel::start(&SentinelSpec {
                    program,
                    host: place.address().to_owned(),
                    place: Some(place.clone()),
                    lines: lines.into(),
                    ..SentinelSpec::default()
                })
            })
            .collect();
    }

    #[track_caller]
    fn wait_for_sentinels(&self) {
        poll("the Sentinels know each other and the replicas", || {
            let known: Vec<_> = self
                .sentinels
                .iter()
                .map(|sentinel| {
                    let master = sentinel.master(GROUP);
                    [master["num-other-sentinels"].clone(), master["num-slaves"].clone()]
                })
                .collect();
            if known.iter().all(|known| *known == ["2", "2"]) { Ok(()) } else { Err(known) }
        });
    }

    /// Records all commands that a data node receives, until it ends.
    fn monitor(&self, pod: &str) {
        let mut client = self.world.kubelet.connect(pod).unwrap();
        assert_eq!(client.call(&["MONITOR"]).text(), "OK");
        let received = Arc::clone(&self.received);
        thread::spawn(move || {
            // 1700000000.123456 [0 10.77.0.2:40000] "client" "setname" "x"
            while let Ok(line) = client.read() {
                let line = line.text();
                let Some((from, rest)) = line.split_once("] ") else { continue };
                let from = from.rsplit(' ').next().unwrap_or_default();
                let from = from.rsplit_once(':').map_or("", |(address, _)| address);
                let words: Vec<String> =
                    rest.split(' ').map(|word| word.trim_matches('"').to_ascii_lowercase()).collect();
                let command = match words.as_slice() {
                    [command, sub, ..] if command == "client" => format!("{command}|{sub}"),
                    _ => words[0].clone(),
                };
                received.lock().unwrap().push((from.to_owned(), command));
            }
        });
    }

    /// The commands that the fleet has sent to data nodes so far.
    fn commands_of_fleet(&self) -> BTreeSet<String> {
        let members: Vec<&str> = self.world.members.iter().map(Member::address).collect();
        let received = self.received.lock().unwrap();
        let sent = received.iter().filter(|(from, _)| members.contains(&from.as_str()));
        sent.map(|(_, command)| command.clone()).collect()
    }

    /// The Pod of the primary that all Sentinels name, and its config epoch.
    fn by_sentinels(&self) -> Result<(String, u64), String> {
        let named: BTreeSet<_> = self
            .sentinels
            .iter()
            .map(|sentinel| {
                let master = sentinel.master(GROUP);
                (master["ip"].clone(), master["config-epoch"].clone())
            })
            .collect();
        let mut named = named.into_iter();
        let (Some((ip, epoch)), None) = (named.next(), named.next()) else {
            return Err("the Sentinels don't agree".to_owned());
        };
        let mut pods = self.world.pods().into_iter().map(|(pod, ..)| pod);
        let pod = pods
            .find(|pod| self.known_as(pod) == ip)
            .ok_or_else(|| format!("no Pod has the address {ip}"))?;
        Ok((pod, epoch.parse().unwrap()))
    }

    /// Succeeds if Service, members and Sentinels agree on a primary and there is no group Lease. Returns the
    /// primary's Pod and the Sentinels' epoch.
    fn followed_primary(&self) -> Result<(String, u64), String> {
        let (pod, epoch) = self.by_sentinels()?;
        let address = self.world.kubelet.address(&pod);
        let routed = self.world.primary();
        if routed.as_ref() != Some(&pod) {
            return Err(format!("the Service selects {routed:?}, not {pod}"));
        }
        for member in self.world.running() {
            let named = member.primary(GROUP);
            if named != address {
                return Err(format!("{} names {named:?}, not {address:?}", member.name()));
            }
        }
        if self.world.group_lease().is_some() {
            return Err("there is a group Lease".to_owned());
        }
        Ok((pod, epoch))
    }

    /// As [`Migration::followed_primary`], but waits for another primary than `pod`.
    #[track_caller]
    fn wait_for_other_followed_primary(&self, pod: &str) -> (String, u64) {
        poll(&format!("all agree with the Sentinels on another primary than {pod}"), || {
            match self.followed_primary() {
                Ok((primary, _)) if primary == pod => Err(format!("it is {pod}")),
                other => other,
            }
        })
    }

    /// Makes the Sentinels fail over from this primary, perhaps more than once, and
    /// waits until it is a replica.
    #[track_caller]
    fn fail_over_by_sentinels(&self, pod: &str) -> (String, u64) {
        self.world.kubelet.kill_and_hold(pod);
        self.wait_for_other_followed_primary(pod);
        self.world.kubelet.release(pod);
        let after = poll("all agree on another primary", || {
            let (primary, epoch) = self.followed_primary()?;
            let wanted = format!("slave of {} connected", self.known_as(&primary));
            let roles = self.world.pods().into_iter().filter(|(other, ..)| *other != primary);
            let roles: Vec<String> = roles.filter_map(|(other, ..)| self.world.role(&other).ok()).collect();
            if primary != pod && roles == [wanted.clone(), wanted] {
                Ok((primary, epoch))
            } else {
                Err(format!("the primary is {primary}, the other roles are {roles:?}"))
            }
        });
        let end = format!(" {} {PORT}", self.world.kubelet.address(&after.0).unwrap());
        for member in self.world.running() {
            poll("the member logs the switch", || match member.lines("+switch-master").pop() {
                Some(line) if line.ends_with(&end) => Ok(()),
                other => Err(format!("{}: {other:?}, not{end}", member.name())),
            });
        }
        after
    }

    /// Changes `vedette observe` of one member after the other.
    fn roll(&mut self, observe: &str) {
        (0..self.world.members.len()).for_each(|member| self.change(member, observe));
    }

    fn change(&mut self, member: usize, observe: &str) {
        let member = &mut self.world.members[member];
        assert!(member.terminate().success());
        member.configure("vedette observe", observe);
        member.start();
    }

    fn history(&self, pod: &str) -> String {
        let info = self.world.kubelet.connect(pod).unwrap().call(&["INFO", "replication"]).text();
        info.lines().find_map(|line| line.strip_prefix("master_replid:")).unwrap().to_owned()
    }

    fn lease_epoch(&self) -> u64 {
        let annotations = self.world.group_lease().unwrap().metadata.annotations.unwrap();
        let primary: BTreeMap<String, serde_json::Value> =
            serde_json::from_str(&annotations["vedette.dev/primary"]).unwrap();
        primary["epoch"].as_u64().unwrap()
    }
}

impl Migration {
    /// Checks that the fleet follows the Sentinels' first primary and, after a failover, the next one.
    /// Returns the new primary and its epoch.
    #[track_caller]
    fn check_following(&self) -> (String, u64) {
        let (first, epoch) = poll("the fleet follows the Sentinels", || self.followed_primary());
        assert_eq!((first.as_str(), epoch), ("redis-0", 0));
        assert!(self.world.service().metadata.annotations.unwrap().contains_key(EPOCH));
        let (second, epoch) = self.fail_over_by_sentinels(&first);
        let routed = self.world.epoch();
        assert_eq!(routed, epoch, "the Service has the Sentinels' epoch");
        self.check_only_reads();
        (second, epoch)
    }

    #[track_caller]
    fn check_only_reads(&self) {
        let sent = self.commands_of_fleet();
        assert!(sent.iter().all(|command| ALLOWED.contains(&command.as_str())), "{sent:?}");
        assert!(sent.contains("ping") && sent.contains("subscribe"), "{sent:?}");
    }

    /// Ends the Sentinels and lets the fleet act. The primary must stay the same.
    #[track_caller]
    fn take_over(&mut self, primary: &str, followed: u64) {
        let history = self.history(primary);
        let switches = self.world.switches();
        // This is too early: the fleet does nothing while a Sentinel runs.
        self.change(0, "no");
        self.world.event("SentinelsListen");
        let recorded = self.world.group_lease().unwrap().metadata.annotations.unwrap();
        assert!(!recorded.contains_key("vedette.dev/primary"), "{recorded:?}");
        self.sentinels.iter_mut().for_each(Sentinel::terminate);
        self.roll("no");
        assert_eq!(self.world.wait_for_primary(), primary, "the primary must stay the same");
        assert_eq!(self.history(primary), history, "the primary's replication id must not change");
        self.world.wait_for_switches(&switches, 0);
        let epoch = self.lease_epoch();
        assert!(epoch > followed, "{epoch} after {followed}");
        assert_eq!(self.world.epoch(), epoch);
    }
}

#[test]
fn a_fleet_follows_sentinels_takes_over_and_goes_back() {
    let mut migration = Migration::without_boot_guard();
    let writer = migration.world.service_writer();
    let (second, epoch) = migration.check_following();
    writer.wait_for_writes();
    migration.take_over(&second, epoch);
    writer.wait_for_writes();
    migration.world.kubelet.kill_and_hold(&second);
    poll("the fleet fails over", || migration.world.selects_another_than(&second));
    migration.world.kubelet.release(&second);
    let third = migration.world.wait_for_other_primary(&second);
    writer.wait_for_writes();

    // Migrate back to Sentinels.
    migration.roll("yes");
    let ahead = migration.world.epoch();
    migration.world.delete::<Lease>(&format!("{FLEET}-group-{GROUP}"), DeleteParams::default());
    migration.start_sentinels(&migration.known_as(&third));
    migration.wait_for_sentinels();
    let (same, theirs) = poll("the fleet follows the Sentinels", || migration.followed_primary());
    assert_eq!((same, theirs), (third.clone(), 0));
    assert_eq!(migration.world.epoch(), ahead, "the epoch must not decrease");
    let (_, theirs) = migration.fail_over_by_sentinels(&third);
    assert!(migration.world.epoch() > ahead && theirs < ahead, "{} {theirs}", migration.world.epoch());
    writer.wait_for_writes();
}

#[test]
fn a_fleet_takes_over_from_sentinels_that_use_host_names() {
    let mut migration = Migration::named();
    let (second, epoch) = migration.check_following();
    migration.take_over(&second, epoch);
}

#[test]
fn the_fleet_follows_sentinels_that_were_configured_again() {
    let migration = Migration::with_boot_guard();
    let (first, _) = poll("the fleet follows the Sentinels", || migration.followed_primary());
    let (second, epoch) = migration.fail_over_by_sentinels(&first);
    // spotahome's operator promotes another data node itself, and configures the Sentinels again
    // with that primary and epoch 0.
    for sentinel in &migration.sentinels {
        assert_eq!(sentinel.connect().unwrap().call(&["SENTINEL", "REMOVE", GROUP]).text(), "OK");
    }
    let third = if second == "redis-2" { "redis-1" } else { "redis-2" };
    let address = migration.world.kubelet.address(third).unwrap();
    migration.world.kubelet.connect(third).unwrap().call(&["REPLICAOF", "NO", "ONE"]);
    for (pod, ..) in migration.world.pods().into_iter().filter(|(pod, ..)| pod != third) {
        migration.world.kubelet.connect(&pod).unwrap().call(&["REPLICAOF", &address, &PORT.to_string()]);
    }
    for sentinel in &migration.sentinels {
        let mut client = sentinel.connect().unwrap();
        let port = PORT.to_string();
        assert_eq!(client.call(&["SENTINEL", "MONITOR", GROUP, &address, &port, "2"]).text(), "OK");
        assert_eq!(client.call(&["SENTINEL", "SET", GROUP, "down-after-milliseconds", "3000"]).text(), "OK");
    }
    let (now, theirs) = migration.wait_for_other_followed_primary(&second);
    assert_eq!((now.as_str(), theirs), (third, 0));
    assert!(migration.world.epoch() > epoch, "{} after {epoch}", migration.world.epoch());
    migration.check_only_reads();
}
