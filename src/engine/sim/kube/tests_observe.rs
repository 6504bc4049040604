//! Scenarios of fleets that observe Sentinels: they give clients the Sentinels' primary, route the Service to
//! it, and change no data node.

use std::time::Duration;

use super::run::{SIZE, without_daemons};
use super::world::{PORT, World};

/// Time between two hellos.
const HELLO: Duration = Duration::from_secs(2);
const SENTINELS: usize = 3;

/// The state that all Sentinels agree on.
struct Sentinels {
    /// Index of the primary's Pod, and the config epoch.
    primary: usize,
    epoch: u64,
    /// Changes when the Sentinels are replaced by other processes.
    generation: usize,
}

impl Sentinels {
    const fn new() -> Self {
        Self { primary: 0, epoch: 0, generation: 0 }
    }

    /// Each Sentinel publishes its hello on every data node.
    fn publish_hellos(&self, world: &mut World) {
        let (ip, name) = (world.pods[self.primary].ip.clone(), world.pods[self.primary].name.clone());
        world.rules.named.insert(name);
        for sentinel in 0..SENTINELS {
            let (id, epoch) = (format!("s{sentinel}-{}", self.generation), self.epoch);
            let hello = format!("10.9.9.{sentinel},26379,{id},{epoch},g,{ip},{PORT},{epoch}");
            for pod in 0..world.pods.len() {
                world.ask_node(pod, &["PUBLISH", "__sentinel__:hello", &hello]);
            }
        }
    }

    /// Publishes hellos until a condition holds.
    fn until(&self, world: &mut World, what: &str, seconds: u64, holds: impl Fn(&World) -> bool) {
        let end = world.now + Duration::from_secs(seconds);
        while world.now < end {
            self.publish_hellos(world);
            if world.run_to(HELLO, &holds) {
                return;
            }
            assert_eq!(world.rules.broken, None, "{}", world.log.join("\n"));
        }
        panic!("{}\n{what}: {:?}", world.log.join("\n"), world.rules.broken);
    }

    /// The Sentinels promote another node.
    fn fail_over_to(&mut self, world: &mut World, to: usize) {
        let ip = world.pods[to].ip.clone();
        world.note(|| format!("the Sentinels promote redis-{to}"));
        world.ask_node(to, &["SLAVEOF", "NO", "ONE"]);
        for other in (0..world.pods.len()).filter(|other| *other != to) {
            world.ask_node(other, &["SLAVEOF", &ip, &PORT.to_string()]);
        }
        (self.primary, self.epoch) = (to, self.epoch + 1);
    }
}

/// A fleet that observes.
fn observing_fleet(seed: u64) -> World {
    let mut world = without_daemons(
        seed,
        &[("vedette.dev/quorum", "2"), ("vedette.dev/down-after-milliseconds", "1000")],
    );
    for at in 0..SIZE {
        world.daemons[at].observes = true;
        world.start_daemon(at, SIZE);
    }
    world
}

impl World {
    /// Whether all daemons and the Service have this Pod as the primary.
    fn follow(&self, pod: usize) -> bool {
        let answers = (0..SIZE).all(|at| {
            self.daemons[at].engine.is_none()
                || self.owned_answer(at).is_some_and(|(host, _)| host == self.pods[pod].ip)
        });
        answers && self.selected("redis").as_ref() == Some(&self.pods[pod].name)
    }

    fn service_epoch(&self) -> u64 {
        self.api.services["redis"].annotations["vedette.dev/epoch"].parse().unwrap()
    }
}

#[test]
fn replacing_the_sentinels_keeps_the_primary() {
    let (mut world, mut sentinels) = (observing_fleet(1), Sentinels::new());
    sentinels.until(&mut world, "the Sentinels' primary is followed", 10, |world| world.follow(0));
    let writes = world.api.writes;
    sentinels.until(&mut world, "a minute", 60, |world| world.now.as_micros() > 1_060_000_000);
    let written = world.api.writes - writes;
    assert!((50..=100).contains(&written), "{written}: only the members' own Leases");
    world.kill_container(0);
    sentinels.fail_over_to(&mut world, 1);
    sentinels.until(&mut world, "their failover is followed", 3, |world| world.follow(1));
    assert_eq!(world.service_epoch(), 1);
    assert!(world.lease().is_none());
    world.start_container(0, false);
    let ip = world.pods[1].ip.clone();
    world.ask_node(0, &["SLAVEOF", &ip, &PORT.to_string()]);
    world.run_for(Duration::from_secs(10));
    // The daemons stop observing, one after another.
    for at in 0..SIZE {
        world.kill_daemon(at);
        world.daemons[at].observes = false;
        world.start_daemon(at, SIZE);
        world.run_for(Duration::from_secs(3));
    }
    assert!(world.run_to(Duration::from_secs(30), |world| world.agree_on(1)), "{}", world.log.join("\n"));
    assert_eq!(world.rules.broken, None);
    assert!(world.lease().unwrap().epoch() > 1000);
    assert_eq!(world.rules.commands, Vec::<String>::new(), "nothing had to be changed");
    // From now on the fleet's own members fail the group over.
    world.kill_container(1);
    assert!(world.run_to(Duration::from_secs(30), |world| world.agree_on(0) || world.agree_on(2)));
    assert_eq!(world.rules.broken, None);
}

