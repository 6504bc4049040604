//! Remembers the fields of Leases that the engine doesn't know, so that a write keeps them, and the uids of
//! objects, which owner references and Events need.

use std::collections::BTreeMap;

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta, OwnerReference};

use crate::engine::leases::failover::{LeaseFields, PREFIX};
use crate::types::names;
use crate::types::objects::About;

/// Label of every Lease.
pub(crate) const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
/// The label with the fleet's name. The watch selects the Leases by it.
pub(crate) const FLEET: &str = "vedette.dev/fleet";

/// The newest version of each of the fleet's Leases, without annotations and `managedFields`, and the uids of objects.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    leases: BTreeMap<String, Lease>,
    /// Uids by the Services' names.
    services: BTreeMap<String, String>,
    member: String,
    /// The uid of this daemon's own Pod, if it is known.
    own_pod: Option<String>,
}

impl Memory {
    /// `member` is the name of this daemon's own Pod.
    pub(crate) fn new(member: &str) -> Self {
        Self { member: member.to_owned(), ..Self::default() }
    }

    /// Stores a Lease, unless a newer version of it is known: a slow watch can deliver an older version after
    /// the answer to a write.
    pub(crate) fn keep(&mut self, lease: &Lease) {
        let Some(name) = &lease.metadata.name else { return };
        if self.leases.get(name).is_some_and(|known| version(known) > version(lease)) {
            return;
        }
        let metadata = ObjectMeta { annotations: None, managed_fields: None, ..lease.metadata.clone() };
        self.leases.insert(name.clone(), Lease { metadata, spec: lease.spec.clone() });
    }

    /// Removes a Lease.
    pub(crate) fn forget(&mut self, name: &str) {
        self.leases.remove(name);
    }

    /// Stores all existing Leases, and removes the others.
    pub(crate) fn replace(&mut self, all: &[Lease]) {
        self.leases.clear();
        all.iter().for_each(|lease| self.keep(lease));
    }

    /// Returns this version of a Lease, if it is known.
    pub(crate) fn get(&self, name: &str, version: &str) -> Option<&Lease> {
        self.leases.get(name).filter(|lease| lease.metadata.resource_version.as_deref() == Some(version))
    }

    pub(crate) fn uid(&self, name: &str) -> Option<String> {
        self.leases.get(name)?.metadata.uid.clone()
    }

    /// Stores the uid of a Pod if it is the daemon's own.
    pub(crate) fn pod(&mut self, pod: &ObjectMeta) {
        if pod.name.as_ref() == Some(&self.member) {
            self.own_pod.clone_from(&pod.uid);
        }
    }

    /// Removes the uid of the daemon's own Pod if it is this one. `None` removes it in any case.
    pub(crate) fn forget_own_pod(&mut self, uid: Option<&str>) {
        if uid.is_none() || self.own_pod.as_deref() == uid {
            self.own_pod = None;
        }
    }

    pub(crate) fn own_pod(&self) -> Option<&str> {
        self.own_pod.as_deref()
    }

    /// Stores the uid of a Service.
    pub(crate) fn service(&mut self, service: &ObjectMeta) {
        if let (Some(name), Some(uid)) = (&service.name, &service.uid) {
            self.services.insert(name.clone(), uid.clone());
        }
    }

    /// Removes a Service.
    pub(crate) fn forget_service(&mut self, name: &str) {
        self.services.remove(name);
    }

    /// Removes all Services, because they are listed again.
    pub(crate) fn forget_services(&mut self) {
        self.services.clear();
    }

    pub(crate) fn service_uid(&self, name: &str) -> Option<String> {
        self.services.get(name).cloned()
    }
}

/// The number of a Lease's version. Kubernetes documents since 1.35 that a later version has a higher number.
fn version(lease: &Lease) -> Option<u64> {
    lease.metadata.resource_version.as_ref()?.parse().ok()
}

