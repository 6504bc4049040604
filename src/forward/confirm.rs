//! `--confirm`: waits until enough replicas have all writes that the primary has answered so far.
//!
//! One connection does this for all clients. A WAIT on a client's own connection would come behind its other replies,
//! which would have to be kept in memory. It would also miss a write that found its data in place, such as a repeated SADD.

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_local;
use tokio::time::Instant;

use crate::ask::{accepted, ask};
use crate::link::client::{Error, Refusal, within};
use crate::link::wire::Wire;
use crate::protocol::info::Info;
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;
use crate::session::MARK;
use crate::shared::Shared;

/// The time for the replies, besides that of WAIT.
const MARGIN: Duration = Duration::from_secs(1);

pub(crate) struct Confirmer {
    pub(crate) shared: Rc<Shared>,
    pub(crate) host: String,
    pub(crate) addr: SocketAddr,
    /// The primary's replication id before the first client was connected to it.
    pub(crate) history: String,
    pub(crate) limit: Duration,
}

impl Confirmer {
    /// The task ends when the result is dropped.
    pub(crate) fn start(self) -> mpsc::Sender<oneshot::Sender<()>> {
        let most = self.shared.settings.max_clients;
        let (sender, mut requests) = mpsc::channel::<oneshot::Sender<()>>(most);
        spawn_local(async move {
            let (mut wire, mut waiting) = (None, Vec::new());
            // A request that arrives during a WAIT needs the next one.
            while requests.recv_many(&mut waiting, most).await > 0 {
                let start = Instant::now();
                match within(self.limit + MARGIN, self.confirm(&mut wire)).await {
                    Ok(()) => waiting.drain(..).for_each(|client| _ = client.send(())),
                    Err(error) => self.report(&error),
                }
                waiting.clear();
                self.shared.metrics.confirmations.inc();
                self.shared.metrics.confirmation_time.inc_by(start.elapsed().as_secs_f64());
            }
        });
        sender
    }

    fn report(&self, error: &Error) {
        self.shared.lacks_rights.set(error.refusal().is_some_and(Refusal::is_about_login));
        let (addr, why) = (self.addr, self.shared.explain(error, "--node-pass-file"));
        self.shared.warn(&format!(
            "Closed the connections of clients whose writes '{addr}' has not confirmed: {why}"
        ));
    }

    /// The connection is kept only after a success, so a late reply is never taken for the next one.
    async fn confirm(&self, kept: &mut Option<Wire>) -> Result<(), Error> {
        let (replicas, limit) =
            (self.shared.strict.get().max(self.shared.settings.least_replicas), self.limit);
        let mut result = None;
        if let Some(mut wire) = kept.take() {
            match wait(&mut wire, replicas, limit).await {
                // The server closes idle connections.
                Err(Error::Silent(_)) => {}
                history => result = Some((history?, wire)),
            }
        }
        let (history, wire) = match result {
            Some(result) => result,
            None => {
                let client =
                    self.shared.credentials.borrow().nodes.client(&(self.host.clone(), self.addr.port()));
                let mut wire = client.wire_at(self.addr, limit + MARGIN).await?;
                (wait(&mut wire, replicas, limit).await?, wire)
            }
        };
        if history != self.history {
            return Err(Error::other("it has restarted, or was a replica meanwhile".to_owned()));
        }
        *kept = Some(wire);
        Ok(())
    }
}

/// Succeeds when `replicas` replicas have all that the primary has executed. Returns its replication id.
pub(crate) async fn wait(wire: &mut Wire, replicas: u32, limit: Duration) -> Result<String, Error> {
    let wait = ["WAIT", &replicas.to_string(), &limit.as_millis().to_string()];
    let [mark, first, count, info] = ask(wire, [MARK[0], MARK[1], &wait, &["INFO", "replication"]]).await?;
    if let Err(error) = accepted(mark) {
        // On a newer server the command is renamed, and WAIT would confirm nothing.
        if error.refusal() != Some(Refusal::UnknownCommand) || !is_before_7(wire).await? {
            return Err(error);
        }
    }
    accepted(first)?;
    if !matches!(accepted(count)?, Reply::Int(count) if count >= replicas.into()) {
        return Err(Error::other(format!(
            "fewer than {replicas} replicas had them after {} s",
            limit.as_secs()
        )));
    }
    let info = accepted(info)?;
    let info = info.text().and_then(Info::parse).filter(|info| info.role == Some(Role::Primary));
    info.map(|info| info.replication_id.to_owned()).ok_or_else(|| Error::other("it is no primary".to_owned()))
}

async fn is_before_7(wire: &mut Wire) -> Result<bool, Error> {
    let [info] = ask(wire, [&["INFO", "server"]]).await?;
    Ok(accepted(info)?
        .text()
        .and_then(|text| Info::parse(text)?.version)
        .is_some_and(|version| version < (7, 0)))
}
