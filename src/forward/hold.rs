//! The steps before a switchover: the clients get their replies and their blocked commands end. Then, while writes are
//! paused, the subscribers get a second connection.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::rc::{Rc, Weak};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use crate::ask::accepted;
use crate::choice::Hold;
use crate::clients::{Client, Clients};
use crate::dns;
use crate::link::client::Error;
use crate::link::login::Address;
use crate::protocol::resp::Reply;
use crate::session::Awaited;
use crate::shared::{Candidate, Shared, Window};

/// Clients may use this part of a daemon's wait to end their transactions. All other clients wait for them.
const CLIENT_SHARE: u32 = 5;
const LIMIT: Duration = Duration::from_secs(3);
/// The pause before CLIENT UNBLOCK is repeated for a command that the server had not read yet.
const UNBLOCK_RETRY: Duration = Duration::from_millis(1);

/// How far the forwarder has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Draining,
    Held,
    /// The same, and it needs the second step.
    Subscribing,
    Subscribed,
}

impl Step {
    /// The last word of SENTINEL FORWARDER.
    pub(crate) const fn word(self) -> Option<&'static str> {
        match self {
            Self::Draining | Self::Held => None,
            Self::Subscribing => Some("SUBSCRIBING"),
            Self::Subscribed => Some("SUBSCRIBED"),
        }
    }
}

/// One hold. It ends when it is dropped.
pub(crate) struct Steps {
    daemon: String,
    pub(crate) number: u64,
    step: watch::Receiver<Step>,
    still: watch::Sender<Option<(Address, Duration)>>,
    /// Empty until the second step has begun. The route may have the candidate of a later hold, which a late answer to
    /// this one must not prove.
    candidate: Rc<RefCell<Weak<Candidate>>>,
    _task: AbortOnDropHandle<()>,
}

impl Steps {
    pub(crate) fn step(&self) -> Step {
        *self.step.borrow()
    }

    /// Waits until there is a later step than `reported` for the daemon.
    pub(crate) async fn differs_from(&self, reported: Option<(u64, Step)>) {
        let is_new = |step: &Step| *step != Step::Draining && reported != Some((self.number, *step));
        if self.step.clone().wait_for(is_new).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// The present hold. One daemon may be asked at two addresses, and it must get the same reports at both.
#[derive(Default)]
pub(crate) struct Holds(RefCell<Weak<Steps>>);

impl Holds {
    /// Takes a hold from the answer of `daemon` to `reported`.
    pub(crate) fn join(
        &self,
        shared: &Rc<Shared>,
        daemon: &str,
        hold: &Hold,
        reported: Option<(u64, Step)>,
    ) -> Rc<Steps> {
        let known = self.0.borrow().upgrade().filter(|it| it.daemon == daemon && it.number == hold.number);
        let steps = known.unwrap_or_else(|| Rc::new(begin(shared, daemon, hold)));
        self.0.replace(Rc::downgrade(&steps));
        if hold.still.is_some() {
            steps.still.send_replace(hold.still.clone());
            if reported == Some((hold.number, Step::Subscribed)) {
                steps.candidate.borrow().upgrade().inspect(|candidate| candidate.window.set(Window::Proven));
            }
        }
        steps
    }
}

fn begin(shared: &Rc<Shared>, daemon: &str, hold: &Hold) -> Steps {
    let patience = Instant::now() + hold.wait / CLIENT_SHARE;
    shared.change_route(|route| (route.patience, route.candidate) = (Some(patience), None));
    let (progress, step) = watch::channel(Step::Draining);
    let (still, mut paused) = watch::channel(None);
    let candidate: Rc<RefCell<Weak<Candidate>>> = Rc::default();
    let (shared, chosen, has_second_step) = (Rc::clone(shared), Rc::clone(&candidate), hold.has_second_step);
    let task = spawn_local(async move {
        drain(&shared, patience).await;
        let subscribes =
            has_second_step && shared.clients.any_needs_standby() && shared.route.borrow().is_held();
        progress.send_replace(if subscribes { Step::Subscribing } else { Step::Held });
        if subscribes
            && let Ok(Some((name, left))) = paused.wait_for(Option::is_some).await.map(|it| it.clone())
        {
            // The rest of the time is for the daemon's proof.
            let _ = timeout(left * 3 / 4, subscribe(&shared, &name, &chosen)).await;
            chosen.borrow().upgrade().inspect(|candidate| candidate.window.set(Window::Closed));
            progress.send_replace(Step::Subscribed);
        }
    });
    Steps {
        daemon: daemon.to_owned(),
        number: hold.number,
        step,
        still,
        candidate,
        _task: AbortOnDropHandle::new(task),
    }
}

async fn subscribe(shared: &Shared, (host, port): &Address, chosen: &RefCell<Weak<Candidate>>) {
    let Some(addr) = dns::lookup(host, *port).await.ok().and_then(|addrs| addrs.first().copied()) else {
        return;
    };
    let candidate = Rc::new(Candidate { host: host.clone(), addr, window: Cell::new(Window::Open) });
    chosen.replace(Rc::downgrade(&candidate));
    shared.change_route(|route| route.candidate = Some(candidate));
    shared.clients.wake(Client::needs_standby);
    shared.clients.until(|clients| !clients.any_needs_standby()).await;
}

/// During a hold: waits until no reply is due. Clients get until `patience` to end what they have begun.
pub(crate) async fn drain(shared: &Shared, patience: Instant) {
    let is_held = shared.route.borrow().is_held();
    shared.clients.wake(Client::awaits_unblock);
    tokio::select! {
        () = wait_for_replies(&shared.clients, patience, is_held) => return,
        Err(error) = unblock(shared) => shared.warn(&format!(
            "Failed to end the blocked commands with CLIENT UNBLOCK, so their connections may be closed: {}",
            shared.explain(&error, "--node-pass-file")
        )),
    }
    wait_for_replies(&shared.clients, patience, false).await;
}

async fn wait_for_replies(clients: &Clients, patience: Instant, unblocks: bool) {
    let is_answered =
        |clients: &Clients| !(clients.any(Awaited::Server) || unblocks && clients.any(Awaited::Unblock));
    let _ =
        timeout_at(patience, clients.until(|clients| is_answered(clients) && !clients.any(Awaited::Client)))
            .await;
    clients.until(is_answered).await;
}

/// Ends the blocked commands whose relays ask for it.
async fn unblock(shared: &Shared) -> Result<Infallible, Error> {
    let is_due = |clients: &Clients| clients.any(Awaited::Unblock) && !clients.to_unblock().is_empty();
    shared.clients.until(is_due).await;
    let primary = shared
        .route
        .borrow()
        .primary
        .clone()
        .ok_or_else(|| Error::other("there is no primary".to_owned()))?;
    let client = shared.credentials.borrow().nodes.client(&(primary.host.clone(), primary.addr.port()));
    let mut wire = client.wire_at(primary.addr, LIMIT).await?;
    loop {
        let due = shared.clients.to_unblock();
        due.iter()
            .for_each(|(_, id)| wire.queue(&[b"CLIENT", b"UNBLOCK", id.to_string().as_bytes(), b"ERROR"]));
        wire.flush().await?;
        for (client, id) in due {
            if accepted(wire.reply().await?)? == Reply::Int(1) {
                client.unblocked(id);
            }
        }
        sleep(UNBLOCK_RETRY).await;
        shared.clients.until(is_due).await;
    }
}
