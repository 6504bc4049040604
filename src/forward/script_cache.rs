//! Requests to a server's script cache, which isn't replicated.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::ask::{accepted, ask};
use crate::link::client::Error;
use crate::link::wire::Wire;
use crate::protocol::hex::hex;
use crate::protocol::resp::Reply;
use crate::session::Hash;

/// After an error, replies may be left on the connection.
pub(crate) async fn load(wire: &mut Wire, bodies: &[Bytes]) -> Result<(), Error> {
    bodies.iter().for_each(|body| wire.queue(&[b"SCRIPT", b"LOAD", body]));
    wire.flush().await?;
    for _ in bodies {
        let reply = wire.reply().await?;
        // The last server has refused such a script too, so no client relies on it.
        let is_faulty = |text: &str| {
            text.starts_with("ERR")
                && ["compiling", "shebang", "engine"].iter().any(|word| text.contains(word))
        };
        if !reply.text().is_some_and(is_faulty) {
            accepted(reply)?;
        }
    }
    Ok(())
}

/// Those of the scripts that the server has.
pub(crate) async fn find(wire: &mut Wire, wanted: &[Hash]) -> Result<BTreeSet<Hash>, Error> {
    let names: Vec<String> = wanted.iter().map(|hash| hex(hash)).collect();
    let request: Vec<&str> =
        ["SCRIPT", "EXISTS"].into_iter().chain(names.iter().map(String::as_str)).collect();
    let [reply] = ask(wire, [&request]).await?;
    let reply = accepted(reply)?;
    let answers = wanted.iter().zip(reply.elements().unwrap_or_default());
    Ok(answers.filter(|(_, answer)| **answer == Reply::Int(1)).map(|(hash, _)| *hash).collect())
}
