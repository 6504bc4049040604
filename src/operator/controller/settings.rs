//! Changes settings and passwords of running instances, so that they needn't restart.

use std::io::ErrorKind;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::Value;

use super::{Key, Operator};
use crate::link::client::{Client, Error};
use crate::link::tls;
use crate::operator::plan::{
    Applied, Certificates, Foreign, Live, has_certificates, is_foreign, is_leaving, is_ready, may_run,
};
use crate::operator::render::{AUTH_CLIENTS, OPERATOR_USER};
use crate::operator::types::{PLAIN_PORT, TLS_PORT};
use crate::protocol::info::Info;
use crate::protocol::resp::Reply;
use crate::protocol::role::Role;
use crate::types::action::Level;

/// Timeout for connecting and logging in, and for each reply.
const LIMIT: Duration = Duration::from_secs(2);
/// When this directive changes, a server reads its certificate, its key and its CA again.
const CERT_FILE: &str = "tls-cert-file";
/// Two spellings of the same path, because Redis 6.2 ignores a value that hasn't changed.
const CERT_PATHS: [&str; 2] = ["/tls/tls.crt", "/tls/./tls.crt"];

impl Operator {
    /// Sends the certificates, users and settings to the instances, and asks whether they are in sync. This is
    /// idempotent.
    ///
    /// Instances that aren't ready get certificates and users, too: with old ones they may never become ready.
    pub(super) async fn configure(&self, key: &Key, live: &Live, pods: &[Value]) -> Applied {
        let mut applied = Applied { has_new_certificates: live.certificates.is_some(), ..Applied::default() };
        for pod in
            pods.iter().filter(|pod| is_ready(pod) || (may_run(pod) && !is_leaving(pod) && !is_foreign(pod)))
        {
            let (name, address) = (&pod["metadata"]["name"], &pod["status"]["podIP"]);
            let (Some(name), Some(address)) = (name.as_str(), address.as_str()) else { continue };
            let certificates = live.certificates.as_ref().filter(|_| has_certificates(pod));
            let port = if certificates.is_some() { TLS_PORT } else { PLAIN_PORT };
            let mut client = Client::new(address, port, LIMIT);
            // Values are never logged, because they may be secret.
            let log_change = |what: &str| {
                self.log_for_group(key, Level::Notice, &format!("changed {what} of the Pod '{name}'"));
            };
            let configured = if is_foreign(pod) {
                add_users(&mut client, &live.foreign, log_change).await
            } else if !live.may_change {
                continue;
            } else {
                client.user = Some(OPERATOR_USER.to_owned());
                client.passwords = live.passwords.clone().map(Into::into).into();
                configure(&mut client, live, pod, certificates, &mut applied, log_change).await
            };
            let answer = match configured {
                Ok(()) => is_in_sync(&mut client).await,
                Err(error) => Err(error),
            };
            match answer {
                Ok(is_in_sync) => applied.in_sync.extend(is_in_sync.then(|| name.to_owned())),
                Err(error) => {
                    applied.has_new_certificates = false;
                    self.log.line(
                        Level::Verbose,
                        None,
                        &format!("Pod '{name}' can't be configured: {error}"),
                    );
                    // A server that is starting doesn't answer yet.
                    if is_ready(pod) || matches!(error, Error::Refused(_)) {
                        applied.unreachable.insert(name.to_owned(), error.to_string());
                    }
                }
            }
        }
        applied
    }
}

async fn is_in_sync(client: &mut Client) -> Result<bool, Error> {
    let reply = client.ask(&["INFO", "replication"]).await?;
    let info = reply.text().and_then(Info::parse).unwrap_or_default();
    Ok(info.link_up || info.role == Some(Role::Primary))
}

/// Adds the users of the vedettes, the operator and new replicas to an instance that another program created.
async fn add_users(client: &mut Client, foreign: &Foreign, log_change: impl Fn(&str)) -> Result<(), Error> {
    client.passwords = foreign.passwords.iter().map(|password| password.clone().into()).collect();
    let before = list_users(client).await?;
    let is_open = before.iter().any(|user| user.starts_with("user default ") && user.contains(" nopass "));
    if foreign.needs_password && is_open {
        let why = "it needs no password, but the group has one. Set spec.auth.enabled to false, or set a password first";
        return Err(Error::Refused(why.to_owned()));
    }
    for line in &foreign.users {
        let mut words = line.split_whitespace().skip(1);
        let Some(name) = words.next() else { continue };
        let words: Vec<&str> = ["ACL", "SETUSER", name, "reset"].into_iter().chain(words).collect();
        client.ask(&words).await?;
    }
    if list_users(client).await? != before {
        log_change("the users");
    }
    Ok(())
}

/// The users of an instance, each as a line of an ACL file.
async fn list_users(client: &mut Client) -> Result<Vec<String>, Error> {
    let reply = client.ask(&["ACL", "LIST"]).await?;
    Ok(reply.elements().unwrap_or_default().iter().filter_map(Reply::text).map(str::to_owned).collect())
}

