//! Resolves host names. Every look-up of the program goes through this module; clippy.toml forbids the other ways.
//!
//! glibc's `getaddrinfo` loads the NSS modules of the machine. In a static program these bring a second C library,
//! and the process crashes. So the static program uses a built-in resolver. The dynamically linked program asks
//! the C library, which also knows the names of mDNS or LDAP.

mod builtin;
mod order;

use std::future::Future;
use std::net::{IpAddr, SocketAddr, SocketAddrV6, ToSocketAddrs};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::{env, fs, io, thread, vec};

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;

/// The environment variable that selects the resolver.
const VARIABLE: &str = "VEDETTE_RESOLVER";

/// What resolves the names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backend {
    /// The C library, with the modules in `nsswitch.conf`.
    System,
    /// `/etc/hosts`, and the name servers in `/etc/resolv.conf`. Nothing in the process may use NSS.
    Builtin,
}

impl Backend {
    /// The backend of this process. Fails if the environment variable has a wrong value.
    pub fn current() -> io::Result<Self> {
        let value = env::var_os(VARIABLE).unwrap_or_default();
        Self::select(&value.to_string_lossy(), cfg!(target_feature = "crt-static")).map_err(io::Error::other)
    }

    fn select(value: &str, is_static: bool) -> Result<Self, String> {
        match (value, is_static) {
            ("builtin", _) | ("", true) => Ok(Self::Builtin),
            ("system" | "", false) => Ok(Self::System),
            (_, true) => Err(format!("{VARIABLE} must be builtin in the static program, not '{value}'")),
            (_, false) => Err(format!("{VARIABLE} must be system or builtin, not '{value}'")),
        }
    }
}

/// The addresses of a host name or an IP address, the preferred one first. Nothing is cached. A name needs one
/// of the runtime's threads for blocking work.
pub async fn lookup(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let host = host.to_owned();
    tokio::task::spawn_blocking(move || resolve(&host, port)).await?
}

/// As [`lookup`], for the start of the daemon. Blocks.
pub fn lookup_blocking(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    // The built-in resolver starts a runtime, which is impossible on a thread that runs one already.
    thread::scope(|scope| {
        let lookup = thread::Builder::new().spawn_scoped(scope, || resolve(host, port))?;
        lookup.join().map_err(|_| io::Error::other(format!("the look-up of '{host}' was aborted")))?
    })
}

fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let found = match Backend::current()? {
        #[expect(clippy::disallowed_methods, reason = "the static program never has this backend")]
        Backend::System => (host, port).to_socket_addrs().map(Iterator::collect),
        Backend::Builtin => match unusual_address(host, port) {
            Some(addr) => Ok(vec![addr]),
            None => builtin::resolve(host)
                .map(|ips| order::sorted(ips).into_iter().map(|ip| SocketAddr::new(ip, port)).collect()),
        },
    };
    found.map_err(|error| io::Error::new(error.kind(), format!("can't resolve '{host}': {error}")))
}

/// The forms of addresses that `getaddrinfo` accepts and [`IpAddr`] doesn't: `127.1` and `fe80::1%eth0`.
fn unusual_address(host: &str, port: u16) -> Option<SocketAddr> {
    if let Some((ip, zone)) = host.split_once('%') {
        let ip = ip.parse().ok()?;
        let index = || fs::read_to_string(format!("/sys/class/net/{zone}/ifindex")).ok()?.trim().parse().ok();
        return Some(SocketAddrV6::new(ip, port, 0, zone.parse().ok().or_else(index)?).into());
    }
    let Ok(url::Host::Ipv4(ip)) = url::Host::parse(host) else { return None };
    Some(SocketAddr::new(IpAddr::V4(ip), port))
}

/// Opens TCP connections for HTTP clients, to URLs of any scheme.
pub fn http_connector() -> HttpConnector<HttpResolver> {
    let mut connector = HttpConnector::new_with_resolver(HttpResolver);
    connector.enforce_http(false);
    connector
}

/// [`lookup`] as a service for hyper.
#[derive(Clone, Copy, Debug)]
pub struct HttpResolver;

impl tower::Service<Name> for HttpResolver {
    type Response = vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        // hyper sets the port.
        Box::pin(async move { lookup(name.as_str(), 0).await.map(Vec::into_iter) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_static_program_never_asks_the_c_library() {
        assert_eq!(Backend::select("", true), Ok(Backend::Builtin));
        assert!(Backend::select("system", true).unwrap_err().contains("static program"));
        assert_eq!(Backend::select("", false), Ok(Backend::System));
        assert_eq!(Backend::select("builtin", false), Ok(Backend::Builtin));
        assert!(Backend::select("go", false).unwrap_err().contains("not 'go'"));
    }

    #[test]
    fn short_and_scoped_addresses_are_no_names() {
        let read = |host| unusual_address(host, 5).map(|addr| addr.to_string());
        assert_eq!(read("127.1").unwrap(), "127.0.0.1:5");
        assert_eq!(read("0").unwrap(), "0.0.0.0:5");
        assert_eq!(read("fe80::1%7").unwrap(), "[fe80::1%7]:5");
        for other in ["db1", "1.example", "fe80::1%no-such-link", "db%1", ""] {
            assert_eq!(read(other), None, "{other}");
        }
    }
}
