//! Whatever a user edits while a client writes, the group ends with every acknowledged write. If it can't follow the
//! spec, it says so, and has them all the same.

use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use super::cluster::Cluster;
use super::{reconcile, settle};

#[derive(Clone, Debug)]
enum Event {
    Edit(&'static str, Value),
    /// The user deletes the group and applies it again.
    CreateAgain,
    /// The operator is killed after this number of writes.
    Reconcile(usize),
    /// The others do these of their pending tasks. A client writes before each.
    Advance(Vec<Index>),
    /// The group comes to rest.
    Settle(Vec<Index>),
}

fn event() -> impl Strategy<Value = Event> {
    let field = |name, values: Vec<Value>| select(values).prop_map(move |value| Event::Edit(name, value));
    let configs = vec![
        json!({}),
        json!({"appendonly": false}),
        json!({"save": ""}),
        json!({"appendonly": false, "save": ""}),
        json!({"maxmemory": "1000000"}),
    ];
    let limits = ["40Mi", "1Gi", "2Gi"].map(|size| json!({"limits": {"memory": size}}));
    let tasks = || proptest::collection::vec(any::<Index>(), 1..12);
    prop_oneof![
        4 => field("replicas", [0, 0, 1, 1, 2, 4].map(Value::from).into()),
        2 => field("image", vec![json!("valkey:8"), json!("valkey:9")]),
        3 => field("config", configs),
        1 => field("resources", limits.into()),
        1 => Just(Event::CreateAgain),
        4 => prop_oneof![0..4_usize, Just(usize::MAX)].prop_map(Event::Reconcile),
        4 => tasks().prop_map(Event::Advance),
        4 => tasks().prop_map(Event::Settle),
    ]
}

fn happen(cluster: &mut Cluster, event: Event) {
    match event {
        Event::Edit(field, value) => cluster.edit(field, value),
        // Nothing can keep data that are in no file.
        Event::CreateAgain
            if cluster.has_volumes() && cluster.group.spec.config.is_empty() && is_at_rest(cluster) =>
        {
            cluster.write();
            cluster.create_again();
        }
        Event::CreateAgain => {}
        Event::Reconcile(writes) => drop(reconcile(cluster, writes)),
        Event::Advance(tasks) => {
            for task in tasks {
                cluster.write();
                cluster.advance(task);
            }
        }
        Event::Settle(order) => settle(cluster, &order),
    }
}

fn is_at_rest(cluster: &mut Cluster) -> bool {
    cluster.plan().status.condition("Ready").unwrap().status == "True"
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn no_sequence_of_edits_loses_an_acknowledged_write(
        has_volumes in proptest::bool::weighted(0.8),
        events in proptest::collection::vec(event(), 0..24),
        order in proptest::collection::vec(any::<Index>(), 1..8),
    ) {
        let mut cluster = Cluster::new(has_volumes);
        cluster.is_calm = true;
        settle(&mut cluster, &order);
        cluster.write();
        for event in events {
            happen(&mut cluster, event);
        }
        settle(&mut cluster, &order);
        let status = cluster.plan().status;
        prop_assert!(is_at_rest(&mut cluster) || status.condition("Stalled").is_some(), "{status:?} {cluster}");

        if cluster.wanted() == 0 {
            cluster.edit("replicas", json!(1));
            settle(&mut cluster, &order);
        }
        let data = cluster.serving().and_then(|primary| cluster.server(primary)).map(|server| server.data);
        prop_assert_eq!(data, Some(cluster.acknowledged), "{}", cluster);
    }
}
