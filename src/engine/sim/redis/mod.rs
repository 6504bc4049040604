//! A simulated data node: the parts of Redis 7 that a daemon sees, and replication with offsets and
//! replication ids ("histories").
//!
//! It takes requests and connection events with their time, and returns [`Effect`]s. Its data is a list of
//! write numbers, so that two nodes can be compared.

mod commands;
pub(crate) mod details;
pub(crate) mod files;
mod info;
mod marks;
mod replication;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;

use self::details::{Details, DiskFault};
use self::files::{Base, Persistence};
use super::rng::Rng;
use crate::protocol::mark::Mark;
use crate::protocol::resp::Reply;
use crate::types::time::Time;

/// Id of a client's connection to a node.
pub(crate) type ClientKey = u64;

/// An action that a data node asks for.
#[derive(Clone, Debug)]
pub(crate) enum Effect {
    /// Send a reply or a published message to a client.
    Reply(ClientKey, Reply),
    /// Close a client's connection.
    Close(ClientKey),
    /// Open the link to the primary. Ends in `primary_up` or `primary_gone`.
    Dial(String, u16),
    /// Close the link to the primary.
    HangUp,
    ToPrimary(ReplMsg),
    /// Send to the replica behind this connection.
    ToReplica(ClientKey, ReplMsg),
}

