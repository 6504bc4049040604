//! Distinguishes the snapshots of groups that have the same name in one store. It does no IO.
//!
//! A name that the user has given always counts. Otherwise snapshots that share a trace have one origin.
//! Early builds of version 0.1.0 recorded no origin. A guess may decide under which origin such a snapshot is read, but
//! only a proof lets it be pruned.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::Error;
use super::catalog::{Catalog, Snapshot, backups};
use super::format::{Manifest, Provenance};
use super::traces::{Traces, is_loopback};

/// Begins `taken_by` of a snapshot that undoes a restore.
const RESTORE: &str = "vedette restore";
/// Most origins that a message lists.
const MOST_LISTED: usize = 8;
/// Most replication ids that one claim records.
const MOST_CLAIMED: usize = 2000;

/// What a snapshot has in common with snapshots without an origin, which name only the servers that have sent them.
fn old_traces(manifest: &Manifest) -> BTreeSet<String> {
    let sources = manifest.parts().into_iter().flat_map(|part| [part.replication_id, part.server.address]);
    let traces = manifest.origin.iter().flat_map(|origin| &origin.traces);
    let traces = traces.filter_map(|trace| trace.split('@').next()).map(str::to_owned);
    let owner = manifest.unique_owner().map(|owner| format!("owner {owner}"));
    let all = sources.chain(traces).chain(owner).filter(|trace| !trace.is_empty());
    all.map(|trace| trace.replace("localhost:", "127.0.0.1:")).collect()
}

/// For each stored name, the one that counts. An origin without a given name joins one that shares a trace with it.
fn aliases<'a>(manifests: &[&'a Manifest]) -> BTreeMap<&'a str, &'a str> {
    let mut origins: Vec<(&str, bool, BTreeSet<&String>)> = Vec::new();
    for origin in manifests.iter().filter_map(|one| one.origin.as_ref()) {
        match origins.iter_mut().find(|(name, ..)| *name == origin.name) {
            Some((_, is_named, traces)) => {
                *is_named |= origin.is_named;
                traces.extend(&origin.traces);
            }
            None => origins.push((&origin.name, origin.is_named, origin.traces.iter().collect())),
        }
    }
    origins.sort_by_key(|(_, is_named, _)| !is_named);
    let mut aliases = BTreeMap::new();
    for (index, (name, is_named, traces)) in origins.iter().enumerate() {
        let same = origins[..index].iter().find(|other| !is_named && !other.2.is_disjoint(traces));
        let alias = same.map_or(*name, |other| aliases[other.0]);
        aliases.insert(*name, alias);
    }
    aliases
}

/// The same without loopback addresses: an earlier release didn't record whose they are.
fn proofs(manifest: &Manifest) -> BTreeSet<String> {
    let mut traces = old_traces(manifest);
    traces.retain(|trace| {
        !trace.rsplit_once(':').is_some_and(|(host, _)| is_loopback(host.trim_matches(['[', ']'])))
    });
    traces
}

/// Passes the names of `next` on to all snapshots without one that a chain of shared traces leads to.
fn spread(names: &mut [Option<String>], traces: &[BTreeSet<String>], mut next: Vec<usize>) {
    while let Some(known) = next.pop() {
        for index in 0..names.len() {
            if names[index].is_none() && !traces[index].is_disjoint(&traces[known]) {
                names[index] = names[known].clone();
                next.push(index);
            }
        }
    }
}

fn spread_all(
    mut names: Vec<Option<String>>,
    manifests: &[&Manifest],
    traces: fn(&Manifest) -> BTreeSet<String>,
) -> Vec<Option<String>> {
    let known = (0..names.len()).rev().filter(|index| names[*index].is_some()).collect();
    spread(&mut names, &Vec::from_iter(manifests.iter().map(|one| traces(one))), known);
    names
}

/// The origin of each snapshot, as far as it is certain.
fn proven(manifests: &[&Manifest]) -> Vec<Option<String>> {
    let aliases = aliases(manifests);
    let names = manifests.iter().map(|one| Some(aliases[&*one.origin.as_ref()?.name].to_owned()));
    spread_all(names.collect(), manifests, proofs)
}

/// The origin of each snapshot, as far as names and traces show it.
fn evident(manifests: &[&Manifest]) -> Vec<Option<String>> {
    spread_all(proven(manifests), manifests, old_traces)
}

