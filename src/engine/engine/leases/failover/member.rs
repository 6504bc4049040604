//! The content of a member's Lease, and its form in the annotations.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::fields;
use super::fields::{Fields, Rest};
use crate::types::ids::{GroupName, RunId};
use crate::types::lease::{Error, FORM, LeaseFields, NEWEST_FORM, api_number};

const ANNOUNCE: &str = "vedette.dev/announce";
const DOWN: &str = "vedette.dev/down";
const EPOCH: &str = "vedette.dev/epoch";
const PROMISED: &str = "vedette.dev/promised";
/// Limit for the primaries that one member reports as down.
pub const MOST_OPINIONS: usize = 1000;
/// Limit for the recorded promises. Together with the largest number of opinions they fit into the 256 KiB
/// that the API server accepts.
pub const MOST_PROMISES: usize = 100;
/// How long a member counts as alive after its last renewal was seen, in seconds.
pub const MEMBER_SECONDS: u64 = 6;

/// One member's opinion that a primary is down. It is void for any other process or epoch.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Opinion {
    /// The primary's address.
    pub address: String,
    /// The primary's run id.
    pub run_id: RunId,
    /// The committed epoch at which it is primary.
    pub epoch: u64,
    /// Why the member considers it down, for display: for example `silent` or `refused`.
    pub evidence: String,
    /// Keys that this version doesn't know.
    pub rest: Rest,
}

/// The content of a member's Lease.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MemberLease {
    /// The member's id; `None` once the member has released its Lease.
    pub holder: Option<RunId>,
    /// How long the member counts as alive after its Lease was seen to change, in seconds.
    pub seconds: u64,
    /// How often the member has started.
    pub transitions: u64,
    /// Where it answers clients and other members: `host:port`.
    pub announce: String,
    /// The highest committed epoch of any group that the member knows. It is needed if a group's Lease is
    /// lost.
    pub epoch: u64,
    /// Higher epochs that the member was about to commit, for groups without a Lease.
    pub promised: BTreeMap<GroupName, u64>,
    /// The groups whose primary it considers down.
    pub down: BTreeMap<GroupName, Opinion>,
    /// Annotations that this version doesn't know.
    pub unknown: BTreeMap<String, String>,
}

impl MemberLease {
    /// Parses a Lease.
    ///
    /// # Errors
    ///
    /// If a value is invalid. The error names its place.
    pub fn parse(fields: &LeaseFields) -> Result<Self, Error> {
        let (seconds, transitions) = fields.checked()?;
        let mut unknown = fields.annotations.clone();
        unknown.remove(FORM);
        let announce = unknown.remove(ANNOUNCE).unwrap_or_default();
        if announce.len() > fields::LONGEST_TEXT {
            return Err(Error::new(ANNOUNCE, &announce, "is longer than 512 bytes"));
        }
        let epoch = unknown.remove(EPOCH).unwrap_or_else(|| "0".to_owned());
        let epoch = epoch.parse().map_err(|_| Error::new(EPOCH, &epoch, "is not a whole number >= 0"))?;
        let mut promised = BTreeMap::new();
        if let Some(text) = unknown.remove(PROMISED) {
            for (place, value) in fields::items(PROMISED, fields::json(PROMISED, &text)?, MOST_PROMISES)? {
                let mut fields = Fields::of(&place, value)?;
                let group = GroupName::from(fields.text("group")?);
                if promised.insert(group.clone(), fields.number("epoch")?).is_some() {
                    return Err(Error::new(place, group.as_str(), "appears twice"));
                }
            }
        }
        let mut down = BTreeMap::new();
        if let Some(text) = unknown.remove(DOWN) {
            for (place, value) in fields::items(DOWN, fields::json(DOWN, &text)?, MOST_OPINIONS)? {
                let mut fields = Fields::of(&place, value)?;
                let group = GroupName::from(fields.text("group")?);
                let opinion = Opinion {
                    address: fields.text("address")?,
                    run_id: RunId::from(fields.text("runId")?),
                    epoch: fields.number("epoch")?,
                    evidence: fields.text("evidence")?,
                    rest: fields.rest(),
                };
                if down.insert(group.clone(), opinion).is_some() {
                    return Err(Error::new(place, group.as_str(), "appears twice"));
                }
            }
        }
        let holder = Some(fields.holder.as_str()).filter(|id| !id.is_empty()).map(RunId::from);
        Ok(Self { holder, seconds, transitions, announce, epoch, promised, down, unknown })
    }

