//! What a store has of one group.

use std::collections::BTreeMap;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use jiff::SignedDuration;
use serde::de::DeserializeOwned;

use super::format::{self, Kind, MARKER, MARKER_TEXT, Manifest, Provenance, SNAPSHOTS, Verification};
use super::store::{Object, Store};
use super::stream::replay::Replay;
use super::{Error, millis};
use crate::types::backup::{Summary, Verdict, Verified};

/// Documents that are read at the same time.
const PARALLEL_READS: usize = 16;
/// Clocks may differ by this time.
const CLOCK_ERROR: SignedDuration = SignedDuration::from_hours(1);

pub struct Catalog {
    /// The group's folder.
    pub group: Store,
    /// The folder of the snapshots.
    pub store: Store,
    /// The oldest first.
    pub snapshots: Vec<Snapshot>,
    /// Snapshots whose manifest is damaged, lost or refused, with the reason. Nothing of them is ever deleted.
    pub unreadable: BTreeMap<String, String>,
    /// Snapshots with a listed document that the store hasn't returned, with the reason. They may be whole.
    pub unknown: BTreeMap<String, String>,
    /// The group that the command is about, if that is known. A new snapshot gets its name.
    pub(super) origin: Option<Provenance>,
    /// The snapshots of other origins, after one was selected.
    pub(super) foreign: Vec<Snapshot>,
    /// The replication ids of the snapshots that `--claim` gives to the origin of a new one.
    pub(super) claimed: Vec<String>,
    /// Objects of commands that were killed, or that still run.
    pub leftovers: Vec<Object>,
    /// The owners whose snapshots and timelines a restore leaves out.
    pub(crate) skipped_owners: Vec<String>,
    is_marked: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    pub manifest: Manifest,
    /// The name of its origin. `None` if the store knows none.
    pub origin: Option<String>,
    /// Nothing proves that origin, so it is never pruned.
    pub(super) is_unclaimed: bool,
    /// The latest one.
    pub verification: Option<Verification>,
    /// Why the record of the latest verification can't be read.
    pub bad_record: Option<String>,
    /// What the listing shows to be wrong with data objects, by their names.
    pub bad_data: BTreeMap<String, String>,
    /// In the order in which they are deleted.
    pub objects: Vec<String>,
    /// The writes that a restore adds to each of its parts. Empty for the snapshot alone.
    pub replays: Vec<Replay>,
}

enum Found {
    /// With the reason why its verification is unknown.
    Snapshot(Box<Snapshot>, Option<String>),
    Unknown(String, String),
    /// Another command may just have pruned it.
    Vanished(String, String),
    Unreadable(String, String),
    Leftovers(Vec<Object>),
}

impl From<Manifest> for Snapshot {
    fn from(manifest: Manifest) -> Self {
        Self { manifest, ..Self::default() }
    }
}

impl Snapshot {
    /// Why it can't be restored, as far as that is known.
    pub(crate) fn damage(&self) -> Option<&str> {
        let failed = self.verification.as_ref().filter(|last| last.result == Verdict::Damaged);
        self.bad_data.values().next().map(String::as_str).or(failed.map(|last| last.detail.as_str()))
    }

    /// One snapshot for each RDB file: see [`Manifest::parts`].
    pub(super) fn parts(&self) -> Vec<Self> {
        let part = |(number, manifest): (usize, Manifest)| {
            let bad = self.bad_data.get_key_value(&manifest.data_object());
            let bad_data = bad.map(|(name, why)| (name.clone(), why.clone())).into_iter().collect();
            let replays = Vec::from_iter(self.replays.get(number).cloned());
            Self { manifest, bad_data, replays, ..Self::default() }
        };
        self.manifest.parts().into_iter().enumerate().map(part).collect()
    }

    /// A wrong clock has dated it, so its age is unknown.
    pub fn is_from_future(&self) -> bool {
        self.manifest.time.duration_since(super::now()) > CLOCK_ERROR
    }

    pub fn is_verified(&self) -> bool {
        self.verification.is_some() && self.damage().is_none()
    }

    pub fn summary(&self) -> Summary {
        let manifest = &self.manifest;
        let verified = match (self.bad_data.values().next(), &self.verification) {
            (Some(_), _) => Some(Verified { result: Verdict::Damaged, at_ms: millis(super::now()) }),
            (None, last) => {
                last.as_ref().map(|last| Verified { result: last.result, at_ms: millis(last.time) })
            }
        };
        Summary {
            name: manifest.name.clone(),
            taken_ms: millis(manifest.time),
            keys: manifest.server.keys(),
            bytes: manifest.rdb_bytes,
            stored_bytes: manifest.stored.bytes,
            server: manifest.server.program(),
            encrypted: !manifest.recipients.is_empty(),
            verified,
        }
    }
}