/// The origin under which each snapshot is read. One that shares no trace with any origin is named after its server.
///
/// If an earlier release has already stored the first origin, the older snapshots are still read as part of it, so that
/// a restore gives what it gave before. The same holds if both have a UUID as owner, as a RedisGroup that was created again has.
fn resolve(manifests: &[&Manifest]) -> Vec<Option<String>> {
    let mut names = evident(manifests);
    let backups = || manifests.iter().zip(&names).filter(|(one, _)| !one.is_of_target());
    let known = backups().filter_map(|(one, name)| Some((one.origin.as_ref()?.since, name.clone())));
    let Some((since, first)) = known.min() else { return vec![None; names.len()] };
    let own = || backups().filter(|(_, name)| **name == first).map(|(one, _)| one);
    let (is_new, has_owner) =
        (own().all(|one| one.has_new_origin()), own().any(|one| one.unique_owner().is_some()));
    let mut apart = Vec::from_iter((0..names.len()).filter(|index| {
        let one = manifests[*index];
        one.time > since || (is_new && !(has_owner && one.unique_owner().is_some()))
    }));
    // The newest gives the name, because it is pruned last.
    apart.sort_by_key(|index| Reverse(manifests[*index].time));
    let traces = Vec::from_iter(manifests.iter().map(|one| old_traces(one)));
    for index in apart {
        if names[index].is_none() {
            names[index] = Some(manifests[index].server.address.clone());
            spread(&mut names, &traces, vec![index]);
        }
    }
    names.into_iter().map(|name| name.or_else(|| first.clone())).collect()
}

/// The snapshot that shares the most traces. Among equals, the newest snapshot.
fn closest<'a>(snapshots: impl Iterator<Item = &'a Snapshot>, traces: &Traces) -> Option<&'a Snapshot> {
    let shared = |one: &Snapshot| {
        one.manifest.origin.as_ref().map_or(0, |own| own.traces.intersection(&traces.all).count())
    };
    snapshots.filter(|one| shared(one) > 0).max_by_key(|one| (shared(one), one.manifest.time))
}

/// Stands for the next snapshot of a group.
fn expected(origin: &Provenance) -> Manifest {
    Manifest { time: super::now(), origin: Some(origin.clone()), ..Manifest::default() }
}

impl Manifest {
    /// The owner if it is a UUID, as the operator gives. Any other text may be in a command line that another group has copied.
    fn unique_owner(&self) -> Option<&str> {
        self.owner.as_deref().filter(|owner| {
            owner.split('-').map(str::len).eq([8, 4, 4, 4, 12])
                && owner.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
        })
    }

    fn has_new_origin(&self) -> bool {
        self.origin.as_ref().is_some_and(|origin| origin.is_new)
    }

    pub(super) fn is_of_target(&self) -> bool {
        self.taken_by.starts_with(RESTORE)
    }
}

impl Snapshot {
    /// A restore has taken it of its target. That makes the target no second group of the store.
    pub fn is_of_target(&self) -> bool {
        self.manifest.is_of_target()
    }
}

impl Catalog {
    /// Gives this origin to new snapshots.
    pub fn claim(&mut self, name: Option<String>) {
        self.origin = name.map(|name| Provenance {
            name,
            is_named: true,
            since: super::now(),
            ..Provenance::default()
        });
    }

    /// Gives the origin of the next snapshot to a snapshot without an origin, and to the snapshots from the same server.
    pub fn claim_snapshot(&mut self, name: &str) -> Result<(), Error> {
        let index = self.choose(Some(name))?;
        let manifests = Vec::from_iter(self.snapshots.iter().map(|one| &one.manifest));
        let mut names = proven(&manifests);
        if let Some(origin) = &names[index] {
            return Err(Error::Usage(format!(
                "snapshot {name} in --claim already has the origin '{origin}'; if that is this group, give that name in --origin"
            )));
        }
        let was_free = Vec::from_iter(names.iter().map(Option::is_none));
        names[index] = Some(String::new());
        spread(&mut names, &Vec::from_iter(manifests.iter().map(|one| old_traces(one))), vec![index]);
        let claimed = (0..names.len()).rev().filter(|index| was_free[*index] && names[*index].is_some());
        let parts = claimed.filter_map(|index| manifests[index].parts().into_iter().next());
        self.claimed.extend(parts.map(|part| part.replication_id).filter(|id| !id.is_empty()));
        self.claimed.truncate(MOST_CLAIMED);
        Ok(())
    }

