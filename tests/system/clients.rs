//! Client libraries of five languages during a failover.
//!
//! Each program asks the Sentinels for a replica, reads the key `seed` there, and writes this value and the
//! replica's role to `LANGUAGE:read` on the primary. Then it increments `LANGUAGE:count` on the primary in an
//! endless loop and ignores errors. All five programs run at once. The test kills the primary. On the new
//! primary the count of each language must increase again.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use redis::sentinel::{SentinelClient, SentinelNodeConnectionInfo, SentinelServerType};
use redis::{Commands, ProtocolVersion, RedisConnectionInfo, RedisResult};
use tempfile::TempDir;

use crate::support::group::NAME;
use crate::support::node::{REDIS, newest_redis, newest_valkey};
use crate::support::{Group, Login, Node, Process, Spec, external, poll};

const LANGUAGES: [&str; 5] = ["python", "node", "go", "java", "rust"];

struct Mode {
    server: &'static str,
    protocol: u8,
    passwords: bool,
}

impl Mode {
    fn spec(&self) -> Spec {
        if !self.passwords {
            return Spec { server: self.server, ..Spec::default() };
        }
        Spec {
            server: self.server,
            node_lines: vec!["requirepass datapass".to_owned(), "masterauth datapass".to_owned()],
            group_lines: vec!["auth-pass mymaster datapass".to_owned()],
            head: vec!["requirepass peerpass".to_owned()],
            node_login: Login::password("datapass"),
            sentinel_login: Login::password("peerpass"),
            ..Spec::default()
        }
    }
}

fn start(language: &str, mode: &Mode, group: &Group, dir: &Path) -> Process {
    let place = external(&format!("client-{language}"));
    let mut command = match language {
        "python" => {
            let mut command = Command::new(place.join("venv/bin/python"));
            command.arg(place.join("client.py"));
            command
        }
        "node" => {
            let mut command = Command::new("node");
            command.arg(place.join("client.js"));
            command
        }
        "go" => Command::new(place.join("client")),
        "java" => {
            let mut command = Command::new("java");
            let classes = format!("{0}/target/client.jar:{0}/target/lib/*", place.display());
            command.args(["-XX:TieredStopAtLevel=1", "-Xmx64m", "-cp", &classes, "Client"]);
            command
        }
        other => panic!("no program for {other}"),
    };
    let sentinels: Vec<String> = group.sentinels.iter().map(|s| format!("127.0.0.1:{}", s.port())).collect();
    command
        .env("SENTINELS", sentinels.join(","))
        .env("GROUP", NAME)
        .env("PROTOCOL", mode.protocol.to_string())
        .env("PASSWORD", group.spec.node_login.password.clone().unwrap_or_default())
        .env("SENTINEL_PASSWORD", group.spec.sentinel_login.password.clone().unwrap_or_default());
    Process::spawn(language, command, dir)
}

