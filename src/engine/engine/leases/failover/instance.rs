//! Identifies one server process of a data node in a Lease.

use serde_json::{Value, json};

use super::fields::{Fields, Rest};
use crate::types::ids::{PodUid, RunId};
use crate::types::lease::Error;

/// One server process of a data node, identified by its Pod's uid and its run id. The address doesn't
/// identify it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Instance {
    /// The Pod's name, for the Service's selector.
    pub pod: String,
    /// The Pod's uid.
    pub uid: PodUid,
    /// `host:port` when this was written.
    pub address: String,
    /// The server's run id.
    pub run_id: RunId,
}

impl Instance {
    /// Whether it is the process with this run id in this Pod.
    #[must_use]
    pub fn is(&self, uid: &PodUid, run_id: &RunId) -> bool {
        self.uid == *uid && self.run_id == *run_id
    }

    /// Whether both are the same process. Their addresses may differ.
    #[must_use]
    pub fn same(&self, other: &Self) -> bool {
        self.is(&other.uid, &other.run_id)
    }

    /// Takes the instance's keys out of an object. The other keys stay there.
    pub(crate) fn take(fields: &mut Fields) -> Result<Self, Error> {
        Ok(Self {
            pod: fields.text("pod")?,
            uid: PodUid::from(fields.text("uid")?),
            address: fields.text("address")?,
            run_id: RunId::from(fields.text("runId")?),
        })
    }

    /// Parses an object that contains only an instance.
    pub(crate) fn parse(place: &str, value: Value) -> Result<Self, Error> {
        Self::take(&mut Fields::of(place, value)?)
    }

    pub(crate) fn put(&self, map: &mut Rest) {
        map.insert("pod".to_owned(), json!(self.pod));
        map.insert("uid".to_owned(), json!(self.uid.as_str()));
        map.insert("address".to_owned(), json!(self.address));
        map.insert("runId".to_owned(), json!(self.run_id.as_str()));
    }

    pub(crate) fn print(&self) -> Value {
        let mut map = Rest::new();
        self.put(&mut map);
        Value::Object(map)
    }
}
