//! The objects of `spec.forwarder`.
//!
//! Nothing here decides whether the group is ready, or holds back an update of its instances.

use serde_json::Value;

use super::instances::strict;
use super::step::Step;
use super::{objects, rivals};
use crate::kubernetes::ObjectId;
use crate::operator::plan::observed::model::Observed;
use crate::operator::plan::observed::{forwarders, owners, secrets, source};
use crate::operator::render::forwarder::{self as rendered, Forwarders};
use crate::operator::render::{self, OPERATOR, TEMPLATE, TRUSTED, Wanted};
use crate::operator::settings::Settings;
use crate::operator::types::{Forwarder, RedisGroup};

/// Why the Deployment is neither created nor changed now.
pub(in crate::operator) fn delay(
    group: &RedisGroup,
    spec: &Forwarder,
    seen: &Observed,
) -> Option<&'static str> {
    let lacks_strict_mode = strict::record(seen).is_none() && forwarders::deployed_number(seen).is_none();
    if group.spec.paused {
        Some("No forwarder is changed until spec.paused is false")
    } else if source::lacks_data(group, seen) || !group.may_change() {
        Some("The forwarders start when the group has the data or the instances of its source")
    } else if seen.postponed.tls.is_some()
        || group.spec.tls.is_some() && seen.recorded(group, TRUSTED).is_none()
    {
        Some("No forwarder is started or changed until the Secret of spec.tls can be used")
    } else {
        // A forwarder with --confirm would exit.
        (spec.confirm && lacks_strict_mode)
            .then_some("No write is confirmed yet. That begins when strict mode is in force: see the condition Protected")
    }
}

/// The forwarders stay for the last requests.
pub(in crate::operator) fn is_stopped(group: &RedisGroup, seen: &Observed) -> bool {
    group.spec.replicas == 0 && seen.pods.is_empty()
}

/// The objects that can be written now. `None` before the group has its passwords.
fn wanted(group: &RedisGroup, seen: &Observed, settings: &Settings) -> Option<Vec<Wanted>> {
    let spec = group.spec.forwarder.as_ref().filter(|_| forwarders::taken(group, seen).is_none())?;
    let operator = render::text(secrets::users_secret(group, seen)?, OPERATOR)?;
    let instance: Value = serde_json::from_str(seen.recorded(group, TEMPLATE)?).ok()?;
    let mut all = vec![rendered::secret(group, &operator, seen.recorded(group, TRUSTED))];
    if spec.replicas > 0 && delay(group, spec, seen).is_none() {
        let confirms = spec.confirm.then(|| strict::for_forwarders(group, seen));
        let runs = !is_stopped(group, seen);
        let own = Forwarders { spec, instance: &instance, operator: &operator, confirms, runs };
        all.extend(rendered::objects(group, &own, settings));
    }
    Some(all)
}

/// The next writes.
pub(in crate::operator) fn steps(group: &RedisGroup, seen: &Observed, settings: &Settings) -> Vec<Step> {
    let found = &seen.forwarders;
    if group.spec.paused || rivals::problem(seen).is_some() || found.error.is_some() {
        return Vec::new();
    }
    let stays = |id: &ObjectId| {
        group.spec.forwarder.as_ref().is_some_and(|spec| spec.replicas > 0 || id.kind == "Secret")
    };
    let delete = |id: ObjectId| {
        let metadata = &found.objects.get(&id).filter(|known| owners::belongs_to(group, known))?["metadata"];
        let uid = metadata["uid"].as_str().filter(|_| metadata.get("deletionTimestamp").is_none())?;
        Some(Step::Delete(id, uid.to_owned()))
    };
    let write = |wanted: Wanted| {
        let known = found.objects.get(&ObjectId::of(&wanted.object));
        objects::writes_over(wanted, known)
    };
    let deletions = forwarders::ids(group).into_iter().filter(|id| !stays(id)).filter_map(delete);
    wanted(group, seen, settings).into_iter().flatten().flat_map(write).chain(deletions).collect()
}
