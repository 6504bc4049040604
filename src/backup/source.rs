//! Gets a snapshot from the best node of a group, and leaves a node as soon as it would be harmed.

use std::cell::Cell;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use jiff::Timestamp;
use tokio::time::{Instant, sleep, timeout};

use super::fleet::{Address, Login, Nodes, examine, explain};
use super::format::Server;
use super::import::Import;
use super::node::{Node, Unfit};
use super::pipe::{Reader, Sender, pipe};
use super::traces::seen_from_here;
use super::{Error, Progress, Screen, Work};
use crate::link::client::{self, Client, Refusal};
use crate::link::snapshot::Snapshot;
use crate::types::explanation::span;

/// The longest time without progress, of the server or of the store. The server's fork waits meanwhile.
const STALL: Duration = Duration::from_secs(30);
/// How often the server's INFO is read during a transfer.
const WATCH_PERIOD: Duration = Duration::from_millis(100);
/// How long a replica may take to receive what its primary had at the start.
const CATCH_UP: Duration = Duration::from_secs(5);
/// The wait for a primary that the user hasn't named, and that a firewall may hide.
const ASK_PRIMARY: Duration = Duration::from_secs(2);
/// By default a primary sends PING to its replicas after so many seconds.
const PING_SECONDS: u64 = 10;
/// The pause before each attempt. Together they outlast a failover.
pub(super) const ATTEMPTS: [Duration; 3] = [Duration::ZERO, Duration::from_secs(2), Duration::from_secs(8)];

const BEHIND: Unfit = Unfit::ForNow("is behind its primary");

/// Where a snapshot may come from.
#[derive(Clone)]
pub struct Source {
    pub nodes: Nodes,
    pub login: Login,
    pub only_replicas: bool,
    /// Limit for all attempts together.
    pub timeout: Duration,
    /// `None`: by replication.
    pub import: Option<Import>,
}

/// Where and when a snapshot was begun.
pub(super) struct Origin {
    pub(super) server: Server,
    pub(super) time: Timestamp,
    pub(super) replication_id: String,
    pub(super) offset: u64,
}

/// Why there is no snapshot from a node.
enum Miss {
    /// Another node may work, and later this one.
    ForNow(Error),
    /// Only another node may work.
    ForGood(Error),
    /// No other node helps.
    Fatal(Error),
}

impl Source {
    /// Passes the RDB file of a node to `consume`. If the node fails, that future is dropped, and another one begins.
    pub(super) async fn receive<T>(
        &self,
        screen: &Screen,
        consume: impl AsyncFn(Origin, Reader) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let received = match &self.import {
            Some(import) => timeout(self.timeout, Box::pin(import.receive(self, screen, &consume))).await,
            None => timeout(self.timeout, self.attempts(&**screen, &consume)).await,
        };
        received.map_err(|_| self.late())?
    }

    pub(super) fn late(&self) -> Error {
        let limit = span(u64::try_from(self.timeout.as_millis()).unwrap_or(u64::MAX));
        Error::Timeout(format!("the snapshot wasn't complete after {limit}; --timeout allows more"))
    }

    async fn attempts<T>(
        &self,
        progress: &dyn Progress,
        consume: &impl AsyncFn(Origin, Reader) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let (mut failed, mut errors): (BTreeSet<String>, Vec<Error>) = Default::default();
        for pause in ATTEMPTS {
            sleep(pause).await;
            let (mut fit, mut misses) = self.examine(!failed.is_empty()).await?;
            fit.sort_by_key(|(_, node)| (node.is_primary(), failed.contains(&node.address)));
            for (client, node) in fit {
                if node.is_primary() {
                    misses
                        .iter()
                        .for_each(|miss| progress.note(&format!("Using the primary: {}", miss.error())));
                }
                warn_if_silent(&node, progress);
                let miss = match transfer(client, &node, progress, consume).await {
                    Ok(result) => return Ok(result),
                    Err(Miss::Fatal(error)) => return Err(error),
                    Err(miss) => miss,
                };
                failed.insert(node.address);
                // The node may have forked. One fork for each attempt is enough.
                let has_begun = matches!(miss, Miss::ForNow(_));
                misses.push(miss);
                if has_begun {
                    break;
                }
            }
            errors = misses.iter().map(|miss| miss.error().clone()).collect();
            let Some(passing) = misses.iter().rfind(|miss| matches!(miss, Miss::ForNow(_))) else { break };
            if pause != ATTEMPTS[ATTEMPTS.len() - 1] {
                progress.note(&format!("Trying again: {}", passing.error()));
            }
        }
        Err(untaken(&errors))
    }

