//! Asks all nodes of a Redis Cluster, beginning with one. It only reads.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use tokio::task::JoinSet;

use super::report::value;
use super::view;
use crate::dns;
use crate::link::client::{Client, Error, within};
use crate::link::login::{Address, Login};
use crate::protocol::cluster::{Node, Nodes, ports_to_try};
use crate::protocol::info::Info;
use crate::types::explanation::{WriteObstacle, WriteState};
use crate::types::text::with_port;

/// Most connections at a time, and most addresses in one round.
const AT_ONCE: usize = 64;
const MOST_ADDRESSES: usize = 2048;
/// The nodes that the first one lists, then what these list, each at up to two ports, and then the host names of those
/// that are still missing.
const ROUNDS: usize = 5;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

pub fn shown((host, port): &Address) -> String {
    with_port(host, port)
}

/// What one node says about another. Smaller than a [`Node`], because each node lists all others.
#[derive(Clone, Debug, Default)]
pub struct Listing {
    pub address: Address,
    pub slots: String,
    pub is_unreachable: bool,
    pub has_failed: bool,
}

/// What a node says.
#[derive(Clone, Debug, Default)]
pub struct Answer {
    /// Where it has answered.
    pub address: Address,
    /// It says `cluster_state:ok`.
    pub serves: bool,
    /// Why it would refuse writes as a primary.
    pub obstacle: Option<WriteObstacle>,
    pub keys: u64,
    pub is_linked: bool,
    /// Replicas: where they replicate from.
    pub source: Option<Address>,
    /// By node id.
    pub listings: BTreeMap<String, Listing>,
}

#[derive(Debug, Default)]
pub struct Survey {
    /// By id: a node's own description, or else that of the first node that lists it.
    pub nodes: BTreeMap<String, Node>,
    /// By id.
    pub answers: BTreeMap<String, Answer>,
    /// The id of the node at each address that was tried, or the error.
    pub replies: BTreeMap<Address, Result<String, String>>,
    /// The port at which the first node has answered.
    entry_port: u16,
}

impl Survey {
    /// Fails only if the first node can't be asked. `limit` is the timeout for each request.
    pub async fn take(login: &Login, first: &Address, limit: Duration) -> Result<Self, Error> {
        let mut survey = Self { entry_port: first.1, ..Self::default() };
        let (nodes, answer) = ask(login.client_within(first, limit), first).await?;
        survey.add(nodes, answer);
        for round in 1..=ROUNDS {
            let mut addresses = if round < ROUNDS { survey.listed() } else { survey.resolved().await };
            addresses.retain(|address| !address.0.is_empty() && !survey.replies.contains_key(address));
            let asked = addresses.into_iter().take(MOST_ADDRESSES).map(|address| {
                let client = login.client_within(&address, limit);
                async move { (ask(client, &address).await, address) }
            });
            run_all(asked, |(answer, address)| {
                let id = answer.map_err(|error| error.to_string()).map(|(nodes, answer)| {
                    let id = nodes.myself().map(|node| node.id.clone()).unwrap_or_default();
                    // Any other node belongs to another cluster.
                    if survey.nodes.contains_key(&id) {
                        survey.add(nodes, answer);
                    }
                    id
                });
                survey.replies.insert(address, id);
            })
            .await;
        }
        Ok(survey)
    }

    fn add(&mut self, nodes: Nodes, answer: Answer) {
        for node in nodes.0.into_iter().filter(|node| !node.is_handshake) {
            if node.is_myself {
                self.replies.insert(answer.address.clone(), Ok(node.id.clone()));
                self.answers.insert(node.id.clone(), answer.clone());
                self.nodes.insert(node.id.clone(), node);
            } else {
                self.nodes.entry(node.id.clone()).or_insert(node);
            }
        }
    }

    /// For each listing, the next address to try, unless the node has answered at an earlier one.
    fn listed(&self) -> BTreeSet<Address> {
        let listings = self.answers.values().flat_map(|answer| &answer.listings);
        let next = |(id, listing): (&String, &Listing)| {
            let mut open = self.to_try(&listing.address).take_while(|address| !self.is_at(id, address));
            open.find(|address| !self.replies.contains_key(address))
        };
        listings.filter_map(next).collect()
    }

    fn to_try(&self, (ip, port): &Address) -> impl Iterator<Item = Address> + use<> {
        let ip = ip.clone();
        ports_to_try(*port, self.entry_port).map(move |port| (ip.clone(), port))
    }

