//! The objects of format 1: their names, and the JSON documents. Every later version must read them.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::layout::check_coverage;
use crate::protocol::cluster::Slots;
use crate::protocol::hex::hex;
use crate::types::backup::Verdict;

const FORMAT: u64 = 1;
/// The object that marks a group's folder, and its text.
pub(super) const MARKER: &str = "format.json";
pub(super) const MARKER_TEXT: &str = "{\"format\": 1}\n";
/// The folder of the snapshots.
pub(super) const SNAPSHOTS: &str = "snapshots";
/// Limit for a JSON document, in bytes.
pub(super) const LARGEST_DOCUMENT: u64 = 1 << 20;
/// The commands that take snapshots.
pub const TAKE: &str = "vedette backup take";
pub(super) const FOLLOW: &str = "vedette backup follow";
/// What a manifest has in place of the role, if no server has sent the snapshot.
pub(super) const FILE: &str = "file";
pub const SCAN: &str = "scan";
const CHECKSUM: &str = "checksum";
/// In the names of a cluster's documents and data. A version without clusters ignores such objects, so it neither restores
/// one shard as the whole nor prunes it as a leftover.
const CLUSTER: &str = "cluster.";
const SHARD: &str = "shard-";

/// Describes a snapshot. It is written last: without it there is no snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub name: String,
    /// The group's name at the daemons.
    pub group: String,
    pub time: Timestamp,
    pub replication_id: String,
    pub offset: u64,
    /// The first nine bytes of the RDB file, and its size.
    pub rdb_magic: String,
    pub rdb_bytes: u64,
    pub stored: Stored,
    /// The public keys of age. Empty if the snapshot isn't encrypted.
    pub recipients: Vec<String>,
    pub server: Server,
    /// The command and its version.
    pub taken_by: String,
    pub owner: Option<String>,
    /// `None` in the snapshots of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Provenance>,
    /// Only for a Redis Cluster, by their lowest slot. The sizes and the keys above are then their sums.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<Shard>,
    #[serde(flatten)]
    pub tags: Tags,
}

/// What a later group with the same name must know about a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tags {
    /// The value of `--label`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// Its owner didn't begin with the data of the earlier owners.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub started_empty: bool,
}

/// Whose data a snapshot has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    pub name: String,
    /// The user has given the name.
    pub is_named: bool,
    /// The time of this origin's first snapshot, which may be pruned by now.
    pub since: Timestamp,
    /// The replication ids and the addresses of the group. A loopback address ends with `@` and the machine's name.
    pub traces: BTreeSet<String>,
    /// No snapshot of this origin is from 8afec87 or earlier. Those releases took all older snapshots for its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_new: bool,
}

/// The part of a snapshot that has one shard of a Redis Cluster. The other fields are those of [`Manifest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// Such as `0-5460,6000`.
    pub(crate) slots: String,
    pub(crate) time: Timestamp,
    pub(crate) replication_id: String,
    pub(crate) offset: u64,
    pub(crate) rdb_magic: String,
    pub(crate) rdb_bytes: u64,
    pub(crate) stored: Stored,
    pub(crate) server: Server,
}

/// The bytes of a data object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    pub bytes: u64,
    pub sha256: String,
}

/// What a server's INFO said when it began the snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Server {
    pub address: String,
    /// `primary` or `replica`; `cluster` for the sum of all shards.
    pub role: String,
    /// `redis` or `valkey`.
    pub product: String,
    pub version: String,
    pub modules: Vec<String>,
    /// The number of keys in each database that has any.
    pub databases: BTreeMap<u32, u64>,
    /// The memory that the data needs, in bytes.
    pub memory: u64,
}

/// The result of one verification.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verification {
    pub snapshot: String,
    pub time: Timestamp,
    pub result: Verdict,
    /// What is damaged, or which server has loaded how many keys.
    pub detail: String,
}

impl Server {
    pub fn keys(&self) -> u64 {
        self.databases.values().fold(0, |sum, keys| sum.saturating_add(*keys))
    }

    /// Such as `valkey 9.1.0`.
    pub fn program(&self) -> String {
        format!("{} {}", self.product, self.version)
    }

    /// Such a server has no functions, and its AOF is one file.
    pub fn is_before_7(&self) -> bool {
        self.version
            .split('.')
            .next()
            .and_then(|major| major.parse::<u32>().ok())
            .is_some_and(|major| major < 7)
    }

    /// The least value of the directive `databases` that holds the data.
    pub fn databases_needed(&self) -> u32 {
        self.databases.keys().next_back().map_or(1, |last| last.saturating_add(1))
    }
}

impl Manifest {
    pub fn is_scanned(&self) -> bool {
        self.shards.first().map_or(&self.server, |shard| &shard.server).role == SCAN
    }

    /// Such a snapshot stays as long as the window needs it, whatever `--keep` says.
    pub(super) fn is_by_follower(&self) -> bool {
        self.taken_by.starts_with(FOLLOW)
    }

