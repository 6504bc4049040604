//! Reads a running server key by key into a scratch server. Hosted servers refuse replication.

use std::collections::BTreeSet;
use std::io::Write as _;

use bytes::Bytes;

use super::{DATABASES, DIRECTIVES, Scanned};
use crate::copy::functions;
use crate::fleet::examine;
use crate::node::{Node, Unfit};
use crate::peer::{Peer, START, items};
use crate::protocol::resp::Reply;
use crate::restore::nameless_file;
use crate::scratch::{Program, Scratch, check_memory};
use crate::source::{ATTEMPTS, Source};
use crate::transfer::reader::Reader;
use crate::transfer::reader::usage::Usage;
use crate::transfer::writer::Writer;
use crate::transfer::{Copied, copy_keys};
use crate::types::explanation::grouped;
use crate::{Error, Screen, Work, rdb};

/// Gives keys of the scratch server their usage, which only RESTORE can set. `ARGV` has its option, and a value for each key.
/// A very large key is skipped, because this needs its memory twice more. So is a key whose exact expiry is unknown: Redis 6.2
/// lacks PEXPIRETIME, and Lua rounds numbers from 2^53 on.
const SET_USAGE: &[u8] = b"for i, key in ipairs(KEYS) do
    local bytes = ARGV[i + 1] ~= '' and redis.call('MEMORY', 'USAGE', key)
    local payload = bytes and bytes < 128e6 and redis.call('DUMP', key)
    local expiry = payload and (redis.call('PTTL', key) == -1 and 0 or redis.pcall('PEXPIRETIME', key))
    if type(expiry) == 'number' and expiry >= 0 and expiry < 2^53 then
        redis.pcall('RESTORE', key, string.format('%d', expiry), payload, 'REPLACE', 'ABSTTL', ARGV[1], ARGV[i + 1])
    end
end";

/// The server with the data, and the address of their source.
pub(super) async fn scan(
    source: &Source,
    program: &Program,
    allows_evictions: bool,
    screen: &Screen,
) -> Result<(Scratch, String), Error> {
    let mut result = attempt(source, program, allows_evictions, screen).await?;
    for pause in &ATTEMPTS[1..] {
        let Err(error) = &result else { break };
        screen.note(&format!("Trying again: {error}"));
        tokio::time::sleep(*pause).await;
        result = match attempt(source, program, allows_evictions, screen).await {
            // A server that restarts may not answer yet.
            Err(error @ Error::NoAnswer(_)) => Err(error),
            other => other?,
        };
    }
    result
}

/// Another attempt may help after the inner error.
async fn attempt(
    source: &Source,
    program: &Program,
    allows_evictions: bool,
    screen: &Screen,
) -> Result<Result<(Scratch, String), Error>, Error> {
    let mut examined = examine(&source.login, &source.nodes.primary().await?).await?;
    let unfit = source.lacks_data(&mut examined, &**screen).await;
    let (client, node) = examined;
    match unfit {
        Some(Unfit::ForGood(why)) => return Err(Error::Failed(format!("{} {why}", node.address))),
        Some(Unfit::ForNow(why)) => return Ok(Err(Error::Failed(format!("{} {why}", node.address)))),
        None => check_memory(&node.server())?,
    }
    let scratch = start(program, &node).await?;
    let mut to =
        Writer::open(Peer::connect(&scratch.client, &scratch.node.address).await?, true, screen).await?;
    let opening = async { Reader::open(Peer::connect(&client, &node.address).await?, true).await };
    let mut from = match opening.await {
        Ok(from) => from,
        Err(error) => return Ok(Err(error)),
    };
    from.room.allows_evictions = allows_evictions;
    to.is_scratch = true;
    if from.touches_keys {
        let effect = match Usage::of_policy(&node.info) {
            Some(_) => "changes what it evicts next",
            None => "resets their idle times",
        };
        screen.note(&format!(
            "{} counts the scan as an access to each key, which {effect}. Redis 7.2 and Valkey don't, if the user \
             has +client|no-touch.",
            node.address
        ));
    }
    screen.begin(&format!("Scanning {}", node.address), Work::Keys(node.server().keys()));
    match copy(&mut from, &mut to, &node, screen).await {
        Ok((after, scanned)) if is_same(&node, &after) => {
            screen.scanned(scanned);
            Ok(Ok((scratch, node.address)))
        }
        Ok(_) => {
            Ok(Err(Error::Failed(format!("{} has restarted or failed over during the scan", node.address))))
        }
        Err(error) if from.peer.is_broken() => Ok(Err(error)),
        Err(error) if from.room.has_stopped => Err(error),
        Err(error) => Err(error.map(|text| {
            let (own, other) = (scratch.node.server().program(), node.server().program());
            format!("{text} (the source is {other}, and the scratch server {own}; --server names another)")
        })),
    }
}

