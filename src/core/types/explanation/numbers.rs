//! The check for numbers in the configuration file that contain a unit or other text.

use super::facts::Facts;
use super::verdict::{Verdict, advice};
use crate::types::misread::MisreadNumber;

pub(super) fn numbers(facts: &Facts) -> Verdict {
    let mut in_use: Vec<_> = facts.misread_numbers.iter().filter(|number| is_in_use(number, facts)).collect();
    in_use.dedup();
    let Some(first) = in_use.first() else { return Verdict::Passed };
    let why = in_use.iter().map(|number| format!("{number}.")).collect::<Vec<_>>().join(" ");
    let remedy = format!("{}. Correct the configuration file, and restart the daemon.", first.remedy());
    advice("Text in a number is ignored", why, remedy)
}

/// False if SENTINEL SET or a later line has replaced the number.
fn is_in_use(number: &MisreadNumber, facts: &Facts) -> bool {
    let present = match number.setting.as_str() {
        "down-after-milliseconds" => facts.down_after_ms,
        "failover-timeout" => facts.failover_timeout_ms,
        "parallel-syncs" => facts.parallel_syncs.into(),
        "quorum" => facts.quorum as u64,
        _ => return true,
    };
    present == u64::try_from(number.read).unwrap_or(0)
}
