//! The product that the daemon identifies as: `vedette identity`.

/// The product whose version and name INFO, HELLO and `--version` show, and whose commands COMMAND LIST
/// shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Identity {
    /// Redis 7.0.
    Redis70,
    /// Redis 8.0.
    #[default]
    Redis80,
    /// Valkey 8.0.
    Valkey80,
    /// Valkey 9.1.
    Valkey91,
    /// Redis 8.8.
    Redis88,
}

impl Identity {
    const ALL: [Self; 5] = [Self::Redis70, Self::Redis80, Self::Redis88, Self::Valkey80, Self::Valkey91];

    /// The allowed values of the directive, for error messages.
    pub const NAMES: &'static str = "redis-7.0, redis-8.0, redis-8.8, valkey-8.0 or valkey-9.1";

    /// The value in the configuration.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Redis70 => "redis-7.0",
            Self::Redis80 => "redis-8.0",
            Self::Redis88 => "redis-8.8",
            Self::Valkey80 => "valkey-8.0",
            Self::Valkey91 => "valkey-9.1",
        }
    }

    /// The identity for a value in the configuration, in any case.
    #[must_use]
    pub fn parse(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|identity| identity.name().eq_ignore_ascii_case(word))
    }

    /// The version that is shown, for example `7.0.15`.
    #[must_use]
    pub const fn version(self) -> &'static str {
        match self {
            Self::Redis70 => "7.0.15",
            Self::Redis80 => "8.0.0",
            Self::Redis88 => "8.8.0",
            Self::Valkey80 => "8.0.0",
            Self::Valkey91 => "9.1.2",
        }
    }

    /// `Redis` or `Valkey`, as in log lines and `--version`.
    #[must_use]
    pub const fn product(self) -> &'static str {
        match self {
            Self::Redis70 | Self::Redis80 | Self::Redis88 => "Redis",
            Self::Valkey80 | Self::Valkey91 => "Valkey",
        }
    }

    /// `redis` or `valkey`, as in HELLO's `server` field.
    #[must_use]
    pub const fn server_name(self) -> &'static str {
        match self {
            Self::Redis70 | Self::Redis80 | Self::Redis88 => "redis",
            Self::Valkey80 | Self::Valkey91 => "valkey",
        }
    }

    /// Whether it is a version of Valkey.
    #[must_use]
    pub const fn is_valkey(self) -> bool {
        match self {
            Self::Valkey80 | Self::Valkey91 => true,
            Self::Redis70 | Self::Redis80 | Self::Redis88 => false,
        }
    }
}
