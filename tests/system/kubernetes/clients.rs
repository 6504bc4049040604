//! Libraries with their default settings follow the Service, although kube-proxy is late.

use std::path::Path;
use std::process::Command;

use k8s_openapi::api::core::v1::Service;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::json;
use tempfile::TempDir;

use crate::k8s::container::PORT;
use crate::k8s::kube_proxy::KubeProxy;
use crate::k8s::world::{GROUP, SERVICE, World};
use crate::support::hosts::Family;
use crate::support::{Client, Process, eventually, external, poll};

fn start_libraries(world: &World, port: u16, dir: &Path) -> [Process; 2] {
    let (python, node) = (external("client-python"), external("client-node"));
    let programs = [
        (python.join("venv/bin/python"), python.join("service.py")),
        ("node".into(), node.join("service.js")),
    ];
    programs.map(|(program, script)| {
        let mut command = Command::new(program);
        command.arg(script).arg(port.to_string());
        Process::spawn_at(Some(&world.client()), "library", command, dir)
    })
}

/// Waits until both writers and the publisher have reached this Pod.
#[track_caller]
fn wait_for_libraries(world: &World, pod: &str) {
    let mut primary = world.kubelet.connect(pod).unwrap();
    primary.call(&["DEL", "redis-py", "ioredis"]);
    poll("the libraries are at the primary", || {
        let (keys, list) = (
            primary.call(&["EXISTS", "redis-py", "ioredis"]).text(),
            primary.call(&["CLIENT", "LIST"]).text(),
        );
        let publishes = list.lines().any(|line| {
            line.contains(&format!(" addr={}:", world.client().address())) && line.contains("cmd=publish")
        });
        if keys == "2" && publishes { Ok(()) } else { Err((keys, list)) }
    });
}

fn is_offered(world: &World, address: &str) -> [bool; 2] {
    [world.replica_endpoints().iter().any(|one| one == address), is_listed(world, address)]
}

/// Whether Sentinel clients would use this replica.
fn is_listed(world: &World, address: &str) -> bool {
    let replicas = world.members[0].command(&["SENTINEL", "REPLICAS", GROUP]).unwrap();
    let is_it = |row: &&crate::support::Value| row.items()[3].text() == address;
    let flags = replicas.items().iter().find(is_it).map(|row| row.items()[9].text());
    flags.is_some_and(|flags| flags == "slave")
}

fn set_period(world: &World, milliseconds: &str) {
    let annotations = json!({"vedette.dev/close-former-primary-milliseconds": milliseconds});
    let (namespace, patch) =
        (world.namespace.clone(), Patch::Merge(json!({"metadata": {"annotations": annotations}})));
    world.admin().run(|client| async move {
        Api::<Service>::namespaced(client, &namespace)
            .patch(SERVICE, &PatchParams::default(), &patch)
            .await
            .unwrap();
    });
}

#[test]
fn no_client_of_the_service_stays_on_a_former_primary() {
    let mut world = World::with_replica_service(Family::V4, 0);
    let first = world.wait_for_primary();
    set_period(&world, "3600000");
    let (proxy, dir) = (KubeProxy::start(&world.plane, &world.namespace, SERVICE), TempDir::new().unwrap());
    let _libraries = start_libraries(&world, proxy.listen(&world.client()), dir.path());
    wait_for_libraries(&world, &first);
    let (host, old) = (world.client(), world.kubelet.address(&first).unwrap());
    let connect = |address: &str| host.run(|| Client::connect(address, PORT).unwrap());
    let others = world.pods().into_iter().filter(|(pod, ..)| *pod != first);
    let mut readers: Vec<Client> = others.map(|(.., address)| connect(&address)).collect();

    proxy.set_stuck(true);
    poll("a switchover begins", || {
        let reply = world.members[0].command(&["SENTINEL", "FAILOVER", GROUP]).unwrap();
        if reply.is_error() { Err(reply) } else { Ok(()) }
    });
    let second = world.wait_for_other_primary(&first);
    eventually("readers are kept away", || is_offered(&world, &old) == [false; 2]);
    let mut leave = Command::new(env!("CARGO_BIN_EXE_vedette"));
    leave.args(["leave", GROUP, "--vedettes", &format!("{}:26379", world.members[0].address())]);
    let output = host.run(|| leave.args(["--node", &format!("{old}:{PORT}")]).output()).unwrap();
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("waiting until the Service no longer leads to this Pod"), "{text}");

    // Members that have not seen the switchover go on with its period.
    for member in &mut world.members {
        member.kill();
        member.start();
    }
    let before = proxy.connections();
    eventually("the libraries come back, and are disconnected again", || proxy.connections() > before + 6);
    let mut idle = connect(&old);
    eventually("a client that writes nothing is disconnected", || idle.command(&["PING"]).is_err());
    proxy.set_stuck(false);
    wait_for_libraries(&world, &second);

    set_period(&world, "2000");
    eventually("the period ends", || is_offered(&world, &old) == [true; 2]);
    let mut late = connect(&old);
    eventually("a writer that comes later is disconnected", || late.command(&["SET", "late", "1"]).is_err());
    assert!(world.event("WriterOnReplica").contains(&first));
    for reader in &mut readers {
        assert_eq!(reader.call(&["PING"]).text(), "PONG", "readers of the other replicas stay connected");
    }
}

#[test]
fn a_writer_on_a_replica_is_disconnected_and_its_readers_stay() {
    let newest = |objects: String| {
        objects.replace("image: redis\n", "image: redis\n          command: [newest-redis]\n")
    };
    let world = World::build(0, 0, newest, &[]).start_members();
    let primary = world.wait_for_primary();
    for member in &world.members {
        assert_eq!(member.command(&["SENTINEL", "DEBUG", "INFO-PERIOD", "1000"]).unwrap().text(), "OK");
    }
    let connect = |address: &str| world.client().run(|| Client::connect(address, PORT).unwrap());
    let replicas = world.pods().into_iter().filter(|(pod, ..)| *pod != primary);
    for (kinds_of_errors, (.., address)) in [0, 200].into_iter().zip(replicas) {
        eventually("the replica is offered", || is_listed(&world, &address));
        let mut reader = connect(&address);
        // From Redis 7.4 on, this turns the error counters off.
        for kind in 0..kinds_of_errors {
            assert!(
                reader.call(&["EVAL", &format!("return redis.error_reply('KIND{kind} x')"), "0"]).is_error()
            );
        }
        assert_eq!(reader.call(&["INFO", "errorstats"]).text().contains("DISABLED"), kinds_of_errors > 0);
        assert!(connect(&address).call(&["SET", "slip", "1"]).is_error());
        let mut writer = connect(&address);
        eventually("the writer is disconnected", || writer.command(&["SET", "stuck", "1"]).is_err());
        assert_eq!(reader.call(&["PING"]).text(), "PONG");
        assert!(is_listed(&world, &address));
    }
    assert!(world.event("WriterOnReplica").contains("1 in all"));
}
