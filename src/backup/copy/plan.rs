//! Decides what a copy does, or refuses it. `--dry-run` and the copy both get their plan here. It does no IO.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::Serialize;

use super::functions::Described;
use super::memory::{Demand, Fit, may_evict};
use super::summary::{Reason, Reasons, Summary};
use super::unmatched::Unmatched;
use crate::Error;
use crate::node::Node;
use crate::peer::quoted;
use crate::transfer::Copied;
use crate::types::explanation::{grouped, size};

/// The keys that are named for each finding.
const EXAMPLES: usize = 5;

/// What the user is asked about.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Plan {
    /// Or a node of the cluster.
    pub primary: String,
    pub is_cluster: bool,
    /// Keys in the primary, or in the cluster.
    pub present: u64,
    #[serde(flatten)]
    pub total: Counts,
    pub databases: BTreeMap<u32, Counts>,
    /// Keys of the whole snapshot that have expired. Their names are unknown.
    pub expired: u64,
    pub libraries: usize,
    /// A primary refuses the payloads of the scratch server.
    pub by_commands: bool,
    /// A primary evicts keys when it is full.
    #[serde(skip)]
    pub may_evict: bool,
    pub warnings: Vec<String>,
    /// The result if no key expires, and no client writes.
    pub summary: Summary,
    /// The options that match no key.
    unmatched: Vec<String>,
    /// The libraries that exist with other code, and keep it.
    kept_libraries: BTreeSet<String>,
    #[serde(skip)]
    pub(super) steps: Steps,
}

/// How the copy proceeds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Steps {
    pub(super) needs_temporary_keys: bool,
    pub(super) frees_first: bool,
    pub(super) deletes_libraries: bool,
    /// The keys that expired before the command. `Copied::expired` starts at this number.
    pub(super) expired_at_start: u64,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Counts {
    /// Keys of the snapshot that match the selection.
    pub selected: u64,
    /// Selected keys that exist in the primary.
    pub existing: u64,
    /// Keys that an exact restore deletes.
    pub extra: u64,
}

/// For each cause, the number of keys and the first names.
#[derive(Default)]
pub(super) struct Findings(BTreeMap<String, (u64, Vec<String>)>);

impl Findings {
    pub(super) fn add(&mut self, cause: String, key: &[u8]) {
        let (count, names) = self.0.entry(cause).or_default();
        *count += 1;
        names.extend((names.len() < EXAMPLES).then(|| quoted(key)));
    }

    fn lines(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(cause, (count, names))| match count - names.len() as u64 {
            0 => format!("{cause}: {}", names.join(", ")),
            more => format!("{cause}: {} and {} more", names.join(", "), grouped(more)),
        })
    }
}

/// What one primary gets.
#[derive(Default)]
pub(super) struct Share {
    pub(super) demand: Demand,
    /// The bytes and the name of its largest key.
    pub(super) largest: (u64, Bytes),
    /// The keys that are deleted first if memory is short.
    pub(super) doubled: Findings,
}

/// What the comparison of a backup with the primaries has found.
#[derive(Default)]
pub(super) struct Facts {
    pub(super) read: u64,
    /// The keys that are not selected.
    pub(super) omitted: Reasons,
    pub(super) total: Counts,
    pub(super) databases: BTreeMap<u32, Counts>,
    pub(super) unmatched: Unmatched,
    pub(super) by_commands: bool,
    pub(super) needs_temporary_keys: bool,
    /// By the number of the primary.
    pub(super) shares: BTreeMap<usize, Share>,
    pub(super) unsupported: Findings,
    pub(super) blocking: Findings,
    pub(super) libraries: Described,
    /// The libraries of each primary. `None` if it doesn't list them.
    pub(super) old_libraries: Vec<Option<Described>>,
    /// A primary's refusal, by the name of the library.
    pub(super) refused_libraries: BTreeMap<String, String>,
    /// A primary's refusal of FUNCTION DELETE.
    pub(super) keeps_libraries: Option<String>,
    /// Whether no replica can send the snapshot for an undo instead, and a primary's refusal of it.
    pub(super) refused_snapshot: Option<(bool, String)>,
}

