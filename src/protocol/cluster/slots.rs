//! Sets of hash slots.

use std::fmt;
use std::str::FromStr;

use super::error::Error;

/// Number of hash slots.
pub(crate) const SLOTS: u16 = 16384;
const WORDS: usize = SLOTS as usize / 64;

/// A set of slots. Its text is a list of ranges, such as `0-5460,6000`. Numbers from [`SLOTS`] on are never members.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Slots(Box<[u64; WORDS]>);

impl Default for Slots {
    fn default() -> Self {
        Self(Box::new([0; WORDS]))
    }
}

impl Slots {
    pub(crate) fn all() -> Self {
        Self(Box::new([u64::MAX; WORDS]))
    }

    /// Returns whether the slot is new.
    pub(crate) fn insert(&mut self, slot: u16) -> bool {
        let is_new = slot < SLOTS && !self.contains(slot);
        if is_new {
            self.0[usize::from(slot / 64)] |= 1 << (slot % 64);
        }
        is_new
    }

    /// Returns whether the slot was a member.
    pub(crate) fn remove(&mut self, slot: u16) -> bool {
        let was_member = self.contains(slot);
        if was_member {
            self.0[usize::from(slot / 64)] &= !(1 << (slot % 64));
        }
        was_member
    }

    pub(crate) fn contains(&self, slot: u16) -> bool {
        self.0.get(usize::from(slot / 64)).is_some_and(|word| word >> (slot % 64) & 1 == 1)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.iter().map(|word| word.count_ones() as usize).sum()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.iter().all(|word| *word == 0)
    }

    /// In ascending order.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = u16> + '_ {
        let words = (0..SLOTS / 64).filter(|word| self.0[usize::from(*word)] != 0);
        words.flat_map(|word| word * 64..(word + 1) * 64).filter(|slot| self.contains(*slot))
    }

    /// The first and last slot of each range, in ascending order.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = (u16, u16)> + '_ {
        let mut slots = self.iter().peekable();
        std::iter::from_fn(move || {
            let first = slots.next()?;
            let mut last = first;
            while let Some(next) = slots.next_if_eq(&(last + 1)) {
                last = next;
            }
            Some((first, last))
        })
    }

    pub(crate) fn union(&self, other: &Self) -> Self {
        self.combine(other, |ours, theirs| ours | theirs)
    }

    pub(crate) fn difference(&self, other: &Self) -> Self {
        self.combine(other, |ours, theirs| ours & !theirs)
    }

    pub(crate) fn intersection(&self, other: &Self) -> Self {
        self.combine(other, |ours, theirs| ours & theirs)
    }

    fn combine(&self, other: &Self, operation: impl Fn(u64, u64) -> u64) -> Self {
        Self(Box::new(std::array::from_fn(|index| operation(self.0[index], other.0[index]))))
    }

    /// Adds `5` or `5-9`.
    pub(super) fn insert_range(&mut self, text: &str) -> Result<(), Error> {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        let range = parse_slot(first).zip(parse_slot(last)).filter(|(first, last)| first <= last);
        let (first, last) = range.ok_or_else(|| Error::new(text, "a slot from 0 to 16383, or a range"))?;
        for word in first / 64..=last / 64 {
            let (low, high) = (first.max(word * 64) % 64, last.min(word * 64 + 63) % 64);
            self.0[usize::from(word)] |= u64::MAX << low & u64::MAX >> (63 - high);
        }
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
