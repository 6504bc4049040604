//! Adds the client's hints to the results of `ready` and `leave`. Their released variants hold only a part of its error.

use std::io;

use crate::link::client::Error;

const PASS_OPTIONS: &str = "--node-pass-file, --sentinel-pass-file";

pub(super) fn silence(error: &io::Error) -> String {
    with_hint(&error.to_string(), &Error::Silent(error.kind().into()))
}

pub(super) fn refusal(text: &str) -> String {
    with_hint(text, &Error::of_reply(text.to_owned()))
}

fn with_hint(text: &str, error: &Error) -> String {
    error
        .hint(PASS_OPTIONS)
        .map_or_else(|| text.to_owned(), |hint| format!("{}; {hint}", text.trim_end_matches('.')))
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind::{ConnectionRefused, ConnectionReset};

    use crate::agent::leave::Outcome;
    use crate::agent::ready::Readiness;

    #[test]
    fn a_result_names_the_missing_option() {
        for (text, option) in [
            (Outcome::Silent(ConnectionReset.into()).to_string(), "--cacert"),
            (Outcome::NoVedette(ConnectionReset.into()).to_string(), "--cacert"),
            (Readiness::Silent(ConnectionReset.into()).to_string(), "--cacert"),
            (Outcome::Refused("", "NOAUTH".to_owned()).to_string(), "--node-pass-file"),
            (Readiness::Refused("", "NOAUTH".to_owned()).to_string(), "--node-pass-file"),
        ] {
            assert!(text.contains(option), "{text}");
        }
        assert!(!Outcome::Silent(ConnectionRefused.into()).to_string().contains("--"));
    }
}
