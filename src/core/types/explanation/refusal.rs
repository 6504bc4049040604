//! A command that a data node has refused.

use serde::{Deserialize, Serialize};

use super::text::{Moment, span};

/// A command that changes a data node, and that the node has refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Refusal {
    /// `host:port`.
    #[doc(hidden)]
    pub node: String,
    /// The command, without its arguments.
    #[doc(hidden)]
    pub command: String,
    /// The server's words.
    #[doc(hidden)]
    pub reply: String,
    /// What follows from it, as a sentence.
    #[doc(hidden)]
    pub effect: String,
    /// When the node last refused it.
    #[doc(hidden)]
    pub at: Moment,
}

/// After this time, in milliseconds, it is unknown whether a node would refuse the command again.
const CERTAIN_FOR: u64 = 300_000;

impl Refusal {
    /// Whether it is a refusal of that node to change its role.
    pub(super) fn is_about_role(&self, node: &str) -> bool {
        self.node == node && self.command == "SLAVEOF"
    }

    /// Whether it is a recent refusal of that node to change its role.
    pub(super) fn prevents_promotion(&self, node: &str, now: Moment) -> bool {
        self.is_about_role(node) && now.saturating_sub(self.at) < CERTAIN_FOR
    }

    /// All of it, in sentences.
    #[doc(hidden)]
    pub fn text(&self, now: Moment) -> String {
        let Self { node, command, reply, effect, at } = self;
        format!("{node} refused {command} {} ago: \"{reply}\". {effect}", span(now.saturating_sub(*at)))
    }
}