/// The client in Rust, which uses redis-rs on its own thread.
struct RustClient {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl RustClient {
    fn start(mode: &Mode, group: &Group) -> Self {
        let protocol = if mode.protocol == 3 { ProtocolVersion::RESP3 } else { ProtocolVersion::RESP2 };
        let info = |login: &Login| {
            let info = RedisConnectionInfo::default().set_protocol(protocol);
            match &login.password {
                Some(password) => info.set_password(password),
                None => info,
            }
        };
        let (node, sentinel) = (info(&group.spec.node_login), info(&group.spec.sentinel_login));
        let addresses: Vec<String> =
            group.sentinels.iter().map(|s| format!("127.0.0.1:{}", s.port())).collect();
        let stop = Arc::new(AtomicBool::new(false));
        let ended = Arc::clone(&stop);
        let thread = thread::spawn(move || {
            let mut primary = rust_client(&addresses, &sentinel, &node, SentinelServerType::Master);
            let mut replica = rust_client(&addresses, &sentinel, &node, SentinelServerType::Replica);
            let (mut count, mut read) = (0_u64, false);
            while !ended.load(Ordering::SeqCst) {
                let _: RedisResult<()> = rust_step(&mut primary, &mut replica, &mut count, &mut read);
                thread::sleep(Duration::from_millis(20));
            }
        });
        Self { stop, thread: Some(thread) }
    }
}

impl Drop for RustClient {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn rust_client(
    addresses: &[String],
    sentinel: &RedisConnectionInfo,
    node: &RedisConnectionInfo,
    kind: SentinelServerType,
) -> SentinelClient {
    let node = SentinelNodeConnectionInfo::default().set_redis_connection_info(node.clone());
    let addresses = addresses
        .iter()
        .map(|address| {
            let (host, port) = address.rsplit_once(':').unwrap();
            let address = redis::ConnectionAddr::Tcp(host.to_owned(), port.parse().unwrap());
            redis::IntoConnectionInfo::into_connection_info(address)
                .unwrap()
                .set_redis_settings(sentinel.clone())
        })
        .collect::<Vec<_>>();
    SentinelClient::build(addresses, NAME.to_owned(), Some(node), kind).unwrap()
}

fn rust_step(
    primary: &mut SentinelClient,
    replica: &mut SentinelClient,
    count: &mut u64,
    read: &mut bool,
) -> RedisResult<()> {
    let timeout = Some(Duration::from_secs(1));
    if !*read {
        let mut connection = replica.get_connection()?;
        connection.set_read_timeout(timeout)?;
        let role: Vec<redis::Value> = redis::cmd("ROLE").query(&mut connection)?;
        let role: String = redis::from_redis_value(role[0].clone())?;
        let seed: String = connection.get("seed")?;
        let _: () = primary.get_connection()?.set("rust:read", format!("{role} {seed}"))?;
        *read = true;
    }
    let mut connection = primary.get_connection()?;
    connection.set_read_timeout(timeout)?;
    loop {
        *count += 1;
        let _: () = connection.set("rust:count", *count)?;
        thread::sleep(Duration::from_millis(20));
        if count.is_multiple_of(50) {
            return Ok(());
        }
    }
}

fn count(node: &Node, language: &str) -> Option<u64> {
    let reply = node.connect().ok()?.command(&["GET", &format!("{language}:count")]).ok()?;
    reply.text().parse().ok()
}

/// Waits until the count of each language increases on `node`. Prints the time since `since`.
fn wait_for_all_clients(node: &Node, since: Instant) {
    for language in LANGUAGES {
        let mut first = None;
        poll(&format!("{language} writes"), || {
            let seen = count(node, language);
            let first = first.get_or_insert(seen);
            if seen > *first { Ok(()) } else { Err(seen) }
        });
        println!("  {language} writes after {} ms", since.elapsed().as_millis());
    }
}

fn check_failover(mode: &Mode) {
    let mut group = mode.spec().start();
    let old = group.primary_port();
    group.node(old).write_replicated("seed", "planted", 2);
    let dirs: Vec<TempDir> =
        LANGUAGES.iter().map(|_| TempDir::with_prefix("vedette-client").unwrap()).collect();
    let mut clients: Vec<Process> = LANGUAGES[..4]
        .iter()
        .zip(&dirs)
        .map(|(language, dir)| start(language, mode, &group, dir.path()))
        .collect();
    let _rust = RustClient::start(mode, &group);
    for language in LANGUAGES {
        let node = group.node(old);
        poll(&format!("{language} read a replica"), || {
            match node.call(&["GET", &format!("{language}:read")]).text() {
                text if text == "slave planted" => Ok(()),
                text => Err(text),
            }
        });
    }
    wait_for_all_clients(group.node(old), Instant::now());
    let killed = Instant::now();
    group.node(old).kill();
    let new = group.wait_for_switch_from(old);
    println!(
        "protocol {}, passwords {}: switched after {} ms",
        mode.protocol,
        mode.passwords,
        killed.elapsed().as_millis()
    );
    wait_for_all_clients(group.node(new), killed);
    for (client, language) in clients.iter_mut().zip(LANGUAGES) {
        assert!(client.ended().is_none(), "the {language} program ended");
    }
}

#[test]
fn resp2() {
    check_failover(&Mode { server: newest_redis(), protocol: 2, passwords: false });
}

#[test]
fn resp3() {
    check_failover(&Mode { server: newest_valkey(), protocol: 3, passwords: false });
}

#[test]
fn passwords_resp2() {
    check_failover(&Mode { server: REDIS, protocol: 2, passwords: true });
}

#[test]
fn passwords_resp3() {
    check_failover(&Mode { server: newest_redis(), protocol: 3, passwords: true });
}