    /// Whether the store has snapshots with an origin, and none with one of these traces.
    pub(super) fn is_stranger(&self, traces: &Traces) -> bool {
        self.snapshots.iter().any(|one| one.manifest.origin.is_some())
            && closest(self.snapshots.iter(), traces).is_none()
    }

    /// The origin for a new snapshot of the group with these traces.
    pub(super) fn identify(&self, traces: &Traces) -> Provenance {
        let all = || self.snapshots.iter().chain(&self.foreign);
        let known = self.origin.as_ref().or_else(|| closest(all(), traces)?.manifest.origin.as_ref());
        let (name, is_named) = known.map_or((&traces.name, false), |known| (&known.name, known.is_named));
        let traces = traces.all.iter().chain(&self.claimed).cloned().collect();
        let origin = Provenance { name: name.clone(), is_named, since: super::now(), traces, is_new: true };
        let next = expected(&origin);
        let manifests: Vec<&Manifest> = all().map(|one| &one.manifest).chain([&next]).collect();
        let names = evident(&manifests);
        let own = manifests.iter().zip(&names).filter(|(_, name)| Some(*name) == names.last());
        let is_new = own.clone().all(|(one, _)| one.has_new_origin());
        let since = own.map(|(one, _)| one.origin.as_ref().map_or(one.time, |origin| origin.since)).min();
        Provenance { since: since.unwrap_or(origin.since), is_new, ..origin }
    }

    /// Names the origin of each snapshot. Returns that of `next`.
    fn label(&mut self, next: Option<&Manifest>) -> Option<String> {
        let all = self.foreign.iter().chain(&self.snapshots).map(|one| &one.manifest);
        let manifests = Vec::from_iter(all.chain(next));
        let proven = proven(&manifests);
        let recorded = BTreeSet::from_iter(proven.iter().flatten());
        let mut names = resolve(&manifests).into_iter();
        for (one, proof) in self.foreign.iter_mut().chain(&mut self.snapshots).zip(&proven) {
            one.origin = names.next().flatten();
            // One with a UUID as owner is pruned only by a command that names this UUID.
            one.is_unclaimed = proof.is_none()
                && one.manifest.unique_owner().is_none()
                && one.origin.as_ref().is_some_and(|name| recorded.contains(name));
        }
        names.next().flatten()
    }

    /// Sets aside the snapshots whose origin is only a guess, and with them their streams.
    pub(super) fn narrow_to_proven(&mut self) {
        self.foreign.extend(self.snapshots.extract_if(.., |one| one.is_unclaimed));
    }

    fn keep_only(&mut self, origin: Option<&str>) {
        self.foreign.extend(self.snapshots.extract_if(.., |one| one.origin.as_deref() != origin));
    }

    /// Sets aside the snapshots that may be another group's.
    pub fn narrow_to(&mut self, origin: &Provenance) {
        let name = self.label(Some(&expected(origin)));
        self.keep_only(name.as_deref());
        self.narrow_to_proven();
    }

    /// Names the origin of each snapshot. If one is given, sets the others aside.
    pub fn narrow(&mut self, given: Option<&str>) -> Result<(), Error> {
        self.label(None);
        let Some(given) = given else { return Ok(()) };
        let has_names =
            self.snapshots.iter().any(|one| one.manifest.origin.as_ref().is_some_and(|own| own.is_named));
        if self.snapshots.iter().any(|one| one.origin.as_deref() == Some(given)) {
            self.keep_only(Some(given));
        // Otherwise the user has only begun to name the store's one origin.
        } else if has_names || self.origins().len() > 1 {
            let (place, known) = (self.group.place(), listed(&self.snapshots));
            let doubt = self.unread().last().map(|(_, why)| format!("; but {why}")).unwrap_or_default();
            return Err(Error::Failed(format!(
                "{place} has no snapshot of the origin '{given}', only of {known}{doubt}"
            )));
        } else {
            // Nothing shows that snapshots without an origin belong to that name.
            let unknown = self.snapshots.iter_mut().filter(|one| one.origin.is_none());
            unknown.for_each(|one| one.is_unclaimed = one.manifest.unique_owner().is_none());
        }
        Ok(())
    }