impl Catalog {
    /// Reads the folder of a group. It is empty if the group has no backups.
    pub async fn read(group: &Store) -> Result<Self, Error> {
        let store = group.folder(SNAPSHOTS)?;
        let mut objects: BTreeMap<String, Vec<(Kind, Object)>> = BTreeMap::new();
        for object in store.list().await? {
            if let Some((snapshot, kind)) = format::classify(&object.name) {
                objects.entry(snapshot.to_owned()).or_default().push((kind, object));
            }
        }
        // It is written before the first snapshot, so it is read after the listing.
        let (marker, place) = (group.read(MARKER).await?, group.locate(MARKER));
        match &marker {
            Some(bytes) => {
                format::check_marker(bytes).map_err(|why| Error::Failed(format!("{place} {why}")))?;
            }
            None if objects.is_empty() => {}
            None => {
                let text = MARKER_TEXT.trim_end();
                return Err(Error::Failed(format!(
                    "{place} is missing; copy it, too, or write {text} into it"
                )));
            }
        }
        let found = stream::iter(objects).map(|(name, objects)| examine(&store, name, objects));
        let found: Vec<Found> = found.buffered(PARALLEL_READS).try_collect().await?;
        let (mut snapshots, mut unreadable, mut leftovers) = (Vec::new(), BTreeMap::new(), Vec::new());
        let mut unknown = BTreeMap::new();
        for one in found {
            match one {
                Found::Snapshot(snapshot, doubt) => {
                    unknown.extend(doubt.map(|why| (snapshot.manifest.name.clone(), why)));
                    snapshots.push(*snapshot);
                }
                Found::Unknown(name, why) => {
                    unreadable.insert(name.clone(), why.clone());
                    unknown.insert(name, why);
                }
                Found::Vanished(name, why) => drop(unknown.insert(name, why)),
                Found::Unreadable(name, why) => drop(unreadable.insert(name, why)),
                Found::Leftovers(objects) => leftovers.extend(objects),
            }
        }
        snapshots.sort_by_key(|snapshot| snapshot.manifest.time);
        Ok(Self {
            group: group.clone(),
            store,
            snapshots,
            unreadable,
            unknown,
            origin: None,
            foreign: Vec::new(),
            claimed: Vec::new(),
            leftovers,
            skipped_owners: Vec::new(),
            is_marked: marker.is_some(),
        })
    }

    /// Prepares the folder for its first snapshot.
    pub(super) async fn mark(&mut self) -> Result<(), Error> {
        if std::mem::replace(&mut self.is_marked, true) {
            return Ok(());
        }
        self.group.write(MARKER, MARKER_TEXT.into()).await
    }

    /// Whether the folder is none of vedette's.
    pub const fn is_unused(&self) -> bool {
        !self.is_marked
    }

    /// Everything that is known to be wrong.
    pub fn problems(&self) -> Vec<String> {
        let of_snapshots =
            self.snapshots.iter().flat_map(|one| [one.damage(), one.bad_record.as_deref()]).flatten();
        of_snapshots.map(str::to_owned).chain(self.unreadable.values().cloned()).collect()
    }

