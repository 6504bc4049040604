//! The arguments of `vedette backup` and `vedette restore`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::builder::{PathBufValueParser, TypedValueParser as _};
use clap::{ArgGroup, Args, Subcommand, ValueEnum};

use super::copy_args::CopyArgs;
use super::stream_args::{FindArgs, FollowArgs, PointArgs, positive};
use crate::agent::options::{duration, seconds};
use crate::backup::endpoint::Endpoint;
use crate::backup::fleet::{Fleet, Login, Nodes};
use crate::backup::import::{Files, Import, Input};
use crate::backup::keys::Identities;
use crate::backup::restore::Loader;
use crate::backup::scratch::Program;
use crate::backup::source::Source;
use crate::backup::store::{Allowed, Location, Store};
use crate::console::addresses::{Secretive, data_node};
use crate::console::connection::{BackupSettings, ConnectArgs, DEFAULT_STORE, StoreVariables};
use crate::console::group::ONLY;
use crate::console::{Failure, Output};

/// `prune` relies on this limit.
const LONGEST_TIMEOUT: Duration = Duration::from_hours(24);

/// Arguments of `vedette backup`.
#[derive(Args, Clone, Debug)]
pub struct BackupArgs {
    #[command(subcommand)]
    pub(super) command: BackupCommand,
}

impl BackupArgs {
    pub(in crate::console) const fn is_follower(&self) -> bool {
        matches!(self.command, BackupCommand::Follow(_))
    }
}

#[derive(Clone, Debug, Subcommand)]
pub(super) enum BackupCommand {
    /// Store a snapshot of a group, and verify it
    ///
    /// The snapshot comes from a replica if one has the primary's data. The user on the data nodes needs the rights
    /// +psync +replconf +info +ping, and in a Redis Cluster +cluster|nodes +cluster|info. The daemons get the result.
    Take(Box<TakeArgs>),
    /// Store each write of a group until stopped, so that any time can be restored
    ///
    /// It takes the snapshots that it needs, and prunes by --window. It needs Redis 7.0 or Valkey, and the rights of
    /// 'take'. It outlasts absent daemons, nodes and stores, and says so on standard error.
    Follow(Box<FollowArgs>),
    /// List stored writes by command, key and time, without their values
    ///
    /// Exit status: 1 if none matches.
    Find(Box<FindArgs>),
    /// List the snapshots in a store, and the time that can be restored
    ///
    /// Exit status: 1 if an object is known to be damaged, or --max-age isn't met.
    List(Box<ListArgs>),
    /// Read a snapshot back, and compare it with its checksum; with --load, let a server load it
    ///
    /// Without --snapshot it also reads the segments of a continuous backup, and --load replays the newest.
    Verify(Box<VerifyArgs>),
    /// Delete all but the newest snapshots, or the writes before a window
    ///
    /// As many verified snapshots always stay, and so does the largest one while the group has less than half its keys.
    /// Snapshots that a continuous backup needs stay, too.
    Prune(Box<PruneArgs>),
    /// Report the last state that a store had before an owner wrote into it
    #[command(hide = true)]
    Earlier {
        name: String,
        #[arg(long, value_parser = owner)]
        owner: String,
        #[command(flatten)]
        common: Box<Common>,
    },
    /// Run a scratch server that ends with its parent
    #[command(hide = true)]
    RunServer {
        parent: i32,
        #[arg(last = true)]
        command: Vec<OsString>,
    },
}

