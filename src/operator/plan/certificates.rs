//! The certificates of a group. Another program, such as cert-manager, writes them into a Secret.

use serde_json::Value;

use super::{Observed, Problem, id};
use crate::operator::render::{self, TRUSTED};
use crate::operator::types::RedisGroup;

/// The keys that the Secret must have.
const KEYS: [&str; 3] = ["tls.crt", "tls.key", "ca.crt"];

/// Former CA certificates are forgotten if the annotation is longer than this, in bytes.
const LONGEST_AUTHORITY: usize = 32 << 10;

/// What a group's instances use, as PEM.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::operator) struct Certificates {
    /// The certificate that each instance must present.
    pub(in crate::operator) certificate: String,
    /// The CA certificates that are trusted.
    pub(in crate::operator) authority: String,
}

/// Whether an instance has certificates, and so the port with TLS.
pub(in crate::operator) fn has_certificates(pod: &Value) -> bool {
    pod["spec"]["volumes"].as_array().into_iter().flatten().any(|volume| volume["name"] == "tls")
}

/// Without certificates, an instance can't be reached by TLS. So the port without TLS stays open until all have them.
pub(in crate::operator) fn keep_plain_port(group: &mut RedisGroup, pods: &[Value]) {
    if let Some(tls) = &mut group.spec.tls {
        tls.plain |= !pods.iter().all(has_certificates);
    }
}

/// The certificates in the group's Secret. `None` without TLS.
pub(super) fn certificates(group: &RedisGroup, seen: &Observed) -> Result<Option<Certificates>, Problem> {
    let Some(name) = group.tls_secret() else { return Ok(None) };
    let secret = seen.objects.get(&id(group, "v1", "Secret", &name));
    let text = |key| secret.and_then(|secret| render::text(secret, key));
    if secret.is_none() && group.spec.tls.as_ref().is_some_and(|tls| tls.issuer.is_some()) {
        let message = format!(
            "cert-manager has not issued the certificate '{name}' yet. If this takes long, see 'kubectl describe \
             certificate {name}'"
        );
        return Err(Problem { reason: "WaitingForCertificate", message, is_stalled: false });
    }
    if let Some(missing) = KEYS.into_iter().find(|key| text(key).is_none()) {
        let message = format!(
            "The Secret '{name}' of spec.tls doesn't exist or has no '{missing}'. It needs the keys {}, as cert-manager \
             writes them",
            KEYS.join(", "),
        );
        return Err(Problem { reason: "CertificateMissing", message, is_stalled: true });
    }
    let [certificate, _, authority] = KEYS.map(|key| text(key).unwrap_or_default());
    Ok(Some(Certificates { certificate, authority }))
}

/// The CA certificates that the fleet and the operator trust. Until each instance presents the new certificate,
/// these include the former ones.
pub(super) fn trusted(group: &RedisGroup, seen: &Observed, wanted: &str) -> String {
    let record = seen.objects.get(&id(group, "v1", "ConfigMap", group.name()));
    let known = record.and_then(|record| record["metadata"]["annotations"].get(TRUSTED)?.as_str());
    match known.filter(|known| !seen.applied.has_new_certificates && known.len() < LONGEST_AUTHORITY) {
        Some(known) if known.contains(wanted) => known.to_owned(),
        Some(known) => format!("{wanted}{known}"),
        None => wanted.to_owned(),
    }
}
