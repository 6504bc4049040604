//! The connection of a claim to a data node, and the fencing on it.
//!
//! The connection sets its name, closes the connections of all other claims, which it finds by their names,
//! and reads INFO. Only then it sends commands. So no command of another claim can arrive later: a connection
//! that the node hasn't accepted yet begins with the same fencing, which closes this one, and this claim
//! notices that.

use std::collections::VecDeque;

use bytes::Bytes;

use super::messages::{Command, Details, NodeStatus, Role};
use super::node_status;
use crate::engine::state::addresses::Address;
use crate::engine::state::context::words;
use crate::engine::state::refusals::{Change, is_wrong_password};
use crate::protocol::client_list::field;
use crate::protocol::copy::DataCopy;
use crate::protocol::mark::Mark;
use crate::protocol::resp::Reply;
use crate::types::ids::{CallNo, ConnId};
use crate::types::time::Time;

/// Prefix of the name of a claim's connection.
const NAME: &str = "vedette-claim-";
/// Most connections that are closed one by one.
const MOST_CUT: usize = 256;

/// What the next reply answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    /// The result shows in a later reply.
    Ignored,
    /// A change in a transaction. The reply only shows whether it is queued.
    Queued(Change),
    /// A change outside the transaction, so that the node's role doesn't depend on it.
    Optional(Change),
    /// AUTH. A node without a password rejects it too, which is no failure.
    LoggedIn,
    /// CLIENT SETNAME. Without a name, other claims could not close this connection.
    Named,
    /// The node's mark. An error would abort a transaction, so it is read before.
    Mark,
    /// CLIENT LIST.
    Clients,
    /// MULTI. If it fails, the next commands would take effect at once.
    Begun,
    /// CLIENT KILL USER, available since Redis 6.0.
    CutUser,
    /// CLIENT KILL. If it fails, another claim's command can still arrive.
    Cut,
    /// INFO, after the other connections are closed.
    Info,
    /// EXEC. Its last part is INFO.
    Done,
}

/// What follows from a reply.
#[derive(Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "it is never stored")]
pub(crate) enum ReplyOutcome {
    /// More replies are expected.
    Nothing,
    /// These requests are sent next.
    Send(Vec<Vec<Bytes>>),
    /// A Sentinel is subscribed at the node. This is only checked while a missing Lease is created. Holds the
    /// name of the Sentinel's connection.
    ForeignSentinel(String),
    /// The reply to the fencing or to a command.
    Answer(CallNo, NodeStatus, Details),
    /// The connection can't be used any more. Holds the server's error, if there was one.
    Failed(Option<String>),
}

/// `K` identifies the node.
#[derive(Debug)]
pub(crate) struct FencedConnection<K> {
    pub(crate) conn: ConnId,
    pub(crate) node: K,
    pub(crate) address: Address,
    name: String,
    expected: VecDeque<Expected>,
    /// The call that waits for an answer, and its deadline.
    pending: Option<(CallNo, Time)>,
    /// The user that this member logs in as, unless it is the default user.
    user: Option<Bytes>,
    cut: bool,
    /// Set while a missing Lease is created, when no Sentinel may monitor the group: the ids of the members.
    /// Their connections have the same names as those of Sentinels.
    members: Option<Vec<String>>,
    /// Requests that are sent after MULTI succeeded, each with what its reply answers.
    after_multi: Vec<(Vec<Bytes>, Expected)>,
    /// Requests that are sent if the node carries out the change.
    after_change: Vec<(Vec<Bytes>, Expected)>,
    /// The change in the transaction.
    change: Option<Change>,
    /// The reply to a change, until the caller takes it.
    change_reply: Option<(Change, Reply)>,
    /// Every command of the transaction must succeed.
    strict: bool,
    /// The first error of a command in the transaction. The error of EXEC doesn't contain it.
    command_error: Option<String>,
    /// Set if the group has marks.
    pub(crate) mark_request: Option<Vec<Bytes>>,
    mark: Option<Mark>,
    /// The node's copy at its last answer.
    last_copy: DataCopy,
    /// A change of the role leaves the clients of a replica connected.
    pub(crate) keeps_readers: bool,
    /// By its last answer the node has been a replica of a real primary, so its clients are readers.
    has_readers: bool,
    /// Logs in with the former password.
    pub(crate) former: bool,
    /// If the node rejects the password, the caller can try the other one on a new connection.
    pub(crate) may_try_other: bool,
}

