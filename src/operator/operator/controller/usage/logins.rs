//! How the running instances of a group are reached.

use crate::operator::insight::SecretKey;
use crate::operator::plan::{Certificates, Contact, Inquiry};

#[derive(Default)]
pub(super) struct Logins {
    /// The primaries first. Each has a flag in the place of its certificates, which are large and the same for all.
    servers: Vec<(Inquiry, bool)>,
    certificates: Option<Certificates>,
    /// The number of primaries. 0 while a part of the data has none.
    pub(super) primaries: usize,
    pub(super) secret: Option<SecretKey>,
}

impl Logins {
    pub(super) fn of(contact: &Contact) -> Self {
        let mut servers = Vec::from_iter(&contact.servers);
        servers.sort_by_key(|server| !server.is_primary);
        let divided =
            |login: &Inquiry| (Inquiry { certificates: None, ..login.clone() }, login.certificates.is_some());
        Self {
            certificates: servers.iter().find_map(|server| server.login.certificates.clone()),
            primaries: servers.iter().filter(|server| server.is_primary && contact.is_complete).count(),
            servers: servers.iter().map(|server| divided(&server.login)).collect(),
            secret: contact.secret.clone(),
        }
    }

    /// The names of the Pods, the primaries first.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.servers.iter().map(|(login, _)| login.pod.as_str())
    }

    pub(super) fn get(&self, pod: &str) -> Option<Inquiry> {
        let (login, has_tls) = self.servers.iter().find(|(login, _)| login.pod == pod)?;
        Some(Inquiry { certificates: self.certificates.clone().filter(|_| *has_tls), ..login.clone() })
    }
}
