//! The admin port: `/metrics`, `/live`, `/ready` and `/state` for monitoring, `/primary` and `/replica` for load
//! balancers, and for people a web page and its API.
//!
//! A thread of its own serves the port and sends queries to the event loop, with a timeout. So if the loop
//! hangs, clients get an error response instead of no response.

mod api;
mod opening;
mod roles;
mod routes;
mod ui;

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use self::api::{Access, Hub};
use crate::daemon::Driver;
use crate::metrics::{Exposition, Snapshot};
use crate::protocol::resp::Reply;
use crate::types::action::Level;
use crate::types::explanation::{Explanation, GroupDetails};
use crate::types::history::FailoverRecord;
#[doc(inline)]
pub use crate::web::admin::Error;
use crate::web::admin::Port;

/// Queries that may wait for the event loop.
const WAITING: usize = 32;

/// The admin port after it was opened. It isn't served yet.
#[derive(Debug)]
pub struct Bound {
    addr: SocketAddr,
    ports: Vec<Port>,
    /// The addresses that couldn't be opened yet.
    pending: Vec<SocketAddr>,
    /// Addresses from which tokens are accepted, besides loopback.
    token_sources: Vec<IpAddr>,
}

type Records = Vec<Arc<FailoverRecord>>;

/// A query to the event loop.
enum Query {
    /// Whether the loop runs.
    Live(oneshot::Sender<()>),
    /// Whether the daemon is ready to serve clients.
    Ready(oneshot::Sender<bool>),
    /// The state of the daemon.
    Snapshot(oneshot::Sender<Box<Snapshot>>),
    /// The names of all groups.
    Names(oneshot::Sender<Vec<String>>),
    /// The explanations of the groups with these names.
    Explain(Vec<String>, oneshot::Sender<Vec<Explanation>>),
    /// The same, each with the failovers that this daemon has led.
    Verdicts(Vec<String>, oneshot::Sender<Vec<(Explanation, Records)>>),
    /// The explanation of one group, with its backups.
    Details(String, oneshot::Sender<Option<GroupDetails>>),
    /// The groups with an event since the last query of this kind.
    Changed(oneshot::Sender<Vec<String>>),
    /// The failovers of one group or of all.
    History(Option<String>, oneshot::Sender<Records>),
    /// Why the history of one group, or of any, may lack failovers.
    HistoryProblem(Option<String>, oneshot::Sender<Option<String>>),
    /// Execute a command.
    Command {
        /// The command's words.
        args: Vec<Bytes>,
        /// Who requests it, for the log.
        actor: String,
        /// For the reply.
        answer: oneshot::Sender<Reply>,
    },
}

impl Bound {
    /// Opens the port at `ADDR:PORT`.
    ///
    /// # Errors
    /// The system refuses it.
    pub fn open(addr: &str) -> Result<Self, Error> {
        let port = Port::open(addr)?;
        Ok(Self { addr: port.addr(), ports: vec![port], pending: Vec::new(), token_sources: Vec::new() })
    }

    /// The address of the port.
    #[must_use]
    pub const fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Serves the port. Must be called on the event loop's [`tokio::task::LocalSet`]. `hosts` are names that the
    /// web page may be reached by besides IP addresses and localhost. `tokens` is the file with the tokens that allow
    /// actions.
    ///
    /// # Errors
    /// The thread can't be started.
    pub fn serve(
        self,
        driver: &Rc<Driver>,
        hosts: Vec<String>,
        tokens: Option<PathBuf>,
    ) -> Result<(), Error> {
        let (ask, mut asked) = mpsc::channel(WAITING);
        let hub = Hub::new(driver.events());
        let access = Access::new(hosts, tokens);
        let sources = access.token_sources.clone();
        // A client on this host that connects to one of these addresses also sends from it.
        let own_addresses = self.ports.iter().map(|port| port.addr().ip().to_canonical());
        for ip in own_addresses.chain(self.token_sources) {
            sources.add(ip);
        }
        let router = routes::router(routes::State::new(ask, driver.metrics().exposition(), hub, access));
        for port in self.ports {
            port.serve(router.clone())?;
        }
        let driver = Rc::downgrade(driver);
        for addr in self.pending {
            tokio::task::spawn_local(opening::serve_later(
                addr,
                router.clone(),
                sources.clone(),
                driver.clone(),
            ));
        }
        tokio::task::spawn_local(async move {
            while let Some(query) = asked.recv().await {
                let Some(driver) = driver.upgrade() else { return };
                // Sending fails if the request has timed out meanwhile.
                match query {
                    Query::Live(answer) => drop(answer.send(())),
                    Query::Ready(answer) => drop(answer.send(driver.ready())),
                    Query::Snapshot(answer) => drop(answer.send(Box::new(driver.snapshot()))),
                    Query::Names(answer) => drop(answer.send(driver.group_names())),
                    Query::Explain(groups, answer) => drop(answer.send(driver.explain(&groups))),
                    Query::Verdicts(groups, answer) => {
                        let with_failovers = |one: Explanation| {
                            let led = driver.led_failovers(&one.facts.group);
                            (one, led)
                        };
                        drop(answer.send(driver.explain(&groups).into_iter().map(with_failovers).collect()));
                    }
                    Query::Details(group, answer) => {
                        drop(answer.send(driver.explain(&[group]).pop().map(|one| driver.details(one))));
                    }
                    Query::Changed(answer) => drop(answer.send(driver.take_changed())),
                    Query::History(group, mut answer) => {
                        tokio::task::spawn_local(async move {
                            tokio::select! {
                                records = driver.history(group) => drop(answer.send(records)),
                                () = answer.closed() => {}
                            }
                        });
                    }
                    Query::HistoryProblem(group, answer) => {
                        drop(answer.send(driver.history_problem(group.as_deref())));
                    }
                    Query::Command { args, actor, answer } => {
                        let words: Vec<_> = args.iter().map(|word| String::from_utf8_lossy(word)).collect();
                        let text = format!("'{actor}' requests over the admin port: {}", words.join(" "));
                        driver.journal().line(Level::Notice, None, &text);
                        let reply = driver.ask(args);
                        tokio::task::spawn_local(async move {
                            if let Ok(reply) = reply.await {
                                let _ = answer.send(reply);
                            }
                        });
                    }
                }
                // A snapshot of a thousand groups takes some time: let other tasks run before the next query.
                tokio::task::yield_now().await;
            }
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests;
