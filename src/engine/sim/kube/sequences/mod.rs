//! Seeded sequences of faults and administrators' commands, on nodes that restart as real servers do. They run with votes
//! and with Leases, in both modes.
//!
//! `VEDETTE_SIM_SEQUENCES` sets their number, and `VEDETTE_SIM_FROM` the first seed.

mod incidents;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::run::{SIZE, populate};
use super::strict::file;
use super::world::World;
use crate::sim::redis::files::{DELETE, OVERWRITE, Persistence};
use crate::sim::redis::{Durable, FakeRedis};

const RUNS: u64 = 90;
/// Time between two looks at the group.
const PACE: Duration = Duration::from_millis(100);
/// Seconds until the group must be whole after an incident.
const SETTLE_LIMIT: u64 = 120;

type Writes = BTreeSet<u32>;

struct Sequence {
    world: World,
    has_votes: bool,
    is_strict: bool,
    persistence: Persistence,
    /// The nodes of the group, the most recent primary first.
    members: Vec<usize>,
    snapshots: BTreeMap<usize, Durable>,
    next_write: u32,
    /// The writes that the primary must have after the incident.
    required: Writes,
    /// The writes that this incident may lose if its failover is announced as void.
    after_tied_mark: Writes,
}

impl Sequence {
    fn new(seed: u64) -> Self {
        use Persistence::{Aof, AofWithOffset, Nothing, Rdb};
        let (has_votes, is_strict) = (seed % 6 < 4, seed % 2 == 1);
        let mut world = World::empty(seed);
        let persistence = [Rdb, Rdb, Aof, AofWithOffset, Nothing][world.rng.index(5)];
        (world.persistence, world.delayed) = (Some(persistence), Some(Vec::new()));
        (world.has_boot_guard, world.min_replicas) = (is_strict || !has_votes, usize::from(is_strict));
        let annotations = [
            ("vedette.dev/quorum", "2"),
            ("vedette.dev/down-after-milliseconds", "2000"),
            ("vedette.dev/strict", if is_strict { "1" } else { "0" }),
        ];
        populate(&mut world, &annotations);
        world.note(|| format!("--- votes: {has_votes}, strict: {is_strict}, {persistence:?}"));
        world.run_for(Duration::from_secs(6));
        (10..60).for_each(|write| assert!(world.write(0, write)));
        let mut sequence = Self {
            world,
            has_votes,
            is_strict,
            persistence,
            members: vec![0, 1, 2],
            snapshots: BTreeMap::new(),
            next_write: 100,
            required: Writes::new(),
            after_tied_mark: Writes::new(),
        };
        (0..SIZE).for_each(|daemon| sequence.set_up_daemon(daemon));
        sequence
    }

    /// Starts a daemon with only the administrator's lines.
    fn set_up_daemon(&mut self, daemon: usize) {
        let mut first = file(&self.world, daemon);
        first.my_id = Some(self.world.rng.run_id().into());
        first.groups[0].known_sentinels.clear();
        first.groups[0].down_after = Duration::from_secs(2);
        first.groups[0].failover_timeout = Duration::from_secs(10);
        self.world.daemons[daemon].file = self.has_votes.then_some(first);
        self.world.start_daemon(daemon, SIZE);
        if self.has_votes && self.is_strict {
            self.world.command(daemon, &["SENTINEL", "SET", "g", "strict", "1"]);
        }
    }

    /// Runs until a condition holds. Returns whether it does within these seconds.
    fn run_to(&mut self, seconds: u64, holds: impl Fn(&Self) -> bool) -> bool {
        let end = self.world.now + Duration::from_secs(seconds);
        while self.world.now < end && !holds(self) {
            self.world.deliver_delayed();
            self.world.run_for(PACE);
        }
        holds(self)
    }

    fn sleep(&mut self, seconds: u64) {
        self.run_to(seconds, |_| false);
    }

    fn process(&self, node: usize) -> Option<&FakeRedis> {
        self.world.pods[node].redis.as_ref()
    }