    /// The nodes that could send a snapshot now, in the order in which they are tried. Fails if there is none.
    pub(super) async fn candidates(&self) -> Result<Vec<(Client, Node)>, Error> {
        let (mut fit, misses) = self.examine(false).await?;
        fit.sort_by_key(|(_, node)| node.is_primary());
        if fit.is_empty() {
            return Err(untaken(&Vec::from_iter(misses.iter().map(|miss| miss.error().clone()))));
        }
        Ok(fit)
    }

    /// The nodes that can send a snapshot, those with the newest data first; and why the others can't.
    /// `has_answered`: a node has done so in an earlier attempt.
    async fn examine(&self, has_answered: bool) -> Result<(Vec<(Client, Node)>, Vec<Miss>), Error> {
        let primary = self.nodes.primary().await?;
        let addresses: BTreeSet<Address> =
            self.nodes.replicas().await?.into_iter().chain([primary.clone()]).collect();
        let mut answers = join_all(addresses.iter().map(|address| examine(&self.login, address))).await;
        let named = addresses.iter().zip(&answers).find(|(address, _)| **address == primary);
        let named = named.and_then(|(_, answer)| answer.as_ref().ok()).map(|(_, node)| node.clone());
        let named = self.primary_of(named.as_ref()).await.or(named);
        // The replicas of a shard have had their time.
        if let Some(named) = named.as_ref().filter(|_| !matches!(self.nodes, Nodes::Shard { .. })) {
            let replicas = answers.iter_mut().flatten().filter(|(_, node)| !node.is_primary());
            let judge = |node: &Node| self.judge(node, &primary, Some(named));
            let _ = timeout(CATCH_UP, catch_up(replicas, judge)).await;
        }
        let (mut fit, mut misses) = (Vec::new(), Vec::new());
        for answer in answers {
            match answer.map(|(client, node)| (self.judge(&node, &primary, named.as_ref()), client, node)) {
                Ok((None, client, node)) => fit.push((client, node)),
                Ok((Some(unfit), _, node)) => misses.push(Miss::unfit(&node, &unfit)),
                // A failover may be under way.
                Err(error)
                    if (has_answered || addresses.len() > 1)
                        && matches!(error.1, client::Error::Silent(_)) =>
                {
                    misses.push(Miss::ForNow(error.into()));
                }
                Err(error) => misses.push(Miss::ForGood(error.into())),
            }
        }
        fit.sort_by_cached_key(|(_, node)| Reverse(node.details().offset));
        Ok((fit, misses))
    }

    /// Why a node that is read key by key may not have the data of its group. A replica gets time to catch up.
    pub(super) async fn lacks_data(
        &self,
        node: &mut (Client, Node),
        progress: &dyn Progress,
    ) -> Option<Unfit> {
        let least = self.primary_of(Some(&node.1)).await.and_then(|primary| primary.details().offset);
        let judge =
            |node: &Node| node.lacks_data().or_else(|| (node.details().offset < least).then_some(BEHIND));
        let _ = timeout(CATCH_UP, catch_up(std::iter::once(&mut *node), judge)).await;
        warn_if_silent(&node.1, progress);
        judge(&node.1)
    }

    /// The INFO of the server that a replica in `--node` follows, if this login reaches it.
    async fn primary_of(&self, named: Option<&Node>) -> Option<Node> {
        let Nodes::One((dialed, _)) = &self.nodes else { return None };
        let info = named?.parsed();
        let (host, port) = info.primary.filter(|_| info.link_up)?;
        let address = (seen_from_here(host, dialed).to_owned(), port);
        let (_, primary) = timeout(ASK_PRIMARY, examine(&self.login, &address)).await.ok()?.ok()?;
        // Behind a port mapping, the address may be another server's.
        (primary.parsed().replication_id == info.replication_id).then_some(primary)
    }

    /// `named` is the INFO of the daemon's primary, if that answers.
    fn judge(&self, node: &Node, (host, port): &Address, named: Option<&Node>) -> Option<Unfit> {
        let follows_address = || node.parsed().primary == Some((host.as_str(), *port));
        let id = |node: &Node| node.parsed().replication_id.to_owned();
        let least = if let Nodes::Shard { offset, .. } = self.nodes { Some(offset) } else { None };
        if node.is_in_cluster() && least.is_none() {
            Some(Unfit::ForGood("belongs to a Redis Cluster, and has only a part of the keys"))
        } else if let Some(unfit) = node.unfit() {
            Some(unfit)
        } else if node.is_primary() && named.is_none_or(|named| named.address != node.address) {
            Some(Unfit::ForNow("is a primary, but not the group's"))
        } else if !named.map_or_else(follows_address, |named| id(named) == id(node)) {
            Some(Unfit::ForNow("doesn't follow the group's primary"))
        } else if !node.is_primary() && node.details().offset < least.or_else(|| named?.details().offset) {
            Some(BEHIND)
        } else {
            (node.is_primary() && self.only_replicas)
                .then_some(Unfit::ForGood("is the primary, and --only-replicas is given"))
        }
    }
}