    /// The names of all snapshots that may be whole, of any origin.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.snapshots.iter().chain(&self.foreign).map(|one| &one.manifest.name).chain(self.unknown.keys())
    }

    /// The snapshots of which not even the manifest is known, with the reason.
    pub fn unread(&self) -> impl Iterator<Item = (&String, &String)> {
        let all = || self.snapshots.iter().chain(&self.foreign);
        self.unknown.iter().filter(move |(name, _)| all().all(|one| one.manifest.name != **name))
    }

    /// Whether a snapshot that is newer than this time is damaged or can't be read.
    pub(super) fn has_damage_after(&self, time_ms: u64) -> bool {
        let damaged =
            backups(&self.snapshots).filter(|one| one.damage().is_some()).map(|one| &one.manifest.name);
        damaged
            .chain(self.unreadable.keys().chain(self.unread().map(|(name, _)| name)))
            .any(|name| format::time_of(name).is_some_and(|time| millis(time) > time_ms))
    }

    /// The index of the newest backup among the snapshots whose manifests were read.
    ///
    /// An undo snapshot is not a backup, because it has the data that a restore replaced. After a backup at 03:00 and
    /// a `restore --exact` at 09:00, the newest backup is still the one of 03:00.
    pub fn newest(&self) -> Option<usize> {
        self.snapshots.iter().rposition(|one| !one.is_of_target())
    }

    /// The index of the named snapshot, or of the [newest](Self::newest). An older one never stands in for one that
    /// can't be read.
    pub fn choose(&self, name: Option<&str>) -> Result<usize, Error> {
        let last = self.newest().map(|index| &self.snapshots[index]);
        let newest = last.map(|snapshot| snapshot.manifest.name.as_str());
        if let Some(last) = last.filter(|last| name.is_none() && last.is_from_future()) {
            return Err(Error::Failed(format!(
                "snapshot {} is dated in the future, so a clock is wrong, and the newest snapshot is unknown: name one in --snapshot",
                last.manifest.name
            )));
        }
        // Names tell only the second. One of the same second may be the newer one.
        let second = newest.and_then(|name| name.split('-').next()).unwrap_or_default();
        let unreadable = self.unreadable.keys().chain(self.unread().map(|(name, _)| name));
        let unreadable = unreadable.max().map(String::as_str).filter(|name| *name >= second);
        let name = name.or(unreadable).or(newest);
        let place = self.store.place();
        let Some(name) = name else {
            return Err(Error::Failed(match self.snapshots.last() {
                Some(undo) => format!(
                    "there is no backup in {place}: snapshot {} has the data from before a rollback, so only \
                     --snapshot selects it",
                    undo.manifest.name
                ),
                None => format!("there is no snapshot in {place}"),
            }));
        };
        if let Some((_, why)) = self.unread().find(|(unread, _)| *unread == name) {
            return Err(Error::Failed(format!("{why}; try again, or name another snapshot in --snapshot")));
        }
        if let Some(why) = self.unreadable.get(name) {
            return Err(self.with_alternative(name, Error::Damaged(why.clone())));
        }
        self.snapshots.iter().position(|snapshot| snapshot.manifest.name == name).ok_or_else(|| {
            let newest = newest.map(|newest| format!("; the newest is {newest}")).unwrap_or_default();
            Error::Failed(format!("there is no snapshot '{name}' in {place}{newest}"))
        })
    }

    /// Adds to an error about a damaged snapshot which other backup may work.
    pub fn with_alternative(&self, name: &str, error: Error) -> Error {
        let mut others =
            backups(&self.snapshots).filter(|one| one.manifest.name != name && one.damage().is_none());
        match others.next_back() {
            Some(other) if matches!(error, Error::Damaged(_)) => {
                error.map(|text| format!("{text}; --snapshot {} selects another one", other.manifest.name))
            }
            Some(_) | None => error,
        }
    }
}

/// The snapshots that count as backups, which excludes undo snapshots. See [`Catalog::newest`].
pub fn backups(snapshots: &[Snapshot]) -> impl DoubleEndedIterator<Item = &Snapshot> {
    snapshots.iter().filter(|one| !one.is_of_target())
}

/// The snapshot with the most keys, if it has more than twice `keys`. Then the group may have lost its data since.
pub fn much_larger<'a>(snapshots: impl Iterator<Item = &'a Snapshot>, keys: u64) -> Option<&'a Snapshot> {
    let larger =
        snapshots.filter(|one| one.damage().is_none() && one.manifest.server.keys() > keys.saturating_mul(2));
    larger.max_by_key(|one| (one.manifest.server.keys(), one.is_verified(), one.manifest.time))
}

