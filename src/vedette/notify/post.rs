//! Sends one HTTP request: directly or through a proxy, with or without TLS.
//!
//! No error contains a login or a path, because the path of a webhook is its secret.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http::{HeaderValue, Request, StatusCode, Uri, header};
use http_body_util::Full;
use hyper::rt::{Read, Write};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Intercept;
use percent_encoding::percent_decode_str;
use rustls::{ClientConfig, RootCertStore};
use tower::{BoxError, ServiceExt as _};

use super::proxy;
use crate::dns::http_connector;
use crate::link::tls::provider;

/// Everything that a request to a URL needs.
pub(super) struct Route {
    /// Without its login.
    url: Uri,
    /// The value of the header `Authorization`.
    login: Option<HeaderValue>,
    proxy: Option<Intercept>,
    tls: ClientConfig,
}

impl Route {
    /// Finds the proxy and reads the CA certificates. Opens no connection.
    pub(super) async fn to(url: &Uri) -> Result<Self, String> {
        let (url, login) = split_login(url)?;
        let proxy = proxy::find(&url, |name| std::env::var(name).ok())?;
        let roots = if is_https(&url) {
            // Reading them would delay the event loop.
            tokio::task::spawn_blocking(read_roots).await.map_err(|error| error.to_string())??
        } else {
            RootCertStore::empty()
        };
        let builder = ClientConfig::builder_with_provider(Arc::new(provider()));
        let builder = builder.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
        Ok(Self { url, login, proxy, tls: builder.with_root_certificates(roots).with_no_client_auth() })
    }

    /// Posts a JSON document. Has no timeout.
    pub(super) async fn post(&self, body: String) -> Result<(), String> {
        match self.exchange(body).await {
            Ok(status) if status.is_success() => Ok(()),
            Ok(status) => Err(self.with_proxy(&format!("the answer is {status}"))),
            Err(error) => Err(self.with_proxy(&cause(&*error))),
        }
    }

    /// Adds the proxy to the text of an error.
    pub(super) fn with_proxy(&self, error: &str) -> String {
        match self.proxy.as_ref().and_then(|proxy| proxy.uri().authority()) {
            Some(proxy) => format!("{error} (through the proxy {proxy})"),
            None => error.to_owned(),
        }
    }

    async fn exchange(&self, body: String) -> Result<StatusCode, BoxError> {
        let host = self.url.authority().map_or("", |authority| authority.as_str());
        let default_port = if is_https(&self.url) { ":443" } else { ":80" };
        let query = self.url.query().map(|query| format!("?{query}")).unwrap_or_default();
        let mut request = Request::post(format!("{}{query}", self.url.path()))
            .header(header::HOST, host.strip_suffix(default_port).unwrap_or(host))
            .header(header::CONTENT_TYPE, "application/json")
            .body(Full::new(Bytes::from(body)))?;
        request.headers_mut().extend(self.login.clone().map(|login| (header::AUTHORIZATION, login)));
        let direct = self.with_tls(http_connector());
        let Some(proxy) = &self.proxy else {
            return send(direct.oneshot(self.url.clone()).await?, request).await;
        };
        let tunnel = Tunnel::new(proxy.uri().clone(), direct);
        let tunnel = proxy.basic_auth().cloned().into_iter().fold(tunnel, Tunnel::with_auth);
        send(self.with_tls(tunnel).oneshot(self.url.clone()).await?, request).await
    }

    /// Adds TLS for `https` URLs. The certificate must be valid for the URL's host.
    fn with_tls<C>(&self, connector: C) -> HttpsConnector<C> {
        let builder = HttpsConnectorBuilder::new().with_tls_config(self.tls.clone());
        builder.https_or_http().enable_http1().wrap_connector(connector)
    }
}

fn is_https(url: &Uri) -> bool {
    url.scheme_str() == Some("https")
}

fn read_roots() -> Result<RootCertStore, String> {
    let found = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(found.certs);
    if roots.is_empty() {
        let why = found.errors.first().map(|error| format!(" ({error})")).unwrap_or_default();
        return Err(format!(
            "no CA certificates were found{why}; install the package ca-certificates, or name a file of them in \
             SSL_CERT_FILE"
        ));
    }
    Ok(roots)
}

/// Takes `USER:PASSWORD@` out of a URL, and returns it as a login for Basic authentication.
fn split_login(url: &Uri) -> Result<(Uri, Option<HeaderValue>), String> {
    let invalid = || format!("the URL's host or port is invalid; {}", proxy::ESCAPES);
    let authority = url.authority().ok_or_else(invalid)?.as_str();
    let (login, place) =
        authority.rsplit_once('@').map_or((None, authority), |(login, place)| (Some(login), place));
    let mut parts = url.clone().into_parts();
    parts.authority = Some(place.parse().map_err(|_| invalid())?);
    let url = Uri::from_parts(parts).ok().filter(proxy::has_host_and_port).ok_or_else(invalid)?;
    let Some(login) = login else { return Ok((url, None)) };
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let login: Vec<u8> = percent_decode_str(user).chain(*b":").chain(percent_decode_str(password)).collect();
    let mut login =
        HeaderValue::try_from(format!("Basic {}", BASE64_STANDARD.encode(login))).map_err(|_| invalid())?;
    login.set_sensitive(true);
    Ok((url, Some(login)))
}

async fn send(
    stream: impl Read + Write + Unpin,
    request: Request<Full<Bytes>>,
) -> Result<StatusCode, BoxError> {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
    let mut answer = std::pin::pin!(sender.send_request(request));
    let answer = tokio::select! {
        answer = &mut answer => answer,
        // The answer, or the reason why there is none, is ready when the connection has ended.
        _ = connection => answer.await,
    };
    Ok(answer?.status())
}

/// The innermost error, which says what happened: "Connection refused".
fn cause(error: &dyn std::error::Error) -> String {
    let mut inner = error;
    while let Some(next) = inner.source() {
        inner = next;
    }
    inner.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(url: &str) -> Result<(String, Option<String>), String> {
        let (url, login) = split_login(&url.parse().unwrap())?;
        let decoded =
            |login: HeaderValue| BASE64_STANDARD.decode(&login.as_bytes()["Basic ".len()..]).unwrap();
        Ok((url.to_string(), login.map(|login| String::from_utf8(decoded(login)).unwrap())))
    }

    #[test]
    fn the_login_leaves_the_url() {
        let login = |url| split(url).unwrap().1.unwrap();
        assert_eq!(split("https://a:b@[::1]:8/x@y?z").unwrap().0, "https://[::1]:8/x@y?z");
        assert_eq!(login("http://me%40x:p%2Fa:s@s@h/"), "me@x:p/a:s@s");
        assert_eq!(login("http://token@h/"), "token:");
        assert_eq!(split("http://h/a@b").unwrap(), ("http://h/a@b".to_owned(), None));
    }

    #[test]
    fn a_password_is_never_taken_for_a_port() {
        for url in ["https://me:secret/x@h/", "https://me:secret#x@h/", "https://me:secret@h:99999/"] {
            let error = split(url).unwrap_err();
            assert!(error.contains("%2F") && !error.contains("secret"), "{error}");
        }
    }
}
