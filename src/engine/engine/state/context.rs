//! The state that all groups share, and the context in which the rules of a group run.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;

use super::addresses::{Address, Lookup, Names};
use super::disk::Disk;
use super::duties::Duties;
use super::epoch::RecentEpoch;
use super::faults::Faults;
use super::group::Group;
use super::groups::GroupIndex;
use super::instance::InstanceRef;
use super::introductions::Introductions;
use super::jitter::Jitter;
use super::links::{LinkId, Links, PasswordChoice, Tag};
use super::outages::Outages;
use super::owners::Owners;
use super::periods::Periods;
use super::saves::Saves;
use super::scripts::Scripts;
use super::tilt::Tilt;
use super::timers::Timers;
use crate::protocol::resp::Reply;
use crate::protocol::signature;
use crate::types::action::{Action, Actions, Event, Level, Observation};
use crate::types::ids::{ClientId, GroupId, GroupName, SaveNo};
use crate::types::input::Secret;
use crate::types::settings::{Durability, Node};
use crate::types::time::Time;
use crate::types::warning_history::WarningHistory;

/// What happens when a save is finished.
#[derive(Debug)]
pub(crate) enum Deferred {
    /// A client gets one reply for success, the other for failure.
    Answer { client: ClientId, saved: Reply, failed: Reply },
    /// The coordination continues with that group.
    Continue(GroupId, Saved),
}

/// What the coordination has saved.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Saved {
    /// This daemon's vote at that epoch: it may ask the peers for theirs.
    OwnVote(u64),
    /// The promotion at that epoch: it may be announced.
    Commit(u64),
    /// A newer configuration: it may be followed.
    Adoption,
    /// This daemon's acceptance of its own claim's request, by the numbers of the ticket and the write. It counts only
    /// if the save has succeeded.
    Share(u64, u64),
}

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) my_id: String,
    pub(crate) node: Node,
    /// The directives of that kind, by group.
    pub(crate) durability: BTreeMap<GroupName, Durability>,
    pub(crate) current_epoch: u64,
    /// The highest epoch that is on the disk, or whose save failed. Hellos carry no later one.
    pub(crate) durable_epoch: u64,
    pub(crate) allow_scripts_reconfig: bool,
    pub(crate) announce_hostnames: bool,
    pub(crate) announce_ip: Option<String>,
    pub(crate) announce_port: u16,
    pub(crate) sentinel_user: Option<String>,
    pub(crate) sentinel_pass: Option<String>,
    /// Credentials that are read from files of their own.
    pub(crate) secrets: BTreeMap<Secret, String>,
    /// The previous passwords, for data nodes that refuse the current ones.
    pub(crate) former_passes: BTreeMap<Secret, String>,
    pub(crate) log_level: Level,
    pub(crate) periods: Periods,
    pub(crate) names: Names,
    pub(crate) links: Links,
    /// Which instance uses a link. A link to a peer may belong to several groups.
    pub(crate) owners: Owners,
    pub(crate) timers: Timers,
    /// The duties of new groups.
    pub(crate) duties: Duties,
    /// Links to peers, by the peers' ids. Groups share them.
    pub(crate) peer_links: BTreeMap<String, LinkId>,
    /// Daemons that hellos named and that have not confirmed their ids yet.
    pub(crate) introductions: Introductions,
    /// Another daemon that has this one's id, and when its last hello came.
    pub(crate) own_id_at: Option<(Address, Time)>,
    /// The daemons with another fleet key, as `host:port`, and when the last hello of each came.
    pub(crate) other_fleet_keys: BTreeMap<String, Time>,
    pub(crate) scripts: Scripts,
    pub(crate) tilt: Tilt,
    pub(crate) jitter: Jitter,
    pub(crate) saves: Saves<Deferred>,
    pub(crate) disk: Disk,
    pub(crate) last_save_failed: bool,
    /// The configuration file could not be written at the start. This daemon gives no vote before this time.
    pub(crate) no_vote_until: Option<Time>,
    /// Warnings that are not repeated.
    pub(crate) warning_history: WarningHistory,
    pub(crate) faults: Faults,
    pub(crate) crash_after_election: bool,
    pub(crate) crash_after_promotion: bool,
    /// The process was just delayed, and replies may still wait in its sockets. No instance is marked as down
    /// before this time.
    pub(crate) no_sdown_before: Time,
    /// The engine has been given all input that reached the process up to this time.
    pub(crate) input_complete_until: Time,
    /// Groups with an instance that may be down. This is decided when the engine has been given all input up
    /// to now.
    pub(crate) sdown_awaits_input: BTreeSet<GroupId>,
    /// Groups to evaluate again before the present input is done.
    pub(crate) marked: BTreeSet<GroupId>,
    /// Finds groups by their names and by the addresses of their primaries.
    pub(crate) index: GroupIndex,
    /// The current epoch, and since when it is current.
    pub(crate) recent_epoch: RecentEpoch,
    pub(crate) outages: Outages,
}