impl<K> FencedConnection<K> {
    pub(crate) fn new(
        (conn, call): (ConnId, CallNo),
        (node, address): (K, Address),
        life: u64,
        cut: bool,
        until: Time,
    ) -> Self {
        Self {
            conn,
            node,
            address,
            name: format!("{NAME}{life:x}-{}", conn.0),
            expected: VecDeque::new(),
            pending: Some((call, until)),
            user: None,
            cut,
            members: None,
            after_multi: Vec::new(),
            after_change: Vec::new(),
            change: None,
            change_reply: None,
            strict: false,
            command_error: None,
            mark_request: None,
            mark: None,
            last_copy: DataCopy::default(),
            keeps_readers: false,
            has_readers: false,
            former: false,
            may_try_other: false,
        }
    }

    /// Sets which password is used, and whether the caller can try the other one after it.
    pub(crate) fn with_password(self, former: bool, may_try_other: bool) -> Self {
        Self { former, may_try_other, ..self }
    }

    /// Whether the node's other connections are closed.
    pub(crate) const fn cuts(&self) -> bool {
        self.cut
    }

    /// Fails if a Sentinel monitors the node. `members` are the ids of this fleet's daemons, which can be
    /// subscribed too.
    pub(crate) fn without_sentinels(self, members: Vec<String>) -> Self {
        Self { members: Some(members), ..self }
    }

    /// The first requests.
    pub(crate) fn open(&mut self, auth: Option<Vec<Bytes>>, client: &str, info: &str) -> Vec<Vec<Bytes>> {
        self.user = auth.as_deref().and_then(user_of);
        let mut requests = Vec::new();
        if let Some(auth) = auth {
            self.ask(auth, Expected::LoggedIn, &mut requests);
        }
        self.ask(words([client, "SETNAME", &self.name]), Expected::Named, &mut requests);
        self.ask_mark(&mut requests);
        if self.cut {
            self.ask(words([client, "LIST"]), Expected::Clients, &mut requests);
        } else {
            self.ask(words([info]), Expected::Info, &mut requests);
        }
        requests
    }

    fn ask(&mut self, request: Vec<Bytes>, expected: Expected, requests: &mut Vec<Vec<Bytes>>) {
        self.expected.push_back(expected);
        requests.push(request);
    }

    fn ask_mark(&mut self, requests: &mut Vec<Vec<Bytes>>) {
        if let Some(request) = self.mark_request.clone() {
            self.ask(request, Expected::Mark, requests);
        }
    }

