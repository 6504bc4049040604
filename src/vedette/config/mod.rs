//! Loads the configuration, and writes the file as Sentinel does.
//!
//! [`grammar`] splits a text into lines and words. [`load()`] creates a [`Config`] from it. [`rewrite`]
//! merges the present state into the text of the file. [`store`] writes it to the disk.

mod admin;
pub mod directives;
pub mod general;
pub(crate) mod include;
pub mod kubernetes;
mod limits;
pub mod load;
mod no_effect;
mod numbers;
mod pause_line;
pub mod refusal;
pub mod repair;
pub mod rewrite;
mod rewrite_sentinel;
pub mod sentinel_lines;
mod set_line;
pub mod store;
mod strict_line;
pub mod system;
pub mod table;
pub mod values;

use std::path::PathBuf;

pub use self::kubernetes::Coordination;
#[doc(inline)]
pub use crate::files::{grammar, value};
pub use crate::protocol::identity::Identity;
#[doc(inline)]
pub use crate::sql::database_url;
pub use database_url::DatabaseUrl;
pub use directives::{Directives, HistoryPlace, KeepHistory, MessageForm, MessageReceiver};
pub use general::General;
pub use load::{Loaded, Sources, load};
pub use refusal::Refusal;

use crate::types::misread::MisreadNumbers;
use crate::types::settings::Settings;

/// The complete configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Absolute path of the file that stores the daemon's state. Empty without a file, which only
    /// `coordination kubernetes` allows.
    pub path: PathBuf,
    /// The directives that Sentinel shares with the data nodes.
    pub general: General,
    /// The `sentinel` lines.
    pub settings: Settings,
    /// The `vedette` lines.
    pub own: Directives,
    /// The settings for `coordination kubernetes`. `None`: the daemons vote by Sentinel's protocol.
    pub coordination: Option<Coordination>,
    /// The product that the daemon identifies as.
    pub identity: Identity,
    /// The numbers in `sentinel` lines that contain other text.
    pub misread_numbers: MisreadNumbers,
}

#[cfg(test)]
mod tests;
