//! Copies keys from any server to a primary that has clients.
//!
//! A small value goes by DUMP and RESTORE. A large one, and one whose payload is refused, is built by ordinary commands
//! under a temporary name, and then renamed. So no client sees a part of a value.

pub(crate) mod measure;
mod pieces;
pub(crate) mod reader;
pub(crate) mod replicas;
pub(crate) mod route;
mod streams;
pub(crate) mod temporary;
pub(crate) mod trace;
pub(crate) mod writer;

use std::mem;
use std::ops::Range;

use bytes::Bytes;
use serde::Serialize;

use self::pieces::Pieces;
use self::reader::{Key, Kind, Reader};
use self::route::{Case, Route};
use self::writer::{Abilities, Present, Writer, refusal};
use super::Error;
use super::peer::{is_denied, number, quoted, words};
use crate::protocol::cluster::slot_of;
use crate::protocol::resp::Reply;

/// The bytes of memory that one pipeline makes the target allocate and free.
const BATCH_BYTES: u64 = 1 << 20;
/// How often a key is begun: its payload may be refused, and it may change while it is read.
const ATTEMPTS: usize = 5;

/// What the primary has confirmed.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Copied {
    pub keys: u64,
    /// Keys that kept their present value.
    pub existed: u64,
    /// With a selection of keys, only those that expired during the command.
    pub expired: u64,
    /// Libraries of functions.
    pub functions: u64,
    /// Keys that an exact restore has deleted.
    pub deleted: u64,
    /// Keys that the primaries have evicted during the copy.
    pub evicted: u64,
    /// The replicas that have confirmed all of it.
    pub replicas: u64,
}

/// Copies these keys between the selected databases. A key that the source lacks counts as expired. After an error,
/// `copied` is right, the connections can't be used, and the target may have temporary keys.
pub(crate) async fn copy_keys(
    from: &mut Reader,
    to: &mut Writer,
    names: &[Bytes],
    copied: &mut Copied,
) -> Result<(), Error> {
    let mut transfer = Transfer { from, to, copied, again: names.to_vec(), abilities: Abilities::default() };
    for _ in 0..ATTEMPTS {
        transfer.attempt().await?;
        if transfer.again.is_empty() {
            return if transfer.from.is_live { transfer.copy_expiries(names).await } else { Ok(()) };
        }
    }
    if let Some(error) = transfer.from.refusal_of(&transfer.again) {
        return Err(error);
    }
    Err(Error::Failed(format!(
        "the key {} was incomplete in {ATTEMPTS} attempts: it changes in {}, or {} evicts or deletes its pieces",
        quoted(&transfer.again[0]),
        transfer.from.peer.name,
        transfer.to.peer.name
    )))
}

/// Whether this reply to RESTORE leaves a chance for ordinary commands.
pub(crate) fn refuses_payload(reply: &Reply) -> bool {
    let Reply::Error(text) = reply else { return false };
    let is_about_key = text.starts_with("NOPERM") && !text.contains("' command");
    (is_denied(reply) && !is_about_key)
        || text.contains("payload version")
        || text.contains("Bad data format")
}

/// One key on its way.
struct Job {
    key: Key,
    by_commands: bool,
    /// `None` if one command writes the key.
    temporary: Option<Bytes>,
    unlinks_old: bool,
    has_expiring_fields: bool,
    /// Its requests in the present pipeline.
    requests: Range<usize>,
}

struct Transfer<'a> {
    from: &'a mut Reader,
    to: &'a mut Writer,
    copied: &'a mut Copied,
    /// The keys of the next attempt.
    again: Vec<Bytes>,
    /// Asked for when the first key needs more than RESTORE.
    abilities: Abilities,
}

