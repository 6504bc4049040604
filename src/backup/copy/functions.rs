//! Copies the libraries of functions.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::request::Request;
use crate::Error;
use crate::link::client::Refusal;
use crate::peer::{Peer, bytes, field, items};
use crate::protocol::mark::Mark;
use crate::protocol::resp::Reply;
use crate::targets::Targets;

/// The code of each library, by its name.
pub(crate) type Libraries = BTreeMap<String, Bytes>;

/// A server before Redis 7.0 has none. A mark is left out: it describes one group, and is no part of its data.
pub(crate) async fn list(peer: &mut Peer) -> Result<Libraries, Error> {
    let listed = peer.try_ask(&[b"FUNCTION", b"LIST", b"WITHCODE"]).await?;
    if let Reply::Error(text) = &listed
        && !Refusal::of(text).is_unknown()
    {
        return Err(peer.refused(b"FUNCTION LIST", text));
    }
    let named = |library| {
        Some((field(library, "library_name").text()?.to_owned(), bytes(field(library, "library_code"))?))
    };
    Ok(items(&listed).iter().filter_map(named).filter(|(name, _)| Mark::parse(name).is_none()).collect())
}

/// The libraries that an exact restore deletes, each with the number of its primary. A changed one is among them: it may
/// have a function that belongs to another library in the snapshot.
pub(super) async fn outdated(
    libraries: &Libraries,
    primaries: &mut [Peer],
) -> Result<Vec<(usize, String, Bytes)>, Error> {
    let mut found = Vec::new();
    for (index, to) in primaries.iter_mut().enumerate() {
        let others = list(to).await?.into_iter().filter(|(name, code)| libraries.get(name) != Some(code));
        found.extend(others.map(|(name, code)| (index, name, code)));
    }
    Ok(found)
}

/// Each primary of a cluster needs all libraries. Returns the number of loaded libraries.
pub(super) async fn copy(
    libraries: &Libraries,
    targets: &Targets,
    request: &Request,
    deletes: bool,
) -> Result<u64, Error> {
    let mut primaries = targets.connect().await?;
    let old = if deletes { outdated(libraries, &mut primaries).await? } else { Vec::new() };
    for (index, name, _) in &old {
        primaries[*index].ask(&[b"FUNCTION", b"DELETE", name.as_bytes()]).await?;
    }
    let mut error = match load(libraries, &mut primaries, request).await {
        Ok(loaded) => return Ok(loaded),
        Err(error) => error,
    };
    for (index, name, code) in &old {
        if primaries[*index].ask(&[b"FUNCTION", b"LOAD", b"REPLACE", code]).await.is_err() {
            error = error.map(|text| format!("{text}; the library '{name}' stays deleted"));
        }
    }
    Err(error)
}

async fn load(libraries: &Libraries, primaries: &mut [Peer], request: &Request) -> Result<u64, Error> {
    let mut loaded = 0;
    let mode: &[&[u8]] = if request.replace { &[b"REPLACE"] } else { &[] };
    for (name, code) in libraries {
        let mut is_new = false;
        for to in &mut *primaries {
            let reply = to.try_ask(&[&[&b"FUNCTION"[..], b"LOAD"], mode, &[code]].concat()).await?;
            let Reply::Error(text) = &reply else {
                is_new = true;
                continue;
            };
            if !(text.contains("Library") && text.contains("already exists")) {
                let refused = to.refused(format!("FUNCTION LOAD of '{name}'").as_bytes(), text);
                return Err(refused.map(|text| text + "; --keys '*' leaves out the functions"));
            }
        }
        loaded += u64::from(is_new);
    }
    Ok(loaded)
}
