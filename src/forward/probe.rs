//! Checks the server that the daemons name, before clients are connected to it and then once a second.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use tokio::net::TcpSocket;
use tokio::time::{Instant, sleep, timeout};

use crate::ask::{accepted, ask};
use crate::confirm::{self, Confirmer};
use crate::dns;
use crate::link::client::{Error, Refusal};
use crate::link::login::{Address, Login};
use crate::link::wire::Wire;
use crate::protocol::info::Info;
use crate::script_cache;
use crate::session::Commands;
use crate::settings::shown;
use crate::shared::{Holding, Primary, Route, Shared};

const PERIOD: Duration = Duration::from_secs(1);
/// Shortest and longest time between two checks while clients wait.
const RETRY: (Duration, Duration) = (Duration::from_millis(2), Duration::from_millis(100));
const LIMIT: Duration = Duration::from_secs(3);
/// How long clients wait while a new primary has too few replicas to accept writes. A replica tries once a second.
const REPLICA_WAIT: Duration = Duration::from_millis(2500);
/// How often the commands are read, a refused login is repeated, and the need for a password is checked.
const SLOW_PERIOD: Duration = Duration::from_secs(60);

enum Problem {
    /// The check has no result. Connected clients stay.
    Unknown(Error),
    NoPrimary,
    LacksReplicas,
    /// The daemons name something that can't be used.
    Unusable(String),
    /// The options don't fit the server.
    Options(String),
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        Self::Unknown(error)
    }
}

impl From<io::Error> for Problem {
    fn from(error: io::Error) -> Self {
        Self::Unknown(error.into())
    }
}

pub(crate) struct Probe {
    shared: Rc<Shared>,
    name: Address,
    /// The server has last said that it is no primary.
    denies: Rc<Cell<bool>>,
    wire: Option<(SocketAddr, Wire)>,
    started_at: Instant,
    /// When the checks of [`SLOW_PERIOD`] have last passed.
    examined_at: Option<Instant>,
    commands_at: Option<Instant>,
    /// The server refuses the forwarder's login.
    is_locked_out: bool,
}

impl Probe {
    pub(crate) fn new(shared: Rc<Shared>, name: Address, denies: Rc<Cell<bool>>) -> Self {
        let started_at = Instant::now();
        Self {
            shared,
            name,
            denies,
            wire: None,
            started_at,
            examined_at: None,
            commands_at: None,
            is_locked_out: false,
        }
    }

    pub(crate) async fn run(mut self) {
        loop {
            let result = self.check().await;
            self.denies.set(matches!(result, Err(Problem::NoPrimary)));
            // A switchover demotes the server, and closes the connection.
            if result.is_ok() || self.shared.route.borrow().holding != Holding::Yes {
                self.report(result);
            }
            self.rest().await;
        }
    }

    fn report(&self, result: Result<(), Problem>) {
        let (shared, name) = (&self.shared, shown(&self.name));
        // Clients must still reach a server that replies BUSY, to send SCRIPT KILL.
        self.doubt(matches!(result, Err(Problem::Unknown(Error::Silent(_)))));
        let why_not = result.err().map(|problem| self.report_problem(problem, &name));
        if why_not.is_none() {
            shared.refuse(None);
        }
        if shared.route.borrow().holding == Holding::UntilChecked {
            shared.change_route(|route| route.holding = Holding::No);
        }
        shared.set_ready(why_not.as_deref());
    }