impl Miss {
    fn unfit(node: &Node, unfit: &Unfit) -> Self {
        match unfit {
            Unfit::ForNow(why) => Self::ForNow(Error::Failed(format!("{} {why}", node.address))),
            Unfit::ForGood(why) => Self::ForGood(Error::Failed(format!("{} {why}", node.address))),
        }
    }

    fn broken(node: &Node, error: &std::io::Error) -> Self {
        Self::ForNow(Error::Failed(format!("the transfer from {} broke off: {error}", node.address)))
    }

    fn refused(node: &Node, error: client::Error) -> Self {
        let kind = match &error {
            client::Error::Silent(error) => return Self::broken(node, error),
            client::Error::Refused(kind, _) => *kind,
        };
        let refusal = explain(&node.address, "to send a snapshot", &error);
        if kind == Refusal::MissingRight {
            Self::ForGood(
                refusal
                    .map(|text| text + " (the user needs +psync +replconf +info +ping, or else use --scan)"),
            )
        } else if kind == Refusal::UnknownCommand {
            Self::ForGood(refusal.map(|text| {
                text + " (PSYNC and REPLCONF are renamed, or the provider has turned them off: use --scan)"
            }))
        } else {
            Self::ForNow(refusal.map(|text| text + " (if it never sends one, use --scan)"))
        }
    }

    const fn error(&self) -> &Error {
        let (Self::ForNow(error) | Self::ForGood(error) | Self::Fatal(error)) = self;
        error
    }
}

/// One error for the causes of all nodes.
fn untaken(errors: &[Error]) -> Error {
    let causes: Vec<String> = errors.iter().map(Error::to_string).collect();
    let text = format!("no snapshot was taken: {}", causes.join("; "));
    if matches!(errors.last(), Some(Error::Timeout(_))) {
        return Error::Timeout(text);
    }
    let is_silence = errors.iter().all(|error| matches!(error, Error::NoAnswer(_)));
    if is_silence { Error::NoAnswer(text) } else { Error::Failed(text) }
}

fn warn_if_silent(node: &Node, progress: &dyn Progress) {
    if let Some(seconds) = node.parsed().silent_seconds.filter(|seconds| *seconds > PING_SECONDS) {
        progress.note(&format!(
            "{} has received nothing from its primary for {seconds} s, so it may be behind.",
            node.address
        ));
    }
}

/// Renews the INFO of replicas until one is fit, or none is behind. A link counts as up for a minute after its last byte.
async fn catch_up(
    replicas: impl Iterator<Item = &mut (Client, Node)>,
    judge: impl Fn(&Node) -> Option<Unfit>,
) {
    let mut replicas: Vec<_> = replicas.collect();
    while replicas.iter().all(|(_, node)| judge(node).is_some()) {
        replicas.retain(|(_, node)| judge(node) == Some(BEHIND));
        if replicas.is_empty() {
            return;
        }
        sleep(WATCH_PERIOD).await;
        for (client, node) in &mut replicas {
            if let Ok(reply) = client.ask(&["INFO"]).await {
                *node = Node::new(&node.address, &reply);
            }
        }
    }
}

/// One attempt with one node.
async fn transfer<T>(
    mut client: Client,
    node: &Node,
    progress: &dyn Progress,
    consume: &impl AsyncFn(Origin, Reader) -> Result<T, Error>,
) -> Result<T, Miss> {
    progress.begin(&format!("Waiting for {} to begin", node.address), Work::Wait);
    let wire = client.wire(STALL).await.map_err(|error| Miss::refused(node, error))?;
    let waited = Cell::new(Duration::ZERO);
    let request = async {
        let (valkey_version, info) = (node.details().valkey_version, node.parsed());
        // A replica shows the number too, and may be promoted during the transfer.
        if info.good_replicas.is_some() {
            Snapshot::request_uncounted(wire, valkey_version, info.version).await
        } else {
            Snapshot::request(wire, valkey_version).await
        }
    };
    let snapshot = tokio::select! {
        begun = request => begun.map_err(|error| Miss::refused(node, error))?,
        miss = watch(&mut client, node, &waited) => return Err(miss),
    };
    let time = super::now();
    let reply = client.ask(&["INFO"]).await.map_err(|error| Miss::refused(node, error))?;
    let present = Node::new(&node.address, &reply);
    // The node was chosen for the data that it had seconds ago. It may have become a replica of something else since.
    if node.parsed().replication_id != snapshot.replication_id && !(node.is_primary() && present.is_primary())
    {
        return Err(Miss::unfit(node, &Unfit::ForNow("has changed its role or its primary")));
    }
    let (replication_id, offset) = (snapshot.replication_id.clone(), snapshot.offset);
    let (sender, reader) = pipe();
    let receiving = async {
        tokio::select! {
            biased;
            result = pump(snapshot, node, &sender, &waited) => result,
            miss = watch(&mut client, node, &waited) => Err(miss),
        }
    };
    let origin = Origin { server: present.server(), time, replication_id, offset };
    let consuming = async { consume(origin, reader).await.map_err(Miss::Fatal) };
    tokio::try_join!(receiving, consuming).map(|((), result)| result)
}

