//! Decides what to write next: a pure function from the objects that exist and the RedisGroup.
//!
//! A plan never depends on what an earlier one did. So the operator can exit after any write, and the next operator
//! continues.

mod adoption;
mod certificates;
mod instances;
mod live;
mod ownership;
mod passwords;
mod pods;
mod recovery;
mod status;
#[cfg(test)]
mod tests;
mod volumes;

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use self::adoption::Takeover;
pub(super) use self::adoption::adopted;
pub(super) use self::certificates::{Certificates, has_certificates, keep_plain_port, postpone_requirement};
use self::instances::{Next, Waiting};
pub(super) use self::live::{Applied, Foreign, Live, live};
pub(super) use self::pods::{is_foreign, is_leaving, is_ready, may_run};
use super::render::{self, APPLIED, Inputs, MANAGED_BY, Password, Passwords, Wanted, fleet};
use super::types::{GroupStatus, Quantity, RedisGroup};
use crate::kubernetes::ObjectId;
use crate::types::objects::POD_KEY;

/// Poll interval while an instance isn't in sync or has an old certificate.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// What the operator is configured with.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    /// The image that contains vedette.
    pub(super) vedette_image: String,
    /// The server's image for groups that name none.
    pub(super) server_image: String,
    /// The namespace of the operator.
    pub(super) namespace: String,
}

/// What exists, read after the last write.
#[derive(Clone, Debug, Default)]
pub(super) struct Observed {
    /// All RedisGroups of the namespace, sorted by uid.
    pub(super) groups: Vec<RedisGroup>,
    /// The objects that [`ids`] names, if they exist.
    pub(super) objects: BTreeMap<ObjectId, Value>,
    /// The Pods with the group's label.
    pub(super) pods: Vec<Value>,
    /// The claims of their volumes.
    pub(super) claims: Vec<Value>,
    /// The Pods of the namespace's fleet.
    pub(super) members: Vec<Value>,
    /// What the instances replied to their passwords and settings.
    pub(super) applied: Applied,
    /// The present time.
    pub(super) now: Timestamp,
    /// Passwords for the users that have none yet.
    pub(super) new_passwords: NewPasswords,
}

/// Independent random texts.
#[derive(Clone, Debug, Default)]
pub(super) struct NewPasswords {
    pub(super) default_user: String,
    pub(super) fleet: String,
    pub(super) operator: String,
    /// The passwords of additional users are derived from it. It is stored nowhere, so that no password
    /// reveals another one.
    pub(super) seed: String,
}

/// One write.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Step {
    /// Create this object. It must not exist.
    Create(Value),
    /// Apply this object.
    Apply(Value),
    /// Write this password to a Secret.
    SetPassword(ObjectId, String),
    /// Annotate this Pod as leaving, so that the fleet switches over to another one.
    Leave(ObjectId),
    /// Evict the Pod with this id and uid.
    Evict(ObjectId, String),
    /// Delete the Pod with this id and uid, without waiting for its node.
    Abandon(ObjectId, String),
    /// Delete the PersistentVolumeClaim with this id and uid.
    DeleteClaim(ObjectId, String),
    /// Request this size for a volume.
    Grow(ObjectId, Quantity),
    /// Delete the StatefulSet with this id and uid, but not its Pods. The next plan creates it again.
    Replace(ObjectId, String),
}

/// The next writes, in this order, and the status.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    pub(super) status: GroupStatus,
    /// When the group must be reconciled again, even if nothing changes.
    pub(super) again: Option<Duration>,
}

impl Plan {
    /// Nothing is written except the status.
    const fn blocked(status: GroupStatus) -> Self {
        Self { steps: Vec::new(), status, again: None }
    }
}

/// Why a group isn't ready.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Problem {
    /// One word.
    reason: &'static str,
    /// A sentence that says what to do, if something must be done.
    message: String,
    /// Whether the user must act. The condition is then `Stalled` instead of `Reconciling`.
    is_stalled: bool,
}

