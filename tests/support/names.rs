//! Host names for one test: a hosts file, and name servers that answer late or never.

use std::fs;
use std::net::UdpSocket;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tempfile::TempDir;

use super::Program;

/// Files that replace `/etc/hosts` and `/etc/resolv.conf` for a program.
#[derive(Debug)]
pub(crate) struct Names {
    dir: TempDir,
}

impl Names {
    /// The hosts file has only `localhost`; `servers` resolve all other names. Without
    /// servers, other names fail at once.
    pub(crate) fn new(servers: &[&NameServer], options: &str) -> Self {
        let names = Self { dir: TempDir::with_prefix("vedette-names").unwrap() };
        let mut text: String =
            servers.iter().map(|server| format!("nameserver {}\n", server.address)).collect();
        if text.is_empty() {
            text = "nameserver 127.0.0.1\n".to_owned();
        }
        fs::write(names.dir.path().join("resolv.conf"), format!("{text}options {options}\n")).unwrap();
        names.set("");
        names
    }

    /// Replaces the names in the hosts file. All of them are 127.0.0.1.
    pub(crate) fn set(&self, names: &str) {
        // Written in place, because a bind mount keeps showing the old file after a rename.
        fs::write(self.dir.path().join("hosts"), format!("127.0.0.1 localhost {names}\n")).unwrap();
    }

    /// The program under test, with these names.
    pub(crate) fn program(&self) -> Program {
        Program::subject().with_hosts(&self.dir.path().join("hosts"))
    }
}

/// A name server on its own loopback address, until it is dropped. It resolves all names to 127.0.0.1.
#[derive(Debug)]
pub(crate) struct NameServer {
    address: String,
    ended: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl NameServer {
    /// `delay` returns the time until a name is answered. `None` means that there is no answer.
    pub(crate) fn start(delay: impl Fn(&str) -> Option<Duration> + Send + 'static) -> Self {
        static SERIAL: AtomicU32 = AtomicU32::new(0);
        let (address, socket) = (0..u16::MAX)
            .find_map(|_| {
                let number = std::process::id() * 31 + SERIAL.fetch_add(1, Ordering::Relaxed);
                let address = format!("127.53.{}.{}", number / 250 % 250, 1 + number % 250);
                let socket = UdpSocket::bind((address.as_str(), 53)).ok()?;
                Some((address, socket))
            })
            .expect("can't listen on port 53, which needs root: run these tests with 'make system'");
        socket.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
        let ended = Arc::new(AtomicBool::new(false));
        let end = ended.clone();
        let thread = thread::spawn(move || {
            let mut question = [0; 512];
            while !end.load(Ordering::Relaxed) {
                let Ok((length, from)) = socket.recv_from(&mut question) else { continue };
                let (name, answer) = answer(&question[..length]);
                let Some(delay) = delay(&name) else { continue };
                let socket = socket.try_clone().unwrap();
                thread::spawn(move || {
                    thread::sleep(delay);
                    let _ = socket.send_to(&answer, from);
                });
            }
        });
        Self { address, ended, thread: Some(thread) }
    }
}

impl Drop for NameServer {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::Relaxed);
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// The requested name, and the response: an address for type A, no record for other types.
fn answer(question: &[u8]) -> (String, Vec<u8>) {
    let (mut labels, mut at) = (Vec::new(), 12);
    while question[at] != 0 {
        let end = at + 1 + usize::from(question[at]);
        labels.push(String::from_utf8_lossy(&question[at + 1..end]).into_owned());
        at = end;
    }
    let end = at + 5;
    let is_a = question[end - 4..end - 2] == [0, 1];
    let mut answer = question[..2].to_vec();
    answer.extend([0x81, 0x80, 0, 1, 0, u8::from(is_a), 0, 0, 0, 0]);
    answer.extend(&question[12..end]);
    if is_a {
        answer.extend([0xc0, 0x0c, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4, 127, 0, 0, 1]);
    }
    (labels.join("."), answer)
}
