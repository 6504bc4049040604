//! Protects the web page and the API: which host names are answered, and what the browser may load.

use std::net::IpAddr;

use axum::extract::{Request, State as Shared};
use axum::http::{HeaderValue, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};

use super::problem::Problem;
use crate::http::routes::State;

/// Only files of this server, and no frames.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Answers only to IP addresses, `localhost` and the names in `vedette admin-host`. Otherwise another website
/// could reach this port by a name of its own that resolves to this host (DNS rebinding).
pub(in crate::http) async fn protect(Shared(state): Shared<State>, request: Request, next: Next) -> Response {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let mut response = if is_allowed(host, &state.access().hosts) {
        next.run(request).await
    } else {
        let detail =
            format!("'{host}' is neither an IP address nor localhost; allow it with 'vedette admin-host'");
        Problem::wrong_host(&detail).into_response()
    };
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

fn is_allowed(host: &str, names: &[String]) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        Some(_) | None => host,
    };
    let literal = name.trim_start_matches('[').trim_end_matches(']');
    literal.parse::<IpAddr>().is_ok()
        || name.eq_ignore_ascii_case("localhost")
        || names.iter().any(|known| known.eq_ignore_ascii_case(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_names_are_answered() {
        let names = ["vedette.example".to_owned()];
        for host in
            ["127.0.0.1:9355", "10.0.0.1", "[::1]:9355", "localhost:1", "LOCALHOST", "vedette.example:80"]
        {
            assert!(is_allowed(host, &names), "{host}");
        }
        for host in ["", "evil.example", "localhost.evil.example:9355", "vedette.example.org"] {
            assert!(!is_allowed(host, &names), "{host}");
        }
    }
}
