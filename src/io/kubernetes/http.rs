//! The HTTP client for the API server, and the limits of its connections.

use std::time::Duration;

use http_body_util::Limited;
use hyper_util::client::legacy::Client as HttpClient;
use hyper_util::client::legacy::connect::Connect;
use hyper_util::rt::TokioExecutor;
use kube::client::{Client, ConfigExt};
use kube::{Config, Error};
use tower::{BoxError, ServiceBuilder};

/// Timeout for a TCP connection. The timeout of each call covers TLS.
const CONNECT_LIMIT: Duration = Duration::from_secs(1);
/// Idle time before the first TCP keepalive probe, and time between two probes.
const KEEPALIVE: Duration = Duration::from_secs(3);
/// Missed keepalive replies after which a connection is closed.
const KEEPALIVE_RETRIES: u32 = 2;
/// A connection is closed if sent bytes stay unacknowledged for this long.
const UNCONFIRMED_LIMIT: Duration = Duration::from_secs(6);
/// An unused connection is kept for this long.
const IDLE_LIMIT: Duration = Duration::from_secs(60);
/// Longest answer, in bytes. A watch counts as one answer. When it exceeds the limit, it is opened again.
const ANSWER_LIMIT: usize = 64 << 20;

/// Creates a client with its own connections. It never repeats a request: the caller must handle one without
/// an answer. (The connection pool uses another connection if it finds one closed before any byte was
/// written.)
pub(super) fn client(config: &Config) -> Result<Client, Error> {
    let mut connector = crate::dns::http_connector();
    connector.set_nodelay(true);
    connector.set_connect_timeout(Some(CONNECT_LIMIT));
    connector.set_keepalive(Some(KEEPALIVE));
    connector.set_keepalive_interval(Some(KEEPALIVE));
    connector.set_keepalive_retries(Some(KEEPALIVE_RETRIES));
    #[cfg(target_os = "linux")]
    connector.set_tcp_user_timeout(Some(UNCONFIRMED_LIMIT));
    over(config.rustls_https_connector_with_connector(connector)?, config)
}

/// Creates a client that opens its connections by `connector`.
pub(super) fn over(
    connector: impl Connect + Clone + Send + Sync + 'static,
    config: &Config,
) -> Result<Client, Error> {
    let http = HttpClient::builder(TokioExecutor::new()).pool_idle_timeout(IDLE_LIMIT).build(connector);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_response(|response: ::http::Response<_>| response.map(|body| Limited::new(body, ANSWER_LIMIT)))
        .map_err(BoxError::from)
        .service(http);
    Ok(Client::new(service, config.default_namespace.clone()))
}
