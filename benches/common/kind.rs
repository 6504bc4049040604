//! The daemons that the benches compare.

use crate::support::Program;

/// The variable with the path of an earlier build of vedette.
const BEFORE: &str = "VEDETTE_BENCH_BEFORE";

/// A kind of daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// The newest redis-sentinel.
    Redis,
    /// The newest valkey-sentinel.
    Valkey,
    /// An earlier build of vedette: see `VEDETTE_BENCH_BEFORE`.
    Before,
    /// The vedette of this checkout.
    Vedette,
}

impl Kind {
    /// All daemons in the order of the table's columns.
    pub(crate) const ALL: [Self; 4] = [Self::Redis, Self::Valkey, Self::Before, Self::Vedette];

    /// Whether the daemon takes part in this run.
    pub(crate) fn takes_part(self) -> bool {
        self != Self::Before || std::env::var_os(BEFORE).is_some()
    }

    /// Its name on the command line.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Redis => "redis-sentinel",
            Self::Valkey => "valkey-sentinel",
            Self::Before => "before",
            Self::Vedette => "vedette",
        }
    }

    /// The heading of its column in the table.
    pub(crate) fn title(self) -> String {
        match self {
            Self::Redis | Self::Valkey => format!("{} {}", self.name(), self.version()),
            Self::Before => "vedette before".to_owned(),
            Self::Vedette => "vedette".to_owned(),
        }
    }

    /// The version in the program's output: `Redis server v=8.0.6 sha=...`.
    fn version(self) -> String {
        let output = self.program().command().arg("--version").output().expect("a program that runs");
        let text = String::from_utf8_lossy(&output.stdout);
        let version = text.split_whitespace().find_map(|word| word.strip_prefix("v="));
        version.unwrap_or_default().to_owned()
    }

    /// The program to start.
    pub(crate) fn program(self) -> Program {
        match self {
            Self::Redis => Program::newest_redis(),
            Self::Valkey => Program::newest_valkey(),
            Self::Before => Program::subject_at(std::env::var_os(BEFORE).unwrap_or_default()),
            Self::Vedette => Program::subject(),
        }
    }
}
