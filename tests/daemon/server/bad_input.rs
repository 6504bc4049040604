//! Hostile and broken clients: each gets an error or is disconnected, can't use much
//! memory, and delays no other client.

use super::running::{Client, FloodEnd, Running};

/// The most memory in bytes that one client can occupy, with a margin.
const BOUND: usize = 4 << 20;

/// Checks that another client is served.
fn check_service(server: &Running) {
    let mut other = server.client();
    other.expect_reply("PING", "+PONG\n").expect_reply("SENTINEL GET-MASTER-ADDR-BY-NAME nope", "*-1\n");
}

fn check_memory(server: &Running) {
    let stats = server.stats();
    assert!(stats.input_buffered + stats.output_buffered < BOUND, "{stats:?}");
}

#[test]
fn nested_arrays_are_a_protocol_error() {
    let server = Running::start();
    for bytes in ["*1\r\n".repeat(100_000), "*2\r\n$4\r\nPING\r\n".to_owned() + &"*1\r\n".repeat(100_000)] {
        // The server closes the connection while the client still sends.
        let flood = server.client().flood(bytes.as_bytes(), bytes.len());
        assert_ne!(flood.end, FloodEnd::Stalled, "{flood:?}");
    }
    server.until("all clients are disconnected", |stats| {
        stats.connected_clients == 0 && stats.error_replies == 2
    });
    let error = server.client().send("*1\r\n*1\r\n").read_to_end();
    assert_eq!(error, "-ERR Protocol error: expected '$', got '*'\r\n");
    check_service(&server);
}

#[test]
fn announced_lengths_reserve_no_memory() {
    let server = Running::start();
    for (header, error) in [
        ("*1\r\n$1073741824\r\n", "invalid bulk length"),
        ("*1\r\n$99999999999999999999\r\n", "invalid bulk length"),
        ("*1073741824\r\n", "invalid multibulk length"),
        ("*99999999999999999999\r\n", "invalid multibulk length"),
    ] {
        assert_eq!(server.client().send(header).read_to_end(), format!("-ERR Protocol error: {error}\r\n"));
    }
    // The largest lengths that are allowed, from many clients that send nothing more.
    let waiting: Vec<Client> = (0..200)
        .map(|number| {
            let mut client = server.client();
            client.send(if number % 2 == 0 { "*1\r\n$536870912\r\n" } else { "*1048576\r\n$536870912\r\n" });
            client
        })
        .collect();
    server.until("all headers have arrived", |stats| stats.input_bytes > 200 * 16);
    check_memory(&server);
    check_service(&server);
    drop(waiting);
    server.until("all clients are disconnected", |stats| {
        stats.connected_clients == 0 && stats.input_buffered == 0
    });
}

#[test]
fn too_long_lines_are_a_protocol_error() {
    let server = Running::start();
    for (start, error) in [
        ("", "too big inline request"),
        ("*", "too big mbulk count string"),
        ("*1\r\n$", "too big bulk count string"),
    ] {
        let mut client = server.client();
        client.send(start).send("1".repeat(64 * 1024 + 1));
        assert_eq!(client.read_to_end(), format!("-ERR Protocol error: {error}\r\n"));
    }
    check_service(&server);
}

#[test]
fn random_bytes_disturb_no_other_client() {
    let server = Running::start();
    // A fixed pseudo-random sequence (xorshift), so that a failure can be reproduced.
    let mut state = 0x2545_f491_4f6c_dd1d_u64;
    let mut noise = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()
    };
    for round in 0..200 {
        let mut client = server.client();
        let mut bytes: Vec<u8> = (0..512).flat_map(|_| noise()).collect();
        if round % 2 == 0 {
            bytes.splice(0..0, *b"*3\r\n$");
        }
        let _ = client.flood(&bytes, bytes.len());
    }
    server.until("all clients are disconnected", |stats| stats.connected_clients == 0);
    check_memory(&server);
    check_service(&server);
}