/// What is asked for.
#[derive(Clone, Copy, Default)]
pub(super) struct Goal<'a> {
    pub(super) address: &'a str,
    pub(super) is_cluster: bool,
    pub(super) primaries: &'a [&'a Node],
    pub(super) replace: bool,
    pub(super) is_exact: bool,
    pub(super) has_undo: bool,
    /// No option limits the selection.
    pub(super) is_all: bool,
    pub(super) has_functions: bool,
    pub(super) is_from_file: bool,
    pub(super) is_scanned: bool,
    /// The keys need no more memory than this.
    pub(super) most_bytes: Option<u64>,
}

/// Fails unless the primaries can take all selected keys and libraries.
pub(super) fn decide(facts: &Facts, goal: &Goal<'_>) -> Result<Plan, Error> {
    let refuse = |why: String| Error::Failed(format!("nothing was copied, because {why}"));
    if let Some(why) = facts.unmatched.mistaken_list().filter(|_| goal.replace) {
        return Err(refuse(why));
    }
    let expired = facts.omitted.get(&Reason::ExpiredBefore).copied().unwrap_or(0);
    let (mut reasons, kept) = (facts.omitted.clone(), if goal.replace { 0 } else { facts.total.existing });
    reasons.insert(Reason::Exists, kept);
    let mut plan = Plan {
        primary: goal.address.to_owned(),
        is_cluster: goal.is_cluster,
        present: goal.primaries.iter().map(|node| node.server().keys()).sum(),
        total: facts.total,
        databases: facts.databases.clone(),
        expired,
        libraries: facts.libraries.len(),
        by_commands: facts.by_commands,
        may_evict: goal.primaries.iter().any(|node| may_evict(node)),
        warnings: facts.blocking.lines().map(|line| line + ".").collect(),
        summary: Summary::new(facts.read, facts.total.selected - kept, reasons),
        steps: Steps {
            needs_temporary_keys: facts.needs_temporary_keys,
            frees_first: false,
            // A scan may have lacked the right to read them.
            deletes_libraries: goal.is_exact
                && goal.has_functions
                && (!facts.libraries.is_empty() || !goal.is_scanned),
            expired_at_start: if goal.is_all { expired } else { 0 },
        },
        ..Plan::default()
    };
    plan.summary.check()?;
    let (keys, libraries) = (Vec::from_iter(facts.unsupported.lines()), plan.add_libraries(facts, goal));
    let obstacles = [
        ("keys", keys, "--exclude PATTERN leaves keys out"),
        ("functions", libraries, "--keys '*' leaves out the functions"),
    ];
    let obstacles = obstacles.iter().filter(|(_, causes, _)| !causes.is_empty());
    let obstacles =
        Vec::from_iter(obstacles.map(|(what, why, hint)| format!("some {what}; {}; {hint}", why.join("; "))));
    if !obstacles.is_empty() {
        let program = goal.primaries.first().map(|node| node.server().program()).unwrap_or_default();
        let obstacles = obstacles.join(". It also can't take ");
        return Err(refuse(format!("{} ({program}) can't take {obstacles}", goal.address)));
    }
    match &facts.refused_snapshot {
        Some((true, why)) => {
            let without = if goal.is_exact { "--no-undo restores" } else { "remove --undo to restore" };
            return Err(refuse(format!(
                "{why}; --scan reads the data for an undo by SCAN, and {without} without them"
            )));
        }
        Some((false, why)) => {
            plan.warnings.push(format!("{why}. Unless a replica sends one, nothing is copied."));
        }
        None => {}
    }
    plan.add_memory(facts, goal)?;
    plan.add_unmatched(facts, goal);
    if goal.is_exact && goal.is_from_file && goal.is_cluster {
        let text = "If this file has only one shard, the keys of the others are DELETED. Add their files with --replace.";
        plan.warnings.push(text.to_owned());
    }
    Ok(plan)
}

impl Plan {
    /// What has become of the keys so far.
    pub fn account(&self, copied: &Copied) -> Summary {
        self.summary.with(
            copied.keys,
            copied.existed,
            copied.expired.saturating_sub(self.steps.expired_at_start),
        )
    }

