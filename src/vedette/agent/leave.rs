//! `vedette leave`: moves the primary's role to a replica before this data node stops.
//!
//! It polls the data node's role and the primary that the daemons know. While both say that this node is the
//! primary, it requests a switchover. If the daemons already move the role, for example because they saw the
//! Pod's deletion, it only waits. At the end it waits until the node is able to stop.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::boot::is_server;
use super::options::{ConnOptions, OptionsError, seconds};
use super::{hints, unmoved};
use crate::link::client::{Client, Error};
use crate::protocol::info::Info;
use crate::protocol::instance_flags::{CLOSED, is_unreachable};
use crate::protocol::role::Role;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Time between two requests for a switchover. A vedette rejects a second request within one second with
/// INPROG.
const REQUEST_INTERVAL: Duration = Duration::from_millis(1100);
/// Errors of SENTINEL FAILOVER after which the request is repeated: a switchover is running, or no replica
/// can be promoted yet.
const TEMPORARY_ERRORS: [&str; 2] = ["INPROG", NO_GOOD_REPLICA];
const NO_GOOD_REPLICA: &str = "NOGOODSLAVE";
/// How long SENTINEL MASTER may fail before the wait ends.
const DAEMONS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait while no replica could take the role, now or later. When a StatefulSet is deleted or
/// scaled to zero, its last Pod must not wait for the whole grace period.
const NO_REPLICA_TIMEOUT: Duration = Duration::from_secs(30);
/// A switchover that begins shortly before that timeout gets this time to finish. Busy clients of the proxies can delay
/// it by 4 s, and the write pause follows.
const SWITCHOVER_TIME: Duration = Duration::from_secs(6);
/// How long to wait for a server that is starting.
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// Time between two progress lines in the log.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Largest lag of a replica in sync, in seconds. Replicas send an acknowledgement every second, but none
/// while they load the data set that they received.
const MAX_LAG: u64 = 2;

/// How long a former primary stays for kube-proxy. A client that is led to a Pod that is gone gets no reply, and waits for
/// its whole timeout.
const PROXY_DELAY: Duration = Duration::from_secs(3);
const CLOSED_TIMEOUT: Duration = Duration::from_secs(1);

/// How long the end of a full synchronization is awaited, so that it doesn't fall between this command and SIGTERM.
const SYNC_TIMEOUT: Duration = Duration::from_secs(5);
const WAITS_FOR_FILE: &str =
    "waiting for the data node to write its append-only file: until then it may ignore SIGTERM";

/// Arguments of `vedette leave`.
#[derive(Args, Clone, Debug)]
pub struct LeaveArgs {
    /// The group's name.
    pub group: String,
    /// How to reach the data node and the vedettes.
    #[command(flatten)]
    pub conn: ConnOptions,
    /// Longest time to wait, in seconds or with a unit, such as 5m. Set it a few seconds below the Pod's
    /// terminationGracePeriodSeconds. After 30 seconds the wait continues only while a replica synchronizes.
    /// Allow at least 10 seconds if the group has proxies, because busy clients can delay the switchover by 4 seconds.
    #[arg(long, value_name = "TIME", default_value_t = 20, value_parser = |text: &str| seconds(text, 1..=86_400))]
    pub within: u64,
    /// Also write progress and result to this file. Kubernetes discards the output of a preStop hook; with
    /// /proc/1/fd/1 the lines appear in the container's log.
    #[arg(long, value_name = "FILE")]
    pub log: Option<PathBuf>,
}

