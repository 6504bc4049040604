//! The longest reply in switchovers that also move many blocked workers and subscribers.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle, sleep};
use std::time::{Duration, Instant};

use crate::clients::{Clients, call};
use crate::common::{forwarder, ms};
use crate::support::{Client, Node, Value, eventually};
use crate::{Figure, switches};

const WORKERS: usize = 200;
const SUBSCRIBERS: usize = 200;
/// Message `n` goes to channel `n % CHANNELS`, and subscribers `2n` and `2n + 1` listen there.
const CHANNELS: usize = 10;
const BUSY_CLIENTS: u32 = 4;
const BUSY_PERIOD: Duration = Duration::from_millis(2);
/// The pause between two jobs, and between two messages.
const PERIOD: Duration = Duration::from_millis(10);
const REST: Duration = Duration::from_millis(500);
const QUEUE: &str = "jobs";
/// As a job or a message, it ends the thread that receives it.
const STOP: &str = "stop";

/// The number and the time of each job or message that one client has received.
type Received = Vec<(usize, Instant)>;
/// When each job or message was sent. None if the sender got an error.
type Sent = Vec<Option<Instant>>;

/// What all threads share.
struct Load {
    port: u16,
    is_stopped: AtomicBool,
    errors: AtomicUsize,
}

impl Load {
    /// Odd clients use RESP3.
    fn connect(&self, index: usize) -> Result<Client, String> {
        let mut client = Client::connect("127.0.0.1", self.port).map_err(|error| error.to_string())?;
        if index & 1 != 0 {
            call(&mut client, &["HELLO", "3"])?;
        }
        Ok(client)
    }

    fn count_error(&self, error: &str) {
        if self.errors.fetch_add(1, Ordering::Relaxed) < 10 {
            eprintln!("stall: {error}");
        }
    }

    /// Sends each number once, to the key or channel that `target` names.
    fn send(&self, command: &str, target: fn(usize) -> String) -> Sent {
        let (mut sent, mut connection) = (Sent::new(), None);
        while !self.is_stopped.load(Ordering::Relaxed) {
            let (number, began) = (sent.len(), Instant::now());
            let result = connection.take().map_or_else(|| self.connect(0), Ok).and_then(|mut client| {
                call(&mut client, &[command, &target(number), &number.to_string()]).map(|_| client)
            });
            connection = result.inspect_err(|error| self.count_error(error)).ok();
            sent.push(connection.is_some().then_some(began));
            sleep(PERIOD);
        }
        sent
    }

    /// Runs `session` until it has received [`STOP`]. After an error it gets a new connection.
    fn receive(&self, index: usize, session: Session) -> Received {
        let mut received = Received::new();
        while let Err(error) = self.connect(index).and_then(|client| session(client, index, &mut received)) {
            self.count_error(&error);
            if self.is_stopped.load(Ordering::Relaxed) {
                break;
            }
            sleep(PERIOD);
        }
        received
    }
}

type Session = fn(Client, usize, &mut Received) -> Result<(), String>;

/// Half of the workers wait without a timeout.
fn work(mut client: Client, index: usize, received: &mut Received) -> Result<(), String> {
    loop {
        match call(&mut client, &["BRPOP", QUEUE, if index & 2 == 0 { "0" } else { "5" }])? {
            Value::Null | Value::NullArray => {}
            reply => match &reply.texts()[..] {
                [_, job] if job == STOP => return Ok(()),
                [_, job] => received.push((job.parse().unwrap(), Instant::now())),
                other => return Err(format!("BRPOP returned {other:?}")),
            },
        }
    }
}

fn listen(mut client: Client, index: usize, received: &mut Received) -> Result<(), String> {
    call(&mut client, &["SUBSCRIBE", &channel(index / 2)])?;
    loop {
        match &client.read().map_err(|error| format!("subscriber: {error}"))?.texts()[..] {
            [kind, _, text] if kind == "message" && text == STOP => return Ok(()),
            [kind, _, text] if kind == "message" => received.push((text.parse().unwrap(), Instant::now())),
            other => return Err(format!("a subscriber received {other:?}")),
        }
    }
}

fn channel(number: usize) -> String {
    format!("channel:{}", number % CHANNELS)
}