    /// Whether each of these keys opens it. Without keys, whether it needs none.
    pub(super) fn has_keys(&self, keys: &[String]) -> bool {
        self.recipients.is_empty() == keys.is_empty() && keys.iter().all(|key| self.recipients.contains(key))
    }

    pub(super) fn data_object(&self) -> String {
        data_object(&self.name, !self.recipients.is_empty())
    }

    /// The name of the manifest itself.
    pub(super) fn object(&self) -> String {
        format!("{}.{}json", self.name, infix(!self.shards.is_empty()))
    }

    /// A manifest for each RDB file, as if that were a snapshot of its own.
    pub fn parts(&self) -> Vec<Self> {
        if self.shards.is_empty() {
            return vec![self.clone()];
        }
        let part = |(number, shard): (usize, Shard)| Self {
            name: part_name(&self.name, number),
            group: self.group.clone(),
            time: shard.time,
            replication_id: shard.replication_id,
            offset: shard.offset,
            rdb_magic: shard.rdb_magic,
            rdb_bytes: shard.rdb_bytes,
            stored: shard.stored,
            recipients: self.recipients.clone(),
            server: shard.server,
            taken_by: self.taken_by.clone(),
            owner: self.owner.clone(),
            origin: None,
            shards: Vec::new(),
            tags: self.tags.clone(),
        };
        self.shards.iter().cloned().enumerate().map(part).collect()
    }

    /// The slots of each of [`Self::parts`]. Fails unless each slot is in exactly one.
    pub(super) fn slots(&self) -> Result<Vec<Slots>, String> {
        if self.shards.is_empty() {
            return Ok(vec![Slots::all()]);
        }
        let parsed: Result<Vec<Slots>, _> = self.shards.iter().map(|shard| shard.slots.parse()).collect();
        let slots = parsed.map_err(|error| error.to_string())?;
        check_coverage(slots.iter()).map(|()| slots)
    }
}

impl Verification {
    pub(super) fn object(&self, is_of_cluster: bool) -> String {
        let time = self.time.strftime("%Y%m%dT%H%M%S%.3fZ");
        format!("{}.{}verified-{time}.json", self.snapshot, infix(is_of_cluster))
    }
}

/// A name for a snapshot. The random part keeps two of the same second apart.
pub(super) fn new_name(time: Timestamp) -> String {
    format!("{}-{}", time.strftime("%Y%m%dT%H%M%SZ"), hex(&rand::random::<[u8; 4]>()))
}

/// The second in a snapshot's name.
pub(super) fn time_of(snapshot: &str) -> Option<Timestamp> {
    let time = jiff::civil::DateTime::strptime("%Y%m%dT%H%M%SZ", snapshot.split_once('-')?.0).ok()?;
    Some(jiff::tz::Offset::UTC.to_timestamp(time).unwrap_or(Timestamp::MAX))
}

pub(super) fn data_object(snapshot: &str, is_encrypted: bool) -> String {
    format!("{snapshot}.rdb.zst{}", if is_encrypted { ".age" } else { "" })
}

/// What stands for the snapshot's name in the data object of a shard.
pub(super) fn part_name(snapshot: &str, shard: usize) -> String {
    format!("{snapshot}.{SHARD}{shard}")
}

/// The name of the manifest that belongs to a verification's object.
pub(super) fn manifest_of(verification: &str) -> String {
    format!("{}json", verification.split("verified-").next().unwrap_or_default())
}

const fn infix(is_of_cluster: bool) -> &'static str {
    if is_of_cluster { CLUSTER } else { "" }
}

/// The kinds of objects that belong to a snapshot, in the order in which they are deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Verification,
    Manifest,
    Data,
}

/// The snapshot that an object belongs to. `None` if vedette doesn't write such a name.
pub(super) fn classify(object: &str) -> Option<(&str, Kind)> {
    let (snapshot, rest) = object.split_once('.')?;
    let (_, random) = time_of(snapshot).and(snapshot.split_once('-'))?;
    let shard = rest.strip_prefix(SHARD).and_then(|rest| rest.split_once('.'));
    let data = shard.filter(|(number, _)| number.parse::<u16>().is_ok()).map_or(rest, |(_, data)| data);
    let kind = match (rest.strip_prefix(CLUSTER).unwrap_or(rest), data) {
        ("json", _) => Kind::Manifest,
        (_, "rdb.zst" | "rdb.zst.age") => Kind::Data,
        (rest, _) if rest.starts_with("verified-") && rest.ends_with("Z.json") => Kind::Verification,
        _ => return None,
    };
    random.bytes().all(|byte| byte.is_ascii_hexdigit()).then_some((snapshot, kind))
}

