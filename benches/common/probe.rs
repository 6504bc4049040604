//! CPU time and network traffic of a process, and its replies to PING.

use std::collections::BTreeMap;
use std::fs;
use std::net::TcpStream;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::support::Client;

const PAUSE: Duration = Duration::from_millis(2);

/// CPU time that the process has used, in seconds: utime and stime of all its threads, including those that
/// have ended.
pub(crate) fn cpu(pid: u32) -> f64 {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    // After the name in parentheses comes field 3; utime and stime are fields 14 and 15.
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap().split_whitespace().collect();
    let ticks: u64 = fields[11..13].iter().map(|field| field.parse::<u64>().unwrap()).sum();
    ticks as f64 / rustix::param::clock_ticks_per_second() as f64
}

/// The TCP segments that each open connection of the process has sent and received, by the connection's two
/// addresses.
pub(crate) fn segments(pid: u32) -> BTreeMap<String, u64> {
    let output =
        Command::new("ss").args(["-tinpOH"]).output().expect("ss is missing: apt-get install iproute2");
    let text = String::from_utf8_lossy(&output.stdout);
    let owner = format!("pid={pid},");
    let connections = text.lines().filter(|line| line.contains(&owner)).filter_map(|line| {
        // The columns are state, two queues, two addresses, and details.
        let words: Vec<&str> = line.split_whitespace().collect();
        let counts = words.iter().filter_map(|word| {
            let number = word.strip_prefix("segs_out:").or_else(|| word.strip_prefix("segs_in:"))?;
            number.parse::<u64>().ok()
        });
        Some((format!("{} {}", words.get(3)?, words.get(4)?), counts.sum()))
    });
    connections.collect()
}

/// The number of segments between two results of [`segments`].
pub(crate) fn segments_between(before: &BTreeMap<String, u64>, after: &BTreeMap<String, u64>) -> u64 {
    let grown =
        |(name, count): (&String, &u64)| count.saturating_sub(before.get(name).copied().unwrap_or_default());
    after.iter().map(grown).sum()
}

/// A client that sends PINGs continuously, from the first accepted connection on.
pub(crate) struct Pinger {
    worst: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Pinger {
    pub(crate) fn start(port: u16) -> Self {
        let (worst, stop): (Arc<AtomicU64>, Arc<AtomicBool>) = Default::default();
        let (noted, ended) = (Arc::clone(&worst), Arc::clone(&stop));
        let thread = thread::spawn(move || {
            let mut since = None;
            while !ended.load(Ordering::Relaxed) {
                let Ok(stream) = TcpStream::connect(("127.0.0.1", port)) else {
                    thread::sleep(PAUSE);
                    continue;
                };
                let mut client = Client::over(stream).unwrap();
                while !ended.load(Ordering::Relaxed) {
                    // After a lost connection, measure from the first PING that got no reply.
                    let asked = *since.get_or_insert_with(Instant::now);
                    if client.command(&["PING"]).is_err() {
                        break;
                    }
                    noted.fetch_max(u64::try_from(asked.elapsed().as_micros()).unwrap(), Ordering::Relaxed);
                    since = None;
                    thread::sleep(PAUSE);
                }
            }
        });
        Self { worst, stop, thread: Some(thread) }
    }

    /// The longest time from a PING to its reply so far, in milliseconds.
    pub(crate) fn worst(&self) -> f64 {
        self.worst.load(Ordering::Relaxed) as f64 / 1e3
    }
}

impl Drop for Pinger {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
