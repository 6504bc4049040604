//! Which primary of a Redis Cluster has which slots, at a time when no slot moves.
//!
//! What a node says about others comes from gossip, and may be old. So each primary is asked about itself.

use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use tokio::time::{Instant, sleep};

use super::fleet::{Address, Login, MOST_MEMBERS, explain};
use super::node::Node;
use super::{Error, Progress, Work};
use crate::link::client::{self, Client, Refusal};
use crate::link::cluster::{Activity, Miss, Reached, addresses, view};
use crate::protocol::cluster::{self, Slots};
use crate::protocol::resp::Reply;
use crate::types::text::with_port;

/// The longest wait for a failover or a move of slots to end.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);
const POLL_PERIOD: Duration = Duration::from_millis(500);
const PARALLEL_REQUESTS: usize = 16;

/// The primaries that have slots, by their lowest slot. Together they have each slot once.
pub(super) struct Layout(pub(super) Vec<Owner>);

/// A primary, by its own replies.
pub(super) struct Owner {
    id: String,
    pub(super) address: Address,
    pub(super) slots: Slots,
    /// It rises when the node gains a slot, so it also reveals a slot that has moved away and back.
    epoch: u64,
    /// What its past atomic migrations have left. One that was cancelled changes nothing else.
    history: Vec<String>,
    pub(super) replicas: Vec<Address>,
    /// Its INFO, which is newer than `slots`.
    pub(super) node: Node,
    /// The replication offset in that INFO.
    pub(super) offset: u64,
}

/// Why there is no layout.
pub(super) enum Unsettled {
    /// The node doesn't reply, or is another one.
    Absent(Error),
    /// A slot is open, or a migration runs.
    Moving(Error),
    ForNow(Error),
    ForGood(Error),
}

impl From<Unsettled> for Error {
    fn from(unsettled: Unsettled) -> Self {
        let (Unsettled::Absent(error)
        | Unsettled::Moving(error)
        | Unsettled::ForNow(error)
        | Unsettled::ForGood(error)) = unsettled;
        error
    }
}

impl Layout {
    /// Reads the layout, and waits up to `patience` for it. `entry` is any node.
    pub(super) async fn wait(
        login: &Login,
        entry: &Address,
        patience: Duration,
        progress: &dyn Progress,
    ) -> Result<Self, Error> {
        let (start, mut is_noted) = (Instant::now(), false);
        loop {
            let error: Error = match Self::read(login, entry).await {
                Ok(layout) => return Ok(layout),
                Err(Unsettled::ForGood(error)) => return Err(error),
                Err(passing) => passing.into(),
            };
            if start.elapsed() >= patience {
                return Err(error.map(|why| format!("the cluster is not at rest: {why}")));
            }
            if !std::mem::replace(&mut is_noted, true) {
                progress.note(&format!("Waiting for the cluster: {error}"));
                progress.begin("Waiting for the cluster", Work::Wait);
            }
            sleep(POLL_PERIOD).await;
        }
    }

    pub(super) async fn read(login: &Login, entry: &Address) -> Result<Self, Unsettled> {
        let seen = view(&mut login.client(entry)).await;
        let (_, nodes) =
            seen.map_err(|error| failure(&with_port(&entry.0, entry.1), "CLUSTER NODES", &error))?;
        // A primary without slots may be importing its first.
        let primaries = nodes
            .0
            .iter()
            .filter(|one| one.is_primary && !(one.slots.is_empty() && (one.has_failed || one.is_handshake)));
        let ask = async |listed: &cluster::Node| match Owner::find(login, entry, listed).await {
            Err(Unsettled::Absent(_)) if listed.slots.is_empty() => Ok(None),
            owner => owner.map(Some),
        };
        let answers: Vec<_> = stream::iter(primaries).map(ask).buffered(PARALLEL_REQUESTS).collect().await;
        let mut owners = Vec::new();
        for answer in answers {
            owners.extend(answer?.filter(|owner| !owner.slots.is_empty()));
        }
        owners.sort_by_key(|owner| owner.slots.iter().next());
        check_coverage(owners.iter().map(|owner| &owner.slots))
            .map_err(|why| Unsettled::ForNow(Error::Failed(why)))?;
        Ok(Self(owners))
    }

