//! One attempt to hold the clients for a switchover.
//!
//! After the [notice], the clients get their replies and their blocked commands end. If a client is still busy then, the
//! proxy declines the hold, and the daemon begins another attempt. Otherwise the daemon pauses writes, and the subscribers
//! get a second connection.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

use tokio::sync::watch;
use tokio::task::spawn_local;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use crate::choice::{Hold, Notice};
use crate::clients::Client;
use crate::dns;
use crate::drain::drain;
use crate::link::login::Address;
use crate::notice::{self, NextPrimary};
use crate::session::Awaited;
use crate::shared::{Candidate, Shared, Window};

/// How far the proxy has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Step {
    /// It has nothing to report yet.
    #[default]
    Listening,
    /// The hold may begin.
    Ready,
    /// It declines the hold.
    Busy,
    Held,
    /// The same, and it needs the second step.
    Subscribing,
    Subscribed,
}

/// What the proxy reports to the daemon.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) attempt: u64,
    pub(crate) step: Step,
    /// The clients that it can't move, in words.
    pub(crate) unmoved: Option<String>,
}

impl Progress {
    /// The last words of SENTINEL FORWARDER. A daemon that gives no notice takes a number alone as a confirmation, and refuses
    /// the words that it doesn't know.
    pub(crate) fn words(&self, gives_notice: bool) -> Vec<String> {
        let step = match (self.step, gives_notice) {
            (Step::Listening | Step::Ready | Step::Busy, false) => return vec!["0".to_owned()],
            (Step::Held, false) => return vec![self.attempt.to_string()],
            (Step::Listening, true) => "LISTENING",
            (Step::Ready, true) => "READY",
            (Step::Busy, true) => "BUSY",
            (Step::Held, true) => "HELD",
            (Step::Subscribing, _) => "SUBSCRIBING",
            (Step::Subscribed, _) => "SUBSCRIBED",
        };
        let mut words = vec![self.attempt.to_string(), step.to_owned()];
        if gives_notice {
            words.extend(self.unmoved.clone());
        }
        words
    }
}

/// It ends when it is dropped.
pub(crate) struct Attempt {
    daemon: String,
    number: u64,
    progress: watch::Receiver<Progress>,
    /// The daemon's last description of the hold. `None` during the notice.
    hold: watch::Sender<Option<Hold>>,
    /// Empty until the second step has begun. The route may have the candidate of a later hold, which a late answer to
    /// this one must not prove.
    candidate: Rc<RefCell<Weak<Candidate>>>,
    _task: AbortOnDropHandle<()>,
}

impl Attempt {
    pub(crate) fn progress(&self) -> Progress {
        self.progress.borrow().clone()
    }