    /// Sends a command and INFO in one transaction. `until` is the deadline of the reply. `word` returns the
    /// name of a command on this server, where it can be renamed.
    pub(crate) fn command(
        &mut self,
        (call, until): (CallNo, Time),
        command: &Command,
        word: impl Fn(&'static str) -> String,
    ) -> Vec<Vec<Bytes>> {
        let mut requests = Vec::new();
        let [multi, slaveof, client, info, exec] = ["MULTI", "SLAVEOF", "CLIENT", "INFO", "EXEC"].map(word);
        let follow = |address: &str| {
            let (host, port) = address.rsplit_once(':').unwrap_or_default();
            words([slaveof.as_str(), host.trim_start_matches('[').trim_end_matches(']'), port])
        };
        let kill = |kind| (words([client.as_str(), "KILL", "TYPE", kind]), Expected::Optional(Change::Kill));
        let kills = || vec![kill("normal"), kill("pubsub")];
        let after_role = || if self.keeps_readers && self.has_readers { Vec::new() } else { kills() };
        let unpause = || (words([client.as_str(), "UNPAUSE"]), Expected::Optional(Change::Unpause));
        let (before, change, after) = match command {
            Command::Promote => {
                (Vec::new(), Some((words([slaveof.as_str(), "NO", "ONE"]), Change::Role)), after_role())
            }
            Command::Follow(address) => (Vec::new(), Some((follow(address), Change::Role)), after_role()),
            Command::Ask => (Vec::new(), None, Vec::new()),
            Command::BlockWrites(pause) => {
                let millis = pause.as_millis().max(1).to_string();
                (
                    Vec::new(),
                    Some((words([client.as_str(), "PAUSE", &millis, "WRITE"]), Change::Pause)),
                    Vec::new(),
                )
            }
            Command::Demote(address) => (Vec::new(), Some((follow(address), Change::Role)), Vec::new()),
            Command::UnblockWrites => (vec![unpause()], None, Vec::new()),
            Command::DisconnectClients => ([kills(), vec![unpause()]].concat(), None, Vec::new()),
        };
        // If one of these fails, no later step can correct it.
        self.strict = matches!(command, Command::BlockWrites(_) | Command::Demote(_));
        self.command_error = None;
        self.change = change.as_ref().map(|(_, change)| *change);
        self.ask_mark(&mut requests);
        for (part, expected) in before.into_iter().chain([(words([multi.as_str()]), Expected::Begun)]) {
            self.ask(part, expected, &mut requests);
        }
        let end = [(words([info.as_str()]), Expected::Ignored), (words([exec.as_str()]), Expected::Done)];
        let rest = change.map(|(part, change)| (part, Expected::Queued(change))).into_iter().chain(end);
        self.after_change = after;
        // CLIENT PAUSE waits until MULTI succeeded. Outside of a transaction it would block writes without
        // any use.
        if matches!(command, Command::BlockWrites(_)) {
            self.after_multi = rest.collect();
        } else {
            rest.for_each(|(part, expected)| self.ask(part, expected, &mut requests));
        }
        self.pending = Some((call, until));
        requests
    }

    /// Takes the next reply.
    pub(crate) fn handle_reply(&mut self, reply: &Reply, client: &str, info: &str) -> ReplyOutcome {
        let expected = self.expected.pop_front();
        let mut refused = refusal(reply);
        let changed = match (expected, self.change) {
            (Some(Expected::Optional(change)), _) => Some((change, reply)),
            (Some(Expected::Queued(change)), _) if refused.is_some() => Some((change, reply)),
            (Some(Expected::Done), Some(change)) => {
                Some(change).zip(reply.elements().and_then(<[Reply]>::first))
            }
            _ => None,
        };
        self.change_reply = changed.map(|(change, reply)| (change, reply.clone()));
        if matches!(expected, Some(Expected::Ignored | Expected::Queued(_))) && self.command_error.is_none() {
            self.command_error.clone_from(&refused);
        }
        if expected == Some(Expected::Done) {
            refused = refused.map(|error| self.command_error.take().unwrap_or(error));
        }
        let mark = self.mark;
        let answer = |own: &mut Self, info: Option<&Reply>| match (
            info.and_then(node_status::parse_all),
            own.pending.take(),
        ) {
            (Some((status, details)), Some((call, _))) => {
                own.has_readers = status.role != Role::Primary && status.was_linked;
                ReplyOutcome::Answer(call, status, Details { mark, ..details })
            }
            (None, _) | (_, None) => ReplyOutcome::Failed(refused.clone()),
        };
        match expected {
            None => ReplyOutcome::Failed(None),
            Some(Expected::LoggedIn)
                if self.may_try_other && refused.as_deref().is_some_and(is_wrong_password) =>
            {
                ReplyOutcome::Failed(refused)
            }
            Some(Expected::Mark) => {
                self.mark = Mark::of(reply);
                ReplyOutcome::Nothing
            }
            Some(Expected::Named) if refused.is_some() => ReplyOutcome::Failed(refused),
            Some(Expected::Named) => {
                self.may_try_other = false;
                ReplyOutcome::Nothing
            }
            Some(Expected::Cut) if refused.as_ref().is_some_and(|error| !is_already_closed(error)) => {
                ReplyOutcome::Failed(refused)
            }
            Some(
                Expected::Ignored
                | Expected::Queued(_)
                | Expected::Optional(_)
                | Expected::LoggedIn
                | Expected::Cut,
            ) => ReplyOutcome::Nothing,
            Some(Expected::Begun) if refused.is_some() => ReplyOutcome::Failed(refused),
            Some(Expected::Begun) => {
                let mut requests = Vec::new();
                for (part, expected) in std::mem::take(&mut self.after_multi) {
                    self.ask(part, expected, &mut requests);
                }
                if requests.is_empty() { ReplyOutcome::Nothing } else { ReplyOutcome::Send(requests) }
            }
            Some(Expected::Clients) => {
                let list = reply.text().filter(|_| refused.is_none());
                if let Some(one) =
                    list.zip(self.members.as_ref()).and_then(|(list, own)| foreign_sentinel(list, own))
                {
                    return ReplyOutcome::ForeignSentinel(one);
                }
                let mut requests = Vec::new();
                let others = list.map(|list| other_claims(list, &self.name));
                match (others.filter(|others| others.len() <= MOST_CUT), self.user.clone()) {
                    (Some(others), _) => {
                        for id in others {
                            self.ask(words([client, "KILL", "ID", id]), Expected::Cut, &mut requests);
                        }
                        self.ask(words([info]), Expected::Info, &mut requests);
                    }
                    // Without a list, or with a long one, all connections of this user are closed. Those of
                    // other users' clients stay.
                    (None, Some(user)) => {
                        let mut kill = words([client, "KILL", "USER"]);
                        kill.push(user);
                        kill.extend(words(["SKIPME", "yes"]));
                        self.ask(kill, Expected::CutUser, &mut requests);
                    }
                    (None, None) => self.cut_all(client, info, &mut requests),
                }
                ReplyOutcome::Send(requests)
            }
            Some(Expected::CutUser) => {
                let mut requests = Vec::new();
                if refused.is_some() {
                    self.cut_all(client, info, &mut requests);
                } else {
                    self.ask(words([info]), Expected::Info, &mut requests);
                }
                ReplyOutcome::Send(requests)
            }
            Some(Expected::Info) => answer(self, Some(reply).filter(|_| refused.is_none())),
            Some(Expected::Done) => {
                let parts = reply.elements().unwrap_or_default();
                let lacks = self.strict && parts.iter().any(|part| matches!(part, Reply::Error(_)));
                answer(self, parts.last().filter(|_| !lacks))
            }
        }
    }

    /// Adds what the node's earlier answers have shown. After a promotion its own report no longer says that its data come
    /// from a file, and monitoring may not have seen the process before.
    pub(crate) fn trace(&mut self, details: &mut Details) {
        if let Some(evidence) = &mut details.evidence {
            evidence.copy = evidence.copy.completed_by(&self.last_copy);
            self.last_copy = evidence.copy;
        }
    }

    /// The last reply, if it shows whether the node has carried out a change.
    pub(crate) const fn take_change_reply(&mut self) -> Option<(Change, Reply)> {
        self.change_reply.take()
    }

    /// The requests that follow a change of the role that the node has carried out.
    pub(crate) fn complete_change(&mut self) -> Vec<Vec<Bytes>> {
        let mut requests = Vec::new();
        for (part, expected) in std::mem::take(&mut self.after_change) {
            self.ask(part, expected, &mut requests);
        }
        requests
    }

    /// Closes the connections of all ordinary clients, and sends INFO.
    fn cut_all(&mut self, client: &str, info: &str, requests: &mut Vec<Vec<Bytes>>) {
        self.ask(words([client, "KILL", "TYPE", "normal"]), Expected::Cut, requests);
        self.ask(words([info]), Expected::Info, requests);
    }

    /// The deadline of the answer that is waited for.
    pub(crate) fn until(&self) -> Option<Time> {
        self.pending.map(|(_, until)| until)
    }
}

/// The server's error message.
fn refusal(reply: &Reply) -> Option<String> {
    let Reply::Error(error) = reply else { return None };
    Some(error.chars().filter(|c| !c.is_control()).take(120).collect())
}

/// The user name in an AUTH command, if it has one.
fn user_of(auth: &[Bytes]) -> Option<Bytes> {
    match auth {
        [_, user, _] => Some(user.clone()),
        _ => None,
    }
}

/// Whether CLIENT KILL failed because the connection is already closed.
fn is_already_closed(error: &str) -> bool {
    error.starts_with("ERR No such client")
}

/// The name of a subscriber's connection that belongs to a Sentinel and not to a member, if there is one.
fn foreign_sentinel(list: &str, members: &[String]) -> Option<String> {
    let names = list.lines().filter_map(|line| field(line, "name"));
    let mut foreign = names.filter(|name| {
        let id = name.strip_prefix("sentinel-").and_then(|rest| rest.strip_suffix("-pubsub"));
        id.is_some_and(|id| !id.is_empty() && !members.iter().any(|member| member.starts_with(id)))
    });
    foreign.next().map(|name| name.chars().filter(|c| !c.is_control()).take(40).collect())
}

/// The ids of other claims' connections.
fn other_claims<'a>(list: &'a str, own: &str) -> Vec<&'a str> {
    list.lines()
        .filter(|line| field(line, "name").is_some_and(|name| name.starts_with(NAME) && name != own))
        .filter_map(|line| field(line, "id"))
        .filter(|id| !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_digit()))
        .collect()
}

#[cfg(test)]
mod tests;
