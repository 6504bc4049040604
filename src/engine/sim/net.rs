//! A simulated network: connections that keep the order of their packets, latencies for each direction, cut
//! paths and resets.
//!
//! A cut path loses no packets of an open connection: as with TCP they are sent again, and arrive after the
//! cut. If a process closes its end, the other end is notified; if its machine loses power, it isn't.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;

use super::redis::ReplMsg;
use super::rng::Rng;
use crate::protocol::resp::Reply;
use crate::types::time::Time;

pub(crate) type HostId = usize;
/// Id of a connection, never used again.
pub(crate) type NetId = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Side {
    /// The end that opened the connection.
    Dialer,
    /// The end that accepted it.
    Listener,
}

impl Side {
    pub(crate) const fn other(self) -> Self {
        match self {
            Self::Dialer => Self::Listener,
            Self::Listener => Self::Dialer,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Packet {
    /// A request to open a connection.
    Syn,
    /// The connection is open.
    Accept,
    /// Connection refused: no process listens.
    Refuse,
    Request(Vec<Bytes>),
    /// A reply, or a published message.
    Reply(Reply),
    Repl(ReplMsg),
    /// The sender has closed its end.
    Close,
}

/// A packet, and when it arrives at which end.
#[derive(Debug)]
pub(crate) struct Due {
    pub(crate) at: Time,
    pub(crate) net: NetId,
    pub(crate) to: Side,
    pub(crate) packet: Packet,
}

#[derive(Debug)]
struct Conn {
    hosts: [HostId; 2],
    /// Whether the dialer's and the listener's end are open.
    open: [bool; 2],
    /// The directions to the dialer and to the listener.
    directions: [Direction; 2],
}

#[derive(Debug, Default)]
struct Direction {
    /// When the newest packet arrives: later packets must not overtake it.
    last: Time,
    /// Packets held back by a cut path.
    held: VecDeque<Packet>,
    /// A packet arrived while the machine had no power: it refuses the connection when it has power again.
    refuse_after_power_up: bool,
}

#[derive(Debug)]
pub(crate) struct Network {
    rng: Rng,
    /// Latency by sender and receiver.
    latency: Vec<Vec<Duration>>,
    /// Number of active cuts by sender and receiver.
    cuts: Vec<Vec<u32>>,
    conns: BTreeMap<NetId, Conn>,
    opened: NetId,
    /// This many of a thousand packets are delayed, by up to the duration.
    delays: (u64, Duration),
}

const fn slot(side: Side) -> usize {
    match side {
        Side::Dialer => 0,
        Side::Listener => 1,
    }
}

impl Network {
    /// A network of `hosts` hosts, with latencies from `low` to `high` microseconds.
    pub(crate) fn new(mut rng: Rng, hosts: usize, low: u64, high: u64) -> Self {
        let latency = (0..hosts)
            .map(|_| (0..hosts).map(|_| Duration::from_micros(rng.range(low, high))).collect())
            .collect();
        Self {
            rng,
            latency,
            cuts: vec![vec![0; hosts]; hosts],
            conns: BTreeMap::new(),
            opened: 0,
            delays: (0, Duration::ZERO),
        }
    }

    /// Opens a connection. The caller's end is open at once, and receives `Accept`, `Refuse` or nothing.
    pub(crate) fn dial(&mut self, now: Time, from: HostId, to: HostId) -> (NetId, Option<Due>) {
        self.opened += 1;
        let directions = [Direction::default(), Direction::default()];
        self.conns.insert(self.opened, Conn { hosts: [from, to], open: [true, false], directions });
        (self.opened, self.push(now, self.opened, Side::Listener, Packet::Syn))
    }

    pub(crate) fn accept(&mut self, now: Time, net: NetId) -> Option<Due> {
        let conn = self.conns.get_mut(&net)?;
        conn.open[slot(Side::Listener)] = true;
        self.push(now, net, Side::Dialer, Packet::Accept)
    }

    pub(crate) fn refuse(&mut self, now: Time, net: NetId) -> Option<Due> {
        self.push(now, net, Side::Dialer, Packet::Refuse)
    }

    /// Sends from the end `from`, if it is open.
    pub(crate) fn send(&mut self, now: Time, net: NetId, from: Side, packet: Packet) -> Option<Due> {
        if !self.is_open(net, from) {
            return None;
        }
        self.push(now, net, from.other(), packet)
    }

    /// Closes an end and notifies the other.
    pub(crate) fn close(&mut self, now: Time, net: NetId, side: Side) -> Option<Due> {
        if !self.is_open(net, side) {
            return None;
        }
        let due = self.push(now, net, side.other(), Packet::Close);
        self.close_silently(net, side);
        due
    }

    /// Closes an end without notifying the other.
    pub(crate) fn close_silently(&mut self, net: NetId, side: Side) {
        if let Some(conn) = self.conns.get_mut(&net) {
            conn.open[slot(side)] = false;
            if conn.open == [false, false] {
                self.conns.remove(&net);
            }
        }
    }

    /// A packet arrives at its host. Returns it, or holds it back if the path is cut.
    pub(crate) fn arrive(&mut self, net: NetId, to: Side, packet: Packet) -> Option<Packet> {
        let conn = self.conns.get_mut(&net)?;
        let (from_host, to_host) = (conn.hosts[slot(to.other())], conn.hosts[slot(to)]);
        let way = &mut conn.directions[slot(to)];
        if self.cuts[from_host][to_host] > 0 || !way.held.is_empty() {
            way.held.push_back(packet);
            return None;
        }
        Some(packet)
    }

    /// A packet arrived at a closed end: the machine reports that to the sender, at once or when it has power
    /// again.
    pub(crate) fn bounce(&mut self, now: Time, net: NetId, to: Side, powered: bool) -> Option<Due> {
        if powered {
            return self.push(now, net, to.other(), Packet::Close);
        }
        if let Some(conn) = self.conns.get_mut(&net) {
            conn.directions[slot(to)].refuse_after_power_up = true;
        }
        None
    }

    /// A machine has power again: it refuses the connections whose packets arrived meanwhile.
    pub(crate) fn power_up(&mut self, now: Time, host: HostId) -> Vec<Due> {
        let mut refused = Vec::new();
        for (net, conn) in &mut self.conns {
            for side in [Side::Dialer, Side::Listener] {
                let way = &mut conn.directions[slot(side)];
                if conn.hosts[slot(side)] == host && way.refuse_after_power_up && !conn.open[slot(side)] {
                    way.refuse_after_power_up = false;
                    refused.push((*net, side));
                }
            }
        }
        refused
            .into_iter()
            .filter_map(|(net, side)| self.push(now, net, side.other(), Packet::Close))
            .collect()
    }

    /// Cuts the path from one host to another. Each cut needs its own [`Network::heal`].
    pub(crate) fn cut(&mut self, from: HostId, to: HostId) {
        self.cuts[from][to] += 1;
    }

    /// Whether packets between two hosts may be delayed.
    pub(crate) fn is_disturbed(&self, one: HostId, other: HostId) -> bool {
        self.cuts[one][other] > 0 || self.cuts[other][one] > 0 || self.delays.0 > 0
    }

    /// Whether packets between two hosts arrive in both directions, with at most this latency.
    pub(crate) fn delivers_within(&self, one: HostId, other: HostId, latency: Duration) -> bool {
        !self.is_disturbed(one, other) && self.latency[one][other].max(self.latency[other][one]) <= latency
    }

    /// Ends one cut. Packets held back arrive up to a second later, as TCP sends them again. Returns the
    /// directions concerned, and when to call [`Network::release`] for each.
    pub(crate) fn heal(&mut self, now: Time, from: HostId, to: HostId) -> Vec<(Time, NetId, Side)> {
        self.cuts[from][to] = self.cuts[from][to].saturating_sub(1);
        let mut free = Vec::new();
        if self.cuts[from][to] > 0 {
            return free;
        }
        for (net, conn) in &self.conns {
            for side in [Side::Dialer, Side::Listener] {
                let path = (conn.hosts[slot(side.other())], conn.hosts[slot(side)]);
                if path == (from, to) && !conn.directions[slot(side)].held.is_empty() {
                    free.push((now + self.rng.millis(0, 1000), *net, side));
                }
            }
        }
        free
    }

    /// Takes the packets held back, in order; none if the path was cut again.
    pub(crate) fn release(&mut self, net: NetId, to: Side) -> VecDeque<Packet> {
        let Some(conn) = self.conns.get_mut(&net) else { return VecDeque::new() };
        if self.cuts[conn.hosts[slot(to.other())]][conn.hosts[slot(to)]] > 0 {
            return VecDeque::new();
        }
        std::mem::take(&mut conn.directions[slot(to)].held)
    }

    /// From now on this many of a thousand packets are delayed, by up to `by`.
    pub(crate) fn delay_packets(&mut self, permille: u64, by: Duration) {
        self.delays = (permille, by);
    }

    /// Changes the latency of a direction. Returns the old one.
    pub(crate) fn set_latency(&mut self, from: HostId, to: HostId, latency: Duration) -> Duration {
        std::mem::replace(&mut self.latency[from][to], latency)
    }

    /// The open ends of connections at `host`.
    pub(crate) fn ends_at(&self, host: HostId) -> Vec<(NetId, Side)> {
        let mut ends = Vec::new();
        for (net, conn) in &self.conns {
            for side in [Side::Dialer, Side::Listener] {
                if conn.hosts[slot(side)] == host && conn.open[slot(side)] {
                    ends.push((*net, side));
                }
            }
        }
        ends
    }

    pub(crate) fn host(&self, net: NetId, side: Side) -> Option<HostId> {
        self.conns.get(&net).map(|conn| conn.hosts[slot(side)])
    }

    pub(crate) fn is_open(&self, net: NetId, side: Side) -> bool {
        self.conns.get(&net).is_some_and(|conn| conn.open[slot(side)])
    }

    /// Resets a connection: packets on their way are lost. Returns the ends that were open.
    pub(crate) fn reset(&mut self, net: NetId) -> Vec<(HostId, Side)> {
        let Some(conn) = self.conns.remove(&net) else { return Vec::new() };
        [Side::Dialer, Side::Listener]
            .into_iter()
            .filter(|side| conn.open[slot(*side)])
            .map(|side| (conn.hosts[slot(side)], side))
            .collect()
    }

    fn push(&mut self, now: Time, net: NetId, to: Side, packet: Packet) -> Option<Due> {
        let conn = self.conns.get_mut(&net)?;
        let (from_host, to_host) = (conn.hosts[slot(to.other())], conn.hosts[slot(to)]);
        let way = &mut conn.directions[slot(to)];
        let base = self.latency[from_host][to_host];
        let jitter = self.rng.below(u64::try_from(base.as_micros()).unwrap_or(0) / 4 + 20);
        let mut at = now + base + Duration::from_micros(jitter);
        if self.delays.0 > 0 && self.rng.chance(self.delays.0) {
            let most = u64::try_from(self.delays.1.as_micros()).unwrap_or(0);
            at = at + Duration::from_micros(self.rng.below(most));
        }
        let at = at.max(way.last);
        way.last = at;
        Some(Due { at, net, to, packet })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network() -> Network {
        Network::new(Rng::new(1, 1), 3, 500, 1500)
    }

    fn word(text: &'static str) -> Packet {
        Packet::Request(vec![Bytes::from_static(text.as_bytes())])
    }

    fn open_connection(net: &mut Network) -> NetId {
        let (id, due) = net.dial(Time::ZERO, 0, 1);
        assert!(matches!(due.unwrap().packet, Packet::Syn));
        assert!(matches!(net.accept(Time::from_millis(2), id).unwrap().packet, Packet::Accept));
        id
    }

    #[test]
    fn a_stream_keeps_its_order() {
        let mut net = network();
        let id = open_connection(&mut net);
        let mut last = Time::ZERO;
        for n in 0..200 {
            let due = net.send(Time::from_micros(3000 + n), id, Side::Dialer, word("x")).unwrap();
            assert!(due.at >= last, "{n}");
            last = due.at;
        }
    }

    #[test]
    fn a_cut_path_holds_packets_back_and_releases_them_in_order() {
        let mut net = network();
        let id = open_connection(&mut net);
        let a = net.send(Time::from_millis(3), id, Side::Dialer, word("a")).unwrap();
        let b = net.send(Time::from_millis(3), id, Side::Dialer, word("b")).unwrap();
        net.cut(0, 1);
        net.cut(0, 1);
        assert!(net.arrive(id, Side::Listener, a.packet).is_none());
        assert!(net.heal(Time::from_millis(9), 0, 1).is_empty(), "the second cut is still active");
        assert!(net.arrive(id, Side::Listener, b.packet).is_none());
        let free = net.heal(Time::from_millis(10), 0, 1);
        assert_eq!(free.len(), 1);
        assert!(
            net.arrive(id, Side::Listener, word("c")).is_none(),
            "new packets wait behind those held back"
        );
        let words: Vec<_> =
            net.release(id, Side::Listener).iter().map(|packet| format!("{packet:?}")).collect();
        assert!(
            words[0].contains("\"a\"") && words[1].contains("\"b\"") && words[2].contains("\"c\""),
            "{words:?}"
        );
        assert!(net.arrive(id, Side::Listener, word("d")).is_some());
    }

    #[test]
    fn one_direction_can_be_cut_alone() {
        let mut net = network();
        let id = open_connection(&mut net);
        net.cut(0, 1);
        assert!(net.arrive(id, Side::Listener, word("x")).is_none());
        assert!(net.arrive(id, Side::Dialer, word("x")).is_some());
    }

    #[test]
    fn a_machine_without_power_is_silent_until_it_is_back() {
        let mut net = network();
        let id = open_connection(&mut net);
        net.close_silently(id, Side::Listener);
        assert!(net.bounce(Time::from_millis(5), id, Side::Listener, false).is_none());
        let due = net.power_up(Time::from_millis(50), 1);
        assert_eq!(due.len(), 1);
        assert!(matches!(due[0].packet, Packet::Close));
        assert!(due[0].to == Side::Dialer);
        assert!(net.power_up(Time::from_millis(60), 1).is_empty());
    }

    #[test]
    fn a_closed_end_sends_nothing_and_the_last_close_removes_the_connection() {
        let mut net = network();
        let id = open_connection(&mut net);
        assert!(matches!(net.close(Time::from_millis(3), id, Side::Dialer).unwrap().packet, Packet::Close));
        assert!(net.send(Time::from_millis(4), id, Side::Dialer, word("x")).is_none());
        assert_eq!(net.ends_at(1), vec![(id, Side::Listener)]);
        net.close_silently(id, Side::Listener);
        assert!(net.host(id, Side::Dialer).is_none());
    }

    #[test]
    fn a_reset_closes_both_ends() {
        let mut net = network();
        let id = open_connection(&mut net);
        assert_eq!(net.reset(id), vec![(0, Side::Dialer), (1, Side::Listener)]);
        assert!(net.arrive(id, Side::Dialer, word("x")).is_none());
    }
}
