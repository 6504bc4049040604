//! Types for ids, so that the compiler rejects an id of the wrong kind.

use std::fmt;
use std::sync::Arc;

macro_rules! text_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            /// The text itself.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                Self(Arc::from(text))
            }
        }

        impl From<String> for $name {
            fn from(text: String) -> Self {
                Self(Arc::from(text))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&*self.0, f)
            }
        }

        impl std::borrow::Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }
    };
}

macro_rules! number_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

text_id!(
    /// Identity of a data node's process, or of a daemon. Usually 40 hex digits; of a daemon's id only the
    /// length is checked, as Sentinel does.
    RunId
);
text_id!(
    /// Name of a group; Sentinel calls it the master name.
    GroupName
);
text_id!(
    /// Uid of a Pod. It identifies a data node on Kubernetes; its address may change.
    PodUid
);
text_id!(
    /// Id of one attempt to claim a group. It is random and never reused, so that a member can't confuse its
    /// own claim with another member's or with an older one of its own.
    ClaimId
);
text_id!(
    /// The `resourceVersion` of a Kubernetes object. Only compared for equality.
    Version
);
number_id!(
    /// Id of a request to the API server, or of a connection that a Lease holder opens to a data node. Never
    /// reused.
    CallNo
);
number_id!(
    /// Id of one attempt to connect to a data node or another daemon. Never reused, so that a late input of a
    /// closed connection is not attributed to the connection that replaced it.
    ConnId
);
number_id!(
    /// Id of a client of this daemon.
    ClientId
);
number_id!(
    /// Number of a request to save the state. Each is one higher than the last.
    SaveNo
);
number_id!(
    /// Id of one run of a script.
    JobId
);
number_id!(
    /// Id of a question to the resolver.
    ResolveId
);
number_id!(
    /// Id of a question whether files can be executed.
    CheckId
);

/// Id of a group inside the engine. Never reused, not even after SENTINEL REMOVE.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
pub struct GroupId(pub u64);
