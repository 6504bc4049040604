//! Numbers in the configuration that contain other text, such as `5s`. Only their leading digits count.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::ids::GroupName;

/// A number in the configuration file of which only the leading digits were read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct MisreadNumber {
    /// The directive, or `port` or `quorum`.
    #[doc(hidden)]
    pub setting: String,
    /// The value in the file.
    #[doc(hidden)]
    pub typed: String,
    /// The number that the daemon read.
    #[doc(hidden)]
    pub read: i64,
}

impl MisreadNumber {
    fn is_time(&self) -> bool {
        ["-milliseconds", "-timeout", "-period"].iter().any(|end| self.setting.ends_with(end))
    }

    /// What to do, as a sentence without its full stop.
    #[doc(hidden)]
    pub fn remedy(&self) -> &'static str {
        if self.is_time() {
            "Write the milliseconds in digits only, such as 5000"
        } else {
            "Write digits only"
        }
    }
}

impl fmt::Display for MisreadNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unit = if self.is_time() { " ms" } else { "" };
        write!(f, "{} '{}' is read as {}{unit}", self.setting, self.typed, self.read)
    }
}

/// All such numbers by group. Those without a group concern the whole daemon.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MisreadNumbers(BTreeMap<Option<GroupName>, Vec<MisreadNumber>>);

impl MisreadNumbers {
    /// Keeps at most 16 numbers for a group.
    #[cfg(feature = "daemon")]
    #[doc(hidden)]
    pub fn add(&mut self, group: Option<GroupName>, number: MisreadNumber) {
        let numbers = self.0.entry(group).or_default();
        if numbers.len() < 16 {
            numbers.push(number);
        }
    }

    /// The numbers of a group, and those of the whole daemon.
    #[doc(hidden)]
    pub fn of(&self, group: &GroupName) -> Vec<MisreadNumber> {
        [Some(group.clone()), None].iter().filter_map(|key| self.0.get(key)).flatten().cloned().collect()
    }
}