#[test]
fn half_open_and_slow_clients_are_served() {
    let server = Running::start();
    let silent: Vec<Client> = (0..100).map(|_| server.client()).collect();
    let mut slow: Vec<Client> = (0..50).map(|_| server.client()).collect();
    for byte in b"*2\r\n$4\r\nPING\r\n$5\r\nslow!\r\n" {
        for client in &mut slow {
            client.send([*byte]);
        }
        check_service(&server);
    }
    for client in &mut slow {
        client.expect("$5\nslow!\n");
    }
    // A client that closes its sending side after a request still gets the reply.
    let mut half = server.client();
    half.send("PING half\r\n").stream.shutdown(std::net::Shutdown::Write).unwrap();
    half.expect("$4\nhalf\n").expect_end();
    // A client that disconnects in the middle of a request.
    server.client().send("*2\r\n$4\r\nPING\r\n$5\r\nsl");
    server.until("the disconnected client is removed", |stats| stats.connected_clients == 150);
    check_memory(&server);
    drop(silent);
}

#[test]
fn the_server_stops_reading_from_a_client_that_reads_no_replies() {
    let server = Running::start();
    for request in
        ["PING\r\n", "SENTINEL INFO-CACHE 100000\r\n", "INFO\r\n", "*1\r\n$4\r\nPING\r\n", "NOSUCH\r\n"]
    {
        let mut client = server.client();
        let flood = client.flood(request.as_bytes(), 256 << 20);
        assert_eq!(flood.end, FloodEnd::Stalled, "{request:?} {flood:?}");
        check_memory(&server);
        check_service(&server);
        drop(client);
        server.until("the client is removed", |stats| {
            stats.connected_clients == 0 && stats.output_buffered == 0
        });
    }
}

#[test]
fn a_stalled_pipeline_continues_when_the_client_reads() {
    let server = Running::start();
    let mut client = server.client();
    let size = 100_000;
    let count = 200;
    // A separate thread writes, because writing blocks until the client reads.
    let mut writer = client.stream.try_clone().unwrap();
    let writing = std::thread::spawn(move || {
        use std::io::Write as _;
        for number in 0..count {
            writer.write_all(format!("PING {number}\r\nSENTINEL INFO-CACHE {size}\r\n").as_bytes()).unwrap();
        }
    });
    server.until("replies wait in the output buffer", |stats| stats.output_buffered > 0);
    check_memory(&server);
    let large = "x".repeat(size);
    for number in 0..count {
        let text = number.to_string();
        client.expect(&format!("${}\n{text}\n${size}\n{large}\n", text.len()));
    }
    writing.join().unwrap();
}

/// One client alone may have 1 MiB of unread replies. The clients stay far below the limit for their memory, at which the
/// server would close some of them.
#[test]
fn the_replies_for_all_clients_together_have_a_limit() {
    const CLIENTS: usize = 16;
    let server = Running::start();
    let floods: Vec<_> = (0..CLIENTS)
        .map(|_| {
            let mut client = server.client();
            std::thread::spawn(move || {
                let flood = client.flood(b"SENTINEL INFO-CACHE 100000\r\n", 256 << 20);
                (client, flood)
            })
        })
        .collect();
    let clients: Vec<_> = floods.into_iter().map(|flood| flood.join().unwrap()).collect();
    for (_, flood) in &clients {
        assert_eq!(flood.end, FloodEnd::Stalled, "{flood:?}");
    }
    let stats = server.stats();
    // A quarter of the 40 MiB for all clients, plus one reply for each.
    assert!(stats.output_buffered < (10 << 20) + CLIENTS * 120_000, "{stats:?}");
    check_service(&server);
}

#[test]
fn too_many_subscriptions_are_refused() {
    let server = Running::start();
    let mut client = server.client();
    let names: Vec<String> = (0..70_000).map(|number| format!("c{number}")).collect();
    let words: Vec<&str> = std::iter::once("SUBSCRIBE").chain(names.iter().map(String::as_str)).collect();
    client.command(&words).expect("-ERR too many subscriptions\n");
    assert_eq!(server.stats().pubsub_channels, 0);
    check_service(&server);
}

#[test]
fn short_connections_leave_nothing_behind() {
    let server = Running::start();
    for _ in 0..2000 {
        drop(Client::connect(server.port));
    }
    server.until("all clients are disconnected", |stats| {
        stats.connections_received == 2000 && stats.connected_clients == 0
    });
    check_service(&server);
}