    fn is_at(&self, id: &str, address: &Address) -> bool {
        matches!(self.replies.get(address), Some(Ok(found)) if found == id)
    }

    /// Where the node has answered at the IP address that is listed for it.
    fn proven(&self, node: &Node) -> Option<Address> {
        self.to_try(&(node.ip.clone(), node.port)).find(|address| self.is_at(&node.id, address))
    }

    /// The addresses that DNS gives for the nodes that have not answered.
    async fn resolved(&self) -> BTreeSet<Address> {
        let missing = self.nodes.values().filter(|node| !self.answers.contains_key(&node.id));
        let names = missing.filter_map(|node| Some((node.hostname.clone()?, node.port)));
        let lookups = names.map(|(name, port)| async move {
            let lookup = async { Ok(dns::lookup(&name, port).await?) };
            within(LOOKUP_TIMEOUT, lookup).await.unwrap_or_default()
        });
        let mut found = Vec::new();
        run_all(lookups, |addresses| found.extend(addresses)).await;
        found
            .into_iter()
            .flat_map(|address| self.to_try(&(address.ip().to_string(), address.port())))
            .collect()
    }

    /// Where the node has answered, or else where it is listed.
    pub fn address(&self, node: &Node) -> Address {
        let answered = || self.answers.get(&node.id).map(|answer| answer.address.clone());
        self.proven(node).or_else(answered).unwrap_or_else(|| (node.ip.clone(), node.port))
    }

    /// How messages name a node.
    pub fn label(&self, node: &Node) -> String {
        let address = self.address(node);
        if address.0.is_empty() { format!("node {}", node.id) } else { shown(&address) }
    }

    /// Why a node has not answered.
    pub fn silence(&self, node: &Node) -> String {
        match self.replies.get(&(node.ip.clone(), node.port)) {
            Some(Ok(id)) => format!("the node {id} answers at its address"),
            Some(Err(error)) => error.clone(),
            None => "its address is unknown".to_owned(),
        }
    }

    /// Whether the node doesn't answer, and the cluster has marked it as failed.
    pub fn has_failed(&self, node: &Node) -> bool {
        let mut listings = self.answers.values().filter_map(|answer| answer.listings.get(&node.id));
        !self.answers.contains_key(&node.id) && listings.any(|listing| listing.has_failed)
    }

    pub fn replicas<'a>(&'a self, primary: &'a Node) -> impl Iterator<Item = &'a Node> {
        self.nodes.values().filter(|node| node.primary.as_ref() == Some(&primary.id))
    }

    /// The primaries with slots.
    pub fn owners(&self) -> impl Iterator<Item = &Node> {
        self.nodes.values().filter(|node| !node.slots.is_empty())
    }

    /// The IP address of a node that has answered there.
    pub fn proven_ip(&self, node: &Node) -> Option<IpAddr> {
        self.proven(node)?.0.parse().ok()
    }
}

/// Runs [`AT_ONCE`] jobs at a time, and passes on each result when it is there.
async fn run_all<T: Send + 'static>(
    mut jobs: impl Iterator<Item = impl Future<Output = T> + Send + 'static>,
    mut take: impl FnMut(T),
) {
    let mut running = JoinSet::new();
    loop {
        for job in jobs.by_ref().take(AT_ONCE - running.len()) {
            running.spawn(job);
        }
        let Some(ended) = running.join_next().await else { return };
        ended.into_iter().for_each(&mut take);
    }
}

async fn ask(mut client: Client, address: &Address) -> Result<(Nodes, Answer), Error> {
    let (_, nodes) = view(&mut client).await?;
    let state = client.ask(&["CLUSTER", "INFO"]).await?;
    let info = client.ask(&["INFO"]).await?;
    let info = info.text().and_then(Info::parse).unwrap_or_default();
    let listing = |node: &Node| Listing {
        address: (node.ip.clone(), node.port),
        slots: node.slots.to_string(),
        is_unreachable: node.is_suspected || node.has_failed || node.has_no_address || !node.is_connected,
        has_failed: node.has_failed,
    };
    let known = nodes.0.iter().filter(|node| !node.is_handshake);
    let answer = Answer {
        address: address.clone(),
        serves: value(&state, "cluster_state") == Some("ok"),
        obstacle: WriteState::of(&info).obstacle(None),
        keys: info.keys,
        is_linked: info.link_up,
        source: info.primary.map(|(host, port)| (host.to_owned(), port)),
        listings: known.map(|node| (node.id.clone(), listing(node))).collect(),
    };
    Ok((nodes, answer))
}
