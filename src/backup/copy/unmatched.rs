//! The names and patterns of a selection that have matched no key so far.

use std::collections::BTreeSet;

use super::selection::Selection;
use crate::peer::quoted;
use crate::protocol::glob;

/// What users write between the items of a list.
const SEPARATORS: &[u8] = b",;| \t\n'\"";
/// Each further list in a pattern multiplies its parts.
const MOST_PARTS: usize = 256;

#[derive(Default)]
pub(super) struct Unmatched {
    databases: BTreeSet<u32>,
    patterns: Vec<Vec<u8>>,
    names: BTreeSet<Vec<u8>>,
    excluded: Vec<Exclusion>,
}

struct Exclusion {
    pattern: Vec<u8>,
    /// What the pattern means if it is a list, such as `a:*,b:*`.
    parts: Vec<Vec<u8>>,
    /// A selected key that one of the parts matches.
    exposed: Option<String>,
}

/// Expands the lists in brackets, as a shell makes `a:*` and `b:*` of `{a,b}:*`. A hash tag stays.
fn expand(pattern: &[u8]) -> Vec<Vec<u8>> {
    let list = pattern.iter().enumerate().find_map(|(start, byte)| {
        let closing = b"})]"[b"{([".iter().position(|opening| opening == byte)?];
        let end = start + pattern[start..].iter().position(|byte| *byte == closing)?;
        pattern[start..end].iter().any(|byte| SEPARATORS.contains(byte)).then_some((start, end))
    });
    let Some((start, end)) = list else { return vec![pattern.to_vec()] };
    let items =
        pattern[start + 1..end].split(|byte| SEPARATORS.contains(byte)).filter(|item| !item.is_empty());
    let rests = expand(&pattern[end + 1..]);
    let parts =
        items.flat_map(|item| rests.iter().map(move |rest| [&pattern[..start], item, &rest[..]].concat()));
    parts.take(MOST_PARTS).collect()
}

impl Unmatched {
    pub(super) fn new(selection: &Selection) -> Self {
        let exclusion = |pattern: &Vec<u8>| {
            let expanded = expand(pattern);
            let parts = expanded.iter().flat_map(|one| one.split(|byte| SEPARATORS.contains(byte)));
            // The star of 'old *' is no pattern of its own.
            let parts = parts.filter(|part| part.iter().any(u8::is_ascii_alphanumeric)).map(<[u8]>::to_vec);
            let is_list = pattern.iter().any(|byte| SEPARATORS.contains(byte));
            Exclusion { pattern: pattern.clone(), parts: parts.filter(|_| is_list).collect(), exposed: None }
        };
        Self {
            databases: selection.databases.clone(),
            patterns: selection.patterns.clone(),
            names: selection.names.clone(),
            excluded: selection.excluded.iter().map(exclusion).collect(),
        }
    }

    /// Notes a key of the backup, in a selected database.
    pub(super) fn note_in_backup(&mut self, selection: &Selection, database: u32, key: &[u8]) {
        self.databases.remove(&database);
        self.names.remove(key);
        self.patterns.retain(|pattern| !glob::matches(pattern, key, false));
        self.note_for_exclusions(selection, key);
    }

    /// An exclusion also protects the keys that only the target has.
    pub(super) fn note_for_exclusions(&mut self, selection: &Selection, key: &[u8]) {
        self.excluded.retain(|one| !glob::matches(&one.pattern, key, false));
        for one in self.excluded.iter_mut().filter(|one| one.exposed.is_none()) {
            if one.parts.iter().any(|part| glob::matches(part, key, false)) && selection.has_key(key) {
                one.exposed = Some(quoted(key));
            }
        }
    }

    /// The options that select nothing in the backup, and the exclusions that match no key.
    pub(super) fn options(&self) -> [Vec<String>; 2] {
        let databases = self.databases.iter().map(|database| format!("--db {database}"));
        let patterns = self.patterns.iter().map(|pattern| format!("--keys {}", quoted(pattern)));
        let names = self.names.iter().map(|name| format!("--literal-key {}", quoted(name)));
        let excluded = self.excluded.iter().map(|one| format!("--exclude {}", quoted(&one.pattern)));
        [databases.chain(patterns).chain(names).collect(), excluded.collect()]
    }

    /// Describes an exclusion that was meant as a list, and leaves a key of that list unprotected.
    pub(super) fn mistaken_list(&self) -> Option<String> {
        let (one, key) = self.excluded.iter().find_map(|one| Some((one, one.exposed.as_ref()?)))?;
        let options = Vec::from_iter(one.parts.iter().map(|part| format!("--exclude {}", quoted(part))));
        Some(format!(
            "--exclude {} is one pattern that matches no key, so it doesn't protect {key}; write {}",
            quoted(&one.pattern),
            options.join(" ")
        ))
    }
}
