//! Pods that are replaced at other addresses, and unknown servers at addresses that Pods had before.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Service};
use kube::Api;
use kube::api::{Patch, PatchParams};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::k8s::container::{Container, Launch};
use crate::k8s::world::{GROUP, World, by_force};
use crate::support::poll::holds_for;
use crate::support::{eventually, poll};

/// Deletes all Pods at once, and waits until the new Pods, which have new addresses, agree on a primary. The
/// primary's Pod is deleted last. Otherwise the role could move to a Pod that is deleted a moment later.
fn replace_all_pods(world: &World, primary: &str) -> String {
    let mut before = world.pods();
    before.sort_by_key(|(pod, ..)| pod == primary);
    for (pod, ..) in &before {
        world.delete::<Pod>(pod, by_force());
    }
    poll("all new Pods agree", || {
        let now = world.pods();
        match now.iter().find(|(_, uid, _)| before.iter().any(|(_, old, _)| old == uid)) {
            Some((pod, ..)) => Err(format!("{pod} is still the old one")),
            None if now.len() == before.len() => world.agreed(),
            None => Err(format!("{} Pods", now.len())),
        }
    })
}

fn annotate(world: &World, annotations: &Value) {
    let own = world.service().metadata;
    let patch = Patch::Merge(json!({"metadata": {"annotations": annotations}}));
    world.admin().run(|client| async move {
        let services = Api::<Service>::namespaced(client, &own.namespace.unwrap());
        services.patch(&own.name.unwrap(), &PatchParams::default(), &patch).await.unwrap();
    });
}

/// Turns marks on, and returns the Pods of the primary and the replicas.
fn with_marks(world: &World) -> (String, Vec<String>) {
    let first = world.wait_for_primary();
    annotate(
        world,
        &json!({"vedette.dev/marks": "yes", "vedette.dev/empty-replica-wait-milliseconds": "3600000"}),
    );
    world.put_a_key_everywhere(&first);
    wait_for_links(world, 3);
    let replicas = world.pods().into_iter().map(|(pod, ..)| pod).filter(|pod| *pod != first).collect();
    (first, replicas)
}

fn wait_for_links(world: &World, count: usize) {
    poll("the Lease names the linked Pods", || {
        let linked =
            world.group_lease().and_then(|lease| lease.metadata.annotations?.remove("vedette.dev/linked"));
        let pods: Vec<String> = linked.map(|text| serde_json::from_str(&text).unwrap()).unwrap_or_default();
        if pods.len() == count { Ok(()) } else { Err(pods) }
    });
}

#[test]
fn replicas_that_had_stopped_earlier_wait_for_the_volume_of_the_primary() {
    let world = World::with_cold_start_wait(Duration::from_millis(500));
    let (first, replicas) = with_marks(&world);
    replicas.iter().for_each(|pod| world.kubelet.kill_and_hold(pod));
    wait_for_links(&world, 1);
    assert_eq!(world.kubelet.connect(&first).unwrap().call(&["SET", "key", "newer"]).text(), "OK");
    world.kubelet.kill_and_hold(&first);
    replicas.iter().for_each(|pod| world.kubelet.release(pod));
    let are_parked =
        || replicas.iter().all(|pod| world.role(pod).is_ok_and(|role| role.starts_with("slave")));
    eventually("the replicas are back", are_parked);
    assert!(world.event("FailoverWaits").contains(&format!("the last writes: '{first}'")));
    holds_for(Duration::from_secs(6), "no replica is promoted", are_parked);
    world.kubelet.release(&first);
    assert_eq!(world.wait_for_primary(), first);
    assert_eq!(world.kubelet.connect(&first).unwrap().call(&["GET", "key"]).text(), "newer");
}

#[test]
fn with_marks_a_drained_queue_stays_empty_after_all_pods_have_restarted() {
    let world = World::new(0);
    let (first, replicas) = with_marks(&world);
    let ask = |pod: &str, words: &[&str]| world.kubelet.connect(pod).unwrap().call(words).text();
    let mark = |pod: &str| ask(pod, &["FCALL_RO", "vedette_mark", "0"]);
    eventually("the replica has a mark", || mark(&replicas[0]).starts_with("vedette_mark_"));
    world.kubelet.kill_and_hold(&replicas[0]);
    let last = mark(&first);
    assert_eq!(ask(&first, &["DEL", "key"]), "1");
    eventually("the primary has a later mark", || mark(&first) != last);
    [&replicas[1], &first].into_iter().for_each(|pod| world.kubelet.kill_and_hold(pod));
    replicas.iter().chain([&first]).for_each(|pod| world.kubelet.release(pod));
    assert_eq!(world.wait_for_primary(), first);
    eventually("the replica has copied the primary", || ask(&replicas[0], &["DBSIZE"]) == "0");
}

