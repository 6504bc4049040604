//! Finds `sentinel` lines whose numbers contain other text, such as `5s`.
//!
//! Sentinel reads the leading digits and ignores the rest. The daemon does the same, so that both agree in one fleet.
//! But it warns, and leaves the line as it was typed, so that the next start warns again.

use super::grammar::leading_number;
use super::sentinel_lines::Queued;
use crate::types::ids::GroupName;
use crate::types::misread::{MisreadNumber, MisreadNumbers};
use crate::types::text::cut;

/// Limit for the number of warnings in the log.
const MAX_WARNINGS: usize = 100;
/// Longest part of a value that is shown, in bytes.
const LONGEST_SHOWN: usize = 40;

/// The numbers in the words after `sentinel` that contain other text: position and name of each.
fn with_text(words: &[String]) -> Vec<(usize, String)> {
    let directive = words.first().map(|word| word.to_ascii_lowercase()).unwrap_or_default();
    let numbers: &[(usize, &str)] = match directive.as_str() {
        "announce-port" | "current-epoch" => &[(1, &directive)],
        "down-after-milliseconds"
        | "failover-timeout"
        | "parallel-syncs"
        | "master-reboot-down-after-period"
        | "primary-reboot-down-after-period"
        | "config-epoch"
        | "leader-epoch" => &[(2, &directive)],
        "monitor" => &[(3, "port"), (4, "quorum")],
        "known-replica" | "known-slave" | "known-sentinel" => &[(3, "port")],
        _ => &[],
    };
    let has_text = |word: &String| {
        let digits = word.strip_prefix(['+', '-']).unwrap_or(word);
        digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit())
    };
    let found = numbers.iter().filter(|(at, _)| words.get(*at).is_some_and(has_text));
    found.map(|(at, name)| (*at, (*name).to_owned())).collect()
}

/// The words of a whole line with its numbers as they are read. `None` if that changes nothing.
pub(super) fn as_read(words: &[String]) -> Option<Vec<String>> {
    let (_, rest) = words.split_first().filter(|(first, _)| *first == "sentinel")?;
    let found = Some(with_text(rest)).filter(|found| !found.is_empty())?;
    let mut words = words.to_vec();
    for (at, _) in found {
        words[at + 1] = leading_number(&rest[at]).to_string();
    }
    // The rewrite uses the name that Redis and Valkey both know.
    if words[1] == "primary-reboot-down-after-period" {
        "master-reboot-down-after-period".clone_into(&mut words[1]);
    }
    Some(words)
}

/// All such numbers in valid lines, and the warnings for the log.
pub(super) fn find(queue: &[Queued]) -> (MisreadNumbers, Vec<String>) {
    let (mut all, mut warnings, mut count) = (MisreadNumbers::default(), Vec::new(), 0);
    for Queued { words, line, included, .. } in queue {
        for (at, setting) in with_text(words) {
            let group = (at > 1).then(|| GroupName::from(words[1].as_str()));
            let typed = cut(&words[at], LONGEST_SHOWN).escape_debug().to_string();
            let number = MisreadNumber { setting, typed, read: leading_number(&words[at]) };
            count += 1;
            if count <= MAX_WARNINGS {
                let file = if *included { "an included file" } else { "the configuration" };
                let of = group.as_ref().map(|group| format!(", group '{group}'")).unwrap_or_default();
                warnings.push(format!("Line {line} of {file}{of}: {number}. {}", number.remedy()));
            }
            all.add(group, number);
        }
    }
    if count > MAX_WARNINGS {
        warnings.push(format!("{} more numbers contain text that is ignored", count - MAX_WARNINGS));
    }
    (all, warnings)
}