/// The objects that a plan depends on.
pub(super) fn ids(group: &RedisGroup) -> Vec<ObjectId> {
    let inputs = Inputs {
        vedette_image: "",
        server_image: "",
        operator_namespace: "",
        passwords: &Passwords {
            users: vec![Password::default(); group.spec.users.len()],
            ..Passwords::default()
        },
        needs_restart: &BTreeMap::new(),
        record: None,
        volume_size: None,
        authority: None,
        identity: None,
        replicas: 0,
    };
    let fleet = fleet::objects(group.namespace(), &[], "", "");
    let own = render::objects(group, &inputs);
    let named = group.named_secrets().into_iter().map(|name| id(group, "v1", "Secret", &name));
    let created = fleet.iter().chain(&own).map(|wanted| ObjectId::of(&wanted.object));
    created.chain(named).chain([adoption::lease(group)]).collect()
}

/// Decides the next writes for a group.
pub(super) fn plan(group: &RedisGroup, seen: &Observed, settings: &Settings) -> Plan {
    let existing =
        |api_version: &str, kind: &str, name: &str| seen.objects.get(&id(group, api_version, kind, name));
    let set = existing("apps/v1", "StatefulSet", group.set_name());
    let takeover = adoption::takeover(group, set, seen);
    let set = set.filter(|set| group.spec.source.is_none() || is_owned(group, set));
    let primary = existing("v1", "Service", group.name())
        .and_then(|service| service["spec"]["selector"].get(POD_KEY))
        .and_then(Value::as_str);
    let instances = pods::instances(group, set, seen, primary);
    let mut next = instances.next();
    let report = |next, problem| status::status(group, &instances, seen, primary, next, problem);
    if group.spec.paused {
        let problem = Problem {
            reason: "Paused",
            message: "The operator changes nothing until spec.paused is false".to_owned(),
            is_stalled: false,
        };
        return Plan::blocked(report(next, Some(problem)));
    }

    let certificates = match certificates::certificates(group, seen) {
        Ok(certificates) => certificates,
        Err(problem) => {
            return certificate_first(group, seen, |problem| report(next, Some(problem)), problem);
        }
    };

    // A fleet that the operator didn't create is used, but not changed.
    let has_own_fleet = existing("apps/v1", "StatefulSet", fleet::NAME).is_none_or(is_managed);
    let fleet_password = passwords::fleet_password(group, seen);
    if fleet_password.is_none() && (!has_own_fleet || existing("v1", "Secret", fleet::SECRET).is_some()) {
        return Plan::blocked(report(next, Some(without_fleet_password())));
    }
    let fleet_password = fleet_password.as_ref().unwrap_or(&seen.new_passwords.fleet);
    let mut wanted = if has_own_fleet {
        fleet::objects(group.namespace(), &seen.groups, &settings.vedette_image, fleet_password)
    } else {
        Vec::new()
    };

    let passwords = passwords::passwords(group, seen, fleet_password);
    let again = due_in(seen, next, &passwords, certificates.as_ref());
    let replicas = match next {
        Next::Scale(replicas) => replicas,
        Next::Rest | Next::Wait(_) | Next::Evict(_) => instances.replicas,
    };
    let adopted_size = group.adopted.as_ref().and_then(|adopted| Some(&adopted.claim.as_ref()?.1));
    let inputs = Inputs {
        vedette_image: &settings.vedette_image,
        server_image: &settings.server_image,
        operator_namespace: &settings.namespace,
        passwords: &passwords,
        needs_restart: &seen.applied.needs_restart,
        record: existing("v1", "ConfigMap", group.name()),
        volume_size: set.and_then(volumes::size).or(adopted_size),
        authority: certificates.as_ref().map(|certificates| certificates.authority.as_str()),
        identity: certificates
            .as_ref()
            .and_then(|certificates| certificates.identities.last())
            .map(String::as_str),
        replicas,
    };
    let mut own = render::objects(group, &inputs);
    if takeover != Takeover::Done {
        // These would concern Pods that still are the user's.
        let kinds = ["StatefulSet", "PodDisruptionBudget", "NetworkPolicy"];
        own.retain(|wanted| !kinds.iter().any(|kind| wanted.object["kind"] == *kind));
    }
    let known = |wanted: &Wanted| seen.objects.get(&ObjectId::of(&wanted.object));
    let taken = wanted.iter().find(|wanted| known(wanted).is_some_and(|known| !is_managed(known)));
    let own_taken = || own.iter().find(|wanted| known(wanted).is_some_and(|known| !is_owned(group, known)));
    if let Some(taken) = taken.or_else(own_taken) {
        return Plan::blocked(report(next, Some(name_taken(&ObjectId::of(&taken.object)))));
    }
    let recovery = || recovery::steps(group, seen, primary, has_own_fleet);
    let missing = passwords::missing(group, seen);
    let has_invalid_user =
        missing.is_some() || seen.applied.refused.keys().any(|name| name.starts_with("user "));
    if let Some(problem) = refused_setting(group, seen).or(missing) {
        // No instance may start with the invalid value. The other objects must follow the running instances.
        let is_held_back = |wanted: &Wanted| match wanted.object["kind"].as_str() {
            Some("ConfigMap" | "StatefulSet") => true,
            Some("Secret") => has_invalid_user,
            Some(_) | None => false,
        };
        own.retain(|wanted| known(wanted).is_some() && !is_held_back(wanted));
        let mut steps: Vec<Step> = own.into_iter().flat_map(|wanted| writes(wanted, seen)).collect();
        steps.extend(passwords::copies(group, seen));
        if takeover == Takeover::Done {
            steps.extend(recovery());
        }
        return Plan { steps, status: report(next, Some(problem)), again };
    }
    wanted.extend(own);

    let is_new = existing("v1", "Service", group.name()).is_none()
        && group.spec.source.is_none()
        && !seen.objects.contains_key(&adoption::lease(group));
    let first = is_new.then(|| Step::Create(render::first_lease(group)));
    let mut steps: Vec<Step> =
        first.into_iter().chain(wanted.into_iter().flat_map(|wanted| writes(wanted, seen))).collect();
    steps.extend(passwords::copies(group, seen));
    match takeover {
        Takeover::Done => {}
        Takeover::Wait(problem) => {
            return Plan { steps, status: report(next, Some(problem)), again };
        }
        Takeover::Replace(step) => {
            steps.extend(Some(step).filter(|_| steps.is_empty()));
            return Plan { steps, status: report(Next::Wait(Waiting::Controller), None), again };
        }
    }
    if steps.is_empty() {
        steps = recovery();
    }
    if steps.is_empty()
        && let Next::Evict(ordinal) = next
    {
        steps.extend(pods::replacement(group, &seen.pods, ordinal, instances.primary));
    }
    if steps.is_empty() && next == Next::Rest {
        steps = volumes::growth(group, set, &seen.claims);
    }
    if !steps.is_empty() && next == Next::Rest {
        next = Next::Wait(Waiting::Controller);
    }
    let expired = certificates.and_then(|certificates| certificates.expired(seen.now));
    let problem = expired
        .or_else(|| certificates::member_without_certificate(group, seen))
        .or_else(|| unreachable(group, seen));
    Plan { steps, status: report(next, problem), again }
}

