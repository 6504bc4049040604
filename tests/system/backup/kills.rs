//! kill -9 after each write: what the store lists can be restored, and the next run succeeds.

use std::{fs, thread};

use rustix::process::{Pid, Signal, kill_process};

use super::cluster::{filled_cluster, own_slots, serve};
use super::data::{add_noise, assert_equal, content, filled};
use super::site::{Ended, NAME, Site, VEDETTE, address, take};
use crate::support::cluster::Cluster;
use crate::support::node::{NodeSpec, server_of_this_test};
use crate::support::store_proxy::{Fault, StoreProxy};
use crate::support::stores::S3;
use crate::support::{Node, poll};

/// The system calls that change a folder, or end a change of a file. `?` allows that a processor lacks one.
const CHANGES: &str =
    "?mkdir,mkdirat,?rename,?renameat,renameat2,?link,linkat,?unlink,unlinkat,?rmdir,fsync,fdatasync";

/// Calls `attempt` with 1, 2, 3 and so on, until it returns that its command wasn't killed. Returns the kills.
fn each_point(mut attempt: impl FnMut(usize) -> bool) -> usize {
    (1..100).find(|point| !attempt(*point)).expect("the command never ends") - 1
}

/// Kills the command after this many writes to S3. Returns false if it has ended before.
fn kill_after_write(site: &Site, proxy: &StoreProxy, line: &str, writes: usize) -> bool {
    proxy.set(Fault::SilentAfterWrites(writes));
    let mut running = site.start(line);
    let is_killed = poll("the command ends, or waits for its last write", || match running.process.ended() {
        Some(_) => Ok(false),
        None => proxy.is_silent().then_some(true).ok_or("it runs"),
    });
    if is_killed {
        running.process.kill();
    } else {
        running.wait().ok();
    }
    proxy.set(Fault::None);
    is_killed
}

/// Kills the command after this many changes of files. Returns false if it has ended before.
///
/// strace counts the calls of each thread apart, and any thread may make the next one. So it stops the command after each
/// call, and the stops are counted here.
fn kill_after_change(site: &Site, line: &str, count: usize) -> bool {
    let trace = site.path("trace");
    fs::write(&trace, "").unwrap();
    let mut command = site.program("strace");
    command.args([
        "-f",
        "-e",
        &format!("trace={CHANGES}"),
        "-e",
        &format!("inject={CHANGES}:signal=STOP"),
        "-o",
    ]);
    command.arg(&trace).arg(VEDETTE).args(site.words(line));
    let running = thread::spawn(move || command.output().unwrap());
    for stop in 1..=count {
        let stopped = poll("the command stops or ends", || {
            match stops(&fs::read_to_string(&trace).unwrap()).get(stop - 1) {
                None if !running.is_finished() => Err("it runs"),
                stopped => Ok(stopped.copied()),
            }
        });
        let Some(stopped) = stopped else { break };
        kill_process(stopped, if stop == count { Signal::KILL } else { Signal::CONT }).unwrap();
    }
    let ended = Ended::of(line, &running.join().unwrap());
    ended.status.is_none() || ended.ok().status.is_none()
}

/// For each stop in a trace, the thread that has received the signal.
fn stops(trace: &str) -> Vec<Pid> {
    let (mut stops, mut receiver) = (Vec::new(), None);
    for (thread, event) in trace.lines().filter_map(|line| line.split_once(' ')) {
        if event.contains("--- SIGSTOP ") {
            receiver = Some(thread);
        } else if event.contains("--- stopped by SIGSTOP") && receiver == Some(thread) {
            stops.extend(receiver.take().and_then(|thread| Pid::from_raw(thread.parse().unwrap())));
        }
    }
    stops
}

/// All listed snapshots are whole, and one of them is known to be.
#[track_caller]
fn assert_sound(site: &Site) {
    assert!(site.listed().iter().any(|snapshot| snapshot["verified"]["result"] == "checksum"));
    site.run(&format!("backup verify {NAME} --all")).ok();
}

/// The commands that write to a store. Each starts with two snapshots.
fn commands(node: &Node) -> [String; 3] {
    [
        format!("{} --keep 1", take(node)),
        format!("backup verify {NAME} --all"),
        format!("backup prune {NAME} --keep 1"),
    ]
}

