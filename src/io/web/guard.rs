//! Protects the web page and the API: which host names are answered, and what the browser may load.

use std::net::IpAddr;

use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::Response;

/// Only files of this server, and no frames.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Adds the headers that tell a browser what a page may do.
pub fn with_policy(mut response: Response) -> Response {
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

/// The request's host, unless it is an IP address, `localhost` or one of `names`. Another website could reach the port by
/// a name of its own that resolves to this host (DNS rebinding).
pub fn foreign_host<'h>(headers: &'h HeaderMap, names: &[String]) -> Option<&'h str> {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    (!is_allowed(host, names)).then_some(host)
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