fn count_subscribers(primary: &Node) -> usize {
    let count = |number| primary.call(&["PUBSUB", "NUMSUB", &channel(number)]).texts()[1].parse::<usize>();
    (0..CHANNELS).map(|number| count(number).unwrap()).sum()
}

/// Deliveries of jobs and messages.
#[derive(Default)]
struct Tally {
    expected: usize,
    lost: usize,
    twice: usize,
    longest_ms: f64,
}

impl Tally {
    /// `received` must have each number that `is_expected` once, unless its sender got an error.
    fn add(&mut self, sent: &Sent, received: &Received, is_expected: impl Fn(usize) -> bool) {
        let mut times = vec![0_u32; sent.len()];
        for &(number, at) in received {
            times[number] += 1;
            self.longest_ms = self.longest_ms.max(sent[number].map_or(0.0, |began| ms(began, at)));
        }
        for number in (0..sent.len()).filter(|number| is_expected(*number)) {
            self.expected += 1;
            self.lost += usize::from(times[number] == 0 && sent[number].is_some());
            self.twice += usize::from(times[number] > 1);
        }
    }
}

fn spawn<T: Send + 'static>(
    load: &Arc<Load>,
    body: impl FnOnce(&Load) -> T + Send + 'static,
) -> JoinHandle<T> {
    let load = load.clone();
    thread::spawn(move || body(&load))
}

pub(crate) fn measure(program: &Path, count: usize) -> Vec<Figure> {
    let mut group = switches::start_group(program, false);
    let forwarder = forwarder::start(program, &group, None, &[]);
    let load = Arc::new(Load { port: forwarder.port(), is_stopped: false.into(), errors: 0.into() });
    let start = |clients: usize, session: Session| {
        Vec::from_iter((0..clients).map(|index| spawn(&load, move |load| load.receive(index, session))))
    };
    let (workers, subscribers) = (start(WORKERS, work), start(SUBSCRIBERS, listen));
    let primary = &group.nodes[0];
    eventually("all workers wait", || primary.info("blocked_clients") == WORKERS.to_string());
    eventually("all subscribers listen", || count_subscribers(primary) == SUBSCRIBERS);
    let jobs = spawn(&load, |load| load.send("LPUSH", |_| QUEUE.to_owned()));
    let messages = spawn(&load, |load| load.send("PUBLISH", channel));

    let name = format!("beside {WORKERS} workers and {SUBSCRIBERS} subscribers");
    let clients = Clients::start(forwarder.port(), BUSY_CLIENTS, BUSY_PERIOD);
    let mut figures =
        switches::switch_over(&name, &mut group, clients, count, REST, switches::STALL_LIMIT_MS);

    load.is_stopped.store(true, Ordering::Relaxed);
    let (jobs, messages) = (jobs.join().unwrap(), messages.join().unwrap());
    let mut client = forwarder.connect();
    eventually("all workers and subscribers have ended", || {
        client.call(&[&["LPUSH", QUEUE][..], &[STOP; WORKERS]].concat());
        for number in 0..CHANNELS {
            client.call(&["PUBLISH", &channel(number), STOP]);
        }
        workers.iter().chain(&subscribers).all(JoinHandle::is_finished)
    });
    let mut tally = Tally::default();
    tally.add(&jobs, &workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect(), |_| true);
    for (index, subscriber) in subscribers.into_iter().enumerate() {
        tally.add(&messages, &subscriber.join().unwrap(), |number| number % CHANNELS == index / 2 % CHANNELS);
    }

    let figure = |what: &str, result, limit| Figure {
        name: format!("these workers and subscribers: {what}"),
        detail: format!("{} jobs, {} deliveries of messages", jobs.len(), tally.expected - jobs.len()),
        result,
        limit,
    };
    figures.extend([
        figure("errors", load.errors.load(Ordering::Relaxed) as f64, Some(0.0)),
        figure("received twice", tally.twice as f64, Some(0.0)),
        figure("lost", tally.lost as f64, Some(0.0)),
        figure("longest time from sending to receiving, ms", tally.longest_ms, None),
    ]);
    if figures.iter().any(Figure::is_missed) {
        eprintln!("--- the forwarder's log ---\n{}", forwarder.log());
    }
    figures
}