    fn is_primary(&self, node: usize) -> bool {
        self.process(node).is_some_and(FakeRedis::is_primary)
    }

    /// The writes in a node's memory, or in its files if it is stopped.
    fn held(&self, node: usize) -> Writes {
        let on_disk = &self.world.pods[node].durable.data[..];
        self.process(node).map_or(on_disk, FakeRedis::data).iter().copied().collect()
    }

    fn held_by(&self, nodes: &[usize]) -> Writes {
        nodes.iter().flat_map(|node| self.held(*node)).collect()
    }

    /// The node that at least this many daemons name.
    fn named_by(&self, daemons: usize) -> Option<usize> {
        let names = |daemon, node: usize| {
            self.world.answer(daemon).is_some_and(|(host, _)| host == self.world.pods[node].ip)
        };
        self.members.iter().copied().find(|node| (0..SIZE).filter(|at| names(*at, *node)).count() >= daemons)
    }

    /// The primary that all daemons name, and that all other nodes follow.
    fn primary(&self) -> Option<usize> {
        let primary = self.named_by(SIZE).filter(|node| self.is_primary(*node))?;
        let follows = |node| {
            let link = self.process(node).and_then(FakeRedis::following);
            link.is_some_and(|(host, _, is_up)| is_up && host == self.world.pods[primary].ip)
        };
        self.members.iter().all(|node| *node == primary || follows(*node)).then_some(primary)
    }

    /// Adds, overwrites or deletes a key. Returns the write if it is acknowledged. Strict mode must keep it if it is confirmed.
    fn write(&mut self, node: usize) -> Option<u32> {
        self.next_write += 1;
        let write = self.next_write | [0, OVERWRITE, DELETE, DELETE][self.world.rng.index(4)];
        self.world.write(node, write).then_some(())?;
        let offset = self.process(node)?.position().1;
        self.world.run_for(Duration::from_millis(10));
        self.world.note(|| format!("--- redis-{node} has acknowledged write {write:x}"));
        if self.is_strict && self.process(node)?.replicas_at(offset) > 0 {
            self.required.insert(write);
        }
        Some(write)
    }

    fn save(&mut self) {
        if self.persistence == Persistence::Rdb {
            let saved = self.members.iter().filter_map(|node| Some((*node, self.process(*node)?.durable())));
            self.snapshots = saved.collect();
        }
    }

    /// The writes in transit are lost with the process. With `erases` its data files are lost, too.
    fn kill(&mut self, node: usize, erases: bool) {
        let before = self.held_by(&self.members);
        for (link, (replica, primary)) in self.world.links.clone() {
            if primary.is_some_and(|(primary, _)| primary == node) {
                self.world.repl_gone(replica, link);
            }
        }
        self.world.kill_container(node);
        if erases {
            self.world.note(|| format!("--- redis-{node} loses its files"));
            self.snapshots.remove(&node);
        }
        if erases || !self.persistence.appends() {
            let durable = &mut self.world.pods[node].durable;
            let saved = self.snapshots.get(&node).cloned().unwrap_or_default();
            *durable = Durable { replica_of: durable.replica_of.take(), ..saved };
        }
        self.required = &self.required - &(&before - &self.held_by(&self.members));
    }

    /// The writes that exist only in the AOFs of stopped replicas whose last mark a running node has too.
    ///
    /// No daemon can see what an AOF has after its last mark, so the running node wins that tie. Strict mode's guarantee
    /// excludes these writes, because all nodes that have them restart.
    fn writes_after_tied_mark(&self) -> Writes {
        let running_marks: Vec<_> =
            self.members.iter().filter_map(|node| self.process(*node)?.durable().mark).collect();
        let (tied, others): (Vec<usize>, Vec<usize>) = self.members.iter().partition(|node| {
            **node != self.members[0]
                && self.persistence.appends()
                && self.process(**node).is_none()
                && self.world.pods[**node].durable.mark.is_some_and(|mark| running_marks.contains(&mark))
        });
        &self.held_by(&tied) - &self.held_by(&others)
    }

