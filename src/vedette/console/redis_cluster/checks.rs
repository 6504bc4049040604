//! What is wrong in a Redis Cluster, from the replies of its nodes.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::link::cluster::survey::{Survey, shown};
use crate::link::login::Address;
use crate::protocol::cluster::{Node, Slots};
use crate::types::explanation::{Finding, Severity, WriteObstacle, shell_word};

/// Most items of a list in a sentence.
const LISTED: usize = 4;

/// Each slot is in one of the first four sets.
#[derive(Debug)]
pub(super) struct Coverage {
    /// A primary that has the slot answers, and says `cluster_state:ok`.
    pub(super) served: Slots,
    /// Its primary says `cluster_state:fail`, or is marked as failed.
    pub(super) down: Slots,
    /// Its primary doesn't answer this command.
    pub(super) unknown: Slots,
    pub(super) uncovered: Slots,
    /// The served slots whose primary refuses writes.
    pub(super) read_only: Slots,
}

impl Coverage {
    pub(super) fn of(survey: &Survey) -> Self {
        let slots = |test: &dyn Fn(&Node) -> bool| {
            survey
                .owners()
                .filter(|node| test(node))
                .fold(Slots::default(), |all, node| all.union(&node.slots))
        };
        let served = slots(&|node| survey.answers.get(&node.id).is_some_and(|answer| answer.serves));
        let down = slots(&|node| survey.answers.contains_key(&node.id) || survey.has_failed(node))
            .difference(&served);
        let covered = slots(&|_| true);
        let unknown = covered.difference(&served).difference(&down);
        let read_only = slots(&|node| obstacle(survey, node).is_some());
        Self { served, down, unknown, uncovered: Slots::all().difference(&covered), read_only }
    }
}

fn obstacle(survey: &Survey, primary: &Node) -> Option<WriteObstacle> {
    survey.answers.get(&primary.id).filter(|answer| answer.serves)?.obstacle
}

/// The first items, and how many more there are.
fn some(items: impl Iterator<Item = String>) -> String {
    let items: Vec<String> = items.collect();
    let more = items.len().saturating_sub(LISTED);
    let first = items[..items.len() - more].join(", ");
    if more == 0 { first } else { format!("{first} and {more} more") }
}

pub(super) fn ranges(slots: &Slots) -> String {
    some(slots.to_string().split(',').map(str::to_owned))
}

pub(super) struct Checks<'a> {
    survey: &'a Survey,
    /// The name of the cluster in findings.
    name: &'a str,
    /// redis-cli with the options for the login and TLS.
    cli: &'a str,
    findings: Vec<Finding>,
}

impl<'a> Checks<'a> {
    /// The worst finding comes first.
    pub(super) fn run(survey: &'a Survey, name: &'a str, cli: &'a str) -> Vec<Finding> {
        let mut checks = Self { survey, name, cli, findings: Vec::new() };
        checks.addresses();
        checks.coverage();
        checks.silent_nodes();
        checks.agreement();
        checks.open_slots();
        checks.voters();
        for primary in survey.owners() {
            checks.writes(primary);
            checks.replicas(primary);
        }
        checks.findings.sort_by_key(|finding| finding.severity);
        checks.findings
    }

    fn add(
        &mut self,
        (check, severity): (&str, Severity),
        title: &str,
        why: String,
        remedy: &str,
        command: String,
    ) {
        let (group, check, title, remedy) =
            (self.name.to_owned(), check.to_owned(), title.to_owned(), remedy.to_owned());
        self.findings.push(Finding {
            group,
            check,
            severity,
            title,
            why,
            remedy,
            command,
            short: String::new(),
        });
    }

    fn command_at(&self, (host, port): &Address, words: &str) -> String {
        format!("{} -h {} -p {port} {words}", self.cli, shell_word(host))
    }

    fn fix(&self) -> String {
        format!("{} --cluster fix {}", self.cli, shell_word(self.name))
    }

