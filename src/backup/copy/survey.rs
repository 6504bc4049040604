//! Compares a snapshot with the primaries, and collects the facts for a plan. Its trials change nothing there.

use std::collections::BTreeMap;
use std::mem;

use bytes::Bytes;

use super::exact::for_extra_keys;
use super::functions;
use super::memory::Fit;
use super::pages::Pages;
use super::plan::Facts;
use super::request::{Links, Request};
use super::summary::Reason;
use crate::fleet::Nodes;
use crate::format::Server;
use crate::peer::{is_denied, number};
use crate::protocol::cluster::{Slots, slot_of};
use crate::protocol::resp::Reply;
use crate::targets::{Target, Targets};
use crate::transfer::reader::{Key, Kind, Reader};
use crate::transfer::route::Case;
use crate::transfer::writer::{Present, Writer};
use crate::transfer::{measure, refuses_payload, temporary};
use crate::types::explanation::size;
use crate::{Error, Screen, Work};

/// A server fills a new string of this size with zeros in up to 100 ms.
const SLOW_STRING: u64 = 100_000_000;

#[derive(Default)]
pub(super) struct Survey {
    pub(super) facts: Facts,
    /// Whether a primary takes a type that only RESTORE can write.
    types: BTreeMap<(usize, String), bool>,
    /// The last time that each primary has accepted for the expiry of a field.
    field_expiries: BTreeMap<usize, u64>,
    /// The user may write only some keys.
    has_key_rules: bool,
}

impl Survey {
    /// Adds the keys of one scratch server. Its file had `stored` keys.
    pub(super) async fn add(
        &mut self,
        (request, targets): (&Request, &Targets),
        (own, slots, stored): (&Server, &Slots, u64),
        links: &mut Links,
        screen: &Screen,
    ) -> Result<(), Error> {
        for (to, target) in links.to.iter_mut().zip(&targets.primaries) {
            self.has_key_rules |= check_format(&mut links.from, to, own, target).await?;
            self.facts.by_commands |= to.refuses_payloads;
        }
        screen.begin("Comparing", Work::Keys(own.keys()));
        let (selection, mut alive) = (&request.selection, 0);
        for &database in own.databases.keys() {
            let mut pages = Pages::of(&mut links.from.peer, database).await?;
            while let Some(mut names) = pages.next(&mut links.from.peer).await? {
                alive += names.len() as u64;
                screen.advance(names.len() as u64);
                names.retain(|name| {
                    if selection.has_database(database) {
                        self.facts.unmatched.note_in_backup(selection, database, name);
                    }
                    selection.omits(database, name).inspect(|reason| self.omit(*reason, 1)).is_none()
                });
                let (count, routed) = (names.len(), targets.route(names, slots));
                self.omit(Reason::OtherShard, (count - routed.iter().map(Vec::len).sum::<usize>()) as u64);
                for (index, names) in routed.iter().enumerate().filter(|(_, names)| !names.is_empty()) {
                    let peers = (&mut links.from, &mut links.to[index]);
                    self.add_page(peers, (index, &targets.primaries[index]), own, (database, names)).await?;
                }
            }
        }
        self.facts.read += stored.max(alive);
        self.omit(Reason::ExpiredBefore, stored.saturating_sub(alive));
        if request.is_exact {
            let mut unmatched = mem::take(&mut self.facts.unmatched);
            let see = |key: &[u8]| unmatched.note_for_exclusions(selection, key);
            for_extra_keys(links, targets, (selection, slots), see, async |index, to, database, names| {
                self.add_extra(to, index, (database, names)).await
            })
            .await?;
            self.facts.unmatched = unmatched;
        }
        Ok(())
    }

    fn omit(&mut self, reason: Reason, count: u64) {
        *self.facts.omitted.entry(reason).or_default() += count;
    }