#[derive(Args, Clone, Debug)]
pub(super) struct TakeArgs {
    /// The group. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) group: String,
    /// The group's name in the store. [default: GROUP]
    #[arg(long = "as", value_name = "NAME")]
    pub(super) name: Option<String>,
    /// Encrypt the snapshot to this public key of age. May be given several times.
    #[arg(long, value_name = "KEY")]
    pub(super) encrypt_to: Vec<String>,
    /// How the new snapshot is verified.
    #[arg(long, value_enum, default_value_t)]
    pub(super) verify: Depth,
    /// After the verification, delete all but this many snapshots.
    #[arg(long, value_name = "COUNT", value_parser = count)]
    pub(super) keep: Option<usize>,
    /// Check the store and the source, and say what would be stored and deleted, but change nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Declare that this snapshot of an earlier release, and the others from its server, are this group's. They can
    /// then be pruned. May be given several times.
    #[arg(long, value_name = "SNAPSHOT")]
    pub(super) claim: Vec<String>,
    /// Store this text with the snapshot, such as before-upgrade.
    #[arg(long, value_name = "TEXT", value_parser = owner)]
    pub(super) label: Option<String>,
    /// If the newest snapshot with this label has another owner, verify that one and take none.
    #[arg(long, requires_all = ["label", "owner"])]
    pub(super) reuse: bool,
    /// Record that this group started empty, although the store has backups of an earlier --owner. While the group's
    /// backups have no keys, a restore of the newest state skips them. If they have keys, it asks you to choose.
    #[arg(long, requires = "owner")]
    pub(super) started_empty: bool,
    /// Mark the snapshot with this text. Only snapshots of the same owner are pruned.
    #[arg(long, value_name = "ID", value_parser = owner)]
    pub(super) owner: Option<String>,
    #[command(flatten)]
    pub(super) import: ImportArgs,
    #[command(flatten)]
    pub(super) source: SourceArgs,
    #[command(flatten)]
    pub(super) common: Common,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(super) enum Depth {
    /// Only the RDB file's CRC is checked, while it is received.
    None,
    /// The stored bytes are read back. This needs no private key.
    #[default]
    Checksum,
    /// A scratch server loads the stored snapshot.
    Load,
}

#[derive(Args, Clone, Debug)]
pub(super) struct ListArgs {
    /// The group's name in the store. Without it, all groups are listed.
    pub(super) name: Option<String>,
    /// Exit with 1 unless a verified snapshot is newer than this, such as 26h.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(super) max_age: Option<Duration>,
    #[command(flatten)]
    pub(super) store: StoreArgs,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

#[derive(Args, Clone, Debug)]
pub(super) struct VerifyArgs {
    /// The group's name in the store. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) name: String,
    /// Verify this snapshot instead of the newest.
    #[arg(long, value_name = "NAME")]
    pub(super) snapshot: Option<String>,
    /// Verify all snapshots.
    #[arg(long, conflicts_with = "snapshot")]
    pub(super) all: bool,
    /// Let a scratch server load the snapshot.
    #[arg(long)]
    pub(super) load: bool,
    #[command(flatten)]
    pub(super) common: Common,
}

#[derive(Args, Clone, Debug)]
pub(super) struct PruneArgs {
    /// The group's name in the store. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) name: String,
    /// The number of snapshots that stay. Damaged ones don't count.
    #[arg(long, value_name = "COUNT", value_parser = count, required_unless_present = "window")]
    pub(super) keep: Option<usize>,
    /// Delete the segments and the follower's snapshots that only earlier times need. The window ends at the newest
    /// restorable time.
    #[arg(long, value_name = "TIME", value_parser = positive)]
    pub(super) window: Option<Duration>,
    /// Prune the snapshots of this owner, instead of those without one.
    #[arg(long, value_name = "ID", value_parser = owner)]
    pub(super) owner: Option<String>,
    /// Only say what would be deleted.
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) store: StoreArgs,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

/// Arguments of `vedette restore`.
#[derive(Args, Clone, Debug)]
#[command(group(ArgGroup::new("where").required(true).args(["into", "into_group", "into_node"])))]
#[command(group(ArgGroup::new("direct").arg("file").conflicts_with_all(["snapshot", "time", "before", "position"])))]
pub struct RestoreArgs {
    /// The group's name in the store. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) name: String,
    /// Restore this snapshot, or 'latest', instead of the newest state. With a point, replay from this snapshot.
    #[arg(long, value_name = "NAME")]
    pub(super) snapshot: Option<String>,
    #[command(flatten)]
    pub(super) point: PointArgs,
    /// Write the files for a new server into this folder. With --server, first check that this program can load them.
    #[arg(long, value_name = "FOLDER", value_parser = PathBufValueParser::new().try_map(folder))]
    pub(super) into: Option<PathBuf>,
    /// If the folder has data, change nothing and exit with 0.
    #[arg(long, conflicts_with_all = ["into_group", "into_node"])]
    pub(super) skip_if_data: bool,
    /// If the store has no backup of the group, write nothing and exit with 0. A store that can't be read is an error.
    #[arg(long, conflicts_with_all = ["into_group", "into_node", "live", "file", "snapshot", "time", "before", "position"])]
    pub(super) if_exists: bool,
    /// Write this shard of a Redis Cluster, counted from 0, and a nodes.conf with its slots.
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["into_group", "into_node"])]
    pub(super) shard: Option<usize>,
    /// The number of shards of the new cluster. Fail if the snapshot has more.
    #[arg(long, value_name = "COUNT", value_parser = count, requires = "shard", conflicts_with_all = ["into_group", "into_node"])]
    pub(super) shards: Option<usize>,
    /// Copy the keys to the primary of this running group, or to the Redis Cluster of the node in --at.
    #[arg(long, value_name = "GROUP")]
    pub(super) into_group: Option<String>,
    /// Copy the keys to this running server, or to the Redis Cluster that it belongs to.
    #[arg(long, value_name = "HOST:PORT|URL", value_parser = Secretive(data_node))]
    pub(super) into_node: Option<Endpoint>,
    #[command(flatten)]
    pub(super) copy: CopyArgs,
    /// Don't ask for confirmation.
    #[arg(short, long)]
    pub(super) yes: bool,
    /// Read no store: take a new snapshot of the running group NAME, or of --node.
    #[arg(long, group = "direct")]
    pub(super) live: bool,
    #[command(flatten)]
    pub(super) import: ImportArgs,
    #[command(flatten)]
    pub(super) source: SourceArgs,
    #[command(flatten)]
    pub(super) common: Common,
}