    fn coverage(&mut self) {
        let (survey, coverage) = (self.survey, Coverage::of(self.survey));
        if !coverage.uncovered.is_empty() {
            let why = format!("No node claims the slots {}.", ranges(&coverage.uncovered));
            let remedy =
                "If a node had these slots, start it again or restore its backup. Otherwise assign them.";
            self.add(("coverage", Severity::Fails), "Slots have no primary", why, remedy, self.fix());
        }
        for primary in survey
            .owners()
            .filter(|node| survey.has_failed(node) && !node.slots.intersection(&coverage.down).is_empty())
        {
            let why = format!(
                "The cluster has marked {} as failed. It has the slots {}.",
                survey.label(primary),
                ranges(&primary.slots)
            );
            let remedy = "Start it again. If it is lost, send its replica with the highest offset CLUSTER FAILOVER FORCE, \
                          or TAKEOVER if most primaries are lost.";
            self.add(("primary", Severity::Fails), "A primary is down", why, remedy, String::new());
        }
        let refusing =
            survey.owners().filter(|node| survey.answers.get(&node.id).is_some_and(|answer| !answer.serves));
        let refusing = some(refusing.map(|node| survey.label(node)));
        if !refusing.is_empty() {
            let why = format!("cluster_state is fail on {refusing}.");
            let remedy = "A primary serves when it reaches most primaries, and with cluster-require-full-coverage only \
                          when all slots have one. Bring back the missing nodes. After a start, wait some seconds.";
            self.add(("state", Severity::Fails), "Primaries refuse all keys", why, remedy, String::new());
        }
    }

    fn writes(&mut self, primary: &Node) {
        let (cause, remedy) = match obstacle(self.survey, primary) {
            Some(WriteObstacle::Memory { .. }) => {
                ("has reached its maxmemory", "Delete keys, or give it more memory.")
            }
            Some(WriteObstacle::Replicas { .. }) => {
                ("has fewer replicas than min-replicas-to-write", "Bring back its replicas.")
            }
            Some(WriteObstacle::Disk) => {
                ("can't write its append-only file", "Free space on its disk, and read its log.")
            }
            None => return,
        };
        let why = format!("{} {cause}.", self.survey.label(primary));
        self.add(("writes", Severity::Fails), "A primary refuses writes", why, remedy, String::new());
    }

    fn silent_nodes(&mut self) {
        let survey = self.survey;
        let unknown = Coverage::of(survey).unknown;
        for node in survey.nodes.values().filter(|node| !survey.answers.contains_key(&node.id)) {
            let severity =
                if node.slots.intersection(&unknown).is_empty() { Severity::Advice } else { Severity::Fails };
            let why =
                format!("{} does not answer this command: {}.", survey.label(node), survey.silence(node));
            // Forgetting a primary would leave its slots without an owner.
            let first = if node.slots.is_empty() {
                ""
            } else {
                "first let a replica take its slots: send that CLUSTER FAILOVER FORCE, or TAKEOVER if most primaries are \
                 gone. Then "
            };
            let remedy = format!(
                "Check that it runs, and that this host can reach it and log in. If it has a new address, send CLUSTER \
                 MEET with that address to another node. If it is gone for good, {first}send CLUSTER FORGET {} to all \
                 nodes within a minute.",
                node.id
            );
            self.add(("answer", severity), "The state of a node is unknown", why, &remedy, String::new());
        }
    }

    /// Nodes that answer at one address, and are listed at another.
    fn addresses(&mut self) {
        let survey = self.survey;
        for node in survey.nodes.values().filter(|node| survey.answers.contains_key(&node.id)) {
            let (ip, port) = survey.address(node);
            let outdated =
                survey.answers.iter().filter(|(id, _)| **id != node.id).filter_map(|(id, answer)| {
                    let listing = answer.listings.get(&node.id)?;
                    let is_old = match survey.replies.get(&listing.address) {
                        Some(Ok(found)) => *found != node.id,
                        // The nodes may reach an address that this host doesn't.
                        Some(Err(_)) => listing.is_unreachable,
                        None => listing.address.0.is_empty(),
                    };
                    is_old.then_some((survey.address(survey.nodes.get(id)?), &listing.address))
                });
            let outdated: Vec<_> = outdated.collect();
            if outdated.is_empty() {
                continue;
            }
            let old = |address: &Address| {
                if address.0.is_empty() { "no address".to_owned() } else { shown(address) }
            };
            let lists =
                some(outdated.iter().map(|(at, address)| format!("{} has {}", shown(at), old(address))));
            let why = format!("The node {} answers at {}, but {lists}.", node.id, survey.label(node));
            let meet = format!("CLUSTER MEET {} {port} {}", shell_word(&ip), node.bus_port);
            // A forwarded port is no address for other hosts.
            let is_usable = |at: &Address| {
                ip.parse::<IpAddr>().is_ok_and(|ip| {
                    !ip.is_loopback() || at.0.parse().is_ok_and(|at: IpAddr| at.is_loopback())
                })
            };
            let commands: Vec<String> = outdated
                .iter()
                .filter(|(at, _)| is_usable(at))
                .map(|(at, _)| self.command_at(at, &meet))
                .collect();
            let remedy = "Send these nodes CLUSTER MEET with the IP address at which they reach it.";
            self.add(
                ("address", Severity::Fails),
                "Nodes have an old address",
                why,
                remedy,
                commands.join("\n"),
            );
        }
    }