#[test]
fn pods_that_are_all_replaced_keep_the_data_of_their_volumes() {
    let world = World::with_persistent_volumes(3);
    let first = world.wait_for_primary();
    world.put_a_key_everywhere(&first);
    let primary = replace_all_pods(&world, &first);
    for (pod, ..) in world.pods() {
        assert_eq!(
            world.kubelet.connect(&pod).unwrap().call(&["GET", "key"]).text(),
            "kept",
            "{pod}, {primary}"
        );
    }
    world.service_writer().wait_for_writes();
}

#[test]
fn after_all_pods_lost_their_data_the_same_pod_is_the_primary() {
    let world = World::new(3);
    let first = world.wait_for_primary();
    assert_eq!(replace_all_pods(&world, &first), first, "the Lease names this Pod");
    world.service_writer().wait_for_writes();
    world.sentinel_writer().wait_for_writes();
}

#[test]
fn a_primary_that_restarts_empty_does_not_overwrite_its_replicas() {
    let world = World::without_persistence(0);
    let first = world.wait_for_primary();
    world.put_a_key_everywhere(&first);
    world.kubelet.signal(&first, Signal::KILL);
    world.wait_for_other_primary(&first);
    for (pod, ..) in world.pods() {
        assert_eq!(world.kubelet.connect(&pod).unwrap().call(&["GET", "key"]).text(), "kept", "{pod}");
    }
}

#[test]
fn an_emptied_primary_is_reported_and_replaced_on_request() {
    let world = World::new(0);
    let first = world.wait_for_primary();
    world.put_a_key_everywhere(&first);
    let (away, ..) = world.pods().into_iter().find(|(pod, ..)| *pod != first).unwrap();
    world.kubelet.kill_and_hold(&away);
    world.kubelet.connect(&first).unwrap().call(&["FLUSHALL"]);
    world.kubelet.release(&away);
    let note = world.event("PrimaryEmpty");
    assert!(note.contains(&format!("Primary '{first}' is empty, but '{away}' holds data")), "{note}");
    assert_eq!(world.kubelet.connect(&away).unwrap().call(&["GET", "key"]).text(), "kept");
    let to = format!("{}:6379", world.kubelet.address(&away).unwrap());
    assert!(note.contains(&format!("vedette promote {GROUP} {to}")), "{note}");
    poll("the member accepts the request", || {
        match world.members[0].command(&["SENTINEL", "FAILOVER", GROUP, "TO", &to, "OVERWRITE"]) {
            Ok(reply) if !reply.is_error() => Ok(()),
            other => Err(other),
        }
    });
    assert_eq!(world.wait_for_other_primary(&first), away);
    for (pod, ..) in world.pods() {
        assert_eq!(world.kubelet.connect(&pod).unwrap().call(&["GET", "key"]).text(), "kept", "{pod}");
    }
}

#[test]
fn pods_that_never_return_do_not_block_the_start() {
    let world = World::with_cold_start_wait(Duration::from_secs(3));
    let first = world.wait_for_primary();
    world.put_a_key_everywhere(&first);
    let pods: Vec<String> = world.pods().into_iter().map(|(pod, ..)| pod).collect();
    pods.iter().for_each(|pod| world.kubelet.kill_and_hold(pod));
    world.kubelet.release(&first);
    let address = world.kubelet.address(&first).unwrap();
    poll("the only running data node is the primary", || {
        let role = world.role(&first)?;
        match world.endpoints() {
            endpoints if endpoints == [address.clone()] && role == "master" => Ok(()),
            endpoints => Err(format!("it is {role}, and the endpoints of the Service are {endpoints:?}")),
        }
    });
    assert_eq!(world.kubelet.connect(&first).unwrap().call(&["GET", "key"]).text(), "kept");
    world.service_writer().wait_for_writes();
    pods.iter().filter(|pod| **pod != first).for_each(|pod| world.kubelet.release(pod));
    assert_eq!(world.wait_for_primary(), first);
}

