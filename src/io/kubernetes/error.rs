//! Errors of calls to the API server, by what the caller must do.

use std::error::Error as StdError;
use std::fmt;
use std::time::Duration;

use hyper_util::client::legacy::Error as ConnectionError;
use kube::core::Status;

use crate::types::text::cut;

/// Longest message that is kept, in bytes.
const MESSAGE_LIMIT: usize = 300;
/// Longest wait that the API server can ask for.
const RETRY_AFTER_LIMIT: Duration = Duration::from_secs(60);
/// Maximum number of causes of an error that are examined.
const CAUSES_LIMIT: usize = 16;

/// Why no client can be created.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// The environment names no API server.
    #[error(
        "no Kubernetes API server is configured: this process doesn't run in a Pod, and KUBECONFIG isn't set"
    )]
    NoSource,
    /// A file with credentials is unreadable.
    #[error("can't read '{path}': {error}")]
    Read {
        /// Its path.
        path: String,
        /// The system's error.
        error: std::io::Error,
    },
    /// The file with the API server's certificate authority has no PEM certificates.
    #[error("no PEM certificates in '{path}'")]
    Authority {
        /// Its path.
        path: String,
    },
    /// The API server's address is invalid.
    #[error("'{0}' is not the address of an API server")]
    Address(String),
    /// The kubeconfig is invalid or incomplete.
    #[error("kubeconfig '{path}': {error}")]
    Kubeconfig {
        /// Its path.
        path: String,
        /// What is wrong with it.
        error: Box<::kube::config::KubeconfigError>,
    },
    /// The TLS library doesn't accept the certificates or keys.
    #[error("unusable credentials for the Kubernetes API: {0}")]
    Credentials(#[from] Box<::kube::Error>),
}

/// The verb of a request, as in Kubernetes' roles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verb {
    /// Read one object.
    Get,
    /// Read all objects.
    List,
    /// Receive changes.
    Watch,
    /// Create an object.
    Create,
    /// Replace an object.
    Update,
    /// Change fields of an object.
    Patch,
    /// Delete an object.
    Delete,
}

impl Verb {
    /// The verb's name in a Role.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::List => "list",
            Self::Watch => "watch",
            Self::Create => "create",
            Self::Update => "update",
            Self::Patch => "patch",
            Self::Delete => "delete",
        }
    }
}

/// A request as it is named in errors, logs and metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The verb.
    pub verb: Verb,
    /// The resource's name in a Role, such as `leases`.
    pub resource: String,
    /// The object's name; empty for a list or a watch.
    pub name: String,
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb.word(), self.resource)?;
        if self.name.is_empty() { Ok(()) } else { write!(f, " {}", self.name) }
    }
}

/// The kinds of failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Failure {
    /// The object changed since it was read (409).
    Conflict,
    /// An object of this name exists already (409).
    Exists,
    /// The object doesn't exist (404).
    NotFound,
    /// The requested version has expired; only a new list helps (410).
    Gone,
    /// The API server is overloaded (429).
    Throttled,
    /// The user is unknown or lacks the right (401, 403).
    Refused,
    /// The request is invalid (other 4xx, or it was rejected before it was sent).
    Invalid,
    /// The API server or its store failed (5xx).
    Failing,
    /// No connection, or no credentials: nothing was sent.
    Unsent,
    /// The request was sent, but there was no answer in time, or the connection was lost.
    Unanswered,
    /// The answer can't be parsed.
    Unreadable,
}

impl Failure {
    /// Whether a write with this failure may still have been carried out.
    pub const fn may_have_happened(self) -> bool {
        match self {
            Self::Failing | Self::Unanswered | Self::Unreadable => true,
            Self::Conflict
            | Self::Exists
            | Self::NotFound
            | Self::Gone
            | Self::Throttled
            | Self::Refused
            | Self::Invalid
            | Self::Unsent => false,
        }
    }

    const fn of(code: u16, reason_exists: bool) -> Self {
        match code {
            409 if reason_exists => Self::Exists,
            409 => Self::Conflict,
            404 => Self::NotFound,
            410 => Self::Gone,
            429 => Self::Throttled,
            401 | 403 => Self::Refused,
            400..=499 => Self::Invalid,
            500..=599 => Self::Failing,
            _ => Self::Unreadable,
        }
    }

    const fn text(self) -> &'static str {
        match self {
            Self::Conflict => "changed since it was read",
            Self::Exists => "exists already",
            Self::NotFound => "not found",
            Self::Gone => "the version has expired",
            Self::Throttled => "throttled",
            Self::Refused => "refused",
            Self::Invalid => "invalid",
            Self::Failing => "the API server failed",
            Self::Unsent => "not sent",
            Self::Unanswered => "no answer",
            Self::Unreadable => "unreadable answer",
        }
    }
}

