//! How the servers of a group are reached between its reconciles, without a request to the API server.

use std::collections::BTreeSet;

use super::live::{Inquiry, inquiries};
use crate::operator::insight::{SecretKey, password_place};
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::pods;
use crate::operator::plan::observed::set::{self, Set};
use crate::operator::render::{PUBLISHER_USER, publisher_password};
use crate::operator::types::RedisGroup;
use crate::protocol::cluster::SLOTS;

/// A running instance.
#[derive(Clone)]
pub(in crate::operator) struct Server {
    pub(in crate::operator) login: Inquiry,
    /// Whether the Service leads to it, or it has the slots of its shard.
    pub(in crate::operator) is_primary: bool,
    /// How many other instances of its StatefulSet may have data.
    pub(in crate::operator) other_copies: usize,
}

impl Server {
    /// The same server, for the user that writes the hashes of Pods.
    pub(in crate::operator) fn for_publisher(mut self) -> Self {
        self.login.user = Some(PUBLISHER_USER.to_owned());
        self.login.passwords =
            self.login.passwords.first().map(|own| publisher_password(own)).into_iter().collect();
        self
    }
}

/// The servers of a group, as the operator's user.
pub(in crate::operator) struct Contact {
    pub(in crate::operator) servers: Vec<Server>,
    /// Whether the primaries among them have all data.
    pub(in crate::operator) is_complete: bool,
    /// What a reader of the slow log must know.
    pub(in crate::operator) secret: Option<SecretKey>,
}

/// A pause concerns the group's objects. Its servers are still read, and its hashes must not expire.
pub(in crate::operator) fn contact(group: &RedisGroup, seen: &Observed) -> Contact {
    let mut running = group.clone();
    running.spec.paused = false;
    let sets = Set::all(group, seen);
    let has_data = |set: &Set<'_>| seen.cluster.as_ref().is_none_or(|cluster| set::has_slots(cluster, set));
    let server = |login: Inquiry| {
        let set = sets.iter().find(|set| set.seen.pods.iter().any(|pod| pods::name(pod) == login.pod))?;
        let copies = if group.spec.storage.is_some() {
            set.seen.pods.len().max(usize::try_from(group.spec.replicas).unwrap_or_default())
        } else {
            set.seen.pods.iter().filter(|pod| pods::may_run(pod)).count()
        };
        Some(Server {
            is_primary: has_data(set) && set.seen.primary() == Some(&login.pod),
            other_copies: copies.saturating_sub(1),
            login: Inquiry { directives: BTreeSet::new(), ..login },
        })
    };
    let servers: Vec<Server> = inquiries(&running, seen).into_iter().flatten().filter_map(server).collect();
    let primaries = servers.iter().filter(|server| server.is_primary).count();
    let has_all_slots = seen.cluster.as_ref().is_none_or(|cluster| {
        cluster.shards.iter().map(|shard| shard.slots.len()).sum::<usize>() >= usize::from(SLOTS)
    });
    Contact {
        is_complete: has_all_slots && primaries == sets.iter().filter(|set| has_data(set)).count(),
        servers,
        secret: seen.secret(group, &password_place(group).0).and_then(|secret| SecretKey::of(group, secret)),
    }
}
