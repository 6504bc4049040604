//! Evidence that a primary is down before down-after is over (`vedette fast-down-after-milliseconds`).

use std::collections::BTreeMap;
use std::time::Duration;

use crate::types::time::Time;

/// Evidence has a gap if it was not renewed for this many periods plus [`ROUND_TRIP`].
const GAP: u32 = 4;

const ROUND_TRIP: Duration = Duration::from_millis(250);

/// Something that was observed repeatedly and without a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Evidence {
    /// The time of the first observation.
    pub(crate) from: Time,
    /// The time of the last observation.
    pub(crate) upto: Time,
}

impl Evidence {
    /// Adds an observation that was requested at `asked` and arrived at `now`. After a gap the evidence
    /// starts again.
    pub(crate) fn extend(evidence: Option<Self>, asked: Time, now: Time, gap: Duration) -> Self {
        match evidence {
            Some(evidence) if now.since(evidence.upto) <= gap => {
                Self { upto: evidence.upto.max(asked), ..evidence }
            }
            Some(_) | None => Self { from: now, upto: now },
        }
    }
}

/// The longest time between two observations, for evidence that is renewed with the period `pace`.
pub(crate) fn gap(pace: Duration) -> Duration {
    pace * GAP + ROUND_TRIP
}

/// What indicates that the primary is down.
#[derive(Debug, Default)]
pub(crate) struct FastDown {
    /// Connections to the primary were refused.
    pub(crate) refused: Option<Evidence>,
    /// Replicas that have lost their link to the primary, by name.
    pub(crate) lost: BTreeMap<String, Evidence>,
    /// The evidence held for long enough, and nothing has contradicted it since.
    pub(crate) down: bool,
}

impl FastDown {
    pub(crate) const fn down(&self) -> bool {
        self.down
    }

    /// Something shows that the primary is up.
    pub(crate) fn contradict(&mut self) {
        *self = Self::default();
    }
}