fn reset(site: &Site, node: &Node) {
    site.take(node, "--keep 1");
    site.take(node, "");
    assert_eq!(site.names().len(), 2);
}

#[test]
fn after_each_write_to_s3() {
    let (s3, node) = (S3::start(None), filled());
    let proxy = StoreProxy::start(s3.port());
    let site = Site::with_s3(&s3, proxy.port());
    for line in commands(&node) {
        let kills = each_point(|writes| {
            reset(&site, &node);
            let is_killed = kill_after_write(&site, &proxy, &line, writes);
            assert_sound(&site);
            is_killed
        });
        assert!(kills >= 2, "{line}: {kills}");
    }
}

#[test]
fn after_each_write_of_a_first_upload_in_parts() {
    let node = filled();
    add_noise(&node, 9);
    let kills = each_point(|writes| {
        let s3 = S3::start(None);
        let proxy = StoreProxy::start(s3.port());
        let site = Site::with_s3(&s3, proxy.port());
        let is_killed = kill_after_write(&site, &proxy, &take(&node), writes);
        if site.names().is_empty() {
            site.refuses_restore("");
            site.take(&node, "");
        }
        site.run(&format!("restore {NAME} --into data")).ok();
        is_killed
    });
    // The format, the start of the upload, two parts, its end, the description, the verification.
    assert!(kills >= 7, "{kills}");
}

#[test]
fn at_each_change_of_a_store_in_a_folder() {
    let (site, node) = (Site::new(), filled());
    for line in commands(&node) {
        let kills = each_point(|count| {
            reset(&site, &node);
            let is_killed = kill_after_change(&site, &line, count);
            assert_sound(&site);
            is_killed
        });
        assert!(kills >= 2, "{line}: {kills}");
    }
}

/// A Pod repeats its restore with `--skip-if-data`, which must not take half a restore for data.
#[test]
fn at_each_change_of_the_folder_of_a_restore() {
    let (site, node, program) = (Site::new(), filled(), server_of_this_test());
    site.take(&node, "");
    let expected = content(&node);
    for source in [String::new(), format!("--live --node {}", address(&node))] {
        let line = format!("restore {NAME} --into data --skip-if-data {source}");
        let kills = each_point(|count| {
            let is_killed = kill_after_change(&site, &line, count);
            site.run(&line).ok();
            for setting in ["appendonly no", "appendonly yes"] {
                assert_eq!(content(&site.serve("data", program, &[setting])), expected, "{count}");
            }
            fs::remove_dir_all(site.path("data")).unwrap();
            is_killed
        });
        assert!(kills >= 4, "{line}: {kills}");
    }
    site.run(&format!("restore {NAME} --into data")).ok();
    assert_equal(&site.serve("data", program, &[]), &node);
}

/// The data of a shard must never be left without its slots, nor the slots without the data.
#[test]
fn at_each_change_of_the_folder_of_a_shard() {
    let (site, program) = (Site::new(), server_of_this_test());
    let cluster = filled_cluster(program, 2, 1);
    site.take(&cluster.nodes[0], "");
    let line = format!("restore {NAME} --into data --skip-if-data --shard 1 --shards 2");
    let kills = each_point(|count| {
        let is_killed = kill_after_change(&site, &line, count);
        site.run(&line).ok();
        let mut new = Cluster::unformed(&NodeSpec::default(), 0);
        serve(&mut new, &site, "data", program, ["appendonly yes", "appendonly no"][count % 2]);
        assert_eq!(own_slots(&new, 0), "8192-16383", "{count}");
        assert_eq!(new.ok(0, &["DEBUG", "DIGEST"]), cluster.ok(1, &["DEBUG", "DIGEST"]));
        drop(new);
        fs::remove_dir_all(site.path("data")).unwrap();
        is_killed
    });
    assert!(kills >= 5, "{kills}");

    // A node that saves no data keeps its id.
    site.shell("mkdir data; echo precious >data/nodes.conf").ok();
    site.run(&line).ok().says("nodes.conf");
    assert_eq!(fs::read(site.path("data/nodes.conf")).unwrap(), b"precious\n");
}