    fn warn<'a>(&mut self, text: &str, names: impl IntoIterator<Item = &'a String>) {
        let names = Vec::from_iter(names.into_iter().map(String::as_str));
        self.warnings.extend((!names.is_empty()).then(|| format!("{text}: {}.", names.join(", "))));
    }

    fn add_memory(&mut self, facts: &Facts, goal: &Goal<'_>) -> Result<(), Error> {
        for (index, Share { demand, largest: (bytes, key), doubled }) in &facts.shares {
            let (node, mut demand) = (goal.primaries[*index], *demand);
            demand.added = demand.added.min(goal.most_bytes.unwrap_or(u64::MAX));
            let named = |text| format!("{text}; the largest key is {}, with {}", quoted(key), size(*bytes));
            match demand.check(node).map_err(|error| error.map(named))? {
                Fit::Fits => {}
                Fit::Barely => {
                    self.steps.frees_first = true;
                    let start = format!("{} has no room for two values of a large key.", node.address);
                    self.warnings.extend(doubled.lines().map(|line| format!("{start} {line}.")));
                }
                Fit::Evicts(bytes) => self.warnings.push(format!(
                    "{} will reach its maxmemory, and EVICT about {} of keys.",
                    node.address,
                    size(bytes)
                )),
            }
        }
        Ok(())
    }

    fn add_unmatched(&mut self, facts: &Facts, goal: &Goal<'_>) {
        let [selecting, excluding] = facts.unmatched.options();
        let alive = if self.expired > 0 { " that hasn't expired" } else { "" };
        self.warn(&format!("The backup has no key{alive} for these options"), &selecting);
        let effect = if goal.is_exact { "protect NO key from the rollback" } else { "leave nothing out" };
        self.warn(&format!("These options match no key, so they {effect}"), &excluding);
        self.unmatched = [selecting, excluding].concat();
    }

    /// Follows the steps of `functions::copy` on each primary. Returns why one of them would fail.
    fn add_libraries(&mut self, facts: &Facts, goal: &Goal<'_>) -> Vec<String> {
        let (new, deletes) = (&facts.libraries, self.steps.deletes_libraries);
        let (mut causes, mut changed) = (BTreeSet::new(), BTreeSet::new());
        for old in &facts.old_libraries {
            let mut present = BTreeMap::from_iter(old.iter().flatten());
            present.retain(|name, library| {
                let other = new.get(*name).map(|own| own.code != library.code);
                let is_changed = other.unwrap_or(goal.is_exact);
                changed.extend(is_changed.then(|| (*name).clone()));
                !(deletes && is_changed)
            });
            for (name, library) in new {
                if present.contains_key(name) && !goal.replace {
                    continue;
                }
                if let Some(text) = facts.refused_libraries.get(name) {
                    causes.insert(format!("it refuses FUNCTION LOAD of '{name}' ({text})"));
                }
                for (other, rival) in present.iter().filter(|(other, _)| **other != name) {
                    if let Some(function) = rival.functions.intersection(&library.functions).next() {
                        causes.insert(format!(
                            "its library '{other}' has the function '{function}' of '{name}'"
                        ));
                    }
                }
                present.insert(name, library);
            }
        }
        if let Some((text, name)) = facts.keeps_libraries.as_ref().zip(changed.first()).filter(|_| deletes) {
            causes.insert(format!("it refuses FUNCTION DELETE of '{name}' ({text})"));
        }
        let fate = match (goal.is_exact, deletes, goal.replace) {
            (true, true, _) => "will be DELETED or replaced",
            (true, false, _) => "stay, because a scan may have missed them",
            (false, _, true) => "exist with other code, and will be OVERWRITTEN",
            (false, _, false) => "exist with other code, and keep it unless you add --replace",
        };
        self.warn(&format!("These libraries of functions {fate}"), &changed);
        if goal.replace || goal.has_undo {
            let (old, mut first) = (facts.old_libraries.iter().flatten().flatten(), BTreeMap::new());
            let uneven = old.filter(|(name, library)| *first.entry(*name).or_insert(*library) != *library);
            let text = "The target's shards have different versions of these libraries. An undo can't bring back \
                        more than one version, so save them with FUNCTION DUMP";
            self.warn(text, BTreeSet::from_iter(uneven.map(|(name, _)| name)));
        }
        if !goal.replace {
            self.kept_libraries = changed;
            let text = "The target refuses FUNCTION LIST, so it is unknown whether these libraries exist with \
                        other code, which they would keep";
            self.warn(text, new.keys().filter(|_| facts.old_libraries.iter().any(Option::is_none)));
        }
        causes.into_iter().collect()
    }
}

#[cfg(test)]
mod tests;
