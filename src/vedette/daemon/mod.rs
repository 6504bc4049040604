//! The event loop that drives the engine, with its clock, timer, random numbers, name resolution, log and
//! saved state.

mod backups;
pub mod clock;
mod credential;
mod driver;
pub(crate) mod file_saver;
mod followers;
mod group_passwords;
pub(crate) mod journal;
pub mod kubernetes;
mod ports;
mod rate_limiter;
mod recorder;
mod resolver;
pub(crate) mod secrets;
mod store;
mod timer;

pub(crate) use self::credential::Credential;
pub(crate) use self::driver::handle::PER_TURN;
pub use self::driver::{Driver, Parts};
pub use self::ports::{Api, Journal, Saver, Saving};
pub(crate) use self::resolver::MAX_LOOKUPS;
pub use crate::metrics::ClientStats;
pub use vedette_io::random;

#[cfg(test)]
pub(crate) mod tests;
