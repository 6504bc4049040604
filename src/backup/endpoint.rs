//! A data node as the user names it: by host and port, or by a URL. No message repeats a password.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use percent_encoding::percent_decode_str;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};
use url::Url;

use super::Error;
use super::fleet::{Address, Login};
use crate::link::client::Refusal;
use crate::link::tls::provider;

const DEFAULT_PORT: u16 = 6379;
const ESCAPES: &str = "write / ? # and % in a password as %2F %3F %23 and %25";

/// What shows that a server has no TLS.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Plaintext {
    /// Nothing does, as for `HOST:PORT`.
    Unstated,
    /// Its URL begins with `redis://`.
    Stated,
    /// It has also answered without TLS.
    Confirmed,
}

#[derive(Clone)]
pub struct Endpoint {
    pub address: Address,
    pub needs_tls: bool,
    plaintext: Plaintext,
    user: Option<String>,
    password: Option<Bytes>,
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.address.fmt(out)
    }
}

impl From<Address> for Endpoint {
    fn from(address: Address) -> Self {
        Self { address, needs_tls: false, plaintext: Plaintext::Unstated, user: None, password: None }
    }
}

impl Endpoint {
    pub fn from_url(text: &str) -> Result<Self, String> {
        let url = Url::parse(text).map_err(|error| format!("{error}; {ESCAPES}"))?;
        let needs_tls = match url.scheme() {
            "redis" | "valkey" => false,
            "rediss" | "valkeys" => true,
            _ => return Err("expected a URL that begins with redis:// or rediss://".to_owned()),
        };
        if url.query().is_some() || url.fragment().is_some() || url.path().contains('@') {
            return Err(format!("the URL must end after the port; {ESCAPES}"));
        }
        if !["", "/", "/0"].contains(&url.path()) {
            let why = "a backup has all databases, and each keeps its number";
            return Err(format!("remove the database from the URL: {why}. --db selects one in a restore"));
        }
        let host = url.host_str().filter(|host| !host.is_empty()).ok_or("the URL has no host")?;
        let decoded = |part: &str| Bytes::from_iter(percent_decode_str(part));
        let (user, password) = match (url.username(), url.password()) {
            (user, Some(password)) => (user, password),
            (user, None) if text.contains(":@") => (user, ""),
            // As redis-cli reads it.
            (password, None) => ("", password),
        };
        Ok(Self {
            address: (host.replace(['[', ']'], ""), url.port().unwrap_or(DEFAULT_PORT)),
            needs_tls,
            plaintext: if needs_tls { Plaintext::Unstated } else { Plaintext::Stated },
            user: (!user.is_empty()).then(|| String::from_utf8_lossy(&decoded(user)).into_owned()),
            password: (!password.is_empty()).then(|| decoded(password)),
        })
    }

    /// Whether the URL says no more than host and port.
    pub const fn is_plain(&self) -> bool {
        !self.needs_tls && self.user.is_none() && self.password.is_none()
    }

    /// Lets a `redis://` URL override options that turn TLS on, such as a `--cacert` for the other server of a copy.
    ///
    /// `redis://` with `--cacert` is also a released way to name a TLS server, whose password must not be sent in
    /// plaintext. So TLS is turned off only if the server answers a PING without TLS and without credentials.
    pub async fn confirm_plaintext(&mut self) {
        if self.plaintext != Plaintext::Stated {
            return;
        }
        let answers = match Login::default().client(&self.address).ask(&["PING"]).await {
            Ok(_) => true,
            // Any other error may come from a proxy that demands TLS.
            Err(error) => matches!(
                error.refusal(),
                Some(
                    Refusal::NoLogin
                        | Refusal::MissingRight
                        | Refusal::Loading
                        | Refusal::ProtectedMode
                        | Refusal::UnknownCommand
                )
            ),
        };
        if answers {
            self.plaintext = Plaintext::Confirmed;
        }
    }

    /// Adds what the URL says to the login of the options. The URL takes precedence.
    pub fn complete(&self, login: &mut Login) -> Result<(), Error> {
        login.user = self.user.clone().or(login.user.take());
        if let Some(password) = &self.password {
            login.passwords = vec![password.clone()];
        }
        if self.plaintext == Plaintext::Confirmed {
            login.tls = None;
        }
        if self.needs_tls && login.tls.is_none() {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(public_roots()?);
            let builder = ClientConfig::builder_with_provider(Arc::new(provider()))
                .with_safe_default_protocol_versions()
                .map_err(|error| Error::Failed(error.to_string()))?;
            login.tls = Some(Arc::new(builder.with_root_certificates(roots).with_no_client_auth()));
        }
        Ok(())
    }
}

/// The machine's CA certificates, or Mozilla's if it has none.
pub(super) fn public_roots() -> Result<Vec<CertificateDer<'static>>, Error> {
    let found = rustls_native_certs::load_native_certs().certs;
    let named =
        ["SSL_CERT_FILE", "SSL_CERT_DIR"].into_iter().find_map(|name| Some((name, std::env::var_os(name)?)));
    match named.filter(|(_, path)| !path.is_empty()) {
        _ if !found.is_empty() => Ok(found),
        Some((name, path)) => {
            Err(Error::Usage(format!("{name} is '{}', where no certificate can be read", path.display())))
        }
        None => Ok(webpki_root_certs::TLS_SERVER_ROOT_CERTS.to_vec()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_gives_address_and_login() {
        for (url, expected) in [
            ("redis://db", r#"("db", 6379) false None None"#),
            (" REDISS://[::1]:7/0\n", r#"("::1", 7) true None None"#),
            ("valkey://:a%2Fb@c@db:7/", r#"("db", 7) false None Some(b"a/b@c")"#),
            ("redis://ada:x:y@db", r#"("db", 6379) false Some("ada") Some(b"x:y")"#),
            ("redis://ada:@db", r#"("db", 6379) false Some("ada") None"#),
            ("redis://word@db", r#"("db", 6379) false None Some(b"word")"#),
        ] {
            let Endpoint { address, needs_tls, user, password, .. } = Endpoint::from_url(url).unwrap();
            assert_eq!(format!("{address:?} {needs_tls} {user:?} {password:?}"), expected);
        }
    }

    #[test]
    fn a_wrong_url_is_refused_without_its_password() {
        for rest in [":secret@db/3", "a:1/secret@db", "a:1#secret@db", "db?password=secret", ":secret@", ""] {
            assert!(
                !Endpoint::from_url(&format!("redis://{rest}")).unwrap_err().contains("secret"),
                "{rest}"
            );
        }
    }
}
