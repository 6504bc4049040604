//! Copies of a group's data, and the one comparison that decides which of them survives.
//!
//! Each primary writes a replication stream with an id of its own, which continues an earlier stream at some offset. A
//! copy is described by how far it reaches into each of these streams. INFO names two of them. More are known from
//! other reports ([`DataCopy::completed_by`]). An append-only file names none: only a [mark](super::mark) says where
//! it stands. `docs/internals/copies.md` has examples.

use super::info::Info;
use super::role::Role;

/// Most streams that describe a copy. The oldest is forgotten first.
const DEPTH: usize = 6;

/// How one copy relates to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    Same,
    /// It has all writes of the other, and may have more.
    Contains,
    /// The other has all its writes, and may have more.
    IsContained,
    /// Each has a part of a stream that the other lacks.
    Diverged,
    Unknown,
}

/// What one copy has beyond another. Streams also carry pings and hellos, so bytes are an upper limit for writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Excess {
    Nothing,
    /// Holds the number of bytes, if it is known.
    Certain(Option<u64>),
    Unknown,
}

impl Excess {
    pub const fn is_certain(self) -> bool {
        matches!(self, Self::Certain(_))
    }

    pub const fn bytes(self) -> Option<u64> {
        match self {
            Self::Nothing => Some(0),
            Self::Certain(bytes) => bytes,
            Self::Unknown => None,
        }
    }
}

impl Relation {
    const fn of(own: Excess, other: Excess) -> Self {
        match (own, other) {
            (Excess::Nothing, Excess::Nothing) => Self::Same,
            (_, Excess::Nothing) => Self::Contains,
            (Excess::Nothing, _) => Self::IsContained,
            (Excess::Certain(_), Excess::Certain(_)) => Self::Diverged,
            (Excess::Unknown, _) | (_, Excess::Unknown) => Self::Unknown,
        }
    }
}

/// A position in one stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Place {
    /// A digest of the replication id.
    pub stream: u64,
    pub offset: u64,
}

impl Place {
    pub fn new(id: &str, offset: u64) -> Self {
        // FNV-1a. Replication ids are random. Marks store the result, so it must not change.
        let mix = |digest: u64, byte: u8| (digest ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        Self { stream: id.bytes().fold(0xcbf2_9ce4_8422_2325, mix), offset }
    }

    /// Whether it is in the stream with this replication id.
    pub fn is_of(self, id: &str) -> bool {
        Self::new(id, self.offset) == self
    }
}

/// How far a copy reaches into one stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Part {
    /// A digest of the replication id.
    stream: u64,
    /// The offset lies between these two.
    least: u64,
    most: u64,
    /// It reaches the end, wherever that is.
    is_whole: bool,
    /// The stream began without data.
    is_first: bool,
    /// The stream has no writes: a replica made up this id when it started.
    is_unused: bool,
}

impl Part {
    fn new(id: &str, least: u64, most: u64) -> Option<Self> {
        (!id.is_empty()).then(|| Self::between(Place::new(id, least), most))
    }

    const fn between(Place { stream, offset }: Place, most: u64) -> Self {
        Self { stream, least: offset, most, is_whole: false, is_first: false, is_unused: false }
    }

    fn exact(self) -> Option<u64> {
        (self.least == self.most).then_some(self.least)
    }
}

/// The data that one node holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[allow(clippy::struct_excessive_bools)] // independent facts
pub struct DataCopy {
    /// The newest stream comes first.
    parts: [Option<Part>; DEPTH],
    has_keys: bool,
    /// It has no keys, and its append-only file has their removal.
    is_drained: bool,
    /// Its process has changed data, or has got them with a stream. If it has no keys, they may have been deleted.
    has_past: bool,
    mark: Option<Place>,
    /// Only its mark says where its data come from. They end somewhere before the next mark, maybe in a later stream.
    is_from_file: bool,
    /// A primary that has changed no data since it loaded a snapshot.
    is_unchanged: bool,
    /// A replica that holds only a snapshot. That names the newest stream from which it has writes.
    is_snapshot: bool,
}