/// Passes the snapshot on, and closes the connection. `waited` sums the time that the consumer has held the server up.
async fn pump(
    mut snapshot: Snapshot,
    node: &Node,
    sender: &Sender,
    waited: &Cell<Duration>,
) -> Result<(), Miss> {
    loop {
        let piece = snapshot.next().await.map_err(|error| Miss::broken(node, &error))?;
        let (is_end, start) = (piece.is_none(), Instant::now());
        let stalled = || {
            format!(
                "the store has taken less than 5 MiB in {} s, so {} was let go",
                STALL.as_secs(),
                node.address
            )
        };
        let sent = timeout(STALL, sender.send(Ok(piece)))
            .await
            .map_err(|_| Miss::ForNow(Error::Timeout(stalled())))?;
        waited.set(waited.get() + start.elapsed());
        // A consumer that has ended has an error of its own.
        if is_end || sent.is_err() {
            return Ok(());
        }
    }
}

/// Ends when the node must be left.
async fn watch(client: &mut Client, node: &Node, waited: &Cell<Duration>) -> Miss {
    loop {
        sleep(WATCH_PERIOD).await;
        // If the node is gone, the transfer fails by itself.
        let Ok(reply) = client.ask(&["INFO"]).await else { continue };
        let present = Node::new(&node.address, &reply);
        if let Some(why) = present.is_needed() {
            return Miss::unfit(node, &Unfit::ForNow(why));
        }
        if let Some(harm) = present.suffers().filter(|_| waited.get() > STALL) {
            return Miss::Fatal(Error::Timeout(format!("the store is too slow: {} {harm}", node.address)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::node;

    #[test]
    fn only_nodes_with_the_data_of_the_primary_are_fit() {
        let at = ("p".to_owned(), 1);
        let nodes = Nodes::One(at.clone());
        let mut source =
            Source { nodes, login: Login::default(), only_replicas: false, timeout: STALL, import: None };
        let primary = node("p", "role:master master_replid:a");
        let replica =
            |more: &str| node("r", &format!("role:slave master_link_status:up master_replid:a {more}"));
        assert_eq!(source.judge(&primary, &at, Some(&primary)), None);
        assert_eq!(source.judge(&replica(""), &at, Some(&primary)), None);
        assert_eq!(source.judge(&replica("master_host:p master_port:1"), &at, None), None);
        assert!(source.judge(&replica("master_host:p master_port:2"), &at, None).is_some());
        for other in
            ["master_replid:b", "master_link_status:down", "slave_read_only:0", "loading:1", "role:master"]
        {
            assert!(source.judge(&replica(other), &at, Some(&primary)).is_some(), "{other}");
        }
        assert!(source.judge(&replica("role:master"), &at, None).is_some());
        assert!(source.judge(&replica("cluster_enabled:1"), &at, Some(&primary)).is_some());
        let ahead = node("p", "role:master master_replid:a master_repl_offset:9");
        assert_eq!(source.judge(&replica("master_repl_offset:8"), &at, Some(&ahead)), Some(BEHIND));
        assert_eq!(source.judge(&replica("master_repl_offset:9"), &at, Some(&ahead)), None);
        source.nodes = Nodes::Shard { primary: at.clone(), replicas: Vec::new(), offset: 7 };
        assert_eq!(
            source.judge(&replica("cluster_enabled:1 master_repl_offset:7"), &at, Some(&primary)),
            None
        );
        assert!(
            source.judge(&replica("cluster_enabled:1 master_repl_offset:6"), &at, Some(&primary)).is_some()
        );
        source.only_replicas = true;
        assert!(source.judge(&primary, &at, Some(&primary)).is_some());
    }
}
