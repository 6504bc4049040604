//! The scripts that clients rely on. A replica doesn't get them, so the next primary is sent them.
//!
//! ioredis sends a script's body once for each connection, and redis-py asks SCRIPT EXISTS before a transaction. Inside
//! MULTI, NOSCRIPT comes only when the other commands have run. Outside it, libraries send the body and try again.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use sha1::{Digest as _, Sha1};

use super::requests::Request;

/// A server keeps a script that it first got by SCRIPT LOAD for ever, so their number needs a limit.
const MAX_SCRIPTS: usize = 1000;
const MAX_BYTES: usize = 4 << 20;
/// For one connection: scripts whose bodies aren't stored, and the bytes of those that await their reply.
const MAX_UNKNOWN: usize = 128;
const MAX_OFFERED: usize = 512 << 10;

pub(crate) type Hash = [u8; 20];

/// The bodies that a server has accepted, from all clients. They are numbered from 1, in the order of their arrival.
#[derive(Debug, Default)]
pub(crate) struct Scripts {
    bodies: BTreeMap<Hash, (u64, Bytes)>,
    size: usize,
    newest: u64,
    /// Scripts that clients rely on, and that came through another proxy.
    wanted: BTreeSet<Hash>,
    /// Those of them that the present primary had when it was first used.
    found: BTreeSet<Hash>,
}

impl Scripts {
    /// The bodies after the one with the number `known`, and the number of the newest.
    pub(crate) fn after(&self, known: u64) -> (Vec<Bytes>, u64) {
        let later = self.bodies.values().filter(|(number, _)| *number > known);
        (later.map(|(_, body)| body.clone()).collect(), self.newest)
    }

    /// The scripts to look for at a new primary. An idle client may not have been connected to the last one, so the
    /// scripts that were found there are included.
    pub(crate) fn to_look_for(&self) -> Vec<Hash> {
        self.wanted.iter().chain(self.found.difference(&self.wanted)).take(MAX_SCRIPTS).copied().collect()
    }

    pub(crate) fn set_found(&mut self, found: BTreeSet<Hash>) {
        self.wanted.clear();
        self.found = found;
    }

    pub(super) fn flush(&mut self) {
        *self = Self { newest: self.newest, ..Self::default() };
    }

    fn number(&self, hash: &Hash) -> Option<u64> {
        self.bodies.get(hash).map(|(number, _)| *number)
    }

    fn keep(&mut self, hash: Hash, body: Bytes) {
        if self.bodies.len() < MAX_SCRIPTS
            && self.size + body.len() <= MAX_BYTES
            && self.number(&hash).is_none()
        {
            (self.size, self.newest) = (self.size + body.len(), self.newest + 1);
            self.bodies.insert(hash, (self.newest, body));
        }
    }
}

/// What one client takes for granted.
#[derive(Clone, Default)]
pub(super) struct Reliance {
    /// The highest number among its stored scripts.
    newest: u64,
    unknown: Vec<Hash>,
    /// Those that it has only named in its last [`ScriptCheck`].
    checked: Vec<Hash>,
    /// It relies on a script that can't be named.
    is_beyond: bool,
    /// Bodies with the numbers of their commands. They are stored only if the client may run scripts.
    offered: Vec<(u64, Hash, Bytes)>,
}

impl Reliance {
    /// Takes the command with this number. `name` is in lower case.
    pub(super) fn note(
        &mut self,
        (number, name): (u64, &[u8]),
        request: &Request<'_>,
        is_queued: bool,
        all: &Scripts,
    ) {
        let is = |word: &str| request.word(1).eq_ignore_ascii_case(word.as_bytes());
        match name {
            // A server refuses a wrong number of words before it asks for the login.
            b"eval" | b"eval_ro" if request.count >= 3 => self.offer(number, request, 1, all),
            b"script" if is("load") && request.count == 3 => self.offer(number, request, 2, all),
            b"evalsha" | b"evalsha_ro" if is_queued => self.need_named(request.word(1), all),
            b"script" if is("exists") || is("show") => match request.whole() {
                Some(words) => words.iter().skip(2).for_each(|word| self.need_named(word, all)),
                None => self.is_beyond = true,
            },
            _ => {}
        }
    }

