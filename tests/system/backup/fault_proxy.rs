//! Causes a fault at a chosen request of a restore.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use rustix::process::Signal;

use super::site::{Ended, Site};
use crate::support::Node;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Fault {
    Signal(Signal),
    BrokenConnection,
    RefusedWrites,
}

#[derive(Default)]
struct Trigger {
    /// The requests so far that have `word` in their start.
    seen: usize,
    word: &'static str,
    /// After so many of them.
    fault: Option<(usize, Fault)>,
    pid: u32,
}

/// A port that leads to a server, and causes one fault.
pub(super) struct Proxy(pub(super) u16, Arc<Mutex<Trigger>>);

impl Proxy {
    pub(super) fn to(target: &Node) -> Self {
        let (listener, target) = (TcpListener::bind("127.0.0.1:0").unwrap(), target.port());
        let proxy = Self(listener.local_addr().unwrap().port(), Arc::default());
        let trigger = proxy.1.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let trigger = trigger.clone();
                thread::spawn(move || Self::serve(client, target, &trigger));
            }
        });
        proxy
    }

    fn serve(mut client: TcpStream, target: u16, trigger: &Mutex<Trigger>) -> io::Result<()> {
        let mut server = TcpStream::connect(("127.0.0.1", target))?;
        let (mut from, mut to, mut chunk) = (server.try_clone()?, client.try_clone()?, vec![0; 1 << 20]);
        from.set_nodelay(true).and_then(|()| to.set_nodelay(true))?;
        thread::spawn(move || io::copy(&mut from, &mut to).and_then(|_| to.shutdown(Shutdown::Both)));
        while let Ok(length @ 1..) = client.read(&mut chunk) {
            let start = String::from_utf8_lossy(&chunk[..length.min(100)]);
            // The link of a replica has no part in the restore.
            if start.contains("REPLCONF\r\n$3\r\nACK") {
                server.write_all(&chunk[..length])?;
                continue;
            }
            let mut trigger = trigger.lock().unwrap();
            trigger.seen += usize::from(start.contains(trigger.word));
            let seen = trigger.seen;
            match trigger.fault.take_if(|(after, _)| seen > *after).map(|(_, fault)| fault) {
                Some(Fault::Signal(signal)) => {
                    let pid = rustix::process::Pid::from_raw(trigger.pid as i32).unwrap();
                    rustix::process::kill_process(pid, signal)?;
                    thread::sleep(Duration::from_millis(50));
                }
                Some(Fault::BrokenConnection) => client.shutdown(Shutdown::Both)?,
                Some(Fault::RefusedWrites) => {
                    let mut own = crate::support::Client::connect("127.0.0.1", target)?;
                    own.call(&["CONFIG", "SET", "min-replicas-to-write", "9"]);
                }
                None => {}
            }
            drop(trigger);
            server.write_all(&chunk[..length])?;
        }
        server.shutdown(Shutdown::Both)
    }

    /// The requests so far.
    pub(super) fn seen(&self) -> usize {
        self.1.lock().unwrap().seen
    }

    /// Runs a command with a fault, and ends that fault.
    pub(super) fn run(
        &self,
        (site, target): (&Site, &Node),
        line: &str,
        word: &'static str,
        fault: (usize, Fault),
    ) -> Ended {
        let mut trigger = self.1.lock().unwrap();
        let running = site.start(line);
        *trigger = Trigger { seen: 0, word, fault: Some(fault), pid: running.process.pid() };
        drop(trigger);
        let ended = running.wait();
        self.1.lock().unwrap().fault = None;
        target.set("min-replicas-to-write", "0");
        ended
    }
}
