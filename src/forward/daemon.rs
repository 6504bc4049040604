//! Asks one daemon for the primary: once a second, and at once after each of its events.

use std::convert::Infallible;
use std::future::pending;
use std::io::ErrorKind;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::ask::{accepted, ask};
use crate::choice::{Hold, Notice, Strict, View};
use crate::hold::{Attempt, Holds};
use crate::link::client::{Error, Refusal};
use crate::link::login::Address;
use crate::link::wire::Wire;
use crate::protocol::resp::Reply;
use crate::settings::shown;
use crate::shared::Shared;

const PERIOD: Duration = Duration::from_secs(1);
/// The period during a hold, and without events. It is shorter than the time that a daemon waits for a forwarder.
const SHORT_PERIOD: Duration = Duration::from_millis(100);
const LIMIT: Duration = Duration::from_secs(3);
/// The leader of a failover names the new primary from `+promoted-slave` on.
const EVENTS: [&str; 5] = ["+switch-master", "+promoted-slave", "+hold", "+hold-still", "-hold"];
/// It has a SUBSCRIBE of its own, because an ACL may allow only the channels above.
const NOTICE_EVENT: &str = "+hold-notice";
/// The longest wait of a daemon, and twice its longest pause of writes.
const LONGEST_HOLD: Duration = Duration::from_secs(121);
const GIVES_NOTICE: &str = "gives-notice";
/// Groups that an error lists.
const LISTED: usize = 20;

#[expect(clippy::large_enum_variant, reason = "nearly every answer is the large one")]
pub(crate) enum Answer {
    /// With the addresses and ids of the other daemons.
    Primary(View, Vec<(Address, String)>),
    /// It answers, but will not name a primary. Holds the reason.
    Refusal(String),
    None,
}

pub(crate) struct Daemon {
    pub(crate) shared: Rc<Shared>,
    pub(crate) holds: Rc<Holds>,
    pub(crate) at: Address,
    /// The id that another daemon has listed. The address may belong to another group's daemon by now.
    pub(crate) listed_id: Option<String>,
    /// This forwarder's id.
    pub(crate) me: String,
    pub(crate) report: Box<dyn Fn(Answer)>,
}

impl Daemon {
    pub(crate) async fn run(self) {
        let at = shown(&self.at);
        loop {
            let event = Notify::new();
            let Err(error) = tokio::select! {
                result = self.listen(&event) => result,
                result = self.poll(&event) => result,
            };
            let why = match error.refusal() {
                Some(Refusal::UnknownCommand) => {
                    "it is a data node. --at needs a daemon, and a Redis Cluster needs a client for clusters"
                        .to_owned()
                }
                _ => self.shared.explain(&error, "--sentinel-pass-file"),
            };
            self.shared.warn(&format!("Failed to ask the daemon '{at}': {why}"));
            (self.report)(
                error.refusal().map_or(Answer::None, |_| Answer::Refusal(format!("daemon '{at}': {why}"))),
            );
            sleep(PERIOD).await;
        }
    }

    async fn connect(&self) -> Result<Wire, Error> {
        let client = self.shared.credentials.borrow().daemons.client_within(&self.at, LIMIT);
        client.with_patient_lookup().wire(LIMIT).await
    }

    /// Turns the group's events into questions.
    async fn listen(&self, event: &Notify) -> Result<Infallible, Error> {
        let mut wire = self.connect().await?;
        let [first] = ask(&mut wire, [&[&["SUBSCRIBE"][..], &EVENTS].concat()]).await?;
        if accepted(first).is_err() {
            drop(wire);
            return tick(event).await;
        }
        wire.queue(&[b"SUBSCRIBE", NOTICE_EVENT.as_bytes()]);
        wire.flush().await?;
        let refusal = Notify::new();
        let without_notices = async {
            refusal.notified().await;
            tick(event).await
        };
        tokio::select! {
            result = self.read_events(&mut wire, event, &refusal) => result,
            result = without_notices => result,
        }
    }

