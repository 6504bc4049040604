//! Ends the connections between two commands, before the process ends.

use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::clients::Clients;
use crate::drain::drain;
use crate::session::Awaited;
use crate::shared::{Ending, Holding, Shared};

/// How long the last replies may take.
const LIMIT: Duration = Duration::from_secs(2);
/// A client that has just connected gets this time for its login and its first commands.
const FIRST_COMMANDS: Duration = Duration::from_millis(100);
/// How long a command that can't be unblocked may still wait for its element.
const LAST_ELEMENT: Duration = Duration::from_millis(250);

/// `fleet` is dropped when the route must no longer change.
pub(crate) async fn stop(shared: &Shared, fleet: impl Sized) {
    shared.note("Stopping after the replies that are due");
    shared.stop.cancel();
    // The listeners accept their last clients.
    yield_now().await;
    if let Some(at) = shared.accepted_at.get() {
        sleep_until(at + FIRST_COMMANDS).await;
    }
    drop(fleet);
    let end = Instant::now() + LIMIT;
    shared.change_route(|route| {
        (route.holding, route.ending, route.patience) = (Holding::Yes, Ending::AfterReplies, Some(end));
    });
    let _ = timeout_at(end, async {
        drain(shared, end).await;
        end_blocked_commands(shared).await;
    })
    .await;
}

/// A server discards the reply for a client that leaves at the moment in which its element arrives. So a worker that gets
/// many jobs waits for its next one.
async fn end_blocked_commands(shared: &Shared) {
    let is_done = |clients: &Clients| {
        ![Awaited::Unblock, Awaited::Element, Awaited::Server].into_iter().any(|it| clients.any(it))
    };
    if timeout(LAST_ELEMENT, shared.clients.until(is_done)).await.is_err() {
        shared.warn(
            "Closing connections that are still blocked. A job that arrives at this moment can be lost. To prevent that, \
             give the forwarder's user +client|unblock, and the clients' users +client|id",
        );
        shared.change_route(|route| route.ending = Ending::WithoutWaiting);
        shared.clients.until(is_done).await;
    }
}
