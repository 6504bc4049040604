//! A group's Lease: it records the committed primary with its epoch, and the progress of a failover. A write
//! always replaces the version that was read before. Nothing is written while the group is healthy.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::fields;
use super::fields::{Fields, Rest};
use super::instance::Instance;
use super::progress::{Failover, Past};
use crate::types::ids::{ClaimId, GroupName, PodUid, RunId};
use crate::types::lease::{Error, FORM, LeaseFields, NEWEST_FORM, PRIMARY, api_number};
use crate::types::strict::{ANNOTATION as STRICT, Record};

const GROUP: &str = "vedette.dev/group";
const REPLICAS: &str = "vedette.dev/replicas";
const FAILOVER: &str = "vedette.dev/failover";
const HISTORY: &str = "vedette.dev/history";
/// How long a claim lasts after the Lease was seen to change, in seconds.
pub const CLAIM_SECONDS: u64 = 5;
/// Limit for the recorded replicas.
pub const MOST_REPLICAS: usize = 256;
/// How many finished failovers are kept.
pub const HISTORY_LENGTH: usize = 10;

/// The committed primary.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Primary {
    /// Its server process.
    pub instance: Instance,
    /// Its replication id at the commit; empty if unknown.
    pub replication_id: String,
    /// Its replication offset at the commit, in bytes.
    pub offset: u64,
    /// The epoch at which it was committed. Clients see it as `config-epoch`.
    pub epoch: u64,
    /// Keys that this version doesn't know.
    pub rest: Rest,
}

/// The replicas that may attach to the primary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Replicas {
    /// The uids of their Pods.
    pub allowed: BTreeSet<PodUid>,
    /// Names of Pods that held the group's data. A Pod that is recreated under such a name gets the same
    /// data.
    pub names: BTreeSet<String>,
    /// Decides nothing. Earlier versions refuse a Lease without it.
    pub min_replicas: u64,
    /// Keys that this version doesn't know.
    pub rest: Rest,
}

/// The content of a group's Lease.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct GroupLease {
    /// The group's exact name. The Lease's own name can differ, because Kubernetes restricts names.
    pub group: GroupName,
    /// The current claim; `None` if there is none.
    pub holder: Option<ClaimId>,
    /// How long a claim lasts after the Lease was last seen to change, in seconds.
    pub seconds: u64,
    /// How many claims there have been.
    pub transitions: u64,
    /// The committed primary; `None` before the first commit.
    pub primary: Option<Primary>,
    /// The replicas that may attach to the primary.
    pub replicas: Replicas,
    /// The work of the current claim, or of an unfinished one.
    pub failover: Option<Failover>,
    /// The last finished failovers, the newest last.
    pub history: Vec<Past>,
    /// The other annotations: the record of strict mode, and any that this version doesn't know.
    pub unknown: BTreeMap<String, String>,
}

impl GroupLease {
    /// The Lease of a group without a commit.
    #[must_use]
    pub fn new(group: GroupName) -> Self {
        Self {
            group,
            holder: None,
            seconds: CLAIM_SECONDS,
            transitions: 0,
            primary: None,
            replicas: Replicas::default(),
            failover: None,
            history: Vec::new(),
            unknown: BTreeMap::new(),
        }
    }

