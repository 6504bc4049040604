//! Connections to instances, and the clock of the PINGs. A data node has two connections, a peer has one. A primary
//! that gets marks has a third.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use super::marker::MarkStep;
use super::recent::{Delays, Longest};
use super::refusals::{Change, RoleProbe};
use super::retry::Retry;
use super::strict::RulesPart;
use super::switchover::Ask;
use crate::types::ids::{ConnId, GroupId};
use crate::types::time::Time;

/// Most requests without a reply on a command connection, for each group that shares it (Sentinel's limit).
pub(crate) const MAX_PENDING: usize = 100;

/// Time that connections spend in the queue delays `+sdown` by at most this.
const MAX_QUEUED_TIME: Duration = Duration::from_secs(10);

/// The id of a link inside the engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LinkId(pub(crate) u64);

/// What a reply is about. Replies come in the order of the requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Tag {
    /// AUTH and CLIENT SETNAME: their effect shows in other replies.
    Ignore,
    /// A command that changes the node.
    Change(Change),
    /// SLAVEOF, without the commands that usually come with it.
    RoleAlone,
    RoleCheck(RoleProbe),
    Ping,
    /// AUTH with the current password, on a connection that has logged in with the former one.
    Password,
    /// INFO, sent at that time.
    Info(Time),
    /// `FCALL_RO` for the node's mark, right before INFO.
    Mark,
    /// A request on the connection for marks.
    Marker(MarkStep),
    /// ROLE, sent at that time.
    Role(Time),
    /// CONFIG GET.
    Rules(RulesPart),
    /// PUBLISH of a hello for that group.
    Publish(GroupId),
    /// SENTINEL IS-MASTER-DOWN-BY-ADDR about that group's primary. The number is the group's `generation`.
    IsDown(GroupId, u64),
    /// SENTINEL MASTER, to learn when another daemon last saw that group's primary.
    LastSeen(GroupId),
    Subscribe,
    /// A request of the coordination, about that group.
    Coordination(GroupId, Request),
    /// SENTINEL PAUSE-STATE about that group.
    Pause(GroupId),
    /// SENTINEL STRICT about that group, without a request of a claim.
    Wish(GroupId),
    /// SENTINEL LOSS about that group.
    Report(GroupId),
    /// The request of that group's round with this number.
    Round(GroupId, u64),
}

impl Tag {
    /// Whether the request changes the node.
    pub(crate) const fn is_change(&self) -> bool {
        matches!(
            self,
            Self::Change(_)
                | Self::RoleAlone
                | Self::Coordination(_, Request::Switchover { ask: Ask::Command(_) | Ask::Release, .. })
        )
    }
}

/// What the coordination asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    /// SENTINEL MASTER, sent at that time to confirm the primary.
    Confirmation(Time),
    /// SENTINEL IS-MASTER-DOWN-BY-ADDR, sent at that time to learn the peer's last vote.
    LastVote(Time),
    /// SENTINEL MASTER, for the epoch of the peer's configuration.
    ConfigEpoch,
    /// SENTINEL GET-MASTER-ADDR-BY-NAME, sent right after `ConfigEpoch`.
    ConfigAddress,
    /// SENTINEL STRICT with a request of a claim: the number of its ticket, and of its write.
    Share(u64, u64),
    /// CLIENT LIST, at a replica.
    Clients,
    /// INFO commandstats, at a replica that no longer counts its errors.
    CommandStats,
    /// A step of the planned switchover at that epoch.
    Switchover { epoch: u64, ask: Ask },
}

/// One of the connections of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Channel {
    Command,
    PubSub,
    Marks,
}

/// A connection. It exists here from the moment when it is requested, as in Sentinel.
#[derive(Debug)]
pub(crate) struct Conn {
    pub(crate) id: ConnId,
    /// When it was requested.
    pub(crate) opened_at: Time,
    /// Since when it is in the queue. `None` if it was never queued, or has been started.
    pub(crate) queued_since: Option<Time>,
    /// Its local address. `None` until it is established.
    pub(crate) local: Option<IpAddr>,
    /// The requests that have no reply yet.
    pub(crate) pending: VecDeque<Tag>,
}

/// Which of two passwords a data node is sent. Only a new command connection changes the choice; the
/// subscription uses the same password.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PasswordChoice {
    /// The former password instead of the current one.
    pub(crate) former: bool,
    /// The node refused the last password.
    refused: bool,
    /// The other password was tried since the last acceptable reply.
    tried_other: bool,
    /// When the current password was last tried again.
    pub(crate) retried_at: Option<Time>,
}

impl PasswordChoice {
    /// The node refused a password, and there is another one. Returns whether to reconnect at once with the
    /// other one: not if both were refused.
    pub(crate) const fn refused(&mut self) -> bool {
        let first = !self.refused && !self.tried_other;
        self.refused = true;
        first
    }

    /// A command connection is started.
    pub(crate) const fn begin(&mut self) {
        if self.refused {
            *self = Self { former: !self.former, refused: false, tried_other: true, retried_at: None };
        }
    }
}