/// The time until something changes that no watch reports.
fn due_in(
    seen: &Observed,
    next: Next,
    passwords: &Passwords,
    certificates: Option<&Certificates>,
) -> Option<Duration> {
    let awaits_certificate = certificates.is_some() && !seen.applied.has_new_certificates;
    let awaits_link = matches!(next, Next::Wait(Waiting::Link(_)));
    let poll = (awaits_certificate || awaits_link).then_some(POLL_INTERVAL);
    let expiry = certificates.and_then(|certificates| certificates.valid_for(seen.now));
    [poll, expiry, passwords::next_expiry(passwords, seen.now), recovery::due_in(seen)]
        .into_iter()
        .flatten()
        .min()
}

/// Without the certificate, nothing is created but the request for it.
fn certificate_first(
    group: &RedisGroup,
    seen: &Observed,
    report: impl FnOnce(Problem) -> GroupStatus,
    problem: Problem,
) -> Plan {
    let Some(wanted) = render::certificate(group) else { return Plan::blocked(report(problem)) };
    let id = ObjectId::of(&wanted.object);
    if seen.objects.get(&id).is_some_and(|known| !is_owned(group, known)) {
        return Plan::blocked(report(name_taken(&id)));
    }
    Plan { steps: writes(wanted, seen), status: report(problem), again: None }
}

