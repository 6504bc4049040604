//! Asks the servers of a group, and sends them the commands of a plan.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::link::client::{Client, Error, Refusal};
use crate::link::{cluster, tls};
use crate::operator::plan::{Answer, Certificates, Command, Failure, Inquiry, Report};
use crate::protocol::resp::Reply;

/// Timeout for connecting and logging in, and for each reply.
const LIMIT: Duration = Duration::from_secs(2);

/// The connections to the servers, by the names of their Pods. They stay logged in while the passwords change.
#[derive(Default)]
pub(super) struct Connections(pub(super) BTreeMap<String, Client>);

impl Connections {
    /// Asks the first server, and then the others at once. Changes nothing.
    pub(super) async fn ask(&mut self, inquiries: &[Inquiry]) -> BTreeMap<String, Answer> {
        let mut answers = BTreeMap::new();
        let (first, others) = inquiries.split_at(inquiries.len().min(1));
        for batch in [first, others] {
            let asked = join_all(batch.iter().map(ask_one)).await;
            for (inquiry, (client, answer)) in batch.iter().zip(asked) {
                self.0.insert(inquiry.pod.clone(), client);
                answers.insert(inquiry.pod.clone(), answer);
            }
        }
        answers
    }

    /// Sends commands to a server that was asked, and adds its errors to `answer`. `log` gets what has changed, but
    /// never a value, because that may be secret.
    pub(super) async fn tell(
        &mut self,
        pod: &str,
        commands: &[Command],
        answer: &mut Answer,
        log: impl Fn(&str),
    ) {
        let Some(client) = self.0.get_mut(pod) else { return };
        answer.failure = tell(client, commands, answer, log).await.err().map(failure);
    }
}

fn failure(error: Error) -> Failure {
    match error {
        Error::Silent(error) => Failure::Silent(error.to_string()),
        Error::Refused(_, text) => Failure::Refused(text),
    }
}

/// A client without TLS that has not connected yet.
fn client(inquiry: &Inquiry) -> Client {
    let mut client = Client::new(&inquiry.address, inquiry.port, LIMIT);
    client.user.clone_from(&inquiry.user);
    client.passwords = inquiry.passwords.iter().cloned().map(Into::into).collect();
    client
}

/// A client for other requests than those of a reconcile.
pub(super) async fn connect(inquiry: &Inquiry) -> Result<Client, Error> {
    let mut client = client(inquiry);
    if let Some(certificates) = &inquiry.certificates {
        connect_with_tls(&mut client, certificates).await?;
    }
    Ok(client)
}

/// A server that stops also resets a connection, but it accepts no second one.
async fn ask_one(inquiry: &Inquiry) -> (Client, Answer) {
    let (client, answer) = ask_once(inquiry).await;
    if answer.closes_connections { ask_once(inquiry).await } else { (client, answer) }
}

async fn ask_once(inquiry: &Inquiry) -> (Client, Answer) {
    let mut client = client(inquiry);
    let answer = match report(&mut client, inquiry).await {
        Ok(report) => Answer { report: Some(report), ..Answer::default() },
        Err(error) => {
            // At `maxclients` a server sends an error and closes the connection, which may come first.
            let closes_connections = match &error {
                Error::Silent(error) => {
                    [ErrorKind::BrokenPipe, ErrorKind::ConnectionReset].contains(&error.kind())
                }
                Error::Refused(kind, _) => *kind == Refusal::TooManyClients,
            };
            Answer { failure: Some(failure(error)), closes_connections, ..Answer::default() }
        }
    };
    (client, answer)
}

async fn report(client: &mut Client, inquiry: &Inquiry) -> Result<Report, Error> {
    let (mut refuses_certificate, mut has_old_certificate) = (false, false);
    if let Some(certificates) = &inquiry.certificates {
        refuses_certificate = !connect_with_tls(client, certificates).await?;
        let newest = CertificateDer::from_pem_slice(certificates.certificate.as_bytes());
        has_old_certificate = client.certificate() != newest.as_deref().ok();
    }
    let users = list_users(client).await?;
    let mut settings = BTreeMap::new();
    for name in &inquiry.directives {
        match setting(client, name).await {
            Err(Error::Refused(..)) if inquiry.user.is_none() => {}
            reply => settings.extend(reply?.map(|value| (name.clone(), value))),
        }
    }
    // After the settings: if they refuse writes, this offset is that of the last one.
    let mut report = Report::from_info(client.ask(&["INFO"]).await?.text().unwrap_or_default());
    (report.users, report.settings) = (users, settings);
    (report.refuses_certificate, report.has_old_certificate) = (refuses_certificate, has_old_certificate);
    if inquiry.is_cluster {
        // A server that loads its data refuses the question.
        report.cluster = match cluster::report(client).await {
            Err(Error::Refused(..)) if report.is_loading => None,
            own => Some(Arc::new(own?)),
        };
    }
    Ok(report)
}