    /// Whether the daemons choose no primary, and have said since this line of the log that a person must decide.
    fn is_refused(&self, since: usize) -> bool {
        let is_refusal =
            |line: &String| line.contains("Strict mode refuses") || line.contains("DataDiverged");
        !self.members.iter().any(|node| self.is_primary(*node))
            && self.world.log[since..].iter().any(is_refusal)
    }

    /// Ends all faults, and checks the rules. Returns whether the sequence can go on.
    fn check(&mut self, since: usize) -> bool {
        self.world.note(|| "--- all faults end".to_owned());
        self.world.cut.clear();
        for node in self.members.clone() {
            if self.process(node).is_none() {
                self.world.start_container(node, false);
            }
        }
        // The daemons may not have noticed the last fault yet. After the recovery they need one period of INFO.
        self.sleep(2);
        if self.run_to(SETTLE_LIMIT, |it| it.primary().is_some()) {
            self.sleep(11);
            self.run_to(SETTLE_LIMIT, |it| it.primary().is_some());
        }
        let primary = self.primary().filter(|node| self.write(*node).is_some());
        let kept = primary.map_or_else(|| self.held_by(&self.members), |node| self.held(node));
        let after_tied_mark = std::mem::take(&mut self.after_tied_mark);
        if self.world.log[since..].iter().any(|line| line.contains("+strict-void")) {
            self.required = &self.required - &after_tied_mark;
        }
        let lost = &self.required - &kept;
        if let Some(last) = lost.last() {
            self.world.rules.break_rule(
                "the better copy survives",
                format!("{} writes are lost, such as {last:x}", lost.len()),
            );
        } else if primary.is_none() && !self.is_refused(since) {
            let nodes: Vec<_> =
                (0..self.world.pods.len()).map(|node| self.process(node).map(FakeRedis::following)).collect();
            let names: Vec<_> = (0..SIZE).map(|daemon| self.world.answer(daemon)).collect();
            let what = format!("the nodes follow {nodes:?}, and the daemons name {names:?}");
            self.world.rules.break_rule("the group has one writable primary", what);
        }
        self.members.sort_by_key(|node| Some(*node) != primary);
        self.required = kept;
        primary.is_some() && self.world.rules.broken.is_none()
    }
}

/// Also returns whether the run came to its end.
fn run(seed: u64) -> (World, bool) {
    let mut sequence = Sequence::new(seed);
    sequence.save();
    let is_complete = sequence.check(0)
        && [false, false, true].into_iter().all(|is_last| {
            let since = sequence.world.log.len();
            sequence.cause_incident(is_last);
            sequence.check(since)
        });
    (sequence.world, is_complete)
}

fn assert_completes(seed: u64) {
    let (world, is_complete) = run(seed);
    assert!(is_complete, "seed {seed}: {:?}", world.rules.broken);
}

#[test]
fn an_empty_replica_that_is_promoted_by_hand_does_not_block_a_strict_failover() {
    assert_completes(710_179);
}

#[test]
fn a_running_replica_wins_a_tie_of_marks_if_the_primary_has_lost_its_files() {
    assert_completes(710_305);
}

#[test]
fn the_better_copy_survives_and_one_primary_remains() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let (first, runs) =
        (number("VEDETTE_SIM_FROM").unwrap_or(0), number("VEDETTE_SIM_SEQUENCES").unwrap_or(RUNS));
    let (mut complete, mut failures) = (0, Vec::new());
    for seed in first..first + runs {
        let (world, is_complete) = run(seed);
        complete += u64::from(is_complete);
        if runs == 1 {
            println!("{}", world.log.join("\n"));
        }
        failures.extend(
            world.rules.broken.map(|(rule, what)| format!("seed {seed} violates '{rule}': {what}\n")),
        );
    }
    println!("{runs} runs, {complete} of them to the end");
    assert!(
        failures.is_empty(),
        "{}VEDETTE_SIM_SEQUENCES=1 VEDETTE_SIM_FROM=SEED shows a trace",
        failures.concat()
    );
    // Daemons that always refuse would break no rule.
    assert!(runs < RUNS || complete * 10 > runs * 9);
}
