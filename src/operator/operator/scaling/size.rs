//! The sizes that a group can have.

use std::ops::{Index, IndexMut};

use jiff::SignedDuration;
use serde::{Deserialize, Serialize};

use crate::operator::render;
use crate::operator::types::{GroupSpec, Quantity, RedisGroup};

pub(super) const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
/// A volume holds a snapshot, an append-only file of twice that size, and a new copy of each.
const VOLUME_FACTOR: u64 = 5;
const DEFAULT_SHRINK_AFTER: &str = "24h";

/// What can grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) enum Resource {
    Memory,
    Storage,
    Shards,
}

impl Resource {
    pub(in crate::operator) const ALL: [Self; 3] = [Self::Memory, Self::Storage, Self::Shards];

    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Memory => "Memory",
            Self::Storage => "Volumes",
            Self::Shards => "Shards",
        }
    }

    pub(super) fn written(self, amount: u64) -> String {
        if self == Self::Shards { amount.to_string() } else { quantity(amount).0 }
    }
}

/// One value for each [`Resource`]. Amounts are bytes or shards; 0 stands for a field that the spec lacks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::operator) struct Parts<T> {
    pub(in crate::operator) memory: T,
    pub(in crate::operator) storage: T,
    pub(in crate::operator) shards: T,
}

impl<T> Parts<T> {
    pub(in crate::operator) fn from_fn(of: impl FnMut(Resource) -> T) -> Self {
        let [memory, storage, shards] = Resource::ALL.map(of);
        Self { memory, storage, shards }
    }
}

impl<T> Index<Resource> for Parts<T> {
    type Output = T;

    fn index(&self, resource: Resource) -> &T {
        match resource {
            Resource::Memory => &self.memory,
            Resource::Storage => &self.storage,
            Resource::Shards => &self.shards,
        }
    }
}

impl<T> IndexMut<Resource> for Parts<T> {
    fn index_mut(&mut self, resource: Resource) -> &mut T {
        match resource {
            Resource::Memory => &mut self.memory,
            Resource::Storage => &mut self.storage,
            Resource::Shards => &mut self.shards,
        }
    }
}

impl Parts<u64> {
    pub(super) fn read(memory: Option<&Quantity>, storage: Option<&Quantity>, shards: Option<i32>) -> Self {
        let [memory, storage] = [memory, storage].map(|amount| amount.and_then(Quantity::units).unwrap_or(0));
        Self { memory, storage, shards: shards.and_then(|count| count.try_into().ok()).unwrap_or(0) }
    }

    fn of(spec: &GroupSpec) -> Self {
        Self::read(
            spec.resources.limits.get("memory"),
            spec.storage.as_ref().map(|own| &own.size),
            spec.shards,
        )
    }

    /// Gives a spec this size. A request for memory keeps its ratio to the limit, and so the Pod keeps its class.
    pub(in crate::operator) fn apply_to(self, spec: &mut GroupSpec) {
        let old = Self::of(spec);
        if self.memory != old.memory && old.memory > 0 {
            spec.resources.limits.insert("memory".to_owned(), quantity(self.memory));
            if let Some(request) = spec.resources.requests.get_mut("memory")
                && let Some(bytes) = request.units()
            {
                let scaled = u128::from(bytes) * u128::from(self.memory) / u128::from(old.memory);
                *request = quantity(scaled.try_into().unwrap_or(self.memory));
            }
        }
        if let Some(storage) = spec.storage.as_mut().filter(|_| self.storage != old.storage) {
            storage.size = quantity(self.storage);
        }
        spec.shards = spec.shards.map(|old| self.shards.try_into().unwrap_or(old));
    }
}

/// What the spec allows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::operator) struct Range {
    pub(in crate::operator) smallest: Parts<u64>,
    /// Equal to the smallest where there is no bound.
    pub(in crate::operator) largest: Parts<u64>,
    /// `None` if it never shrinks.
    pub(in crate::operator) shrink_after: Option<SignedDuration>,
}

impl Range {
    pub(in crate::operator) fn of(spec: &GroupSpec) -> Self {
        let (smallest, own) = (Parts::of(spec), spec.autoscale.clone().unwrap_or_default());
        let max_memory = own.max_memory.as_ref().filter(|_| spec.memory_in_template().is_none());
        let bounds = Parts::read(max_memory, own.max_storage.as_ref(), own.max_shards);
        let after = render::milliseconds(own.shrink_after.as_deref().unwrap_or(DEFAULT_SHRINK_AFTER));
        Self {
            smallest,
            largest: Parts::from_fn(
                |one| if smallest[one] == 0 { 0 } else { bounds[one].max(smallest[one]) },
            ),
            shrink_after: i64::try_from(after).ok().filter(|_| own.shrink).map(SignedDuration::from_millis),
        }
    }

    pub(in crate::operator) fn clamp(&self, resource: Resource, amount: u64) -> u64 {
        amount.clamp(self.smallest[resource], self.largest[resource])
    }

    /// The amounts from the smallest to the largest, each larger by half. A step down returns to an earlier one.
    pub(super) fn steps(&self, resource: Resource) -> impl Iterator<Item = u64> + use<> {
        let (unit, largest) = (if resource == Resource::Shards { 1 } else { MIB }, self.largest[resource]);
        std::iter::successors(Some(self.smallest[resource]), move |last| {
            (*last < largest).then(|| (last + last.div_ceil(2)).next_multiple_of(unit).min(largest))
        })
    }
}

/// A spec with the size that the group gets under it, as far as the status shows that.
pub(crate) fn sized(group: &RedisGroup, spec: &GroupSpec) -> GroupSpec {
    let (mut spec, status) = (spec.clone(), group.status.size.clone().unwrap_or_default());
    let present = Parts::read(status.memory.as_ref(), status.storage.as_ref(), status.shards);
    let (smallest, range) = (Parts::of(&group.spec), Range::of(&spec));
    Parts::from_fn(|one| range.clamp(one, if present[one] > smallest[one] { present[one] } else { 0 }))
        .apply_to(&mut spec);
    spec
}

/// The size of a volume for so many bytes of data.
pub(super) const fn volume_for(data: u64) -> u64 {
    data.saturating_mul(VOLUME_FACTOR)
}

/// The largest memory limit whose data fit into a volume.
pub(in crate::operator) const fn memory_for(volume: u64) -> u64 {
    volume / volume_for(render::maxmemory(100)) * 100 / MIB * MIB
}

/// Bytes with the largest unit that loses none.
pub(in crate::operator) fn quantity(bytes: u64) -> Quantity {
    let units = [(GIB, "Gi"), (1_000_000_000, "G"), (MIB, "Mi"), (1_000_000, "M"), (1024, "Ki")];
    let (unit, suffix) = units.into_iter().find(|(unit, _)| bytes.is_multiple_of(*unit)).unwrap_or((1, ""));
    Quantity(format!("{}{suffix}", bytes / unit))
}