async fn configure(
    client: &mut Client,
    live: &Live,
    pod: &Value,
    certificates: Option<&Certificates>,
    applied: &mut Applied,
    log_change: impl Fn(&str),
) -> Result<(), Error> {
    let mut settings = live.settings_for(pod);
    if let Some(certificates) = certificates {
        let accepts_certificate = connect_with_tls(client, certificates).await?;
        if !accepts_certificate && settings.get(AUTH_CLIENTS).is_some_and(|value| value != "no") {
            // A server that required a certificate would refuse the operator, which then couldn't undo that.
            settings.remove(AUTH_CLIENTS);
            let why = "the group's certificate must be valid and have the usage 'client auth'";
            applied.refused.insert(AUTH_CLIENTS.to_owned(), why.to_owned());
        }
        load_certificate(client, certificates, applied).await?;
    }
    let before = list_users(client).await?;
    for (name, rules) in &live.users {
        let words: Vec<&str> = ["ACL", "SETUSER", name].into_iter().chain(rules.split_whitespace()).collect();
        match client.ask(&words).await {
            Ok(_) => {}
            Err(Error::Refused(text)) => drop(applied.refused.insert(format!("user {name}"), text)),
            Err(error) => return Err(error),
        }
    }
    let known = before.iter().filter_map(|line| line.split(' ').nth(1));
    for name in known.filter(|name| !live.users.contains_key(*name) && !name.starts_with("vedette")) {
        client.ask(&["ACL", "DELUSER", name]).await?;
    }
    if list_users(client).await? != before {
        log_change("the users");
    }
    for (name, value) in &settings {
        let reply = client.ask(&["CONFIG", "GET", name]).await?;
        let known = reply.field(name);
        if known == Some(value.as_str()) {
            continue;
        }
        match client.ask(&["CONFIG", "SET", name, value]).await {
            // The server may already have this value in another notation, such as bytes for `1gb`.
            Ok(_) if client.ask(&["CONFIG", "GET", name]).await? == reply => {}
            Ok(_) => log_change(&format!("the setting '{name}'")),
            Err(Error::Refused(text)) if needs_restart(name, known.is_some(), &text) => {
                applied.needs_restart.insert(name.clone(), value.clone());
            }
            Err(Error::Refused(text)) => record_refusal(applied, name, text),
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Connects with the first client certificate that the server accepts, or without one. Returns whether it accepts one.
async fn connect_with_tls(client: &mut Client, certificates: &Certificates) -> Result<bool, Error> {
    // A certificate can only be replaced after its expiry if the operator still accepts it.
    let pinned = certificates.identities.join("\n");
    let mut result = Ok(());
    for identity in certificates.identities.iter().map(|pem| Some(pem.as_bytes())).chain([None]) {
        result = match tls::trusting(certificates.authority.as_bytes(), identity, pinned.as_bytes()) {
            Ok(config) => {
                client.tls = Some(config);
                client.ask(&["PING"]).await.map(drop)
            }
            Err(error) => Err(Error::Refused(format!("the Secret of spec.tls: {error}"))),
        };
        // A replica without a primary replies with an error, but keeps the connection.
        if client.certificate().is_some() {
            return Ok(identity.is_some());
        }
        if matches!(&result, Err(Error::Silent(error)) if error.kind() == ErrorKind::TimedOut) {
            break;
        }
    }
    result.map(|()| false)
}

/// Lets the server read its files again if it doesn't present the newest certificate.
async fn load_certificate(
    client: &mut Client,
    certificates: &Certificates,
    applied: &mut Applied,
) -> Result<(), Error> {
    let newest = CertificateDer::from_pem_slice(certificates.certificate.as_bytes());
    if client.certificate() == newest.as_deref().ok() {
        return Ok(());
    }
    applied.has_new_certificates = false;
    let known = client.ask(&["CONFIG", "GET", CERT_FILE]).await?;
    let path = CERT_PATHS[usize::from(known.field(CERT_FILE) == Some(CERT_PATHS[0]))];
    match client.ask(&["CONFIG", "SET", CERT_FILE, path]).await {
        Ok(_) => {}
        Err(Error::Refused(text)) => record_refusal(applied, CERT_FILE, text),
        Err(error) => return Err(error),
    }
    Ok(())
}

/// Records that a server refused CONFIG SET, unless a later attempt will succeed.
fn record_refusal(applied: &mut Applied, name: &str, error: String) {
    // Redis 6.2 refuses every setting while it loads its data.
    if !error.contains("during loading") {
        applied.refused.insert(name.to_owned(), error);
    }
}

/// Whether a server that refuses CONFIG SET with this `error` accepts the directive at its start. An unknown
/// directive must stay out of redis.conf: no instance would start any more.
fn needs_restart(name: &str, is_known: bool, error: &str) -> bool {
    // Redis 6.2 says 'Unsupported' for each directive that can't be changed.
    let is_fixed = error.contains("immutable") || error.contains("Unsupported");
    // CONFIG knows no `loadmodule`.
    (is_known && is_fixed) || name == "loadmodule"
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The errors are those of Redis 6.2.6. The system tests use newer servers.
    #[test]
    fn a_refusal_while_the_server_loads_is_not_reported() {
        let mut applied = Applied::default();
        record_refusal(&mut applied, "maxmemory", "ERR Only CONFIG GET is allowed during loading".to_owned());
        record_refusal(&mut applied, "hz", "ERR Invalid argument 'x' for CONFIG SET 'hz'".to_owned());
        assert_eq!(Vec::from_iter(applied.refused.keys()), ["hz"]);
    }
}
