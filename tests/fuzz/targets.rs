//! The program that runs the fuzz targets. The variable `VEDETTE_FUZZ` names the target, the arguments are
//! libFuzzer's.

#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use vedette::fuzz::{ALL_TARGETS, Target};

/// The target that `VEDETTE_FUZZ` names.
static TARGET: LazyLock<Target> = LazyLock::new(|| {
    let wanted = std::env::var("VEDETTE_FUZZ").unwrap_or_default();
    match ALL_TARGETS.iter().copied().find(|(name, _)| *name == wanted) {
        Some((_, target)) => target,
        None => {
            let names: Vec<&str> = ALL_TARGETS.iter().map(|(name, _)| *name).collect();
            panic!("VEDETTE_FUZZ is '{wanted}'; it must be one of {names:?}")
        }
    }
});

fuzz_target!(|data: &[u8]| TARGET(data));
