//! Sequences of edits to a group with volumes, while clients write. After each edit the group has every acknowledged
//! write. The test kills the operator after each of its writes.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use crate::k8s::site::{Site, Writers};
use crate::support::{eventually, poll, rounds};

#[derive(Clone, Copy, Debug)]
enum Edit {
    Replicas(u8),
    /// Stop all instances, and then start with this number.
    StopAndStart(u8),
    /// As `kubectl replace --force`: the old Pods still end when the new group exists.
    CreateAgain,
    MovePrimaryToLastPod,
    /// Whether the servers write an append-only file. The next Pod ignores the snapshot if they do.
    AppendOnly(bool),
    MinReplicas,
    ReplaceAllPods,
    DeletePrimary,
    TooLittleMemory,
    /// Whether the group has bounds.
    Autoscale(bool),
}

struct Session<'s> {
    site: &'s Site,
    spec: Value,
    writers: Writers,
    password: String,
}

impl<'s> Session<'s> {
    fn start(site: &'s Site) -> Self {
        let spec = json!({"replicas": 2, "storage": {"size": "1Gi"}});
        site.apply("cache", spec.clone()).unwrap();
        site.wait_until_ready("cache");
        site.operator.kill_after_each_write();
        Self { site, spec, writers: site.writers("cache"), password: site.password("cache") }
    }

    fn apply(&self) {
        self.site.apply("cache", self.spec.clone()).unwrap();
        self.site.wait_until_ready("cache");
    }

    fn scale(&mut self, replicas: u8) {
        (self.spec["replicas"], self.spec["failover"]) = (replicas.into(), json!({}));
        self.apply();
        assert_eq!(self.site.pods("cache").len(), usize::from(replicas));
    }

    fn carry_out(&mut self, edit: Edit) {
        let site = self.site;
        println!("{edit:?}");
        match edit {
            Edit::Replicas(replicas) => self.scale(replicas),
            Edit::StopAndStart(replicas) => {
                [0, replicas].into_iter().for_each(|replicas| self.scale(replicas));
            }
            Edit::CreateAgain => {
                let old = site.pods("cache");
                site.delete("cache");
                self.apply();
                let is_old = site.pods("cache").iter().any(|pod| old.contains(pod));
                assert!(!is_old, "Ready describes the deleted group");
            }
            Edit::MovePrimaryToLastPod => {
                let (last, _) = site.pods("cache").pop().unwrap();
                let address = format!("{}:6379", site.kubelet.address(&last).unwrap());
                poll("the last Pod is the primary", || {
                    let is_there = site.primary("cache").as_ref() == Some(&last);
                    if is_there {
                        Ok(())
                    } else {
                        Err(site.tell_fleet(&["SENTINEL", "FAILOVER", "cache", "TO", &address]))
                    }
                });
                site.wait_until_ready("cache");
            }
            Edit::AppendOnly(is_on) => {
                self.spec["config"] = if is_on { json!({}) } else { json!({"appendonly": false}) };
                self.apply();
            }
            Edit::MinReplicas if self.spec["replicas"] == 1 => {}
            Edit::MinReplicas => {
                self.spec["failover"] = json!({"minReplicas": 1});
                self.apply();
            }
            Edit::ReplaceAllPods => {
                let (_, uid) = site.pods("cache").remove(0);
                self.spec["template"] = json!({"metadata": {"labels": {"after": uid}}});
                self.apply();
            }
            Edit::DeletePrimary => {
                let primary = site.primary("cache").unwrap();
                let before = site.pods("cache").into_iter().find(|(name, _)| *name == primary).unwrap();
                site.delete_object("v1", "Pod", &primary);
                eventually("the Pod is gone", || !site.pods("cache").contains(&before));
                self.writers.wait_for_writes();
                site.wait_until_ready("cache");
            }
            Edit::Autoscale(is_on) => {
                self.spec["resources"] = json!({"limits": {"memory": "128Mi"}});
                self.spec["autoscale"] = json!({"maxMemory": "1Gi", "maxStorage": "4Gi", "shrink": true});
                self.spec.as_object_mut().unwrap().retain(|field, _| is_on || field != "autoscale");
                self.apply();
                assert_eq!(site.status("cache")["size"]["memory"], json!(is_on.then_some("128Mi")));
            }
            Edit::TooLittleMemory => {
                let mut spec = self.spec.clone();
                spec.as_object_mut().unwrap().remove("autoscale");
                spec["resources"] = json!({"limits": {"memory": "512Ki"}});
                spec["config"]["maxmemory-policy"] = "allkeys-lru".into();
                site.apply("cache", spec).unwrap();
                site.wait_for_reason("cache", "MemoryTooSmall");
                self.writers.check(site, "cache");
                self.apply();
            }
        }
        self.writers.check(site, "cache");
        assert_eq!(site.password("cache"), self.password);
    }
}

#[test]
fn edits_that_once_lost_data_keep_every_acknowledged_write() {
    let site = Site::new(12);
    let mut session = Session::start(&site);
    for edit in [
        Edit::Autoscale(true),
        Edit::MovePrimaryToLastPod,
        Edit::CreateAgain,
        Edit::TooLittleMemory,
        Edit::MovePrimaryToLastPod,
        Edit::StopAndStart(1),
        Edit::Autoscale(false),
        Edit::AppendOnly(false),
        Edit::AppendOnly(true),
    ] {
        session.carry_out(edit);
    }
}

/// `VEDETTE_TEST_ROUNDS` sets the number of sequences, and `VEDETTE_TEST_SEED` the seed of the first.
#[test]
fn random_edits_keep_every_acknowledged_write() {
    let first: u64 = std::env::var("VEDETTE_TEST_SEED").map_or(1, |text| text.parse().unwrap());
    let site = Site::new(12);
    let mut session = Session::start(&site);
    for seed in (first..).take(rounds()) {
        println!("seed {seed}");
        let mut random = StdRng::seed_from_u64(seed);
        for _ in 0..4 {
            let (replicas, is_on) = (random.random_range(1..=3), random.random());
            let all = [
                Edit::Replicas(replicas),
                Edit::StopAndStart(replicas),
                Edit::CreateAgain,
                Edit::MovePrimaryToLastPod,
                Edit::AppendOnly(is_on),
                Edit::MinReplicas,
                Edit::ReplaceAllPods,
                Edit::DeletePrimary,
                Edit::TooLittleMemory,
                Edit::Autoscale(is_on),
            ];
            session.carry_out(*all.choose(&mut random).unwrap());
        }
    }
}
