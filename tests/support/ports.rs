//! Reserves ports, so that tests that run at the same time don't use the same one.

use std::net::TcpListener;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::sync::atomic::{AtomicU16, Ordering};

/// Below the range for outgoing connections, and outside the ports of the conformance tests.
const FIRST: u16 = 11_000;
const COUNT: u16 = 8_900;

static NEXT: AtomicU16 = AtomicU16::new(0);

/// A port that is reserved until this value is dropped. The reservation is an abstract unix socket: it ends
/// with the process and leaves no file behind.
#[derive(Debug)]
pub struct Port {
    number: u16,
    _reservation: UnixListener,
}

impl Port {
    /// Reserves a port that is free on IPv4 and IPv6.
    pub fn reserve() -> Self {
        let offset = u16::try_from(std::process::id() * 97 % u32::from(COUNT)).unwrap();
        for _ in 0..COUNT {
            let number = FIRST + (offset + NEXT.fetch_add(1, Ordering::Relaxed) % COUNT) % COUNT;
            let name = SocketAddr::from_abstract_name(format!("vedette-port-{number}")).unwrap();
            let Ok(reservation) = UnixListener::bind_addr(&name) else { continue };
            if TcpListener::bind(("0.0.0.0", number)).is_ok() && TcpListener::bind(("::", number)).is_ok() {
                return Self { number, _reservation: reservation };
            }
        }
        panic!("no free port between {FIRST} and {}", FIRST + COUNT);
    }

    pub const fn number(&self) -> u16 {
        self.number
    }
}
