//! Inputs of the engine: everything that happens outside of it.

use std::net::IpAddr;

use bytes::Bytes;

use super::ids::{CheckId, ClientId, ConnId, GroupName, JobId, ResolveId, SaveNo};
use super::objects;
use super::time::Time;
use crate::protocol::commands;
use crate::protocol::resp::Reply;

/// One input.
#[derive(Clone, Debug, PartialEq)]
pub enum Input {
    /// Time has passed, and the deadline of [`super::Machine::next_deadline`] may be over. Can be sent at any
    /// time.
    Timer {
        /// Everything that arrived at the process before this time has been given to the engine. Silence
        /// after this time does not count when an instance is judged to be down, because its reply may still
        /// be unread in a socket.
        complete_until: Time,
    },
    /// A requested connection is queued because many others are being opened.
    Waiting {
        /// The connection.
        conn: ConnId,
    },
    /// A queued connection is being opened now.
    Begun {
        /// The connection.
        conn: ConnId,
    },
    /// A connection that [`super::Action::Connect`] asked for is open.
    Connected {
        /// The connection.
        conn: ConnId,
        /// Local address of the connection; hello messages announce it unless `announce-ip` is set.
        local: IpAddr,
    },
    /// A connection failed or ended. No further input comes from it. Not sent for connections that the engine
    /// closed itself.
    Disconnected {
        /// The connection.
        conn: ConnId,
        /// The operating system's error text, for the log.
        error: String,
        /// The connection was refused: the host answers, and nothing listens on that port.
        refused: bool,
    },
    /// A connection failed because of TLS. [`Input::Disconnected`] follows.
    TlsFailed {
        /// The connection.
        conn: ConnId,
        /// The reason, and what to correct.
        cause: String,
        /// Whether the other side answered during the handshake.
        alive: bool,
    },
    /// A reply or a published message arrived on a connection. Replies come in the order of the requests.
    Frame {
        /// The connection.
        conn: ConnId,
        /// The reply.
        reply: Reply,
    },
    /// A client sent SENTINEL, ROLE or PUBLISH. The server has already checked that the command exists, the
    /// number of arguments, the login and the client's rights. The engine answers with exactly one
    /// [`super::Action::Reply`], possibly later.
    Command {
        /// The client.
        client: ClientId,
        /// The command's full name in the command table, such as `sentinel|master`.
        name: &'static str,
        /// The command, then its arguments.
        args: Vec<Bytes>,
    },
    /// One write has dealt with all requests to save up to and including `upto`.
    Persisted {
        /// The newest request that the write includes.
        upto: SaveNo,
        /// Whether the write succeeded.
        ok: bool,
    },
    /// The answer to [`super::Action::Resolve`].
    Resolved {
        /// The question.
        id: ResolveId,
        /// The first address, if there is one.
        ip: Option<IpAddr>,
    },
    /// A credential from a file of its own was read for the first time, or has changed. It is never saved in
    /// the configuration file.
    Secret {
        /// Which credential.
        secret: Secret,
        /// Its value; `None` if the file is empty.
        value: Option<String>,
        /// Only for [`Secret::AuthPass`]: the previous password. It is sent to data nodes that refuse the new
        /// one.
        former: Option<String>,
    },
    /// The answer to [`super::Action::CheckExecutable`].
    Executable {
        /// The question.
        id: CheckId,
        /// For each path of the question, in the same order: whether it can be executed.
        ok: Vec<bool>,
    },
    /// A script was started, or can't be executed (`pid` is `None`). If processes, memory or descriptors ran
    /// out, the engine receives `ScriptEnded` with signal 99 instead, as in Sentinel, and tries again.
    ScriptStarted {
        /// The run.
        job: JobId,
        /// Its process id.
        pid: Option<u32>,
    },
    /// A script ended.
    ScriptEnded {
        /// The run.
        job: JobId,
        /// The exit code, or the signal that ended it.
        exit: ScriptExit,
    },
    /// The answer to [`super::Action::Rescue`].
    Rescued(Box<super::rescue::Outcome>),
    /// On Kubernetes: a watch reported something.
    Seen(objects::Seen),
    /// On Kubernetes: the answer to [`super::Action::Api`].
    Answered(objects::Answered),
    /// The process must end: hand over what is in progress. [`super::Action::Ended`] follows, at once if
    /// there is nothing to hand over.
    Terminate,
}

impl Input {
    /// A command whose name hasn't been looked up yet.
    #[must_use]
    pub fn command(client: ClientId, args: Vec<Bytes>) -> Self {
        let name = commands::requested(&args).map_or("", |spec| spec.full_name);
        Self::Command { client, name, args }
    }
}

/// How a script ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptExit {
    /// Exit code.
    Code(i32),
    /// Signal number.
    Signal(i32),
}

/// Credentials that can be read from files of their own.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Secret {
    /// User for the data nodes of one group, used instead of `auth-user`. `None`: for every group without a
    /// user.
    AuthUser(Option<GroupName>),
    /// Password for the data nodes of one group, used instead of `auth-pass`. `None`: for every group without
    /// a password.
    AuthPass(Option<GroupName>),
    /// Password for other daemons, used instead of `sentinel-pass`.
    SentinelPass,
    /// The key that signs messages between the daemons of a fleet.
    FleetKey,
}