#[derive(Debug)]
pub(crate) struct Link {
    /// Data nodes need a subscription, too. Peers don't.
    pub(crate) data_node: bool,
    pub(crate) command: Option<Conn>,
    pub(crate) pubsub: Option<Conn>,
    pub(crate) marks: Option<Conn>,
    /// How many instances (one per group) share the link.
    pub(crate) users: usize,
    pub(crate) command_retry: Retry,
    pub(crate) pubsub_retry: Retry,
    /// The node doesn't permit ROLE. INFO is sent instead.
    pub(crate) role_refused: bool,
    pub(crate) pubsub_heard_at: Time,
    /// Since when an acceptable reply to PING is due.
    pub(crate) owed_since: Option<Time>,
    pub(crate) ping_sent_at: Option<Time>,
    pub(crate) ok_at: Time,
    pub(crate) pong_at: Time,
    /// The connection on which the node last refused this daemon, because of its certificate, credentials or
    /// rights.
    pub(crate) refused_on: Option<ConnId>,
    pub(crate) refused_at: Time,
    pub(crate) password: PasswordChoice,
    /// The node has sent an acceptable reply.
    pub(crate) was_ok: bool,
    /// When a SLAVEOF was sent whose reply is missing, and with it the command that disconnects the node's clients.
    pub(crate) demoted_at: Option<Time>,
    /// The slowest replies to PING lately.
    pub(crate) slowest: Longest,
    pub(crate) delays: Delays,
    /// How long its command connections were in the queue since the last acceptable reply.
    queued_time: Duration,
}

impl Link {
    fn new(data_node: bool, now: Time) -> Self {
        Self {
            data_node,
            command: None,
            pubsub: None,
            marks: None,
            users: 1,
            command_retry: Retry::default(),
            pubsub_retry: Retry::default(),
            role_refused: false,
            pubsub_heard_at: now,
            owed_since: Some(now),
            ping_sent_at: None,
            ok_at: now,
            pong_at: now,
            refused_on: None,
            refused_at: now,
            password: PasswordChoice::default(),
            was_ok: false,
            demoted_at: None,
            slowest: Longest::default(),
            delays: Delays::default(),
            queued_time: Duration::ZERO,
        }
    }

    /// The place of that connection.
    pub(crate) const fn slot(&mut self, channel: Channel) -> &mut Option<Conn> {
        match channel {
            Channel::Command => &mut self.command,
            Channel::PubSub => &mut self.pubsub,
            Channel::Marks => &mut self.marks,
        }
    }

    /// The retries of that connection. Marks have their own pace.
    pub(crate) const fn retry(&mut self, channel: Channel) -> Option<&mut Retry> {
        match channel {
            Channel::Command => Some(&mut self.command_retry),
            Channel::PubSub => Some(&mut self.pubsub_retry),
            Channel::Marks => None,
        }
    }

    /// Lets lost connections be retried at once.
    pub(crate) const fn retry_at_once(&mut self) {
        self.command_retry.begin_anew();
        self.pubsub_retry.begin_anew();
    }

    /// The command connection is established.
    pub(crate) fn is_established(&self) -> bool {
        self.command.as_ref().is_some_and(|conn| conn.local.is_some())
    }

    /// A connection that the link needs is missing.
    pub(crate) const fn disconnected(&self) -> bool {
        self.command.is_none() || (self.data_node && self.pubsub.is_none())
    }

    pub(crate) fn pending(&self) -> usize {
        self.command.as_ref().map_or(0, |conn| conn.pending.len())
    }

    /// Restarts the clock of the PINGs, as for a new instance.
    pub(crate) fn restart_clock(&mut self, now: Time) {
        self.delays = Delays::default();
        self.owed_since = Some(now);
        self.ping_sent_at = None;
        self.ok_at = now;
        self.pong_at = now;
        self.queued_time = Duration::ZERO;
    }

    /// An acceptable reply to a PING has come.
    pub(crate) fn ok(&mut self, now: Time) {
        if let Some(sent_at) = self.ping_sent_at {
            self.slowest.note(now.since(sent_at), now);
        }
        self.ok_at = now;
        self.was_ok = true;
        self.refused_on = None;
        self.password.tried_other = false;
        self.owed_since = None;
        self.queued_time = Duration::ZERO;
    }

    /// The command connection is still in the queue.
    pub(crate) fn is_queued(&self) -> bool {
        self.command.as_ref().is_some_and(|conn| conn.queued_since.is_some())
    }

    /// Since when an acceptable reply is overdue.
    pub(crate) fn silent_since(&self) -> Option<Time> {
        self.owed_since.or_else(|| self.disconnected().then_some(self.ok_at))
    }

    /// How much of the silence this process caused itself: nothing can arrive on a connection that is still
    /// in the queue.
    pub(crate) fn queued_time(&self, now: Time) -> Duration {
        let queued_since = self.command.as_ref().and_then(|conn| conn.queued_since);
        let waited = queued_since.map_or(Duration::ZERO, |since| now.since(since));
        (self.queued_time + waited).min(MAX_QUEUED_TIME)
    }
}

