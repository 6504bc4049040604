//! The fuzz target `info`: INFO of data nodes, and its effects.

use super::first;
use super::world::World;
use crate::engine::fuzz::check_info_line_ends;

/// `data` is a list of texts, each ended by a zero byte. The first byte selects the node that returns the
/// text as its INFO from then on: `0` the primary, `1` and `2` the replicas. Then some time passes. The
/// engine must keep its limits, and the state that it saves must be readable.
pub fn info(data: &[u8]) {
    let mut world = World::new();
    for text in data.split(|byte| *byte == 0).take(16) {
        let (node, text) = first(text);
        check_info_line_ends(&String::from_utf8_lossy(text));
        world.set_info(usize::from(node % 3), text);
        world.run(600);
    }
    world.run(3000);
    world.check_file();
}
