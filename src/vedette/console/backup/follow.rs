//! `vedette backup follow`: its log, and its reports to the daemons.

use std::future::pending;
use std::io::Write as _;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::stream_args::FollowArgs;
use super::{admin, session};
use crate::backup::catalog::Catalog;
use crate::backup::fleet::{Fleet, Login, Nodes};
use crate::backup::follow::{Follower, Settings};
use crate::backup::keys::Recipients;
use crate::backup::store::check_name;
use crate::backup::stream::stamp;
use crate::backup::{self, Error, Progress, Screen, Work};
use crate::console::table::printable;
use crate::console::{Exit, Failure};
use crate::types::backup::{LARGEST_REPORT, Operation, Report};
use crate::types::restorable::Following;

const STATE_PERIOD: Duration = Duration::from_secs(1);
const LONGEST_REPORT_PERIOD: Duration = Duration::from_secs(30);
/// How long the end waits for the daemons.
const LAST_REPORT: Duration = Duration::from_secs(2);
/// A daemon that is gone would fill the log.
const QUIET: Duration = Duration::from_mins(10);

/// Standard error, with the time of each line.
#[derive(Default)]
struct Log {
    /// After a line, others are left out for so long.
    pause: Duration,
    last: Mutex<Option<Instant>>,
}

impl Progress for Log {
    fn begin(&self, _: &str, _: Work) {}

    fn advance(&self, _: u64) {}

    fn note(&self, text: &str) {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if last.is_none_or(|last| last.elapsed() >= self.pause) {
            *last = Some(Instant::now());
            // If standard error is closed, nothing can be reported.
            let _ = writeln!(std::io::stderr(), "{} {}", stamp(now_ms()), printable(text));
        }
    }
}

pub(super) fn now_ms() -> u64 {
    backup::millis(backup::now())
}

/// Sends reports to the daemons.
struct Reporter<'a> {
    args: &'a FollowArgs,
    fleet: Fleet,
    follower: &'a Follower<'a>,
    log: Log,
}

impl Reporter<'_> {
    /// Runs the follower until `end`. `empty` is the beginning of a report about a snapshot.
    async fn run(
        &self,
        state: &watch::Sender<Following>,
        empty: &Report,
        end: &CancellationToken,
    ) -> Result<(), Error> {
        let taken = async |result: Result<&Catalog, &Error>| {
            let mut report = empty.clone();
            match result {
                Ok(catalog) => session::describe(&mut report, catalog, catalog.snapshots.len() - 1),
                Err(error) => report.error = Some(error.to_string()),
            }
            report.ended_ms = now_ms();
            self.send(&session::shortened(report, None, None)).await;
        };
        let Following { gaps, stored_bytes, .. } = *state.borrow();
        let renew = || {
            let mut renewed = Following { sent_ms: now_ms(), ..state.borrow().clone() };
            self.follower.describe(&mut renewed);
            renewed.gaps += gaps;
            renewed.stored_bytes += stored_bytes;
            state.send_replace(renewed);
        };
        let renewing = async {
            loop {
                renew();
                sleep(STATE_PERIOD).await;
            }
        };
        let result = tokio::select! {
            result = self.follower.run(end, taken) => result,
            result = renewing => result,
            () = self.repeat(state) => Ok(()),
        };
        renew();
        let last = Following { error: Some("the follower has ended".to_owned()), ..state.borrow().clone() };
        let _ = timeout(LAST_REPORT, self.send(&shortened(last))).await;
        result
    }

    async fn send(&self, report: &str) {
        let fleet =
            if let Nodes::OfGroup(fleet, _) = self.follower.nodes() { fleet } else { self.fleet.clone() };
        if self.args.source.reports_to(&fleet, &self.args.group, &self.args.logins).await {
            fleet.report(&self.args.group, report, &self.log).await;
        }
    }

    /// Sends the state in each period, and when it has a new error or a first restorable time. Never returns.
    async fn repeat(&self, state: &watch::Sender<Following>) {
        let (period, mut last) = (self.args.interval.min(LONGEST_REPORT_PERIOD), None);
        loop {
            sleep(STATE_PERIOD / 4).await;
            let state = state.borrow().clone();
            let news = (state.error.clone(), state.restorable.is_some());
            if last.as_ref().is_none_or(|(at, old): &(Instant, _)| at.elapsed() >= period || *old != news) {
                last = Some((Instant::now(), news));
                self.send(&shortened(state)).await;
            }
        }
    }
}

