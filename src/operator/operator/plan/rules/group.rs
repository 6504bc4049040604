//! What a group has once: its certificate, its passwords, and the objects around its instances.

use std::time::Duration;

use super::problem::Problem;
use super::step::Step;
use super::{live, objects, precautions};
use crate::kubernetes::ObjectId;
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::set::{self, Set};
use crate::operator::plan::observed::{data, forwarders, owners, secrets, source, start, volumes};
use crate::operator::plan::rules::access::certificates::{self, Certificates};
use crate::operator::plan::rules::access::{fleet_login, outside, passwords};
use crate::operator::plan::rules::instances::rollout::{self, POLL_INTERVAL};
use crate::operator::plan::rules::instances::{
    causes, drains, formats, growth, maxmemory, recovery, safety, strict,
};
use crate::operator::plan::rules::shards::turns;
use crate::operator::plan::rules::source::adoption::{self, Takeover};
use crate::operator::plan::rules::source::{moving, restore};
use crate::operator::render::outside::WITH_SERVICE;
use crate::operator::render::{self, FleetLogin, Inputs, Passwords, Wanted};
use crate::operator::settings::Settings;
use crate::operator::types::RedisGroup;
use crate::types::conditions::Reason;

/// The writes for the objects of a group.
#[derive(Default)]
pub(in crate::operator) struct Outcome {
    pub(in crate::operator::plan) steps: Vec<Step>,
    pub(in crate::operator::plan) problem: Option<Problem>,
    /// Whether the instances may be changed once these steps are done.
    pub(in crate::operator::plan) frees_instances: bool,
    pub(in crate::operator::plan) again: Option<Duration>,
}

impl From<Problem> for Outcome {
    fn from(problem: Problem) -> Self {
        Self { problem: Some(problem), ..Self::default() }
    }
}