    /// The committed epoch; 0 before the first commit.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.primary.as_ref().map_or(0, |primary| primary.epoch)
    }

    /// Whether this process is the committed primary. A restarted server in the same Pod isn't.
    #[must_use]
    pub fn is_primary(&self, uid: &PodUid, run_id: &RunId) -> bool {
        self.primary.as_ref().is_some_and(|primary| primary.instance.is(uid, run_id))
    }

    /// The record of strict mode. A failover without strict mode has made one of another epoch void.
    pub(crate) fn strict_record(&self) -> Option<Record> {
        let record = Record::parse(self.unknown.get(STRICT)?).ok()?;
        self.primary.as_ref().is_some_and(|primary| primary.epoch == record.epoch).then_some(record)
    }

    pub(crate) fn with_strict_record(mut self, record: Option<&Record>) -> Self {
        self.unknown.remove(STRICT);
        self.unknown.extend(record.map(|record| (STRICT.to_owned(), record.print())));
        self
    }

    /// Parses a Lease.
    ///
    /// # Errors
    ///
    /// If a value is invalid. The error names its place. Such a Lease is never overwritten.
    pub fn parse(fields: &LeaseFields) -> Result<Self, Error> {
        let (seconds, transitions) = fields.checked()?;
        let mut unknown = fields.annotations.clone();
        unknown.remove(FORM);
        let Some(group) = unknown.remove(GROUP) else { return Err(Error::new(GROUP, "", "is missing")) };
        if group.is_empty() || group.len() > fields::LONGEST_TEXT {
            return Err(Error::new(GROUP, &group, "is not a group name of 1 to 512 bytes"));
        }
        let mut object = |key| {
            let text = unknown.remove(key);
            text.map(|text| Fields::of(key, fields::json(key, &text)?)).transpose()
        };
        let primary = object(PRIMARY)?.map(Primary::parse).transpose()?;
        let replicas = object(REPLICAS)?.map(Replicas::parse).transpose()?.unwrap_or_default();
        let failover = object(FAILOVER)?.map(Failover::parse).transpose()?;
        let mut history = Vec::new();
        if let Some(text) = unknown.remove(HISTORY) {
            for (place, value) in fields::items(HISTORY, fields::json(HISTORY, &text)?, HISTORY_LENGTH)? {
                history.push(Past::parse(Fields::of(&place, value)?)?);
            }
        }
        if let Some(text) = unknown.get(STRICT) {
            Record::parse(text)
                .map_err(|error| Error::new(STRICT, &error, "is why the record can't be read"))?;
        }
        let holder = Some(fields.holder.as_str()).filter(|id| !id.is_empty()).map(ClaimId::from);
        let group = GroupName::from(group);
        Ok(Self { group, holder, seconds, transitions, primary, replicas, failover, history, unknown })
    }

    /// The Lease as plain values, for the API server.
    #[must_use]
    pub fn print(&self) -> LeaseFields {
        let mut annotations = self.unknown.clone();
        let mut put = |key: &str, value: String| annotations.insert(key.to_owned(), value);
        put(FORM, NEWEST_FORM.to_string());
        put(GROUP, self.group.to_string());
        if let Some(primary) = &self.primary {
            put(PRIMARY, primary.print().to_string());
        }
        if self.replicas != Replicas::default() {
            put(REPLICAS, self.replicas.print().to_string());
        }
        if let Some(failover) = &self.failover {
            put(FAILOVER, failover.print().to_string());
        }
        if !self.history.is_empty() {
            put(HISTORY, self.history.iter().map(Past::print).collect::<Value>().to_string());
        }
        LeaseFields {
            holder: self.holder.as_ref().map(ToString::to_string).unwrap_or_default(),
            seconds: Some(api_number(self.seconds)),
            transitions: Some(api_number(self.transitions)),
            annotations,
        }
    }
}

impl Primary {
    fn parse(mut fields: Fields) -> Result<Self, Error> {
        Ok(Self {
            instance: Instance::take(&mut fields)?,
            replication_id: fields.text("replicationId")?,
            offset: fields.number("offset")?,
            epoch: fields.number("epoch")?,
            rest: fields.rest(),
        })
    }

    fn print(&self) -> Value {
        let mut map = self.rest.clone();
        self.instance.put(&mut map);
        map.insert("replicationId".to_owned(), json!(self.replication_id));
        map.insert("offset".to_owned(), json!(self.offset));
        map.insert("epoch".to_owned(), json!(self.epoch));
        Value::Object(map)
    }
}

impl Replicas {
    fn parse(mut fields: Fields) -> Result<Self, Error> {
        Ok(Self {
            allowed: fields.texts("allowed", MOST_REPLICAS)?,
            names: fields.texts("names", MOST_REPLICAS)?,
            min_replicas: fields.number("minReplicas")?,
            rest: fields.rest(),
        })
    }

    fn print(&self) -> Value {
        let mut map = self.rest.clone();
        map.insert("allowed".to_owned(), self.allowed.iter().map(PodUid::as_str).collect());
        if !self.names.is_empty() {
            map.insert("names".to_owned(), self.names.iter().map(String::as_str).collect());
        }
        map.insert("minReplicas".to_owned(), json!(self.min_replicas));
        Value::Object(map)
    }
}