#[test]
fn a_lease_has_priority_over_the_sentinels() {
    let (mut world, sentinels) = (observing_fleet(2), Sentinels::new());
    for at in 0..SIZE {
        world.kill_daemon(at);
        world.daemons[at].observes = false;
        world.start_daemon(at, SIZE);
    }
    assert!(world.run_to(Duration::from_secs(30), |world| world.agree_on(0)));
    let epoch = world.lease().unwrap().epoch();
    for at in 0..SIZE {
        world.kill_daemon(at);
        world.daemons[at].observes = true;
        world.start_daemon(at, SIZE);
    }
    let others = Sentinels { primary: 2, epoch: 7, ..sentinels };
    others.until(&mut world, "the Lease has priority", 30, |world| world.now.as_micros() > 1_025_000_000);
    assert!(world.follow(0));
    // The Lease is deleted: the fleet follows the Sentinels, with a higher epoch.
    let seen = world.api.delete_lease("v-group-g");
    world.notify_watches(&seen);
    others.until(&mut world, "the Sentinels are followed", 30, |world| world.follow(2));
    assert!(world.service_epoch() > epoch, "{} after {epoch}", world.service_epoch());
}

#[test]
fn observing_daemons_agree_after_random_faults() {
    for seed in 0..10 {
        let (mut world, mut sentinels) = (observing_fleet(seed), Sentinels::new());
        world.note(|| format!("seed {seed}"));
        for _ in 0..20 {
            sentinels.publish_hellos(&mut world);
            let pause = Duration::from_millis(world.rng.range(100, 4000));
            world.run_for(pause);
            let (daemon, pod) = (world.rng.index(SIZE), world.rng.index(3));
            match world.rng.below(9) {
                0 | 1 if sentinels.primary != pod => sentinels.fail_over_to(&mut world, pod),
                2 => {
                    // The Sentinels are replaced by new ones that start at epoch 0.
                    sentinels.fail_over_to(&mut world, pod);
                    (sentinels.epoch, sentinels.generation) = (0, sentinels.generation + 1);
                }
                3 => {
                    world.kill_daemon(daemon);
                    world.start_daemon(daemon, SIZE);
                }
                4 => {
                    let unreachable = world.api_faults.unreachable;
                    world.set_api_unreachable(!unreachable);
                }
                5 => world.api_faults.watch_lag = Duration::from_millis(world.rng.below(3000)),
                6 => {
                    (world.api_faults.refused, world.api_faults.failed) =
                        (world.rng.below(300), world.rng.below(300));
                }
                7 => {
                    let (one, other) = (world.daemons[daemon].ip.clone(), world.pods[pod].ip.clone());
                    world.cut_path(&one, &other);
                }
                _ => {
                    let mut service = world.api.services["redis"].clone();
                    let name = world.pods[pod].name.clone();
                    service.selector.insert("statefulset.kubernetes.io/pod-name".to_owned(), name);
                    let seen = world.api.put_service(service);
                    if !world.api_faults.unreachable {
                        world.notify_watches(&seen);
                    }
                }
            }
        }
        if world.api_faults.unreachable {
            world.set_api_unreachable(false);
        }
        (world.api_faults.refused, world.api_faults.failed, world.api_faults.watch_lag) =
            (0, 0, Duration::ZERO);
        for (one, other) in world.cut.clone() {
            world.heal_path(&one, &other);
        }
        let last = sentinels.primary;
        // An administrator's changes are reverted after a minute at most.
        sentinels.until(&mut world, &format!("seed {seed}"), 120, |world| world.follow(last));
        assert!(world.lease().is_none());
    }
}
