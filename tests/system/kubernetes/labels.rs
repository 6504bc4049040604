//! Labels and ports in unusual configurations: copied Services, Pods of other applications, named ports.

use serde_json::json;

use crate::k8s::layout::REDIS;
use crate::k8s::manifests;
use crate::k8s::world::{GROUP, POD, World};
use crate::support::poll;

#[test]
fn a_copied_service_also_follows_the_primary() {
    let mut world = World::new(0);
    let first = world.wait_for_primary();
    // As `kubectl expose service redis --name=external --type=NodePort` creates it.
    let external = json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "external", "namespace": world.namespace, "labels": {"vedette.dev/group": GROUP}},
        "spec": {"type": "NodePort", "selector": {"app": "redis", POD: first}, "ports": [{"port": 6379}]},
    });
    world.admin().apply(external);
    let leads_to = |world: &World, pod: &str| {
        poll("the copy follows", || match world.service_named("external").spec.unwrap().selector.unwrap() {
            selector if selector[POD] == pod => Ok(()),
            selector => Err(format!("{selector:?}")),
        });
    };
    world.crash_primary(&first);
    let second = world.wait_for_other_primary(&first);
    leads_to(&world, &second);
    // After a restart of all members, the options still come from the first Service.
    for member in &mut world.members {
        member.kill();
        member.launch();
    }
    world.wait_for_primary();
    world.crash_primary(&second);
    leads_to(&world, &world.wait_for_other_primary(&second));
}

#[test]
fn the_pods_of_another_application_are_left_alone() {
    let mut world = World::build(3, 0, |text| text, &[]);
    let mut other = manifests::parse(&REDIS.replace("name: redis}", "name: cache}"));
    let mut cache = other.pop().unwrap();
    manifests::into_namespace(&mut cache, &world.namespace);
    world.admin().apply(cache);
    // Both applications have three Pods, and "cache" is first in the alphabet.
    poll("the Pods of the other application run", || {
        let pods = world.pods();
        let others = pods.iter().filter(|(name, ..)| name.starts_with("cache-"));
        if others.count() == 3 { Ok(()) } else { Err(pods) }
    });
    world.members.iter_mut().for_each(crate::k8s::Member::launch);
    let note = world.event("ForeignPod");
    assert!(note.contains("has the group's labels, but belongs to StatefulSet/cache and not to"), "{note}");
    poll("the group's own Pods have their roles", || {
        let roles: Vec<String> =
            ["redis-0", "redis-1", "redis-2"].iter().filter_map(|pod| world.role(pod).ok()).collect();
        let linked = roles.iter().filter(|role| role.ends_with(" connected")).count();
        if linked == 2 && roles.iter().any(|role| role == "master") {
            Ok(())
        } else {
            Err(format!("{roles:?}"))
        }
    });
    let notes = world.events("ForeignPod");
    assert!(notes.iter().all(|note| note.contains("Pod 'cache-")), "{notes:?}");
    for pod in ["cache-0", "cache-1", "cache-2"] {
        let role = poll("the other application runs", || world.role(pod));
        assert!(role.starts_with("slave of 127.0.0.1 "), "{pod}: {role}");
    }
}

#[test]
fn a_service_can_use_a_named_port() {
    let world = World::build(
        0,
        0,
        |text| {
            text.replace("ports: [{port: 6379}]", "ports: [{port: 16379, targetPort: db}]")
                .replace("{containerPort: 6379}", "{name: db, containerPort: 6379}")
        },
        &[],
    );
    world.start_members().wait_for_primary();
}