/// The ways to a snapshot besides replication.
#[derive(Args, Clone, Debug)]
pub(super) struct ImportArgs {
    /// Take the data from an RDB file, an append-only file, or its folder, also compressed by gzip or zstd. A scratch server
    /// loads a copy. May be given several times, such as for the shards of a cluster.
    #[arg(long, value_name = "PATH", conflicts_with_all = ["node", "scan", "only_replicas"])]
    pub(super) file: Option<Vec<PathBuf>>,
    /// If a file is damaged, take the data before that place, and drop all after it.
    #[arg(long, requires = "file")]
    drop_damaged: bool,
    /// Read key by key into a scratch server, if the server refuses PSYNC. The result shows no single moment.
    #[arg(long, conflicts_with = "only_replicas")]
    pub(super) scan: bool,
    /// Go on with the scan if the server evicts keys, as a full cache does, or refuses writes for lack of memory.
    /// Evicted keys may be missing. It also allows one request for a very large list or string that keeps changing,
    /// which delays other clients.
    #[arg(long, requires = "scan")]
    allow_evictions: bool,
}

impl ImportArgs {
    pub(super) fn import(&self, common: &Common) -> Result<Option<Import>, Failure> {
        let paths = self.file.iter().flatten().map(std::path::absolute).collect::<Result<_, _>>()?;
        let file =
            self.file.is_some().then_some(Input::Files(Files { paths, drops_damaged: self.drop_damaged }));
        Ok(file
            .or(self.scan.then_some(Input::Scan { allows_evictions: self.allow_evictions }))
            .map(|from| Import { from, program: common.program() }))
    }
}

/// Where a new snapshot comes from.
#[derive(Args, Clone, Debug)]
pub(super) struct SourceArgs {
    /// Take the snapshot from this server, or from all shards of its Redis Cluster, and ask no daemon for one.
    /// The daemon in --at gets the result only if it lists this address in the group.
    #[arg(long, value_name = "HOST:PORT|URL", value_parser = Secretive(data_node))]
    pub(super) node: Option<Endpoint>,
    /// Fail rather than take the snapshot from the primary.
    #[arg(long)]
    only_replicas: bool,
    /// The longest time for receiving and storing the snapshot, in seconds or with a unit. At most 1d.
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = timeout)]
    timeout: Duration,
}

#[derive(Args, Clone, Debug)]
pub(super) struct StoreArgs {
    /// A folder, s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX. Keys and endpoint come from the
    /// variables AWS_*, GOOGLE_* or AZURE_*. [default: the environment variable VEDETTE_STORE, the file in --config, or
    /// /var/lib/vedette/backups]
    #[arg(long, value_name = "STORE")]
    store: Option<String>,
    /// The source of the data, such as production. It distinguishes groups with the same name in one store. [default: the
    /// environment variable VEDETTE_BACKUP_ORIGIN, or what the group's addresses and replication ids show]
    #[arg(long, value_name = "NAME", value_parser = owner)]
    origin: Option<String>,
    /// Accept an endpoint without TLS.
    #[arg(long)]
    allow_http: bool,
    /// Without keys in the environment, use the role of this machine or Pod, from the cloud's metadata address.
    #[arg(long)]
    instance_credentials: bool,
    /// Form of the output.
    #[arg(short, long, value_enum, default_value_t)]
    pub(super) output: Output,
    /// What the fleet's file says.
    #[arg(skip)]
    pub(super) file: BackupSettings,
}

