//! The command line: that of redis-sentinel, and the commands, which exist only under the program name `vedette`.
//!
//! `commands.rs` has the one enum of all commands, and `run.rs` its one dispatch. `released.rs` has the public types.

mod commands;
mod definition;
mod directives;
mod manual;
mod order;
mod released;
mod request;
mod run;
mod version;

pub use self::definition::Cli;
pub use self::manual::{completions, manual};
pub use self::released::{Invocation, Tool, parse};
pub use self::request::{first_file_hint, usage_status};
#[doc(hidden)]
pub use self::run::main;
#[doc(hidden)]
pub use self::version::commit_of_checkout;

#[cfg(test)]
mod tests;
