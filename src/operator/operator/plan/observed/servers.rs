//! What the servers of a group report, the commands that they get, and their replies.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::protocol::copy::DataCopy;
use crate::protocol::info::{Details, Info};
use crate::protocol::role::Role;
use crate::redis_cluster;
use crate::types::explanation::WriteState;

/// A command that changes a server. Repeating it does no harm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::operator) enum Command {
    /// ACL SETUSER, with a name and its rules.
    SetUser(String, String),
    /// ACL DELUSER.
    DeleteUser(String),
    /// CONFIG SET, with a directive and its value.
    Set(String, String),
    /// REPLICAOF, with a host and a port. Only for a group that has no primary yet.
    Follow(String, String),
}

impl Command {
    /// What it changes: a directive, or `user NAME`.
    pub(in crate::operator) fn subject(&self) -> String {
        match self {
            Self::SetUser(name, _) | Self::DeleteUser(name) => format!("user {name}"),
            Self::Set(name, _) => name.clone(),
            Self::Follow(..) => "replicaof".to_owned(),
        }
    }
}

/// What a server said about itself, before it got any command.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct Report {
    /// Its product and version, such as `Valkey 9.0.1`.
    pub(in crate::operator::plan) product: String,
    /// Major and minor version of Redis. Valkey reports the one whose files it reads.
    pub(in crate::operator::plan) version: (u32, u32),
    pub(in crate::operator::plan) uptime_seconds: u64,
    pub(in crate::operator::plan) run_id: String,
    pub(in crate::operator::plan) is_primary: bool,
    /// Whether it is a replica whose link is up.
    pub(in crate::operator::plan) is_linked: bool,
    /// Whether it is a replica that has not finished a synchronization since its start.
    pub(in crate::operator::plan) was_never_linked: bool,
    /// The host and the port that it replicates from.
    pub(in crate::operator::plan) followed: (String, String),
    /// Whether a full synchronization is under way.
    pub(in crate::operator::plan) is_receiving: bool,
    /// The bytes of it that have arrived.
    pub(in crate::operator::plan) received_bytes: u64,
    /// All bytes that it has received from primaries since its start.
    pub(in crate::operator::plan) replicated_bytes: u64,
    pub(in crate::operator) is_loading: bool,
    /// Bytes of the replication stream that it has.
    pub(in crate::operator::plan) offset: u64,
    /// `None` while it loads its data.
    pub(in crate::operator::plan) copy: Option<DataCopy>,
    /// For each replica that it has, the address and the seconds since the last acknowledgement.
    pub(in crate::operator::plan) lags: BTreeMap<String, u64>,
    pub(in crate::operator::plan) writes: WriteState,
    /// The bytes that it compares with `maxmemory`.
    pub(in crate::operator::plan) data_bytes: u64,
    /// Whether it has an append-only file that isn't being written anew.
    pub(in crate::operator::plan) has_complete_file: bool,
    /// Whether its last attempt to write that file anew has failed.
    pub(in crate::operator::plan) has_failed_rewrite: bool,
    /// Whether its last attempt to save a snapshot has failed.
    pub(in crate::operator::plan) has_failed_save: bool,
    /// Whether it has loaded a module that is not part of the server.
    pub(in crate::operator::plan) has_modules: bool,
    /// The highest number of a database with keys, plus one.
    pub(in crate::operator::plan) used_databases: u64,
    /// Whether the last snapshot that it has loaded had keys, also as the base of an append-only file.
    pub(in crate::operator::plan) has_loaded_keys: bool,
    /// Whether it has taken over the data of another primary since its start.
    pub(in crate::operator::plan) was_promoted: bool,
    /// What it knows about its Redis Cluster.
    pub(in crate::operator) cluster: Option<Arc<redis_cluster::Report>>,
    /// Its users, each as a line of an ACL file.
    pub(in crate::operator) users: Vec<String>,
    /// The values of the directives that it was asked for, and knows.
    pub(in crate::operator) settings: BTreeMap<String, String>,
    /// Whether it presents another certificate than the newest.
    pub(in crate::operator) has_old_certificate: bool,
    /// Whether the operator could only connect without a certificate of its own.
    pub(in crate::operator) refuses_certificate: bool,
}