/// The options of the commands that open snapshots.
#[derive(Args, Clone, Debug)]
pub(super) struct Common {
    #[command(flatten)]
    pub(super) store: StoreArgs,
    /// File with the private key of age, as age-keygen writes it.
    #[arg(long, value_name = "FILE")]
    pub(super) identity: Option<PathBuf>,
    /// The program of the scratch server. [default: redis-server or valkey-server]
    #[arg(long, value_name = "PROGRAM")]
    server: Option<PathBuf>,
    /// Also write the result as JSON into this file, even after a failure.
    #[arg(long, value_name = "FILE")]
    pub(super) report_file: Option<PathBuf>,
    #[command(flatten)]
    pub(super) logins: ConnectArgs,
    /// Directives of the scratch server, such as --loadmodule FILE.
    #[arg(last = true, value_name = "DIRECTIVES")]
    directives: Vec<OsString>,
}

impl StoreArgs {
    /// Acts as if `--store` had named the default store.
    pub(super) fn use_default(&mut self) {
        self.store = Some(DEFAULT_STORE.to_owned());
        self.file = BackupSettings::default();
    }

    pub(super) fn origin(&self) -> Result<Option<String>, crate::backup::Error> {
        let given = self.origin.clone().or_else(|| std::env::var("VEDETTE_BACKUP_ORIGIN").ok());
        let given =
            given.as_deref().map(str::trim).filter(|name| !name.is_empty()).or(self.file.origin.as_deref());
        let wrong = |why| crate::backup::Error::Usage(format!("VEDETTE_BACKUP_ORIGIN is wrong: {why}"));
        given.map(owner).transpose().map_err(wrong)
    }

    /// The store in the option or the variable.
    pub(super) fn given(&self) -> Option<String> {
        self.store.clone().or_else(|| std::env::var("VEDETTE_STORE").ok().filter(|text| !text.is_empty()))
    }

    pub(super) fn location(&self) -> Result<Location, Failure> {
        let given = self.given();
        Ok(Location::parse(given.as_deref().or(self.file.store.as_deref()).unwrap_or(DEFAULT_STORE))?)
    }

    pub(super) fn open(&self, create: bool) -> Result<Store, Failure> {
        let allowed = Allowed {
            http: self.allow_http || self.file.allows_http,
            instance_credentials: self.instance_credentials || self.file.uses_instance_credentials,
        };
        let added = self.file.variables.missing_in(&StoreVariables::of_process());
        Ok(Store::open_with(&self.location()?, allowed, create, &added)?)
    }
}

impl Common {
    pub(super) fn loader(&self) -> Result<Loader, Failure> {
        let identities = Identities::read(self.identity.as_deref())?;
        Ok(Loader { identities: Arc::new(identities), program: self.program() })
    }

    fn program(&self) -> Program {
        Program { given: self.server.clone(), arguments: self.directives.clone() }
    }
}

impl SourceArgs {
    /// The backup of another server must not be shown as that of the daemons' group.
    pub(super) async fn reports_to(&self, fleet: &Fleet, group: &str, logins: &ConnectArgs) -> bool {
        match &self.node {
            Some(node) => logins.names_daemon() && fleet.has_node(group, &node.address).await,
            None => true,
        }
    }

    pub(super) fn source(&self, group: &str, fleet: Fleet, login: Login) -> Source {
        let nodes = self
            .node
            .clone()
            .map_or_else(|| Nodes::OfGroup(fleet, group.to_owned()), |node| Nodes::One(node.address));
        Source { nodes, login, only_replicas: self.only_replicas, timeout: self.timeout, import: None }
    }
}

fn folder(path: PathBuf) -> Result<PathBuf, String> {
    let Some(why) = Location::doubt_about_folder(&path.to_string_lossy()) else { return Ok(path) };
    Err(format!(
        "it {why}. A running server belongs in --into-node; if you mean a folder of this name, give its whole path"
    ))
}

fn count(text: &str) -> Result<usize, &'static str> {
    text.parse().ok().filter(|count| *count > 0).ok_or("expected a number from 1 on")
}

pub(super) fn owner(text: &str) -> Result<String, &'static str> {
    if (1..=253).contains(&text.len()) { Ok(text.to_owned()) } else { Err("expected 1 to 253 bytes") }
}

fn timeout(text: &str) -> Result<Duration, String> {
    seconds(text, 1..=LONGEST_TIMEOUT.as_secs()).map(Duration::from_secs)
}
