//! A port mapping, as NAT and Docker use it.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use super::Port;

/// Forwards connections from one loopback address and port to another port until it is dropped.
#[derive(Debug)]
pub struct PortMap {
    port: Port,
    host: String,
    closed: Arc<AtomicBool>,
}

impl PortMap {
    /// Listens on `host` and maps to `127.0.0.1:target`.
    pub fn new(host: &str, target: u16) -> Self {
        Self::delayed(host, target, Duration::ZERO)
    }

    /// As [`PortMap::new`], and delays the bytes of each direction.
    pub fn delayed(host: &str, target: u16, delay: Duration) -> Self {
        let port = Port::reserve();
        let closed = Arc::new(AtomicBool::new(false));
        let listener = TcpListener::bind((host, port.number())).unwrap();
        let stop = Arc::clone(&closed);
        thread::spawn(move || {
            for inside in listener.incoming() {
                if stop.load(Ordering::SeqCst) {
                    return;
                }
                let (Ok(inside), Ok(outside)) = (inside, TcpStream::connect(("127.0.0.1", target))) else {
                    continue;
                };
                join(inside, outside, delay);
            }
        });
        Self { port, host: host.to_owned(), closed }
    }

    /// Refuses new connections. Open connections stay.
    pub fn close(&self) {
        self.closed.store(true, Ordering::SeqCst);
        let _ = TcpStream::connect((self.host.as_str(), self.port()));
    }

    /// The port that clients use.
    pub const fn port(&self) -> u16 {
        self.port.number()
    }
}

impl Drop for PortMap {
    fn drop(&mut self) {
        self.close();
    }
}

/// Passes bytes on in both directions, until one side closes its connection.
pub fn join(one: TcpStream, other: TcpStream, delay: Duration) {
    let pair = (one.try_clone().unwrap(), other.try_clone().unwrap());
    thread::spawn(move || carry(one, other, delay));
    thread::spawn(move || carry(pair.1, pair.0, delay));
}

fn carry(mut from: TcpStream, mut to: TcpStream, delay: Duration) {
    let mut chunk = [0; 16 * 1024];
    while let Ok(count) = from.read(&mut chunk) {
        thread::sleep(delay);
        if count == 0 || to.write_all(&chunk[..count]).is_err() {
            break;
        }
    }
    let _ = from.shutdown(Shutdown::Both);
    let _ = to.shutdown(Shutdown::Both);
}
