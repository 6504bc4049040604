//! Copies the libraries of functions.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::request::Request;
use crate::Error;
use crate::link::client::Refusal;
use crate::peer::{Peer, bytes, field, is_denied, items};
use crate::protocol::mark::Mark;
use crate::protocol::resp::Reply;
use crate::targets::Targets;

/// The code of each library, by its name.
pub(crate) type Libraries = BTreeMap<String, Bytes>;

pub(super) type Described = BTreeMap<String, Library>;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Library {
    pub(super) code: Bytes,
    /// In lower case, as a server compares them.
    pub(super) functions: BTreeSet<String>,
}

/// No library and no variable of Lua has this name.
const TRIAL: &str = "vedette_trial_5f0c9a71";

pub(crate) async fn list(peer: &mut Peer) -> Result<Libraries, Error> {
    Ok(describe(peer).await??.into_iter().map(|(name, library)| (name, library.code)).collect())
}

/// The inner error is a refusal. A server before Redis 7.0 has no libraries. A mark is left out: it describes one group,
/// and is no part of its data.
pub(super) async fn describe(peer: &mut Peer) -> Result<Result<Described, Error>, Error> {
    let listed = peer.try_ask(&[b"FUNCTION", b"LIST", b"WITHCODE"]).await?;
    if let Reply::Error(text) = &listed
        && !Refusal::of(text).is_unknown()
    {
        return Ok(Err(peer.refused(b"FUNCTION LIST", text)));
    }
    let named = |library| {
        let names = items(field(library, "functions")).iter().filter_map(|one| field(one, "name").text());
        let functions = names.map(str::to_ascii_lowercase).collect();
        let code = bytes(field(library, "library_code"))?;
        Some((field(library, "library_name").text()?.to_owned(), Library { code, functions }))
    };
    Ok(Ok(items(&listed).iter().filter_map(named).filter(|(name, _)| Mark::parse(name).is_none()).collect()))
}

/// The server's refusal of a library. It gets the code with an error after the end, so it runs all and keeps nothing.
pub(super) async fn try_loading(peer: &mut Peer, code: &[u8]) -> Result<Option<String>, Error> {
    let is_lua = code.get(..6).is_some_and(|start| start.eq_ignore_ascii_case(b"#!lua "));
    let Some(end) = code.iter().position(|byte| *byte == b'\n').filter(|_| is_lua) else { return Ok(None) };
    // Within a function, a `return` of the library can't skip the error.
    let (before, after) = (format!("#!lua name={TRIAL}\n(function(...) "), format!("\nend)() {TRIAL}()"));
    let trial = [before.as_bytes(), &code[end + 1..], after.as_bytes()].concat();
    let Reply::Error(text) = peer.try_ask(&[b"FUNCTION", b"LOAD", &trial]).await? else { return Ok(None) };
    // A full server doesn't look at the code. The restore may make room.
    Ok((!text.contains(TRIAL) && !text.starts_with("OOM")).then(|| text.into_owned()))
}

/// The server's refusal to delete libraries.
pub(super) async fn try_deleting(peer: &mut Peer) -> Result<Option<String>, Error> {
    let reply = peer.try_ask(&[b"FUNCTION", b"DELETE", TRIAL.as_bytes()]).await?;
    Ok(reply.text().filter(|_| is_denied(&reply)).map(str::to_owned))
}

/// The libraries that an exact restore deletes, each with the number of its primary. A changed one is among them: it may
/// have a function that belongs to another library in the snapshot.
async fn outdated(
    libraries: &Described,
    primaries: &mut [Peer],
) -> Result<Vec<(usize, String, Bytes)>, Error> {
    let mut found = Vec::new();
    for (index, to) in primaries.iter_mut().enumerate() {
        let others = list(to)
            .await?
            .into_iter()
            .filter(|(name, code)| libraries.get(name).is_none_or(|own| own.code != *code));
        found.extend(others.map(|(name, code)| (index, name, code)));
    }
    Ok(found)
}

/// Each primary of a cluster needs all libraries. Returns the number of loaded libraries.
pub(super) async fn copy(
    libraries: &Described,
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

async fn load(libraries: &Described, primaries: &mut [Peer], request: &Request) -> Result<u64, Error> {
    let mut loaded = 0;
    let mode: &[&[u8]] = if request.replace { &[b"REPLACE"] } else { &[] };
    for (name, Library { code, .. }) in libraries {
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
