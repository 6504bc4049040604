//! What the ConfigMap of a group records about its size. It lasts as long as the volumes.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::size::{Parts, Range};
use crate::operator::types::SizeStatus;

/// The annotation with a [`Record`].
pub(in crate::operator) const SIZE: &str = "vedette.dev/size";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(in crate::operator) struct Record {
    /// The chosen amounts. 0 where that of the spec counts.
    pub(in crate::operator) chosen: Parts<u64>,
    /// The amounts before the steps that haven't ended.
    pub(in crate::operator) before: Parts<Option<u64>>,
    pub(super) refusals: Parts<Option<Refusal>>,
    /// A sentence, and its time.
    pub(in crate::operator) last_step: Option<(String, Timestamp)>,
    /// When a step last began or ended. Earlier load says nothing about this size.
    pub(super) changed_at: Option<Timestamp>,
}

/// Why a step was taken back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Refusal {
    pub(super) why: String,
    /// When it may be tried again.
    pub(super) until: Timestamp,
    /// The generation of the spec. An edit may have removed the cause.
    pub(super) generation: i64,
}

/// The kind of a step. Its name is the reason of the Event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) enum Change {
    Grown,
    Shrunk,
    GrowthTakenBack,
}

impl Record {
    /// What the status shows of it.
    pub(in crate::operator) fn from_status(status: Option<&SizeStatus>) -> Self {
        let read = |status: &SizeStatus| {
            let at = status.last_step_at.as_ref()?.parse().ok()?;
            Some(Self {
                chosen: Parts::read(status.memory.as_ref(), status.storage.as_ref(), status.shards),
                last_step: Some((status.last_step.clone()?, at)),
                changed_at: Some(at),
                ..Self::default()
            })
        };
        status.and_then(read).unwrap_or_default()
    }

    pub(in crate::operator) fn size(&self, range: &Range) -> Parts<u64> {
        Parts::from_fn(|resource| range.clamp(resource, self.chosen[resource]))
    }
}