#[test]
fn the_last_primary_is_awaited_if_the_service_asks_for_that() {
    let world = World::with_cold_start_wait(Duration::from_millis(500));
    let first = world.wait_for_primary();
    world.put_a_key_everywhere(&first);
    annotate(&world, &json!({"vedette.dev/wait-for-last-primary": "yes"}));
    let mut replicas: Vec<String> = world.pods().into_iter().map(|(pod, ..)| pod).collect();
    replicas.retain(|pod| *pod != first);
    replicas.iter().chain([&first]).for_each(|pod| world.kubelet.kill_and_hold(pod));
    replicas.iter().for_each(|pod| world.kubelet.release(pod));
    let are_replicas =
        || replicas.iter().all(|pod| world.role(pod).is_ok_and(|role| role.starts_with("slave")));
    eventually("the fleet waits", || {
        are_replicas()
            && world.events("FailoverWaits").iter().any(|note| note.contains("wait-for-last-primary"))
    });
    holds_for(Duration::from_secs(4), "no replica is promoted", are_replicas);
    world.kubelet.release(&first);
    assert_eq!(world.wait_for_primary(), first);
}

/// The controller replaces one Pod after the other, also the primary's. It waits until each new Pod is ready.
#[test]
fn a_rolling_restart_of_redis_loses_no_write() {
    let world = World::with_persistent_volumes(3);
    world.wait_for_primary();
    let (by_service, by_sentinel) = (world.service_writer(), world.sentinel_writer());
    by_service.wait_for_writes();
    by_sentinel.wait_for_writes();
    let before = world.pods();
    world.roll();
    let primary = poll("all Pods are new and agree", || {
        let old = before
            .iter()
            .find(|(pod, uid, _)| world.pods().iter().any(|(name, now, _)| name == pod && now == uid));
        match old {
            Some((pod, ..)) => Err(format!("{pod} is still the old one")),
            None => world.agreed(),
        }
    });
    by_service.wait_for_writes();
    by_sentinel.wait_for_writes();
    assert_eq!(world.lost(by_service, &primary), 0, "writes lost through the Service");
    assert_eq!(world.lost(by_sentinel, &primary), 0, "writes lost through the Sentinel protocol");
}

#[test]
fn an_unknown_server_at_the_address_of_a_deleted_pod_is_left_alone() {
    let world = World::new(1);
    let first = world.wait_for_primary();
    let address = world.kubelet.address(&first).unwrap();
    let host = world.network.host(world.network.index_of(&address)).clone();
    world.delete::<Pod>(&first, by_force());
    poll("its process has ended", || if host.connect(6379).is_err() { Ok(()) } else { Err("it answers") });
    let dir = TempDir::with_prefix("vedette-unknown").unwrap();
    // The server refuses synchronizations. Otherwise the old Pod's replicas would copy its data, and
    // vedette would keep that data.
    let no_replicas = ["--rename-command", "PSYNC", "no-psync", "--rename-command", "SYNC", "no-sync"];
    let _unknown =
        Container::start("unknown", &host, &dir.path().to_owned(), &Launch::with_arguments(&no_replicas));
    let mut unknown = poll("the unknown server answers", || host.connect(6379));
    unknown.call(&["SET", "whose", "mine"]);
    world.wait_for_other_primary(&first);
    for member in world.running() {
        let replicas = member.command(&["SENTINEL", "REPLICAS", GROUP]).unwrap();
        let known: Vec<_> = replicas.items().iter().map(|row| row.fields()["ip"].clone()).collect();
        assert!(!known.contains(&address), "{known:?}");
    }
    assert_eq!(unknown.call(&["ROLE"]).items()[0].text(), "master");
    assert_eq!(unknown.call(&["GET", "whose"]).text(), "mine");
    let stats = unknown.call(&["INFO", "commandstats"]).text();
    assert!(!stats.contains("cmdstat_slaveof") && !stats.contains("cmdstat_replicaof"), "{stats}");
}

#[test]
fn a_primary_that_restarts_with_its_data_is_committed_again_exactly_once() {
    let world = World::new(0);
    let first = world.wait_for_primary();
    annotate(&world, &json!({"vedette.dev/down-after-milliseconds": "600000"}));
    eventually("the members have the setting", || {
        world.running().all(|member| member.master(GROUP)["down-after-milliseconds"] == "600000")
    });
    world.put_a_key_everywhere(&first);
    for _ in 0..3 {
        let epoch = world.epoch();
        world.kubelet.signal(&first, Signal::KILL);
        eventually("a new epoch", || world.epoch() > epoch);
        assert_eq!(world.wait_for_primary(), first);
        holds_for(Duration::from_secs(1), "no further failover", || world.epoch() == epoch + 1);
    }
}
