//! Tries whether a login on a data node may do what a daemon needs.

use crate::link::Login;
use crate::link::client::{Error, Refusal};
use crate::link::login::Address;
use crate::protocol::hello::CHANNEL;

/// A server checks the name of a command and the user's rights before the values. These values are invalid, so that
/// nothing changes. SUBSCRIBE comes last, because few commands are allowed after it.
const TRIALS: [(&str, &[&str]); 5] = [
    ("PING", &["PING"]),
    ("SLAVEOF", &["SLAVEOF", "none", "no-port"]),
    ("CLIENT KILL", &["CLIENT", "KILL", "TYPE", "none"]),
    ("CLIENT PAUSE", &["CLIENT", "PAUSE", "no-time"]),
    ("SUBSCRIBE", &["SUBSCRIBE", CHANNEL]),
];

/// What the node refuses, in words that follow its address. `None` if it refuses nothing.
pub(crate) async fn lacking(login: &Login, at: &Address) -> Option<String> {
    let mut client = login.client(at);
    let mut refused = Vec::new();
    for (name, words) in TRIALS {
        match client.ask(words).await {
            Err(Error::Refused(kind, _)) if kind == Refusal::MissingRight || kind.is_unknown() => {
                refused.push(name);
            }
            Err(Error::Silent(error)) => return Some(format!("doesn't answer {name}: {error}.")),
            Ok(_) | Err(Error::Refused(..)) => {}
        }
    }
    (!refused.is_empty()).then(|| {
        format!(
            "refuses {}, which the daemons need. Give their user the rights, or set 'sentinel rename-command' for a \
             renamed command.",
            refused.join(", ")
        )
    })
}
