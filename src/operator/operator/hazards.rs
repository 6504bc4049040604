//! The parts of a spec that are accepted, but that can't work or that put the data at risk.
//!
//! The operator, the manager's preview and `vedette doctor` all use this check. Each adds what it can read of the
//! group's surroundings. What it can't read causes no finding. [`super::mistakes`] has the values that are never right.

mod certificate;
pub(super) mod directives;
mod memory;

use std::collections::BTreeMap;

use serde_json::Value;

pub(super) use self::certificate::flaw as certificate_flaw;
pub(crate) use self::memory::recorded_resources;
pub(super) use self::memory::{excessive_maxmemory, has_less_memory, limit as memory_limit};
use super::types::{GroupSpec, RedisGroup, Resources};

/// The type of the condition that lists the hazards. It is present only while it is false.
pub(crate) const CONDITION: &str = "SpecSafe";
/// The annotations that make a StorageClass the default.
const DEFAULT_CLASS: [&str; 2] =
    ["storageclass.kubernetes.io/is-default-class", "storageclass.beta.kubernetes.io/is-default-class"];

/// One finding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hazard {
    /// The reason of the condition.
    pub(crate) reason: &'static str,
    /// What goes wrong.
    pub(crate) harm: String,
    pub(crate) remedy: String,
}

impl Hazard {
    fn new(reason: &'static str, harm: String, remedy: impl Into<String>) -> Self {
        Self { reason, harm, remedy: remedy.into() }
    }

    /// Both sentences, without the last full stop.
    pub(crate) fn text(&self) -> String {
        format!("{}. {}", self.harm, self.remedy)
    }
}

/// What is known besides the RedisGroup.
#[derive(Default)]
pub(crate) struct Surroundings {
    /// The Secrets that were looked up. `None` stands for one that doesn't exist.
    pub(crate) secrets: BTreeMap<String, Option<Value>>,
    /// All StorageClasses, if the group needs new volumes.
    pub(crate) classes: Option<Vec<Value>>,
    /// The names of claims that an earlier group has left without a volume.
    pub(crate) unbound_claims: Vec<String>,
    /// The resources with which the data on the volumes were last used, if no server has loaded them since.
    pub(crate) earlier_resources: Option<Resources>,
    /// Whether a server runs. It knows its directives better than this check does.
    pub(crate) has_server: bool,
}

/// All hazards of a group, the worst first.
pub(crate) fn hazards(group: &RedisGroup, known: &Surroundings) -> Vec<Hazard> {
    let mut all = memory::hazards(group, known.earlier_resources.as_ref());
    all.extend(known.secrets.iter().filter_map(|(name, secret)| of_secret(group, name, secret.as_ref())));
    all.extend(of_volumes(&group.spec, known));
    if !known.has_server {
        all.extend(directives::hazards(&group.spec));
    }
    all.extend(directives::harmful(&group.spec));
    all
}

fn of_secret(group: &RedisGroup, name: &str, secret: Option<&Value>) -> Option<Hazard> {
    if group.tls_secret().as_deref() != Some(name) {
        let harm = format!("The Secret '{name}' doesn't exist, so the part of the spec that names it waits");
        return secret
            .is_none()
            .then(|| Hazard::new("SecretMissing", harm, "Create it, or correct its name"));
    }
    // cert-manager writes that Secret later.
    group.spec.tls.as_ref().filter(|tls| tls.issuer.is_none())?;
    let remedy =
        "Until then a new group doesn't start, and a running group keeps its present settings for TLS";
    Some(Hazard::new("CertificateUnusable", certificate_flaw(&group.spec, name, secret)?, remedy))
}

/// A missing StorageClass is no error: a volume that was made by hand can name any class, or none.
fn of_volumes(spec: &GroupSpec, known: &Surroundings) -> Option<Hazard> {
    let wanted = spec.storage.as_ref()?.storage_class_name.as_deref();
    if !known.unbound_claims.is_empty() {
        let harm = "An earlier group with this name has left claims that never got a volume. The instances would wait for them";
        let remedy = format!("Delete them first: 'kubectl delete pvc {}'", known.unbound_claims.join(" "));
        return Some(Hazard::new("ClaimsUnbound", harm.to_owned(), remedy));
    }
    let is_default =
        |class: &Value| DEFAULT_CLASS.iter().any(|key| class["metadata"]["annotations"][key] == "true");
    let mut classes = known.classes.as_ref()?.iter();
    let (lack, remedy) = match wanted {
        None if !classes.any(is_default) => ("default StorageClass".to_owned(), "Name a StorageClass"),
        Some(name) if !name.is_empty() && !classes.any(|class| class["metadata"]["name"] == name) => {
            (format!("StorageClass '{name}'"), "Check the name")
        }
        Some(_) | None => return None,
    };
    let harm = format!("The cluster has no {lack}, so the instances may wait for their volumes");
    Some(Hazard::new("StorageClassMissing", harm, format!("{remedy}: it can't be changed later")))
}

#[cfg(test)]
pub(super) mod tests;