/// The users of an instance, each as a line of an ACL file.
async fn list_users(client: &mut Client) -> Result<Vec<String>, Error> {
    let reply = client.ask(&["ACL", "LIST"]).await?;
    Ok(reply.elements().unwrap_or_default().iter().filter_map(Reply::text).map(str::to_owned).collect())
}

/// The value of a directive. `None` if the server doesn't know it.
async fn setting(client: &mut Client, name: &str) -> Result<Option<String>, Error> {
    Ok(client.ask(&["CONFIG", "GET", name]).await?.field(name).map(str::to_owned))
}

async fn tell(
    client: &mut Client,
    commands: &[Command],
    answer: &mut Answer,
    log: impl Fn(&str),
) -> Result<(), Error> {
    let Some(before) = &answer.report else { return Ok(()) };
    let mut changed = Vec::new();
    for command in commands {
        // A server that has refused the login of `spec.source.address` would send the group's own there.
        let has_failed = |name| answer.errors.contains_key(name);
        if matches!(command, Command::Follow(..))
            && (has_failed("masterauth") || has_failed("tls-replication"))
        {
            continue;
        }
        let words: Vec<&str> = match command {
            Command::SetUser(name, rules) => {
                ["ACL", "SETUSER", name].into_iter().chain(rules.split_whitespace()).collect()
            }
            Command::DeleteUser(name) => vec!["ACL", "DELUSER", name],
            Command::Set(name, value) => vec!["CONFIG", "SET", name, value],
            Command::Follow(host, port) => vec!["REPLICAOF", host, port],
        };
        match (client.ask(&words).await, command) {
            // The server may have had this value in another notation, such as bytes for `1gb`.
            (Ok(_), Command::Set(name, _)) => {
                let value = setting(client, name).await?;
                changed.extend(
                    (value.as_ref() != before.settings.get(name)).then(|| format!("the setting '{name}'")),
                );
            }
            (Ok(_), Command::Follow(..)) => changed.push("the source of replication".to_owned()),
            (Ok(_), Command::SetUser(..) | Command::DeleteUser(_)) => {}
            (Err(Error::Refused(_, text)), _) => drop(answer.errors.insert(command.subject(), text)),
            (Err(error), _) => return Err(error),
        }
    }
    if list_users(client).await? != before.users {
        changed.push("the users".to_owned());
    }
    changed.iter().for_each(|what| log(what));
    Ok(())
}

/// Connects with the first client certificate that the server accepts, or without one. Returns whether it accepts one.
async fn connect_with_tls(client: &mut Client, certificates: &Certificates) -> Result<bool, Error> {
    // A certificate can only be replaced after its expiry if the operator still accepts it.
    let pinned = certificates.identities.join("\n");
    let identities: Vec<Option<&[u8]>> =
        certificates.identities.iter().map(|pem| Some(pem.as_bytes())).chain([None]).collect();
    let mut result = Ok(());
    for identity in identities {
        result = match tls::trusting(certificates.authority.as_bytes(), identity, pinned.as_bytes()) {
            Ok(config) => {
                client.tls = Some(config);
                client.ask(&["PING"]).await.map(drop)
            }
            Err(error) => Err(Error::other(format!("the Secret of spec.tls: {error}"))),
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

#[cfg(test)]
pub(super) mod tests {
    use tokio::net::TcpListener;

    use super::*;

    /// A port on this machine, and the login for it.
    pub(in crate::operator::controller) async fn listen() -> (TcpListener, Inquiry) {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let login = Inquiry {
            pod: String::new(),
            address: "127.0.0.1".to_owned(),
            port: server.local_addr().unwrap().port(),
            user: None,
            passwords: Vec::new(),
            certificates: None,
            is_cluster: true,
            directives: [].into(),
        };
        (server, login)
    }

    #[tokio::test]
    async fn a_server_that_stops_is_not_mistaken_for_a_crowded_one() {
        for (connections, is_crowded) in [(1, false), (usize::MAX, true)] {
            let (server, login) = listen().await;
            tokio::spawn(async move {
                for _ in 0..connections {
                    // Closing with unread data resets the connection.
                    server.accept().await.unwrap().0.peek(&mut [0]).await.unwrap();
                }
            });
            assert_eq!(ask_one(&login).await.1.closes_connections, is_crowded);
        }
    }
}
