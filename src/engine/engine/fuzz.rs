//! Checks of the engine's internals for the fuzz targets.

use super::Engine;
use super::state::group::MAX_PEERS;
use super::state::links::MAX_PENDING;
use super::state::waiting::MAX_WAITING;
use super::votes::hello::MAX_DAEMONS;
use crate::protocol::hello::{ABSURD_EPOCH, Hello};
use crate::protocol::info::{Info, MAX_REPLICAS};

/// A hello must be the same after it is written and parsed again.
pub fn check_hello_round_trip(text: &str) {
    let Some(hello) = Hello::parse(text) else { return };
    let written = format!(
        "{},{},{},{},{},{},{},{}",
        hello.host,
        hello.port,
        hello.run_id,
        hello.epoch,
        hello.group,
        hello.primary_host,
        hello.primary_port,
        hello.config_epoch
    );
    assert_eq!(Hello::parse(&written), Some(hello));
}

/// An INFO must have the same meaning with both kinds of line ends.
pub fn check_info_line_ends(text: &str) {
    // The first CR of `\r\r\n` belongs to the text. After the replacement it would count as part of the line
    // end.
    if text.contains("\r\r\n") {
        return;
    }
    let plain = text.replace("\r\n", "\n");
    assert_eq!(Info::parse(text), Info::parse(&plain));
}

/// Checks the limits that hold whatever is received. Returns the current epoch, and the highest epoch of a
/// configuration.
pub fn check(engine: &Engine) -> (u64, u64) {
    for group in engine.state.groups.values() {
        assert!(group.replicas.len() <= MAX_REPLICAS && group.peers.len() <= MAX_PEERS);
        assert!(
            group.config_epoch <= ABSURD_EPOCH && group.ballot.epoch <= engine.state.shared.current_epoch
        );
        for link in
            group.instance_refs().iter().filter_map(|which| group.get(which)).map(|instance| instance.link)
        {
            let link = engine.state.shared.links.get(link);
            assert!(link.is_some_and(|link| link.pending() <= 2 * MAX_PENDING * link.users));
        }
    }
    assert!(engine.state.shared.peer_links.len() <= MAX_DAEMONS && engine.state.waiting.len() <= MAX_WAITING);
    assert!(engine.state.shared.current_epoch <= ABSURD_EPOCH);
    assert!(engine.state.shared.durable_epoch <= engine.state.shared.current_epoch);
    assert!(engine.state.shared.marked.is_empty(), "a marked group was not evaluated");
    let configured = engine.state.groups.values().map(|group| group.config_epoch).max();
    (engine.state.shared.current_epoch, configured.unwrap_or(0))
}