/// The writes that bring one object up to date.
fn writes(wanted: Wanted, seen: &Observed) -> Vec<Step> {
    let id = ObjectId::of(&wanted.object);
    let applied = |object: &Value| object["metadata"]["annotations"].get(APPLIED).cloned();
    let is_up_to_date = |known| {
        applied(known) == applied(&wanted.object) && ownership::owns_all_fields(known, &wanted.object)
    };
    match seen.objects.get(&id) {
        Some(known) if is_up_to_date(known) => Vec::new(),
        // The object is being deleted. A later plan creates it again.
        Some(known) if known["metadata"].get("deletionTimestamp").is_some() => Vec::new(),
        Some(_) => vec![Step::Apply(wanted.object)],
        None => wanted.first.map(Step::Create).into_iter().chain([Step::Apply(wanted.object)]).collect(),
    }
}

fn id(group: &RedisGroup, api_version: &str, kind: &str, name: &str) -> ObjectId {
    ObjectId {
        api_version: api_version.to_owned(),
        kind: kind.to_owned(),
        namespace: group.namespace().to_owned(),
        name: name.to_owned(),
    }
}

fn is_managed(object: &Value) -> bool {
    object["metadata"]["labels"].get(MANAGED_BY.0).is_some_and(|value| value == MANAGED_BY.1)
}

/// The status after the API server refused a step. `why` names the object and the field.
pub(super) fn refused(
    group: &RedisGroup,
    seen: &Observed,
    status: GroupStatus,
    step: &Step,
    why: &str,
) -> GroupStatus {
    let (reason, message) = if is_certificate(step) {
        let advice = "Install cert-manager, or name a Secret by spec.tls.secretName";
        ("CertificateRefused", format!("No certificate can be requested from cert-manager: {why}. {advice}"))
    } else {
        ("WriteRefused", format!("The API server refuses a write of the operator: {why}"))
    };
    status::with_problem(group, seen, status, Problem { reason, message, is_stalled: true })
}

/// Whether a step requests a certificate, whose kind may be unknown to the API server.
pub(super) fn is_certificate(step: &Step) -> bool {
    matches!(step, Step::Apply(object) if object["kind"] == "Certificate")
}

/// Whether an object belongs to the group.
fn is_owned(group: &RedisGroup, object: &Value) -> bool {
    let owners = object["metadata"]["ownerReferences"].as_array();
    owners.into_iter().flatten().any(|owner| owner["uid"] == group.uid())
}

fn refused_setting(group: &RedisGroup, seen: &Observed) -> Option<Problem> {
    let (name, why) = seen.applied.refused.first_key_value()?;
    let value = group.spec.config.get(name).map(|value| format!(" {value}")).unwrap_or_default();
    let message =
        format!("The server refuses '{name}{value}': {why}. Correct spec.config, spec.users or the Secret");
    Some(Problem { reason: "SettingRefused", message, is_stalled: true })
}

fn unreachable(group: &RedisGroup, seen: &Observed) -> Option<Problem> {
    let (pod, why) = seen.applied.unreachable.first_key_value()?;
    let message = format!(
        "The operator can't log in to Pod '{pod}': {why}. NetworkPolicies must admit the operator. If the Secret \
         '{}-users' was deleted while the password changed, delete the Pods one by one",
        group.name()
    );
    Some(Problem { reason: "InstanceUnreachable", message, is_stalled: false })
}

fn name_taken(id: &ObjectId) -> Problem {
    let message = format!(
        "The {} '{}' exists and doesn't belong to this RedisGroup. Delete it, or use another name for the RedisGroup",
        id.kind, id.name
    );
    Problem { reason: "NameTaken", message, is_stalled: true }
}

fn without_fleet_password() -> Problem {
    let message = format!(
        "The fleet of this namespace has no password for the instances. Set the key '{}' of the Secret '{}', and add \
         the line 'vedette auth-pass-file * /etc/vedette-auth/{0}' to the fleet's sentinel.conf",
        fleet::PASSWORD,
        fleet::SECRET
    );
    Problem { reason: "FleetWithoutPassword", message, is_stalled: true }
}