/// The member that writes a Lease.
#[derive(Clone, Debug)]
pub(crate) struct Writer<'a> {
    pub(crate) fleet: &'a str,
    /// The name of its Pod.
    pub(crate) member: &'a str,
    /// The Pod's uid. `None` if it is unknown, or if the daemon runs in no Pod.
    pub(crate) uid: Option<&'a str>,
}

/// Builds the Lease that replaces `base`, or a new one.
pub(crate) fn compose(
    name: String,
    fields: LeaseFields,
    about: &About,
    writer: &Writer<'_>,
    base: Option<Lease>,
    now: MicroTime,
) -> Lease {
    let Lease { metadata, spec } = base.unwrap_or_default();
    let old = spec.unwrap_or_default();
    let holder = Some(fields.holder).filter(|holder| !holder.is_empty());
    let number = |n: i64| i32::try_from(n).unwrap_or(i32::MAX);
    let changed = holder != old.holder_identity.clone().filter(|holder| !holder.is_empty());
    let spec = LeaseSpec {
        acquire_time: if changed { holder.as_ref().map(|_| now.clone()) } else { old.acquire_time.clone() },
        lease_duration_seconds: fields.seconds.map(number),
        lease_transitions: fields.transitions.map(number),
        renew_time: Some(now),
        holder_identity: holder,
        ..old
    };
    let mut labels = metadata.labels.unwrap_or_default();
    let ours = [(MANAGED_BY, "vedette".to_owned()), (FLEET, writer.fleet.to_owned())];
    labels.extend(
        ours.into_iter().chain(kind_labels(writer.fleet, about)).map(|(key, value)| (key.to_owned(), value)),
    );
    let mut owners = metadata.owner_references.unwrap_or_default();
    if let (About::Member, Some(uid)) = (about, writer.uid) {
        // A reference to an earlier Pod of this name would delete the Lease with that Pod.
        owners.retain(|owner| owner.kind != "Pod" || owner.name != writer.member);
        owners.push(OwnerReference {
            api_version: "v1".to_owned(),
            kind: "Pod".to_owned(),
            name: writer.member.to_owned(),
            uid: uid.to_owned(),
            ..OwnerReference::default()
        });
    }
    let metadata = ObjectMeta {
        name: Some(name),
        labels: Some(labels),
        annotations: Some(fields.annotations),
        owner_references: (!owners.is_empty()).then_some(owners),
        uid: metadata.uid,
        resource_version: metadata.resource_version,
        finalizers: metadata.finalizers,
        ..ObjectMeta::default()
    };
    Lease { metadata, spec: Some(spec) }
}