    /// Returns it in words.
    fn report_problem(&self, problem: Problem, name: &str) -> String {
        let shared = &self.shared;
        match problem {
            Problem::LacksReplicas => format!("the primary '{name}' waits for its replicas"),
            Problem::Unknown(error) => {
                let why = shared.explain(&error, "--node-pass-file");
                shared.warn(&format!("Failed to check the primary '{name}': {why}"));
                format!("the check of the primary '{name}' has failed: {why}")
            }
            Problem::NoPrimary => {
                shared
                    .warn(&format!("The daemons name '{name}', but it is no primary. Clients wait for one"));
                if self.present().is_some() {
                    shared.change_route(Route::lose_primary);
                }
                format!("the daemons name '{name}', but it is no primary")
            }
            Problem::Unusable(why) => {
                let why = format!("the daemons name '{name}', {why}");
                shared.refuse(Some(why.clone()));
                why
            }
            Problem::Options(why) => {
                shared.fail(why.clone());
                why
            }
        }
    }

    fn doubt(&self, is_doubted: bool) {
        let Route { holding, is_doubted: before, .. } = *self.shared.route.borrow();
        if is_doubted != before && (before || holding != Holding::Yes && self.present().is_some()) {
            self.shared.change_route(|route| route.is_doubted = is_doubted);
        }
    }

    /// Waits until the next check is due. A restart or a change of the role closes the connection, which ends the wait.
    async fn rest(&mut self) {
        let is_urgent = {
            let route = self.shared.route.borrow();
            route.open().is_none() && route.refusal.is_none()
        };
        let pause = if is_urgent { (self.started_at.elapsed() / 8).clamp(RETRY.0, RETRY.1) } else { PERIOD };
        let Some((_, wire)) = &mut self.wire else { return sleep(pause).await };
        if timeout(pause, wire.fill()).await.is_ok() {
            (self.wire, self.examined_at) = (None, None);
            self.doubt(true);
            sleep(RETRY.0).await;
        }
    }

    fn present(&self) -> Option<Rc<Primary>> {
        self.shared.route.borrow().primary.clone()
    }

    async fn check(&mut self) -> Result<(), Problem> {
        let present = self.present();
        let addrs = match (dns::lookup(&self.name.0, self.name.1).await, present) {
            (Ok(addrs), Some(primary)) if !addrs.contains(&primary.addr) => {
                self.shared.change_route(Route::lose_primary);
                addrs
            }
            (Ok(_), Some(primary)) => vec![primary.addr],
            (Err(_), Some(primary))
                if (&primary.host, primary.addr.port()) == (&self.name.0, self.name.1) =>
            {
                vec![primary.addr]
            }
            (addrs, _) => addrs?,
        };
        let is_new = self.present().is_none();
        self.examined_at.take_if(|at| is_new || at.elapsed() >= SLOW_PERIOD);
        let mut result = Err(io::Error::from(io::ErrorKind::NotFound).into());
        for addr in addrs {
            result = self.check_at(addr).await;
            if !matches!(result, Err(Problem::Unknown(_))) {
                break;
            }
        }
        result
    }

    async fn check_at(&mut self, addr: SocketAddr) -> Result<(), Problem> {
        if self.shared.settings.addrs().any(|own| is_same_port(own, addr)) {
            return Err(Problem::Unusable(
                "which is this forwarder. They must monitor the data nodes".to_owned(),
            ));
        }
        let history = match self.examine(addr).await {
            Err(Problem::Unknown(error)) if is_forbidden(&error) => {
                let why = self.shared.explain(&error, "--node-pass-file");
                if self.shared.settings.confirm.is_some() {
                    self.wire = None;
                    return Err(Problem::Options(format!(
                        "--confirm needs a login on '{addr}' with +role +info +command +wait +spublish &__vedette__:*: {why}"
                    )));
                }
                self.shared
                    .warn(&format!("The role of '{addr}' is unknown, so the daemons alone decide: {why}"));
                self.is_locked_out = true;
                None
            }
            result => result?,
        };
        if self.examined_at.is_none() {
            self.check_password(addr).await?;
            self.examined_at = Some(Instant::now());
        }
        if self.present().is_none_or(|primary| primary.history != history) {
            let scripts = self.load_scripts(addr).await;
            self.look_for_scripts(addr).await;
            self.adopt(addr, history, scripts);
        }
        Ok(())
    }