/// Result of `vedette leave`.
#[derive(Debug)]
pub enum Outcome {
    /// The node is a replica.
    Replica,
    /// The node doesn't answer, so it has no role to hand over.
    Silent(io::Error),
    /// No vedette answers.
    NoVedette(io::Error),
    /// The vedettes know another primary.
    OtherPrimary,
    /// The node was the primary and isn't any more.
    HandedOver,
    /// The node or the vedettes replied with an error, or the TLS handshake failed.
    Refused(&'static str, String),
    /// An option can't be used.
    Options(OptionsError),
    /// The time is over and the node is still the primary. Holds the result of the last attempt.
    StillPrimary(String),
}

impl Outcome {
    /// Whether the command exits with status 0: the role was handed over, or a switchover was unnecessary or
    /// couldn't be requested.
    #[must_use]
    pub const fn is_success(&self) -> bool {
        match self {
            Self::Replica | Self::Silent(_) | Self::NoVedette(_) | Self::OtherPrimary | Self::HandedOver => {
                true
            }
            Self::Refused(..) | Self::Options(_) | Self::StillPrimary(_) => false,
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Replica => out.write_str("this data node is not a primary: nothing to hand over"),
            Self::Silent(error) => {
                write!(out, "the data node does not answer ({}): nothing to hand over", hints::silence(error))
            }
            Self::NoVedette(error) => {
                write!(out, "no vedette answers ({}): no switchover can be requested", hints::silence(error))
            }
            Self::OtherPrimary => out.write_str("the vedettes know another primary: nothing to hand over"),
            Self::HandedOver => out.write_str("this data node is no longer the primary"),
            Self::Refused(server, text) => write!(out, "refused by {server}: {}", hints::refusal(text)),
            Self::Options(error) => error.fmt(out),
            Self::StillPrimary(result) => {
                write!(out, "this data node is still the primary; last result of SENTINEL FAILOVER: {result}")
            }
        }
    }
}

/// If the data node is the primary, requests a switchover and waits until it is done. Must not be called
/// inside a runtime.
///
/// # Errors
/// The runtime can't be started.
pub fn leave(args: &LeaveArgs) -> io::Result<Outcome> {
    let mut log = Log::open(args);
    let outcome = super::block_on(async {
        match args.conn.clients() {
            Ok((node, fleet)) => {
                let (start, within) = (Instant::now(), Duration::from_secs(args.within));
                let mut handover = Handover { group: args.group.clone(), node, fleet, run_id: String::new() };
                wait_until_started(&mut handover.node, start + within, &mut log).await;
                let outcome = handover.run(within, &mut log).await;
                if matches!(outcome, Outcome::Replica | Outcome::HandedOver) && handover.is_closed().await {
                    log.print("waiting until the Service no longer leads to this Pod");
                    sleep_until((Instant::now() + PROXY_DELAY).min(start + within)).await;
                }
                if matches!(outcome, Outcome::HandedOver) && Instant::now() < start + within {
                    for line in unmoved::clients(&mut handover.fleet, &args.group).await {
                        log.print(&format!("{} {line}", unmoved::WARNING));
                    }
                }
                if !matches!(outcome, Outcome::Silent(_) | Outcome::Refused(..)) {
                    wait_until_stoppable(&mut handover.node, start + within, &mut log).await;
                }
                outcome
            }
            Err(error) => Outcome::Options(error),
        }
    })?;
    log.line(&outcome.to_string());
    Ok(outcome)
}

/// The first process of a container drops a SIGTERM that arrives before it has set its handler, and the Pod would stay for
/// its whole grace period. A server sets the handler before it listens.
pub(super) async fn wait_until_started(node: &mut Client, end: Instant, log: &mut Log) {
    let first = fs::read_to_string("/proc/1/comm").unwrap_or_default();
    if first.trim() != "vedette" && !is_server(first.trim().as_ref()) {
        return;
    }
    let (end, mut is_logged) = (end.min(Instant::now() + START_TIMEOUT), false);
    while Instant::now() < end
        && let Err(Error::Silent(error)) = node.ask(&["PING"]).await
        && matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::NotFound)
    {
        if !std::mem::replace(&mut is_logged, true) {
            log.print("waiting until the data node has started");
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// After a full synchronization a server writes its append-only file anew. It drops a SIGTERM that arrives meanwhile,
/// and the kubelet sends no second one: the Pod would stay for its whole grace period.
pub(super) async fn wait_until_stoppable(node: &mut Client, end: Instant, log: &mut Log) {
    let sync_end = Instant::now() + SYNC_TIMEOUT;
    let mut is_logged = false;
    while Instant::now() < end
        && let Ok(reply) = node.ask(&["INFO"]).await
    {
        let own = reply.text().and_then(Info::parse).unwrap_or_default();
        // While it loads the received data, the file is switched off.
        let ends_sync = own.synchronizes && (own.appends || own.loading) && Instant::now() < sync_end;
        let writes_file = own.appends && own.rewrites;
        if !ends_sync && !writes_file {
            return;
        }
        if writes_file && !std::mem::replace(&mut is_logged, true) {
            log.print(WAITS_FOR_FILE);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The file that `--log` names. Errors are ignored: the switchover matters more than the log.
pub(super) struct Log(Option<File>);

impl Log {
    pub(super) fn open(args: &LeaveArgs) -> Self {
        let open = |path| File::options().append(true).create(true).open(path).ok();
        Self(args.log.as_ref().and_then(open))
    }

    pub(super) fn line(&mut self, text: &str) {
        if let Some(file) = &mut self.0 {
            let _ = file.write_all(format!("vedette leave: {text}\n").as_bytes());
        }
    }

    /// Also writes the line to standard output.
    pub(super) fn print(&mut self, text: &str) {
        let _ = writeln!(io::stdout().lock(), "{text}");
        self.line(text);
    }
}

/// How long to wait for the end of the switchover.
struct Wait {
    /// After `--within`.
    end: Instant,
    /// When a synchronizing replica was last seen. It can become the primary once it is in sync.
    replica_seen_at: Instant,
    /// When the last switchover that the daemons accepted should be over.
    switchover_end: Instant,
    logged_at: Option<Instant>,
}

impl Wait {
    fn new(now: Instant, within: Duration) -> Self {
        Self { end: now + within, replica_seen_at: now, switchover_end: now, logged_at: None }
    }

    /// Records that a replica is synchronizing. Returns whether a progress line is due.
    fn replica_synchronizes(&mut self, now: Instant) -> bool {
        self.replica_seen_at = now;
        let is_due = self.logged_at.is_none_or(|at| now - at >= LOG_INTERVAL);
        if is_due {
            self.logged_at = Some(now);
        }
        is_due
    }

    /// Records an accepted request. Switchovers that fail again and again must not prolong the wait for ever.
    fn switchover_begins(&mut self, now: Instant) {
        if now - self.replica_seen_at < NO_REPLICA_TIMEOUT {
            self.switchover_end = now + SWITCHOVER_TIME;
        }
    }

    fn is_over(&self, now: Instant) -> bool {
        now >= self.end || now - self.replica_seen_at >= NO_REPLICA_TIMEOUT && now >= self.switchover_end
    }
}

struct Handover {
    group: String,
    node: Client,
    fleet: Client,
    /// From the node's last INFO.
    run_id: String,
}

impl Handover {
    async fn run(&mut self, within: Duration, log: &mut Log) -> Outcome {
        let mut wait = Wait::new(Instant::now(), within);
        let mut daemons_fail_since = None;
        let mut requested_at: Option<Instant> = None;
        let mut last_result = "none".to_owned();
        // Whether the daemons have named this node as the primary.
        let mut was_primary = false;
        loop {
            let reply = match self.node.ask(&["INFO"]).await {
                Ok(reply) => reply,
                Err(Error::Silent(error)) => return Outcome::Silent(error),
                Err(Error::Refused(_, text)) => return Outcome::Refused("the data node", text),
            };
            let own = reply.text().and_then(Info::parse).unwrap_or_default();
            own.run_id.clone_into(&mut self.run_id);
            let is_primary = own.role == Some(Role::Primary);
            if !is_primary && !was_primary {
                return Outcome::Replica;
            }
            let known = self.known_primary().await;
            let now = Instant::now();
            match known {
                Ok(known) => {
                    daemons_fail_since = None;
                    let is_known_primary = known == own.run_id;
                    match (is_primary, is_known_primary) {
                        (false, false) => return Outcome::HandedOver,
                        // The daemons don't report the new primary yet.
                        (false, true) => {}
                        (true, true) => {
                            was_primary = true;
                            if requested_at.is_none_or(|at| now - at >= REQUEST_INTERVAL) {
                                requested_at = Some(now);
                                match self.try_switchover(&own).await {
                                    Ok(Attempt::Requested(reply)) => {
                                        if reply == "OK" {
                                            wait.switchover_begins(now);
                                        }
                                        last_result = reply;
                                    }
                                    Ok(Attempt::Waits(replica)) => {
                                        last_result = format!("replica {replica} is not in sync yet");
                                        if wait.replica_synchronizes(now) {
                                            log.print(&waits_for(&replica));
                                        }
                                    }
                                    Err(text) => return Outcome::Refused("the vedettes", text),
                                }
                            }
                        }
                        (true, false) if was_primary || known.is_empty() => {}
                        (true, false) => return Outcome::OtherPrimary,
                    }
                }
                Err(error) => {
                    if now - *daemons_fail_since.get_or_insert(now) >= DAEMONS_TIMEOUT {
                        return match error {
                            _ if !is_primary => Outcome::HandedOver,
                            Error::Silent(error) => Outcome::NoVedette(error),
                            Error::Refused(_, text) => Outcome::Refused("the vedettes", text),
                        };
                    }
                }
            }
            if wait.is_over(now) {
                return if is_primary { Outcome::StillPrimary(last_result) } else { Outcome::HandedOver };
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Whether the daemons say that the primary's Service may still lead to this node.
    async fn is_closed(&mut self) -> bool {
        // A daemon that doesn't answer must not delay a replica.
        let Ok(Ok(reply)) =
            timeout(CLOSED_TIMEOUT, self.fleet.ask(&["SENTINEL", "REPLICAS", &self.group])).await
        else {
            return false;
        };
        reply.elements().unwrap_or_default().iter().any(|row| {
            // Right after a switchover they don't know its run id yet.
            row.field("flags").is_some_and(|flags| flags.contains(CLOSED))
                && row.field("runid").is_some_and(|id| id.is_empty() || id == self.run_id)
        })
    }

    /// The run id of the primary that the daemons know. Empty while they know none.
    async fn known_primary(&mut self) -> Result<String, Error> {
        let reply = self.fleet.ask(&["SENTINEL", "MASTER", &self.group]).await?;
        Ok(reply.field("runid").unwrap_or_default().to_owned())
    }

    /// Requests a switchover, unless all replicas are still synchronizing: redis-sentinel might promote one
    /// of them. The error is a permanent refusal.
    async fn try_switchover(&mut self, own: &Info<'_>) -> Result<Attempt, String> {
        if !has_replica_in_sync(own)
            && let Some(replica) = self.synchronizing().await
        {
            return Ok(Attempt::Waits(replica));
        }
        let reply = self.request().await?;
        if reply.starts_with(NO_GOOD_REPLICA)
            && let Some(replica) = self.synchronizing().await
        {
            return Ok(Attempt::Waits(replica));
        }
        Ok(Attempt::Requested(reply))
    }

    /// The address of a reachable replica that may be promoted and isn't in sync yet.
    async fn synchronizing(&mut self) -> Option<String> {
        let reply = self.fleet.ask(&["SENTINEL", "REPLICAS", &self.group]).await.ok()?;
        let replica = reply.elements()?.iter().find(|replica| {
            let field = |name| replica.field(name).unwrap_or_default();
            !is_unreachable(field("flags"))
                && field("master-link-status") != "ok"
                && field("slave-priority") != "0"
        })?;
        Some(format!("{}:{}", replica.field("ip")?, replica.field("port")?))
    }

    /// Sends SENTINEL FAILOVER. Returns the reply or a temporary error. The error is a permanent refusal.
    async fn request(&mut self) -> Result<String, String> {
        match self.fleet.ask(&["SENTINEL", "FAILOVER", &self.group]).await {
            Ok(reply) => Ok(reply.text().unwrap_or_default().to_owned()),
            Err(Error::Silent(error)) => Ok(error.to_string()),
            Err(Error::Refused(_, text)) if TEMPORARY_ERRORS.iter().any(|code| text.starts_with(code)) => {
                Ok(text)
            }
            Err(Error::Refused(_, text)) => Err(text),
        }
    }
}

/// Whether a replica has all data of this primary, except for the last seconds.
fn has_replica_in_sync(own: &Info<'_>) -> bool {
    own.replicas.iter().any(|replica| replica.online && replica.lag.is_some_and(|lag| lag <= MAX_LAG))
}

/// An attempt to start a switchover.
enum Attempt {
    /// It was requested. Holds the reply.
    Requested(String),
    /// No replica is in sync. Holds the address of one that synchronizes.
    Waits(String),
}

fn waits_for(replica: &str) -> String {
    format!(
        "waiting for the replica {replica} to finish its synchronization: no other replica can become the primary"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_that_receives_or_loads_the_data_is_not_in_sync() {
        for (state, expected) in [
            ("online,offset=14,lag=0", true),
            ("online,offset=14,lag=1,type=replica", true),
            ("online,offset=0,lag=30", false),
            ("wait_bgsave,offset=0,lag=0", false),
            ("send_bulk,offset=0,lag=0", false),
        ] {
            let text = format!("slave0:ip=10.0.0.2,port=6379,state={state}\r\n");
            assert_eq!(has_replica_in_sync(&Info::parse(&text).unwrap()), expected, "{state}");
        }
        assert!(!has_replica_in_sync(&Info::default()));
    }

    #[test]
    fn a_late_switchover_gets_time_to_finish_once() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut wait = Wait::new(start, Duration::from_secs(580));
        wait.switchover_begins(at(29));
        wait.switchover_begins(at(33));
        assert!(!wait.is_over(at(34)) && wait.is_over(at(35)));
    }

    #[test]
    fn the_wait_is_longer_than_30_seconds_only_while_a_replica_synchronizes() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut wait = Wait::new(start, Duration::from_secs(580));
        assert!(!wait.is_over(at(29)) && wait.is_over(at(30)));
        let logged: Vec<u64> = (0..500).filter(|second| wait.replica_synchronizes(at(*second))).collect();
        assert_eq!(logged, [0, 60, 120, 180, 240, 300, 360, 420, 480]);
        assert!(!wait.is_over(at(528)) && wait.is_over(at(529)), "the replica is gone");
        wait.replica_synchronizes(at(579));
        assert!(!wait.is_over(at(579)) && wait.is_over(at(580)));
    }
}
