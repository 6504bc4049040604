//! The daemon as a process: background, pid file, supervisor, scripts and exit codes.

pub mod background;
pub(crate) mod host;
pub mod scripts;
mod supervisor;

pub use host::ProcessHost;
pub use supervisor::Supervisor;

/// Exit status when the daemon can't start, or when a command fails.
pub const EXIT_REFUSED: u8 = 1;
/// Exit status after a panic of the engine: `EX_SOFTWARE` of sysexits.h.
pub const EXIT_INTERNAL_ERROR: u8 = 70;
/// Exit status after SENTINEL SIMULATE-FAILURE.
pub const EXIT_SIMULATED_CRASH: u8 = 99;
