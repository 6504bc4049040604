//! Which nodes the group has, or each shard of the cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use crate::Error;
use crate::fleet::{Address, Fleet, Login, Nodes, examine};
use crate::layout::{Layout, Unsettled};

/// How long another daemon or node stands in for the one that the user has named.
const STAND_IN_FOR: Duration = Duration::from_secs(30);

/// The nodes of one stream.
#[derive(Clone, Debug)]
pub(super) struct Roster {
    pub(super) primary: Address,
    pub(super) replicas: Vec<Address>,
    /// The user has named this one server, which may be a replica.
    pub(super) is_alone: bool,
    /// `None` outside a cluster.
    pub(super) slots: Option<String>,
    /// When it was asked for. In a cluster, no slot has moved up to then.
    pub(super) at: Instant,
}

pub(super) enum Outcome {
    /// The shards are those of the last time, if there was one.
    Same(Vec<Roster>),
    /// Slots move, or have moved. The streams no longer fit any snapshot.
    Moved,
    Unknown(Error),
}

/// Asks a daemon or a node, and another one if that is gone.
pub(super) struct Finder<'a> {
    given: &'a Nodes,
    login: &'a Login,
    stand_in: Option<(Address, Instant)>,
    others: BTreeSet<Address>,
    is_cluster: bool,
    layout: Option<Layout>,
}

impl<'a> Finder<'a> {
    pub(super) const fn new(given: &'a Nodes, login: &'a Login) -> Self {
        Self { given, login, stand_in: None, others: BTreeSet::new(), is_cluster: false, layout: None }
    }

    /// The daemon or node that the next request goes to.
    pub(super) fn nodes(&self) -> Nodes {
        match (self.given, self.stand_in.clone()) {
            (Nodes::OfGroup(fleet, group), Some((at, _))) => {
                Nodes::OfGroup(Fleet { at, ..fleet.clone() }, group.clone())
            }
            (Nodes::One(_), Some((at, _))) => Nodes::One(at),
            (given, _) => given.clone(),
        }
    }

    pub(super) async fn find(&mut self) -> Outcome {
        self.stand_in.take_if(|(_, since)| since.elapsed() > STAND_IN_FOR);
        let outcome = self.ask(Instant::now()).await.unwrap_or_else(Outcome::Unknown);
        if matches!(outcome, Outcome::Unknown(_)) {
            let last = self.stand_in.take().map(|(last, _)| last);
            let next = self.others.iter().find(|other| Some(*other) > last.as_ref());
            self.stand_in = next.map(|next| (next.clone(), Instant::now()));
        }
        outcome
    }

    async fn ask(&mut self, at: Instant) -> Result<Outcome, Error> {
        let nodes = self.nodes();
        let (primary, replicas) = (nodes.primary().await?, nodes.replicas().await?);
        match &nodes {
            Nodes::OfGroup(fleet, group) if self.stand_in.is_none() => {
                self.others = fleet.others(group).await?.into_iter().collect();
            }
            Nodes::One(entry) if self.is_cluster || examine(self.login, entry).await?.1.is_in_cluster() => {
                self.is_cluster = true;
                return self.ask_cluster(entry, at).await;
            }
            Nodes::OfGroup(..) | Nodes::One(_) | Nodes::Shard { .. } => {}
        }
        let is_alone = matches!(nodes, Nodes::One(_));
        Ok(Outcome::Same(vec![Roster { primary, replicas, is_alone, slots: None, at }]))
    }

    async fn ask_cluster(&mut self, entry: &Address, at: Instant) -> Result<Outcome, Error> {
        let read = Layout::read(self.login, entry).await;
        let (layout, earlier) = match (read, &self.layout) {
            (Ok(layout), earlier) => (layout, earlier),
            (Err(Unsettled::Moving(_)), _) => {
                self.layout = None;
                return Ok(Outcome::Moved);
            }
            (Err(other), _) => return Err(other.into()),
        };
        if let Some(earlier) = earlier {
            // The address may belong to another cluster by now.
            if self.stand_in.is_some() && !layout.shares_a_primary(earlier) {
                return Err(Error::Failed(format!(
                    "{} may belong to another cluster",
                    super::survey::name(entry)
                )));
            }
            if !layout.continues(earlier) {
                self.layout = None;
                return Ok(Outcome::Moved);
            }
        }
        let owners = &self.layout.insert(layout).0;
        self.others =
            owners.iter().flat_map(|owner| owner.replicas.iter().chain([&owner.address])).cloned().collect();
        let rosters = owners.iter().map(|owner| Roster {
            primary: owner.address.clone(),
            replicas: owner.replicas.clone(),
            is_alone: false,
            slots: Some(owner.slots.to_string()),
            at,
        });
        Ok(Outcome::Same(rosters.collect()))
    }
}
