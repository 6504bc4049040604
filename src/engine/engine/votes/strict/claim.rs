//! A claim of this daemon: its requests to the other daemons, and its connections to the data nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::engine::fence::connection::{FencedConnection, ReplyOutcome};
use crate::engine::fence::fences::Fences;
use crate::engine::fence::messages::Command;
use crate::engine::monitor::{fencing, requests, strict};
use crate::engine::state::context::{Context, Deferred, Saved, words};
use crate::engine::state::group::Group;
use crate::engine::state::instance::Instance;
use crate::engine::state::links::{Request as Question, Tag};
use crate::engine::strict::node::Node;
use crate::engine::strict::run::{Request, Run};
use crate::engine::votes::share;
use crate::protocol::resp::Reply;
use crate::types::action::Action;
use crate::types::ids::{CallNo, ConnId};
use crate::types::strict::{Ask, Record, Stored, Ticket};
use crate::types::text::cut;
use crate::types::time::Time;

/// How long a data node may take for a reply, or for the three round trips of the fencing.
const NODE_LIMIT: Duration = Duration::from_secs(3);

/// A request that a majority of the daemons must accept.
#[derive(Debug)]
pub(super) struct Round {
    pub(super) asked_at: Time,
    /// The daemons that were asked, and have not answered.
    open: BTreeSet<String>,
    accepted: usize,
}

#[derive(Debug)]
pub(super) struct Claim {
    pub(super) ticket: Ticket,
    /// The number of the last write; 0 until the claim is granted.
    pub(super) serial: u64,
    pub(super) round: Option<Round>,
    /// When a majority last accepted a request.
    pub(super) accepted_at: Time,
    /// The record as this claim has read it, or is writing it.
    pub(super) record: Option<Record>,
    /// What an administrator has requested, until the claim is granted.
    pub(super) request: Option<Request>,
    pub(super) run: Run,
    /// [`Group::failover`] shows the work of this claim.
    pub(super) replaces: bool,
    fences: Fences<String>,
    connections: BTreeMap<CallNo, FencedConnection<String>>,
    calls: u64,
    /// Makes the names of the connections differ from those of other daemons.
    life: u64,
}

impl Claim {
    /// Asks all daemons to grant a new claim.
    pub(super) fn begin(group: &mut Group, request: Option<Request>, cx: &mut Context<'_>) -> Self {
        let number = group.strict.share.granted.number.max(group.strict.highest_ticket) + 1;
        let mut claim = Self {
            ticket: Ticket { number, daemon: cx.shared.my_id.clone() },
            serial: 0,
            round: None,
            accepted_at: cx.now,
            record: None,
            request,
            run: Run::new(None, cx.now),
            replaces: false,
            fences: Fences::default(),
            connections: BTreeMap::new(),
            calls: 0,
            life: cx.shared.jitter.next(),
        };
        claim.ask(&Ask::Claim(claim.ticket.clone()), group, cx);
        claim
    }

    /// Asks all daemons to store [`Self::record`].
    pub(super) fn write(&mut self, group: &mut Group, cx: &mut Context<'_>) {
        self.serial += 1;
        let stored = Stored { ticket: self.ticket.clone(), serial: self.serial, record: self.record.clone() };
        self.ask(&Ask::Store(stored), group, cx);
    }

    fn ask(&mut self, ask: &Ask, group: &mut Group, cx: &mut Context<'_>) {
        let mut open = BTreeSet::new();
        if share::receive(group, ask, cx) {
            let save = cx.save();
            cx.after(save, Deferred::Continue(group.id, Saved::Share(self.ticket.number, self.serial)));
            open = self.tell_peers(ask, self.serial, group, cx);
            open.insert(cx.shared.my_id.clone());
        }
        self.round = Some(Round { asked_at: cx.now, open, accepted: 0 });
    }

    /// Returns the daemons that were sent the request.
    fn tell_peers(&self, ask: &Ask, serial: u64, group: &Group, cx: &mut Context<'_>) -> BTreeSet<String> {
        let Some(text) = cx.shared.signed(&Ask::about(group.name.as_str()), ask.print()) else {
            return BTreeSet::new();
        };
        let peers: Vec<&Instance> =
            group.peers.values().filter(|peer| requests::has_room(peer, cx)).collect();
        for peer in &peers {
            let request = words([group.renamed("SENTINEL"), "strict", group.name.as_str(), &text]);
            cx.send(
                peer.link,
                request,
                Tag::Coordination(group.id, Question::Share(self.ticket.number, serial)),
            );
        }
        peers.into_iter().map(|peer| peer.name.clone()).collect()
    }

    /// A daemon has answered the request with this ticket number and serial number.
    pub(super) fn answered(&mut self, daemon: &str, request: (u64, u64), is_accepted: bool) {
        let round = self.round.as_mut().filter(|_| request == (self.ticket.number, self.serial));
        if let Some(round) = round
            && round.open.remove(daemon)
        {
            round.accepted += usize::from(is_accepted);
        }
    }

