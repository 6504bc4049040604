//! Arguments of `vedette demo`.

use std::path::PathBuf;

use clap::Args;

/// Show a failover with real processes: a primary, two replicas, three vedettes and a writer, on free ports
/// of 127.0.0.1.
///
/// The demo kills the primary and prints the timeline of the failover. Then it sends SENTINEL FAILOVER. The
/// processes stay up for redis-cli until Ctrl-C. No process and no file remain.
#[derive(Args, Clone, Debug, Default)]
pub struct DemoArgs {
    /// End after the two failovers instead of staying up.
    #[arg(long)]
    pub once: bool,

    /// Print plain lines on a terminal too.
    #[arg(long)]
    pub plain: bool,

    /// Keep the temporary folder with configuration files and logs.
    #[arg(long)]
    pub keep: bool,

    /// Program of the data nodes [default: redis-server or valkey-server on the PATH].
    #[arg(long, value_name = "PATH")]
    pub server_program: Option<PathBuf>,

    /// Run another daemon for comparison, such as redis-sentinel.
    #[arg(long, value_name = "PATH")]
    pub sentinel_program: Option<PathBuf>,
}
