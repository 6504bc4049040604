//! Finds the proxy for a URL in `HTTPS_PROXY` and `NO_PROXY`.
//!
//! A URL without TLS is always reached directly: it is an internal one, and a proxy could read its secret.

use std::net::IpAddr;

use http::Uri;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};

/// The usual cause of an invalid URL with a login.
pub(super) const ESCAPES: &str = "in a login, write %40 for @, %2F for /, %3F for ? and %23 for #";

/// The proxy for `url`, or `None` for a direct connection. `variable` returns the value of an environment variable.
/// A wrong value is an error, so that no message bypasses the proxy. The error doesn't show the value.
pub(super) fn find(
    url: &Uri,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Option<Intercept>, String> {
    let first = |names: [&'static str; 2]| {
        let set =
            |name| Some((name, variable(name)?.trim().to_owned())).filter(|(_, value)| !value.is_empty());
        names.into_iter().find_map(set)
    };
    let Some((name, value)) = first(["HTTPS_PROXY", "https_proxy"]) else { return Ok(None) };
    let exceptions = first(["NO_PROXY", "no_proxy"]).map(|(_, list)| list).unwrap_or_default();
    // A SOCKS proxy is meant for other programs.
    if url.scheme_str() != Some("https")
        || value.starts_with("socks")
        || is_loopback(url)
        || is_excepted(url, &exceptions)
    {
        return Ok(None);
    }
    // A second @ or a path would put a part of the password into the proxy's address, and so into the log.
    let has_login_after_host = value.parse::<Uri>().is_ok_and(|proxy| {
        let in_authority = proxy.authority().is_some_and(|authority| authority.as_str().contains('@'));
        value.matches('@').count() > usize::from(in_authority)
    });
    let proxy = Matcher::builder().all(value).build().intercept(url).filter(|proxy| {
        matches!(proxy.uri().scheme_str(), Some("http" | "https")) && has_host_and_port(proxy.uri())
    });
    match proxy {
        Some(proxy) if !has_login_after_host => Ok(Some(proxy)),
        Some(_) | None => {
            Err(format!("{name} must be like http://HOST:PORT or https://USER:PASSWORD@HOST:PORT; {ESCAPES}"))
        }
    }
}

/// Whether a URL without a login has a host, and a valid port if it has one. [`Uri`] ignores an invalid port.
pub(super) fn has_host_and_port(url: &Uri) -> bool {
    url.authority().is_some_and(|authority| {
        let is_only_host = authority.as_str().trim_end_matches(':') == authority.host();
        !authority.host().is_empty() && (is_only_host || authority.port().is_some())
    })
}

/// On the proxy, such a URL would mean the proxy's own machine.
fn is_loopback(url: &Uri) -> bool {
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

fn is_excepted(url: &Uri, list: &str) -> bool {
    let port = url.port_u16().unwrap_or(443);
    let port = format!(":{port}");
    // hyper knows neither ports nor "*.", and its "*" doesn't cover addresses.
    let entries = list.split([',', ' ']).map(|entry| {
        let host = entry.strip_suffix(&port).filter(|_| entry.parse::<IpAddr>().is_err()).unwrap_or(entry);
        host.strip_prefix("*.").unwrap_or(host).trim_matches(['[', ']'])
    });
    let entries: Vec<&str> = entries.collect();
    entries.contains(&"*")
        || Matcher::builder().all("proxy").no(entries.join(",")).build().intercept(url).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(url: &str, variables: &[(&str, &str)]) -> Result<Option<String>, String> {
        let variable = |name: &str| Some(variables.iter().find(|(known, _)| *known == name)?.1.to_owned());
        Ok(find(&url.parse().unwrap(), variable)?.map(|proxy| proxy.uri().to_string()))
    }

    #[test]
    fn only_https_goes_through_a_proxy() {
        let both = [("HTTPS_PROXY", ""), ("https_proxy", "a:3128"), ("HTTP_PROXY", "https://me:pw@b/")];
        assert_eq!(proxy("https://h.example/", &both).unwrap().unwrap(), "http://a:3128/");
        assert_eq!(proxy("http://h.example/", &both), Ok(None));
        assert_eq!(proxy("https://h.example/", &[("HTTPS_PROXY", "socks5://p:1")]), Ok(None));
    }

    #[test]
    fn exceptions_and_loopback_are_reached_directly() {
        let is_direct =
            |url, list| proxy(url, &[("HTTPS_PROXY", "p:1"), ("no_proxy", list)]).unwrap().is_none();
        for list in ["a.example", ".example", "x, EXAMPLE", "*.example", "a.example:9093", "*"] {
            assert!(is_direct("https://a.example:9093/", list), "{list}");
        }
        for list in ["", "ample", "b.example", "a.example:80", "192.0.2.0/24"] {
            assert!(!is_direct("https://a.example:9093/", list), "{list}");
        }
        assert!(is_direct("https://192.0.2.1/", "192.0.2.0/24") && is_direct("https://192.0.2.1/", "*"));
        assert!(is_direct("https://[2001:db8::80]/", "2001:db8::80"));
        assert!(
            ["https://localhost/", "https://127.0.0.2/", "https://[::1]:1/"]
                .iter()
                .all(|url| is_direct(url, ""))
        );
    }

    #[test]
    fn a_wrong_proxy_is_refused_without_its_password() {
        for value in [
            "ftp://me:secret@p",
            "http://me:secret/x@p:1",
            "http://secret:12/x@p:1",
            "http://me:a@secret@p:1",
            "http://me:secret@p:x",
            "http://me:secret x@p:1",
        ] {
            let error = proxy("https://h.example/", &[("HTTPS_PROXY", value)]).unwrap_err();
            assert!(error.starts_with("HTTPS_PROXY must") && !error.contains("secret"), "{error}");
        }
    }
}
