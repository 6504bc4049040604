//! Directives that a server probably refuses. Only the server can decide that, because a newer one knows more.

use super::Hazard;
use crate::files::value::memory;
use crate::operator::render::{self, MAXMEMORY, directives};
use crate::operator::types::GroupSpec;

/// The names that `CONFIG GET *` lists in Redis 7.0 to 8.8 and Valkey 8.0 to 9.1, and the names that only a file can have.
const KNOWN: &str = include_str!("directives.txt");
/// The directives of the modules of Redis 8 begin like this. Those of other modules have a dot.
const OF_MODULES: [&str; 6] = ["search-", "ts-", "bf-", "cf-", "json-", "vset-"];
/// How much of a name must be equal to another one that is suggested.
const SIMILARITY: f32 = 0.8;
const HARM: &str = "A running server refuses a wrong directive, and a new group doesn't start with it";

pub(super) fn hazards(spec: &GroupSpec) -> impl Iterator<Item = Hazard> {
    let valid = spec.config.iter().filter(|(name, value)| render::mistake(spec, name, value).is_none());
    valid.filter_map(|(name, value)| unknown(name).or_else(|| wrong_size(name, value)))
}

fn unknown(name: &str) -> Option<Hazard> {
    let known = Vec::from_iter(KNOWN.split_whitespace());
    if known.contains(&name) || name.contains('.') || OF_MODULES.iter().any(|start| name.starts_with(start)) {
        return None;
    }
    let remedy = match similar::get_close_matches(name, &known, 1, SIMILARITY).first() {
        Some(other) => format!("Did you mean '{other}'? Check spec.config"),
        None => "Check spec.config".to_owned(),
    };
    Some(Hazard::new("DirectiveUnknown", format!("'{name}' is not a known directive. {HARM}"), remedy))
}

/// Kubernetes and the server have different units.
fn wrong_size(name: &str, value: &str) -> Option<Hazard> {
    let value = directives::argument(value);
    ([MAXMEMORY, "repl-backlog-size"].contains(&name) && memory(&value).is_none()).then(|| {
        Hazard::new(
            "DirectiveUnknown",
            format!("'{name} {value}' has no valid size. {HARM}"),
            "Write it like 512mb or 2gb",
        )
    })
}
