//! The fuzz target `hello`: hellos, opinions of peers, and their effects.

use super::first;
use super::world::World;
use crate::engine::fuzz::check_hello_round_trip;

/// `data` is a list of texts, each ended by a zero byte. The first byte of a text selects what it is:
///
/// - `h`: a hello published on the primary
/// - `r`: a hello published on a replica
/// - `p`: a hello that a client publishes
/// - `o`: the reply of the peers to all later requests for opinions
/// - `d`: the primary stops replying
/// - `u`: the primary replies again
/// - `a`: the arguments of a peer's request for an opinion or a vote
/// - anything else: a number of milliseconds to wait
///
/// The engine must keep its limits, epochs must not decrease, and the state that it saves must be readable.
pub fn hello(data: &[u8]) {
    let mut world = World::new();
    world.run(100);
    for text in data.split(|byte| *byte == 0).take(64) {
        let (kind, text) = first(text);
        let words = String::from_utf8_lossy(text);
        check_hello_round_trip(&words);
        match kind {
            b'h' => world.publish(0, text),
            b'r' => world.publish(1, text),
            b'p' => world.command(&[b"PUBLISH", b"__sentinel__:hello", text]),
            b'o' => world.set_peer_reply(text),
            b'd' => world.set_primary_silent(true),
            b'u' => world.set_primary_silent(false),
            b'a' => {
                let words: Vec<&[u8]> = text.split(|byte| *byte == b' ').collect();
                let mut request: Vec<&[u8]> =
                    vec![b"SENTINEL", b"is-master-down-by-addr", b"127.0.0.1", b"6379"];
                request.extend(words);
                // The server refuses other numbers of arguments before the engine.
                if request.len() == 6 {
                    world.command(&request);
                }
            }
            _ => world.run(words.trim().parse().unwrap_or(500).min(20_000)),
        }
    }
    world.run(5000);
    world.check_file();
}