/// A failed call. [`Failure::may_have_happened`] says whether its effect is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The request.
    pub call: Call,
    /// How it failed.
    pub failure: Failure,
    /// The HTTP status, if there was an answer.
    pub code: Option<u16>,
    /// How long the API server asks to wait, at most 60 s.
    pub retry_after: Option<Duration>,
    /// The message of the API server or of the connection, cut to 300 bytes.
    pub message: String,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.call, self.failure.text())?;
        if let Some(code) = self.code {
            write!(f, " ({code})")?;
        }
        if self.message.is_empty() { Ok(()) } else { write!(f, ": {}", self.message) }
    }
}

impl StdError for Error {}

impl Error {
    pub(super) fn late(call: Call, limit: Duration) -> Self {
        let message = format!("timeout after {} ms", limit.as_millis());
        Self { call, failure: Failure::Unanswered, code: None, retry_after: None, message }
    }

    /// A request that is invalid and isn't sent.
    pub(super) fn invalid(call: Call, why: &str) -> Self {
        Self { call, failure: Failure::Invalid, code: None, retry_after: None, message: why.to_owned() }
    }

    /// An answer with an error status.
    pub(super) fn status(call: Call, status: &Status) -> Self {
        let asked = status.details.as_ref().map_or(0, |details| u64::from(details.retry_after_seconds));
        Self {
            call,
            failure: Failure::of(status.code, status.reason == "AlreadyExists"),
            code: Some(status.code),
            retry_after: (asked > 0).then(|| Duration::from_secs(asked).min(RETRY_AFTER_LIMIT)),
            message: cut(&status.message, MESSAGE_LIMIT).to_owned(),
        }
    }

    /// Converts an error of the client library.
    pub(super) fn from_client(call: Call, error: ::kube::Error) -> Self {
        use ::kube::Error as ClientError;
        if let ClientError::Api(status) = &error {
            return Self::status(call, status);
        }
        let failure = if matches!(error, ClientError::SerdeError(_) | ClientError::FromUtf8(_)) {
            Failure::Unreadable
        } else if matches!(error, ClientError::BuildRequest(_) | ClientError::HttpError(_)) {
            Failure::Invalid
        } else if matches!(error, ClientError::Auth(_)) || never_connected(&error) {
            Failure::Unsent
        } else {
            Failure::Unanswered
        };
        Self {
            call,
            failure,
            code: None,
            retry_after: None,
            message: cut(&chain(&error), MESSAGE_LIMIT).to_owned(),
        }
    }
}

/// Whether the connection failed before any byte of the request was sent.
fn never_connected(error: &(dyn StdError + 'static)) -> bool {
    causes(error)
        .any(|cause| cause.downcast_ref::<ConnectionError>().is_some_and(ConnectionError::is_connect))
}

fn causes<'a>(error: &'a (dyn StdError + 'static)) -> impl Iterator<Item = &'a (dyn StdError + 'static)> {
    std::iter::successors(Some(error), |&error| error.source()).take(CAUSES_LIMIT)
}

/// The messages of an error and its causes. One that contains the next is not repeated.
fn chain(error: &(dyn StdError + 'static)) -> String {
    causes(error).map(ToString::to_string).fold(String::new(), |text, next| {
        if text.contains(&next) {
            text
        } else if text.is_empty() {
            next
        } else {
            format!("{text}: {next}")
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call() -> Call {
        Call { verb: Verb::Update, resource: "leases".to_owned(), name: "fleet-group-a".to_owned() }
    }

    fn answered(code: u16, reason: &str) -> Error {
        let status = Status::failure("message of the server", reason).with_code(code);
        Error::from_client(call(), ::kube::Error::Api(Box::new(status)))
    }

    #[test]
    fn each_status_maps_to_a_failure() {
        let kinds = [
            (409, "Conflict", Failure::Conflict),
            (409, "AlreadyExists", Failure::Exists),
            (404, "NotFound", Failure::NotFound),
            (410, "Expired", Failure::Gone),
            (429, "TooManyRequests", Failure::Throttled),
            (401, "Unauthorized", Failure::Refused),
            (403, "Forbidden", Failure::Refused),
            (422, "Invalid", Failure::Invalid),
            (500, "InternalError", Failure::Failing),
            (504, "Timeout", Failure::Failing),
        ];
        for (code, reason, failure) in kinds {
            assert_eq!(answered(code, reason).failure, failure, "{code} {reason}");
        }
    }

    #[test]
    fn an_error_names_verb_object_and_status() {
        let text = answered(403, "Forbidden").to_string();
        assert_eq!(text, "update leases fleet-group-a: refused (403): message of the server");
    }

    #[test]
    fn a_write_may_have_happened_unless_it_was_rejected() {
        assert!(answered(500, "InternalError").failure.may_have_happened());
        assert!(Error::late(call(), Duration::from_secs(1)).failure.may_have_happened());
        assert!(!answered(409, "Conflict").failure.may_have_happened());
        assert!(!answered(429, "TooManyRequests").failure.may_have_happened());
    }

    #[test]
    fn long_messages_are_cut_at_a_character() {
        let status = Status::failure(&"é".repeat(400), "").with_code(500);
        assert_eq!(Error::status(call(), &status).message, "é".repeat(150));
    }
}
