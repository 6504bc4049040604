//! The clients that the proxies could not move in the last switchover.

use std::time::Duration;

use tokio::time::timeout;

use crate::link::client::Client;

pub(crate) const WARNING: &str =
    "These clients could not be moved, so their libraries may repeat or drop a request:";
const LIMIT: Duration = Duration::from_secs(1);

/// One line for each proxy. Only the daemon that led the switchover has the list. Errors are ignored, because the
/// switchover has succeeded even if the daemon is too old or the user lacks the permission.
pub(crate) async fn clients(daemon: &mut Client, group: &str) -> Vec<String> {
    let Ok(Ok(reply)) = timeout(LIMIT, daemon.ask(&["SENTINEL", "FORWARDER", group, "*", "0"])).await else {
        return Vec::new();
    };
    reply.field("unmoved").unwrap_or_default().lines().map(str::to_owned).collect()
}
