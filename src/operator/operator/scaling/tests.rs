//! Generated load curves for a group that gets each size at once.

use jiff::{SignedDuration, Timestamp};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::size::{MIB, volume_for};
use super::*;
use crate::operator::render::maxmemory;
use crate::operator::types::GroupSpec;
use crate::types::conditions::Reason;

const MINUTE: u64 = 12;
const HOUR: u64 = 60 * MINUTE;

struct Group {
    own: Situation,
    history: History,
    now: Timestamp,
    /// Cores for all primaries together, and the CPU time of each.
    cores: f64,
    cpu_seconds: f64,
    /// MiB that the first shard has beyond its share.
    large_key: u64,
    is_cache: bool,
    volumes_grow: bool,
    steps: Vec<String>,
    reason: Reason,
}

fn spec(autoscale: Value, mut more: Value) -> GroupSpec {
    more["autoscale"] = autoscale;
    more["resources"]["limits"]["memory"] = "128Mi".into();
    serde_json::from_value(more).unwrap()
}

impl Group {
    fn new(autoscale: Value, more: Value) -> Self {
        let range = Range::of(&spec(autoscale, more));
        let volume = Some(range.smallest.storage).filter(|bytes| *bytes > 0);
        Self {
            own: Situation {
                name: "cache".into(),
                range,
                volume,
                is_settled: true,
                cpu: 1000,
                ..Situation::default()
            },
            history: History::default(),
            now: Timestamp::UNIX_EPOCH,
            cores: 0.0,
            cpu_seconds: 0.0,
            large_key: 0,
            is_cache: false,
            volumes_grow: true,
            steps: Vec::new(),
            reason: Reason::LoadUnknown,
        }
    }

    fn size(&self) -> Parts<u64> {
        self.own.record.size(&self.own.range)
    }

    /// The MiB that all shards can hold.
    fn room(&self) -> u64 {
        maxmemory(self.size().memory) * self.size().shards.max(1) / MIB
    }

    /// Five seconds pass. `None` if a primary doesn't answer.
    fn tick(&mut self, mib: Option<u64>) {
        let (size, shards) = (self.size(), self.size().shards.max(1));
        self.now += SignedDuration::from_secs(5);
        self.cpu_seconds += 5.0 * self.cores / f64::from(u32::try_from(shards).unwrap());
        if let Some(mib) = mib {
            let primary = |number: u64| Primary {
                run_id: number.to_string(),
                data: mib * MIB / shards + if number == 0 { self.large_key * MIB } else { 0 },
                maxmemory: maxmemory(size.memory),
                cpu_seconds: Some(self.cpu_seconds),
                is_cache: self.is_cache,
            };
            self.history.add(self.now, (0..shards).map(primary).collect(), self.own.range.shrink_after);
        }
        let decision = decide(&self.own, &self.history, self.now);
        self.steps.extend(decision.change.map(|_| decision.record.last_step.clone().unwrap().0));
        (self.own.record, self.reason) = (decision.record, decision.reason);
        if self.volumes_grow {
            self.own.volume = self.own.volume.map(|old| old.max(self.size().storage));
        }
    }

    fn hold(&mut self, mib: u64, ticks: u64) -> Reason {
        (0..ticks).for_each(|_| self.tick(Some(mib)));
        self.reason
    }
}

#[test]
fn memory_rises_by_half_after_two_full_samples() {
    let mut group = Group::new(json!({"maxMemory": "256Mi"}), json!({}));
    for mib in [10, 10, 90, 10, 70, 70, 70, 80] {
        group.tick(Some(mib));
    }
    assert_eq!(group.steps, [""; 0]);
    assert_eq!(group.hold(80, HOUR), Reason::WithinBounds);
    assert_eq!(
        group.steps,
        ["Memory of 'cache' raised from 128Mi to 192Mi: its data used 83 % of maxmemory."]
    );
    assert_eq!((group.hold(180, 5), group.size().memory), (Reason::AtBound, 256 * MIB));
    group.is_cache = true;
    assert_eq!(group.hold(180, 3), Reason::CacheAtBound);
    (0..MINUTE).for_each(|_| group.tick(None));
    assert_eq!(group.reason, Reason::LoadUnknown);
}

#[test]
fn a_steady_writer_always_has_20_seconds_left() {
    let bounds = json!({"maxMemory": "1Gi", "maxStorage": "8Gi"});
    let mut group = Group::new(bounds, json!({"storage": {"size": "512Mi"}}));
    for mib in (0..700).step_by(5) {
        assert!(mib + 20 < group.room(), "{mib} {:?}", group.steps);
        group.tick(Some(mib));
    }
    assert_eq!((group.size().memory, group.size().storage), (1 << 30, 4 << 30));
}

