//! Compares the catalog of directives with real servers.

use vedette::operator::catalog::{Configuration, is_classified};

use crate::support::node::{Node, NodeSpec, REDIS, VALKEY, newest_redis, newest_valkey, redis_8_8};

fn check(program: &'static str) {
    // The default persistence, and the settings that the manual recommends.
    let of_manual =
        "appendonly yes\nmaxmemory 1gb\nmin-replicas-to-write 1\nmin-replicas-max-lag 2\nrepl-backlog-ttl 0";
    for lines in ["save 3600 1", of_manual] {
        let node = Node::start(&NodeSpec { program, lines: vec![lines.to_owned()], ..NodeSpec::default() });
        let directives = node.call(&["CONFIG", "GET", "*"]).fields();
        assert!(directives.contains_key("repl-timeout"));
        let unknown = Vec::from_iter(directives.keys().filter(|name| !is_classified(name)));
        assert!(unknown.is_empty(), "classify {unknown:?} of {program} in src/operator/operator/catalog");
        let mut config = Configuration::default();
        for (name, value) in &directives {
            config.set(name, value);
        }
        assert!(config.violations().is_empty(), "{program}: {:?}", config.violations());
    }
}

#[test]
fn each_directive_is_classified_and_no_default_is_unsafe() {
    for program in [REDIS, VALKEY, newest_redis(), newest_valkey()] {
        check(program);
    }
}

#[test]
fn each_directive_of_redis_8_8_is_classified_and_no_default_is_unsafe() {
    check(redis_8_8());
}
