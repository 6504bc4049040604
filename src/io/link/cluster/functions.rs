//! Gives a new shard the functions of the cluster. They belong to no slot, and only Redis's atomic migration copies them.

use std::io::ErrorKind;
use std::time::Duration;

use super::failure::Failure;
use super::{Clients, check_id, client, own_line};
use crate::link::wire::{Side, Wire};
use crate::protocol::resp::Reply;
use crate::redis_cluster::Peer;

/// Timeout for each read and write. The target compiles all libraries before it answers.
const LIMIT: Duration = Duration::from_secs(10);
/// Bytes of a dump without a library: a version and a checksum.
const EMPTY: usize = 10;

/// Copies the source's libraries if the target has no slots. They replace libraries of the same names, which a
/// returning volume may have brought.
pub(super) async fn copy_to_new_shard(
    clients: &mut Clients,
    [source, target]: [&Peer; 2],
) -> Result<(), Failure> {
    if !own_line(clients, target).await?.slots.is_empty() {
        return Ok(());
    }
    let reading = |error| format!("{}: FUNCTION DUMP: {error}", source.name);
    let writing =
        |why: String| format!("{}: FUNCTION RESTORE of the functions of {}: {why}", target.name, source.name);
    let (mut from, mut to) = (open(clients, source).await?, open(clients, target).await?);
    from.queue(&[b"FUNCTION", b"DUMP"]);
    from.flush().await.map_err(reading)?;
    let length = match from.length().await {
        Ok(Some(length)) if length > EMPTY => length,
        // With `rename-command`, a cluster may have switched functions off.
        Err(error) if error.kind() != ErrorKind::Unsupported => return Err(reading(error).into()),
        Ok(_) | Err(_) => return Ok(()),
    };
    let relayed = to.relay([&[b"FUNCTION", b"RESTORE"], &[b"REPLACE"]], &mut from, length).await;
    relayed.map_err(|side| match side {
        Side::Reading(error) => reading(error),
        Side::Writing(error) => writing(error.to_string()),
    })?;
    to.flush().await.map_err(|error| writing(error.to_string()))?;
    let reply = to.reply().await.map_err(|error| writing(error.to_string()))?;
    if let Reply::Error(text) = &reply {
        return Err(writing(text.to_string()).into());
    }
    if reply.text() == Some("OK") { Ok(()) } else { Err(writing("the reply is not OK".to_owned()).into()) }
}

async fn open(clients: &mut Clients, peer: &Peer) -> Result<Wire, Failure> {
    let wire = Box::pin(client(clients, peer)?.wire(LIMIT)).await;
    let mut wire = wire.map_err(|error| format!("{}: {error}", peer.name))?;
    let id = wire.ask(&[b"CLUSTER", b"MYID"]).await.map_err(|error| format!("{}: {error}", peer.name))?;
    check_id(peer, id.text()).map(|()| wire)
}
