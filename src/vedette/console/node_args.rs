//! The commands about one data node. [`super::Command`] is released, so it can't get them as variants.

use clap::Args;

use super::args::ConnectArgs;
use super::forward::ForwardArgs;
use crate::agent::options::seconds;

/// The commands about one data node.
#[derive(Clone, Debug, clap::Subcommand)]
pub(crate) enum NodeCommand {
    /// Decide that one node's data count: it becomes the primary, and the others copy it
    ///
    /// The node may be a replica, parked, restored, promoted by hand, or the primary itself. The command also works
    /// during a pause and in strict mode. Writes that only the other nodes have are lost.
    Promote(PromoteArgs),
    /// Let a running replica leave its group, with its data
    ///
    /// All daemons forget the node, and it becomes a primary of its own. All daemons must be up.
    Detach(NodeArgs),
    /// Give clients without Sentinel support one address that leads to the primary
    ///
    /// Clients log in with their own passwords. In a planned switchover their connections stay open, and one reply is
    /// slow. After a failover they are closed. No command runs twice. It runs until it is stopped.
    Forward(Box<ForwardArgs>),
}

#[derive(Args, Clone, Debug)]
pub(crate) struct NodeArgs {
    /// The group.
    pub(super) group: String,
    /// The data node, as 'vedette status' shows it.
    #[arg(value_name = "HOST:PORT")]
    pub(super) node: String,
    /// Don't ask for confirmation.
    #[arg(short, long)]
    pub(super) yes: bool,
    /// Which daemon to ask.
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

#[derive(Args, Clone, Debug)]
pub(crate) struct PromoteArgs {
    /// Reason for the decision, recorded in the log and the history.
    #[arg(long, value_name = "TEXT", default_value = "this node's data count", hide_default_value = true)]
    pub(super) reason: String,
    /// How long to wait for the promotion, in seconds or with a unit, such as 2m.
    #[arg(long, value_name = "TIME", default_value_t = 60, value_parser = |text: &str| seconds(text, 1..=3600))]
    pub(super) timeout: u64,
    #[command(flatten)]
    pub(super) target: NodeArgs,
}