impl Transfer<'_> {
    async fn attempt(&mut self) -> Result<(), Error> {
        let names = mem::take(&mut self.again);
        let (present, keys) = tokio::try_join!(self.to.present(&names), self.from.describe_for_copy(&names))?;
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for (key, old) in keys.into_iter().zip(present) {
            let Some(key) = key else {
                self.copied.expired += 1;
                continue;
            };
            if old != Present::No && !self.to.replace {
                self.copied.existed += 1;
                continue;
            }
            let job = self.plan(key, old).await?;
            if job.by_commands && job.key.is_large(self.to.longest_word) {
                let key = quoted(&job.key.name);
                let named = |text: String| {
                    if text.contains(&key) { text } else { format!("the key {key} wasn't copied: {text}") }
                };
                self.copy_large(job).await.map_err(|error| error.map(named))?;
                continue;
            }
            bytes += job.key.weight + old.bytes();
            batch.push(job);
            if bytes >= BATCH_BYTES.min(self.to.window()).min(self.from.room.request_bytes()) {
                bytes = 0;
                self.copy_small(mem::take(&mut batch)).await?;
            }
        }
        self.copy_small(batch).await
    }

    /// The TTLs of a live source are read last: a client may have extended or removed one while the value was copied.
    async fn copy_expiries(&mut self, names: &[Bytes]) -> Result<(), Error> {
        let (times, since) = self.from.expiries(names).await?;
        for (name, time) in names.iter().zip(times) {
            // A key that is gone gets a time that has passed.
            if time != Reply::Int(-1) {
                self.to.write(&[b"PEXPIREAT", name, (since + number(&time)).to_string().as_bytes()]);
            }
        }
        let Some(first) = names.first() else { return Ok(()) };
        self.to.settle(first).await.map(drop)
    }

    async fn plan(&mut self, key: Key, old: Present) -> Result<Job, Error> {
        let (case, mut route) = (Case::new(&key, old, self.from, self.to), Route::default());
        if !case.is_plain() {
            self.abilities = self.to.abilities(slot_of(&key.name)).await?;
            route = case.route(&self.abilities).map_err(|text| {
                let ways = "by RESTORE, and also by commands through the keys 'vedette-restore:*'";
                self.to.peer.refused(format!("a copy of {} {ways}", quoted(&key.name)).as_bytes(), text)
            })?;
        }
        let Route { by_commands, unlinks_old, needs_temporary_key } = route;
        let temporary = needs_temporary_key.then(|| self.to.names.next(slot_of(&key.name)));
        Ok(Job { key, by_commands, temporary, unlinks_old, has_expiring_fields: false, requests: 0..0 })
    }

    async fn copy_large(&mut self, job: Job) -> Result<(), Error> {
        let (key, name) = (&job.key, job.temporary.as_deref().unwrap_or_default());
        if self.to.frees_first && job.unlinks_old {
            self.to.make_room(&key.name).await?;
        }
        if (Pieces { from: self.from, to: self.to, key, name }).copy(&self.abilities).await? {
            self.to.peer.ask(&[b"PERSIST", name]).await?;
            return self.publish(vec![job]).await;
        }
        self.again.push(key.name.clone());
        self.to.peer.ask(&[b"UNLINK", name]).await.map(drop)
    }

    /// One pipeline.
    async fn copy_small(&mut self, mut jobs: Vec<Job>) -> Result<(), Error> {
        self.from.watch().await?;
        let has_ttls = match jobs.iter().find(|job| job.by_commands && job.key.kind == Kind::Hash) {
            Some(hash) => self.from.may_have_field_ttls(&hash.key.name).await?,
            None => false,
        };
        for job in &jobs {
            if job.by_commands {
                pieces::queue_read(self.from, &job.key);
            } else {
                self.from.peer.wire.queue(&[b"DUMP", &job.key.name]);
            }
        }
        self.from.peer.flush().await?;
        let mut hashes = Vec::new();
        for (index, job) in jobs.iter_mut().enumerate() {
            let (first, name) = (self.to.pending, job.temporary.as_deref().unwrap_or_default());
            if !job.by_commands || job.key.kind == Kind::String {
                self.relay(job).await?;
            } else if let Some(value) = self.from.value().await? {
                if job.key.kind == Kind::Stream {
                    streams::write_whole(self.to, name, &value, &self.abilities)
                        .ok_or_else(|| self.from.peer.unreadable())?;
                } else {
                    let mut elements = words(&value);
                    pieces::write_elements(self.to, name, &job.key.kind, &mut elements);
                    if has_ttls && job.key.kind == Kind::Hash && !elements.is_empty() {
                        hashes.push((index, Vec::from_iter(elements.into_iter().step_by(2))));
                    }
                    // Valkey keeps a hash for a moment after its last field has expired.
                    job.has_expiring_fields = job.key.kind == Kind::Hash && first == self.to.pending;
                }
            }
            job.requests = first..self.to.pending;
        }
        let values = self.to.pending;
        hashes.iter().for_each(|(index, fields)| self.from.queue_field_ttls(&jobs[*index].key.name, fields));
        self.from.peer.flush().await?;
        for (index, fields) in &hashes {
            let (job, times) = (&mut jobs[*index], self.from.value().await?);
            let name = job.temporary.as_deref().unwrap_or_default();
            job.has_expiring_fields =
                !pieces::write_field_ttls(self.to, name, fields, times.as_ref()).is_empty();
        }
        let replies = self.to.replies().await?;
        let built = self.count(jobs, &replies)?;
        if let Some(text) = replies[values..].iter().find_map(refusal) {
            return Err(self.to.peer.refused(b"the TTL of a field", text));
        }
        self.publish(built).await
    }

    /// Passes the next reply to DUMP or GET on. Queues nothing if the key must be begun again.
    async fn relay(&mut self, job: &Job) -> Result<(), Error> {
        let length = match self.from.peer.length(b'$').await? {
            Ok(length) => length,
            // Hosted servers refuse it in their own words.
            Err(Reply::Error(_)) if !job.by_commands && job.key.kind.has_commands() => {
                self.from.refuses_dump = true;
                return Ok(());
            }
            Err(other) => {
                let named = |text| format!("the key {} wasn't copied: {text}", quoted(&job.key.name));
                return self.from.checked(other).map(drop).map_err(|error| error.map(named));
            }
        };
        let name = job.temporary.as_ref().unwrap_or(&job.key.name);
        let expiry = job.key.expiry.filter(|_| job.temporary.is_none());
        let time = expiry.unwrap_or(0).to_string();
        let options = [b"NX", &b"PXAT"[..], time.as_bytes()];
        let usage = job.key.usage.map(|(usage, value)| (usage.word(), value.to_string()));
        let (word, value) = usage.as_ref().map_or((&b""[..], ""), |(word, value)| (*word, value.as_str()));
        let after = [b"REPLACE", &b"ABSTTL"[..], word, value.as_bytes()];
        let after = &after[usize::from(!self.to.replace)..if usage.is_some() { 4 } else { 2 }];
        let words: [&[&[u8]]; 2] = if job.by_commands {
            [&[b"SET", name], &options[usize::from(self.to.replace)..if expiry.is_some() { 3 } else { 1 }]]
        } else {
            [&[b"RESTORE", name, time.as_bytes()], after]
        };
        self.to.relay(words, &mut self.from.peer, length).await
    }

    /// Counts the keys that are done, and returns those that wait under a temporary name.
    fn count(&mut self, jobs: Vec<Job>, replies: &[Reply]) -> Result<Vec<Job>, Error> {
        let (mut built, mut failure) = (Vec::new(), None);
        for job in jobs {
            let own = &replies[job.requests.clone()];
            match own.iter().find_map(refusal) {
                None if own.is_empty() && job.has_expiring_fields => self.copied.expired += 1,
                None if own.is_empty() => self.again.push(job.key.name),
                None if job.temporary.is_some() => built.push(job),
                None if own == [Reply::Nil] => self.copied.existed += 1,
                None => self.copied.keys += 1,
                Some(text) if text.starts_with("BUSYKEY") => self.copied.existed += 1,
                Some(_) if !job.by_commands && job.key.kind.has_commands() && refuses_payload(&own[0]) => {
                    self.to.refuses_payloads = true;
                    self.again.push(job.key.name);
                }
                Some(text) => failure = failure.or_else(|| Some(self.to.refused(&job.key.name, text))),
            }
        }
        failure.map_or(Ok(built), Err)
    }

    /// Gives complete values their TTLs and their keys.
    async fn publish(&mut self, mut jobs: Vec<Job>) -> Result<(), Error> {
        for job in &mut jobs {
            let (first, name, key) =
                (self.to.pending, job.temporary.as_deref().unwrap_or_default(), &job.key.name);
            if let Some(expiry) = job.key.expiry {
                self.to.write(&[b"PEXPIREAT", name, expiry.to_string().as_bytes()]);
            }
            if job.unlinks_old {
                self.to.write(&[b"MULTI"]);
                self.to.write(&[b"UNLINK", key]);
                self.to.write(&[b"RENAME", name, key]);
                self.to.write(&[b"EXEC"]);
            } else {
                self.to.write(&[if self.to.replace { b"RENAME" } else { b"RENAMENX" }, name, key]);
            }
            job.requests = first..self.to.pending;
        }
        let (replies, mut failure, mut unused) = (self.to.replies().await?, None, Vec::new());
        for job in jobs {
            let own = &replies[job.requests];
            match own.iter().find_map(refusal) {
                None if own.last() == Some(&Reply::Int(0)) => {
                    self.copied.existed += 1;
                    unused.extend(job.temporary);
                }
                None => {
                    self.copied.keys += 1;
                    self.to.trace.note_written(self.to.database, &job.key.name);
                }
                Some("ERR no such key") if own[0] == Reply::Int(1) || job.has_expiring_fields => {
                    self.copied.expired += 1;
                }
                Some("ERR no such key") => self.again.push(job.key.name),
                Some(text) => failure = failure.or_else(|| Some(self.to.refused(&job.key.name, text))),
            }
        }
        failure.map_or(Ok(()), Err)?;
        self.to.peer.ask_each([&[b"UNLINK"], &[]], &unused).await?;
        self.to.pace().await
    }
}
