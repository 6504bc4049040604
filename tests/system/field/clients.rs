//! Clients and data nodes that use too many resources: memory, connections, descriptors, the log. The daemon must
//! still serve the other clients.

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use crate::support::group::NAME;
use crate::support::{Client, Group, Login, Port, Program, Sentinel, Spec, eventually, poll};

fn one_sentinel(program: Program, head: &[String]) -> Spec {
    Spec { programs: vec![program], quorum: 1, replicas: 1, head: head.to_vec(), ..Spec::default() }
}

fn serves(sentinel: &Sentinel) {
    assert_eq!(sentinel.call(&["PING"]).text(), "PONG");
    assert_eq!(sentinel.master(NAME)["name"], NAME);
}

/// Sends a command many times and checks every reply.
fn repeat(client: &mut Client, words: &[&str], times: usize, answer: &str) {
    let words: String = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
    let batch = format!("*{}\r\n{words}", words.matches('$').count()).repeat(1000);
    for _ in 0..times / 1000 {
        client.send_bytes(batch.as_bytes()).unwrap();
        for _ in 0..1000 {
            assert_eq!(client.read().unwrap().text(), answer);
        }
    }
}

#[test]
fn client_pause_delays_nothing_and_takes_no_memory() {
    let mut group = Group::start();
    for sentinel in &mut group.sentinels {
        let mut client = sentinel.connect().unwrap();
        repeat(&mut client, &["CLIENT", "PAUSE", "300000000000", "WRITE"], 1000, "OK");
        let before = sentinel.process().resident_kb();
        repeat(&mut client, &["CLIENT", "PAUSE", "300000000000", "WRITE"], 50_000, "OK");
        repeat(&mut client, &["CLIENT", "PAUSE", "300000000000", "ALL"], 1000, "OK");
        let after = sentinel.process().resident_kb();
        assert!(after < before + 8_000, "{before} kB grew to {after} kB");
        serves(sentinel);
    }
    let old = group.primary_port();
    group.node(old).kill();
    group.wait_for_switch_from(old);
}

fn get(port: u16, path: &str) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    write!(stream, "GET {path} HTTP/1.0\r\nHost: x\r\n\r\n").unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    text
}

#[test]
fn health_checks_are_answered_despite_slow_connections() {
    let admin = Port::reserve();
    let group =
        one_sentinel(Program::subject(), &[format!("vedette admin 127.0.0.1:{}", admin.number())]).start();
    let slow = || {
        let mut stream = TcpStream::connect(("127.0.0.1", admin.number())).unwrap();
        stream.write_all(b"GET /live HTTP/1.1\r\nX").unwrap();
        stream
    };
    let mut slow: Vec<TcpStream> = (0..200).map(|_| slow()).collect();
    for path in ["/live", "/ready", "/state"] {
        for stream in &mut slow {
            // The server has closed most of them.
            let _ = stream.write_all(b"x");
        }
        let answer = get(admin.number(), path);
        assert!(answer.starts_with("HTTP/1.0 200"), "{path}: {answer}");
    }
    serves(&group.sentinels[0]);
}

#[test]
fn clients_with_the_password_are_served_despite_many_without() {
    let spec = Spec {
        sentinel_login: Login::password("secret"),
        ..one_sentinel(Program::subject(), &["requirepass secret".to_owned(), "maxclients 100".to_owned()])
    };
    let group = spec.start();
    let sentinel = &group.sentinels[0];
    let mut known: Vec<Client> = (0..60).map(|_| sentinel.connect().unwrap()).collect();
    let unauthenticated: Vec<TcpStream> =
        (0..400).map(|_| TcpStream::connect(("127.0.0.1", sentinel.port())).unwrap()).collect();
    serves(sentinel);
    for client in &mut known {
        assert_eq!(client.call(&["PING"]).text(), "PONG");
    }
    drop(unauthenticated);
}

#[test]
fn all_clients_together_use_little_memory() {
    let mut group = one_sentinel(Program::subject(), &[]).start();
    serves(&group.sentinels[0]);
    let before = group.sentinels[0].process().resident_kb();
    let sentinel = &group.sentinels[0];
    let mut client = sentinel.connect().unwrap();
    let name = "n".repeat(20 << 20);
    assert!(client.call(&["CLIENT", "SETNAME", &name]).is_error());
    let channel = "c".repeat(1 << 20);
    assert!(client.call(&["SUBSCRIBE", &channel]).is_error());
    // Requests that never end. Each is within the limit for one client.
    let part = format!("*2\r\n$4\r\nPING\r\n$2000000\r\n{}", "x".repeat(1_900_000));
    let mut open = Vec::new();
    for _ in 0..100 {
        let mut stream = TcpStream::connect(("127.0.0.1", sentinel.port())).unwrap();
        // The server closes some of them during the write.
        let _ = stream.write_all(part.as_bytes());
        open.push(stream);
    }
    serves(sentinel);
    assert_eq!(client.call(&["PING"]).text(), "PONG", "a client that uses no memory stays connected");
    let after = group.sentinels[0].process().resident_kb();
    assert!(after < before + 80_000, "{before} kB grew to {after} kB");
}

