//! The certificates of a group. Another program, such as cert-manager, writes them into a Secret.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;

use crate::link::tls;
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::{pods, secrets};
use crate::operator::plan::rules::problem::Problem;
use crate::operator::render::{self, AUTH_CLIENTS, IDENTITY, TRUSTED, fleet};
use crate::operator::types::RedisGroup;
use crate::types::conditions::Reason;
use crate::types::objects::TLS_CLIENT_FILE;

/// The keys that the Secret must have.
const KEYS: [&str; 3] = ["tls.crt", "tls.key", "ca.crt"];
/// Former CA certificates are forgotten if the annotation is longer than this, in bytes.
const LONGEST_AUTHORITY: usize = 32 << 10;

/// What a group's instances use, as PEM.
#[derive(Clone)]
pub(in crate::operator) struct Certificates {
    /// The certificate that each instance must present.
    pub(in crate::operator) certificate: String,
    /// The CA certificates that are trusted. Until each instance presents the new certificate, these include the
    /// former ones.
    pub(in crate::operator) authority: String,
    /// What the operator presents, each a certificate with its private key: the new one, then the previous one until all
    /// instances have loaded the new one.
    pub(in crate::operator) identities: Vec<String>,
}

impl Certificates {
    /// The time until the certificate expires. `None` if it has expired.
    pub(in crate::operator::plan) fn valid_for(&self, now: Timestamp) -> Option<Duration> {
        self.expiry()?.duration_since(now).try_into().ok()
    }

    /// Reports an expired certificate. The probes use no TLS, so the instances stay ready.
    pub(in crate::operator::plan) fn expired(&self, now: Timestamp) -> Option<Problem> {
        let expiry = self.expiry().filter(|expiry| *expiry < now)?;
        let message = format!(
            "The certificate of spec.tls expired at {expiry}, so clients refuse the instances. Renew it in its Secret"
        );
        Some(Problem { reason: Reason::CertificateExpired, message, is_stalled: true })
    }

    fn expiry(&self) -> Option<Timestamp> {
        Timestamp::from_second(tls::expiry(self.certificate.as_bytes())?).ok()
    }
}

/// Whether an instance has certificates, and so the port with TLS.
pub(in crate::operator) fn has_certificates(pod: &Pod) -> bool {
    pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten()).any(|volume| volume.name == "tls")
}

/// Without certificates, an instance can't be reached by TLS. So the port without TLS stays open until all have them.
pub(in crate::operator) fn keep_plain_port(group: &mut RedisGroup, pods: &[Pod]) {
    if let Some(tls) = &mut group.spec.tls {
        tls.plain |= !pods.iter().all(has_certificates);
    }
}

/// Running instances require client certificates only when the vedettes present one. After that, they go on
/// requiring them.
pub(in crate::operator) fn postpone_requirement(group: &mut RedisGroup, seen: &Observed) {
    let is_required =
        seen.record(group).and_then(|record| render::recorded(record, AUTH_CLIENTS)) == Some("yes");
    let annotations = seen.service.as_ref().and_then(|service| service.metadata.annotations.as_ref());
    let is_prepared = annotations.is_some_and(|all| all.contains_key(TLS_CLIENT_FILE))
        && member_without_certificate(group, seen).is_none();
    if let Some(tls) = &mut group.spec.tls {
        tls.is_requirement_postponed = !(is_required || is_prepared || seen.pods.is_empty());
    }
}

/// Reports a member of the fleet that can't present the certificate that the group requires.
pub(in crate::operator) fn member_without_certificate(
    group: &RedisGroup,
    seen: &Observed,
) -> Option<Problem> {
    if !group.spec.requires_client_certificates() {
        return None;
    }
    let dir = fleet::client_dir(group);
    let has_mount = |member: &Pod| {
        let containers = member.spec.iter().flat_map(|spec| &spec.containers);
        containers
            .flat_map(|container| container.volume_mounts.iter().flatten())
            .any(|mount| mount.mount_path == dir)
    };
    let member = pods::name(seen.members.iter().find(|member| !has_mount(member))?);
    let message = format!(
        "Pod '{member}' of the fleet has no client certificate yet. The operator restarts the members of its own fleet. \
         If you created the fleet, mount the key '{IDENTITY}' of the Secret '{}-users' in '{dir}'",
        group.name()
    );
    Some(Problem { reason: Reason::WaitingForFleet, message, is_stalled: false })
}

/// The certificates in the group's Secret. `None` without TLS.
pub(in crate::operator) fn certificates(
    group: &RedisGroup,
    seen: &Observed,
) -> Result<Option<Certificates>, Problem> {
    let Some(name) = group.tls_secret() else { return Ok(None) };
    let secret = seen.secret(group, &name);
    let text = |key| secret.and_then(|secret| render::text(secret, key));
    if secret.is_none() && group.spec.tls.as_ref().is_some_and(|tls| tls.issuer.is_some()) {
        let message = format!(
            "cert-manager has not issued the certificate '{name}' yet. If this takes long, see 'kubectl describe \
             certificate {name}'"
        );
        return Err(Problem { reason: Reason::WaitingForCertificate, message, is_stalled: false });
    }
    if let Some(missing) = KEYS.into_iter().find(|key| text(key).is_none()) {
        let message = format!(
            "The Secret '{name}' of spec.tls doesn't exist or has no '{missing}'. It needs the keys {}, as cert-manager \
             writes them",
            KEYS.join(", "),
        );
        return Err(Problem { reason: Reason::CertificateMissing, message, is_stalled: true });
    }
    let [certificate, key, authority] = KEYS.map(|key| text(key).unwrap_or_default());
    let mut identities = vec![format!("{certificate}\n{key}")];
    let former = secrets::users_secret(group, seen).and_then(|users| render::text(users, IDENTITY));
    identities
        .extend(former.filter(|former| !seen.servers.have_new_certificates() && *former != identities[0]));
    Ok(Some(Certificates { certificate, authority: trusted(group, seen, &authority), identities }))
}

/// The CA certificates that the fleet and the operator trust.
fn trusted(group: &RedisGroup, seen: &Observed, wanted: &str) -> String {
    match seen
        .recorded(group, TRUSTED)
        .filter(|known| !seen.servers.have_new_certificates() && known.len() < LONGEST_AUTHORITY)
    {
        Some(known) if known.contains(wanted) => known.to_owned(),
        Some(known) => format!("{wanted}\n{known}"),
        None => wanted.to_owned(),
    }
}
