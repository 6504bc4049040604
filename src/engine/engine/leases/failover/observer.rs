//! A member that only observes, while Sentinels manage the group. As long as no Lease names a primary, it
//! answers clients and routes the Service by the Sentinels' reports. It never claims the group: it only reads
//! objects and patches the Service.

use super::lease::Primary;
use super::messages::Output;
use super::state::FailoverMachine;

/// Processes the primary that Sentinels report. The epoch never goes back. At the same epoch only the uid or
/// the address of the same Pod may change. If this member only read the report from the Service (`received`
/// is false), it doesn't patch the Service.
pub(crate) fn follow_sentinels(
    machine: &mut FailoverMachine,
    primary: Primary,
    received: bool,
    out: &mut Vec<Output>,
) {
    let newer = |known: &Primary| {
        known.epoch < primary.epoch
            || known.epoch == primary.epoch && known.instance.pod == primary.instance.pod
    };
    if !machine.follows_sentinels() || !machine.remembered.as_ref().is_none_or(newer) {
        return;
    }
    machine.highest_epoch = machine.highest_epoch.max(primary.epoch);
    machine.sentinel_primary = received.then(|| primary.clone());
    machine.remembered = Some(primary.clone());
    out.push(Output::Switched(Box::new(primary)));
}
