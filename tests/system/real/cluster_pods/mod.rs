//! `vedette boot cluster`, `ready --cluster` and `leave --cluster`, without an operator.

mod moves;
mod outside;
mod pods;

use std::fs;
use std::process::{Command, Stdio};

use rustix::process::Signal;

use self::pods::{IN_MEMORY, ON_DISK, Pods, ip};
use crate::support::node::{REDIS, VALKEY, newest_redis, newest_valkey, redis_8_8, server_of_this_test};
use crate::support::{Certs, Client, Process, eventually, poll};

fn restart_all(pods: &mut Pods, hosts: [usize; 6], publish: impl FnOnce(&Pods)) {
    for pod in 0..6 {
        eventually("the append-only file is complete", || {
            let info = pods.ask(pod, &["INFO", "persistence"]);
            ["aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0"].iter().all(|field| info.contains(field))
        });
    }
    (0..6).for_each(|pod| pods.kill(pod));
    pods.hosts = hosts.into();
    publish(pods);
    (0..6).for_each(|pod| pods.start(pod));
}

fn all_pods_return_at_new_addresses(program: &'static str, certs: Option<Certs>) {
    let mut pods = Pods::formed(program, ON_DISK, certs);
    restart_all(&mut pods, [11, 12, 13, 14, 15, 16], Pods::publish);
    pods.wait();
    assert_eq!(pods.missing_keys(), 0);

    // Each Pod has the old address of another one, and DNS knows nothing of it.
    restart_all(&mut pods, [12, 13, 11, 15, 16, 14], |pods| pods.publish_as(&[11, 12, 13, 14, 15, 16], &[]));
    pods.wait();
    assert_eq!(pods.missing_keys(), 0);

    // Only the Service's name is up to date.
    restart_all(&mut pods, [21, 22, 23, 24, 25, 26], |pods| {
        pods.publish_as(&[12, 13, 11, 15, 16, 14], &pods.hosts);
    });
    pods.wait();
    assert_eq!(pods.missing_keys(), 0);
}

#[test]
fn all_pods_return_at_new_addresses_on_redis_7() {
    all_pods_return_at_new_addresses(REDIS, None);
}

#[test]
fn all_pods_return_at_new_addresses_on_redis_8_8() {
    all_pods_return_at_new_addresses(redis_8_8(), None);
}

#[test]
fn all_pods_return_at_new_addresses_on_valkey_with_tls() {
    all_pods_return_at_new_addresses(newest_valkey(), Some(Certs::new()));
}

#[test]
fn late_dns_is_awaited_and_a_node_of_another_cluster_is_left_alone() {
    let mut pods = Pods::formed(server_of_this_test(), ON_DISK, None);
    // It has the same users, and gets the old address of a primary.
    let mut other = None;
    restart_all(&mut pods, [11, 12, 13, 14, 15, 16], |pods| {
        let dir = tempfile::tempdir().unwrap();
        let mut command = Command::new(server_of_this_test());
        command
            .arg(pods.data(0).with_file_name("redis.conf"))
            .args(["--bind", &ip(1), "--dir"])
            .arg(dir.path());
        other = Some((Process::spawn("the other node", command, dir.path()), dir));
        poll("it answers", || Client::connect(&ip(1), pods.port.number()));
    });
    (0..6).for_each(|pod| pods.wait_for_server(pod));
    assert!(pods.ready(3).unwrap_err().contains("not ready"));
    pods.publish();
    pods.wait();
    assert_eq!(pods.missing_keys(), 0);
    let mut other = Client::connect(&ip(1), pods.port.number()).unwrap();
    assert_eq!(other.call(&["CLUSTER", "NODES"]).text().lines().count(), 1);
    assert!(other.call(&["INFO", "stats"]).text().contains("sync_full:0"));
}