/// Checks the text of [`MARKER`].
pub(super) fn check_marker(bytes: &[u8]) -> Result<(), String> {
    let document: Option<Value> = serde_json::from_slice(crate::files::text::without_mark(bytes)).ok();
    match document.and_then(|document| document.get("format")?.as_u64()) {
        Some(FORMAT) => Ok(()),
        Some(other) if other > FORMAT => {
            Err(format!("has the format {other}, and this vedette knows only {FORMAT}: use a newer one"))
        }
        Some(_) | None => Err(format!("is damaged: it must contain {}", MARKER_TEXT.trim_end())),
    }
}

/// A document with its checksum.
pub(super) fn seal(document: &impl Serialize) -> Vec<u8> {
    let mut value = serde_json::to_value(document).unwrap_or_default();
    value[CHECKSUM] = checksum(&mut value).into();
    format!("{value:#}\n").into_bytes()
}

/// Reads a document, unless it was changed. The checksum also covers fields that this version doesn't know.
pub(super) fn unseal<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    let mut value: Value =
        serde_json::from_slice(bytes).map_err(|error| format!("it is no JSON ({error})"))?;
    let stated = value.as_object_mut().and_then(|fields| fields.remove(CHECKSUM));
    if stated.ok_or("it has no checksum")? != checksum(&mut value) {
        return Err("its checksum is wrong".to_owned());
    }
    serde_json::from_value(value).map_err(|error| error.to_string())
}

fn checksum(value: &mut Value) -> String {
    value.sort_all_objects();
    hex(&Sha256::digest(value.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest() -> Manifest {
        let time = "2027-01-04T03:00:00.25Z".parse().unwrap();
        let server = Server { databases: [(0, 5), (10, 1), (9, 2)].into(), ..Server::default() };
        Manifest { name: new_name(time), group: "ä \"b\"".to_owned(), time, server, ..Manifest::default() }
    }

    #[test]
    fn no_flipped_bit_changes_what_a_document_says() {
        let manifest = manifest();
        let bytes = seal(&manifest);
        assert_eq!(unseal(&bytes), Ok(manifest.clone()));
        for bit in 0..bytes.len() * 8 {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(unseal::<Manifest>(&changed).ok().is_none_or(|read| read == manifest), "{bit}");
        }
    }

    #[test]
    fn unknown_fields_are_ignored() {
        let manifest = manifest();
        let mut newer = serde_json::to_value(&manifest).unwrap();
        newer["slots"] = "0-5460".into();
        assert_eq!(unseal(&seal(&newer)), Ok(manifest));
    }

    #[test]
    fn only_own_names_belong_to_a_snapshot() {
        let Manifest { name, time, .. } = manifest();
        let check =
            Verification { snapshot: name.clone(), time, result: Verdict::Loaded, detail: String::new() };
        assert_eq!(check.object(false), format!("{name}.verified-20270104T030000.250Z.json"));
        assert_eq!(classify(&check.object(false)), Some((&*name, Kind::Verification)));
        assert_eq!(classify(&data_object(&name, true)), Some((&*name, Kind::Data)));
        assert_eq!(classify(&format!("{name}.json")), Some((&*name, Kind::Manifest)));
        for other in ["notes.json", "my-1.json", &format!("{name}.json.bak"), &format!("{name} copy.rdb.zst")]
        {
            assert_eq!(classify(other), None, "{other}");
        }
    }

    #[test]
    fn the_objects_of_a_cluster_have_other_names() {
        let shard = |slots: &str| Shard { slots: slots.to_owned(), ..Shard::default() };
        let mut whole = manifest();
        assert!(!String::from_utf8(seal(&whole)).unwrap().contains("shards"));
        whole.shards = vec![shard("0-99"), shard("100-16383")];
        let (snapshot, time) = (whole.name.clone(), whole.time);
        let check = Verification { snapshot, time, result: Verdict::Loaded, detail: String::new() };
        for (object, rest, kind) in [
            (whole.object(), "cluster.json", Kind::Manifest),
            (whole.parts()[1].data_object(), "shard-1.rdb.zst", Kind::Data),
            (check.object(true), "cluster.verified-20270104T030000.250Z.json", Kind::Verification),
        ] {
            assert_eq!(object, format!("{}.{rest}", whole.name));
            assert_eq!(classify(&object), Some((&*whole.name, kind)));
        }
        assert_eq!(manifest_of(&check.object(true)), whole.object());
        for other in ["shard-x.rdb.zst", "shard-1.json", "cluster.rdb.zst"] {
            assert_eq!(classify(&format!("{}.{other}", whole.name)), None, "{other}");
        }
        assert_eq!(whole.slots().unwrap()[0].len(), 100);
        whole.shards.pop();
        assert!(whole.slots().is_err());
    }

    #[test]
    fn a_higher_format_is_refused() {
        assert_eq!(check_marker(MARKER_TEXT.as_bytes()), Ok(()));
        assert!(check_marker(b"{\"format\": 2}").unwrap_err().contains("newer"));
        assert!(check_marker(b"{\"format\": 0}").is_err() && check_marker(b"").is_err());
    }
}
