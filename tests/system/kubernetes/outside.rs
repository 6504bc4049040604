//! Clients outside the cluster: a separate port answers them with the addresses from annotations.

use std::collections::BTreeSet;

use serde_json::{Value as Json, json};

use crate::k8s::world::{GROUP, POD, World};
use crate::support::{Client, Value, poll};

/// The members' port for outside clients.
const PORT: u16 = 26380;
const OUTSIDE: &str = "vedette.dev/outside";

/// The port of a Pod's outside address, 3100N or 3200N. All Pods have the same host, as with node ports.
fn port(pod: &str) -> String {
    let (set, number) = pod.rsplit_once('-').unwrap();
    format!("{}{number}", if set == "redis" { "3100" } else { "3200" })
}

/// An object with the annotation `vedette.dev/outside` for a Pod.
fn annotated(world: &World, kind: &str, name: &str, pod: &str) -> Json {
    let annotations = json!({OUTSIDE: format!("node.example.org:{}", port(pod))});
    let metadata = json!({"name": name, "namespace": world.namespace, "annotations": annotations});
    json!({"apiVersion": "v1", "kind": kind, "metadata": metadata})
}

/// Adds the annotation to the Pod itself.
fn annotate(world: &World, pod: &str) {
    world.admin().apply(annotated(world, "Pod", pod, pod));
}

/// Creates a Service with the annotation that selects only this Pod.
fn expose(world: &World, pod: &str) {
    let mut service = annotated(world, "Service", &format!("{pod}-outside"), pod);
    service["spec"] = json!({"type": "NodePort", "selector": {POD: pod}, "ports": [{"port": 6379}]});
    world.admin().apply(service);
}

fn primary(client: &mut Client) -> Vec<String> {
    match client.call(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", GROUP]) {
        Value::NullArray => vec![],
        reply => reply.texts(),
    }
}

/// Host and port of each row of a list.
fn addresses(client: &mut Client, list: &str) -> BTreeSet<String> {
    let rows = client.call(&["SENTINEL", list, GROUP]);
    rows.items().iter().map(|row| row.fields()).map(|row| format!("{}:{}", row["ip"], row["port"])).collect()
}

/// Reads events until the next `+switch-master`, which it returns. No event may
/// contain an address from `hidden`.
#[track_caller]
fn next_switch(client: &mut Client, hidden: &[String]) -> String {
    loop {
        let words = client.read().unwrap().texts();
        let [_, _, channel, text] = &words[..] else { panic!("{words:?}") };
        assert!(!hidden.iter().any(|address| text.contains(address)), "{channel} {text}");
        if channel == "+switch-master" {
            return text.clone();
        }
    }
}

#[test]
fn outside_clients_follow_the_primary_by_its_outside_address() {
    let world = World::build(0, 0, |text| text, &[&format!("vedette outside-port {PORT}")]).start_members();
    let first = world.wait_for_primary();
    let member = &world.members[0];
    let (mut inside, mut outside) = (member.connect().unwrap(), member.connect_to(PORT).unwrap());
    let (mut events_inside, mut events) = (member.connect().unwrap(), member.connect_to(PORT).unwrap());
    for client in [&mut events_inside, &mut events] {
        client.call(&["PSUBSCRIBE", "*"]);
    }
    let pods: Vec<String> = world.pods().into_iter().map(|(pod, ..)| pod).collect();
    let mut hidden: Vec<String> = pods.iter().map(|pod| world.kubelet.address(pod).unwrap()).collect();
    hidden.extend(world.members.iter().map(|member| member.address().to_owned()));

    // Without annotations, no address can be reached from outside.
    assert_eq!(primary(&mut outside), [""; 0]);
    assert_eq!(addresses(&mut outside, "REPLICAS").len(), 0);
    assert_eq!(addresses(&mut inside, "REPLICAS").len(), 2);

    // Annotations take effect at once, on the Pod or on a Service for it, for data nodes and members.
    annotate(&world, &first);
    assert_eq!(next_switch(&mut events, &hidden), format!("{GROUP} ? 0 node.example.org {}", port(&first)));
    assert_eq!(primary(&mut outside), ["node.example.org", &port(&first)]);
    let others: Vec<&String> = pods.iter().filter(|pod| **pod != first).collect();
    others.iter().for_each(|pod| expose(&world, pod));
    let expected: BTreeSet<String> =
        others.iter().map(|pod| format!("node.example.org:{}", port(pod))).collect();
    poll("both replicas", || match addresses(&mut outside, "REPLICAS") {
        found if found == expected => Ok(()),
        other => Err(other),
    });
    assert_eq!(addresses(&mut outside, "SENTINELS").len(), 0);
    expose(&world, "vedette-7");
    expose(&world, "vedette-1");
    poll("the member with an address", || match addresses(&mut outside, "SENTINELS") {
        found if found == BTreeSet::from(["node.example.org:32001".to_owned()]) => Ok(()),
        other => Err(other),
    });

    world.put_a_key_everywhere(&first);
    world.crash_primary(&first);
    let second = world.wait_for_other_primary(&first);
    let expected = format!("{GROUP} node.example.org {} node.example.org {}", port(&first), port(&second));
    assert_eq!(next_switch(&mut events, &hidden), expected);
    assert_eq!(primary(&mut outside), ["node.example.org", &port(&second)]);
    let info = outside.call(&["INFO", "sentinel"]).text();
    assert!(info.contains(&format!(",address=node.example.org:{},", port(&second))), "{info}");

    // The other port shows the addresses inside the cluster.
    let address = |pod: &str| world.kubelet.address(pod).unwrap();
    let expected = format!("{GROUP} {} 6379 {} 6379", address(&first), address(&second));
    assert_eq!(next_switch(&mut events_inside, &[]), expected);
    assert_eq!(primary(&mut inside), [address(&second).as_str(), "6379"]);
}
