//! Generated curves. A curve gives the part of `maxmemory` that the data use after some days.

use std::f64::consts::TAU;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::json;

use super::*;

const LIMIT: u64 = 1 << 30;
const START: i64 = 1_800_000_000_000;

fn primary(part: f64) -> Reading {
    Reading { data: (part * LIMIT as f64) as u64, maxmemory: LIMIT, ..Reading::default() }
}

fn days(milliseconds: i64) -> f64 {
    milliseconds as f64 / DAY as f64
}

/// Every ten minutes: the day, and the day on which the group is said to be full.
fn forecasts(length: f64, curve: impl Fn(f64) -> Option<f64>) -> Vec<(f64, Option<f64>)> {
    let (mut trend, mut found) = (Trend::default(), Vec::new());
    for passed in (0..).map(|minutes| minutes * MINUTE).take_while(|passed| days(*passed) <= length) {
        let Some(primaries) = curve(days(passed)).map(|part| [primary(part)]) else { continue };
        trend.add(START + passed, &primaries);
        if passed % (10 * MINUTE) == 0 {
            let forecast = trend.forecast(START + passed, &primaries, Ceiling::default());
            found.push((days(passed), forecast.map(|forecast| days(forecast.full_at - START))));
        }
    }
    found
}

/// The first forecast from this day on.
fn first(found: &[(f64, Option<f64>)], from: f64) -> Option<(f64, f64)> {
    found.iter().filter(|(day, _)| *day >= from).find_map(|(day, full)| Some((*day, (*full)?)))
}

/// A daily wave with noise, and a time of up to two hours without samples.
#[derive(Clone, Copy, Debug)]
struct Background {
    height: f64,
    phase: f64,
    noise: f64,
    gap: (f64, f64),
}

impl Background {
    fn at(self, day: f64) -> Option<f64> {
        let noise = ((day * 12_345.678 + self.phase).sin() * 10_000.0).fract() * self.noise;
        let is_measured = !(self.gap.0..self.gap.0 + self.gap.1).contains(&day);
        is_measured.then_some(self.height * ((day + self.phase) * TAU).sin() + noise)
    }
}

fn background() -> impl Strategy<Value = Background> {
    let up_to = |most: f64| prop_oneof![Just(0.0), 0.0..most];
    (up_to(0.2), 0.0..1.0, up_to(0.005), (0.1..5.0, up_to(0.08)))
        .prop_map(|(height, phase, noise, gap)| Background { height, phase, noise, gap })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_daily_wave_and_a_single_jump_are_no_trend(usual in background(), jump in -0.1..0.3, when in 0.0..7.0) {
        let found = forecasts(6.0, |day| Some(0.4 + usual.at(day)? + if day > when { jump } else { 0.0 }));
        prop_assert_eq!(first(&found, 0.0), None);
    }

    #[test]
    fn growth_is_found_below_a_wave(usual in background(), speed in 0.03..0.07_f64) {
        let expected = (0.75 - usual.height) / speed;
        let found = forecasts(5.0, |day| Some(0.25 + usual.at(day)? + speed * day));
        for (day, full) in found.into_iter().filter(|(day, _)| *day > 3.1) {
            // The peak of a wave comes once a day.
            let is_near = full.is_some_and(|full| (full - expected).abs() < 1.0 + (expected - day) / 10.0);
            prop_assert!(is_near, "on day {}: {:?} instead of {}", day, full, expected);
        }
    }

    #[test]
    fn the_forecast_ends_within_a_day_after_the_growth(usual in background(), end in 3.5..4.5) {
        let found = forecasts(6.0, |day| Some(0.25 + usual.at(day)? + 0.07 * day.min(end)));
        prop_assert!(first(&found, 3.2).is_some());
        prop_assert_eq!(first(&found, end + 1.0), None);
    }
}

#[test]
fn faster_growth_is_found_sooner() {
    for (full, found_by) in [(0.05, 0.015), (4.0, 1.2), (20.0, 3.1)] {
        let (_, said) = first(&forecasts(found_by, |day| Some(0.1 + 0.9 * day / full)), 0.0).unwrap();
        assert!((said / full - 1.0).abs() < 0.01, "{said} instead of {full}");
    }
    assert_eq!(first(&forecasts(5.0, |day| Some(0.1 + day / 100.0)), 0.0), None, "too far ahead");
}

#[test]
fn a_nightly_import_is_a_trend_and_a_regular_purge_is_none() {
    let (_, full) = first(&forecasts(4.0, |day| Some(0.2 + 0.1 * day.floor())), 0.0).unwrap();
    assert!((7.9..9.0).contains(&full), "{full}");
    assert_eq!(first(&forecasts(5.0, |day| Some(0.2 + 0.6 * day.fract())), 0.0), None);
    // The first week looks like growth.
    assert_eq!(first(&forecasts(20.0, |day| Some(0.2 + 0.1 * (day % 7.0).min(6.0))), 7.2), None);
}

#[test]
fn the_capacity_is_that_of_the_fullest_shard_up_to_the_bounds() {
    let of = |primaries: &[Reading], maxmemory, shards| {
        capacity(primaries, Ceiling { maxmemory, shards }).map(|bytes| bytes / LIMIT as f64)
    };
    let (even, uneven) = ([0.5, 0.5].map(primary), [0.5, 0.125].map(primary));
    assert_eq!(
        [of(&even, 0, 0), of(&even, 2 * LIMIT, 0), of(&even, 2 * LIMIT, 6)],
        [2.0, 4.0, 12.0].map(Some)
    );
    assert_eq!(of(&uneven, 0, 6), Some(1.25));
    assert_eq!(of(&[Reading { is_cache: true, ..primary(0.5) }], 2 * LIMIT, 0), None);
    assert_eq!(of(&[Reading { maxmemory: 0, ..primary(0.5) }], 0, 0), None);
}

#[test]
fn memory_counts_only_as_far_as_the_volumes_can_hold_it() {
    for (storage, bounds, gib) in [
        (json!(null), json!(null), 0.0),
        (json!(null), json!({"maxMemory": "8Gi"}), render::maxmemory(8 * LIMIT) as f64 / LIMIT as f64),
        (json!({"size": "5Gi"}), json!({"maxMemory": "8Gi"}), 1.0),
        (json!({"size": "5Gi"}), json!({"maxMemory": "8Gi", "maxStorage": "10Gi"}), 2.0),
    ] {
        let spec =
            json!({"resources": {"limits": {"memory": "1Gi"}}, "storage": storage, "autoscale": bounds});
        let ceiling = Ceiling::of(&serde_json::from_value(spec.clone()).unwrap());
        assert!((ceiling.maxmemory as f64 / LIMIT as f64 - gib).abs() < 0.01, "{spec}");
    }
}

#[test]
fn a_clock_that_jumps_leaves_no_trend() {
    for jump in [-DAY, 400 * DAY] {
        let mut trend = Trend::default();
        let mut add = |at, part| {
            trend.add(at, &[primary(part)]);
            trend.forecast(at, &[primary(part)], Ceiling::default())
        };
        assert!((1..30).filter_map(|minute| add(START + minute * MINUTE, minute as f64 / 50.0)).count() > 0);
        assert_eq!(add(START + jump, 0.6), None);
    }
}