    async fn read_events(
        &self,
        wire: &mut Wire,
        event: &Notify,
        refusal: &Notify,
    ) -> Result<Infallible, Error> {
        event.notify_one();
        loop {
            let message = match wire.reply().await {
                Err(error) if error.kind() == ErrorKind::TimedOut => wire.ask(&[b"PING"]).await?,
                message => message?,
            };
            if matches!(message, Reply::Error(_)) {
                refusal.notify_one();
            }
            let text = message.elements().and_then(|parts| parts.get(2)?.text());
            if text.is_some_and(|text| text.contains(&self.shared.settings.group)) {
                event.notify_one();
            }
        }
    }

    async fn poll(&self, event: &Notify) -> Result<Infallible, Error> {
        let mut wire = self.connect().await?;
        let [id] = ask(&mut wire, [&["SENTINEL", "MYID"]]).await?;
        let id = match (accepted(id).map(|id| id.text().unwrap_or_default().to_owned()), &self.listed_id) {
            (Ok(id), Some(listed)) if id != *listed => {
                return Err(Error::other("it has another id than the other daemons list for it".to_owned()));
            }
            (Err(_), None) => shown(&self.at),
            (id, _) => id?,
        };
        // The reply shows which words the daemon knows. With this id, the request registers nothing.
        let [state] =
            ask(&mut wire, [&["SENTINEL", "FORWARDER", &self.shared.settings.group, "*", "0"]]).await?;
        let mut gives_notice = state.field(GIVES_NOTICE).is_some();
        let mut attempt: Option<Rc<Attempt>> = None;
        loop {
            let reported = attempt.as_ref().map(|attempt| attempt.progress()).unwrap_or_default();
            let answer = self.ask(&mut wire, &id, &reported.words(gives_notice)).await?;
            let view = if let Answer::Primary(view, _) = &answer { view.clone() } else { View::default() };
            (self.report)(answer);
            gives_notice |= view.gives_notice;
            attempt = match (&view.hold, &view.notice) {
                (Some(hold), _) => Some(self.holds.join_hold(&self.shared, &id, hold, &reported)),
                (None, Some(notice)) => Some(self.holds.join_notice(&self.shared, &id, notice)),
                (None, None) => None,
            };
            let advanced = async {
                match &attempt {
                    Some(attempt) => attempt.differs_from(&reported).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                () = advanced => {}
                () = event.notified() => {}
                () = sleep(if attempt.is_some() { SHORT_PERIOD } else { PERIOD }) => {}
            }
        }
    }

    /// `progress` says how far this proxy has come with the daemon's attempt.
    async fn ask(&self, wire: &mut Wire, id: &str, progress: &[String]) -> Result<Answer, Error> {
        let group = self.shared.settings.group.as_str();
        let mut state = vec!["SENTINEL", "FORWARDER", group, &self.me];
        state.extend(progress.iter().map(String::as_str));
        // SENTINEL MASTER has the old address with the new epoch until a failover ends. So the address needs a question of
        // its own, and belongs to the epoch only if that is the same before and after.
        let requests: [&[&str]; 5] = [
            &["SENTINEL", "MASTER", group],
            &state,
            &["SENTINEL", "GET-MASTER-ADDR-BY-NAME", group],
            &["SENTINEL", "MASTER", group],
            &["SENTINEL", "SENTINELS", group],
        ];
        for _ in 0..3 {
            let [before, state, address, after, peers] = ask(wire, requests).await?;
            if after == Reply::NO_SUCH_GROUP {
                return Err(self.unknown_group(wire).await?);
            }
            let after = accepted(after)?;
            let epoch = number(&after, "config-epoch");
            let Some(epoch) = epoch.filter(|_| epoch == number(&before, "config-epoch")) else { continue };
            let address = accepted(address)?;
            let primary = address
                .elements()
                .and_then(|parts| parse_address(parts.first()?.text(), parts.get(1)?.text()));
            let Some(primary) = primary else { return Ok(Answer::None) };
            let daemons = number(&after, "num-other-sentinels").unwrap_or(0_usize).saturating_add(1);
            let is_forbidden = state.text().map(Refusal::of) == Some(Refusal::MissingRight);
            let mut view = View { id: id.to_owned(), primary, epoch, daemons, ..self.read_state(state) };
            if is_forbidden && self.shared.settings.confirm.is_some() {
                // The operator's daemons answer this form without a login.
                let [state] = ask(wire, [&["SENTINEL", "FORWARDER", group, "*", "0"]]).await?;
                view.strict = parse_strict(&state);
            }
            let peer = |row: &Reply| {
                Some((parse_address(row.field("ip"), row.field("port"))?, row.field("runid")?.to_owned()))
            };
            let is_up = |row: &&Reply| row.field("flags").is_some_and(|flags| !flags.contains("s_down"));
            let (up, down): (Vec<_>, Vec<_>) = peers.elements().unwrap_or_default().iter().partition(is_up);
            return Ok(Answer::Primary(view, up.into_iter().chain(down).filter_map(peer).collect()));
        }
        Err(Error::other("its reply to SENTINEL MASTER has no steady config-epoch".to_owned()))
    }

    /// The fields that come from the reply to SENTINEL FORWARDER.
    fn read_state(&self, state: Reply) -> View {
        let state = accepted(state).unwrap_or_else(|error| {
            let is_other = error.refusal().is_some_and(Refusal::is_unknown);
            let why =
                if is_other { "it is no vedette, or an older one".to_owned() } else { error.to_string() };
            self.shared.warn(&format!(
                "A switchover by the daemon '{}' will close all connections: {why}",
                shown(&self.at)
            ));
            Reply::Nil
        });
        let time = |name: &str| Duration::from_millis(number(&state, name).unwrap_or(0)).min(LONGEST_HOLD);
        let next = parse_address(state.field("next-ip"), state.field("next-port"));
        View {
            is_registered: state != Reply::Nil,
            strict: parse_strict(&state),
            gives_notice: state.field(GIVES_NOTICE).is_some(),
            notice: number(&state, "notice").map(|own| Notice { number: own, next: next.clone() }),
            hold: number(&state, "hold").map(|own| Hold {
                number: own,
                next,
                wait: time("hold-wait"),
                ends_at: Instant::now() + time("hold-left"),
                is_repeatable: state.field("hold-repeatable") == Some("1"),
                has_second_step: number::<u8>(&state, "hold-steps") >= Some(2),
                still: parse_address(state.field("ip"), state.field("port"))
                    .map(|at| (at, time("still-left"))),
            }),
            handed_over_from: number(&state, "handed-over-from"),
            ..View::default()
        }
    }

    async fn unknown_group(&self, wire: &mut Wire) -> Result<Error, Error> {
        let [all] = ask(wire, [&["SENTINEL", "MASTERS"]]).await?;
        let names = all.elements().unwrap_or_default().iter().filter_map(|row| row.field("name"));
        let names: Vec<String> = names.map(|name| format!("'{name}'")).collect();
        let known = match names.len() {
            0 => String::new(),
            1..=LISTED => format!(". It has {}", names.join(", ")),
            count => format!(". It has {} and {} more", names[..LISTED].join(", "), count - LISTED),
        };
        Ok(Error::other(format!("it has no group '{}'{known}", self.shared.settings.group)))
    }
}

/// Takes the place of events that the proxy may not subscribe to.
async fn tick(event: &Notify) -> Result<Infallible, Error> {
    loop {
        sleep(SHORT_PERIOD).await;
        event.notify_one();
    }
}

fn number<T: std::str::FromStr>(reply: &Reply, name: &str) -> Option<T> {
    reply.field(name)?.parse().ok()
}

fn parse_address(host: Option<&str>, port: Option<&str>) -> Option<Address> {
    Some((host?.to_owned(), port?.parse().ok()?))
}

fn parse_strict(state: &Reply) -> Option<Strict> {
    Some(Strict { replicas: number(state, "strict")?, is_wanted: number::<u32>(state, "strict-wanted")? > 0 })
}
