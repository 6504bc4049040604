//! While clients are held: waits for the replies that are due, and ends the blocked commands.

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use crate::ask::accepted;
use crate::clients::{Client, Clients};
use crate::link::client::Error;
use crate::protocol::resp::Reply;
use crate::session::Awaited;
use crate::shared::Shared;

const LIMIT: Duration = Duration::from_secs(3);
/// The pause before CLIENT UNBLOCK is repeated for a command that the server had not read yet.
const UNBLOCK_RETRY: Duration = Duration::from_millis(1);

/// During a hold: waits until no reply is due. Clients get until `patience` to end what they have begun.
pub(crate) async fn drain(shared: &Shared, patience: Instant) {
    let is_held = shared.route.borrow().is_held();
    shared.clients.wake(Client::is_awaited);
    tokio::select! {
        () = wait_for_replies(&shared.clients, patience, is_held) => return,
        Err(error) = unblock(shared) => shared.warn(&format!(
            "Failed to end the blocked commands with CLIENT UNBLOCK, so their connections may be closed: {}",
            shared.explain(&error, "--node-pass-file")
        )),
    }
    wait_for_replies(&shared.clients, patience, false).await;
}

async fn wait_for_replies(clients: &Clients, patience: Instant, unblocks: bool) {
    let is_answered =
        |clients: &Clients| !(clients.any(Awaited::Server) || unblocks && clients.any(Awaited::Unblock));
    let _ =
        timeout_at(patience, clients.until(|clients| is_answered(clients) && !clients.any(Awaited::Client)))
            .await;
    clients.until(is_answered).await;
}

/// Ends the blocked commands whose relays ask for it.
async fn unblock(shared: &Shared) -> Result<Infallible, Error> {
    let is_due = |clients: &Clients| clients.any(Awaited::Unblock) && !clients.to_unblock().is_empty();
    shared.clients.until(is_due).await;
    let primary = shared
        .route
        .borrow()
        .primary
        .clone()
        .ok_or_else(|| Error::other("there is no primary".to_owned()))?;
    let client = shared.credentials.borrow().nodes.client(&(primary.host.clone(), primary.addr.port()));
    let mut wire = client.wire_at(primary.addr, LIMIT).await?;
    loop {
        let due = shared.clients.to_unblock();
        due.iter()
            .for_each(|(_, id)| wire.queue(&[b"CLIENT", b"UNBLOCK", id.to_string().as_bytes(), b"ERROR"]));
        wire.flush().await?;
        for (client, id) in due {
            if accepted(wire.reply().await?)? == Reply::Int(1) {
                client.unblocked(id);
            }
        }
        sleep(UNBLOCK_RETRY).await;
        shared.clients.until(is_due).await;
    }
}