pub(super) async fn follow(args: &FollowArgs) -> Result<Exit, Failure> {
    let name = args.name.as_ref().unwrap_or(&args.group);
    check_name(name)?;
    let (recipients, mut logins) = (Recipients::parse(&args.encrypt_to)?, read_logins(args)?);
    let (signalled, listener) = (session::signalled()?, args.admin.map(admin::listen).transpose()?);
    session::protect_files();
    let (store, empty) =
        (args.store.open(true)?, session::new_report(Operation::Take, &args.group, name, &args.store));
    let state = watch::Sender::new(Following {
        group: args.group.clone(),
        store: empty.store.clone(),
        stored_as: name.clone(),
        started_ms: now_ms(),
        sent_ms: now_ms(),
        interval_ms: args.interval.as_secs() * 1000,
        encrypted: !recipients.names().is_empty(),
        ..Following::default()
    });
    let (folder, stop) = (store.folder(name)?, CancellationToken::new());
    let screen: Screen = Arc::new(Log::default());
    screen.note(&format!("Storing the writes of '{}' in {}.", args.group, folder.place()));
    let following = async {
        while !stop.is_cancelled() {
            let FollowArgs { group, owner, interval, window, snapshot_every, snapshot_pause, .. } =
                args.clone();
            let (source, store, recipients) = (
                args.source.source(&group, logins.0.clone(), logins.1.clone()),
                folder.clone(),
                recipients.clone(),
            );
            let settings = Settings {
                source,
                store,
                group,
                owner,
                origin: args.store.origin()?,
                recipients,
                interval,
                window,
                snapshot_every,
                snapshot_pause,
                started_empty: args.started_empty,
            };
            let (follower, end) = (Follower::new(&settings, &screen), stop.child_token());
            let log = Log { pause: QUIET, ..Log::default() };
            let reporter = Reporter { args, fleet: logins.0.clone(), follower: &follower, log };
            let rotating = async {
                logins = other_logins(args, &logins, &state).await;
                screen.note("A password has changed, so the follower begins again.");
                end.cancel();
                pending::<()>().await;
            };
            tokio::select! {
                result = reporter.run(&state, &empty, &end) => result?,
                () = rotating => {}
            }
        }
        Ok::<(), Error>(())
    };
    let beside = async {
        let serving = async {
            if let Some(listener) = listener {
                admin::serve(listener, state.subscribe()).await;
            }
        };
        let stopping = async {
            screen.note(&format!("Ending after {}.", signalled.await));
            stop.cancel();
        };
        tokio::join!(serving, stopping);
        pending().await
    };
    let result = tokio::select! {
        result = following => result,
        result = beside => result,
    };
    if let Some(restorable) = &state.borrow().restorable {
        screen.note(&format!("You can restore {}.", restorable.text()));
    }
    store.settle().await;
    Ok(result.map(|()| Exit::Done)?)
}

fn read_logins(args: &FollowArgs) -> Result<(Fleet, Login), Failure> {
    Ok((args.logins.fleet()?, args.logins.node_login(args.source.node.as_ref())?))
}

/// Waits until the follower has a problem, and a file has another password.
async fn other_logins(
    args: &FollowArgs,
    old: &(Fleet, Login),
    state: &watch::Sender<Following>,
) -> (Fleet, Login) {
    loop {
        sleep(STATE_PERIOD).await;
        if state.borrow().error.is_some()
            && let Ok(new) = read_logins(args)
            && (new.0.at != old.0.at
                || new.0.login.passwords != old.0.login.passwords
                || new.1.passwords != old.1.passwords)
        {
            return new;
        }
    }
}

/// The report as JSON, with as much of its error as the limit allows.
fn shortened(mut report: Following) -> String {
    report.flushes.clear();
    loop {
        let json = serde_json::to_string(&report).unwrap_or_default();
        let texts = [report.error.as_mut(), Some(&mut report.store)];
        if json.len() <= LARGEST_REPORT || !session::shorten_longest(texts.into_iter().flatten()) {
            return json;
        }
    }
}
