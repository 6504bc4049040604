//! What follows from a change of `spec.forwarder`.

use super::{Effect, counted, loss, plain, warning};
use crate::operator::render::forwarder::concerning_pods;
use crate::operator::types::{Forwarder, GroupSpec};

const CLOSES: &str = "Their connections are closed between two commands, and the clients must connect again.";

pub(super) fn of_edit(old: &GroupSpec, new: &GroupSpec) -> Vec<Effect> {
    let mut all = Vec::new();
    match (old.forwarder_with_pods(), new.forwarder_with_pods()) {
        (None, Some(after)) => all.push(plain(format!(
            "It adds {} with an address of their own. Clients that use it stay connected in a switchover or an update.",
            counted(after.replicas, "forwarder")
        ))),
        (Some(_), None) => all.push(loss("The forwarders are removed. Clients of their address lose their access.")),
        (Some(before), Some(after)) => all.extend(of_running([old, new], before, after)),
        (None, None) => {}
    }
    match (&old.forwarder, &new.forwarder) {
        (None, Some(after)) if after.replicas == 0 => {
            all.push(plain("It adds a Secret with the logins for sidecars."));
        }
        (Some(_), None) => {
            all.push(warning("The forwarders' logins end. A sidecar that uses them closes its connections in a switchover."));
        }
        _ => {}
    }
    let confirms = |spec: &GroupSpec| spec.forwarder_with_pods().map(|own| own.confirm);
    match (confirms(old), confirms(new)) {
        (None | Some(false), Some(true)) => all.push(plain(
            "Once the condition Forwarding is true, no failover loses a write that a forwarder has answered. Each write waits for the replicas.",
        )),
        (Some(true), Some(false)) => all.push(warning("The forwarders stop confirming writes. A failover can then lose them.")),
        _ => {}
    }
    all
}

fn of_running([old, new]: [&GroupSpec; 2], before: &Forwarder, after: &Forwarder) -> Vec<Effect> {
    let mut all = Vec::new();
    if after.replicas > before.replicas {
        all.push(plain(format!("It adds {}.", counted(after.replicas - before.replicas, "forwarder"))));
    } else if after.replicas < before.replicas {
        all.push(warning(format!(
            "It removes {}. {CLOSES}",
            counted(before.replicas - after.replicas, "forwarder")
        )));
    }
    if concerning_pods(old, before) != concerning_pods(new, after) {
        all.push(warning(format!("It replaces the forwarders, one at a time. {CLOSES}")));
    }
    if before.service != after.service {
        all.push(warning(
            "The forwarders' Service changes. That can change who reaches the group, and at which address.",
        ));
    }
    all
}