fn primaries_without_data_become_replicas(program: &'static str, certs: Option<Certs>) {
    let mut pods = Pods::formed(program, IN_MEMORY, certs);
    // The snapshot is older than the last write.
    assert_eq!(pods.ask(0, &["SAVE"]), "OK");
    let mut client = pods.connect(0).unwrap();
    assert_eq!(client.call(&["SET", "b", "new"]).text(), "OK");
    assert_eq!(client.call(&["WAIT", "1", "20000"]).text(), "1");
    pods.start(0);
    pods.wait();
    assert!(pods.log(0).contains("sent CLUSTER FAILOVER FORCE"), "{}", pods.log(0));
    assert_eq!(
        (pods.is_primary(0), pods.missing_keys(), pods.on_owner(&["GET", "b"])),
        (false, 0, "new".into())
    );

    // No majority is left for an election.
    [1, 2].into_iter().for_each(|pod| pods.kill(pod));
    [1, 2].into_iter().for_each(|pod| pods.start(pod));
    pods.wait();
    assert!((pods.log(1) + &pods.log(2)).contains("sent CLUSTER FAILOVER TAKEOVER"));
    assert_eq!((pods.is_primary(1), pods.is_primary(2), pods.missing_keys()), (false, false, 0));
}

#[test]
fn primaries_without_data_become_replicas_on_redis_7_with_tls() {
    primaries_without_data_become_replicas(REDIS, Some(Certs::new()));
}

#[test]
fn primaries_without_data_become_replicas_on_valkey() {
    primaries_without_data_become_replicas(newest_valkey(), None);
}

#[test]
fn an_empty_primary_waits_for_a_silent_replica_but_not_for_an_empty_or_replaced_one() {
    let mut pods = Pods::formed(newest_redis(), IN_MEMORY, None);
    pods.process(3).pause();
    pods.start(0);
    pods.wait_for_log(0, "which may have the only copy");
    pods.process(0).signal(Signal::TERM);
    assert_eq!(pods.process(0).wait().code(), Some(1));
    pods.start(0);
    pods.wait_for_log(0, "which may have the only copy");
    assert!(pods.ready(0).unwrap_err().contains("does not answer"));
    pods.process(3).signal(Signal::CONT);
    pods.wait();
    assert_eq!((pods.is_primary(0), pods.missing_keys()), (false, 0));

    [1, 4].into_iter().for_each(|pod| pods.kill(pod));
    [1, 4].into_iter().for_each(|pod| pods.start(pod));
    pods.wait_for_log(1, "All keys in the slots 5461-10921 are lost");
    pods.wait();

    [2, 5].into_iter().for_each(|pod| pods.kill(pod));
    fs::remove_file(pods.data(5).join("nodes.conf")).unwrap();
    [2, 5].into_iter().for_each(|pod| pods.start(pod));
    pods.wait_for_log(2, "All keys in the slots 10922-16383 are lost");
    poll("the primary is ready", || pods.ready(2));
    poll("the new node is not", || {
        pods.ready(5).err().filter(|why| why.contains("has no slots")).ok_or("other")
    });
}

