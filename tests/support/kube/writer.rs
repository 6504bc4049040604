//! A client that writes to the address that a function returns.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::world::World;
use crate::k8s::container::PORT;
use crate::support::{Client, Host, Value, eventually};

/// Increments its own key, from 0, until it is dropped.
pub(crate) struct Writer {
    acknowledged: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
    key: &'static str,
    /// The longest time between two acknowledged writes, in milliseconds.
    longest_pause: Arc<AtomicU64>,
}

impl Writer {
    /// Starts to write on the host `place`. `resolve` returns the address to connect to.
    pub(crate) fn start(
        place: Host,
        key: &'static str,
        resolve: impl FnMut() -> Option<String> + Send + 'static,
    ) -> Self {
        Self::with_password(place, key, None, resolve)
    }

    /// As [`Writer::start`], with the password of the default user.
    pub(crate) fn with_password(
        place: Host,
        key: &'static str,
        password: Option<String>,
        mut resolve: impl FnMut() -> Option<String> + Send + 'static,
    ) -> Self {
        let (acknowledged, stop) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
        let (count, ended) = (Arc::clone(&acknowledged), Arc::clone(&stop));
        let longest_pause = Arc::new(AtomicU64::new(0));
        let longest = Arc::clone(&longest_pause);
        let thread = thread::spawn(move || {
            place.enter();
            let mut last: Option<Instant> = None;
            while !ended.load(Ordering::SeqCst) {
                let client = resolve().and_then(|address| Client::connect(&address, PORT).ok());
                if let Some(mut client) = client {
                    if let Some(password) = &password {
                        // If this fails, so does the next command.
                        let _ = client.command(&["AUTH", password]);
                    }
                    // Reset the counter: an earlier client may have used the same key.
                    if count.load(Ordering::SeqCst) == 0 {
                        let _ = client.command(&["SET", key, "0"]);
                    }
                    while !ended.load(Ordering::SeqCst) {
                        match client.command(&["INCR", key]) {
                            Ok(Value::Int(_)) => count.fetch_add(1, Ordering::SeqCst),
                            Ok(_) | Err(_) => break,
                        };
                        let pause =
                            last.replace(Instant::now()).map_or(Duration::ZERO, |last| last.elapsed());
                        longest.fetch_max(u64::try_from(pause.as_millis()).unwrap(), Ordering::SeqCst);
                        thread::sleep(Duration::from_millis(5));
                    }
                }
                thread::sleep(Duration::from_millis(20));
            }
        });
        Self { acknowledged, stop, thread: Some(thread), key, longest_pause }
    }

    /// The longest time between two acknowledged writes so far.
    pub(crate) fn longest_pause(&self) -> Duration {
        Duration::from_millis(self.longest_pause.load(Ordering::SeqCst))
    }

    /// Stops the client. Returns how many acknowledged writes are missing on the primary. This is a lower
    /// bound: a write that was applied but not acknowledged hides one lost write.
    pub(crate) fn lost(self, world: &World, primary: &str) -> i64 {
        self.lost_on(world.kubelet.connect(primary).unwrap())
    }

    /// As [`Writer::lost`], with a connection to the primary.
    pub(crate) fn lost_on(mut self, mut primary: Client) -> i64 {
        self.end();
        let counted: i64 = primary.call(&["GET", self.key]).text().parse().unwrap();
        i64::try_from(self.acknowledged.load(Ordering::SeqCst)).unwrap() - counted
    }

    fn end(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }

    /// Waits until twenty more writes are acknowledged.
    #[track_caller]
    pub(crate) fn wait_for_writes(&self) {
        let before = self.acknowledged.load(Ordering::SeqCst);
        eventually("writes are acknowledged", || self.acknowledged.load(Ordering::SeqCst) > before + 20);
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.end();
    }
}
