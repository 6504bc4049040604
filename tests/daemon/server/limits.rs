//! Limits for the number of clients, for buffers and for idle time.

use std::io::Write as _;

use vedette::config::general::OutputLimit;

use super::running::{Client, FloodEnd, Running, request};

#[test]
fn connections_beyond_maxclients_are_refused() {
    let server = Running::with(|general| general.maxclients = 3);
    let mut clients: Vec<_> = (0..3).map(|_| server.client()).collect();
    for client in &mut clients {
        client.expect_reply("PING", "+PONG\n");
    }
    assert_eq!(server.client().read_to_end(), "-ERR max number of clients reached\r\n");
    assert_eq!(server.stats().rejected_connections, 1);
    clients.pop();
    server.until("the client is removed", |stats| stats.connected_clients == 2);
    server.client().expect_reply("PING", "+PONG\n");
}

#[test]
fn clients_that_have_not_logged_in_are_closed_to_make_room() {
    let server = Running::with(|general| {
        general.maxclients = 20;
        general.requirepass = Some("secret".into());
    });
    let mut known: Vec<_> = (0..15).map(|_| server.client()).collect();
    for client in &mut known {
        client.expect_reply("AUTH secret", "+OK\n");
    }
    let unauthenticated: Vec<_> = (0..200).map(|_| server.client()).collect();
    server.client().expect_reply("AUTH secret", "+OK\n").expect_reply("PING", "+PONG\n");
    for client in &mut known {
        client.expect_reply("PING", "+PONG\n");
    }
    let stats = server.stats();
    assert_eq!((stats.rejected_connections, stats.connections_received), (0, 216));
    server.until("enough unauthenticated clients are closed", |stats| stats.connected_clients <= 20);
    drop(unauthenticated);
}

#[test]
fn texts_that_clients_store_have_a_limit() {
    let server = Running::start();
    let mut client = server.client();
    let long = "n".repeat(1025);
    let is_too_long = |client: &mut Client, words: &[&str]| {
        let error = client.command(words).line();
        assert!(error.starts_with("-ERR ") && error.contains("too long, the limit is 1024 bytes"), "{error}");
    };
    is_too_long(&mut client, &["CLIENT", "SETNAME", &long]);
    is_too_long(&mut client, &["HELLO", "3", "SETNAME", &long]);
    is_too_long(&mut client, &["CLIENT", "SETINFO", "lib-name", &long]);
    is_too_long(&mut client, &["CLIENT", "SETINFO", "lib-ver", &long]);
    is_too_long(&mut client, &["SUBSCRIBE", "a", &long]);
    is_too_long(&mut client, &["PSUBSCRIBE", &long]);
    client.expect_reply(&format!("CLIENT SETNAME {}", &long[1..]), "+OK\n");
    // A request far above the limit is refused, but the connection stays usable.
    let huge = "n".repeat(8 << 20);
    let error = "-ERR Protocol error: too big request, the limit is 2097152 bytes\n";
    client.command(&["CLIENT", "SETNAME", &huge]).expect(error).expect_reply("PING", "+PONG\n");
    client.command(&["SENTINEL", "SET", "mymaster", "auth-pass", &"n".repeat(70_000)]);
    client.expect("-ERR 'sentinel' command is too long, the limit is 65536 bytes\n");
}

#[test]
fn the_largest_clients_are_evicted_above_maxmemory_clients() {
    let server = Running::with(|general| general.maxmemory_clients = 4 << 20);
    let mut modest = server.client();
    modest
        .expect_reply("CLIENT SETNAME modest", "+OK\n")
        .expect_reply("SUBSCRIBE a", "*3\n$9\nsubscribe\n$1\na\n:1\n");
    // Each client sends an incomplete request, which stays buffered but is below the limit for one client.
    let word = "x".repeat(1 << 20);
    let mut greedy: Vec<_> = (0..8).map(|_| server.client()).collect();
    for client in &mut greedy {
        client.expect_reply("CLIENT NO-EVICT ON", "+OK\n");
        // The server may have closed the connection already, to free memory.
        let _ = client.stream.write_all(format!("*2\r\n$4\r\nPING\r\n$1500000\r\n{word}").as_bytes());
    }
    server.until("some clients are closed", |stats| {
        stats.connected_clients < 9 && stats.input_buffered <= 4 << 20
    });
    assert_eq!(server.publish("a", "x"), 1);
    modest.expect("*3\n$7\nmessage\n$1\na\n$1\nx\n");
    assert!(server.log.lock().unwrap().iter().any(|line| line.contains("Evicting client")));
}

#[test]
fn client_list_has_a_maximum_length() {
    let server = Running::start();
    let name = "n".repeat(1024);
    let mut clients: Vec<_> = (0..2500).map(|_| server.client()).collect();
    for client in &mut clients {
        client.command(&["CLIENT", "SETNAME", &name]).command(&["CLIENT", "SETINFO", "LIB-NAME", &name]);
        client.command(&["CLIENT", "SETINFO", "LIB-VER", &name]).expect("+OK\n+OK\n+OK\n");
    }
    let error = clients[0].command(&["CLIENT", "LIST"]).line();
    assert!(error.starts_with("-ERR the list is longer than"), "{error}");
    assert!(clients[0].command(&["CLIENT", "LIST", "ID", "1", "2"]).bulk().lines().count() == 2);
}