    /// With `--confirm`, returns the replication id.
    async fn examine(&mut self, addr: SocketAddr) -> Result<Option<String>, Problem> {
        if self.is_locked_out && self.examined_at.is_some() {
            return Ok(None);
        }
        let client = self.shared.credentials.borrow().nodes.client_within(&self.name, LIMIT);
        let mut wire = match self.wire.take().filter(|(to, _)| *to == addr && !self.is_locked_out) {
            Some((_, wire)) => wire,
            None => client.wire_at(addr, LIMIT).await?,
        };
        let result = self.examine_over(&mut wire).await;
        if !matches!(&result, Err(Problem::Unknown(error)) if !is_forbidden(error)) {
            (self.wire, self.is_locked_out) = (Some((addr, wire)), false);
        }
        result
    }

    async fn examine_over(&mut self, wire: &mut Wire) -> Result<Option<String>, Problem> {
        let [role] = ask(wire, [&["ROLE"]]).await?;
        if accepted(role)?.elements().and_then(|role| role.first()?.text()) != Some("master") {
            return Err(Problem::NoPrimary);
        }
        let is_new = self.present().is_none();
        if is_new {
            self.check_writable(wire).await?;
        }
        // Held clients don't wait for the list. Until then that of the last primary applies.
        let is_due = self.commands_at.is_none_or(|at| at.elapsed() >= SLOW_PERIOD);
        if is_due && (!is_new || !self.shared.common.borrow().commands.is_read()) {
            self.commands_at = Some(Instant::now());
            let [commands] = ask(wire, [&["COMMAND"]]).await?;
            self.shared.common.borrow_mut().commands = Commands::parse(&commands);
        }
        if self.shared.settings.confirm.is_none() {
            return Ok(None);
        }
        if is_new || self.shared.lacks_rights.get() {
            // This needs the same rights as a confirmation.
            let history = confirm::wait(wire, 0, LIMIT).await?;
            self.shared.lacks_rights.set(false);
            return Ok(Some(history));
        }
        let [info] = ask(wire, [&["INFO", "replication"]]).await?;
        Ok(Some(accepted(info)?.text().and_then(Info::parse).unwrap_or_default().replication_id.to_owned()))
    }

    /// A refused INFO or CONFIG only skips its check.
    async fn check_writable(&self, wire: &mut Wire) -> Result<(), Problem> {
        let [cluster, info] = ask(wire, [&["INFO", "cluster"], &["INFO", "replication"]]).await?;
        if cluster.text().is_some_and(|text| text.lines().any(|line| line == "cluster_enabled:1")) {
            return Err(Problem::Unusable(
                "which belongs to a Redis Cluster. Use a client for clusters".to_owned(),
            ));
        }
        let good = info.text().and_then(|text| Info::parse(text)?.good_replicas);
        let Some(good) = good.filter(|_| self.started_at.elapsed() < REPLICA_WAIT) else { return Ok(()) };
        if good < self.shared.strict.get().max(1) as usize {
            return Err(Problem::LacksReplicas);
        }
        let [setting] = ask(wire, [&["CONFIG", "GET", "min-replicas-to-write"]]).await?;
        let needed = setting.field("min-replicas-to-write").and_then(|number| number.parse().ok());
        if needed.is_some_and(|needed: usize| good < needed) { Err(Problem::LacksReplicas) } else { Ok(()) }
    }

    /// A server without a password relies on its clients' addresses, and sees only that of the forwarder.
    async fn check_password(&self, addr: SocketAddr) -> Result<(), Problem> {
        let Some(listen) = self.shared.settings.exposed() else { return Ok(()) };
        let anonymous = Login { tls: self.shared.credentials.borrow().nodes.tls.clone(), ..Login::default() };
        let mut wire = anonymous.client_within(&self.name, LIMIT).wire_at(addr, LIMIT).await?;
        let [reply] = ask(&mut wire, [&["PING"]]).await?;
        match accepted(reply) {
            Err(error) if error.refusal() == Some(Refusal::NoLogin) => Ok(()),
            Err(error) if error.refusal() != Some(Refusal::MissingRight) => Err(error.into()),
            Ok(_) | Err(_) => Err(Problem::Options(format!(
                "the primary '{addr}' needs no password, so anyone who reaches {listen} could use it. Set a password, \
                 listen on 127.0.0.1, or add --allow-anyone"
            ))),
        }
    }

