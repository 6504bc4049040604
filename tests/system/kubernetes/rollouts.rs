//! Rolling updates of the data nodes: by new Pods, and with passwords that differ
//! between the nodes for a while.

use std::fs;

use tempfile::TempDir;

use crate::k8s::member;
use crate::k8s::world::{Layout, REDIS, World};
use crate::support::hosts::Family;
use crate::support::poll;

/// The lines of the tests' Redis that define its container.
const CONTAINER: &str = "          image: redis\n";
const ARGS: &str = "args: [";

#[test]
fn a_pod_is_replaced_only_when_the_previous_one_has_the_data() {
    // The commands can ask any member; in a cluster the Service selects one. The preStop hook
    // alone would not wait long enough.
    let fleet = format!("--vedettes, '10.77.0.2:{}'", member::PORT);
    let tools = format!(
        "          readinessProbe: {{exec: {{command: [/vedette/vedette, ready, mymaster, {fleet}]}}}}\n          \
         lifecycle: {{preStop: {{exec: {{command: [/vedette/vedette, leave, mymaster, --within, '1', {fleet}]}}}}}}\n"
    );
    // Simulates several GB of data: a synchronization takes longer than the Pod's grace period.
    let slow = format!("{ARGS}--repl-diskless-sync-delay, '8', --repl-diskless-sync-max-replicas, '0', ");
    let objects = REDIS.replace(CONTAINER, &format!("{CONTAINER}{tools}")).replace(ARGS, &slow);
    let objects = objects.replace("GracePeriodSeconds: 5", "GracePeriodSeconds: 2");
    let layout = Layout { family: Family::V4, spare: 3, others: 0, objects, lines: &[], audited: false };
    let world = World::without_members(&layout).start_members();
    let primary = world.wait_for_primary();
    world.put_a_key_everywhere(&primary);
    let before = world.pods();
    world.roll();
    poll("all Pods are new and agree", || {
        let now = world.pods();
        match now.iter().find(|(_, uid, _)| before.iter().any(|(_, old, _)| old == uid)) {
            Some((pod, ..)) => Err(format!("{pod} is still the old one")),
            None if now.len() == before.len() => world.agreed(),
            None => Err(format!("{} Pods", now.len())),
        }
    });
    for (pod, ..) in world.pods() {
        assert_eq!(world.kubelet.connect(&pod).unwrap().call(&["GET", "key"]).text(), "kept", "{pod}");
    }
}

#[test]
fn data_nodes_that_still_have_the_old_password_get_their_roles() {
    // The tests connect as the default user, which lacks the permissions that a claimant needs.
    let users = format!(
        "{ARGS}--user, fleet, 'on', '>one', '~*', '&*', '+@all', \
         --user, default, 'on', nopass, '~*', '&*', '+@all', '-replicaof', '-slaveof', '-client', "
    );
    let option = "vedette.dev/quorum: '2'";
    let objects =
        REDIS.replace(ARGS, &users).replace(option, &format!("{option}, vedette.dev/auth-user: fleet"));
    let dir = TempDir::with_prefix("vedette-pass").unwrap();
    let file = dir.path().join("redis");
    fs::write(&file, "two\none\n").unwrap();
    let line = format!("vedette auth-pass-file * {}", file.display());
    let layout = Layout { family: Family::V4, spare: 0, others: 0, objects, lines: &[&line], audited: false };
    let world = World::without_members(&layout).start_members();
    let first = world.wait_for_primary();

    // The other nodes have the new password now. The container that restarts has the old one again.
    for (pod, ..) in world.pods().iter().filter(|(pod, ..)| *pod != first) {
        let changed =
            world.kubelet.connect(pod).unwrap().call(&["ACL", "SETUSER", "fleet", "resetpass", ">two"]);
        assert_eq!(changed.text(), "OK");
    }
    world.put_a_key_everywhere(&first);
    world.crash_primary(&first);
    world.wait_for_other_primary(&first);
}
