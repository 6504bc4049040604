//! Moves the data of one scratch server into another.

use crate::copy::functions;
use crate::peer::{Peer, START, items, number, quoted};
use crate::protocol::resp::Reply;
use crate::scratch::Scratch;
use crate::transfer::reader::Reader;
use crate::transfer::writer::Writer;
use crate::transfer::{Copied, copy_keys};
use crate::{Error, Screen, Work};

const IN_TURN: &str = "It is unknown which one counts, so restore the dumps one after another";

/// Fails if both have a key, or a library with different code.
pub(super) async fn merge(source: &Scratch, target: &Scratch, screen: &Screen) -> Result<(), Error> {
    let connect = async |scratch: &Scratch| Peer::connect(&scratch.client, &scratch.node.address).await;
    let mut from = Reader::open(connect(source).await?, false).await?;
    let mut to = Writer::open(connect(target).await?, false, screen).await?;
    // The keys must get no file with a name.
    to.peer.ask(&[b"CONFIG", b"SET", b"appendonly", b"no"]).await?;
    screen.begin("Merging", Work::Keys(source.node.server().keys()));
    for database in source.node.server().databases.into_keys() {
        tokio::try_join!(from.peer.select(database), to.peer.select(database))?;
        let mut cursor = START;
        while cursor.is_some() {
            let keys = from.peer.scan(&mut cursor, None).await?;
            let present = to.peer.ask_each([&[b"EXISTS"], &[]], &keys).await?;
            if let Some((key, _)) = keys.iter().zip(&present).find(|(_, count)| number(count) > 0) {
                let key = quoted(key);
                return Err(Error::Failed(format!(
                    "the key {key} of database {database} is also in an earlier dump. {IN_TURN}"
                )));
            }
            let mut copied = Copied::default();
            copy_keys(&mut from, &mut to, &keys, &mut copied).await?;
            if copied.keys + copied.expired != keys.len() as u64 {
                return Err(Error::Failed(format!(
                    "only {} of {} keys were merged",
                    copied.keys,
                    keys.len()
                )));
            }
            // This frees their memory, and SCAN can't return them again.
            from.peer.ask_each([&[b"UNLINK"], &[]], &keys).await?;
            screen.advance(keys.len() as u64);
        }
    }
    let left = from.peer.info("keyspace").await?.server().keys();
    if left > 0 {
        return Err(Error::Failed(format!("{left} keys weren't merged")));
    }
    let present = functions::list(&mut to.peer).await?;
    for (name, code) in functions::list(&mut from.peer).await? {
        match present.get(&name) {
            None => drop(to.peer.ask(&[b"FUNCTION", b"LOAD", &code]).await?),
            Some(other) if *other == code => {}
            Some(_) => {
                return Err(Error::Failed(format!(
                    "the library '{name}' has other code in an earlier dump. {IN_TURN}"
                )));
            }
        }
    }
    let (own, known) = (from.peer.try_ask(&[b"FT._LIST"]).await?, to.peer.try_ask(&[b"FT._LIST"]).await?);
    for index in items(&own).iter().filter(|index| !items(&known).contains(index)).filter_map(Reply::text) {
        screen.note(&format!("The search index '{index}' is left out: create it with FT.CREATE."));
    }
    Ok(())
}