    /// Whether no slot has moved since an earlier layout. A shard may have another primary.
    pub(super) fn continues(&self, earlier: &Self) -> bool {
        let is_same = |(now, then): (&Owner, &Owner)| {
            now.slots == then.slots
                && (now.id != then.id || (now.epoch, &now.history) == (then.epoch, &then.history))
        };
        self.0.len() == earlier.0.len() && self.0.iter().zip(&earlier.0).all(is_same)
    }

    /// Whether one of its primaries is a node of the other layout.
    pub(super) fn shares_a_primary(&self, other: &Self) -> bool {
        let is_known = |one: &Owner| {
            other.0.iter().any(|then| then.id == one.id || then.replicas.contains(&one.address))
        };
        self.0.iter().any(is_known)
    }

    /// Fails if a slot has moved since the layout was read, or may have.
    pub(super) async fn confirm(&self, login: &Login) -> Result<(), Error> {
        let checks = stream::iter(&self.0).map(|owner| owner.confirm(login));
        let results: Vec<_> = checks.buffered(PARALLEL_REQUESTS).collect().await;
        results.into_iter().collect()
    }
}

/// Finds the node with this id, or says what happened at each address.
async fn reach(login: &Login, id: &str, addresses: Vec<Address>) -> Result<Reached, Unsettled> {
    Reached::find(login, id, addresses).await.map_err(|misses| {
        let mut absences = Vec::new();
        for ((host, port), miss) in misses {
            let name = with_port(&host, port);
            let unsettled = match miss {
                Miss::Failed(error) => failure(&name, "CLUSTER NODES", &error),
                Miss::OtherNode => Unsettled::Absent(Error::Failed(format!("{name} is not the node {id}"))),
            };
            let Unsettled::Absent(error) = unsettled else { return unsettled };
            absences.push(error);
        }
        let all = absences.into_iter().reduce(|first, next| first.map(|why| format!("{why}, and {next}")));
        Unsettled::Absent(all.unwrap_or_else(|| Error::Failed(format!("node {id} has no address"))))
    })
}

impl Owner {
    async fn find(login: &Login, entry: &Address, listed: &cluster::Node) -> Result<Self, Unsettled> {
        let mut reached = reach(login, &listed.id, addresses(listed, entry)).await?;
        let owner = Self::read(&mut reached).await?;
        let is_as_listed = reached.at.1 == listed.port;
        let locate = async |replica: &cluster::Node| {
            let mut all = addresses(replica, entry);
            if all.len() > 1
                && let Ok(found) = Reached::find(login, &replica.id, all.clone()).await
            {
                return Some(found.at);
            }
            // It may answer later, and is probably listed as its primary is.
            if is_as_listed { all.into_iter().next() } else { all.pop() }
        };
        let replicas = reached.nodes.0.iter().filter(|one| one.primary.as_ref() == Some(&listed.id));
        let replicas = join_all(replicas.filter(|one| !one.has_failed).take(MOST_MEMBERS).map(locate)).await;
        Ok(Self { replicas: replicas.into_iter().flatten().collect(), ..owner })
    }

