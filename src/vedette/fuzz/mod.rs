//! Fuzz targets. Each takes any bytes, and checks more than that nothing panics.
//!
//! `tests/fuzz` runs them with generated inputs, `tests/daemon/corpus.rs` with the inputs that were kept from
//! earlier runs. For tests only.

#![allow(clippy::panic, clippy::unwrap_used, reason = "a check that fails must end the run")]

mod config;
mod files;
mod hello;
mod imports;
mod info;
mod nodes;
mod replies;
mod requests;
mod segments;
mod world;

pub use config::config;
pub use hello::hello;
pub use imports::imports;
pub use info::info;
pub use nodes::nodes;
pub use replies::replies;
pub use requests::requests;
pub use segments::segments;

/// A fuzz target: takes any bytes and panics if a check fails.
pub type Target = fn(&[u8]);

/// All targets by name.
pub const ALL_TARGETS: &[(&str, Target)] = &[
    TARGETS[0],
    TARGETS[1],
    TARGETS[2],
    TARGETS[3],
    TARGETS[4],
    ("nodes", nodes),
    ("segments", segments),
    ("forward", crate::forward::fuzz),
    ("imports", imports),
];

/// The targets of the first release. It lacks the newer ones, because its length is part of its type.
pub const TARGETS: [(&str, Target); 5] =
    [("requests", requests), ("replies", replies), ("info", info), ("hello", hello), ("config", config)];

/// The first byte (0 if there is none) and the rest.
fn first(data: &[u8]) -> (u8, &[u8]) {
    data.split_first().map_or((0, data), |(first, rest)| (*first, rest))
}

/// Lengths of the pieces in which the data arrive, chosen by `seed`: some of one byte, some of many.
fn pieces(seed: u8) -> impl Iterator<Item = usize> {
    let mut state = u32::from(seed) + 1;
    std::iter::from_fn(move || {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        let size = usize::try_from(state >> 24).unwrap_or(1);
        Some(if size < 128 { size % 4 + 1 } else { size * size })
    })
}
