//! A group that is created again writes into the folder of its predecessor, with another owner. If it has started empty,
//! its backup is the newest one, but not the one that a restore is meant to bring.

use std::collections::BTreeSet;

use super::find::{Query, Search};
use super::history::History;
use super::plan::Plan;
use super::point::{Point, choose};
use super::stamp;
use crate::catalog::{Catalog, Snapshot};
use crate::restore::Loader;
use crate::{Error, Screen, format, millis};

/// The last state of one owner.
pub struct Last {
    /// The index of its newest snapshot.
    pub index: usize,
    /// The end of its continuous backup, if that is later.
    pub time_ms: Option<u64>,
}

impl Last {
    fn new(index: usize, snapshots: &[Snapshot], plan: &Plan<'_>) -> Self {
        let newest = &snapshots[index].manifest;
        let own = plan.bases.iter().filter(|base| base.manifest.owner == newest.owner);
        let end = own.filter_map(|base| base.times.end()).max();
        Self { index, time_ms: end.filter(|end| *end >= millis(newest.time)) }
    }

    fn option(&self, snapshots: &[Snapshot]) -> String {
        let snapshot = || format!("--snapshot {}", snapshots[self.index].manifest.name);
        self.time_ms.map_or_else(snapshot, |time| format!("--time {}", stamp(time)))
    }
}

/// The index of the last snapshot before the first one of this owner. Owners in between that have also started empty, and
/// have no snapshot with a key, are passed over: a rebuild may need several attempts.
fn before(snapshots: &[Snapshot], owner: &str) -> Option<usize> {
    let first = snapshots.iter().position(|one| one.manifest.owner.as_deref() == Some(owner));
    let earlier = &snapshots[..first.unwrap_or(snapshots.len())];
    let with_keys: BTreeSet<_> = earlier
        .iter()
        .filter(|one| one.manifest.server.keys() > 0)
        .chain(earlier.first())
        .map(|one| &one.manifest.owner)
        .collect();
    earlier.iter().rposition(|one| {
        !one.is_of_target() && (!one.manifest.tags.started_empty || with_keys.contains(&one.manifest.owner))
    })
}

/// A snapshot whose manifest can't be read may be the one that was looked for, unless it is older than the one found.
fn certain(found: Option<usize>, catalog: &Catalog) -> Result<Option<usize>, Error> {
    let since = found.and_then(|index| format::time_of(&catalog.snapshots[index].manifest.name));
    match catalog.unreadable.iter().chain(catalog.unread()).find(|(name, _)| format::time_of(name) >= since) {
        Some((_, why)) => {
            Err(Error::Failed(format!("it is unknown what an earlier group has stored: {why}")))
        }
        None => Ok(found),
    }
}

/// Whether the folder has no backup at all. A damaged one is a backup.
pub async fn has_no_backup(catalog: &Catalog) -> Result<bool, Error> {
    Ok(catalog.names().next().is_none()
        && catalog.unreadable.is_empty()
        && History::read(catalog).await?.is_empty())
}

/// The last state that the folder had before this owner wrote into it.
pub async fn earlier(catalog: &Catalog, owner: &str) -> Result<Option<Last>, Error> {
    let Some(index) = certain(before(&catalog.snapshots, owner), catalog)? else { return Ok(None) };
    let history = History::read(catalog).await?;
    Ok(Some(Last::new(index, &catalog.snapshots, &history.plan(&catalog.snapshots))))
}

/// The index of the newest snapshot with this label, if another owner has taken it.
pub fn labelled(catalog: &Catalog, label: &str, owner: &str) -> Result<Option<usize>, Error> {
    let found = catalog.snapshots.iter().rposition(|one| one.manifest.tags.label.as_deref() == Some(label));
    Ok(certain(found, catalog)?
        .filter(|index| catalog.snapshots[*index].manifest.owner.as_deref() != Some(owner)))
}

/// If the newest backup is of an owner that has started empty, the index of the last backup before that owner.
pub fn predecessor(catalog: &Catalog) -> Result<Option<usize>, Error> {
    let Some(newest) = catalog.newest() else { return Ok(None) };
    let manifest = &catalog.snapshots[newest].manifest;
    match &manifest.owner {
        Some(owner) if manifest.tags.started_empty => certain(before(&catalog.snapshots, owner), catalog),
        Some(_) | None => Ok(None),
    }
}

/// Removes from the catalog the newest owners that have started and ended empty. Fails if such an owner may have
/// keys: only the user knows which data count then. Without a loader, any stored write may have left a key.
pub async fn skip_empty(
    catalog: &mut Catalog,
    loader: Option<&Loader>,
    screen: &Screen,
) -> Result<(), Error> {
    let identities = loader.map(|loader| loader.identities.clone()).unwrap_or_default();
    while let Some(earlier) = predecessor(catalog)?
        && let Some(newest) = catalog.newest()
        && let Some(owner) = catalog.snapshots[newest].manifest.owner.clone()
    {
        let (history, snapshots) = (History::read(catalog).await?, &catalog.snapshots);
        let plan = history.plan(snapshots);
        let is_own = |one: &Snapshot| one.manifest.owner.as_ref() == Some(&owner);
        let owns = |id: &str| history.index.timelines.get(id).is_some_and(|one| one.belongs_to(Some(&owner)));
        let any_write = Query { command: None, key: None, since_ms: 0, until_ms: u64::MAX, limit: 1 };
        // A snapshot that somebody took by hand outlasts the group's first ones. It shows no earlier group.
        let is_of_group = |one: &Snapshot| one.manifest.owner.is_some() && !one.is_of_target();
        let has_predecessor = snapshots[..=earlier].iter().any(is_of_group);
        let [earlier, later] =
            [earlier, newest].map(|index| Last::new(index, snapshots, &plan).option(snapshots));
        let has_keys = snapshots.iter().any(|one| is_own(one) && one.manifest.server.keys() > 0);
        let has_writes = !has_keys
            && !Search::new(&history, &plan, &identities, screen).find(&any_write, owns).await?.is_empty();
        if !has_predecessor && (has_keys || has_writes) {
            break;
        }
        if has_keys || has_writes && ends_empty(catalog, loader, screen).await != Ok(true) {
            return Err(Error::Failed(format!(
                "the group was created again without its data, and has got writes since, so name a state: {earlier} is the \
                 last one of the earlier group, and {later} that of the new one"
            )));
        }
        screen.note(&format!("The backup of the owner '{owner}' is left out: that group has started empty, and has no key at its end."));
        catalog.snapshots.retain(|one| !is_own(one));
        catalog.skipped_owners.push(owner);
    }
    Ok(())
}

/// Whether the newest state has no key. A health check writes one, and deletes it again.
async fn ends_empty(catalog: &mut Catalog, loader: Option<&Loader>, screen: &Screen) -> Result<bool, Error> {
    let Some(loader) = loader else { return Ok(false) };
    let Some(newest) = choose(catalog, &Point::Newest, None, &loader.identities, screen).await? else {
        return Ok(false);
    };
    let parts = catalog.snapshots[newest.index].parts();
    // The caller may go on to verify this snapshot alone.
    catalog.snapshots[newest.index].replays.clear();
    for part in parts {
        if loader.load(&catalog.store, &part, None, screen).await?.node.server().keys() > 0 {
            return Ok(false);
        }
    }
    Ok(true)
}