    /// Sets aside all origins but that of a snapshot.
    pub fn narrow_to_snapshot(&mut self, name: &str) -> Result<(), Error> {
        self.label(None);
        let origin = self.snapshots[self.choose(Some(name))?].origin.clone();
        self.keep_only(origin.as_deref());
        Ok(())
    }

    /// Sets aside all origins but that of a running group. False if it has no snapshot here.
    pub fn narrow_to_group(&mut self, traces: &Traces) -> bool {
        let origin = self.snapshot_of_group(traces).map(|one| one.origin.clone());
        origin.map(|origin| self.keep_only(origin.as_deref())).is_some()
    }

    /// A snapshot with the origin of a running group.
    pub fn snapshot_of_group(&self, traces: &Traces) -> Option<&Snapshot> {
        let own = old_traces(&expected(&Provenance { traces: traces.all.clone(), ..Provenance::default() }));
        let is_old =
            |one: &&Snapshot| one.manifest.origin.is_none() && !old_traces(&one.manifest).is_disjoint(&own);
        let origins = self.origins();
        let backed_up = self
            .snapshots
            .iter()
            .filter(|one| one.origin.as_deref().is_some_and(|name| origins.contains(name)));
        closest(backed_up, traces).or_else(|| self.snapshots.iter().rfind(is_old))
    }

    /// Sets aside what restores have taken of other targets, and returns the store's one origin.
    pub fn narrow_to_only_origin(&mut self) -> Result<Option<String>, Error> {
        self.need_one_origin()?;
        let origin = self.origins().first().copied().map(str::to_owned);
        Ok(origin.inspect(|origin| self.keep_only(Some(origin))))
    }

    /// The origins that aren't set aside.
    pub fn origins(&self) -> BTreeSet<&str> {
        backups(&self.snapshots).filter_map(|one| one.origin.as_deref()).collect()
    }

    pub fn need_one_origin(&self) -> Result<(), Error> {
        if self.origins().len() < 2 {
            return Ok(());
        }
        let (place, known) = (self.group.place(), listed(&self.snapshots));
        Err(Error::Failed(format!(
            "{place} has the data of several groups: add --origin with one of {known}"
        )))
    }

    /// A warning about the snapshots that are set aside.
    pub fn about_foreign(&self) -> Option<String> {
        let others = Vec::from_iter(self.foreign.iter().filter(|one| !one.is_unclaimed).cloned());
        let warning = others.iter().any(|one| !one.is_of_target()).then(|| {
            let old = others.iter().rfind(|one| one.manifest.origin.is_none());
            let how = match old.filter(|_| others.iter().all(|one| one.manifest.origin.is_none())) {
                Some(old) => format!("If they are this group's, run 'take' once with --claim {}", old.manifest.name),
                None => "If this group was rebuilt from that one, give that name in --origin".to_owned(),
            };
            format!(
                "{} also has snapshots of another origin, which are not pruned: {}. {how}. Otherwise store it under its \
                 own name with --as.",
                self.group.place(),
                listed(&others)
            )
        });
        warning.into_iter().chain(self.about_unclaimed()).reduce(|one, other| format!("{one} {other}"))
    }

    /// A warning about the snapshots that are set aside because their origin is only a guess.
    pub fn about_unclaimed(&self) -> Option<String> {
        let newest = &self.foreign.iter().rfind(|one| one.is_unclaimed)?.manifest;
        Some(format!(
            "Snapshots of an earlier release in {} may be another group's, and are not pruned. The newest is from {}. \
             If it is this group's, run 'take' once with --claim {}.",
            self.group.place(),
            newest.server.address,
            newest.name
        ))
    }
}

/// Each origin with its newest backup, or with an undo snapshot if it has no backup.
fn listed(snapshots: &[Snapshot]) -> String {
    let newest: BTreeMap<_, _> = snapshots
        .iter()
        .chain(backups(snapshots))
        .filter_map(|one| Some((one.origin.as_ref()?, &one.manifest.name)))
        .collect();
    let texts = newest.iter().take(MOST_LISTED).map(|(origin, name)| format!("'{origin}' (up to {name})"));
    let more = (newest.len() > MOST_LISTED).then(|| "and more".to_owned());
    Vec::from_iter(texts.chain(more)).join(", ")
}
