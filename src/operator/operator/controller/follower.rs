//! Reads the objects of a group's follower, and asks it for its state.

use std::time::Duration;

use axum::http::{Request, Response};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::body::Bytes;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use tokio::time::timeout;

use super::Operator;
use super::read::Source;
use crate::dns;
use crate::operator::plan::{Observed, follower_address, follower_ids};
use crate::operator::render::follower::ADMIN_PORT;
use crate::operator::types::RedisGroup;
use crate::types::restorable::Following;
use crate::types::text::with_port;

/// Timeout for the whole answer. The rest of the reconcile waits for it.
const LIMIT: Duration = Duration::from_secs(2);
/// Longest answer, in bytes.
const LONGEST_ANSWER: usize = 256 << 10;

impl Operator {
    /// Needs the Pods of the backups. A group without a follower costs no request.
    pub(super) async fn read_follower(&self, group: &RedisGroup, source: Source, seen: &mut Observed) {
        let [policy, deployment] = follower_ids(group);
        if group.spec.continuous().is_none() && !self.watched.has_deployment(group, &deployment.name) {
            return;
        }
        match tokio::try_join!(self.get(&policy, source), self.get(&deployment, source)) {
            Ok(found) => seen.backups.follower.objects = found.into(),
            Err(error) => seen.backups.follower.error = Some(error.to_string()),
        }
        if let Some(address) = follower_address(group, seen).map(|ip| with_port(ip, ADMIN_PORT)) {
            let late = |_| Err(format!("no answer within {} s", LIMIT.as_secs()));
            seen.backups.follower.answer = Some(timeout(LIMIT, ask(&address)).await.unwrap_or_else(late));
        }
    }
}

async fn ask(address: &str) -> Result<Following, String> {
    let failed = |error: &dyn std::error::Error| {
        let cause = std::iter::successors(Some(error), |error| error.source()).last().unwrap_or(error);
        format!("GET /status at {address}: {cause}")
    };
    let request = Request::get(format!("http://{address}/status"))
        .body(Empty::<Bytes>::new())
        .map_err(|error| failed(&error))?;
    let client = Client::builder(TokioExecutor::new()).build(dns::http_connector());
    let (head, body) =
        client.request(request).await.map(Response::into_parts).map_err(|error| failed(&error))?;
    if !head.status.is_success() {
        return Err(format!("GET /status at {address}: status {}", head.status));
    }
    let body = Limited::new(body, LONGEST_ANSWER).collect().await.map_err(|error| failed(&*error))?;
    serde_json::from_slice(&body.to_bytes()).map_err(|error| failed(&error))
}
