//! Which Pods belong to a group. Pods of another application can have the group's labels, so only those of
//! one StatefulSet belong to it. If the primary's Pod was deleted by force, it stays in the group until its
//! process has ended.

use std::collections::BTreeMap;
use std::time::Duration;

use super::report;
use super::state::{GroupPod, LeaseContext, LeaseGroup};
use crate::types::ids::PodUid;
use crate::types::objects::Pod;

/// A process whose Pod was deleted by force counts as ended after this time without a reply. It is pinged
/// every second.
const PROCESS_TIMEOUT: Duration = Duration::from_millis(1500);

/// The Pods that the group's labels select, without those of other controllers. Logs each of the others once,
/// as soon as a committed primary shows for certain which controller is the group's.
pub(crate) fn own_pods<'o>(leased: &mut LeaseGroup, cx: &mut LeaseContext<'o, '_>) -> Vec<&'o Pod> {
    let selected: Vec<&Pod> = cx.objects.pods.values().filter(|pod| leased.scope.matches(pod)).collect();
    let expected = expected_controller(leased, &selected, cx).filter(|_| !leased.scope.given);
    let is_foreign = |pod: &&Pod| {
        !pod.controller.is_empty() && expected.as_ref().is_some_and(|expected| *expected != pod.controller)
    };
    let (foreign, own): (Vec<&Pod>, Vec<&Pod>) = selected.into_iter().partition(is_foreign);
    leased.foreign.retain(|uid| foreign.iter().any(|pod| pod.uid == *uid));
    for pod in foreign.into_iter().filter(|_| leased.machine.committed().is_some()) {
        if leased.foreign.insert(pod.uid.clone()) {
            let text = format!(
                "Pod '{}' has the group's labels, but belongs to {} and not to {}, so it isn't part of the \
                 group. Let the Service select by labels that only the group's Pods have",
                pod.name,
                pod.controller,
                expected.as_deref().unwrap_or_default()
            );
            report::warn(leased, "ForeignPod", &text, cx);
        }
    }
    own
}

/// The controller whose Pods form the group: that of the committed primary's Pod. Before the first commit it
/// is the one with the name of the group's Service, or else the one with the most selected Pods. Their number
/// alone would mislead while the Pods of two applications are being created.
fn expected_controller(leased: &LeaseGroup, selected: &[&Pod], cx: &LeaseContext<'_, '_>) -> Option<String> {
    if let Some(primary) = leased.machine.committed() {
        let pod = &primary.instance.pod;
        let listed = cx.objects.pods.get(pod).map(|pod| pod.controller.clone());
        // The Pod no longer exists. A StatefulSet's Pods have its name and a number.
        let controller = listed.or_else(|| Some(format!("StatefulSet/{}", pod.rsplit_once('-')?.0)));
        return controller.filter(|controller| !controller.is_empty());
    }
    let mut counts: BTreeMap<&String, usize> = BTreeMap::new();
    for pod in selected.iter().filter(|pod| !pod.controller.is_empty()) {
        *counts.entry(&pod.controller).or_default() += 1;
    }
    let service = leased.scope.routes.as_ref().map(|routes| routes.primary.as_str());
    let has_name_of_service =
        |controller: &str| controller.rsplit_once('/').is_some_and(|(_, name)| Some(name) == service);
    let likely =
        counts.into_iter().rev().max_by_key(|(controller, count)| (has_name_of_service(controller), *count));
    likely.map(|(controller, _)| controller.clone())
}

/// Keeps the committed primary's Pod in the group if it was deleted by force and its process still replies.
/// The process accepts writes until it ends, so a switchover is needed as for any terminating Pod.
pub(crate) fn keep_force_deleted(
    leased: &mut LeaseGroup,
    mut before: BTreeMap<PodUid, GroupPod>,
    cx: &LeaseContext<'_, '_>,
) {
    leased.force_deleted = None;
    let Some(uid) = leased.machine.committed().map(|primary| primary.instance.uid.clone()) else { return };
    if leased.pods.contains_key(&uid) || !answers(cx) {
        return;
    }
    let Some(place) = before.remove(&uid) else { return };
    if leased.pods.values().all(|other| other.address != place.address) {
        leased.pods.insert(uid.clone(), place);
        leased.force_deleted = Some(uid);
    }
}

/// Removes that Pod when its process has ended or another one is primary.
pub(crate) fn forget_force_deleted(leased: &mut LeaseGroup, cx: &LeaseContext<'_, '_>) {
    let Some(uid) = leased.force_deleted.clone() else { return };
    if leased.machine.committed().is_none_or(|primary| primary.instance.uid != uid) || !answers(cx) {
        leased.force_deleted = None;
        leased.pods.remove(&uid);
    }
}

fn answers(cx: &LeaseContext<'_, '_>) -> bool {
    let link = cx.base.shared.links.get(cx.group.primary.link);
    link.is_some_and(|link| link.is_established() && cx.base.now.since(link.ok_at) < PROCESS_TIMEOUT)
}
