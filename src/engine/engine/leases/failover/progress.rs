//! The failovers in a group's Lease: the current one, so that any member can continue it, and the last
//! finished ones.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::fields::{Fields, Rest, text};
use super::instance::Instance;
use crate::types::ids::{ClaimId, RunId};
use crate::types::lease::{Error, Purpose};

/// Limit for the candidates that one failover records.
pub const MOST_TRIED: usize = 64;
/// Limit for the opinions that one failover records.
const MOST_MEMBERS: usize = 64;

macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($(#[$vdoc:meta])* $variant:ident = $word:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name { $($(#[$vdoc])* $variant,)+ }

        impl $name {
            /// The value that stands for it in a Lease.
            #[must_use]
            pub const fn word(self) -> &'static str {
                match self { $(Self::$variant => $word,)+ }
            }

            /// What a value in a Lease stands for.
            #[must_use]
            pub fn known(word: &str) -> Option<Self> {
                match word { $($word => Some(Self::$variant),)+ _ => None }
            }
        }
    };
}

words!(
    /// How far a claim has come. A step is recorded after its work is done.
    Step {
        /// The group is claimed.
        Claimed = "claimed",
        /// The candidate is recorded. It may have been promoted already.
        Chosen = "chosen",
        /// The new primary is committed.
        Committed = "committed",
    }
);
words!(
    /// Why the old primary can't acknowledge writes.
    Fence {
        /// Its process has ended.
        Dead = "dead",
        /// Its host refuses connections, and every replica has lost its link to it.
        Refused = "refused",
        /// It confirmed that it accepts no more writes.
        Acknowledged = "acknowledged",
        /// It has too few replicas left for a write.
        Starved = "starved",
        /// No reason is known.
        None = "none",
    }
);
words!(
    /// How a failover ended.
    Outcome {
        /// The candidate became the primary.
        Done = "done",
        /// The old primary remained the primary.
        Undone = "undone",
    }
);

/// The work of a claim, current or unfinished.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Failover {
    /// The claim that wrote this.
    pub claim: ClaimId,
    /// The claim's purpose.
    pub kind: Purpose,
    /// The epoch to be committed; for a repair, the committed one.
    pub epoch: u64,
    /// The reason, for display.
    pub why: String,
    /// The primary to be replaced.
    pub from: Option<Instance>,
    /// The instance to be promoted.
    pub candidate: Option<Instance>,
    /// All candidates so far, also those of earlier claims. Each may have been promoted, or may still be.
    pub tried: Vec<Instance>,
    /// How far the work has come.
    pub step: Step,
    /// The members whose opinions were counted.
    pub opinions: Vec<RunId>,
    /// Why the old primary can't acknowledge writes.
    pub fence: Fence,
    /// Milliseconds from the start of the claim to each step.
    pub times: BTreeMap<String, u64>,
    /// Keys that this version doesn't know.
    pub rest: Rest,
}

/// A finished failover.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Past {
    /// Its epoch.
    pub epoch: u64,
    /// The reason, for display.
    pub why: String,
    /// How it ended.
    pub outcome: Outcome,
    /// The Pod of the old primary; empty if there was none.
    pub from: String,
    /// The Pod of the primary afterwards.
    pub to: String,
    /// Milliseconds from the start of the claim to each step.
    pub times: BTreeMap<String, u64>,
    /// Keys that this version doesn't know.
    pub rest: Rest,
}

fn parse_times(fields: &mut Fields) -> Result<BTreeMap<String, u64>, Error> {
    const MOST_TIMES: usize = 32;
    let Some((place, value)) = fields.maybe("ms") else { return Ok(BTreeMap::new()) };
    let map = Fields::of(&place, value)?.rest();
    if map.len() > MOST_TIMES {
        return Err(Error::new(place, &map.len().to_string(), "items exceed the limit"));
    }
    let number = |(key, value): (String, Value)| match value.as_u64() {
        Some(ms) => Ok((key, ms)),
        None => Err(Error::new(format!("{place}: {key}"), &value.to_string(), "is not a whole number >= 0")),
    };
    map.into_iter().map(number).collect()
}

/// The recorded reason for a planned switchover.
pub(crate) const SWITCHOVER: &str = "switchover";
/// The recorded reason for a failover that an administrator forced.
pub(crate) const FORCED: &str = "operator";
/// The key of [`Past::began_at`].
const BEGAN_AT: &str = "beganAt";
/// The key of [`Past::led_by`].
const LED_BY: &str = "ledBy";
/// The key of [`Failover::postponements`].
const RESTED: &str = "rested";
/// The key of [`Past::promises_void`].
const PROMISES_VOID: &str = "promisesVoid";

/// The key of [`Past::rules`].
const RULES: &str = "rules";