    /// The same for a command in a [`ScriptCheck`] of redis-py, which asks again before each pipeline. Another forwarder
    /// may have loaded these scripts.
    pub(super) fn note_checked(
        &mut self,
        command: (u64, &[u8]),
        request: &Request<'_>,
        is_queued: bool,
        all: &Scripts,
    ) {
        if command.1 == b"script" && request.word(1).eq_ignore_ascii_case(b"exists") {
            self.checked.clear();
        }
        let before = self.unknown.len();
        self.note(command, request, is_queued, all);
        for hash in self.unknown.split_off(before) {
            if !self.checked.contains(&hash) {
                self.is_beyond |= self.checked.len() == MAX_UNKNOWN;
                self.checked.extend((!self.is_beyond).then_some(hash));
            }
        }
    }

    fn offer(&mut self, number: u64, request: &Request<'_>, index: usize, all: &Scripts) {
        let body = request.word(index);
        self.is_beyond |= body.is_empty() && !request.rest.is_empty();
        let hash: Hash = Sha1::digest(body).into();
        self.need(hash, all);
        let is_new =
            || all.number(&hash).is_none() && self.offered.iter().all(|(_, other, _)| *other != hash);
        let size = || self.offered.iter().map(|(.., body)| body.len()).sum::<usize>() + body.len();
        if self.offered.len() < MAX_UNKNOWN && is_new() && size() <= MAX_OFFERED {
            self.offered.push((number, hash, Bytes::copy_from_slice(body)));
        }
    }

    /// No server has a script whose name isn't a hash.
    fn need_named(&mut self, name: &[u8], all: &Scripts) {
        let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
        let bytes: Option<Vec<u8>> = name.chunks(2).take(21).map(byte).collect();
        if let Some(hash) = bytes.and_then(|bytes| bytes.try_into().ok()) {
            self.need(hash, all);
        }
    }

    fn need(&mut self, hash: Hash, all: &Scripts) {
        match all.number(&hash) {
            Some(number) => self.newest = self.newest.max(number),
            None if self.unknown.contains(&hash) => {}
            None if self.unknown.len() < MAX_UNKNOWN => self.unknown.push(hash),
            None => self.is_beyond = true,
        }
    }

    pub(super) fn awaits(&self, number: u64) -> bool {
        self.offered.first().is_some_and(|(own, ..)| *own == number)
    }

    /// The command that [`Self::awaits`] has its reply. A server also keeps a script that ends with an error.
    pub(super) fn answered(&mut self, is_allowed: bool, all: &mut Scripts) {
        let (_, hash, body) = self.offered.remove(0);
        if is_allowed {
            all.keep(hash, body);
        }
        self.unknown.retain(|hash| {
            all.number(hash).inspect(|number| self.newest = self.newest.max(*number)).is_none()
        });
    }

    pub(super) const fn is_beyond(&self) -> bool {
        self.is_beyond
    }

    pub(super) fn list_unknown(&self, all: &mut Scripts) {
        for hash in self.unknown.iter().chain(&self.checked) {
            if all.number(hash).is_none() && all.wanted.len() < MAX_SCRIPTS {
                all.wanted.insert(*hash);
            }
        }
    }

    /// Whether a server that has all scripts up to the number `loaded` has those of this client.
    pub(super) fn is_met(&self, loaded: u64, check: ScriptCheck, all: &Scripts) -> bool {
        let checked = self.checked.iter().filter(|_| check != ScriptCheck::None);
        let is_loaded =
            |hash| all.found.contains(hash) || all.number(hash).is_some_and(|number| number <= loaded);
        !self.is_beyond && self.newest <= loaded && self.unknown.iter().chain(checked).all(is_loaded)
    }
}

/// redis-py asks SCRIPT EXISTS, loads what is missing, and sends its pipeline. On a new connection it would repeat the
/// pipeline without asking again, so a hold lets all of that pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ScriptCheck {
    #[default]
    None,
    Asked,
    /// The pipeline has begun. It ends with EXEC, or when all its commands are answered.
    Used,
}

impl ScriptCheck {
    /// `name` is in lower case.
    pub(super) fn after(self, name: &[u8], request: &Request<'_>) -> Self {
        match (self, name) {
            (_, b"script") if request.word(1).eq_ignore_ascii_case(b"exists") => Self::Asked,
            (Self::None, _) | (_, b"exec") => Self::None,
            (Self::Asked, b"script") => Self::Asked,
            (Self::Asked | Self::Used, _) => Self::Used,
        }
    }
}
