//! Sets of hash slots.

use std::fmt;
use std::str::FromStr;

use super::error::Error;

/// Number of hash slots.
pub const SLOTS: u16 = 16384;

/// A set of slots. Its text is a list of ranges, such as `0-5460,6000`. Numbers from [`SLOTS`] on are never members.
///
/// It holds ranges that ascend and don't touch. The reports of a large cluster have half a million sets, most of them
/// empty, which as bitmaps would take a gigabyte.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Slots(Vec<(u16, u16)>);

impl Slots {
    pub fn all() -> Self {
        Self(vec![(0, SLOTS - 1)])
    }

    /// Returns whether the slot is new.
    pub(crate) fn insert(&mut self, slot: u16) -> bool {
        let is_new = slot < SLOTS && !self.contains(slot);
        if is_new {
            self.add(slot, slot);
        }
        is_new
    }

    pub fn contains(&self, slot: u16) -> bool {
        let index = self.0.partition_point(|(_, last)| *last < slot);
        self.0.get(index).is_some_and(|(first, _)| *first <= slot)
    }

    pub fn len(&self) -> usize {
        self.0.iter().map(|(first, last)| usize::from(last - first) + 1).sum()
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// In ascending order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = u16> + '_ {
        self.0.iter().flat_map(|(first, last)| *first..=*last)
    }

    /// The first and last slot of each range, in ascending order.
    pub fn ranges(&self) -> impl Iterator<Item = (u16, u16)> + '_ {
        self.0.iter().copied()
    }

    pub fn union(&self, other: &Self) -> Self {
        let mut union = self.clone();
        other.ranges().for_each(|(first, last)| union.add(first, last));
        union
    }

    pub fn difference(&self, other: &Self) -> Self {
        let starts = [0].into_iter().chain(other.ranges().map(|(_, last)| last + 1));
        let ends = other.ranges().map(|(first, _)| first).chain([SLOTS]);
        let gaps = starts.zip(ends).filter(|(start, end)| start < end).map(|(start, end)| (start, end - 1));
        self.intersection(&Self(gaps.collect()))
    }

    pub fn intersection(&self, other: &Self) -> Self {
        let parts = self.ranges().flat_map(|(first, last)| {
            let later = &other.0[other.0.partition_point(|(_, end)| *end < first)..];
            let overlapping = later.iter().take_while(move |(start, _)| *start <= last);
            overlapping.map(move |(start, end)| (first.max(*start), last.min(*end)))
        });
        Self(parts.collect())
    }

    /// Adds a range, and joins it with each range that it overlaps or touches.
    fn add(&mut self, first: u16, last: u16) {
        let from = self.0.partition_point(|(_, end)| end + 1 < first);
        let to = self.0.partition_point(|(start, _)| *start <= last + 1);
        let joined = match self.0[from..to] {
            [] => (first, last),
            [(start, end)] | [(start, _), .., (_, end)] => (first.min(start), last.max(end)),
        };
        self.0.splice(from..to, [joined]);
    }

    /// Adds `5` or `5-9`.
    pub(super) fn insert_range(&mut self, text: &str) -> Result<(), Error> {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        let range = parse_slot(first).zip(parse_slot(last)).filter(|(first, last)| first <= last);
        let (first, last) = range.ok_or_else(|| Error::new(text, "a slot from 0 to 16383, or a range"))?;
        self.add(first, last);
        Ok(())
    }
}

pub(super) fn parse_slot(text: &str) -> Option<u16> {
    text.parse().ok().filter(|slot| *slot < SLOTS)
}

impl FromIterator<u16> for Slots {
    fn from_iter<I: IntoIterator<Item = u16>>(slots: I) -> Self {
        let mut set = Self::default();
        for slot in slots {
            set.insert(slot);
        }
        set
    }
}

impl FromStr for Slots {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let mut set = Self::default();
        if !text.is_empty() {
            text.split(',').try_for_each(|range| set.insert_range(range))?;
        }
        Ok(set)
    }
}

impl fmt::Display for Slots {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (first, last)) in self.ranges().enumerate() {
            write!(formatter, "{}{first}", if index == 0 { "" } else { "," })?;
            if last != first {
                write!(formatter, "-{last}")?;
            }
        }
        Ok(())
    }
}

impl fmt::Debug for Slots {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "[{self}]")
    }
}
