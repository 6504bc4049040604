//! Passes on the requests of the engine for snapshots of old primaries.

use std::pin::Pin;
use std::time::Duration;

use super::Driver;
use crate::link::client::Client;
use crate::types::input::Input;
use crate::types::rescue::{Outcome, Request, Saved};

/// Timeout for connecting to an old primary.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Saves a snapshot of the client's server, without blocking the loop. The error is the reason.
pub(crate) type Rescuer =
    Box<dyn Fn(Request, Client) -> Pin<Box<dyn Future<Output = Result<Saved, String>>>>>;

impl Driver {
    /// Must be called at most once, before [`Driver::start`].
    pub(crate) fn set_rescuer(&self, rescuer: Rescuer) {
        // A second call has no effect.
        let _ = self.rescuer.set(rescuer);
    }

    pub(super) fn rescue(&self, request: Request) {
        let (group, node, me) = (request.group.clone(), request.node.clone(), self.me.clone());
        let saving = match (self.rescuer.get(), self.links.client(request.at, CONNECT_TIMEOUT)) {
            (Some(rescuer), Ok(client)) => Ok(rescuer(request, client)),
            (Some(_), Err(error)) => Err(error.to_string()),
            (None, _) => Err("'vedette rescue-dir' isn't set".to_owned()),
        };
        tokio::task::spawn_local(async move {
            let result = async { saving?.await }.await;
            if let Some(driver) = me.upgrade() {
                driver.handle(Input::Rescued(Box::new(Outcome { group, node, result })));
            }
        });
    }
}