/// The replication protocol, simplified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReplMsg {
    /// From a replica that listens on `port`: a request to continue `history` from `offset`.
    Psync { ip: String, port: u16, history: String, offset: u64 },
    /// From a primary that can't serve replicas now.
    Refused,
    /// From the primary: a full copy follows.
    FullStart,
    /// From the primary: the full copy.
    FullData { history: String, offset: u64, data: Vec<u32>, mark: Option<Mark> },
    /// From the primary: the stream continues at the requested offset, under the id `history`.
    Continue { history: String },
    /// From the primary: one item of the stream, and the offset after it.
    Item { item: Item, offset: u64 },
    /// From a replica: it has the stream up to this offset.
    Ack(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Item {
    Write(u32),
    /// FUNCTION LOAD or DELETE.
    Mark(Option<Mark>),
    /// The primary's PING.
    Ping,
    /// A hello that a daemon has published on the primary.
    Hello,
}

impl Item {
    const fn bytes(self) -> u64 {
        match self {
            Self::Write(_) => 30,
            Self::Mark(_) => 120,
            Self::Ping => 14,
            Self::Hello => 135,
        }
    }
}

/// Settings of a node that outlive its process.
#[derive(Clone, Debug)]
pub(crate) struct NodeConfig {
    pub(crate) ip: String,
    pub(crate) port: u16,
    /// `replica-priority`.
    pub(crate) priority: u32,
    /// `requirepass`.
    pub(crate) password: Option<String>,
    /// `repl-timeout`.
    pub(crate) repl_timeout: Duration,
    /// Number of items of the stream that are kept for partial resynchronization.
    pub(crate) backlog: usize,
    /// Duration of a full copy.
    pub(crate) transfer: Duration,
    /// INFO contains the keyspace section.
    pub(crate) info_has_keyspace: bool,
    /// A command that `rename-command` has removed.
    pub(crate) unknown_command: Option<&'static str>,
}

/// A primary that restarts within this time keeps the start time of its role: daemons have noticed no
/// interruption.
const SHORT_RESTART: Duration = Duration::from_secs(1);

/// What remains of a process after its end.
#[derive(Clone, Debug, Default)]
pub(crate) struct Durable {
    /// The `replicaof` line of its configuration file.
    pub(crate) replica_of: Option<(String, u16)>,
    pub(crate) history: String,
    pub(crate) offset: u64,
    pub(crate) data: Vec<u32>,
    pub(crate) mark: Option<Mark>,
    pub(crate) base: Base,
    /// For checks only, not on the disk: when the process became a primary and when it ended, if it was a
    /// primary.
    pub(crate) primary_period: Option<(Time, Time)>,
    /// For checks only: the process was a replica when it ended, whatever its file says.
    pub(crate) demoted: bool,
}

/// A data node's process.
#[derive(Debug)]
pub(crate) struct FakeRedis {
    pub(crate) config: NodeConfig,
    rng: Rng,
    run_id: String,
    role: Role,
    role_since: Time,
    /// The `replicaof` setting in the configuration file.
    saved_role: Option<(String, u16)>,
    history: String,
    /// The history before the last promotion (`master_replid2`), and the first offset that isn't part of it.
    old_history: Option<(String, u64)>,
    offset: u64,
    data: Vec<u32>,
    mark: Option<Mark>,
    backlog: VecDeque<(u64, Item)>,
    /// Without a backlog, writes don't raise the offset.
    has_backlog: bool,
    /// `None`: INFO says nothing about its files, and each write adds a key.
    persistence: Option<Persistence>,
    details: Option<Details>,
    /// As a replica it can ask for a partial resynchronization.
    has_position: bool,
    base: Base,
    /// The full copies that replicas have requested.
    full_syncs: u64,
    loading_until: Option<Time>,
    busy: Option<Busy>,
    /// End of CLIENT PAUSE WRITE: until then writes and PUBLISH wait.
    paused_until: Option<Time>,
    /// When the last pause expired.
    pause_expired: Option<Time>,
    /// A command that the node's ACL denies.
    pub(crate) refuses: Option<&'static str>,
    /// `min-replicas-to-write`.
    pub(crate) min_replicas: usize,
    clients: BTreeMap<ClientKey, Client>,
    next_ping_at: Time,
    next_ack_at: Time,
}

#[derive(Debug, PartialEq)]
enum Role {
    Primary,
    Replica(Following),
}

/// A replica's view of its primary.
#[derive(Debug, PartialEq)]
struct Following {
    host: String,
    port: u16,
    link: Link,
    /// When the link was lost; `None` if it was never up.
    down_since: Option<Time>,
    last_io: Time,
}

#[derive(Debug, PartialEq)]
enum Link {
    Down { retry_at: Time },
    Dialing,
    Handshake,
    Transfer,
    Up,
}

#[derive(Debug)]
struct Busy {
    until: Time,
    /// Whether SCRIPT KILL ends the script.
    killable: bool,
}

#[derive(Debug, Default)]
struct Client {
    authenticated: bool,
    name: String,
    subscribed: bool,
    replica: Option<Replica>,
    /// Queued commands inside MULTI; `None` outside.
    queued: Option<Vec<Vec<Bytes>>>,
    queue_failed: bool,
    /// Requests held back by a pause, and all later ones of this connection: a connection is served in order.
    held: VecDeque<Vec<Bytes>>,
}

/// A replica as its primary sees it.
#[derive(Debug)]
struct Replica {
    ip: String,
    port: u16,
    /// When its full copy is ready. Until then it gets no stream.
    copy_at: Option<Time>,
    /// Its last acknowledgement: the offset and the time.
    acknowledged: (u64, Time),
}

impl FakeRedis {
    /// Starts a process from what the last one left. It loads for a while.
    pub(crate) fn boot(
        config: NodeConfig,
        durable: Durable,
        mut rng: Rng,
        now: Time,
        loading: Duration,
    ) -> Self {
        let run_id = rng.run_id();
        // A replica can continue the history in its snapshot; a primary starts a new one.
        let role = match &durable.replica_of {
            None => Role::Primary,
            Some((host, port)) => Role::Replica(Following {
                host: host.clone(),
                port: *port,
                link: Link::Down { retry_at: now + loading },
                down_since: None,
                last_io: now,
            }),
        };
        let history = match role {
            Role::Replica(_) if !durable.history.is_empty() => durable.history,
            Role::Replica(_) | Role::Primary => rng.run_id(),
        };
        let short_restart = durable.primary_period.filter(|(_, ended)| now.since(*ended) < SHORT_RESTART);
        let role_since = match role {
            Role::Primary => short_restart.map_or(now, |(since, _)| since),
            Role::Replica(_) => now,
        };
        Self {
            config,
            rng,
            run_id,
            role,
            role_since,
            saved_role: durable.replica_of,
            history,
            old_history: None,
            offset: durable.offset,
            data: durable.data,
            mark: durable.mark,
            backlog: VecDeque::new(),
            has_backlog: true,
            persistence: None,
            details: None,
            has_position: true,
            base: durable.base,
            full_syncs: 0,
            loading_until: (!loading.is_zero()).then(|| now + loading),
            busy: None,
            paused_until: None,
            pause_expired: None,
            refuses: None,
            min_replicas: 0,
            clients: BTreeMap::new(),
            next_ping_at: now + PING_EVERY,
            next_ack_at: now,
        }
    }

    /// Whether its data belongs to that history, now or before its last promotion.
    pub(crate) fn shares_history(&self, history: &str) -> bool {
        self.history == history || self.old_history.as_ref().is_some_and(|(old, _)| old == history)
    }

    /// What remains if the process is killed at this moment.
    pub(crate) fn durable(&self) -> Durable {
        Durable {
            replica_of: self.saved_role.clone(),
            history: self.history.clone(),
            offset: self.offset,
            data: self.data.clone(),
            mark: self.mark,
            base: self.base,
            primary_period: None,
            demoted: false,
        }
    }

    pub(crate) fn accept(&mut self, client: ClientKey) {
        let authenticated = self.config.password.is_none();
        self.clients.insert(client, Client { authenticated, ..Client::default() });
    }

    pub(crate) fn client_gone(&mut self, client: ClientKey) {
        self.clients.remove(&client);
    }

    /// A script runs until `until`: the node replies with BUSY.
    pub(crate) fn make_busy(&mut self, until: Time, killable: bool) {
        self.busy = Some(Busy { until, killable });
    }

    /// A client writes. Returns whether the write was acknowledged. During a pause the client gives up at
    /// once.
    pub(crate) fn write(&mut self, id: u32, now: Time, effects: &mut Vec<Effect>) -> bool {
        if !self.accepts_writes(now) {
            return false;
        }
        self.count_command();
        self.data.push(id);
        if self.has_backlog {
            self.feed(Item::Write(id), effects);
        }
        true
    }

    pub(crate) fn accepts_writes(&mut self, now: Time) -> bool {
        self.end_expired(now);
        let held = self.loading_until.is_some() || self.busy.is_some() || self.paused_until.is_some();
        !held
            && self.is_primary()
            && self.good_replicas(now) >= self.min_replicas
            && !self.has_disk_fault(DiskFault::Append)
    }

    #[cfg(test)]
    pub(crate) fn run_id(&self) -> &str {
        &self.run_id
    }

    /// Its replication id and offset.
    #[cfg(test)]
    pub(crate) fn position(&self) -> (&str, u64) {
        (&self.history, self.offset)
    }

    pub(crate) fn is_primary(&self) -> bool {
        self.role == Role::Primary
    }

    /// When this process became a primary, if it is one.
    pub(crate) fn primary_since(&self) -> Option<Time> {
        self.is_primary().then_some(self.role_since)
    }

    /// The address of its primary, and whether the link is up.
    pub(crate) fn following(&self) -> Option<(&str, u16, bool)> {
        match &self.role {
            Role::Primary => None,
            Role::Replica(f) => Some((&f.host, f.port, f.link == Link::Up)),
        }
    }

    /// The node's state, for the trace.
    pub(crate) fn summary(&self) -> String {
        format!(
            "{:?} history {} offset {} writes {}",
            self.role,
            &self.history[..6],
            self.offset,
            self.data.len()
        )
    }

    pub(crate) fn data(&self) -> &[u32] {
        &self.data
    }

    /// When [`FakeRedis::timer`] must be called next.
    pub(crate) fn next_deadline(&self) -> Option<Time> {
        let busy_until = self.busy.as_ref().map(|busy| busy.until);
        let mut next = [self.loading_until, busy_until, self.paused_until].into_iter().flatten().min();
        let mut offer = |at: Time| next = Some(next.map_or(at, |next: Time| next.min(at)));
        let mut feeding = false;
        for client in self.clients.values() {
            if let Some(replica) = &client.replica {
                feeding = true;
                replica.copy_at.into_iter().for_each(&mut offer);
            }
        }
        match &self.role {
            Role::Primary if feeding => offer(self.next_ping_at),
            Role::Primary => {}
            Role::Replica(f) => match f.link {
                Link::Down { retry_at } => {
                    offer(self.loading_until.map_or(retry_at, |until| until.max(retry_at)));
                }
                Link::Dialing | Link::Handshake | Link::Transfer | Link::Up => {
                    offer(f.last_io + self.config.repl_timeout);
                    if self.sends_acknowledgements() {
                        offer(self.next_ack_at);
                    }
                }
            },
        }
        next
    }

    /// When the last pause expired, if the node is a primary and accepts writes again.
    pub(crate) fn pause_expired(&mut self, now: Time) -> Option<Time> {
        self.end_expired(now);
        if self.paused_until.is_none() && self.is_primary() { self.pause_expired } else { None }
    }

    /// Ends loading, scripts and pauses whose time is over.
    fn end_expired(&mut self, now: Time) {
        if self.loading_until.is_some_and(|until| until <= now) {
            self.loading_until = None;
        }
        if self.busy.as_ref().is_some_and(|busy| busy.until <= now) {
            self.busy = None;
        }
        if self.paused_until.is_some_and(|until| until <= now) {
            self.pause_expired = self.paused_until.take();
        }
    }
}

/// For how long a silent replica counts at most, with `min-replicas-max-lag 2`.
const LONGEST_LAG: Duration = Duration::from_secs(4);
/// `repl-diskless-sync-delay`.
const SYNC_DELAY: Duration = Duration::from_secs(5);
/// `repl-ping-replica-period`.
const PING_EVERY: Duration = Duration::from_secs(5);
/// How long a replica waits before it connects to its primary again.
const RETRY_AFTER: Duration = Duration::from_secs(1);