    async fn add_page(
        &mut self,
        (from, to): (&mut Reader, &mut Writer),
        (index, target): (usize, &Target),
        own: &Server,
        (database, names): (u32, &[Bytes]),
    ) -> Result<(), Error> {
        let hint = |text| text + "; --db selects other databases";
        to.peer.select(database).await.map_err(|error| error.map(hint))?;
        let (present, keys) = tokio::try_join!(to.present(names), from.describe(names))?;
        for counts in [&mut self.facts.total, self.facts.databases.entry(database).or_default()] {
            counts.selected += names.len() as u64;
            counts.existing += present.iter().filter(|old| **old != Present::No).count() as u64;
        }
        let keys = keys.into_iter().zip(present).filter_map(|(key, old)| Some((key?, old)));
        let written: Vec<_> = keys.filter(|(_, old)| to.replace || *old == Present::No).collect();
        for (key, old) in &written {
            let share = self.facts.shares.entry(index).or_default();
            share.demand.add(key, old.bytes());
            if key.memory > share.largest.0 {
                share.largest = (key.memory, Bytes::copy_from_slice(&key.name));
            }
            if let Kind::Other(kind) = &key.kind {
                self.check_type((from, to), (index, target), own, (key, kind)).await?;
            }
            if !Case::new(key, *old, from, to).is_plain() {
                self.check_route((from, to), index, key, *old).await?;
            }
        }
        if self.has_key_rules {
            self.check_rights(to, &Vec::from_iter(written.iter().map(|(key, _)| key.name.clone()))).await?;
        }
        self.check_field_ttls((from, to), index, &written).await
    }

    /// Adds keys that an exact restore deletes.
    async fn add_extra(
        &mut self,
        to: &mut Writer,
        index: usize,
        (database, names): (u32, &[Bytes]),
    ) -> Result<(), Error> {
        self.facts.total.extra += names.len() as u64;
        self.facts.databases.entry(database).or_default().extra += names.len() as u64;
        let sizes = to.present(names).await?.into_iter().map(Present::bytes);
        self.facts.shares.entry(index).or_default().demand.freed += sizes.sum::<u64>();
        let unused = to.names.next(slot_of(&names[0]));
        let reply = to.peer.try_ask(&[b"UNLINK", &unused]).await?;
        if is_denied(&reply) && !is_about_key(&reply) {
            let cause = "it refuses UNLINK, which deletes the keys that the backup lacks";
            names.iter().for_each(|name| self.facts.unsupported.add(cause.to_owned(), name));
        }
        if self.has_key_rules { self.check_rights(to, names).await } else { Ok(()) }
    }

    /// A server checks the rights before it finds that the payload is empty.
    async fn check_rights(&mut self, to: &mut Writer, names: &[Bytes]) -> Result<(), Error> {
        let replies = to.peer.try_each([&[b"RESTORE"], &[b"0", b""]], names).await?;
        for (name, _) in names.iter().zip(replies).filter(|(_, reply)| is_about_key(reply)) {
            self.facts.unsupported.add("the user has no right to write them".to_owned(), name);
        }
        Ok(())
    }

    async fn check_type(
        &mut self,
        (from, to): (&mut Reader, &mut Writer),
        (index, target): (usize, &Target),
        own: &Server,
        (key, kind): (&Key, &str),
    ) -> Result<(), Error> {
        let id = (index, kind.to_owned());
        let is_taken = match self.types.get(&id) {
            Some(known) => *known,
            None if to.refuses_payloads => false,
            None => {
                // The trial of a large value blocks the primary, so it needs a reason.
                let modules = target.before.server().modules;
                (key.is_large(to.longest_word) && own.modules.iter().all(|name| modules.contains(name)))
                    || !refuses_payload(&offer(from, to, &key.name).await?)
            }
        };
        self.types.insert(id, is_taken);
        if !is_taken {
            let cause = format!("it lacks the module or the format for the type {kind}");
            self.facts.unsupported.add(cause, &key.name);
        }
        Ok(())
    }