    /// Without the replicas.
    async fn read(Reached { at, client, own, .. }: &mut Reached) -> Result<Self, Unsettled> {
        let name = with_port(&at.0, at.1);
        let unsettled = |why: String| Unsettled::Moving(Error::Failed(why));
        if let Some(slot) = own.migrating.keys().chain(own.importing.keys()).next() {
            return Err(unsettled(format!("slot {slot} is open on {name}, so its keys may be on two nodes")));
        }
        let node = Node::new(&name, &ask(client, &name, &["INFO"]).await?);
        let state = ask(client, &name, &["CLUSTER", "INFO"]).await?;
        let activity = Activity::ask(client, &node.info, state.text().unwrap_or_default()).await;
        let Activity { is_running, history } = activity.map_err(|(request, error)| {
            let explained = explain(&name, &request, &error);
            if error.refusal() == Some(Refusal::MissingRight) {
                Unsettled::ForGood(explained)
            } else {
                Unsettled::Absent(explained)
            }
        })?;
        if is_running {
            return Err(unsettled(format!("a migration of slots runs on {name}")));
        }
        let no_offset = || Error::Failed(format!("{name} has no master_repl_offset in its INFO"));
        Ok(Self {
            offset: node.details().offset.ok_or_else(|| Unsettled::ForGood(no_offset()))?,
            id: own.id.clone(),
            address: at.clone(),
            slots: if own.is_primary { own.slots.clone() } else { Slots::default() },
            epoch: own.epoch,
            history,
            replicas: Vec::new(),
            node,
        })
    }

    /// As [`Layout::confirm`], for this node's slots.
    pub(super) async fn confirm(&self, login: &Login) -> Result<(), Error> {
        let now = Self::read(&mut reach(login, &self.id, vec![self.address.clone()]).await?).await?;
        let change = if now.slots != self.slots {
            "has other slots now"
        } else if (now.epoch, &now.history) != (self.epoch, &self.history) {
            "has taken part in a failover or a migration"
        } else {
            return Ok(());
        };
        Err(Error::Failed(format!("{} {change}", self.node.address)))
    }
}

/// Says what is wrong unless these sets have each slot exactly once.
pub(super) fn check_coverage<'a>(shards: impl Iterator<Item = &'a Slots>) -> Result<(), String> {
    let mut covered = Slots::default();
    for slots in shards {
        let twice = covered.intersection(slots);
        if !twice.is_empty() {
            return Err(format!("two shards have the slots {}", abridged(&twice.to_string())));
        }
        covered = covered.union(slots);
    }
    let missing = Slots::all().difference(&covered);
    if missing.is_empty() {
        Ok(())
    } else {
        Err(format!("no shard has the slots {}", abridged(&missing.to_string())))
    }
}

/// The first ranges of a list of slots.
pub(super) fn abridged(slots: &str) -> String {
    slots
        .match_indices(',')
        .nth(4)
        .map_or_else(|| slots.to_owned(), |(at, _)| format!("{},...", &slots[..at]))
}

async fn ask(client: &mut Client, name: &str, words: &[&str]) -> Result<Reply, Unsettled> {
    client.ask(words).await.map_err(|error| failure(name, &words.join(" "), &error))
}

fn failure(name: &str, request: &str, error: &client::Error) -> Unsettled {
    let explained = explain(name, request, error);
    if error.refusal() == Some(Refusal::MissingRight) {
        let rights = " (in a cluster the user also needs +cluster|nodes +cluster|info)";
        Unsettled::ForGood(explained.map(|text| text + rights))
    } else if error.refusal() == Some(Refusal::Unreadable) {
        Unsettled::ForGood(Error::Failed(format!("{name}: {error}")))
    } else {
        Unsettled::Absent(explained)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_slot_must_have_one_owner() {
        let checked = |shards: &[&str]| {
            check_coverage(Vec::from_iter(shards.iter().map(|text| text.parse().unwrap())).iter())
        };
        assert_eq!(checked(&["0-5,7-16383", "6"]), Ok(()));
        assert_eq!(checked(&["0-9", "9-16383"]).unwrap_err(), "two shards have the slots 9");
        assert_eq!(checked(&["1,3,5,7,9"]).unwrap_err(), "no shard has the slots 0,2,4,6,8,...");
        assert!(checked(&[]).is_err());
    }
}
