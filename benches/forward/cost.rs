//! The forwarder's CPU time and memory.

use std::path::Path;
use std::time::Instant;

use rustix::process::{Resource, getrlimit};

use crate::common::sheet::median;
use crate::common::{forwarder, probe};
use crate::haproxy::Haproxy;
use crate::support::node::newest_valkey;
use crate::support::stores::isolated;
use crate::support::{Client, Group, Program, Spec};
use crate::{Figure, Options};

/// The forwarder's descriptors that belong to no client.
const SPARE_DESCRIPTORS: u64 = 256;

/// One server and one daemon. Replicas would only compete for the cores.
fn start_group(program: &Path) -> Group {
    Spec {
        server: newest_valkey(),
        replicas: 0,
        programs: vec![Program::subject_at(program)],
        quorum: 1,
        node_lines: vec!["maxclients 11000".to_owned()],
        ..Spec::default()
    }
    .start()
}

pub(crate) fn cpu(program: &Path, pipeline: u32, options: &Options) -> Figure {
    let group = start_group(program);
    let (forwarder, haproxy) = (forwarder::start(program, &group, None, &[]), Haproxy::start(&group));
    let proxies =
        [(forwarder.process.pid(), forwarder.port()), (haproxy.process.pid(), haproxy.port.number())];
    let mut samples = [Vec::new(), Vec::new()];
    for round in 0..options.rounds.get() {
        for index in [round % 2, 1 - round % 2] {
            samples[index].push(load(proxies[index], options.requests * pipeline, pipeline));
        }
    }
    let [(own, own_rate), (peer, peer_rate)] = samples.map(|samples| {
        let (times, rates): (Vec<f64>, Vec<f64>) = samples.into_iter().unzip();
        (median(&times), median(&rates))
    });
    Figure {
        name: format!("CPU time per command against HAProxy, pipeline of {pipeline}"),
        detail: format!("{own:.2} and {peer:.2} µs, at {own_rate:.0} and {peer_rate:.0} commands per second"),
        result: own / peer,
        limit: Some(1.3),
    }
}

/// Sends `count` SETs and as many GETs. Returns the proxy's CPU time per command in µs, and the commands per second.
fn load((pid, port): (u32, u16), count: u32, pipeline: u32) -> (f64, f64) {
    let line = format!("-h 127.0.0.1 -p {port} -c 50 -n {count} -P {pipeline} -t set,get -d 100 -q");
    let (before, start) = (probe::cpu(pid), Instant::now());
    let output = isolated("valkey-benchmark").args(line.split(' ')).output().unwrap();
    assert!(output.status.success(), "valkey-benchmark {line}: {output:?}");
    let (used, commands) = (probe::cpu(pid) - before, 2.0 * f64::from(count));
    (used * 1e6 / commands, commands / start.elapsed().as_secs_f64())
}

pub(crate) fn memory(program: &Path, wanted: u64) -> Figure {
    let possible = getrlimit(Resource::Nofile).maximum.map_or(wanted, |most| (most - SPARE_DESCRIPTORS) / 2);
    let count = wanted.min(possible);
    if count < wanted {
        eprintln!("`ulimit -Hn` allows {count} clients instead of {wanted}: each needs two descriptors");
    }
    let group = start_group(program);
    let forwarder = forwarder::start(program, &group, None, &[]);
    let before = forwarder.process.resident_kb();
    let connect = |_| {
        let mut client = Client::connect("127.0.0.1", forwarder.port()).unwrap();
        assert_eq!(client.call(&["SET", "key", &"x".repeat(100)]).text(), "OK");
        client
    };
    let clients: Vec<Client> = (0..count).map(connect).collect();
    let after = forwarder.process.resident_kb();
    assert!(forwarder.process.descriptors() >= 2 * clients.len(), "the forwarder has closed connections");
    Figure {
        name: format!("memory per client with {count} idle clients, KiB"),
        detail: format!("{before} KiB without clients, {after} KiB with them"),
        result: after.saturating_sub(before) as f64 / count as f64,
        limit: Some(16.0),
    }
}
