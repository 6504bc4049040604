//! The port of `vedette backup follow --admin`: `/metrics`, `/live` and `/status`.
//!
//! A thread of its own serves it, so it can tell when the follower's loop hangs.

use std::future::{pending, ready};
use std::io::Write as _;
use std::net::SocketAddr;

use axum::Router;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use tokio::sync::watch;

use super::follow::now_ms;
use crate::console::Failure;
use crate::metrics::follower;
use crate::types::restorable::Following;
use crate::web;
use crate::web::admin::Port;

/// The loop renews its state each second. It hangs if the state is older than this, in milliseconds.
const LONGEST_SILENCE: u64 = 30_000;

pub(super) type Listener = Port;

pub(super) fn listen(address: SocketAddr) -> Result<Listener, Failure> {
    Port::open(&address.to_string()).map_err(|error| Failure::Refused(error.to_string()))
}

/// Never returns: the backup goes on without its port.
pub(super) async fn serve(listener: Listener, state: watch::Receiver<Following>) {
    if let Err(error) = listener.serve(routes(state)) {
        // There is no other place to report a failed write.
        let _ = writeln!(std::io::stderr(), "vedette: {error}");
    }
    pending::<()>().await;
}

fn routes(state: watch::Receiver<Following>) -> Router {
    let (live, status) = (state.clone(), state.clone());
    let live = move || ready(liveness(&live.borrow(), now_ms()));
    let metrics = move || {
        // The loop must not wait for a scrape.
        let state = state.borrow().clone();
        let text = follower::text(&state).map_err(|_| StatusCode::INTERNAL_SERVER_ERROR);
        ready(([(CONTENT_TYPE, prometheus::TEXT_FORMAT)], text))
    };
    Router::new()
        .route("/live", get(live))
        .route("/metrics", get(metrics))
        .route("/status", get(move || ready(web::json(&*status.borrow()))))
}

/// An error doesn't count. A restart would not bring the store back, and would lose the writes that wait for it.
const fn liveness(state: &Following, now: u64) -> (StatusCode, &'static str) {
    if now.abs_diff(state.sent_ms) < LONGEST_SILENCE {
        (StatusCode::OK, "yes\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "no\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_loop_that_hangs_is_not_live() {
        let error = Some("the store doesn't answer".to_owned());
        let state = Following { sent_ms: 100_000, error, ..Following::default() };
        assert_eq!(liveness(&state, 129_000).0, StatusCode::OK);
        assert_eq!(liveness(&state, 131_000).0, StatusCode::SERVICE_UNAVAILABLE);
    }
}
