//! Records the events that a Sentinel publishes.

use std::io;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Instant;

use super::{Client, Sentinel, Value};

/// A published event.
#[derive(Clone, Debug)]
pub struct Event {
    /// When it arrived.
    pub at: Instant,
    /// For example `+switch-master`.
    pub channel: String,
    pub text: String,
}

/// All events that a Sentinel has published since [`Events::listen`], until the connection ends.
#[derive(Clone, Debug)]
pub struct Events {
    seen: Arc<Mutex<Vec<Event>>>,
}

impl Events {
    /// Subscribes to all channels. Events that are published after this returns are recorded.
    #[track_caller]
    pub fn listen(sentinel: &Sentinel) -> Self {
        let mut client = sentinel.connect().unwrap();
        let reply = client.call(&["PSUBSCRIBE", "*"]);
        assert_eq!(reply.items()[0].text(), "psubscribe", "{reply:?}");
        let seen = Arc::new(Mutex::new(Vec::new()));
        let store = Arc::clone(&seen);
        // The thread ends with the connection, at the latest when the Sentinel's process ends.
        thread::spawn(move || follow(&mut client, &store));
        Self { seen }
    }

    /// The number of events so far, for [`Events::since`].
    pub fn mark(&self) -> usize {
        self.seen.lock().unwrap().len()
    }

    /// The events on `channel` from `mark` on.
    pub fn since(&self, mark: usize, channel: &str) -> Vec<Event> {
        self.seen.lock().unwrap()[mark..].iter().filter(|event| event.channel == channel).cloned().collect()
    }

    /// All events from `mark` on as lines, for the output of a failed test.
    pub fn text(&self, mark: usize) -> String {
        let seen = self.seen.lock().unwrap();
        let start = seen.get(mark).map(|event| event.at);
        seen[mark..]
            .iter()
            .map(|event| {
                let after = event.at.duration_since(start.unwrap()).as_millis();
                format!("{after:>7} ms {} {}\n", event.channel, event.text)
            })
            .collect()
    }
}

fn follow(client: &mut Client, store: &Mutex<Vec<Event>>) {
    loop {
        match client.read() {
            Ok(Value::Array(items) | Value::Push(items)) => {
                let [kind, _, channel, text] = items.as_slice() else { continue };
                assert_eq!(kind.text(), "pmessage");
                let (channel, text) = (channel.text(), text.text());
                store.lock().unwrap().push(Event { at: Instant::now(), channel, text });
            }
            // The read timed out, because nothing was published for a while.
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {}
            _ => return,
        }
    }
}