    /// Compares each node's list with what the primaries say about themselves.
    fn agreement(&mut self) {
        let survey = self.survey;
        let answering =
            || survey.nodes.values().filter_map(|node| Some((node, survey.answers.get(&node.id)?)));
        for (node, _) in answering() {
            let own = node.slots.to_string();
            let differs = answering().filter(|(_, answer)| {
                answer.listings.get(&node.id).map_or("", |listing| &listing.slots) != own
            });
            let others = some(differs.map(|(other, _)| survey.label(other)));
            if !others.is_empty() {
                let claim = if own.is_empty() {
                    "no slots".to_owned()
                } else {
                    format!("the slots {}", ranges(&node.slots))
                };
                let why =
                    format!("{} says that it has {claim}. Its slots differ on {others}.", survey.label(node));
                let remedy = "After a failover or a move this ends within seconds. If it stays, check that the nodes \
                              reach each other's cluster bus port.";
                self.add(
                    (Finding::AGREEMENT, Severity::Fails),
                    "Nodes disagree about slots",
                    why,
                    remedy,
                    String::new(),
                );
            }
        }
    }

    fn open_slots(&mut self) {
        let survey = self.survey;
        let open = survey.nodes.values().flat_map(|node| {
            let sides = [("migrating", &node.migrating), ("importing", &node.importing)];
            sides.into_iter().filter(|(_, slots)| !slots.is_empty()).map(|(side, slots)| {
                format!("{} is {side} {}", survey.label(node), ranges(&slots.keys().copied().collect()))
            })
        });
        let open = some(open);
        if !open.is_empty() {
            let remedy =
                "This is normal while slots move. If nothing moves them any more, complete the move.";
            self.add(
                ("open-slots", Severity::Advice),
                "Slots are open",
                format!("{open}."),
                remedy,
                self.fix(),
            );
        }
    }

    fn voters(&mut self) {
        let count = self.survey.owners().count();
        if (1..3).contains(&count) {
            let why =
                format!("An election needs the votes of most primaries with slots. The cluster has {count}.");
            let remedy = "Spread the slots over at least three primaries.";
            self.add(("voters", Severity::Fails), "No replica could be elected", why, remedy, String::new());
        }
    }