impl DataCopy {
    /// A copy with the stream `id` up to `offset`.
    pub fn new(id: &str, offset: u64, is_empty: bool) -> Self {
        let mut copy = Self { has_keys: !is_empty, ..Self::default() };
        copy.parts[0] = Part::new(id, offset, offset);
        copy
    }

    /// Its stream continues the stream `id`, at `fork` if that is known.
    #[must_use]
    pub fn continuing(mut self, id: &str, fork: Option<u64>) -> Self {
        self.parts[1] = self.parts[0].and(Part::new(id, fork.unwrap_or(0), fork.unwrap_or(u64::MAX)));
        self
    }

    /// What one reply to INFO shows. `None` while the node loads its data.
    pub fn of(info: &Info<'_>) -> Option<Self> {
        let is_primary = info.role.filter(|_| !info.loading)? == Role::Primary;
        // A replica that can't continue its stream reports that it has received 1 byte, or none.
        let has_position = info.received.is_none_or(|received| received > 1);
        if info.keys == 0 && info.is_emptied() {
            return Some(Self::default());
        }
        let offset = if has_position { info.offset() } else { info.sent };
        let mut copy =
            Self::new(info.replication_id, offset, info.keys == 0).continuing(info.previous_id, info.fork);
        let is_uncounted = info.has_backlog == Some(false);
        // A primary that was just made a replica still holds the stream that it wrote.
        let is_author = is_primary || info.was_never_linked() && info.fork.is_some();
        match &mut copy.parts {
            // Without a backlog, writes don't raise the offset.
            [Some(own), ..] if is_author && is_uncounted => own.most = u64::MAX,
            // A replica reports where it learned the new id, which can be before the fork.
            [_, Some(earlier), ..] if !is_author => earlier.most = u64::MAX,
            _ => {}
        }
        let has_snapshot = !info.appends && info.files.loaded_keys != Some(0);
        copy.is_unchanged = is_author && has_snapshot && info.is_unchanged();
        copy.is_drained = info.is_drained();
        let has_written = info.files.changes > Some(0) || info.has_saved() || info.fork.is_some();
        copy.has_past = if is_primary { has_written } else { has_position && offset > 1 };
        copy.is_snapshot =
            has_snapshot && has_position && is_uncounted && !is_author && info.was_never_linked();
        Some(copy)
    }

    /// It has this mark. A Valkey that has loaded a snapshot over a second channel can still report its earlier offset.
    #[must_use]
    pub fn marked(mut self, mark: Place) -> Self {
        self.mark = Some(mark);
        let is_beyond = self.end().is_some_and(|end| end.stream == mark.stream) && self.ends_before(mark);
        if is_beyond { self.reaching(mark.offset, u64::MAX) } else { self }
    }

    /// Its replication ids say nothing about the data that it has loaded, so its mark does.
    #[must_use]
    pub fn placed_by_mark(self, is_primary: bool) -> Self {
        let is_own = |mark: &Place| self.used().any(|part| part.stream == mark.stream);
        let Some(mark) = self.mark.filter(|mark| !is_own(mark)) else { return self };
        let mut base = Self::default();
        base.parts[0] = Some(Part::between(mark, u64::MAX));
        Self { is_from_file: true, is_drained: !self.has_keys, ..self.based_on(&base, is_primary) }
    }

    /// Its newest stream ends between these offsets.
    #[must_use]
    pub fn reaching(self, least: u64, most: u64) -> Self {
        self.with_newest(|part| Part { least, most, is_whole: false, ..part })
    }

    /// It has all that was ever written to its newest stream.
    #[must_use]
    pub fn whole(self) -> Self {
        self.with_newest(|part| Part { most: u64::MAX, is_whole: true, ..part })
    }

    /// Its newest stream began without data.
    #[must_use]
    pub fn begun_empty(self) -> Self {
        self.with_newest(|part| Part { is_first: true, ..part })
    }

    fn with_newest(mut self, change: impl Fn(Part) -> Part) -> Self {
        if let Some(part) = self.parts.iter_mut().flatten().find(|part| !part.is_unused) {
            *part = change(*part);
        }
        self
    }

