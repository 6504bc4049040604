//! CLIENT KILL.

use bytes::Bytes;
use tokio::time::Instant;

use super::client_filter::Filter;
use crate::protocol::resp::Reply;
use crate::server::client::{Client, Ending};
use crate::server::inner::Inner;

/// `CLIENT KILL ip:port` or `CLIENT KILL option value ...`. If the caller closes itself, it gets the reply
/// first.
pub(super) fn kill(server: &Inner, client: &Client, args: &[Bytes]) -> Result<Reply, Reply> {
    let old_form = args.len() == 3;
    let filter =
        if old_form { Filter::remote(&args[2]) } else { Filter::parse(server, client.id, true, &args[2..])? };
    let now = Instant::now();
    let mut killed = 0;
    for other in server.clients.borrow().values() {
        if filter.matches(other, now) {
            other.end(if other.id == client.id { Ending::Flushed } else { Ending::Now });
            killed += 1;
        }
    }
    match (old_form, killed) {
        (true, 0) => Err(Reply::err("ERR No such client")),
        (true, _) => Ok(Reply::OK),
        (false, _) => Ok(Reply::Int(killed)),
    }
}