impl Failover {
    /// Records the names of the policy's rules by which the candidate was chosen.
    pub(crate) fn set_rules(&mut self, names: Option<String>) {
        self.rest.remove(RULES);
        self.rest.extend(names.map(|names| (RULES.to_owned(), Value::String(names))));
    }

    /// Marks a failover of a strict group that may have lost confirmed writes.
    pub(crate) fn void_promises(&mut self) {
        self.rest.insert(PROMISES_VOID.to_owned(), Value::Bool(true));
    }

    /// How often the work was postponed.
    pub(crate) fn postponements(&self) -> u64 {
        self.rest.get(RESTED).and_then(Value::as_u64).unwrap_or(0)
    }

    pub(crate) fn postpone(&mut self) {
        self.rest.insert(RESTED.to_owned(), json!(self.postponements().saturating_add(1)));
    }

    pub(crate) fn clear_postponements(&mut self) {
        self.rest.remove(RESTED);
    }

    pub(crate) fn parse(mut fields: Fields) -> Result<Self, Error> {
        let instance =
            |at: Option<(String, Value)>| at.map(|(place, value)| Instance::parse(&place, value)).transpose();
        let tried = fields.list("tried", MOST_TRIED)?;
        Ok(Self {
            claim: ClaimId::from(fields.text("claim")?),
            kind: fields.word("kind", Purpose::known)?,
            epoch: fields.number("epoch")?,
            why: fields.text("why")?,
            from: instance(fields.maybe("from"))?,
            candidate: instance(fields.maybe("candidate"))?,
            tried: tried
                .into_iter()
                .map(|(place, value)| Instance::parse(&place, value))
                .collect::<Result<_, _>>()?,
            step: fields.word("step", Step::known)?,
            opinions: fields.texts("opinions", MOST_MEMBERS)?,
            fence: fields.word("fence", Fence::known)?,
            times: parse_times(&mut fields)?,
            rest: fields.rest(),
        })
    }

    pub(crate) fn print(&self) -> Value {
        let mut map = self.rest.clone();
        let mut put = |key: &str, value| map.insert(key.to_owned(), value);
        put("claim", json!(self.claim.as_str()));
        put("kind", json!(self.kind.word()));
        put("epoch", json!(self.epoch));
        put("why", json!(self.why));
        if let Some(from) = &self.from {
            put("from", from.print());
        }
        if let Some(candidate) = &self.candidate {
            put("candidate", candidate.print());
        }
        put("tried", self.tried.iter().map(Instance::print).collect());
        put("step", json!(self.step.word()));
        put("opinions", self.opinions.iter().map(RunId::as_str).collect());
        put("fence", json!(self.fence.word()));
        put("ms", json!(self.times));
        Value::Object(map)
    }
}

impl Past {
    /// The names of the policy's rules that were applied, separated by commas.
    pub(crate) fn rules(&self) -> Option<&str> {
        self.rest.get(RULES)?.as_str()
    }

    /// The keys and values for [`Self::began_at`] and [`Self::led_by`].
    pub(crate) fn origin(began_at: u64, member: &str) -> [(String, Value); 2] {
        [(BEGAN_AT.to_owned(), began_at.into()), (LED_BY.to_owned(), member.into())]
    }

    /// Whether a failover of a strict group may have lost confirmed writes.
    pub(crate) fn promises_void(&self) -> bool {
        self.rest.contains_key(PROMISES_VOID)
    }

    /// The id of the member that finished the work. `None` if it isn't recorded.
    pub(crate) fn led_by(&self) -> Option<&str> {
        self.rest.get(LED_BY)?.as_str()
    }

    /// When the work began, in milliseconds since 1970, UTC. `None` if it isn't recorded.
    pub(crate) fn began_at(&self) -> Option<u64> {
        self.rest.get(BEGAN_AT)?.as_u64()
    }

    pub(crate) fn parse(mut fields: Fields) -> Result<Self, Error> {
        Ok(Self {
            epoch: fields.number("epoch")?,
            why: fields.text("why")?,
            outcome: fields.word("outcome", Outcome::known)?,
            from: fields
                .maybe("from")
                .map(|(place, value)| text(&place, value))
                .transpose()?
                .unwrap_or_default(),
            to: fields.text("to")?,
            times: parse_times(&mut fields)?,
            rest: fields.rest(),
        })
    }

    pub(crate) fn print(&self) -> Value {
        let mut map = self.rest.clone();
        let mut put = |key: &str, value| map.insert(key.to_owned(), value);
        put("epoch", json!(self.epoch));
        put("why", json!(self.why));
        put("outcome", json!(self.outcome.word()));
        put("from", json!(self.from));
        put("to", json!(self.to));
        put("ms", json!(self.times));
        Value::Object(map)
    }
}
