//! Directives that break a guarantee, and directives that a server probably refuses.

use super::Hazard;
use crate::files::value::memory;
use crate::operator::catalog::{self, Action, Group, canonical};
use crate::operator::render::{self, MAXMEMORY, directives, effective};
use crate::operator::types::GroupSpec;

/// The reason for a value that violates a rule of the catalog.
pub(in crate::operator) const UNSAFE: &str = "DirectiveUnsafe";
const REMOVE_ARGUMENT: &str = "Remove it from the server's arguments in spec.template";
/// How much of a name must be equal to another one that is suggested.
const SIMILARITY: f32 = 0.8;
const HARM: &str = "A running server refuses a wrong directive, and a new group doesn't start with it";

/// What the rules of the catalog need to know about a spec.
pub(in crate::operator) fn context(spec: &GroupSpec) -> Group {
    Group {
        instances: u64::try_from(spec.replicas).unwrap_or_default(),
        has_volumes: spec.storage.is_some(),
        has_password: spec.auth.enabled,
        has_tls: spec.tls.is_some(),
        is_cluster: spec.shards.is_some(),
        memory_limit: super::memory_limit(spec),
        intended: effective::of_file(&GroupSpec { config: [].into(), ..spec.clone() }),
    }
}

/// The harmful values in the configuration that the servers would get.
pub(super) fn harmful(spec: &GroupSpec) -> Vec<Hazard> {
    let mut all = Vec::new();
    let mut config = effective::of_file(spec);
    let arguments = effective::arguments(spec);
    for (name, value) in &arguments {
        if let Some(why) = render::mistake(spec, name, value) {
            // The value may be a password.
            all.push(Hazard::new(
                UNSAFE,
                format!("The argument '--{name}' is unsafe: {why}"),
                REMOVE_ARGUMENT,
            ));
        } else {
            config.set(name, value);
        }
    }
    for rule in config.violations_in(&context(spec)) {
        let key = spec.config.keys().rfind(|key| canonical(key) == rule.name);
        let remedy = match key {
            _ if arguments.iter().any(|(name, _)| name == rule.name) => REMOVE_ARGUMENT.to_owned(),
            // `super::memory` reports a value of `spec.config`, and the plan fits the default to each Pod's limit.
            _ if rule.name == MAXMEMORY => continue,
            Some(key) if rule.action == Action::Postpone => format!(
                "Change or remove '{key}' in spec.config. The operator leaves such a value pending, unless the \
                 servers have it already"
            ),
            Some(key) => format!("Change or remove '{key}' in spec.config"),
            None => format!("Set another value for '{}' in spec.config", rule.name),
        };
        all.push(Hazard::new(UNSAFE, format!("'{}' is unsafe: {}", rule.line(&config), rule.harm), remedy));
    }
    if all.is_empty() { reverted(spec, &arguments) } else { all }
}

/// An argument counts only until the operator applies its own value with CONFIG SET. For example, with `--appendonly no` a
/// server starts from an old snapshot, and the operator's `appendonly yes` then overwrites the newer AOF.
fn reverted(spec: &GroupSpec, arguments: &[(String, String)]) -> Vec<Hazard> {
    let mut all = Vec::new();
    for (name, live) in effective::settings(spec) {
        let name = canonical(&name);
        let Some((_, given)) = arguments.iter().rfind(|(other, _)| *other == name) else { continue };
        let live = directives::argument(&live);
        if catalog::has_rule(&name) && name != MAXMEMORY && !live.eq_ignore_ascii_case(given) {
            let text =
                format!("The servers start with '--{name} {given}', but the operator then sets '{live}'");
            all.push(Hazard::new(UNSAFE, text, "Move the value from spec.template to spec.config"));
        }
    }
    all
}

/// What a server probably refuses. Only the server can decide that, because a newer one knows more.
pub(super) fn hazards(spec: &GroupSpec) -> impl Iterator<Item = Hazard> {
    let valid = spec.config.iter().filter(|(name, value)| render::mistake(spec, name, value).is_none());
    valid.filter_map(|(name, value)| unknown(name).or_else(|| wrong_size(name, value)))
}

fn unknown(name: &str) -> Option<Hazard> {
    if catalog::is_classified(name) {
        return None;
    }
    let known = Vec::from_iter(catalog::names());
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
