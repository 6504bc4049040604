//! The mark that the daemon of commit d2ae309 stored in a primary with one replica.

use serde_json::Value;
use vedette::protocol::copy::Place;
use vedette::protocol::mark::{FUNCTION, Mark};

use super::read;
use crate::support::Node;
use crate::support::node::{NodeSpec, REDIS};

#[test]
fn a_stored_mark_is_read_and_replaced() {
    let stored: Value = serde_json::from_str(&read("tests/released/stored/d2ae309/mark.json")).unwrap();
    let node = Node::start(&NodeSpec { program: REDIS, ..NodeSpec::default() });
    assert!(!node.call(&["FUNCTION", "LOAD", stored["library_code"].as_str().unwrap()]).is_error());

    let mark = Mark::parse(&node.call(&["FCALL_RO", FUNCTION, "0"]).text()).unwrap();
    let place = Place::new(stored["master_replid"].as_str().unwrap(), 1766);
    assert_eq!(mark, Mark { place, activity: 5, replicas: 1 });

    let next = Mark { activity: mark.activity + 1, ..mark };
    assert_eq!(node.call(&["FUNCTION", "DELETE", &mark.name()]).text(), "OK");
    assert_eq!(node.call(&["FUNCTION", "LOAD", &next.code()]).text(), next.name());
}