/// Decides the writes for the objects of a group. Each of its StatefulSets comes with the number of instances that it is
/// to have. The error is a problem during which nothing is written.
pub(in crate::operator) fn plan(
    group: &RedisGroup,
    seen: &Observed,
    settings: &Settings,
    login: &FleetLogin,
    sets: &[(&Set<'_>, i32)],
) -> Result<Outcome, Problem> {
    let of_sets = |find: fn(&RedisGroup, &Observed) -> Option<Problem>| {
        sets.iter().find_map(|(set, _)| find(&set.group, &set.seen))
    };
    adoption::check_source(group, seen)?;
    restore::check(group, seen)?;
    moving::check(group, seen)?;
    let origin = restore::origin(group, seen)?;
    let certificates = match certificates::certificates(group, seen) {
        Ok(certificates) => certificates,
        // Without the certificate, nothing is created but the request for it.
        Err(problem) => {
            let steps = writes(group, seen, render::certificate(group, settings).into_iter().collect())?;
            return Ok(Outcome { steps, ..problem.into() });
        }
    };
    let passwords = passwords::passwords(group, seen, login);
    let again = due_in(seen, &passwords, certificates.as_ref());
    let again = again.into_iter().chain(fleet_login::due_in(group, seen, login)).min();
    let claim_user = origin.as_ref().and_then(|origin| restore::claim_user(origin, group, seen));
    let mut inputs =
        Inputs { passwords, origin, claim_user, ..inputs(group, seen, settings, certificates.as_ref()) };
    let enlarged = sets.iter().filter_map(|(set, _)| maxmemory::for_file(set)).max();
    inputs.held.extend(enlarged.map(|bytes| (render::MAXMEMORY, Some(bytes.to_string()))));
    inputs.held.extend(sets.iter().flat_map(|(set, _)| safety::held(&set.group, &set.seen)));
    inputs.forbids_evictions = sets.iter().any(|(set, _)| strict::forbids_evictions(set));
    let takeover = adoption::takeover(group, seen);
    let replaced = passwords::replaced(group, seen);
    let mut wanted = all_objects(group, seen, &inputs, sets);
    wanted.retain(|wanted| {
        // These would concern Pods that still are the user's.
        let is_early = takeover != Takeover::Done
            && is_of_kind(wanted, &["StatefulSet", "PodDisruptionBudget", "NetworkPolicy"]);
        !is_early && !awaits_tls(group, seen, wanted) && !replaced.contains(&ObjectId::of(&wanted.object))
    });

    let missing = passwords::missing(group, seen);
    let has_invalid_user = missing.is_some() || live::has_invalid_user(seen);
    // A new Pod couldn't start with the Secret.
    let without_certificate = certificates::postponed(seen).filter(|_| group.spec.tls.is_some());
    if let Some(problem) = without_certificate
        .or_else(|| live::refused(group, seen))
        .or(missing)
        .or_else(|| of_sets(safety::too_little_memory))
        .or_else(|| of_sets(safety::too_few_databases))
    {
        // No instance may start with the refused value. The other objects must follow the running instances.
        let held_back: &[&str] = if has_invalid_user {
            &["ConfigMap", "StatefulSet", "Secret"]
        } else {
            &["ConfigMap", "StatefulSet"]
        };
        // The hash of a new user's password must not be stored without that password.
        let has_users = secrets::users_secret(group, seen).is_some() || seen.sets().next().is_some();
        let is_due = |wanted: &Wanted| {
            objects::known(wanted, seen).is_some() || has_users && is_of_kind(wanted, &["Secret"])
        };
        wanted.retain(|wanted| is_due(wanted) && !is_of_kind(wanted, held_back));
        let mut steps = writes(group, seen, wanted)?;
        if takeover == Takeover::Done {
            steps.extend(sets.iter().flat_map(|(set, _)| recovery::of_instances(&set.group, &set.seen)));
        }
        return Ok(Outcome { steps, again, ..problem.into() });
    }

    let is_new = !group.is_cluster()
        && seen.service.is_none()
        && group.source_set().is_none()
        && !inputs.is_moving
        && seen.lease.is_none();
    let mut steps = Vec::from_iter(is_new.then(|| Step::Create(render::first_lease(group))));
    steps.extend(writes(group, seen, wanted)?);
    steps.extend(outside::removals(group, seen).into_iter().chain(turns::removals(group, seen)));
    let problem = match takeover {
        Takeover::Done => {
            let expired = certificates.and_then(|certificates| certificates.expired(seen.now));
            let problem = certificates::postponed(seen)
                .or(expired)
                .or_else(|| certificates::member_without_certificate(group, seen))
                .or_else(|| safety::full_volume(seen))
                .or_else(|| strict::conflict(group))
                .or_else(|| of_sets(formats::problem))
                .or_else(|| live::unreachable(group, seen))
                .or_else(|| restore::mixed_parts(group, seen))
                .or_else(|| of_sets(restore::problem));
            let again =
                again.into_iter().chain(moving::is_changing(group, seen).then_some(POLL_INTERVAL)).min();
            return Ok(Outcome { steps, problem, frees_instances: true, again });
        }
        Takeover::Wait(problem) => causes::refused_pod(seen).unwrap_or(problem),
        Takeover::Replace(step) => {
            steps.extend(Some(step).filter(|_| steps.is_empty()));
            Problem::passing(
                Reason::Applying,
                format!("The StatefulSet '{}' is replaced, without its Pods", group.set_name()),
            )
        }
    };
    let again = again.into_iter().chain(group.may_change().then_some(POLL_INTERVAL)).min();
    Ok(Outcome { steps, again, ..problem.into() })
}

/// Whether an object would open a group to the outside before it has the TLS of its spec.
fn awaits_tls(group: &RedisGroup, seen: &Observed, wanted: &Wanted) -> bool {
    let is_open = |object: &serde_json::Value| match object["kind"].as_str() {
        Some("NetworkPolicy") => object["spec"]["ingress"][0]["from"].is_null(),
        _ => ["NodePort", "LoadBalancer"].iter().any(|kind| object["spec"]["type"] == *kind),
    };
    let was_open =
        |known: &serde_json::Value| is_open(known) && known["spec"]["type"] == wanted.object["spec"]["type"];
    seen.postponed.tls.is_some()
        && group.spec.tls.is_none()
        && is_open(&wanted.object)
        && !objects::known(wanted, seen).is_some_and(was_open)
}

/// The request to cert-manager for a postponed `spec.tls`. It is the last write, so that its refusal stops no other.
pub(in crate::operator) fn certificate_request(
    group: &RedisGroup,
    seen: &Observed,
    settings: &Settings,
) -> Vec<Step> {
    let Some((tls, _)) = seen.postponed.tls.as_ref().filter(|_| !group.spec.paused) else {
        return Vec::new();
    };
    let mut group = group.clone();
    group.spec.tls = Some(tls.clone());
    let is_free =
        |wanted: &Wanted| objects::known(wanted, seen).is_none_or(|known| owners::belongs_to(&group, known));
    render::certificate(&group, settings)
        .filter(is_free)
        .map(|wanted| objects::writes(wanted, seen))
        .unwrap_or_default()
}

/// All objects of a group, in the order in which they are written.
fn all_objects(
    group: &RedisGroup,
    seen: &Observed,
    inputs: &Inputs<'_>,
    sets: &[(&Set<'_>, i32)],
) -> Vec<Wanted> {
    let replicas = sets.iter().map(|(_, replicas)| *replicas).max().unwrap_or_default();
    let mut all = render::objects(group, &Inputs { replicas, ..inputs.clone() });
    all.extend(outside::services(group, seen));
    for (set, replicas) in sets {
        let adopted_size = || Some(group.adopted.as_ref()?.claim.as_ref()?.1.clone());
        let reached_size = || growth::reached_size(group, seen).map(|size| size.0.into());
        let size = set::own(&set.group, &set.seen).and_then(volumes::size).map(|size| size.0.into());
        let inputs = Inputs {
            budget: drains::budget(set, &rollout::instances(set)),
            replicas: *replicas,
            volume_size: size.or_else(adopted_size).or_else(reached_size),
            ..inputs.clone()
        };
        all.extend(render::set_objects(&set.group, &inputs));
    }
    all
}

fn is_of_kind(wanted: &Wanted, kinds: &[&str]) -> bool {
    kinds.iter().any(|kind| wanted.object["kind"] == *kind)
}

/// The writes for these objects, for the copies of passwords and for the Lease.
fn writes(group: &RedisGroup, seen: &Observed, wanted: Vec<Wanted>) -> Result<Vec<Step>, Problem> {
    objects::name_taken(&wanted, seen, |known| owners::belongs_to(group, known))?;
    let steps = wanted.into_iter().flat_map(|wanted| objects::writes(wanted, seen));
    Ok(steps.chain(passwords::copies(group, seen)).chain(objects::keep_lease(group, seen)).collect())
}

/// What rendering needs of the existing objects and the running servers.
fn inputs<'s>(
    group: &RedisGroup,
    seen: &'s Observed,
    settings: &Settings,
    certificates: Option<&'s Certificates>,
) -> Inputs<'s> {
    let is_moving = moving::pending(group, seen).is_some();
    let mut held = strict::directives(group, seen);
    if is_moving {
        held.extend([(moving::PRIORITY, Some("0".to_owned())), ("slave-priority", None)]);
        // Only the received bytes show that a server can't load the source's data. Without a file, it stops at the first.
        let name = render::DISKLESS_LOAD;
        held.extend((!group.spec.config.contains_key(name)).then_some((name, None)));
    }
    Inputs {
        records: turns::to_record(group, seen)
            .into_iter()
            .chain(outside::to_record(group, seen).map(|pods| (WITH_SERVICE, pods)))
            .chain(
                start::current(group, seen).map(|start| (start::START, serde_json::json!(start).to_string())),
            )
            .chain(seen.postponed.keeps_memory.then(|| (precautions::KEPT_MEMORY, "yes".to_owned())))
            .collect(),
        progress: source::progress(group, seen).map(|progress| serde_json::json!(progress).to_string()),
        is_moving,
        awaits_cutover: is_moving && !moving::cuts_over(group, seen),
        source_authority: moving::authority(group, seen),
        settings: settings.clone(),
        source_image: adoption::source_image(group, seen),
        claims: objects::claims_as_owners(group, seen),
        held,
        awaits_last_primary: data::awaited_primary(group, seen).is_some(),
        strict_replicas: strict::for_fleet(group, seen),
        forwarder_host: forwarders::host(group, seen),
        needs_restart: live::needs_restart(group, seen),
        record: seen.record(group),
        authority: certificates.map(|certificates| certificates.authority.as_str()),
        identity: certificates.and_then(|certificates| certificates.identities.last()).map(String::as_str),
        ..Inputs::default()
    }
}

/// The time until something changes that no watch reports.
pub(super) fn due_in(
    seen: &Observed,
    passwords: &Passwords,
    certificates: Option<&Certificates>,
) -> Option<Duration> {
    let poll = (certificates.is_some() && !seen.servers.have_new_certificates()).then_some(POLL_INTERVAL);
    let expiry = certificates.and_then(|certificates| certificates.valid_for(seen.now));
    [poll, expiry, passwords::next_expiry(passwords, seen.now)].into_iter().flatten().min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_at_rest_is_reconciled_when_its_certificate_expires() {
        let mut params = rcgen::CertificateParams::default();
        params.not_after = rcgen::date_time_ymd(2030, 1, 2);
        let certificate = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem();
        let certificates = Certificates { certificate, authority: String::new(), identities: Vec::new() };
        let at = |time: &str| {
            let mut seen = Observed { now: time.parse().unwrap(), ..Observed::default() };
            seen.servers.are_asked = true;
            let due = due_in(&seen, &Passwords::default(), Some(&certificates));
            (due, certificates.expired(seen.now).map(|problem| problem.reason))
        };
        assert_eq!(at("2030-01-01T23:00:00Z"), (Some(Duration::from_secs(3600)), None));
        assert_eq!(at("2030-01-02T00:00:01Z"), (None, Some(Reason::CertificateExpired)));
    }
}
