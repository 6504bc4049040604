//! All commands, with their help texts.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::agent::{BootArgs, LeaveArgs, ReadyArgs};
use crate::console::acl::AclArgs;
use crate::console::args::{
    ConfigArgs, DoctorArgs, ExplainArgs, GetArgs, HistoryArgs, ListArgs, ResetArgs, StatusArgs,
    SwitchoverArgs, WatchArgs,
};
use crate::console::backup::{BackupArgs, RestoreArgs};
use crate::console::change_args::{AddArgs, PauseArgs, RemoveArgs, ResumeArgs, SetArgs};
use crate::console::convert::ConvertArgs;
use crate::console::forward::ForwardArgs;
use crate::console::node_args::{NodeArgs, PromoteArgs};
use crate::console::{Mode, Output};
use crate::demo::DemoArgs;
use crate::init::InitArgs;
use crate::manager::{ManagerArgs, RecordArgs, UiArgs};
use crate::operator::OperatorArgs;

/// The commands other than the daemon.
#[derive(Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process has one value")]
pub(super) enum Command {
    /// Show whether clients can write, what vedette is doing, and what you should do
    ///
    /// Exit status: 0 if all groups are healthy, 1 if a group has no primary or a failover would fail. Without --at, it
    /// isn't 0 while this machine's daemon is stopped, if the fleet lists that daemon and you may read its file.
    ///
    /// If --at names a node of a Redis Cluster, it shows that cluster's shards and slots. The user and the
    /// password are then those of its nodes.
    Status(StatusArgs),
    /// List the groups, with their primaries
    List(ListArgs),
    /// Show the events of a failover as they happen
    Watch(WatchArgs),
    /// Explain which replica would be promoted, why the others would not, and what helps
    Explain(ExplainArgs),
    /// Check what would make a failover fail; changes nothing
    ///
    /// With a login on the data nodes it checks their settings, too. That user needs the rights to run CONFIG GET, CLIENT
    /// LIST and ACL DRYRUN.
    ///
    /// Exit status: 0 if a failover would work in every group, 1 if not.
    ///
    /// If --at names a node of a Redis Cluster, it checks that cluster.
    Doctor(DoctorArgs),
    /// Show past failovers, and how long each phase took
    History(HistoryArgs),
    /// Show the settings of a group, or one of them
    ///
    /// Times are in milliseconds. No password is shown.
    Get(GetArgs),
    /// Change a setting of a group on all daemons
    ///
    /// Exit status: 0 if all daemons have confirmed it, 1 if not.
    Set(SetArgs),
    /// Move the primary's role to the best replica or a chosen one, without losing a write
    Switchover(SwitchoverArgs),
    /// Make one node the primary, and overwrite the others with its data; can lose writes
    ///
    /// Writes that only the other nodes have are lost: to move the role without a loss, use 'vedette switchover'. The node
    /// may be a replica, parked, restored, promoted by hand, or the primary itself. The command also works during a
    /// pause and in strict mode.
    #[command(override_usage = "vedette promote [OPTIONS] [GROUP] <HOST[:PORT]>")]
    Promote(PromoteArgs),
    /// Let a running replica leave its group, with its data
    ///
    /// All daemons forget the node, and it becomes a primary of its own. All daemons must be up.
    #[command(override_usage = "vedette detach [OPTIONS] [GROUP] <HOST[:PORT]>")]
    Detach(NodeArgs),
    /// Forget the replicas and daemons that are gone, on every daemon
    Reset(ResetArgs),
    /// Stop automatic failovers of a group for some time, on all daemons
    Pause(PauseArgs),
    /// End the pause of a group, on all daemons
    Resume(ResumeArgs),
    /// Let all daemons monitor another group
    ///
    /// The daemons store the login in --node-user and --node-pass-file. Only these two options give it, no variable and
    /// no file.
    Add(AddArgs),
    /// Let all daemons stop monitoring a group; its data nodes keep running
    Remove(RemoveArgs),
    /// Take, list, verify and prune snapshots in a folder or an object storage
    Backup(BackupArgs),
    /// Bring a snapshot back: into a folder for a new server, or into a running group
    ///
    /// It overwrites keys only with --replace or --exact, and deletes keys only with --exact. A folder must have no data.
    /// Before it copies keys into a running group, it says how many and asks. That needs redis-server or valkey-server on
    /// this machine, and memory for the whole snapshot.
    Restore(RestoreArgs),
    /// Give clients without Sentinel support one address that leads to the primary
    ///
    /// Clients log in with their own passwords. In a planned switchover their connections stay open, and one reply is
    /// slow. After a failover they are closed. The proxy repeats no command, but a library may do so after a closed
    /// connection. The proxy runs until it is stopped, and asks all daemons in --at.
    Forward(ForwardArgs),
    /// Write the configuration file for a running group, and print the next commands
    ///
    /// It asks the servers for their roles and settings, and changes nothing there. If daemons monitor the group
    /// already, the file gets their name for the group and their settings. It never overwrites a file. Exit status:
    /// 0 if the file was written, 1 if not. Its options become the daemon's settings, so it reads no fleet.conf.
    Init {
        #[command(flatten)]
        args: InitArgs,
        #[command(flatten)]
        mode: Mode,
    },
    /// Print the ACL line with the permissions that a daemon, a proxy, a backup or a restore needs
    ///
    /// Replace PASSWORD, and add the line to the configuration file or the ACL file of every server. The command connects
    /// to nothing.
    Acl(AclArgs),
    /// Show the addresses, credentials and store that commands use, and where each setting comes from
    ///
    /// It sends no command to a server, and shows no password. For the settings of a group, use 'vedette get'.
    Config(ConfigArgs),
    /// Show a failover on real processes.
    Demo(DemoArgs),
    /// Prepare a data node's Pod: Redis then starts without a role, and the vedettes assign one
    ///
    /// For an init container. It copies this program and boot.conf into a folder that the data node's
    /// container also mounts. Start Redis in that container with "/vedette/vedette boot exec redis-server
    /// ...", or end its redis.conf with "include /vedette/boot.conf". Redis then starts as a replica of a
    /// closed port, also when only its container restarts. Until the vedettes assign its role, it accepts no
    /// writes, and no replica can copy its data: a primary that restarts without data doesn't erase its
    /// replicas.
    Boot(BootArgs),
    /// Check whether a data node is ready: a rolling update then waits until a new replica has its data
    ///
    /// For the readiness probe of a data node's container. A primary is ready, and so is a replica that is in
    /// sync or was in sync before. A new replica is ready after its first synchronization, or if the vedettes
    /// know no working primary that it could copy data from. Exit status: 0 if the node is ready; 1 if not,
    /// with the reason on standard error.
    Ready {
        #[command(flatten)]
        args: ReadyArgs,
        /// The data node belongs to a Redis Cluster. A primary is ready if it has slots and knows an owner for all
        /// slots, and a replica after its first synchronization. No vedette is asked.
        #[arg(long)]
        cluster: bool,
    },
    /// Move the primary's role to a replica before this data node stops
    ///
    /// For the preStop hook of a data node's container. If the node is the primary that the vedettes know,
    /// this command requests a planned switchover (SENTINEL FAILOVER) and waits until another node is the
    /// primary. --within sets the longest wait; after 30 seconds it continues only while a replica
    /// synchronizes. Exit status: 0 if the node isn't the primary, or if the node or the vedettes don't
    /// answer; 1 if it is still the primary at the end, or if a password, certificate or group name is wrong.
    Leave {
        #[command(flatten)]
        args: LeaveArgs,
        /// The data node belongs to a Redis Cluster. A primary sends its best replica CLUSTER FAILOVER. No vedette is
        /// asked.
        #[arg(long)]
        cluster: bool,
    },
    /// Run a highly available Redis or Valkey on Kubernetes for each RedisGroup
    ///
    /// It creates the Services, Pods, passwords and vedettes of each RedisGroup, and replaces the Pods one by one
    /// when the RedisGroup changes. While it is down, failovers work as always.
    Operator(OperatorArgs),
    /// Open a page that creates, scales, backs up and restores the RedisGroups of a Kubernetes cluster
    ///
    /// It acts with the identity of your kubeconfig, and needs no installation in the cluster besides the operator. It
    /// listens on 127.0.0.1, and answers only a browser that has the key in the printed address.
    Ui(UiArgs),
    /// Serve the same page for a team, behind an Ingress or a gateway
    ///
    /// It has no rights of its own. Each request must carry the Kubernetes token of its user.
    Manager(ManagerArgs),
    /// Write the groups, instances, backups and changes of a Kubernetes cluster into an SQL database
    ///
    /// It only reads from the API server. The manager shows these records, also after their objects are deleted. While
    /// the database is down, changes wait in memory.
    Record(RecordArgs),
    /// Lower the epochs in a configuration file if they are so high that no failover is possible any more
    ///
    /// Stop all daemons that monitor the same groups, repair the file of each one, and start them again. This
    /// also works for the files of redis-sentinel and valkey-sentinel.
    Repair(RepairArgs),
    /// Rewrite a stopped daemon's configuration file, so that redis-sentinel can use it
    ///
    /// It copies the passwords from their files into the configuration, and turns the 'vedette' lines into comments. Exit
    /// status: 0 if the file can be used, 1 if not.
    Convert(ConvertArgs),
    /// Print the version, and the commit that it was built from
    Version {
        /// Form of the output.
        #[arg(short, long, value_enum, default_value_t)]
        output: Output,
    },
    /// Print the manual page in roff format.
    Man,
    /// Print a completion script for a shell.
    Completions {
        /// The shell.
        #[arg(value_enum)]
        shell: clap_complete::Shell,
    },
}

#[derive(Args, Debug)]
pub(super) struct RepairArgs {
    /// The configuration file.
    pub(super) file: PathBuf,
    #[command(flatten)]
    pub(super) mode: Mode,
}
