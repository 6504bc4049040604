//! Data of every kind, and the comparison of two servers.

use super::site::server;
use crate::support::node::server_of_this_test;
use crate::support::{Client, Node, Value, eventually};

/// The year 2200, in milliseconds.
const EXPIRY: &str = "7258118400000";

const LIBRARY: &str = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)";

/// Each collection in its compact encoding and in its large one.
const COLLECTIONS: &str = "
    for _, size in ipairs({3, 600}) do for i = 1, size do
        redis.call('RPUSH', 'list:' .. size, string.rep('x', 40) .. i)
        redis.call('SADD', 'numbers:' .. size, i)
        redis.call('SADD', 'set:' .. size, 'm' .. i)
        redis.call('HSET', 'hash:' .. size, 'f' .. i, i)
        redis.call('ZADD', 'sorted:' .. size, i / 7, 'm' .. i)
        redis.call('XADD', 'stream:' .. size, i .. '-1', 'f', i)
        redis.call('PFADD', 'visitors:' .. size, i)
    end end
    redis.call('SET', 'binary:\\0\\255\\r\\n', '\\0\\254\\r\\n')";

/// The number of keys that [`fill`] writes.
pub(super) const KEYS: u64 = 24;

#[track_caller]
fn must(client: &mut Client, words: &[&str]) {
    let reply = client.call(words);
    assert!(!reply.is_error(), "{words:?}: {reply:?}");
}

/// Writes every data type, TTLs of keys and fields, a function, binary keys and three databases.
pub(super) fn fill(node: &Node) {
    let client = &mut node.connect().unwrap();
    must(client, &["EVAL", COLLECTIONS, "0"]);
    must(client, &["FUNCTION", "LOAD", LIBRARY]);
    must(client, &["SET", "", ""]);
    must(client, &["SET", "user:1", "Ada"]);
    must(client, &["SET", "user:2", "42"]);
    must(client, &["SET", "session", "open", "PXAT", EXPIRY]);
    must(client, &["SETBIT", "bits", "9000", "1"]);
    must(client, &["GEOADD", "places", "13.4", "52.5", "Berlin"]);
    must(client, &["XGROUP", "CREATE", "stream:3", "workers", "0"]);
    must(client, &["XREADGROUP", "GROUP", "workers", "one", "COUNT", "2", "STREAMS", "stream:3", ">"]);
    must(client, &["HSET", "fields", "mortal", "1", "lasting", "2"]);
    let reply = client.call(&["HPEXPIREAT", "fields", EXPIRY, "FIELDS", "1", "mortal"]);
    // Redis 7.0 and Valkey 8.0 have no TTLs of fields.
    assert!(!reply.is_error() || reply.text().contains("unknown command"), "{reply:?}");
    for database in ["3", "15"] {
        must(client, &["SELECT", database]);
        must(client, &["SET", "user:1", database]);
    }
}

/// A server with the data of [`fill`].
pub(super) fn filled() -> Node {
    let node = server(server_of_this_test(), &[]);
    fill(&node);
    node
}

/// Writes the key `noise`, with about this many MiB that don't compress.
pub(super) fn add_noise(node: &Node, mebibytes: usize) {
    // A block repeats at a distance that is greater than the window of the compression.
    const BLOCK: usize = 3 << 20;
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let mut request = format!("*3\r\n$6\r\nAPPEND\r\n$5\r\nnoise\r\n${BLOCK}\r\n").into_bytes();
    for _ in 0..BLOCK / 8 {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        request.extend(state.to_le_bytes());
    }
    request.extend(b"\r\n");
    node.set("rdbcompression", "no");
    let mut client = node.connect().unwrap();
    for _ in 0..mebibytes.div_ceil(3) {
        client.send_bytes(&request).unwrap();
        assert!(!client.read().unwrap().is_error());
    }
}

/// The digest of the data, and what it leaves out: times of expiry, consumer groups and functions.
pub(super) fn content(node: &Node) -> Vec<Value> {
    let mut client = node.connect().unwrap();
    let questions =
        ["DEBUG DIGEST", "PEXPIRETIME session", "XPENDING stream:3 workers", "FUNCTION LIST WITHCODE"];
    let mut replies = questions.map(|line| client.call(&Vec::from_iter(line.split(' ')))).to_vec();
    assert!(!replies[0].is_error(), "{replies:?}");
    let fields = client.call(&["HPEXPIRETIME", "fields", "FIELDS", "2", "mortal", "lasting"]);
    replies.extend((!fields.is_error()).then_some(fields));
    replies
}

#[track_caller]
pub(super) fn assert_equal(restored: &Node, original: &Node) {
    assert_eq!(content(restored), content(original));
}

/// Waits until `replica` has the data of `primary`.
#[track_caller]
pub(super) fn wait_until_equal(replica: &Node, primary: &Node) {
    eventually("the replica has the primary's data", || {
        replica.follows(primary.port()) && content(replica) == content(primary)
    });
}

/// Makes the server's snapshots last for more than an hour.
pub(super) fn slow_down_snapshots(node: &Node) {
    assert_eq!(node.call(&["DEBUG", "POPULATE", "50000", "slow", "200"]).text(), "OK");
    node.set("rdbcompression", "no");
    node.set("rdb-key-save-delay", "100000");
}

#[track_caller]
pub(super) fn wait_for_snapshot(node: &Node) {
    eventually("the server sends a snapshot", || node.info("rdb_bgsave_in_progress") == "1");
}

#[track_caller]
pub(super) fn wait_until_released(node: &Node) {
    eventually("the server has no child process and no replica", || {
        node.info("rdb_bgsave_in_progress") == "0" && node.info("connected_slaves") == "0"
    });
}
