//! A set of offsets or of times.

/// Ranges that include both ends, in order. Two that share a value are one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Spans(Vec<(u64, u64)>);

impl Spans {
    pub(super) fn add(&mut self, (from, to): (u64, u64)) {
        let first = self.0.partition_point(|span| span.1 < from);
        let touched = first..self.0.partition_point(|span| span.0 <= to).max(first);
        let merged =
            self.0[touched.clone()].iter().fold((from, to), |all, one| (all.0.min(one.0), all.1.max(one.1)));
        self.0.splice(touched, [merged]);
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (u64, u64)> {
        self.0.iter().copied()
    }

    /// The first range that has this value or a higher one.
    pub(super) fn from(&self, value: u64) -> Option<(u64, u64)> {
        self.0.get(self.0.partition_point(|span| span.1 < value)).copied()
    }

    /// The range that has this value.
    pub(super) fn around(&self, value: u64) -> Option<(u64, u64)> {
        self.from(value).filter(|span| span.0 <= value)
    }

    /// The end of the last range that is wholly below this value.
    pub(super) fn end_before(&self, value: u64) -> Option<u64> {
        self.iter().map(|span| span.1).rfind(|end| *end < value)
    }

    pub(super) fn end(&self) -> Option<u64> {
        self.0.last().map(|span| span.1)
    }

    /// The part that isn't above `limit`.
    pub(super) fn up_to(&self, limit: u64) -> impl Iterator<Item = (u64, u64)> {
        self.iter().take_while(move |span| span.0 <= limit).map(move |span| (span.0, span.1.min(limit)))
    }

    pub(super) fn intersection(&self, other: &Self) -> Self {
        let pairs =
            self.iter().flat_map(|one| other.iter().map(move |two| (one.0.max(two.0), one.1.min(two.1))));
        pairs.filter(|(from, to)| from <= to).collect()
    }
}

impl FromIterator<(u64, u64)> for Spans {
    fn from_iter<I: IntoIterator<Item = (u64, u64)>>(spans: I) -> Self {
        let mut all = Self::default();
        spans.into_iter().for_each(|span| all.add(span));
        all
    }
}