/// A primary that reports many replicas.
struct Rogue {
    port: u16,
    _silent: TcpListener,
}

impl Rogue {
    /// With `answer` the replicas answer as the primary does. Without it they never answer.
    fn start(replicas: usize, answer: bool) -> Self {
        let silent = TcpListener::bind("0.0.0.0:0").unwrap();
        let listener = TcpListener::bind("0.0.0.0:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let replica_port = if answer { port } else { silent.local_addr().unwrap().port() };
        let mut info = format!("run_id:{}\r\nrole:master\r\nconnected_slaves:{replicas}\r\n", "a".repeat(40));
        for number in 0..replicas {
            info += &format!("slave{number}:ip=127.9.1.{},port={replica_port},state=online\r\n", number + 1);
        }
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let info = info.clone();
                std::thread::spawn(move || {
                    let mut client = Client::over(stream).unwrap();
                    while let Ok(request) = client.read() {
                        let answer = match request.texts()[0].to_uppercase().as_str() {
                            "PING" => "+PONG\r\n".to_owned(),
                            "INFO" => format!("${}\r\n{info}\r\n", info.len()),
                            "SUBSCRIBE" => "*3\r\n$9\r\nsubscribe\r\n$1\r\nx\r\n:1\r\n".to_owned(),
                            _ => "+OK\r\n".to_owned(),
                        };
                        if client.send_bytes(answer.as_bytes()).is_err() {
                            return;
                        }
                    }
                });
            }
        });
        Self { port, _silent: silent }
    }
}

/// The program under test, with a limit for open files.
fn with_few_files(dir: &Path, files: usize) -> Program {
    let path = dir.join("vedette");
    let program = Program::subject().path().display().to_string();
    fs::write(&path, format!("#!/bin/sh\nulimit -n {files}\nexec {program} \"$@\"\n")).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    Program::subject_at(path)
}

#[test]
fn replicas_that_never_answer_do_not_use_all_file_descriptors() {
    let dir = tempfile::tempdir().unwrap();
    let mut group = one_sentinel(with_few_files(dir.path(), 256), &[]).start();
    let rogue = Rogue::start(250, false);
    let sentinel = &group.sentinels[0];
    sentinel.ok(&["SENTINEL", "MONITOR", "rogue", "127.0.0.1", &rogue.port.to_string(), "1"]);
    eventually("the silent replicas are known", || sentinel.master_field("rogue", "num-slaves") == "250");
    eventually("the log reports that replicas are waiting", || {
        sentinel.log().contains("that have never answered are queued")
    });
    let mut clients: Vec<Client> = (0..100).map(|_| sentinel.connect().unwrap()).collect();
    for client in &mut clients {
        assert_eq!(client.call(&["PING"]).text(), "PONG");
    }
    sentinel.ok(&["SENTINEL", "SET", NAME, "parallel-syncs", "2"]);
    assert!(sentinel.conf_text().contains("parallel-syncs mymaster 2"));
    let old = group.primary_port();
    group.node(old).kill();
    group.wait_for_switch_from(old);
}

#[test]
fn the_daemon_connects_to_all_replicas_that_answer() {
    let dir = tempfile::tempdir().unwrap();
    let group = one_sentinel(with_few_files(dir.path(), 256), &[]).start();
    let many = Rogue::start(80, true);
    let sentinel = &group.sentinels[0];
    sentinel.ok(&["SENTINEL", "MONITOR", "many", "127.0.0.1", &many.port.to_string(), "1"]);
    eventually("all replicas have answered", || {
        let rows = sentinel.rows("REPLICAS", "many");
        rows.len() == 80 && rows.iter().all(|row| !row["runid"].is_empty())
    });
}

#[test]
fn a_daemon_that_changes_its_address_with_each_hello_does_not_fill_the_log() {
    let group = Spec { programs: vec![Program::subject(); 2], replicas: 1, ..Spec::default() }.start();
    let sentinel = &group.sentinels[0];
    let other = group.sentinels[1].call(&["SENTINEL", "MYID"]).text();
    let primary = group.nodes[0].port();
    let before = sentinel.log().len();
    let mut client = sentinel.connect().unwrap();
    for port in 20_000..23_000 {
        let hello = format!("127.0.0.1,{port},{other},0,{NAME},127.0.0.1,{primary},0");
        client.send(&["PUBLISH", "__sentinel__:hello", &hello]).unwrap();
    }
    for _ in 0..3000 {
        client.read().unwrap();
    }
    let grown = sentinel.log().len() - before;
    assert!(grown < 100_000, "{grown} bytes");
    poll("the daemon is found again", || {
        let rows = sentinel.rows("SENTINELS", NAME);
        if rows[0]["port"] == group.sentinels[1].port().to_string() { Ok(()) } else { Err(rows) }
    });
}
