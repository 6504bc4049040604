//! The size that the operator of commit 8afec87 stored for a group that had grown from 64Mi to 96Mi.

use serde_json::Value;

use super::size::MIB;
use super::{Record, Resource};
use crate::operator::types::RedisGroup;

fn stored(name: &str) -> Value {
    let path = format!("{}/../../tests/released/stored/8afec87/{name}.json", env!("CARGO_MANIFEST_DIR"));
    serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap()
}

#[test]
fn the_released_record_keeps_each_value() {
    let stored = stored("size");
    let record: Record = serde_json::from_value(stored.clone()).unwrap();
    assert_eq!(record.chosen[Resource::Memory], 96 * MIB);
    let written = serde_json::to_value(record).unwrap();
    for (name, value) in stored.as_object().unwrap() {
        assert_eq!(&written[name], value, "{name}");
    }
}

#[test]
fn the_released_group_keeps_its_bounds_and_its_size() {
    let stored = stored("redisgroup-autoscale");
    let group: RedisGroup = serde_json::from_value(stored.clone()).unwrap();
    assert_eq!(Record::from_status(group.status.size.as_ref()).chosen[Resource::Memory], 96 * MIB);
    let written = serde_json::to_value(group).unwrap();
    for place in ["/spec/autoscale", "/status/size"] {
        for (name, value) in stored.pointer(place).unwrap().as_object().unwrap() {
            assert_eq!(&written.pointer(place).unwrap()[name], value, "{place}/{name}");
        }
    }
}
