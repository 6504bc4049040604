//! Where tokens may come from, and the request that checks one.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use axum::extract::{ConnectInfo, State as Shared};
use axum::http::HeaderMap;
use axum::response::Response;
use serde::Serialize;
use utoipa::ToSchema;

use super::json;
use super::problem;
use crate::http::routes::State;
use crate::web::Peer;
use crate::web::Problem;

/// The port has no TLS, so a token must not cross a network. A port that Docker maps to the host's loopback crosses
/// none, but its connections come from the gateway of the containers. `sources` names such addresses.
pub(super) fn check_source(peer: IpAddr, sources: &[IpAddr]) -> Result<(), Problem> {
    let peer = peer.to_canonical();
    if peer.is_loopback() || sources.contains(&peer) || source_for(peer).is_ok_and(|own| own == peer) {
        return Ok(());
    }
    Err(problem::locked(&format!(
        "actions are only accepted from this host, not from {peer}: use an SSH tunnel or kubectl port-forward. \
         Behind a port that Docker maps to localhost, set 'vedette admin-token-from {peer}'"
    )))
}

/// The address from which this host would send to `peer`. It is `peer` only if that is an address of this host. No
/// packet is sent. A test by `bind` would pass for any address on hosts with `ip_nonlocal_bind`.
#[expect(clippy::disallowed_methods, reason = "these are addresses, not names")]
fn source_for(peer: IpAddr) -> io::Result<IpAddr> {
    let any = if peer.is_ipv4() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(any, 0))?;
    socket.connect(SocketAddr::new(peer, 1))?;
    Ok(socket.local_addr()?.ip())
}

/// The owner of a token
#[derive(Serialize, ToSchema)]
pub(super) struct TokenOwner {
    /// The name that the log and the history show for actions with this token.
    name: String,
}

/// Check a token
///
/// It changes nothing. A wrong token counts towards the limit, as in an action.
#[utoipa::path(
    post,
    path = "/api/v1/token-checks",
    operation_id = "check_token",
    responses((status = 200, description = "The token allows actions", body = TokenOwner), Problem),
    security(("token" = []))
)]
pub(super) async fn check(
    Shared(state): Shared<State>,
    ConnectInfo(Peer(peer)): ConnectInfo<Peer>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    Ok(json(&TokenOwner { name: state.access().actor(peer, &headers).await? }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_and_the_named_addresses_may_send_tokens() {
        let gateway = ["172.28.79.1".parse().unwrap()];
        let allowed = |peer: &str, sources| check_source(peer.parse().unwrap(), sources).is_ok();
        for peer in ["127.0.0.1", "::1", "172.28.79.1", "::ffff:172.28.79.1"] {
            assert!(allowed(peer, &gateway), "{peer}");
        }
        assert!(!allowed("172.28.79.2", &gateway) && !allowed("172.28.79.1", &[]));
    }
}