#[test]
fn idle_clients_are_closed_subscribers_are_not() {
    let server = Running::with(|general| general.timeout = 1);
    let (mut idle, mut subscriber) = (server.client(), server.client());
    subscriber.expect_reply("SUBSCRIBE a", "*3\n$9\nsubscribe\n$1\na\n:1\n");
    idle.expect_end();
    assert_eq!(server.publish("a", "x"), 1);
    subscriber.expect("*3\n$7\nmessage\n$1\na\n$1\nx\n");
}

#[test]
fn a_subscriber_that_does_not_read_is_closed_at_the_hard_limit() {
    let server = Running::with(|general| {
        general.output_limit_pubsub = OutputLimit { hard: 1 << 20, soft: 0, soft_seconds: 0 };
    });
    let (mut slow, mut quick) = (server.client(), server.client());
    for client in [&mut slow, &mut quick] {
        client.expect_reply("SUBSCRIBE a", "*3\n$9\nsubscribe\n$1\na\n:1\n");
    }
    let payload = "x".repeat(64 * 1024);
    let wanted = format!("*3\n$7\nmessage\n$1\na\n${}\n{payload}\n", payload.len());
    let mut published = 0;
    while server.stats().output_limit_disconnections == 0 {
        assert!(published < 2000, "the slow subscriber was never disconnected");
        assert!(server.publish("a", &payload) >= 1);
        quick.expect(&wanted);
        published += 1;
    }
    server.until("the slow subscriber is removed", |stats| {
        stats.connected_clients == 1 && stats.output_buffered == 0
    });
    assert_eq!(server.publish("a", "x"), 1);
    quick.expect("*3\n$7\nmessage\n$1\na\n$1\nx\n");
    assert!(slow.read_to_end().len() < published * wanted.len() * 2);
    assert!(
        server.log.lock().unwrap().iter().any(|line| line.contains("overcoming of output buffer limits"))
    );
}

#[test]
fn a_subscriber_over_the_soft_limit_is_closed_after_soft_seconds() {
    let server = Running::with(|general| {
        general.output_limit_pubsub = OutputLimit { hard: 0, soft: 64 * 1024, soft_seconds: 1 };
    });
    let mut slow = server.client();
    slow.expect_reply("SUBSCRIBE a", "*3\n$9\nsubscribe\n$1\na\n:1\n");
    let payload = "x".repeat(1 << 20);
    // More than the socket buffers of the system hold.
    for _ in 0..16 {
        assert_eq!(server.publish("a", &payload), 1);
    }
    server.until("the slow subscriber is disconnected", |stats| {
        stats.output_limit_disconnections == 1 && stats.connected_clients == 0
    });
}

#[test]
fn a_reply_over_the_limit_closes_its_client() {
    let server = Running::with(|general| {
        general.output_limit_normal = OutputLimit { hard: 100_000, soft: 0, soft_seconds: 0 };
    });
    let mut client = server.client();
    client.expect_reply("SENTINEL INFO-CACHE 5", "$5\nxxxxx\n");
    client.command(&["SENTINEL", "INFO-CACHE", "100000"]).expect_end();
}

#[test]
fn the_query_buffer_is_limited() {
    let server = Running::with(|general| general.query_buffer_limit = 1 << 20);
    let mut client = server.client();
    client.send("*1\r\n$100000000\r\n");
    let flood = client.flood(b"x", 16 << 20);
    assert_eq!(flood.end, FloodEnd::Closed, "{flood:?}");
    server.until("the client is removed", |stats| stats.connected_clients == 0 && stats.input_buffered == 0);
    assert_eq!(server.stats().query_limit_disconnections, 1);
    server.client().expect_reply("PING", "+PONG\n");
}

#[test]
fn arguments_are_limited_by_proto_max_bulk_len() {
    let server = Running::with(|general| general.proto_max_bulk_len = 1 << 20);
    let word = "x".repeat(1 << 20);
    server.client().command(&["PING", &word]).expect(&format!("${}\n{word}\n", 1 << 20));
    let refused = server.client().send("*1\r\n$1048577\r\n").read_to_end();
    assert_eq!(refused, "-ERR Protocol error: invalid bulk length\r\n");
}

#[test]
fn one_client_is_closed_for_too_many_patterns() {
    let server = Running::start();
    let subscribe = |client: &mut Client, name: &str, count: usize| {
        let patterns: Vec<String> = (0..count).map(|number| format!("{name}:{number}")).collect();
        client.command(
            &[&["PSUBSCRIBE"], &patterns.iter().map(String::as_str).collect::<Vec<_>>()[..]].concat(),
        );
    };
    let mut clients: Vec<_> = (0..8).map(|_| server.client()).collect();
    for (number, client) in clients.iter_mut().enumerate() {
        subscribe(client, &number.to_string(), 1024);
    }
    server.until("all are subscribed", |stats| stats.pubsub_patterns == 8192);
    // The server runs these requests together, before the task of the closed client runs.
    let requests: Vec<u8> =
        (0..5).flat_map(|number| request(&["PSUBSCRIBE", &format!("x{number}")])).collect();
    let mut last = server.client();
    last.send(requests);
    server.until("one client is closed", |stats| {
        (stats.connected_clients, stats.pubsub_patterns) == (8, 7 * 1024 + 5)
    });
}
