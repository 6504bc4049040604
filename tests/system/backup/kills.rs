//! kill -9 after each write: what the store lists can be restored, and the next run succeeds.

use std::fs;

use super::cluster::{filled_cluster, own_slots, serve};
use super::data::{add_noise, assert_equal, content, filled};
use super::site::{Ended, NAME, Site, VEDETTE, address, take};
use crate::support::cluster::Cluster;
use crate::support::node::server_of_this_test;
use crate::support::store_proxy::{Fault, StoreProxy};
use crate::support::stores::S3;
use crate::support::{Node, poll};

/// The system calls that change a folder, or end a change of a file. `?` allows that a processor lacks one.
const CHANGES: [&str; 6] = [
    "?mkdir,mkdirat",
    "?rename,?renameat,renameat2",
    "?link,linkat",
    "?unlink,unlinkat,?rmdir",
    "fsync",
    "fdatasync",
];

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

/// Kills the command when one of its threads makes one of `calls` for the `count`th time.
fn kill_at_call(site: &Site, line: &str, calls: &str, count: usize) -> bool {
    let mut command = site.program("strace");
    command.args(["-f", "-o", "/dev/null", "-e", &format!("trace={calls}")]);
    command.args(["-e", &format!("inject={calls}:signal=KILL:when={count}"), VEDETTE]).args(site.words(line));
    let ended = Ended::of(line, &command.output().unwrap());
    ended.status.is_none() || ended.ok().status.is_none()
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
        let kills = CHANGES.map(|calls| {
            each_point(|count| {
                reset(&site, &node);
                let is_killed = kill_at_call(&site, &line, calls, count);
                assert_sound(&site);
                is_killed
            })
        });
        assert!(kills.iter().sum::<usize>() >= 2, "{line}: {kills:?}");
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
        let kills = CHANGES.map(|calls| {
            each_point(|count| {
                let is_killed = kill_at_call(&site, &line, calls, count);
                site.run(&line).ok();
                for setting in ["appendonly no", "appendonly yes"] {
                    assert_eq!(
                        content(&site.serve("data", program, &[setting])),
                        expected,
                        "{calls} {count}"
                    );
                }
                fs::remove_dir_all(site.path("data")).unwrap();
                is_killed
            })
        });
        assert!(kills.iter().sum::<usize>() >= 4, "{line}: {kills:?}");
    }
    site.run(&format!("restore {NAME} --into data")).ok();
    assert_equal(&site.serve("data", program, &[]), &node);
}

/// The data of a shard must never be left without its slots, nor the slots without the data.
#[test]
fn at_each_rename_and_deletion_in_the_folder_of_a_shard() {
    let (site, program) = (Site::new(), server_of_this_test());
    let cluster = filled_cluster(program, 2, 1);
    site.take(&cluster.nodes[0], "");
    let line = format!("restore {NAME} --into data --skip-if-data --shard 1 --shards 2");
    let kills = [CHANGES[1], CHANGES[3]].map(|calls| {
        each_point(|count| {
            let is_killed = kill_at_call(&site, &line, calls, count);
            site.run(&line).ok();
            let mut new = Cluster::unformed(&Default::default(), 0);
            serve(&mut new, &site, "data", program, ["appendonly yes", "appendonly no"][count % 2]);
            assert_eq!(own_slots(&new, 0), "8192-16383", "{calls} {count}");
            assert_eq!(new.ok(0, &["DEBUG", "DIGEST"]), cluster.ok(1, &["DEBUG", "DIGEST"]));
            drop(new);
            fs::remove_dir_all(site.path("data")).unwrap();
            is_killed
        })
    });
    assert!(kills[0] >= 3, "{kills:?}");

    // A node that saves no data keeps its id.
    site.shell("mkdir data; echo precious >data/nodes.conf").ok();
    site.run(&line).ok().says("nodes.conf");
    assert_eq!(fs::read(site.path("data/nodes.conf")).unwrap(), b"precious\n");
}
