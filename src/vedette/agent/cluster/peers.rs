//! Finds the other nodes. DNS and running nodes suggest addresses, and both may be out of date. Only the id that a
//! server reports proves which node is at an address.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use tokio::time::timeout;

use super::{text, view};
use crate::dns;
use crate::link::Login;
use crate::link::client::{Client, Error};
use crate::protocol::cluster::{Node, Nodes};

/// Timeout for a name, for a connection, and for a reply. An old address often answers nothing.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Most look-ups or connections at a time.
const AT_ONCE: usize = 128;
/// How many running nodes are asked for the addresses that they know.
const VIEWS: usize = 3;

/// A client of another node, with the login and the TLS settings of `own`.
pub(super) fn client_at(own: &Client, address: SocketAddr) -> Client {
    Login::of(own).client_within(&(address.ip().to_string(), address.port()), TIMEOUT)
}

pub(super) struct Peers {
    /// A client of the own server.
    pub(super) client: Client,
    pub(super) hostname: String,
    /// The own address, with the port that other nodes use.
    pub(super) address: SocketAddr,
    /// The own line of `nodes.conf`.
    pub(super) own: Node,
    pub(super) others: Vec<Node>,
}

/// The result of one search for all nodes.
#[derive(Default)]
pub(super) struct Survey {
    /// By node id: the address that DNS gives.
    pub(super) resolved: BTreeMap<String, SocketAddr>,
    /// Whether any name was resolved. If not, DNS may be down.
    pub(super) has_dns: bool,
    /// The id that the server at each address reports.
    pub(super) replies: BTreeMap<SocketAddr, Result<String, Error>>,
    /// What some of the running nodes know.
    pub(super) views: Vec<Nodes>,
}

impl Survey {
    /// Where the node with this id answers.
    pub(super) fn address_of(&self, id: &str) -> Option<SocketAddr> {
        let mut replies = self.replies.iter();
        replies.find(|(_, reply)| reply.as_ref().is_ok_and(|found| found == id)).map(|(address, _)| *address)
    }
}