impl Report {
    /// Reads the reply to INFO.
    pub(in crate::operator) fn from_info(text: &str) -> Self {
        let info = Info::parse(text).unwrap_or_default();
        let details = Details::parse(text);
        let online = info.replicas.iter().filter(|replica| replica.online);
        Self {
            product: details.product().map(|(name, version)| format!("{name} {version}")).unwrap_or_default(),
            version: info.version.unwrap_or_default(),
            uptime_seconds: details.uptime_seconds.unwrap_or_default(),
            run_id: info.run_id.to_owned(),
            is_primary: info.role == Some(Role::Primary),
            is_linked: info.link_up,
            was_never_linked: info.was_never_linked(),
            followed: info
                .primary
                .map(|(host, port)| (host.to_owned(), port.to_string()))
                .unwrap_or_default(),
            is_receiving: info.synchronizes,
            received_bytes: details.sync_read_bytes.unwrap_or_default(),
            replicated_bytes: details.replicated_bytes.unwrap_or_default(),
            is_loading: info.loading || info.async_loading,
            offset: info.offset(),
            copy: DataCopy::of(&info),
            lags: online.filter_map(|replica| Some((replica.host.to_owned(), replica.lag?))).collect(),
            writes: WriteState::of(&info),
            data_bytes: info.memory.counted(),
            has_complete_file: info.appends && !info.rewrites,
            has_failed_rewrite: info.has_failed_rewrite,
            has_failed_save: details.has_failed_save == Some(true),
            has_loaded_keys: info.files.loaded_keys > Some(0),
            has_modules: details.has_added_modules(),
            // A server that has started as an empty replica has a fork too, at the start of its stream.
            was_promoted: info.fork.is_some_and(|fork| fork > 1),
            used_databases: details
                .databases
                .last_key_value()
                .map_or(0, |(highest, _)| u64::from(*highest) + 1),
            ..Self::default()
        }
    }

    /// Whether it answers writes with MISCONF, because it can't write one of its files.
    pub(in crate::operator::plan) fn has_disk_error(&self) -> bool {
        let needs_snapshots = self.setting("save").is_some_and(|points| !points.is_empty())
            && self.setting("stop-writes-on-bgsave-error") != Some("no");
        self.writes.has_failed_write || self.has_failed_save && needs_snapshots
    }

    pub(in crate::operator::plan) fn setting(&self, name: &str) -> Option<&str> {
        self.settings.get(name).map(String::as_str)
    }
}

/// Why a server couldn't be asked, or didn't get all its commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::operator) enum Failure {
    /// No reply arrived.
    Silent(String),
    /// It refuses the operator.
    Refused(String),
}

/// What came from one server.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct Answer {
    pub(in crate::operator) report: Option<Report>,
    pub(in crate::operator) failure: Option<Failure>,
    /// Whether it accepts a connection, and closes it at once.
    pub(in crate::operator) closes_connections: bool,
    /// Whether the readiness probe in its Pod reports that its process stands still.
    pub(in crate::operator) hangs: bool,
    /// The errors with which it answered commands, by [`Command::subject`].
    pub(in crate::operator) errors: BTreeMap<String, String>,
}

/// What came from all servers that run.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct Servers {
    /// Whether they were asked.
    pub(in crate::operator) are_asked: bool,
    /// By the names of their Pods.
    pub(in crate::operator) answers: BTreeMap<String, Answer>,
}

impl Servers {
    /// What came from these Pods.
    pub(in crate::operator::plan) fn of<'p>(&self, pods: impl Iterator<Item = &'p str>) -> Self {
        let answers = pods.filter_map(|pod| Some((pod.to_owned(), self.answers.get(pod)?.clone())));
        Self { are_asked: self.are_asked, answers: answers.collect() }
    }

    /// The report of the server in this Pod.
    pub(in crate::operator) fn report(&self, pod: &str) -> Option<&Report> {
        self.answers.get(pod)?.report.as_ref()
    }

    pub(in crate::operator::plan) fn reports(&self) -> impl Iterator<Item = (&str, &Report)> {
        self.answers.iter().filter_map(|(pod, answer)| Some((pod.as_str(), answer.report.as_ref()?)))
    }

    /// Whether the server has got all its commands, and is a primary or a replica whose link is up.
    pub(in crate::operator::plan) fn is_in_sync(&self, pod: &str) -> bool {
        let report = self.answers.get(pod).filter(|answer| answer.failure.is_none());
        report
            .and_then(|answer| answer.report.as_ref())
            .is_some_and(|report| report.is_primary || report.is_linked)
    }

    /// Whether the server was asked, and gave no reply.
    pub(in crate::operator::plan) fn is_silent(&self, pod: &str) -> bool {
        self.answers.get(pod).is_some_and(|answer| matches!(answer.failure, Some(Failure::Silent(_))))
    }

    /// Whether all present the newest certificate.
    pub(in crate::operator::plan) fn have_new_certificates(&self) -> bool {
        self.are_asked
            && self.answers.values().all(|answer| answer.failure.is_none())
            && self.reports().all(|(_, report)| !report.has_old_certificate)
    }
}
