//! Starts `vedette forward` for a bench.

use std::env;
use std::path::Path;

use crate::support::forwarder::Forwarder;
use crate::support::group::NAME;
use crate::support::stores::isolated;
use crate::support::{Group, Host};

/// Returns when the forwarder has a primary, and all daemons will wait for it. `VEDETTE_BENCH_FORWARDER` replaces `program`.
pub(crate) fn start(program: &Path, group: &Group, place: Option<&Host>, options: &[&str]) -> Forwarder {
    let mut command = isolated(env::var_os("VEDETTE_BENCH_FORWARDER").unwrap_or_else(|| program.into()));
    command.args(["forward", NAME]).args(options);
    command.args(group.sentinels.iter().map(|one| format!("--at={}:{}", one.host(), one.port())));
    let daemons = group.sentinels.len() as u64;
    let launch = || {
        let forwarder = Forwarder::launch(command);
        forwarder.wait_for("ready", 1);
        forwarder.wait_for("holding_daemons", daemons);
        forwarder
    };
    match place {
        Some(host) => host.run(launch),
        None => launch(),
    }
}
