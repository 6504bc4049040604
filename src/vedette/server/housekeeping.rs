//! Closes idle clients and slow readers, and computes rates, every second.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior};

use super::client::{Client, Ending, Mode};
use super::counters::PerSecond;
use super::inner::Inner;
use crate::types::action::Level;

const PERIOD: Duration = Duration::from_secs(1);

/// Starts the task.
pub(super) fn spawn(server: &Rc<Inner>) {
    let shared = Rc::clone(server);
    let task = tokio::task::spawn_local(async move {
        let mut ticks = tokio::time::interval(PERIOD);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut before = PerSecond::default();
        loop {
            ticks.tick().await;
            before = sample(&shared, before);
            let now = Instant::now();
            sweep(&shared, now);
            shared.close_unauthenticated(now);
        }
    });
    server.tasks.borrow_mut().push(task.abort_handle());
}

/// Computes the values of the last second from the totals. Returns the totals.
fn sample(server: &Inner, before: PerSecond) -> PerSecond {
    let counters = &server.counters;
    let total = PerSecond {
        commands: counters.commands.get(),
        input: counters.input.get(),
        output: counters.output.get(),
    };
    counters.per_second.set(PerSecond {
        commands: total.commands - before.commands,
        input: total.input - before.input,
        output: total.output - before.output,
    });
    total
}

fn sweep(server: &Inner, now: Instant) {
    let timeout = u64::from(server.config.general.timeout);
    for client in server.clients.borrow().values() {
        if client.over_soft_since.get().is_some() {
            server.check_limits(client, client.buffered());
        }
        if timeout > 0 && is_idle(client, now, timeout) {
            server.log(Level::Verbose, "Closing idle client");
            client.end(Ending::Now);
        }
    }
}

/// Whether a client has sent nothing for `timeout` seconds. Subscribers, and clients that wait for a reply,
/// are never idle.
fn is_idle(client: &Client, now: Instant, timeout: u64) -> bool {
    client.subscription_count() == 0
        && client.mode.get() == Mode::Ready
        && now.duration_since(client.active_at.get()).as_secs() > timeout
}
