//! `vedette observe yes`, or the annotation `vedette.dev/observe` of one group: Sentinels still decide. This member reads the primary from their hello messages,
//! answers clients with it and routes the Service to it. It never changes a data node.

use super::failover::{Input, Instance, Primary, Rest};
use super::labels::{EPOCH, epoch_of};
use super::sentinels::{PrimaryPod, Verdict, is_pod};
use super::state::{LeaseContext, LeaseGroup, Leases, with_group};
use super::{actions, service};
use crate::engine::state::State;
use crate::engine::state::links::LinkId;
use crate::engine::state::owners::Owner;
use crate::protocol::hello::Hello;
use crate::types::action::{Actions, Level};
use crate::types::ids::RunId;
use crate::types::objects::{Kind, POD_KEY};
use crate::types::time::Time;

/// Takes a hello message that a Sentinel published on a data node.
pub(crate) fn record_sentinel_hello(
    fleet: &mut Leases,
    state: &mut State,
    link: LinkId,
    text: &str,
    now: Time,
    out: &mut Actions,
) {
    let Some(hello) = Hello::parse(text) else { return };
    let Some(&Owner::Node(id, _)) = state.shared.owners.get(&link) else { return };
    let mut news = false;
    with_group(fleet, state, id, now, out, |leased, cx| {
        let concerns_group = cx.group.duties.observe && hello.group == cx.group.name.as_str();
        if concerns_group && leased.sentinels.record(&hello, now) {
            // When this fleet takes over, its epochs start above those of the Sentinels.
            cx.membership.committed(hello.config_epoch);
            news = true;
        }
    });
    if news {
        state.shared.marked.insert(id);
    }
}

/// Passes the primary that the Sentinels name to the failover state machine.
pub(crate) fn follow_sentinels(leased: &mut LeaseGroup, cx: &mut LeaseContext<'_, '_>) {
    if !cx.group.duties.observe || !cx.objects.is_listed(Kind::Pod) || !cx.objects.is_listed(Kind::Service) {
        return;
    }
    let known = leased
        .machine
        .committed()
        .map(|primary| PrimaryPod { pod: primary.instance.pod.clone(), epoch: primary.epoch });
    let routed = routed(leased, cx);
    let pods = &leased.pods;
    let find = |host: &str, port: u16| {
        let mut places = pods.values();
        let there = |pod: &str, ip| is_pod(host, pod, ip);
        let place = places.find(|place| place.address.port == port && there(&place.pod, place.address.ip));
        place.map(|place| place.pod.clone())
    };
    let quorum = usize::try_from(cx.group.options.quorum).unwrap_or(usize::MAX);
    let verdict = leased.sentinels.judge(known.as_ref(), routed.as_ref(), quorum, find, cx.base.now);
    let warning = match &verdict {
        Verdict::UnknownAddress(address) => Some(format!(
            "Sentinels name '{address}' as primary, but no Pod of the group has this address: the Service \
             isn't changed"
        )),
        Verdict::Follow(named) if !leased.machine.follows_sentinels() => {
            let other = known.as_ref().filter(|known| known.pod != named.pod);
            other.map(|known| {
                format!(
                    "Sentinels name Pod '{}' as primary, but the group's Lease '{}' names '{}'. The Lease \
                     takes precedence: the Sentinels are ignored as long as it exists",
                    named.pod, leased.lease, known.pod
                )
            })
        }
        Verdict::NoHello | Verdict::Follow(_) | Verdict::Unclear => None,
    };
    if let Some(text) = warning.clone().filter(|_| warning != leased.sentinel_warning) {
        cx.base.log(Level::Warning, Some(cx.group), text);
    }
    leased.sentinel_warning = warning;
    let (named, by_sentinels) = match verdict {
        Verdict::Follow(named) => (named, true),
        // Without hello messages, this member follows the primary that another member set in the Service.
        Verdict::NoHello => match routed {
            Some(routed) if known.as_ref().is_none_or(|known| known.epoch < routed.epoch) => (routed, false),
            Some(_) | None => return,
        },
        Verdict::UnknownAddress(_) | Verdict::Unclear => return,
    };
    follow(leased, named, by_sentinels, cx);
}

fn follow(leased: &mut LeaseGroup, named: PrimaryPod, by_sentinels: bool, cx: &mut LeaseContext<'_, '_>) {
    if !leased.machine.follows_sentinels() {
        return;
    }
    let Some((uid, place)) = leased.pods.iter().find(|(_, place)| place.pod == named.pod) else { return };
    let address = place.shown.clone();
    let instance = Instance { pod: named.pod, uid: uid.clone(), address, run_id: RunId::from("") };
    let same = |known: &Primary| known.instance == instance && known.epoch == named.epoch;
    if leased.machine.committed().is_some_and(same) && leased.machine.routes_by_sentinels() >= by_sentinels {
        return;
    }
    let source = if by_sentinels { "named by Sentinels" } else { "selected by the Service" };
    let text = format!("Pod '{}' is primary at epoch {}: {source}", instance.pod, named.epoch);
    cx.base.log(Level::Notice, Some(cx.group), text);
    let primary =
        Primary { instance, replication_id: String::new(), offset: 0, epoch: named.epoch, rest: Rest::new() };
    actions::process_input(leased, Input::SentinelsReport(Box::new(primary), by_sentinels), cx);
}

/// The Pod that the Service selects, and its epoch annotation. `None` without that annotation.
fn routed(leased: &LeaseGroup, cx: &LeaseContext<'_, '_>) -> Option<PrimaryPod> {
    let service = service::leading_service(leased, cx.objects)?;
    service.annotations.contains_key(EPOCH).then_some(())?;
    Some(PrimaryPod { pod: service.selector.get(POD_KEY)?.clone(), epoch: epoch_of(service) })
}