    /// Sends the server the clients' scripts. Returns the number of the newest, or 0 if it has refused them.
    async fn load_scripts(&mut self, addr: SocketAddr) -> u64 {
        let (bodies, newest) = self.shared.common.borrow().scripts.after(0);
        let result = match self.wire.as_mut().filter(|_| !self.is_locked_out) {
            _ if bodies.is_empty() => Ok(()),
            Some((_, wire)) => script_cache::load(wire, &bodies).await,
            None => Err(Error::other("the forwarder has no login there".to_owned())),
        };
        let Err(error) = result else { return newest };
        // Replies may be left.
        self.wire.take_if(|_| !self.is_locked_out);
        self.shared.warn(&format!(
            "Connections that rely on scripts are closed in a switchover, because SCRIPT LOAD has failed at '{addr}': {}. \
             The forwarder's user needs +script|load",
            error.to_string().trim_end_matches('.')
        ));
        0
    }

    /// Asks the server for the scripts that came through other proxies. These have loaded them before they confirmed the hold.
    async fn look_for_scripts(&mut self, addr: SocketAddr) {
        let wanted = self.shared.common.borrow().scripts.to_look_for();
        let result = match &mut self.wire {
            Some((_, wire)) if !wanted.is_empty() && !self.is_locked_out => {
                script_cache::find(wire, &wanted).await
            }
            Some(_) | None => Ok(BTreeSet::new()),
        };
        if let Err(error) = &result {
            // The reply may still come.
            self.wire = None;
            self.shared.warn(&format!(
                "Connections that rely on the scripts of another proxy are closed in a switchover, because SCRIPT EXISTS \
                 has failed at '{addr}': {}. The proxy's user needs +script|exists",
                error.to_string().trim_end_matches('.')
            ));
        }
        self.shared.common.borrow_mut().scripts.set_found(result.unwrap_or_default());
    }

    fn adopt(&self, addr: SocketAddr, history: Option<String>, scripts: u64) {
        let (shared, host) = (&self.shared, &self.name.0);
        let confirmer = shared.settings.confirm.map(|limit| {
            let history = history.clone().unwrap_or_default();
            Confirmer { shared: Rc::clone(shared), host: host.clone(), addr, history, limit }.start()
        });
        shared.change_route(|route| {
            if route.primary.is_some() {
                route.lose_primary();
            }
            shared.primaries.update(|number| number + 1);
            let number = shared.primaries.get();
            route.primary = Some(Rc::new(Primary {
                number,
                scripts,
                workers: Cell::default(),
                host: host.clone(),
                addr,
                history,
                confirmer,
            }));
        });
        shared.note(&format!("Forwarding the clients of '{}' to '{addr}'", shared.settings.group));
    }
}

/// Whether the server will refuse the same request again.
fn is_forbidden(error: &Error) -> bool {
    error.refusal().is_some_and(|refusal| refusal.is_about_login() || refusal.is_unknown())
}

/// Whether a connection to `addr` arrives at the listener `own`.
fn is_same_port(own: SocketAddr, addr: SocketAddr) -> bool {
    let ip = addr.ip().to_canonical();
    // Only this machine's addresses can be bound.
    let is_local =
        || if ip.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?.bind((ip, 0).into());
    let covers = own.ip().is_unspecified() && (own.is_ipv6() || ip.is_ipv4());
    own.port() == addr.port() && (own.ip().to_canonical() == ip || covers && is_local().is_ok())
}
