//! A client that writes to the address that a function returns.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::world::World;
use crate::k8s::container::PORT;
use crate::{Client, Host, Value, eventually};

/// Sets one bit after the other in its own key, until it is dropped. It repeats a write that isn't
/// acknowledged, so each bit that is missing afterwards is a lost write.
pub struct Writer {
    acknowledged: Arc<AtomicI64>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
    key: &'static str,
}

impl Writer {
    /// Starts to write on the host `place`. `resolve` returns the address to connect to.
    pub fn start(
        place: Host,
        key: &'static str,
        mut resolve: impl FnMut() -> Option<String> + Send + 'static,
    ) -> Self {
        Self::with_connections(place, key, move || Client::connect(&resolve()?, PORT).ok())
    }

    /// As [`Writer::start`], with a function that connects and logs in.
    pub fn with_connections(
        place: Host,
        key: &'static str,
        connect: impl FnMut() -> Option<Client> + Send + 'static,
    ) -> Self {
        Self::confirmed(place, key, 0, connect)
    }

    /// As [`Writer::with_connections`]. A write counts only if WAIT confirms it for this number of replicas.
    pub fn confirmed(
        place: Host,
        key: &'static str,
        replicas: i64,
        mut connect: impl FnMut() -> Option<Client> + Send + 'static,
    ) -> Self {
        let (acknowledged, stop) = (Arc::new(AtomicI64::new(0)), Arc::new(AtomicBool::new(false)));
        let (count, ended) = (Arc::clone(&acknowledged), Arc::clone(&stop));
        let thread = thread::spawn(move || {
            place.enter();
            while !ended.load(Ordering::SeqCst) {
                if let Some(mut client) = connect() {
                    while !ended.load(Ordering::SeqCst)
                        && write(&mut client, key, count.load(Ordering::SeqCst))
                        && (replicas == 0 || is_confirmed(&mut client, replicas))
                    {
                        count.fetch_add(1, Ordering::SeqCst);
                        thread::sleep(Duration::from_millis(5));
                    }
                }
                thread::sleep(Duration::from_millis(20));
            }
        });
        Self { acknowledged, stop, thread: Some(thread), key }
    }

    /// Stops the client. Returns how many acknowledged writes are missing on the primary.
    pub fn lost(self, world: &World, primary: &str) -> i64 {
        self.lost_on(world.kubelet.connect(primary).unwrap())
    }

    /// As [`Writer::lost`], with a connection to the primary.
    pub fn lost_on(mut self, mut primary: Client) -> i64 {
        self.end();
        self.missing_on(&mut primary)
    }

    /// How many of the writes that are acknowledged by now are missing on the primary.
    pub fn missing_on(&self, primary: &mut Client) -> i64 {
        let acknowledged = self.acknowledged.load(Ordering::SeqCst);
        assert!(acknowledged > 0, "the client has written nothing");
        match primary.call(&["BITCOUNT", self.key, "0", &(acknowledged - 1).to_string(), "BIT"]) {
            Value::Int(kept) => acknowledged - kept,
            other => panic!("BITCOUNT replied {other:?}"),
        }
    }

    pub(super) fn end(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }

    /// Waits until twenty more writes are acknowledged.
    #[track_caller]
    pub fn wait_for_writes(&self) {
        let before = self.acknowledged.load(Ordering::SeqCst);
        eventually("writes are acknowledged", || self.acknowledged.load(Ordering::SeqCst) > before + 20);
    }
}

/// Sets one bit. Returns whether the server acknowledged it.
fn write(client: &mut Client, key: &str, bit: i64) -> bool {
    let mut is_acknowledged = |words: &[&str]| matches!(client.command(words), Ok(Value::Int(_)));
    // An earlier client may have used the same key.
    (bit > 0 || is_acknowledged(&["DEL", key])) && is_acknowledged(&["SETBIT", key, &bit.to_string(), "1"])
}

fn is_confirmed(client: &mut Client, replicas: i64) -> bool {
    matches!(client.command(&["WAIT", &replicas.to_string(), "1000"]), Ok(Value::Int(count)) if count >= replicas)
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.end();
    }
}