fn kind_labels(fleet: &str, about: &About) -> Vec<(&'static str, String)> {
    const KIND: &str = "vedette.dev/kind";
    const GROUP: &str = "vedette.dev/group";
    debug_assert!(KIND.starts_with(PREFIX) && GROUP.starts_with(PREFIX));
    match about {
        About::Member => vec![(KIND, "member".to_owned())],
        About::Group(group) => {
            // A group's name may be invalid as a label. The part of the Lease's name is always valid.
            let lease = names::group_lease(fleet, group);
            let label = lease.strip_prefix(&format!("{fleet}-group-")).unwrap_or(&lease).to_owned();
            vec![(KIND, "group".to_owned()), (GROUP, label)]
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn lease(value: Value) -> Lease {
        serde_json::from_value(value).unwrap()
    }

    fn numbered(name: &str, version: u32) -> Lease {
        lease(json!({
            "metadata": {"name": name, "uid": "u", "resourceVersion": version.to_string(), "annotations": {"a": "b"}},
        }))
    }

    fn now() -> MicroTime {
        serde_json::from_value(json!("2026-01-02T03:04:05.000006Z")).unwrap()
    }

    fn composed(about: &About, uid: Option<&str>, holder: &str, base: Option<Lease>) -> Value {
        let fields = LeaseFields {
            holder: holder.to_owned(),
            seconds: Some(5),
            transitions: Some(3),
            annotations: [("ours".to_owned(), "1".to_owned())].into(),
        };
        let writer = Writer { fleet: "f", member: "vedette-0", uid };
        serde_json::to_value(compose("name".to_owned(), fields, about, &writer, base, now())).unwrap()
    }

    #[test]
    fn the_newest_version_is_kept() {
        let mut memory = Memory::default();
        memory.keep(&numbered("a", 10));
        memory.keep(&numbered("a", 9));
        assert!(memory.get("a", "10").is_some() && memory.get("a", "9").is_none());
        assert_eq!(memory.get("a", "10").unwrap().metadata.annotations, None);
        memory.keep(&numbered("b", 1));
        memory.replace(&[numbered("b", 2)]);
        assert!(memory.get("a", "10").is_none() && memory.get("b", "2").is_some());
        assert_eq!(memory.uid("b").as_deref(), Some("u"));
        memory.forget("b");
        assert_eq!(memory.uid("b"), None);
    }

    #[test]
    fn a_write_keeps_the_fields_that_others_set() {
        let base = lease(json!({
            "metadata": {
                "name": "name", "uid": "u", "resourceVersion": "9", "finalizers": ["example.org/x"],
                "labels": {"team": "blue", "vedette.dev/fleet": "wrong"},
                "ownerReferences": [{"apiVersion": "v1", "kind": "ConfigMap", "name": "c", "uid": "1"}],
            },
            "spec": {"holderIdentity": "old", "strategy": "OldestEmulationVersion", "acquireTime": "2026-01-01T00:00:00.000000Z"},
        }));
        let written = composed(&About::Group("My.Group".to_owned()), Some("pod"), "new", Some(base));
        assert_eq!(
            written["metadata"],
            json!({
                "name": "name", "uid": "u", "resourceVersion": "9", "finalizers": ["example.org/x"],
                "annotations": {"ours": "1"},
                "labels": {
                    "team": "blue", "vedette.dev/fleet": "f", "vedette.dev/kind": "group",
                    "vedette.dev/group": "my-group-33f3c3a2", "app.kubernetes.io/managed-by": "vedette",
                },
                "ownerReferences": [{"apiVersion": "v1", "kind": "ConfigMap", "name": "c", "uid": "1"}],
            })
        );
        assert_eq!(
            written["spec"],
            json!({
                "holderIdentity": "new", "leaseDurationSeconds": 5, "leaseTransitions": 3,
                "strategy": "OldestEmulationVersion",
                "acquireTime": "2026-01-02T03:04:05.000006Z", "renewTime": "2026-01-02T03:04:05.000006Z",
            })
        );
    }

    #[test]
    fn a_released_lease_has_no_holder_and_a_renewed_one_keeps_its_acquire_time() {
        let spec = json!({"holderIdentity": "me", "acquireTime": "2026-01-01T00:00:00.000000Z"});
        let base = || Some(lease(json!({"metadata": {}, "spec": spec})));
        let about = About::Group("a".to_owned());
        let rest = composed(&about, None, "", base());
        assert_eq!(
            (&rest["spec"]["holderIdentity"], &rest["spec"]["acquireTime"]),
            (&Value::Null, &Value::Null)
        );
        let renewed = composed(&about, None, "me", base());
        assert_eq!(renewed["spec"]["acquireTime"], "2026-01-01T00:00:00.000000Z");
    }

    #[test]
    fn a_member_lease_is_owned_by_the_present_pod() {
        let pod = |uid: &str| json!({"apiVersion": "v1", "kind": "Pod", "name": "vedette-0", "uid": uid});
        let base = lease(json!({"metadata": {"ownerReferences": [pod("old")]}}));
        let owners =
            |uid, base| composed(&About::Member, uid, "me", base)["metadata"]["ownerReferences"].clone();
        assert_eq!(owners(Some("new"), Some(base.clone())), json!([pod("new")]));
        assert_eq!(owners(None, Some(base)), json!([pod("old")]));
        assert_eq!(owners(None, None), Value::Null);
        assert_eq!(
            composed(&About::Member, None, "me", None)["metadata"]["labels"]["vedette.dev/kind"],
            "member"
        );
    }
}