    fn replicas(&mut self, primary: &Node) {
        let survey = self.survey;
        let (name, slots) = (survey.label(primary), ranges(&primary.slots));
        let replicas: Vec<&Node> = survey.replicas(primary).filter(|node| !survey.has_failed(node)).collect();
        if replicas.is_empty() {
            let why = format!("{name} has the slots {slots}, and no replica that runs.");
            let remedy = format!(
                "Start its replica again, or add a node and send it CLUSTER REPLICATE {}.",
                primary.id
            );
            self.add(("replica", Severity::Fails), "A shard has no replica", why, &remedy, String::new());
        }
        if !survey.answers.contains_key(&primary.id) {
            return;
        }
        let unlinked = replicas.iter().filter_map(|node| {
            Some((node, survey.answers.get(&node.id).filter(|answer| !answer.is_linked)?))
        });
        let severity =
            if unlinked.clone().count() == replicas.len() { Severity::Fails } else { Severity::Advice };
        for (replica, answer) in unlinked {
            let mut why = format!("The link of {} to its primary {name} is down.", survey.label(replica));
            let mut remedy = "Wait if it synchronizes. Otherwise its log says why it can't.";
            let mut command = String::new();
            let listed = answer.listings.get(&primary.id).map(|listing| &listing.address.0);
            if let Some(source) = answer.source.as_ref().filter(|source| listed != Some(&source.0)) {
                why = format!("{why} It replicates from the old address {}.", shown(source));
                remedy = "Name its primary again.";
                command =
                    self.command_at(&survey.address(replica), &format!("CLUSTER REPLICATE {}", primary.id));
            }
            self.add(("link", severity), "A replica is not in sync", why, remedy, command);
        }
        // Different addresses may be on one host, too. The nodes don't tell.
        let hosts: BTreeSet<_> = replicas.iter().map(|node| survey.proven_ip(node)).collect();
        if let Some(ip) = survey.proven_ip(primary).filter(|ip| hosts == BTreeSet::from([Some(*ip)])) {
            let why = format!("{name} and all its replicas have the address {ip}.");
            let remedy =
                "Unless this address leads to several hosts, give the primary a replica on another host.";
            self.add(("host", Severity::Advice), "A shard is on one host", why, remedy, String::new());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::link::cluster::survey::{Answer, Listing};

    /// Three shards of two nodes, each on its own host. Node `n` is at 10.0.0.n.
    fn healthy() -> Survey {
        let mut survey = Survey::default();
        for (index, slots) in ["0-99", "100-199", "200-16383", "", "", ""].into_iter().enumerate() {
            let (id, ip) = (index.to_string(), format!("10.0.0.{index}"));
            let primary = index.checked_sub(3).map(|primary| primary.to_string());
            let node = Node {
                id: id.clone(),
                ip,
                port: 1,
                slots: slots.parse().unwrap(),
                primary,
                ..Node::default()
            };
            survey.replies.insert((node.ip.clone(), 1), Ok(id.clone()));
            survey.nodes.insert(id, node);
        }
        let listing = |node: &Node| Listing {
            address: (node.ip.clone(), 1),
            slots: node.slots.to_string(),
            ..Listing::default()
        };
        for (id, node) in &survey.nodes {
            let listings = survey.nodes.iter().map(|(id, node)| (id.clone(), listing(node))).collect();
            let answer = Answer {
                address: (node.ip.clone(), 1),
                serves: true,
                is_linked: true,
                listings,
                ..Answer::default()
            };
            survey.answers.insert(id.clone(), answer);
        }
        survey
    }

    fn found(change: impl FnOnce(&mut Survey)) -> Vec<String> {
        let mut survey = healthy();
        change(&mut survey);
        let findings = Checks::run(&survey, "cluster", "redis-cli");
        assert!(findings.iter().all(|finding| !finding.remedy.is_empty()));
        findings
            .into_iter()
            .map(|finding| format!("{} {}", finding.check, finding.command).trim().to_owned())
            .collect()
    }

    fn listing<'a>(survey: &'a mut Survey, by: &str, of: &str) -> &'a mut Listing {
        survey.answers.get_mut(by).unwrap().listings.get_mut(of).unwrap()
    }

    #[test]
    fn each_fault_has_its_finding() {
        assert_eq!(found(|_| {}), [""; 0]);
        assert_eq!(found(|survey| listing(survey, "4", "0").slots = "0-98".to_owned()), ["agreement"]);
        assert_eq!(
            found(|survey| listing(survey, "4", "0").address.0.clear()),
            ["address redis-cli -h 10.0.0.4 -p 1 CLUSTER MEET 10.0.0.0 1 0"]
        );
        let keeps_old_source = |survey: &mut Survey| {
            let answer = survey.answers.get_mut("3").unwrap();
            (answer.is_linked, answer.source) = (false, Some(("10.9.9.9".to_owned(), 1)));
        };
        assert_eq!(found(keeps_old_source), ["link redis-cli -h 10.0.0.3 -p 1 CLUSTER REPLICATE 0"]);
        assert_eq!(found(|survey| survey.answers.get_mut("1").unwrap().serves = false), ["state"]);
    }

    #[test]
    fn only_a_full_primary_refuses_writes() {
        for (id, findings) in [("0", &["writes"][..]), ("3", &[])] {
            let fill = |survey: &mut Survey| {
                survey.answers.get_mut(id).unwrap().obstacle = Some(WriteObstacle::Memory { limit: 1 });
                assert_eq!(Coverage::of(survey).read_only, survey.nodes[id].slots);
            };
            assert_eq!(found(fill), findings);
        }
    }

    #[test]
    fn a_silent_node_is_down_only_if_the_cluster_says_so() {
        let silence = |id: &'static str, has_failed| {
            move |survey: &mut Survey| {
                survey.answers.remove(id);
                listing(survey, "1", id).has_failed = has_failed;
                survey.replies.insert((format!("10.0.0.{id}"), 1), Err("timed out".to_owned()));
            }
        };
        assert_eq!(found(silence("0", false)), ["answer"]);
        assert_eq!(found(silence("0", true)), ["primary", "answer"]);
        assert_eq!(found(silence("3", false)), ["answer"]);
        assert_eq!(found(silence("3", true)), ["replica", "answer"]);
    }
}