    /// For a key that needs more than one RESTORE.
    async fn check_route(
        &mut self,
        (from, to): (&mut Reader, &mut Writer),
        index: usize,
        key: &Key,
        old: Present,
    ) -> Result<(), Error> {
        let (case, facts) = (Case::new(key, old, from, to), &mut self.facts);
        let abilities = to.abilities(slot_of(&key.name)).await?;
        let route = match case.route(&abilities) {
            Ok(route) => route,
            Err(text) => {
                let cause =
                    format!("it refuses the payloads of RESTORE, and also a copy by commands ({text})");
                facts.unsupported.add(cause, &key.name);
                return Ok(());
            }
        };
        facts.needs_temporary_keys |= route.needs_temporary_key;
        if measure::word_above(from, key, route.by_commands, to.longest_word).await?.is_some() {
            let what = if route.by_commands { "element" } else { "value" };
            let limits = "its proto-max-bulk-len or client-query-buffer-limit";
            facts
                .unsupported
                .add(format!("{limits} allows no {what} above {}", size(to.longest_word)), &key.name);
        }
        let start = "These large keys are written at once, which can block the primary and cause a failover";
        if let Some(text) = &abilities.refusal {
            if case.is_large || old != Present::Unmeasured {
                facts.blocking.add(format!("{start}. It refuses a command for pieces ({text})"), &key.name);
            }
            return Ok(());
        }
        if case.is_large && route.by_commands && route.unlinks_old {
            let cause = "Each of these keys is DELETED first, and is missing while it is copied";
            facts.shares.entry(index).or_default().doubled.add(cause.to_owned(), &key.name);
        }
        if key.kind == Kind::String && key.memory > SLOW_STRING {
            let cause =
                "The primary pauses once to allocate each of these strings, for about 0.1 s per 100 MB";
            facts.blocking.add(cause.to_owned(), &key.name);
        }
        if case.is_large
            && let Kind::Other(kind) = &key.kind
        {
            facts.blocking.add(format!("{start}. The type {kind} can't be sent in pieces"), &key.name);
        } else if key.kind == Kind::String && key.memory > to.longest_word {
            let length = number(&from.peer.ask(&[b"STRLEN", &key.name]).await?);
            let limit = to.peer.setting("proto-max-bulk-len").await?.and_then(|limit| limit.parse().ok());
            if let Some(limit) = limit.filter(|limit| length > *limit) {
                let cause = format!("its proto-max-bulk-len allows no string above {}", size(limit));
                facts.unsupported.add(cause, &key.name);
            }
        }
        Ok(())
    }

    async fn check_field_ttls(
        &mut self,
        (from, to): (&mut Reader, &mut Writer),
        index: usize,
        keys: &[(Key, Present)],
    ) -> Result<(), Error> {
        let hashes =
            keys.iter().map(|(key, _)| key).filter(|key| to.refuses_payloads && key.kind == Kind::Hash);
        let hashes: Vec<_> = hashes.collect();
        let Some(Key { name: first, .. }) = hashes.first() else { return Ok(()) };
        if !from.may_have_field_ttls(first).await? {
            return Ok(());
        }
        let has_field_ttls = to.abilities(slot_of(first)).await?.has_field_ttls;
        let accepted = self.field_expiries.entry(index).or_default();
        for (Key { name, .. }, time) in hashes.iter().zip(measure::last_field_expiries(from, &hashes).await?)
        {
            if time <= *accepted {
                continue;
            }
            if !has_field_ttls {
                self.facts.unsupported.add("it has no TTLs for the fields of a hash".to_owned(), name);
                continue;
            }
            // A server checks the time also if the key doesn't exist.
            let (unused, word) = (to.names.next(slot_of(name)), time.to_string());
            let trial: [&[u8]; 6] = [b"HPEXPIREAT", &unused, word.as_bytes(), b"FIELDS", b"1", b""];
            if let Reply::Error(text) = to.peer.try_ask(&trial).await?
                && text.starts_with("ERR")
            {
                self.facts.unsupported.add(format!("it refuses the TTL of a field ({text})"), name);
            } else {
                *accepted = time;
            }
        }
        Ok(())
    }