impl Shared {
    /// A message for other daemons, with a signature if the fleet has a key. `None` while the key is unknown.
    pub(crate) fn signed(&self, about: &str, text: String) -> Option<String> {
        if !self.node.has_fleet_key {
            return Some(text);
        }
        self.secrets.get(&Secret::FleetKey).map(|key| signature::sign(key, about, &text))
    }

    /// The message of another daemon, without its signature. `None` if the fleet has a key and the signature
    /// is missing or wrong.
    pub(crate) fn verified<'a>(&self, about: &str, text: &'a str) -> Option<&'a str> {
        if !self.node.has_fleet_key {
            return Some(text);
        }
        self.secrets.get(&Secret::FleetKey).and_then(|key| signature::verify(key, about, text))
    }
}

/// The context of one input.
pub(crate) struct Context<'a> {
    pub(crate) shared: &'a mut Shared,
    pub(crate) now: Time,
    pub(crate) out: &'a mut Actions,
    /// The earliest time at which the present group must be evaluated again, and the reason.
    pub(crate) wake: Option<(Time, &'static str)>,
}

impl Context<'_> {
    /// Whether `at` has come. If not, the group is evaluated again at that time.
    pub(crate) fn due(&mut self, at: Time, why: &'static str) -> bool {
        if at <= self.now {
            return true;
        }
        self.wake_at(at, why);
        false
    }

    /// Evaluates the group again at `at`, if that is in the future.
    pub(crate) fn wake_at(&mut self, at: Time, why: &'static str) {
        if at > self.now && self.wake.is_none_or(|(first, _)| at < first) {
            self.wake = Some((at, why));
        }
    }

    /// Requests a save of the whole state.
    pub(crate) fn save(&mut self) -> SaveNo {
        let save = self.shared.saves.ask(self.shared.current_epoch);
        self.shared.disk.requested(save, self.now);
        self.out.push(Action::Persist { save });
        save
    }

    /// Requests a save that holds a vote or an epoch. Replies that show either wait for it.
    pub(crate) fn save_vote(&mut self) -> SaveNo {
        let save = self.shared.saves.ask_for_vote(self.shared.current_epoch);
        self.shared.disk.requested(save, self.now);
        self.out.push(Action::Persist { save });
        save
    }

    pub(crate) fn after(&mut self, save: SaveNo, what: Deferred) {
        self.shared.saves.after(save, what);
    }

    pub(crate) fn reply(&mut self, client: ClientId, reply: Reply) {
        self.out.push(Action::Reply { client, reply });
    }

    /// Logs a plain line, without an event.
    pub(crate) fn log(&mut self, level: Level, group: Option<&Group>, text: String) {
        self.out.push(Action::Log { level, group: group.map(|group| group.name.clone()), text });
    }

    /// A warning that is not repeated for the same cause.
    pub(crate) fn warn_once(&mut self, group: Option<&Group>, cause: &str, text: String) {
        if self.shared.warning_history.should_log(cause, self.now) {
            self.log(Level::Warning, group, text);
        }
    }

    pub(crate) fn observe(&mut self, figure: Observation) {
        self.out.push(Action::Observe(figure));
    }

    /// An event about an instance: its description, then `rest`. A warning also runs the notification script.
    pub(crate) fn event(
        &mut self,
        level: Level,
        name: &'static str,
        group: &Group,
        which: &InstanceRef,
        rest: &str,
    ) {
        let payload = format!("{}{rest}", self.describe(group, which));
        let run_id = group.get(which).map(|instance| instance.run_id.clone()).filter(|id| !id.is_empty());
        self.emit(level, name, payload, Some(group), run_id);
    }

    /// An event about a group, with a payload that does not begin with an instance.
    pub(crate) fn group_event(&mut self, level: Level, name: &'static str, group: &Group, payload: String) {
        self.emit(level, name, payload, Some(group), None);
    }

    /// An event about the daemon itself.
    pub(crate) fn own_event(&mut self, level: Level, name: &'static str, payload: String) {
        self.emit(level, name, payload, None, None);
    }

    fn emit(
        &mut self,
        level: Level,
        name: &'static str,
        payload: String,
        group: Option<&Group>,
        run_id: Option<String>,
    ) {
        if level == Level::Warning
            && let Some(group) = group
            && let Some(script) = &group.options.notification_script
        {
            self.shared.scripts.queue(vec![script.clone(), name.to_owned(), payload.clone()]);
        }
        self.out.push(Action::Event(Event {
            level,
            name,
            payload,
            group: group.map(|group| group.name.clone()),
            run_id,
            epoch: self.shared.current_epoch,
        }));
    }

    /// `type name ip port`. For replicas and peers the primary follows.
    pub(crate) fn describe(&self, group: &Group, which: &InstanceRef) -> String {
        let hostnames = self.shared.announce_hostnames;
        let Some(instance) = group.get(which) else { return String::new() };
        let mut text = format!(
            "{} {} {} {}",
            instance.kind.word(),
            instance.name,
            instance.address.shown(hostnames),
            instance.address.port
        );
        if *which != InstanceRef::Primary {
            let primary = &group.primary.address;
            text.push_str(&format!(" @ {} {} {}", group.name, primary.shown(hostnames), primary.port));
        }
        text
    }

    /// Looks up a host without blocking.
    pub(crate) fn lookup(&mut self, host: &str) -> Lookup {
        self.shared.names.lookup(host, self.now, self.out)
    }

    /// Sends a request on a link's command connection. Returns false if there is none.
    pub(crate) fn send(&mut self, link: LinkId, args: Vec<Bytes>, tag: Tag) -> bool {
        let Some(conn) = self.shared.links.get_mut(link).and_then(|link| link.command.as_mut()) else {
            return false;
        };
        conn.pending.push_back(tag);
        self.out.push(Action::Send { conn: conn.id, args });
        true
    }

    /// Gives up a link. Its connections are closed when no other instance uses it.
    pub(crate) fn release(&mut self, link: LinkId) {
        for conn in self.shared.links.release(link) {
            self.out.push(Action::Close { conn });
        }
        if self.shared.links.get(link).is_none() {
            self.shared.peer_links.retain(|_, other| *other != link);
        }
    }

    /// Closes both connections of a link. The link stays and reconnects at once.
    pub(crate) fn drop_link(&mut self, link: LinkId) {
        let Some(state) = self.shared.links.get_mut(link) else { return };
        state.retry_at_once();
        state.role_refused = false;
        state.password = PasswordChoice::default();
        self.close_conns(link);
    }

    /// Closes the connections of a link. It reconnects when the next attempt is due.
    pub(crate) fn close_conns(&mut self, link: LinkId) {
        let Some(state) = self.shared.links.get(link) else { return };
        let conns: Vec<_> =
            [&state.command, &state.pubsub, &state.marks].into_iter().flatten().map(|conn| conn.id).collect();
        for conn in conns {
            self.shared.links.forget_conn(conn);
            self.out.push(Action::Close { conn });
        }
    }

    /// Whether that address leads to this daemon.
    pub(crate) fn is_own_address(&self, at: &Address) -> bool {
        let shared = &self.shared;
        let port = if shared.announce_port == 0 { shared.node.port } else { shared.announce_port };
        at.port == port
            && match &shared.announce_ip {
                Some(ip) => *ip == at.host,
                None => at.ip.is_some_and(|ip| shared.links.has_local_ip(ip)),
            }
    }

    /// The local address of the command connection to an instance. Peers can reach this daemon there.
    pub(crate) fn local_ip(&self, link: LinkId) -> Option<IpAddr> {
        self.shared.links.get(link).and_then(|link| link.command.as_ref()).and_then(|conn| conn.local)
    }
}

/// A request, from its words.
pub(crate) fn words<'a>(words: impl IntoIterator<Item = &'a str>) -> Vec<Bytes> {
    words.into_iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

pub(crate) fn half(period: Duration) -> Duration {
    period / 2
}