/// Reads the documents among the objects that begin with one name.
async fn examine(store: &Store, name: String, mut objects: Vec<(Kind, Object)>) -> Result<Found, Error> {
    objects.sort_by(|(kind, one), (other_kind, other)| (kind, &one.name).cmp(&(other_kind, &other.name)));
    let last = |wanted| objects.iter().rfind(|(kind, _)| *kind == wanted).map(|(_, object)| object);
    let Some(listed) = last(Kind::Manifest) else {
        // A verification is written after the manifest, and deleted before it.
        if let Some(verification) = last(Kind::Verification).filter(|_| last(Kind::Data).is_some()) {
            let why = format!("{} is missing", store.locate(&format::manifest_of(&verification.name)));
            return Ok(Found::Unreadable(name, why));
        }
        return Ok(Found::Leftovers(objects.into_iter().map(|(_, object)| object).collect()));
    };
    let vanished = |listed: &Object| format!("{} was listed, but not found", store.locate(&listed.name));
    let manifest = match document(store, listed, Manifest::object).await {
        Ok(Some(manifest)) => manifest,
        Ok(None) => return Ok(Found::Vanished(name, vanished(listed))),
        // An old object that is archived, or belongs to another user, must not stop new backups.
        Err(Error::Failed(why)) => return Ok(Found::Unknown(name, why)),
        Err(Error::Damaged(why)) => return Ok(Found::Unreadable(name, why)),
        Err(error) => return Err(error),
    };
    if let Err(why) = manifest.slots() {
        return Ok(Found::Unreadable(name, format!("{} is damaged: {why}", store.locate(&listed.name))));
    }
    let is_of_cluster = !manifest.shards.is_empty();
    let (mut snapshot, mut doubt) = (Snapshot::from(manifest), None);
    if let Some(listed) = last(Kind::Verification) {
        match document(store, listed, |read: &Verification| read.object(is_of_cluster)).await {
            Ok(None) => doubt = Some(vanished(listed)),
            Ok(verification) => snapshot.verification = verification,
            Err(Error::Failed(why)) => (snapshot.bad_record, doubt) = (Some(why.clone()), Some(why)),
            Err(Error::Damaged(why)) => snapshot.bad_record = Some(why),
            Err(error) => return Err(error),
        }
    }
    for part in snapshot.manifest.parts() {
        let (data, expected) = (part.data_object(), part.stored.bytes);
        let place = store.locate(&data);
        let why = match objects.iter().find(|(_, object)| object.name == data) {
            Some((_, object)) if object.bytes == expected => continue,
            Some((_, object)) => {
                format!("{place} is damaged: it has {} bytes instead of {expected}", object.bytes)
            }
            None => format!("{place} is missing"),
        };
        snapshot.bad_data.insert(data, why);
    }
    // Without its verification it would look whole again, and replace a snapshot that is.
    if snapshot.damage().is_some() {
        objects.sort_by_key(|(kind, _)| *kind != Kind::Data);
    }
    snapshot.objects = objects.into_iter().map(|(_, object)| object.name).collect();
    Ok(Found::Snapshot(Box::new(snapshot), doubt))
}

/// Reads a document. `name` gives the name under which it was written.
pub(super) async fn document<T: DeserializeOwned>(
    store: &Store,
    listed: &Object,
    name: impl Fn(&T) -> String,
) -> Result<Option<T>, Error> {
    let Some(bytes) = store.read(&listed.name).await? else { return Ok(None) };
    let place = store.locate(&listed.name);
    let read = format::unseal(&bytes).map_err(|why| Error::Damaged(format!("{place} is damaged: {why}")))?;
    match name(&read) {
        written if written == listed.name => Ok(Some(read)),
        written => Err(Error::Damaged(format!("{place} was renamed: it was written as {written}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::faulty::Bucket;

    /// `b` is a backup and `u` an undo snapshot. The name of each is its index.
    async fn catalog(kinds: &str) -> Catalog {
        let mut catalog = Catalog::read(&Bucket::default().store(0)).await.unwrap();
        for (index, kind) in kinds.char_indices() {
            let taken_by = if kind == 'u' { "vedette restore --exact" } else { format::TAKE }.to_owned();
            catalog
                .snapshots
                .push(Manifest { name: index.to_string(), taken_by, ..Manifest::default() }.into());
        }
        catalog
    }

    #[tokio::test]
    async fn an_undo_snapshot_is_chosen_only_by_its_name() {
        for (kinds, newest) in [("bu", Some(0)), ("ub", Some(1)), ("bubuu", Some(2)), ("uu", None)] {
            let catalog = catalog(kinds).await;
            assert_eq!(catalog.choose(None).ok(), newest, "{kinds}");
            assert_eq!(catalog.choose(Some("1")), Ok(1), "{kinds}");
        }
    }

    #[tokio::test]
    async fn an_undo_snapshot_does_not_hide_an_unreadable_backup_and_is_no_alternative() {
        let mut catalog = catalog("bbu").await;
        catalog.snapshots.remove(1);
        catalog.unreadable.insert("1".to_owned(), "it is cut".to_owned());
        let expected = "it is cut; --snapshot 0 selects another one";
        assert_eq!(catalog.choose(None), Err(Error::Damaged(expected.to_owned())));
    }
}