    /// Finds the libraries of each primary, and which of the backup's it refuses.
    pub(super) async fn add_libraries(&mut self, request: &Request, targets: &Targets) -> Result<(), Error> {
        let (facts, is_exact) = (&mut self.facts, request.is_exact);
        if facts.libraries.is_empty() && !is_exact && !request.has_undo {
            return Ok(());
        }
        for mut peer in targets.connect().await? {
            let listed = functions::describe(&mut peer).await?;
            let old = if is_exact { Some(listed?) } else { listed.ok() };
            let is_outdated = |(name, library)| facts.libraries.get(name) != Some(library);
            if is_exact && old.iter().flatten().any(is_outdated) && facts.keeps_libraries.is_none() {
                facts.keeps_libraries = functions::try_deleting(&mut peer).await?;
            }
            facts.old_libraries.push(old);
            for (name, library) in &facts.libraries {
                let refusal = functions::try_loading(&mut peer, &library.code).await?;
                facts.refused_libraries.extend(refusal.map(|text| (name.clone(), text)));
            }
        }
        Ok(())
    }

    /// Finds out whether the primaries refuse the snapshot that undoes the restore.
    pub(super) async fn check_snapshot(&mut self, request: &Request, targets: &Targets) -> Result<(), Error> {
        let is_single = matches!(request.nodes, Nodes::One(_)) && !targets.is_cluster;
        for (mut peer, target) in targets.connect().await?.into_iter().zip(&targets.primaries) {
            let Some(text) = peer.refusal_of_snapshot().await? else { continue };
            let is_only_source = is_single || target.before.parsed().replicas.is_empty();
            let refusal = (is_only_source, format!("{} refuses to send a snapshot ({text})", peer.name));
            self.facts.refused_snapshot = self.facts.refused_snapshot.take().max(Some(refusal));
        }
        Ok(())
    }

    /// What a killed restore has left is deleted before the copy, so it must not make the primary look full.
    pub(super) async fn discount_temporary_keys(&mut self, targets: &Targets) -> Result<(), Error> {
        let mut peers = targets.connect().await?;
        for (index, share) in &mut self.facts.shares {
            if share.demand.check(&targets.primaries[*index].before) != Ok(Fit::Fits) {
                // Without the right to find them, they can't be deleted either.
                share.demand.freed += temporary::memory(&mut peers[*index]).await.unwrap_or(0);
            }
        }
        Ok(())
    }
}

/// Whether the user may send the command, but not for this key.
fn is_about_key(reply: &Reply) -> bool {
    is_denied(reply) && !refuses_payload(reply)
}

/// Finds out whether the primary takes the payloads of the scratch server. Returns whether the user may write only
/// some keys.
async fn check_format(
    from: &mut Reader,
    to: &mut Writer,
    own: &Server,
    target: &Target,
) -> Result<bool, Error> {
    let key = to.names.next(target.slots.iter().next().unwrap_or(0));
    from.peer.ask(&[b"SET", &key, b""]).await?;
    let reply = offer(from, to, &key).await?;
    from.peer.ask(&[b"DEL", &key]).await?;
    let Reply::Error(text) = &reply else { return Ok(false) };
    if refuses_payload(&reply) {
        to.refuses_payloads = true;
    } else if text.starts_with("OOM") {
        // A full server doesn't look at the payload. The restore may still fit, if it deletes keys.
        to.refuses_payloads = own.program() != target.before.server().program();
    } else if !is_denied(&reply) {
        // A user may have rights only for the keys that are to be copied.
        return Err(to.peer.refused(b"RESTORE", text));
    }
    Ok(is_about_key(&reply))
}

/// Sends the value of a key under another name, and as one that has expired. The primary reads it and stores nothing.
/// Returns its reply.
async fn offer(from: &mut Reader, to: &mut Writer, key: &[u8]) -> Result<Reply, Error> {
    from.peer.wire.queue(&[b"DUMP", key]);
    from.peer.flush().await?;
    let Ok(length) = from.peer.length(b'$').await? else { return Ok(Reply::OK) };
    let name = to.names.next(slot_of(key));
    to.relay([&[b"RESTORE", &name, b"1"], &[b"ABSTTL"]], &mut from.peer, length).await?;
    to.replies().await?.pop().ok_or_else(|| to.peer.unreadable())
}