    /// Whether a majority has accepted the request. `None` while that is open.
    pub(super) fn verdict(&self, group: &Group) -> Option<bool> {
        let round = self.round.as_ref()?;
        let needed = group.majority();
        let is_decided = round.accepted >= needed || round.accepted + round.open.len() < needed;
        is_decided.then_some(round.accepted >= needed)
    }

    /// Closes the connections, and lets the other daemons begin a claim at once.
    pub(super) fn release(self, group: &mut Group, cx: &mut Context<'_>) {
        let ask = Ask::Release(self.ticket.clone());
        self.tell_peers(&ask, u64::MAX, group, cx);
        share::receive(group, &ask, cx);
        cx.out.extend(self.conns().map(|conn| Action::Close { conn }));
    }

    // === Data nodes ===

    pub(super) fn conns(&self) -> impl Iterator<Item = ConnId> {
        self.connections.values().map(|connection| connection.conn)
    }

    /// Opens the connections that are missing, closes those whose reply is overdue, and returns what the nodes report.
    pub(super) fn connect(&mut self, group: &Group, cx: &mut Context<'_>) -> Vec<Node> {
        let listed: BTreeMap<String, &Instance> =
            strict::named(group, cx.shared).into_iter().map(|(name, _, node)| (name, node)).collect();
        let is_over = |connection: &FencedConnection<String>| {
            !listed.contains_key(&connection.node) || connection.until().is_some_and(|until| until <= cx.now)
        };
        let over: Vec<ConnId> =
            self.connections.values().filter(|it| is_over(it)).map(|it| it.conn).collect();
        for conn in over {
            cx.out.push(Action::Close { conn });
            self.closed(conn, cx.now);
        }
        let calls = &mut self.calls;
        for (name, call) in self.fences.open(&listed, cx.now, &mut || next_call(calls)) {
            let Some(node) = listed.get(&name) else { continue };
            let (former, _) = fencing::password(group, Some(node), cx);
            let (conn, place) = (cx.shared.links.number(), (name.clone(), node.address.clone()));
            let connection = FencedConnection::new((conn, call), place, self.life, true, cx.now + NODE_LIMIT);
            let mut connection = connection.with_password(former, false);
            if fencing::connect(&mut connection, group, cx) {
                self.connections.insert(call, connection);
            } else {
                self.fences.answered(&name, call, None, Duration::ZERO, cx.now);
            }
        }
        let node = |(name, node): (String, &Instance)| {
            strict::listed(group, name.clone(), node, cx).with_answer(&self.fences, &name)
        };
        listed.into_iter().map(node).collect()
    }

    pub(super) fn send(&mut self, name: &String, command: &Command, group: &mut Group, cx: &mut Context<'_>) {
        let call = next_call(&mut self.calls);
        let status = self.fences.status(name).cloned();
        let fence = self.fences.send(name, command, cx.now, call);
        if let Some((connection, status)) =
            fence.and_then(|fence| self.connections.get_mut(&fence)).zip(status)
        {
            let instead = fencing::instead_of(command, &status, &connection.address, group, cx);
            let command = instead.as_ref().unwrap_or(command);
            fencing::send(connection, (call, cx.now + NODE_LIMIT), command, group, cx);
        }
    }

    /// When a command can be repeated, or a connection can be opened again.
    pub(super) fn next_attempt(&self) -> Option<Time> {
        self.fences.next_deadline()
    }

    pub(super) fn replied(&mut self, conn: ConnId, reply: &Reply, group: &mut Group, cx: &mut Context<'_>) {
        let Some(connection) = self.connections.values_mut().find(|it| it.conn == conn) else { return };
        match fencing::on_reply(connection, reply, group, cx) {
            ReplyOutcome::Answer(call, mut status, details) => {
                strict::respell(&mut status.role, group, cx.shared);
                self.fences.note_details(&connection.node, details);
                self.fences.answered(&connection.node, call, Some(status), Duration::ZERO, cx.now);
            }
            ReplyOutcome::Failed(error) => {
                if let Some(error) = error.filter(|error| !error.starts_with("LOADING")) {
                    let text = format!(
                        "'{}' of '{}' rejects commands that strict mode needs: {}. Check the rights of the user that \
                         vedette logs in as",
                        connection.node,
                        group.name,
                        cut(&error, 200).trim_end_matches('.')
                    );
                    cx.warn_once(Some(group), &format!("claim at {}", connection.node), text);
                }
                cx.out.push(Action::Close { conn });
                self.closed(conn, cx.now);
            }
            ReplyOutcome::Nothing | ReplyOutcome::Send(_) | ReplyOutcome::ForeignSentinel(_) => {}
        }
    }

    /// A connection has ended. What its node reported is void.
    pub(super) fn closed(&mut self, conn: ConnId, now: Time) {
        let fence = self.connections.iter().find(|(_, it)| it.conn == conn).map(|(fence, _)| *fence);
        if let Some((fence, connection)) = fence.and_then(|fence| self.connections.remove_entry(&fence)) {
            self.fences.answered(&connection.node, fence, None, Duration::ZERO, now);
        }
    }
}

const fn next_call(calls: &mut u64) -> CallNo {
    *calls += 1;
    CallNo(*calls)
}