#[test]
fn memory_stops_at_what_the_volumes_hold() {
    let mut group =
        Group::new(json!({"maxMemory": "1Gi", "maxStorage": "8Gi"}), json!({"storage": {"size": "600Mi"}}));
    group.volumes_grow = false;
    assert_eq!(group.hold(100, MINUTE), Reason::WithinBounds);
    assert_eq!((group.size().memory, group.size().storage), (159 * MIB, 1200 * MIB));
    assert_eq!(group.hold(100, 5 * MINUTE), Reason::GrowthWaits);
    group.own.record = take_back(&group.own, Resource::Storage, "no", group.now).unwrap().record;
    assert_eq!((group.hold(100, MINUTE), group.size().storage), (Reason::VolumeCannotGrow, 600 * MIB));
    (group.volumes_grow, group.own.generation) = (true, 2);
    assert_eq!((group.hold(100, MINUTE), group.size().memory), (Reason::WithinBounds, 192 * MIB));
}

#[test]
fn a_full_volume_grows_only_as_far_as_its_data_explain() {
    let mut group = Group::new(json!({"maxStorage": "8Gi"}), json!({"storage": {"size": "512Mi"}}));
    (group.own.is_volume_full, group.own.is_settled) = (true, false);
    (0..HOUR).for_each(|_| group.tick(None));
    assert_eq!(group.size().storage, 1 << 30);
}

#[test]
fn a_step_without_room_is_taken_back_and_tried_again_after_an_hour() {
    let mut group = Group::new(json!({"maxMemory": "1Gi"}), json!({}));
    group.own.is_settled = false;
    group.hold(80, 2);
    (group.own.no_room.memory, group.own.is_in_use.memory) = (Some("a quota".into()), true);
    assert_eq!((group.hold(80, 1), group.size().memory), (Reason::NoRoom, 192 * MIB));
    group.own.is_in_use.memory = false;
    assert_eq!((group.hold(80, HOUR), group.size().memory), (Reason::NoRoom, 128 * MIB));
    group.own.no_room.memory = None;
    assert_eq!((group.hold(80, 1), group.size().memory), (Reason::WithinBounds, 192 * MIB));
}

#[test]
fn shards_are_added_for_even_load_while_the_group_is_ready() {
    let mut group = Group::new(json!({"maxShards": 12}), json!({"shards": 3}));
    group.large_key = 80;
    assert_eq!(group.hold(30, MINUTE), Reason::Uneven);
    (group.large_key, group.own.is_settled) = (0, false);
    assert_eq!((group.hold(240, MINUTE), group.size().shards), (Reason::GrowthWaits, 3));
    group.own.is_settled = true;
    assert_eq!((group.hold(240, HOUR), group.size().shards), (Reason::WithinBounds, 5));
    // Each primary may use half of a core.
    (group.cores, group.own.cpu) = (2.0, 500);
    for (ticks, shards) in [(4 * MINUTE, 5), (MINUTE, 8), (HOUR, 8)] {
        group.hold(240, ticks);
        assert_eq!(group.size().shards, shards);
    }
    (group.cores, group.own.has_io_threads) = (4.0, true);
    assert_eq!((group.hold(240, HOUR), group.size().shards), (Reason::WithinBounds, 8));
}

#[test]
fn a_step_down_needs_a_whole_quiet_time_and_ends_if_the_data_return() {
    let mut group =
        Group::new(json!({"maxShards": 5, "shrink": true, "shrinkAfter": "1h"}), json!({"shards": 3}));
    group.hold(240, MINUTE);
    group.hold(10, 50 * MINUTE);
    (0..3 * MINUTE).for_each(|_| group.tick(None));
    group.hold(10, 50 * MINUTE);
    group.cores = 2.0;
    group.hold(10, 1);
    group.cores = 0.0;
    group.hold(10, 59 * MINUTE);
    assert_eq!(group.size().shards, 5);
    assert!((0..3 * MINUTE).any(|_| group.hold(10, 1) == Reason::WithinBounds && group.size().shards == 3));
    (group.own.is_settled, group.own.is_move_too_large) = (false, true);
    group.hold(10, 1);
    assert_eq!(group.size().shards, 5);
}

