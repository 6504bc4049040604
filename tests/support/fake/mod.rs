//! Thousands of fake data nodes on one thread. They reply to a Sentinel's commands as redis-server does.
//!
//! All nodes of a fleet use one port. Each has its own address, on loopback or in a range that a host has.
//! They hold no data. What a Sentinel can see is the same as with Redis: roles, links, run ids, transactions,
//! CLIENT KILL, and hellos that a primary forwards to its replicas.

mod connection;
mod node;
mod request;

use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::oneshot;

use self::node::FakeGroup;
pub use self::node::{FakeRole, State};
use super::{Host, Port};

/// The first byte of loopback addresses.
const LOOPBACK: u8 = 127;
/// The second byte of the first address.
const NETWORK: u8 = 100;
/// The first byte of addresses outside loopback, and the range that the host gets. The second byte
/// grows with the number of groups.
const RANGE: (u8, &str) = (10, "10.100.0.0/14");
/// Hosts per byte of an address: the values 1 to 250.
const HOSTS: usize = 250;

/// Groups of fake data nodes, which run until this value is dropped.
#[derive(Debug)]
pub struct FakeNodes {
    _port: Port,
    groups: Vec<Arc<FakeGroup>>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl FakeNodes {
    /// Starts groups of one primary and `replicas` replicas each. Returns when all nodes listen.
    pub fn start(groups: usize, replicas: usize) -> Self {
        Self::at(LOOPBACK, groups, replicas)
    }

    /// As [`FakeNodes::start`], on `host` and outside loopback, because a Pod can't have a loopback address.
    pub fn start_on(host: &Host, groups: usize, replicas: usize) -> Self {
        host.take_range(RANGE.1);
        host.run(|| Self::at(RANGE.0, groups, replicas))
    }

    fn at(first: u8, groups: usize, replicas: usize) -> Self {
        let port = Port::reserve();
        let size = replicas + 1;
        let groups: Vec<Arc<FakeGroup>> = (0..groups)
            .map(|group| {
                let addresses = (0..size).map(|node| address(first, group * size + node, port.number()));
                Arc::new(FakeGroup::new(addresses.collect()))
            })
            .collect();
        let (stop, stopped) = oneshot::channel();
        let (ready, listening) = std::sync::mpsc::channel();
        let served = groups.clone();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async move {
                for group in &served {
                    for index in 0..group.len() {
                        let listener = TcpListener::bind(group.address(index)).await.unwrap();
                        tokio::spawn(connection::listen(Arc::clone(group), index, listener));
                    }
                }
                ready.send(()).unwrap();
                let _ = stopped.await;
            });
            runtime.shutdown_timeout(Duration::ZERO);
        });
        listening.recv().unwrap();
        Self { _port: port, groups, stop: Some(stop), thread: Some(thread) }
    }

    pub const fn len(&self) -> usize {
        self.groups.len()
    }

    pub fn name(group: usize) -> String {
        format!("group-{group:04}")
    }

    /// The address of a node. Node 0 was started as the primary.
    pub fn address(&self, group: usize, node: usize) -> SocketAddrV4 {
        self.groups[group].address(node)
    }

    /// The role that a node reports.
    pub fn role(&self, group: usize, node: usize) -> FakeRole {
        self.groups[group].role(node)
    }

    /// Lines of a Sentinel's file for all groups. `of_each` has the settings of each group, for example
    /// `down-after-milliseconds 1000`.
    pub fn lines(&self, quorum: usize, of_each: &[&str]) -> Vec<String> {
        let mut lines = Vec::new();
        for group in 0..self.groups.len() {
            let (name, address) = (Self::name(group), self.address(group, 0));
            lines.push(format!("sentinel monitor {name} {} {} {quorum}", address.ip(), address.port()));
            lines.extend(of_each.iter().filter_map(|line| {
                let (word, value) = line.split_once(' ')?;
                Some(format!("sentinel {word} {name} {value}"))
            }));
        }
        lines
    }

    /// Changes the state of a node's process. A change from [`State::Down`] to [`State::Up`] is
    /// a restart, with a new run id.
    pub fn put(&self, group: usize, node: usize, state: State) {
        self.groups[group].put(node, state);
    }

    /// The number of open connections to all nodes.
    pub fn connections(&self) -> usize {
        self.groups.iter().map(|group| group.connections()).sum()
    }
}

impl Drop for FakeNodes {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn address(first: u8, number: usize, port: u16) -> SocketAddrV4 {
    let byte = |number: usize| u8::try_from(number % HOSTS + 1).unwrap();
    let third = u8::try_from(number / HOSTS / HOSTS).unwrap();
    let ip = Ipv4Addr::new(first, NETWORK + third, byte(number / HOSTS), byte(number));
    SocketAddrV4::new(ip, port)
}

/// Locks the mutex even if another thread has panicked with it. That panic is reported by its own thread.
fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
