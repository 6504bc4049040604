//! The events that the daemons publish, with their arrival times.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::processes::Place;
use crate::link::client::{self, Client};
use crate::protocol::resp::Reply;

/// Number of messages that are kept; older ones are dropped.
const KEPT: usize = 2000;
/// Wait before a lost subscription is renewed.
const RESUBSCRIBE_PAUSE: Duration = Duration::from_millis(300);
const CONNECT_LIMIT: Duration = Duration::from_secs(2);

/// A message that a daemon published.
#[derive(Clone, Debug)]
pub(super) struct Message {
    /// Arrival time.
    pub(super) at: Instant,
    /// Name of the daemon.
    pub(super) from: &'static str,
    /// The event, such as `+sdown`.
    pub(super) name: String,
    /// The event's payload.
    pub(super) payload: String,
}

/// The messages of all daemons in the order of arrival.
#[derive(Debug, Default)]
pub(super) struct Events {
    messages: VecDeque<Message>,
    /// Number of the first kept message, counted from the start of the demo.
    first: usize,
    /// Number of +switch-master messages.
    switches: usize,
    /// Number of daemons with a subscription.
    pub(super) subscribed: usize,
}

impl Events {
    /// The number of the next message.
    pub(super) fn next(&self) -> usize {
        self.first + self.messages.len()
    }

    /// The messages from number `mark` on.
    pub(super) fn since(&self, mark: usize) -> impl Iterator<Item = &Message> {
        self.messages.iter().skip(mark.saturating_sub(self.first))
    }

    /// The number of +switch-master messages.
    pub(super) fn switches(&self) -> usize {
        self.switches
    }

    fn push(&mut self, message: Message) {
        self.switches += usize::from(message.name == "+switch-master");
        if self.messages.len() == KEPT {
            self.messages.pop_front();
            self.first += 1;
        }
        self.messages.push_back(message);
    }
}

/// Subscribes to all events of a daemon. Never returns.
pub(super) async fn listen(daemon: Place, events: Rc<RefCell<Events>>) {
    loop {
        let mut subscribed = false;
        // Any error leads to a new subscription.
        let _ = follow(daemon, &events, &mut subscribed).await;
        if subscribed {
            events.borrow_mut().subscribed -= 1;
        }
        sleep(RESUBSCRIBE_PAUSE).await;
    }
}

async fn follow(daemon: Place, events: &RefCell<Events>, subscribed: &mut bool) -> Result<(), client::Error> {
    let mut client = Client::new("127.0.0.1", daemon.port, CONNECT_LIMIT);
    client.ask(&["PSUBSCRIBE", "*"]).await?;
    events.borrow_mut().subscribed += 1;
    *subscribed = true;
    loop {
        let message = client.receive().await?;
        let at = Instant::now();
        let words: Vec<&str> =
            message.elements().unwrap_or_default().iter().filter_map(Reply::text).collect();
        if let ["pmessage", _, name, payload] = words[..] {
            let (name, payload) = (name.to_owned(), payload.to_owned());
            events.borrow_mut().push(Message { at, from: daemon.name, name, payload });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_numbers_stay_valid_when_old_messages_are_dropped() {
        let mut events = Events::default();
        let message = |number: usize| Message {
            at: Instant::now(),
            from: "v1",
            name: number.to_string(),
            payload: String::new(),
        };
        (0..KEPT + 10).for_each(|number| events.push(message(number)));
        assert_eq!(events.next(), KEPT + 10);
        assert_eq!(
            events.since(KEPT + 8).map(|message| message.name.clone()).collect::<Vec<_>>(),
            ["2008", "2009"]
        );
        assert_eq!(events.since(0).count(), KEPT);
        assert_eq!(events.since(KEPT + 10).count(), 0);
    }
}