#[test]
fn a_damaged_file_stops_the_start_and_a_restored_node_just_starts() {
    let mut pods = Pods::new(server_of_this_test(), 1, IN_MEMORY, None);
    pods.start(0);
    pods.wait_for_server(0);
    pods.ok(0, &["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]);
    eventually("it accepts a write", || pods.ask(0, &["SET", "a", "1"]) == "OK");
    pods.ok(0, &["SAVE"]);
    pods.kill(0);
    let (path, whole) = (pods.data(0).join("nodes.conf"), pods.nodes_file(0));
    for (text, expected) in [
        ("", "it is empty, but the server has data"),
        (&whole[..whole.find("vars").unwrap()], "it is cut off"),
        (&whole.replace("0-16383", "0-99999"), "line 1: '0-99999' is not a slot"),
    ] {
        fs::write(&path, text).unwrap();
        pods.start(0);
        assert_eq!(pods.process(0).wait().code(), Some(1));
        assert!(pods.log(0).contains(expected), "{}", pods.log(0));
        assert_eq!(pods.nodes_file(0), text);
    }
    let restored = format!(
        "{} :0@0 myself,master - 0 0 1 connected 0-16383\nvars currentEpoch 1 lastVoteEpoch 0\n",
        "a".repeat(40)
    );
    fs::write(&path, restored).unwrap();
    pods.start(0);
    eventually("it has the key", || pods.ask(0, &["GET", "a"]) == "1");
    assert!(!pods.log(0).contains("lost"), "{}", pods.log(0));
    let output = pods.tool(0, &["leave"]).output().unwrap();
    assert!(
        output.status.success() && String::from_utf8_lossy(&output.stdout).contains("has no replica"),
        "{output:?}"
    );
}

/// Runs `vedette leave` on Pod 0, and `meanwhile` after each write. Returns the output.
fn leave_under_writes(pods: &Pods, mut meanwhile: impl FnMut()) -> String {
    let mut command = pods.tool(0, &["leave", "--within", "280"]);
    command.arg("--log").arg(pods.data(0).join("leave.txt"));
    let mut leave = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut acknowledged = 0;
    eventually("the command ends", || {
        for _ in 0..200 {
            let reply = [0, 3]
                .into_iter()
                .map(|pod| pods.ask(pod, &["INCR", "b"]))
                .find_map(|reply| reply.parse().ok());
            acknowledged += u64::from(reply.is_some());
            assert_eq!(reply.unwrap_or(acknowledged), acknowledged);
        }
        meanwhile();
        leave.try_wait().unwrap().is_some()
    });
    let output = leave.wait_with_output().unwrap();
    assert!(output.status.success() && !pods.is_primary(0), "{output:?}");
    assert_eq!(pods.ask(3, &["GET", "b"]), acknowledged.to_string());
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn a_primary_with_tls_leaves_without_losing_a_write_and_gives_up_without_a_running_replica() {
    let mut pods = Pods::formed(newest_valkey(), ON_DISK, Some(Certs::new()));
    assert!(leave_under_writes(&pods, || {}).ends_with("is no longer the primary\n"));
    let output = pods.tool(0, &["leave"]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("is not a primary"), "{output:?}");

    // Valkey 9 can list another port for clients.
    if pods.ask(5, &["CONFIG", "SET", "cluster-announce-client-port", "1"]) == "OK" {
        eventually("the primary lists that port", || pods.ask(2, &["CLUSTER", "NODES"]).contains(":1@"));
        let output = pods.tool(2, &["leave", "--within", "280"]).output().unwrap();
        assert!(output.status.success() && pods.is_primary(5), "{output:?}");
    }

    pods.kill(4);
    let mut leave = Process::spawn("leave", pods.tool(1, &["leave", "--within", "86400"]), &pods.data(4));
    assert_eq!(leave.wait().code(), Some(1));
    assert!(pods.log(4).contains("still the primary: the replica 'cache-4."), "{}", pods.log(4));
}

#[test]
fn a_leaving_primary_waits_for_a_replica_that_synchronizes() {
    let mut pods = Pods::formed(REDIS, IN_MEMORY, None);
    pods.ok(0, &["CONFIG", "SET", "repl-diskless-sync-delay", "1000"]);
    pods.kill(3);
    fs::remove_file(pods.data(3).join("dump.rdb")).unwrap();
    pods.start(3);
    eventually("the replica waits for the data", || {
        pods.ask(0, &["INFO", "replication"]).contains("wait_bgsave")
    });
    poll("the reason", || {
        pods.ready(3).err().filter(|why| why.contains("not finished a synchronization")).ok_or("other")
    });
    let log = pods.data(0).join("leave.txt");
    let output = leave_under_writes(&pods, || {
        if fs::read_to_string(&log).is_ok_and(|text| text.contains("waiting for a replica")) {
            pods.ok(0, &["CONFIG", "SET", "repl-diskless-sync-delay", "0"]);
        }
    });
    assert!(output.contains("sent CLUSTER FAILOVER"), "{output}");
    assert_eq!(pods.missing_keys(), 0);
}

#[test]
fn a_node_starts_that_has_saved_a_replica_with_its_former_shard() {
    let mut pods = Pods::new(VALKEY, 1, ON_DISK, None);
    let [own, replica, shard, former] = ["a", "b", "c", "d"].map(|letter| letter.repeat(40));
    let file = format!(
        "{own} :0@0,,shard-id={shard} myself,master - 0 0 1 connected\n\
         {replica} :0@0,,shard-id={former} slave,noaddr {own} 0 0 1 connected\nvars currentEpoch 1 lastVoteEpoch 0\n"
    );
    fs::create_dir_all(pods.data(0)).unwrap();
    fs::write(pods.data(0).join("nodes.conf"), file).unwrap();
    pods.start(0);
    pods.wait_for_server(0);
    assert_eq!(pods.ask(0, &["CLUSTER", "MYID"]), own);
}