    /// Waits until there is a later step than `reported` for the daemon.
    pub(crate) async fn differs_from(&self, reported: &Progress) {
        let mut progress = self.progress.clone();
        if progress.wait_for(|now| now.step != Step::Listening && now != reported).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// The present attempt. One daemon may be asked at two addresses, and it must get the same reports at both.
#[derive(Default)]
pub(crate) struct Holds(RefCell<Weak<Attempt>>);

impl Holds {
    /// Takes a notice from the answer of `daemon`.
    pub(crate) fn join_notice(&self, shared: &Rc<Shared>, daemon: &str, notice: &Notice) -> Rc<Attempt> {
        // The answer from the daemon's other address can be outdated.
        let known = self.0.borrow().upgrade().filter(|it| it.daemon == daemon && it.number >= notice.number);
        let attempt = known.unwrap_or_else(|| Rc::new(begin(shared, daemon, notice)));
        self.0.replace(Rc::downgrade(&attempt));
        attempt
    }

    /// Takes a hold from the answer of `daemon` to `reported`.
    pub(crate) fn join_hold(
        &self,
        shared: &Rc<Shared>,
        daemon: &str,
        hold: &Hold,
        reported: &Progress,
    ) -> Rc<Attempt> {
        let attempt =
            self.join_notice(shared, daemon, &Notice { number: hold.number, next: hold.next.clone() });
        if attempt.number != hold.number {
            return attempt;
        }
        if attempt.hold.borrow().is_none() || hold.still.is_some() {
            attempt.hold.send_replace(Some(hold.clone()));
        }
        if hold.still.is_some() && reported.attempt == hold.number && reported.step == Step::Subscribed {
            attempt.candidate.borrow().upgrade().inspect(|candidate| candidate.window.set(Window::Proven));
        }
        attempt
    }
}

fn begin(shared: &Rc<Shared>, daemon: &str, notice: &Notice) -> Attempt {
    let (reporter, progress) = watch::channel(Progress { attempt: notice.number, ..Progress::default() });
    let (hold, holds) = watch::channel(None);
    let candidate: Rc<RefCell<Weak<Candidate>>> = Rc::default();
    let steps = Steps { shared: Rc::clone(shared), reporter, holds, candidate: Rc::clone(&candidate) };
    let task = AbortOnDropHandle::new(spawn_local(steps.run(notice.next.clone())));
    Attempt { daemon: daemon.to_owned(), number: notice.number, progress, hold, candidate, _task: task }
}

/// The task of an [`Attempt`].
struct Steps {
    shared: Rc<Shared>,
    reporter: watch::Sender<Progress>,
    holds: watch::Receiver<Option<Hold>>,
    candidate: Rc<RefCell<Weak<Candidate>>>,
}

impl Steps {
    async fn run(self, next: Option<Address>) {
        let mut prepared = next.clone().map(NextPrimary::new);
        tokio::select! {
            biased;
            _ = self.wait_for_hold(|_| true) => {}
            () = self.prepare(next, &mut prepared) => self.report(Step::Ready),
        }
        let Some(hold) = self.wait_for_hold(|_| true).await else { return };
        let shared = &self.shared;
        if !self.hold_clients(&hold, prepared).await && hold.is_repeatable {
            return self.report(Step::Busy);
        }
        self.reporter.send_modify(|progress| progress.unmoved = shared.clients.unmoved());
        if !(hold.has_second_step && shared.clients.any_needs_standby() && shared.route.borrow().is_held()) {
            return self.report(Step::Held);
        }
        self.report(Step::Subscribing);
        let Some(Hold { still: Some((name, left)), .. }) =
            self.wait_for_hold(|hold| hold.still.is_some()).await
        else {
            return;
        };
        // The rest of the time is for the daemon's proof.
        let _ = timeout(left * 3 / 4, self.subscribe(&name)).await;
        self.candidate.borrow().upgrade().inspect(|candidate| candidate.window.set(Window::Closed));
        self.report(Step::Subscribed);
    }

    fn report(&self, step: Step) {
        self.reporter.send_modify(|progress| progress.step = step);
    }

    async fn wait_for_hold(&self, is_meant: fn(&Hold) -> bool) -> Option<Hold> {
        let mut holds = self.holds.clone();
        let hold = holds.wait_for(|hold| hold.as_ref().is_some_and(is_meant)).await.ok()?;
        hold.clone()
    }

    /// The notice. The hold can interrupt it, so `prepared` is updated as soon as the next primary has the scripts.
    async fn prepare(&self, next: Option<Address>, prepared: &mut Option<NextPrimary>) {
        if let Some(next) = next {
            *prepared = NextPrimary::new(next.clone()).load_scripts(&self.shared).await;
            let has_subscriber = self.shared.common.borrow().has_keyspace_subscriber;
            if has_subscriber {
                notice::compare_notifications(&self.shared, &next).await;
            }
        }
        notice::wait_for_calm(&self.shared.clients).await;
    }

    /// Returns whether all clients have finished in time.
    async fn hold_clients(&self, hold: &Hold, next: Option<NextPrimary>) -> bool {
        let shared = &self.shared;
        // The daemon waits 250 ms by default. That is also the default timeout of Valkey GLIDE, so a repeatable hold leaves
        // half of it to the switchover itself. The last hold waits longer for replies, but it ends before the daemon's wait
        // does: otherwise one slow command would cost all subscribers their second step.
        let start = Instant::now();
        let patience = start + hold.wait * 2 / 5;
        let end = start + if hold.is_repeatable { hold.wait / 2 } else { hold.wait * 4 / 5 };
        shared.named_clients.set(0);
        shared.change_route(|route| {
            route.patience = Some(patience);
            route.candidate = None;
        });
        let is_answered = timeout_at(end, drain(shared, patience)).await.is_ok();
        shared.change_route(|route| route.patience = None);
        if let Some(next) = next
            && timeout_at(end, next.load_scripts(shared)).await.is_err()
        {
            return false;
        }
        is_answered && !shared.clients.any(Awaited::Client)
    }

    async fn subscribe(&self, (host, port): &Address) {
        let Some(addr) = dns::lookup(host, *port).await.ok().and_then(|addrs| addrs.first().copied()) else {
            return;
        };
        let candidate = Rc::new(Candidate { host: host.clone(), addr, window: Cell::new(Window::Open) });
        self.candidate.replace(Rc::downgrade(&candidate));
        self.shared.change_route(|route| route.candidate = Some(candidate));
        self.shared.clients.wake(Client::needs_standby);
        self.shared.clients.until(|clients| !clients.any_needs_standby()).await;
    }
}