    /// Its process began with the data of `base`, although its ids don't say so.
    #[must_use]
    pub fn based_on(mut self, base: &Self, is_primary: bool) -> Self {
        let own = self.parts.into_iter().flatten().enumerate();
        let own = own.map(|(at, part)| Part { is_unused: at > 0 || !is_primary, ..part });
        let mut all = own.chain(base.used());
        self.parts = std::array::from_fn(|_| all.next());
        self
    }

    /// Adds what another copy shows about the origin of this one's streams.
    #[must_use]
    pub fn completed_by(mut self, other: &Self) -> Self {
        for at in 0..DEPTH {
            let Some(own) = &mut self.parts[at] else { break };
            let mut rest = other.parts.into_iter().flatten().skip_while(|part| part.stream != own.stream);
            let (Some(same), origin) = (rest.next(), rest.next()) else { continue };
            (own.is_first, own.is_unused) = (own.is_first || same.is_first, own.is_unused || same.is_unused);
            let reached = own.least;
            match (self.parts.get_mut(at + 1), origin) {
                (Some(Some(known)), Some(origin)) if known.stream == origin.stream => {
                    known.least = known.least.max(origin.least.min(reached)).min(known.most);
                    known.most = known.most.min(origin.most).max(known.least);
                }
                (Some(free @ None), _) => *free = origin,
                _ => {}
            }
        }
        self
    }

    fn used(&self) -> impl Iterator<Item = Part> + use<> {
        self.parts.into_iter().flatten().filter(|part| !part.is_unused)
    }

    pub const fn is_empty(&self) -> bool {
        !self.has_keys
    }

    /// Whether it has no keys, and nothing shows that they were deleted.
    pub const fn has_nothing(&self) -> bool {
        !self.has_keys && !self.is_drained
    }

    pub const fn mark(&self) -> Option<Place> {
        self.mark
    }

    /// How far it reaches at least in its newest stream.
    pub fn end(&self) -> Option<Place> {
        self.used().next().map(|part| Place { stream: part.stream, offset: part.least })
    }

    /// Whether it is known to have the stream up to that place.
    pub fn reaches(&self, place: Place) -> bool {
        self.used().any(|part| part.stream == place.stream && part.least >= place.offset)
    }

    /// Whether it is known to have ended before that place.
    pub fn ends_before(&self, place: Place) -> bool {
        !self.is_from_file && self.used().any(|part| part.stream == place.stream && part.most < place.offset)
    }

    /// Whether it has a mark of the newest stream of `line` that the file of `other` lacks. Then it has all that the
    /// file has of `line`. Equal marks prove nothing.
    pub fn has_later_mark(&self, other: &Self, line: &Self) -> bool {
        let (Some(own), Some(theirs), true) = (self.mark, other.mark, other.is_from_file) else {
            return false;
        };
        let newest = line.end().unwrap_or(theirs).stream;
        own.stream == newest
            && if theirs.stream == newest { theirs.offset < own.offset } else { !other.has_stream_of(line) }
    }

    /// The offset that it has at least in its newest stream.
    pub fn offset(&self) -> u64 {
        self.used().next().map_or(0, |part| part.least)
    }

    /// Whether the newest stream of both is the same.
    pub fn has_stream_of(&self, other: &Self) -> bool {
        matches!(self.common(other), Some([(0, _), (0, _)]))
    }

    /// Whether it has a part of the other's newest stream.
    pub fn descends_from(&self, other: &Self) -> bool {
        matches!(self.common(other), Some([_, (0, _)]))
    }

    /// Whether both have a part of one stream.
    pub fn is_related(&self, other: &Self) -> bool {
        self.common(other).is_some()
    }

    /// Whether its newest stream is known to continue another one.
    pub const fn has_origin(&self) -> bool {
        self.parts[1].is_some()
    }

    /// Whether all its streams are known, back to one that began without data.
    pub fn has_known_start(&self) -> bool {
        self.has_nothing() || self.used().any(|part| part.is_first)
    }

    /// Whether it has no keys, and may have had some that another copy still has.
    fn may_be_drained(&self) -> bool {
        !self.has_keys && self.has_past && !self.used().any(|part| part.is_first)
    }