#[test]
fn a_step_that_is_stuck_stops_no_other_growth() {
    let mut group =
        Group::new(json!({"maxMemory": "1Gi", "maxStorage": "8Gi"}), json!({"storage": {"size": "1Gi"}}));
    group.own.is_settled = false;
    group.hold(80, 2);
    (group.own.no_room.memory, group.own.is_in_use.memory) = (Some("no node".into()), true);
    group.own.is_volume_full = true;
    assert_eq!(group.hold(140, HOUR), Reason::NoRoom);
    assert_eq!((group.size().memory, group.size().storage), (192 * MIB, 2 << 30));
}

#[test]
fn shards_follow_the_maxmemory_of_the_user() {
    let mut group =
        Group::new(json!({"maxShards": 5, "shrink": true, "shrinkAfter": "1m"}), json!({"shards": 3}));
    group.own.own_maxmemory = Some(20 * MIB);
    group.hold(57, HOUR);
    assert_eq!((group.size().shards, group.steps.len()), (5, 1));
}

#[test]
fn a_restore_gets_its_size_without_samples() {
    let mut group = Group::new(json!({"maxMemory": "1Gi", "maxShards": 6}), json!({"shards": 3}));
    (group.own.is_settled, group.own.restored_data, group.own.restored_shards) = (false, 200 * MIB, 4);
    (0..5).for_each(|_| group.tick(None));
    assert_eq!((group.size().memory, group.size().shards, group.steps.len()), (432 * MIB, 4, 2));
}

#[test]
fn a_request_follows_the_limit_and_a_template_fixes_it() {
    let mut own = spec(json!({"maxMemory": "1Gi"}), json!({"resources": {"requests": {"memory": "64Mi"}}}));
    Range::of(&own).largest.apply_to(&mut own);
    assert_eq!(json!(own.resources), json!({"requests": {"memory": "512Mi"}, "limits": {"memory": "1Gi"}}));
    let server = json!({"name": "redis", "resources": {"limits": {"memory": "200Mi"}}});
    let fixed = spec(json!({"maxMemory": "1Gi"}), json!({"template": {"spec": {"containers": [server]}}}));
    assert_eq!(Range::of(&fixed).largest.memory, 128 * MIB);
}

fn any_group(shrink_after: &'static str) -> impl Strategy<Value = (Value, Value)> {
    (128..2000_u64, proptest::option::of(3..12), proptest::option::of(1..9)).prop_map(move |(memory, shards, storage)| {
        let bounds = json!({
            "maxMemory": format!("{memory}Mi"), "maxShards": shards, "maxStorage": storage.map(|size| format!("{size}Gi")),
            "shrink": true, "shrinkAfter": shrink_after,
        });
        (bounds, json!({"shards": shards.map(|_| 3), "storage": storage.map(|_| json!({"size": "512Mi"}))}))
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn no_curve_leads_beyond_the_bounds_or_below_the_data(
        (bounds, more) in any_group("5m"),
        curve in proptest::collection::vec((-40..30_i64, 1..200, 0..8, 0.0..4.0), 20..40),
    ) {
        let (mut group, mut mib) = (Group::new(bounds, more), 0_u64);
        for (slope, ticks, fault, cores) in curve {
            if fault == 0 {
                group.history = History::default();
                group.own.record = serde_json::from_value(json!(group.own.record)).unwrap();
            }
            (group.cores, group.own.is_settled) = (cores, fault != 2);
            for _ in 0..ticks {
                let old = group.size();
                mib = mib.saturating_add_signed(if fault == 1 { 0 } else { slope }).min(group.room());
                group.tick((fault != 1).then_some(mib));
                let new = group.size();
                prop_assert!(Resource::ALL.iter().all(|one| group.own.record.chosen[*one] <= group.own.range.largest[*one]));
                prop_assert!(mib <= group.room() && new.storage >= old.storage, "{:?}", group.steps);
                prop_assert!(group.own.volume.is_none_or(|volume| volume_for(maxmemory(new.memory)) <= volume));
                prop_assert!(group.own.is_settled || new.memory >= old.memory && new.shards >= old.shards);
            }
        }
    }

    #[test]
    fn a_daily_wave_changes_nothing_after_the_first_day((bounds, more) in any_group("24h"), top in 300..3000_u64) {
        let mut group = Group::new(bounds, more);
        let counts = [(); 3].map(|()| {
            for tick in 0..24 * HOUR {
                group.tick(Some((top - top * tick.abs_diff(12 * HOUR) / (12 * HOUR)).min(group.room())));
            }
            group.steps.len()
        });
        prop_assert_eq!(counts[0], counts[2], "{:?}", group.steps);
    }
}