/// All links, and which connection belongs to which link.
#[derive(Debug, Default)]
pub(crate) struct Links {
    links: BTreeMap<LinkId, Link>,
    by_conn: BTreeMap<ConnId, (LinkId, Channel)>,
    next_link: u64,
    next_conn: u64,
}

impl Links {
    pub(crate) fn create(&mut self, data_node: bool, now: Time) -> LinkId {
        self.next_link += 1;
        let id = LinkId(self.next_link);
        self.links.insert(id, Link::new(data_node, now));
        id
    }

    pub(crate) fn get(&self, id: LinkId) -> Option<&Link> {
        self.links.get(&id)
    }

    pub(crate) fn get_mut(&mut self, id: LinkId) -> Option<&mut Link> {
        self.links.get_mut(&id)
    }

    /// Adds a new connection to a link that has none of this kind.
    pub(crate) fn open(&mut self, id: LinkId, channel: Channel, now: Time) -> Option<ConnId> {
        self.links.get(&id)?;
        let conn = self.number();
        let link = self.links.get_mut(&id)?;
        let pending = VecDeque::new();
        *link.slot(channel) =
            Some(Conn { id: conn, opened_at: now, queued_since: None, local: None, pending });
        self.by_conn.insert(conn, (id, channel));
        Some(conn)
    }

    /// A new connection id.
    pub(crate) const fn number(&mut self) -> ConnId {
        self.next_conn += 1;
        ConnId(self.next_conn)
    }

    /// A connection waits in the queue. It counts as queued since it was requested, because a start with many
    /// groups may take long.
    pub(crate) fn enqueue(&mut self, conn: ConnId) {
        if let Some(conn) = self.conn_mut(conn) {
            conn.queued_since = Some(conn.opened_at);
        }
    }

    /// A queued connection is started.
    pub(crate) fn begun(&mut self, conn: ConnId, now: Time) {
        let queued_since = self.conn_mut(conn).and_then(|conn| conn.queued_since.take());
        if let (Some(since), Some((id, Channel::Command))) = (queued_since, self.find(conn))
            && let Some(link) = self.links.get_mut(&id)
        {
            link.queued_time += now.since(since);
        }
    }

    fn conn_mut(&mut self, conn: ConnId) -> Option<&mut Conn> {
        let (id, channel) = self.find(conn)?;
        self.links.get_mut(&id)?.slot(channel).as_mut()
    }

    /// A connection has ended, or could not be established. Returns its link and place.
    pub(crate) fn ended(&mut self, conn: ConnId, now: Time) -> Option<(LinkId, Channel)> {
        let (id, channel) = self.find(conn)?;
        if let Some(link) = self.links.get_mut(&id)
            && let Some((opened_at, established)) =
                link.slot(channel).as_ref().map(|conn| (conn.opened_at, conn.local.is_some()))
        {
            if let Some(retry) = link.retry(channel) {
                retry.ended(opened_at, established, now);
            }
            if channel == Channel::Command && link.refused_on != Some(conn) {
                link.refused_on = None;
            }
        }
        self.forget_conn(conn)
    }

    /// Removes a connection. Returns its link and place.
    pub(crate) fn forget_conn(&mut self, conn: ConnId) -> Option<(LinkId, Channel)> {
        let (id, channel) = self.by_conn.remove(&conn)?;
        if let Some(link) = self.links.get_mut(&id) {
            *link.slot(channel) = None;
        }
        Some((id, channel))
    }

    /// Restarts the clocks of all PINGs.
    pub(crate) fn restart_clocks(&mut self, now: Time) {
        self.links.values_mut().for_each(|link| link.restart_clock(now));
    }

    /// Whether an established connection has that local address.
    pub(crate) fn has_local_ip(&self, ip: IpAddr) -> bool {
        let conns = self.links.values().flat_map(|link| [&link.command, &link.pubsub]).flatten();
        conns.into_iter().any(|conn| conn.local == Some(ip))
    }

    pub(crate) fn find(&self, conn: ConnId) -> Option<(LinkId, Channel)> {
        self.by_conn.get(&conn).copied()
    }

    /// Counts one more instance that uses the link.
    pub(crate) fn share(&mut self, id: LinkId) {
        if let Some(link) = self.links.get_mut(&id) {
            link.users += 1;
        }
    }

    /// An instance gives up its link. Returns the connections to close if no other instance uses them.
    pub(crate) fn release(&mut self, id: LinkId) -> Vec<ConnId> {
        let Some(link) = self.links.get_mut(&id) else { return Vec::new() };
        link.users -= 1;
        if link.users > 0 {
            return Vec::new();
        }
        let conns: Vec<ConnId> =
            [&link.command, &link.pubsub, &link.marks].into_iter().flatten().map(|conn| conn.id).collect();
        for conn in &conns {
            self.by_conn.remove(conn);
        }
        self.links.remove(&id);
        conns
    }
}
