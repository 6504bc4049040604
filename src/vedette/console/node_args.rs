//! The arguments of the commands about one data node.

use clap::Args;

use super::Failure;
use super::connection::ConnectArgs;
use super::group::ONLY;
use super::report::Mode;
use crate::agent::options::seconds;

#[derive(Args, Clone, Debug)]
pub(crate) struct NodeArgs {
    /// The group. [default: the only one]
    #[arg(default_value = ONLY, hide_default_value = true)]
    pub(super) group: String,
    /// The data node, as 'vedette status' shows it.
    #[arg(value_name = "HOST[:PORT]", default_value = ONLY, hide_default_value = true)]
    pub(super) node: String,
    /// Don't ask for confirmation.
    #[arg(short, long)]
    pub(super) yes: bool,
    #[command(flatten)]
    pub(super) mode: Mode,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

impl NodeArgs {
    /// clap fills the arguments from the left, so without a group the node stands a place too early.
    pub(super) fn arranged(mut self) -> Result<Self, Failure> {
        if self.node == ONLY {
            if !self.group.contains([':', '.']) {
                return Err(Failure::Usage(
                    "expected [GROUP] HOST:PORT, and the data node is missing".to_owned(),
                ));
            }
            std::mem::swap(&mut self.group, &mut self.node);
        }
        Ok(self)
    }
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