impl Peers {
    /// The name of a node in DNS. A host name in another domain is one for clients outside.
    pub(super) fn name_of<'a>(&self, node: &'a Node) -> Option<&'a str> {
        let domain = |name: &str| name.split_once('.').map(|(_, domain)| domain.to_owned());
        let hostname = node.hostname.as_deref().filter(|name| domain(name) == domain(&self.hostname));
        node.nodename.as_deref().or(hostname)
    }

    /// The headless Service, if the own name is `POD.SERVICE.NAMESPACE.svc`. It resolves to all Pods, and a name server
    /// caches it apart from their names. It also leads to nodes whose names are unknown.
    fn service(&self) -> Option<&str> {
        let (_, service) = self.hostname.split_once('.')?;
        (service.split('.').nth(2) == Some("svc")).then_some(service)
    }

    /// A node that had the same port as this one, or whose port is lost, has the port that this one has now.
    fn at(&self, ip: IpAddr, node: &Node) -> SocketAddr {
        SocketAddr::new(
            ip,
            if [0, self.own.port].contains(&node.port) { self.address.port() } else { node.port },
        )
    }

    /// The address that DNS gives for the node, or else the one that it had.
    pub(super) fn likely_address(&self, node: &Node, survey: &Survey) -> Option<SocketAddr> {
        survey.resolved.get(&node.id).copied().or_else(|| Some(self.at(node.ip.parse().ok()?, node)))
    }

    /// Whether the node's server seems not to run: its port is closed, or its name is gone.
    pub(super) fn is_absent(&self, node: &Node, survey: &Survey) -> bool {
        let has_no_name =
            survey.has_dns && self.name_of(node).is_some() && !survey.resolved.contains_key(&node.id);
        match self.likely_address(node, survey).and_then(|address| survey.replies.get(&address)) {
            Some(Err(Error::Silent(error))) => has_no_name || error.kind() == ErrorKind::ConnectionRefused,
            Some(Err(Error::Refused(..))) => false,
            Some(Ok(id)) => has_no_name && *id != node.id,
            None => has_no_name,
        }
    }

    /// The time between two surveys. It grows with the cluster, because each node asks all others.
    pub(super) fn interval(&self, least: Duration) -> Duration {
        least + least / 50 * u32::try_from(self.others.len()).unwrap_or(u32::MAX)
    }

    pub(super) async fn survey(&self) -> Survey {
        let names = self.others.iter().filter_map(|node| self.name_of(node)).chain(self.service());
        let lookups = stream::iter(names).map(|name| async move { (name, self.resolve(name).await) });
        let ips: BTreeMap<&str, Vec<IpAddr>> = lookups.buffer_unordered(AT_ONCE).collect().await;
        let mut survey = Survey { has_dns: ips.values().any(|ips| !ips.is_empty()), ..Survey::default() };
        for node in &self.others {
            let ip = self.name_of(node).and_then(|name| ips.get(name)?.first());
            survey.resolved.extend(ip.map(|ip| (node.id.clone(), self.at(*ip, node))));
        }
        let pods = self.service().and_then(|name| ips.get(name)).into_iter().flatten();
        let likely = self.others.iter().filter_map(|node| self.likely_address(node, &survey));
        let addresses = likely.chain(pods.map(|ip| self.at(*ip, &self.own))).collect();
        self.identify(addresses, &mut survey).await;

        let running = self.others.iter().filter_map(|node| survey.address_of(&node.id)).take(VIEWS);
        for address in running.collect::<Vec<_>>() {
            if let Ok((own, nodes)) = view(&mut client_at(&self.client, address)).await
                && survey.address_of(&own.id) == Some(address)
            {
                survey.views.push(nodes);
            }
        }
        let missing = self.others.iter().filter(|node| survey.address_of(&node.id).is_none());
        // The port in a reply may be one for clients outside.
        let known = missing.flat_map(|node| {
            survey.views.iter().filter_map(|view| Some(self.at(view.get(&node.id)?.ip.parse().ok()?, node)))
        });
        let addresses = known.collect();
        self.identify(addresses, &mut survey).await;
        survey
    }

    /// The addresses of the own family.
    async fn resolve(&self, name: &str) -> Vec<IpAddr> {
        let found = timeout(2 * TIMEOUT, dns::lookup(name, 0)).await.ok().and_then(Result::ok);
        let ips = found.into_iter().flatten().map(|address| address.ip());
        ips.filter(|ip| ip.is_ipv4() == self.address.is_ipv4()).collect()
    }

    async fn identify(&self, mut addresses: BTreeSet<SocketAddr>, survey: &mut Survey) {
        addresses.retain(|address| *address != self.address && !survey.replies.contains_key(address));
        let ask = |address| async move {
            (address, text(&mut client_at(&self.client, address), &["CLUSTER", "MYID"]).await)
        };
        survey
            .replies
            .extend(stream::iter(addresses).map(ask).buffer_unordered(AT_ONCE).collect::<Vec<_>>().await);
    }

    /// Whether most nodes have answered, are in DNS, or have no name to wait for.
    pub(super) fn are_most_found(&self, survey: &Survey) -> bool {
        let is_found = |node: &&Node| {
            self.name_of(node).is_none()
                || survey.resolved.contains_key(&node.id)
                || survey.address_of(&node.id).is_some()
        };
        (self.others.iter().filter(is_found).count() + 1) * 2 > self.others.len() + 1
    }

    /// The addresses for `nodes.conf`, by node id.
    pub(super) fn addresses(&self, survey: &Survey) -> BTreeMap<String, Option<IpAddr>> {
        let has_moved = self.own.ip.parse() != Ok(self.address.ip());
        let choose = |node: &Node| {
            let unproven = self.likely_address(node, survey).filter(|address| {
                let reply = survey.replies.get(address);
                let is_taken = *address == self.address || matches!(reply, Some(Ok(_)));
                // Another Pod may start at an old address. A replica would copy its data, because it checks no id.
                // Valkey would mark the node as failed, and keep the mark for twice the node timeout.
                let is_primary = self.own.primary.as_ref() == Some(&node.id);
                let may_have_moved = has_moved
                    && survey.resolved.contains_key(&node.id)
                    && matches!(reply, Some(Err(Error::Silent(_))));
                let is_old = node.ip.parse() == Ok(address.ip()) && (is_primary || may_have_moved);
                !is_taken && !is_old
            });
            (node.id.clone(), survey.address_of(&node.id).or(unproven).map(|address| address.ip()))
        };
        self.others.iter().map(choose).chain([(self.own.id.clone(), Some(self.address.ip()))]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(host: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, host], 6379))
    }

    fn node(id: &str, host: u8) -> Node {
        Node { id: id.to_owned(), ip: at(host).ip().to_string(), port: 6379, ..Node::default() }
    }

    fn peers(others: Vec<Node>) -> Peers {
        let own = Node { primary: Some("primary".to_owned()), ..node("own", 1) };
        Peers {
            client: Client::new("", 0, TIMEOUT),
            hostname: "a.pods.ns.svc".to_owned(),
            address: at(9),
            own,
            others,
        }
    }

    #[test]
    fn an_id_counts_more_than_dns_and_an_address_that_may_mislead_is_removed() {
        let ids = ["swapped", "taken", "at-own", "moved", "silent", "primary"];
        let peers = peers(ids.iter().zip([2, 3, 9, 4, 5, 6]).map(|(id, host)| node(id, host)).collect());
        let mut survey = Survey::default();
        survey.resolved.extend([("swapped".to_owned(), at(2)), ("moved".to_owned(), at(14))]);
        survey.replies.insert(at(3), Ok("swapped".to_owned()));
        let addresses = peers.addresses(&survey);
        let expected = [Some(3), None, None, Some(14), Some(5), None];
        assert_eq!(ids.map(|id| addresses[id]), expected.map(|host| host.map(|host| at(host).ip())));
        assert_eq!(addresses["own"], Some(at(9).ip()));
    }

    #[test]
    fn a_name_for_clients_outside_is_not_resolved() {
        let mut peers = peers(Vec::new());
        let named = |hostname: &str, nodename: Option<&str>| Node {
            hostname: Some(hostname.to_owned()),
            nodename: nodename.map(str::to_owned),
            ..Node::default()
        };
        assert_eq!(peers.name_of(&named("b.pods.ns.svc", None)), Some("b.pods.ns.svc"));
        assert_eq!(peers.name_of(&named("b.example.com", None)), None);
        assert_eq!(peers.name_of(&named("b.example.com", Some("b.pods.ns.svc"))), Some("b.pods.ns.svc"));
        assert_eq!(peers.service(), Some("pods.ns.svc"));
        peers.hostname = "a.example.com".to_owned();
        assert_eq!(peers.service(), None);
    }
}
