//! `/primary` and `/replica`: whether a load balancer should send clients to a data node.

use std::net::SocketAddr;
use std::num::NonZeroU16;

use axum::Router;
use axum::extract::{RawQuery, State as Shared};
use axum::http::{StatusCode, header};
use axum::routing::{MethodFilter, on};

use super::Query;
use super::routes::State;
use crate::types::explanation::{Facts, Obstacle, Writes};
use crate::types::text::with_port;
use crate::web::Parameters;

/// Whether a node should get clients. Both texts continue a sentence that begins with its address.
type Check = fn(&Facts, &str) -> Result<&'static str, String>;

pub(super) fn router() -> Router<State> {
    let route = |check: Check| {
        // OPTIONS is HAProxy's default. GET includes HEAD.
        let methods = MethodFilter::GET.or(MethodFilter::OPTIONS);
        on(methods, move |Shared(state): Shared<State>, RawQuery(query): RawQuery| async move {
            let (status, line) = answer(&state, &Parameters::of(query), check).await;
            let headers = [(header::CACHE_CONTROL, "no-store"), (header::X_CONTENT_TYPE_OPTIONS, "nosniff")];
            (status, headers, line + "\n")
        })
    };
    Router::new().route("/primary", route(check_primary)).route("/replica", route(check_replica))
}

async fn answer(state: &State, parameters: &Parameters, check: Check) -> (StatusCode, String) {
    let (Some(group), Some(node)) = (parameters.get("group"), parameters.get("node")) else {
        return (
            StatusCode::BAD_REQUEST,
            "a parameter is missing: use ?group=NAME&node=HOST:PORT".to_owned(),
        );
    };
    let Some(node) = canonical(node) else {
        let node = node.escape_debug();
        return (StatusCode::BAD_REQUEST, format!("'node' must be HOST:PORT or [IPv6]:PORT, not '{node}'"));
    };
    let found = match state.ask(|answer| Query::Explain(vec![group.to_owned()], answer)).await {
        Ok(found) => found,
        Err(refusal) => return (StatusCode::SERVICE_UNAVAILABLE, refusal.text().trim_end().to_owned()),
    };
    let Some(facts) = found.first().map(|explanation| &explanation.facts) else {
        let group = group.escape_debug();
        return (
            StatusCode::NOT_FOUND,
            format!("no group is named '{group}': 'vedette status' lists the groups"),
        );
    };
    match check_majority(facts).and_then(|()| check(facts, &node)) {
        Ok(why) => (StatusCode::OK, format!("{node} {why}")),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{node} {why}")),
    }
}

/// The same text for all spellings of `HOST:PORT`. Names aren't resolved: a check must not wait for DNS.
fn canonical(address: &str) -> Option<String> {
    let (host, port) = address.rsplit_once(':')?;
    let port: NonZeroU16 = port.parse().ok()?;
    if let Ok(address) = address.parse::<SocketAddr>() {
        return Some(with_port(&address.ip().to_canonical().to_string(), port));
    }
    let name = host.trim_end_matches('.');
    let is_name =
        !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
    is_name.then(|| with_port(&name.to_ascii_lowercase(), port))
}

fn is_same(address: &str, node: &str) -> bool {
    canonical(address).is_some_and(|address| address == node)
}

/// A daemon that is cut off together with the primary still sees it working, while the other daemons replace it.
fn check_majority(facts: &Facts) -> Result<(), String> {
    let apart = facts.daemons.iter().filter(|daemon| daemon.down || daemon.other_primary.is_some()).count();
    if apart < facts.majority {
        return Ok(());
    }
    let all = facts.daemons.len();
    Err(format!("has an unknown role: {apart} of {all} daemons don't reply or name another primary"))
}

fn check_primary(facts: &Facts, node: &str) -> Result<&'static str, String> {
    let why_not = match facts.writes {
        Writes::Unknown => "has an unknown role: no primary has replied to this daemon yet",
        _ if !is_same(&facts.primary.address, node) => {
            return Err(format!("is not the primary: that is {}", facts.primary.address));
        }
        Writes::NotPrimary => "reports that it is a replica",
        Writes::Loading { .. } => "is loading its data",
        Writes::Down { since } if facts.primary.down || since.is_none() => "is down",
        // A late reply or a full memory is no reason to close the clients' connections.
        Writes::Yes { .. } | Writes::Held { .. } | Writes::Refused { .. } | Writes::Down { .. } => {
            return Ok("is the primary");
        }
    };
    Err(why_not.to_owned())
}

fn check_replica(facts: &Facts, node: &str) -> Result<&'static str, String> {
    if is_same(&facts.primary.address, node) {
        return Err("is the primary".to_owned());
    }
    let Some(replica) = facts.replicas.iter().find(|replica| is_same(&replica.node.address, node)) else {
        let known: Vec<_> = facts.replicas.iter().map(|replica| replica.node.address.as_str()).collect();
        return Err(format!("is not among the known replicas ({})", known.join(", ")));
    };
    // `linked` keeps its last value while a node reports that it is a primary.
    let has_link = replica.linked && replica.contact_at.is_some();
    let why_not = if replica.node.down {
        "is down"
    } else if matches!(replica.obstacle, Some(Obstacle::OtherGroup { .. })) {
        "belongs to another group"
    } else if !has_link || replica.obstacle == Some(Obstacle::Synchronizing) {
        "is synchronizing, or has no link to the primary"
    } else {
        return Ok("is a replica with a link to the primary");
    };
    Err(why_not.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_one_spelling() {
        for (given, expected) in [
            ("Redis-1.Example.:06379", "redis-1.example:6379"),
            ("[2001:DB8:0::1]:1", "[2001:db8::1]:1"),
            ("[::ffff:10.0.0.1]:1", "10.0.0.1:1"),
        ] {
            assert_eq!(canonical(given).as_deref(), Some(expected));
        }
        for bad in ["", "host", ":1", "host:0", "host:65536", "::1:6379", "[host]:1", "a\nb:1"] {
            assert_eq!(canonical(bad), None, "{bad}");
        }
    }
}