    /// The Lease as plain values, for the API server.
    #[must_use]
    pub fn print(&self) -> LeaseFields {
        let mut annotations = self.unknown.clone();
        annotations.insert(FORM.to_owned(), NEWEST_FORM.to_string());
        annotations.insert(ANNOUNCE.to_owned(), self.announce.clone());
        if self.epoch > 0 {
            annotations.insert(EPOCH.to_owned(), self.epoch.to_string());
        }
        if !self.promised.is_empty() {
            let promised = self.promised.iter();
            let promised = promised.map(|(group, epoch)| json!({"group": group.as_str(), "epoch": epoch}));
            annotations.insert(PROMISED.to_owned(), Value::Array(promised.collect()).to_string());
        }
        if !self.down.is_empty() {
            let down: Vec<Value> = self.down.iter().map(|(group, opinion)| opinion.print(group)).collect();
            annotations.insert(DOWN.to_owned(), Value::Array(down).to_string());
        }
        LeaseFields {
            holder: self.holder.as_ref().map(ToString::to_string).unwrap_or_default(),
            seconds: Some(api_number(self.seconds)),
            transitions: Some(api_number(self.transitions)),
            annotations,
        }
    }
}

impl Opinion {
    fn print(&self, group: &GroupName) -> Value {
        let mut map = self.rest.clone();
        map.insert("group".to_owned(), json!(group.as_str()));
        map.insert("address".to_owned(), json!(self.address));
        map.insert("runId".to_owned(), json!(self.run_id.as_str()));
        map.insert("epoch".to_owned(), json!(self.epoch));
        map.insert("evidence".to_owned(), json!(self.evidence));
        Value::Object(map)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lease() -> MemberLease {
        let opinion = Opinion {
            address: "10.0.0.1:6379".to_owned(),
            run_id: RunId::from("r"),
            epoch: 3,
            evidence: "silent".to_owned(),
            rest: Rest::new(),
        };
        MemberLease {
            holder: Some(RunId::from("m")),
            seconds: MEMBER_SECONDS,
            transitions: 2,
            announce: "10.0.0.9:26379".to_owned(),
            epoch: 7,
            promised: [(GroupName::from("h"), 1007)].into(),
            down: [(GroupName::from("g"), opinion)].into(),
            unknown: BTreeMap::new(),
        }
    }

    fn changed(key: &str, value: &str) -> LeaseFields {
        let mut fields = lease().print();
        fields.annotations.insert(key.to_owned(), value.to_owned());
        fields
    }

    #[test]
    fn a_printed_lease_is_parsed_back() {
        assert_eq!(MemberLease::parse(&lease().print()), Ok(lease()));
    }

    #[test]
    fn unknown_keys_are_kept() {
        let text = r#"[{"group":"g","address":"a","runId":"r","epoch":1,"evidence":"silent","later":[1]}]"#;
        let mut fields = changed(DOWN, text);
        fields.annotations.insert("example.org/team".to_owned(), "blue".to_owned());
        let read = MemberLease::parse(&fields).unwrap();
        let again = read.print();
        assert_eq!(again.annotations["example.org/team"], "blue");
        assert!(again.annotations[DOWN].contains(r#""later":[1]"#));
    }

    #[test]
    fn errors_name_the_place_and_the_value() {
        let error = |fields: &LeaseFields| MemberLease::parse(fields).unwrap_err().to_string();
        let down = r#"[{"group":"g","address":"a","runId":"r","epoch":-1,"evidence":"silent"}]"#;
        assert_eq!(
            error(&changed(DOWN, down)),
            "vedette.dev/down[0]: epoch: '-1' is not a whole number >= 0"
        );
        assert_eq!(error(&changed(DOWN, "[{}]")), "vedette.dev/down[0]: group: '' is missing");
        let promised = r#"[{"group":"g","epoch":1},{"group":"g","epoch":2}]"#;
        assert_eq!(error(&changed(PROMISED, promised)), "vedette.dev/promised[1]: 'g' appears twice");
        assert_eq!(
            error(&changed(PROMISED, r#"[{"group":"g"}]"#)),
            "vedette.dev/promised[0]: epoch: '' is missing"
        );
        assert_eq!(
            error(&changed(FORM, "2")),
            "vedette.dev/form: '2' is a format version that this vedette can't read"
        );
        assert_eq!(
            error(&LeaseFields { seconds: Some(0), ..lease().print() }),
            "leaseDurationSeconds: '0' is not from 1 to 300"
        );
        assert_eq!(
            error(&LeaseFields { transitions: Some(-4), ..lease().print() }),
            "leaseTransitions: '-4' is negative"
        );
    }

    #[test]
    fn sizes_are_bounded() {
        let error = |fields: &LeaseFields| MemberLease::parse(fields).unwrap_err().problem;
        assert_eq!(
            error(&changed(DOWN, &" ".repeat(fields::LONGEST_ANNOTATION + 1))),
            "is longer than 196608 bytes"
        );
        assert_eq!(
            error(&changed(ANNOUNCE, &"a".repeat(fields::LONGEST_TEXT + 1))),
            "is longer than 512 bytes"
        );
        let many = format!("[{}0]", "0,".repeat(MOST_OPINIONS));
        assert_eq!(error(&changed(DOWN, &many)), "items exceed the limit");
        assert_eq!(error(&changed("example.org/x", &"a".repeat(300_000))), "bytes; the limit is 229376");
    }
}
