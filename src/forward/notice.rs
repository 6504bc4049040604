//! The step before a hold. The clients go on working, while the proxy waits for a good moment and prepares the next primary.

use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use crate::ask::{accepted, ask};
use crate::clients::{Clients, Load};
use crate::link::client::Error;
use crate::link::login::Address;
use crate::link::wire::Wire;
use crate::script_cache;
use crate::settings::shown;
use crate::shared::Shared;

/// The transactions of many clients may always overlap. Only a hold ends that, so it is tried after this time.
const TRANSACTION_WAIT: Duration = Duration::from_millis(200);
const PERIOD: Duration = Duration::from_millis(2);
/// The limit of each request to a server.
const LIMIT: Duration = Duration::from_secs(1);
const NOTIFICATIONS: &str = "notify-keyspace-events";

/// Waits until a hold is likely to succeed. The daemon limits this wait.
pub(crate) async fn wait_for_calm(clients: &Clients) {
    let start = Instant::now();
    clients.survey();
    yield_now().await;
    loop {
        match clients.heaviest_load() {
            Load::Light => return,
            Load::Unfinished if start.elapsed() >= TRANSACTION_WAIT => return,
            Load::Unfinished | Load::Backlog => sleep(PERIOD).await,
        }
    }
}

/// The replica that is about to be promoted.
#[derive(Clone)]
pub(crate) struct NextPrimary {
    name: Address,
    /// The number of the newest script that it has.
    scripts: u64,
}

impl NextPrimary {
    pub(crate) const fn new(name: Address) -> Self {
        Self { name, scripts: 0 }
    }

    /// Sends it the scripts that it still lacks. Another proxy may release its clients before this one has seen the promotion,
    /// and these clients may use the same scripts. Returns `None` after a failure.
    pub(crate) async fn load_scripts(self, shared: &Shared) -> Option<Self> {
        let (bodies, newest) = shared.common.borrow().scripts.after(self.scripts);
        if bodies.is_empty() {
            return Some(self);
        }
        let loading = async { script_cache::load(&mut connect(shared, &self.name).await?, &bodies).await };
        if let Err(error) = loading.await {
            shared.warn(&format!(
                "Clients may get NOSCRIPT after a switchover, because SCRIPT LOAD has failed at the next primary '{}': {}",
                shown(&self.name),
                shared.explain(&error, "--node-pass-file")
            ));
            return None;
        }
        Some(Self { scripts: newest, ..self })
    }
}

/// Warns if subscribers would miss keyspace notifications at the next primary. Applications often turn them on with
/// CONFIG SET, which isn't replicated.
pub(crate) async fn compare_notifications(shared: &Shared, next: &Address) {
    let Some(primary) = shared.route.borrow().primary.clone() else { return };
    let present = (primary.host.clone(), primary.addr.port());
    let settings = tokio::try_join!(notifications(shared, &present), notifications(shared, next));
    let problem = match settings {
        Ok((old, new)) if old == new => return,
        Ok((old, new)) => format!("is '{old}' at '{}', but '{new}' at '{}'", shown(&present), shown(next)),
        Err(error) => format!("could not be compared: {}", shared.explain(&error, "--node-pass-file")),
    };
    shared.warn(&format!(
        "Subscribers may miss keyspace notifications after the switchover, because {NOTIFICATIONS} {problem}. CONFIG SET \
         isn't replicated, so put the setting into the configuration file of every server"
    ));
}

async fn notifications(shared: &Shared, server: &Address) -> Result<String, Error> {
    let mut wire = connect(shared, server).await?;
    let [reply] = ask(&mut wire, [&["CONFIG", "GET", NOTIFICATIONS]]).await?;
    Ok(accepted(reply)?.field(NOTIFICATIONS).unwrap_or_default().to_owned())
}

async fn connect(shared: &Shared, server: &Address) -> Result<Wire, Error> {
    let client = shared.credentials.borrow().nodes.client_within(server, LIMIT);
    client.wire(LIMIT).await
}