    /// The newest stream that both have. For each copy, how many newer streams it has, and its part.
    fn common(&self, other: &Self) -> Option<[(usize, Part); 2]> {
        self.used().enumerate().find_map(|own| {
            Some([own, other.used().enumerate().find(|(_, part)| part.stream == own.1.stream)?])
        })
    }

    /// What is lost if this copy is replaced by `other`.
    pub fn beyond(&self, other: &Self) -> Excess {
        let Some([(newer, own), (_, theirs)]) =
            self.common(other).filter(|_| self.has_keys || other.has_keys)
        else {
            return match (self.has_keys || self.is_drained && other.has_keys, other.has_known_start()) {
                (false, false) if other.has_keys && self.may_be_drained() => Excess::Unknown,
                (false, _) => Excess::Nothing,
                (true, true) => Excess::Certain(None),
                (true, false) => Excess::Unknown,
            };
        };
        let end = self.used().next().and_then(Part::exact);
        let has_gone_on = newer > 1 || newer == 1 && !self.is_unchanged && end != Some(own.least);
        if has_gone_on {
            // Offsets go on from one stream to the next only where the fork is known.
            let is_counted = self.used().take(newer + 1).all(|part| part.exact().is_some());
            let bytes =
                end.filter(|_| is_counted).and_then(|end| end.checked_sub(own.least.min(theirs.least)));
            Excess::Certain(bytes.filter(|bytes| *bytes > 0))
        } else if theirs.is_whole || own.most <= theirs.least {
            Excess::Nothing
        } else if own.least > theirs.most {
            Excess::Certain(own.exact().zip(theirs.exact()).map(|(own, theirs)| own - theirs))
        } else {
            Excess::Unknown
        }
    }

    pub fn compare(&self, other: &Self) -> Relation {
        Relation::of(self.beyond(other), other.beyond(self))
    }

    /// What it has of the streams of `line`, without any branch of its own. `None` if they are not related.
    pub fn within(&self, line: &Self) -> Option<Self> {
        let [(newer, mut own), (later, fork)] = self.common(line)?;
        if later > 0 {
            own.is_whole &= fork.is_whole;
            (own.least, own.most) = (own.least.min(fork.most), own.most.min(fork.most));
        }
        let mut parts = std::iter::once(own).chain(self.used().skip(newer + 1));
        Some(
            Self { parts: std::array::from_fn(|_| parts.next()), is_unchanged: false, ..*self }
                .completed_by(line),
        )
    }

    /// As [`Self::beyond`], but only the writes of `line` count: the copy of the group's last primary, and what that
    /// primary has written since. A branch that an earlier failover has left behind decides nothing.
    pub fn beyond_on(&self, line: &Self, other: &Self) -> Excess {
        if other.has_later_mark(self, line) {
            return Excess::Nothing;
        }
        // A file can have writes of the newest stream, and no mark of it yet.
        let is_open = |copy: &Self| copy.is_from_file && !copy.has_stream_of(line);
        match self.beyond_by_offsets(line, other) {
            Excess::Nothing if is_open(self) && (self.has_keys || other.has_keys) => Excess::Unknown,
            Excess::Certain(_) if is_open(other) => Excess::Unknown,
            excess @ (Excess::Nothing | Excess::Certain(_) | Excess::Unknown) => excess,
        }
    }

    fn beyond_by_offsets(&self, line: &Self, other: &Self) -> Excess {
        match (self.within(line), other.within(line)) {
            (Some(_), Some(_)) if self.has_stream_of(other) && self.descends_from(line) => self.beyond(other),
            (Some(own), Some(theirs)) => own.beyond(&theirs),
            (None, Some(_)) if self.is_snapshot || self.has_known_start() && !self.may_be_drained() => {
                Excess::Nothing
            }
            (None, _) | (_, None) => self.beyond(other),
        }
    }

    /// As [`Self::compare`], by [`Self::beyond_on`].
    pub fn compare_on(&self, line: &Self, other: &Self) -> Relation {
        Relation::of(self.beyond_on(line, other), other.beyond_on(line, self))
    }
}

#[cfg(test)]
mod tests;