/// A cursor means nothing to another process, and a proxy can keep the connection while the process changes.
fn is_same(before: &Node, after: &Node) -> bool {
    let identity = |node: &Node| {
        let info = node.parsed();
        let loaded = (!node.is_primary()).then(|| (info.replication_id.to_owned(), info.files.loaded_keys));
        (info.run_id.to_owned(), loaded)
    };
    identity(before) == identity(after) && after.lacks_data().is_none()
}

async fn start(program: &Program, source: &Node) -> Result<Scratch, Error> {
    let (server, mut empty) = (source.server(), nameless_file(0)?);
    empty.write_all(&rdb::empty("REDIS0009")).map_err(|error| Error::Failed(error.to_string()))?;
    let (candidates, databases) =
        (program.candidates(&server.product)?, DATABASES.max(server.databases_needed()));
    let policy = Usage::of_policy(&source.info).map_or("noeviction", Usage::policy);
    program
        .start(&candidates[0], empty.file, databases, &[DIRECTIVES, &["--maxmemory-policy", policy]].concat())
        .await
}

/// Returns the source's INFO at the end, and what the snapshot lacks.
async fn copy(
    from: &mut Reader,
    to: &mut Writer,
    node: &Node,
    screen: &Screen,
) -> Result<(Node, Scanned), Error> {
    from.look().await?;
    let usage = Usage::of_policy(&node.info);
    // A provider may hide the list of databases.
    for database in BTreeSet::from_iter(node.server().databases.into_keys().chain([0])) {
        tokio::try_join!(from.peer.select(database), to.peer.select(database))?;
        let mut cursor = START;
        while cursor.is_some() {
            let keys = from.peer.scan(&mut cursor, None).await?;
            let values = match usage {
                Some(usage) => usage.read(&mut from.peer, &keys).await?,
                None => Vec::new(),
            };
            copy_keys(from, to, &keys, &mut Copied::default()).await?;
            if let Some(usage) = usage {
                set_usage(&mut to.peer, usage, &keys, &values).await?;
            }
            screen.advance(keys.len() as u64);
        }
    }
    let mut scanned = Scanned {
        address: node.address.clone(),
        has_reset_idle_times: from.touches_keys,
        ..Scanned::default()
    };
    match functions::list(&mut from.peer).await {
        Ok(libraries) => {
            for code in libraries.values() {
                to.peer.ask(&[b"FUNCTION", b"LOAD", code]).await?;
            }
        }
        Err(error) if from.peer.is_broken() => return Err(error),
        Err(error) => {
            screen.note(&format!("The functions are left out: {error}"));
            scanned.functions_left_out = Some(error.to_string());
        }
    }
    for index in items(&from.peer.try_ask(&[b"FT._LIST"]).await?).iter().filter_map(Reply::text) {
        screen.note(&format!("The search index '{index}' is left out: create it with FT.CREATE."));
        scanned.search_indexes_left_out.push(index.to_owned());
    }
    let after = from.look().await?;
    scanned.evicted = from.room.evicted;
    if scanned.evicted > 0 {
        let count = grouped(scanned.evicted);
        screen.note(&format!(
            "Keys that {} has evicted during the scan, and that may be missing: {count}.",
            node.address
        ));
    }
    Ok((after, scanned))
}

async fn set_usage(
    scratch: &mut Peer,
    usage: Usage,
    keys: &[Bytes],
    values: &[Option<u64>],
) -> Result<(), Error> {
    let count = keys.len().to_string();
    let values =
        Vec::from_iter(values.iter().map(|value| value.map(|value| value.to_string()).unwrap_or_default()));
    let mut words = vec![b"EVAL", SET_USAGE, count.as_bytes()];
    words.extend(
        keys.iter().map(|key| &key[..]).chain([usage.word()]).chain(values.iter().map(String::as_bytes)),
    );
    scratch.ask(&words).await.map(drop)
}
