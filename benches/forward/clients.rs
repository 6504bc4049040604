//! Clients that know one address and never repeat a write. Each appends numbers to a list of its own.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::support::{Client, Node, Value, poll};

/// Not the default, so that a connection that moves without its SELECT loses writes.
const DATABASE: &str = "3";

/// One command, or one whole transaction. Its number is its index among the client's writes.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    pub(crate) began: Instant,
    pub(crate) ended: Instant,
    pub(crate) error: Option<String>,
}

/// They write until they are dropped.
pub(crate) struct Clients {
    stop: Arc<AtomicBool>,
    logs: Vec<Arc<Mutex<Vec<Write>>>>,
    threads: Vec<JoinHandle<()>>,
}

/// The writes of all clients, compared with the primary's data.
#[derive(Default)]
pub(crate) struct Outcome {
    pub(crate) writes: Vec<Write>,
    pub(crate) repeated: usize,
    pub(crate) lost: usize,
}

impl Clients {
    /// The clients are spread evenly over the period. Returns when all of them write.
    pub(crate) fn start(port: u16, count: u32, period: Duration) -> Self {
        let mut clients = Self { stop: Arc::default(), logs: Vec::new(), threads: Vec::new() };
        let start = Instant::now();
        for index in 0..count {
            let (stop, log) = (clients.stop.clone(), Arc::<Mutex<Vec<Write>>>::default());
            clients.logs.push(log.clone());
            clients.threads.push(thread::spawn(move || {
                let mut writer = Writer { port, index, connection: None };
                let mut due = start + period * index / count;
                for number in (0..usize::MAX).take_while(|_| !stop.load(Ordering::Relaxed)) {
                    thread::sleep(due.saturating_duration_since(Instant::now()));
                    let (began, error, ended) = (Instant::now(), writer.write(number).err(), Instant::now());
                    log.lock().unwrap().push(Write { began, ended, error });
                    while due <= ended {
                        due += period;
                    }
                }
            }));
        }
        clients.wait_for_writes();
        clients
    }

    /// Waits until each client has made a new write without an error.
    pub(crate) fn wait_for_writes(&self) {
        let now = Instant::now();
        for log in &self.logs {
            poll("each client writes", || match log.lock().unwrap().last() {
                Some(write) if write.began > now && write.error.is_none() => Ok(()),
                last => Err(last.cloned()),
            });
        }
    }

    pub(crate) fn finish(mut self, primary: &Node) -> Outcome {
        self.stop.store(true, Ordering::Relaxed);
        self.threads.drain(..).for_each(|thread| thread.join().unwrap());
        let (mut reader, mut outcome) = (primary.connect().unwrap(), Outcome::default());
        call(&mut reader, &["SELECT", DATABASE]).unwrap();
        for (index, log) in (0..).zip(&self.logs) {
            let mut writes = log.lock().unwrap();
            let mut executions = vec![0_u32; writes.len()];
            for number in reader.call(&["LRANGE", &key(index), "0", "-1"]).texts() {
                executions[number.parse::<usize>().unwrap()] += 1;
            }
            for (write, executions) in writes.iter().zip(executions) {
                outcome.repeated += usize::from(executions > 1);
                outcome.lost += usize::from(executions == 0 && write.error.is_none());
            }
            outcome.writes.append(&mut writes);
        }
        outcome
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

struct Writer {
    port: u16,
    /// Its lowest bit chooses transactions, and the next one RESP3.
    index: u32,
    /// An error closes it, and the next write opens another one.
    connection: Option<Client>,
}

impl Writer {
    fn connect(&self) -> Result<Client, String> {
        let mut client = Client::connect("127.0.0.1", self.port).map_err(|error| error.to_string())?;
        if self.index & 2 != 0 {
            call(&mut client, &["HELLO", "3"])?;
        }
        call(&mut client, &["SELECT", DATABASE])?;
        Ok(client)
    }

    fn write(&mut self, number: usize) -> Result<(), String> {
        let mut client = self.connection.take().map_or_else(|| self.connect(), Ok)?;
        let push = ["RPUSH", &key(self.index), &number.to_string()];
        let replies = if self.index & 1 == 0 {
            vec![call(&mut client, &push)?]
        } else {
            // Without a pipeline, so that a switchover finds open transactions.
            call(&mut client, &["MULTI"])?;
            call(&mut client, &push)?;
            match call(&mut client, &["EXEC"])? {
                Value::Array(replies) => replies,
                other => return Err(format!("EXEC returned {other:?}")),
            }
        };
        let [Value::Int(_)] = replies[..] else { return Err(format!("RPUSH returned {replies:?}")) };
        self.connection = Some(client);
        Ok(())
    }
}

fn key(index: u32) -> String {
    format!("client:{index}")
}

pub(crate) fn call(client: &mut Client, words: &[&str]) -> Result<Value, String> {
    match client.command(words) {
        Ok(Value::Error(text)) => Err(format!("{}: {text}", words[0])),
        reply => reply.map_err(|error| format!("{}: {error}", words[0])),
    }
}
