//! The conditions for edits that are not carried out yet.
//!
//! The rules of the definition read `VolumesGrown` and `TlsApplied`: while one is false, the API server lets the user take that edit back.

use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::{times, volumes};
use crate::operator::plan::rules::access::certificates::has_certificates;
use crate::operator::plan::rules::finding::Finding;
use crate::operator::plan::rules::instances::growth;
use crate::operator::types::{Condition, RedisGroup};
use crate::operator::{hazards, render};
use crate::types::conditions::{Reason, Status};

/// Most hazards in one message.
const MOST_HAZARDS: usize = 4;

/// The condition `VolumesGrown`. `None` if all volumes have their size.
pub(super) fn volumes(group: &RedisGroup, seen: &Observed) -> Option<Finding> {
    let claim = growth::small_volume(group, seen)?;
    let (name, size) = (volumes::name(claim), volumes::capacity(claim)?.0);
    let conditions = claim.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let reported = conditions.filter(|one| one.status == "True").map(|one| match &one.message {
        Some(why) => format!(" Its claim reports {}: {}.", one.type_, why.trim_end_matches('.')),
        None => format!(" Its claim reports {}.", one.type_),
    });
    let reported: String = reported.collect();
    let message = format!(
        "The volume '{name}' has {size}, less than spec.storage.size.{reported} If this lasts, see 'kubectl describe pvc {name}', \
         or set the size back"
    );
    Some((Status::False, Reason::VolumeTooSmall, message))
}

/// The condition `SpecSafe`. `None` if the spec has no hazard.
pub(super) fn hazards(group: &RedisGroup, seen: &Observed) -> Option<Condition> {
    let all = &seen.postponed.hazards;
    let reason = all.first()?.reason.to_owned();
    let mut sentences = Vec::from_iter(all.iter().take(MOST_HAZARDS).map(hazards::Hazard::text));
    if all.len() > MOST_HAZARDS {
        sentences.push(format!("'kubectl vedette doctor' lists {} more", all.len() - MOST_HAZARDS));
    }
    let kept = &seen.postponed;
    sentences.extend(kept.maxmemory.map(|bytes| format!("For now, maxmemory is {} MiB", bytes >> 20)));
    sentences.extend(kept.directives.iter().map(|name| format!("The change of {name} is pending")));
    sentences.extend(kept.instances.map(|count| format!("Scaling below {count} instances is pending")));
    let known = group.status.condition(hazards::CONDITION).map(|known| known.last_transition_time.clone());
    Some(Condition {
        kind: hazards::CONDITION.to_owned(),
        status: Status::False.as_str().to_owned(),
        reason,
        message: sentences.join(". "),
        last_transition_time: known.unwrap_or_else(|| times::written(seen.now)),
        observed_generation: group.metadata.generation.unwrap_or_default(),
    })
}

/// The condition `TlsApplied`. While it is false, all instances still have the port without TLS.
pub(super) fn tls(group: &RedisGroup, seen: &Observed) -> Option<Finding> {
    let postponed = seen.postponed.tls.as_ref().map(|(tls, _)| tls);
    group.spec.tls.as_ref().or(postponed).filter(|_| !group.is_cluster())?;
    let is_pending = if seen.pods.is_empty() {
        seen.record(group).is_none_or(|record| render::recorded(record, "tls-port").is_none())
    } else {
        !seen.pods.iter().all(has_certificates)
    };
    let message = "Not all instances have the certificate yet. Until they do, spec.tls can be removed";
    is_pending.then(|| (Status::False, Reason::TlsPending, message.to_owned()))
}
