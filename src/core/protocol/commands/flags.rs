//! The command flags that `COMMAND INFO` shows.

/// A set of flags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flags(u16);

/// Names in the order of `COMMAND INFO`.
const NAMES: [&str; 9] =
    ["admin", "pubsub", "noscript", "loading", "stale", "fast", "no_auth", "no_multi", "allow_busy"];

impl Flags {
    /// No flag.
    pub const NONE: Self = Self(0);
    /// An administrative command.
    pub const ADMIN: Self = Self(1);
    /// A publish/subscribe command.
    pub const PUBSUB: Self = Self(1 << 1);
    /// Not allowed in scripts.
    pub const NOSCRIPT: Self = Self(1 << 2);
    /// Allowed while the server loads its data.
    pub const LOADING: Self = Self(1 << 3);
    /// Allowed on a replica that has lost its primary.
    pub const STALE: Self = Self(1 << 4);
    /// Runs in constant or logarithmic time.
    pub const FAST: Self = Self(1 << 5);
    /// Allowed before authentication and independent of ACL rules.
    pub const NO_AUTH: Self = Self(1 << 6);
    /// Not allowed in a transaction.
    pub const NO_MULTI: Self = Self(1 << 7);
    /// Allowed while a script blocks the server.
    pub const ALLOW_BUSY: Self = Self(1 << 8);
    /// Allowed while data is loading, and on a replica that has lost its primary.
    pub(super) const READY: Self = Self::LOADING.and(Self::STALE);
    pub(super) const UNSCRIPTED: Self = Self::READY.and(Self::NOSCRIPT);

    /// The union of both sets.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Whether the set contains all flags of `other`.
    #[must_use]
    pub const fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    /// Names of the flags, in the order of `COMMAND INFO`.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        NAMES.into_iter().enumerate().filter(move |(bit, _)| self.0 >> bit & 1 == 1).map(|(_, name)| name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_come_in_order() {
        let flags = Flags::ALLOW_BUSY.and(Flags::ADMIN).and(Flags::STALE);
        assert!(flags.names().eq(["admin", "stale", "allow_busy"]));
        assert!(flags.contains(Flags::STALE) && !flags.contains(Flags::STALE.and(Flags::FAST)));
    }
}
