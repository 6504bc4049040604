//! The rules about databases of Valkey 9.1: `alldbs`, `resetdbs` and `db=0,1`.
//!
//! No command of this daemon uses a database. The rules are only kept for the file.

use std::collections::BTreeSet;

use super::rule::RuleError;

/// The databases that a selector allows.
#[derive(Clone, Debug, Default)]
pub(super) enum Databases {
    #[default]
    All,
    Only(BTreeSet<u32>),
}

impl Databases {
    /// `None` if the rule is about something else. Each rule replaces the one before it.
    pub(super) fn parse(rule: &[u8]) -> Option<Result<Self, RuleError>> {
        if rule.eq_ignore_ascii_case(b"alldbs") {
            return Some(Ok(Self::All));
        }
        if rule.eq_ignore_ascii_case(b"resetdbs") {
            return Some(Ok(Self::Only(BTreeSet::new())));
        }
        let (_, list) = rule.split_at_checked(3).filter(|(start, _)| start.eq_ignore_ascii_case(b"db="))?;
        let number = |word| u32::try_from(str::from_utf8(word).ok()?.parse::<i32>().ok()?).ok();
        let numbers: Option<_> = list.split(|byte| *byte == b',').map(number).collect();
        Some(numbers.map(Self::Only).ok_or(RuleError::Syntax))
    }

    /// The rule for a `user` line. `alldbs` is left out: it is the default, and Redis refuses a file with it.
    pub(super) fn rule(&self) -> Option<String> {
        match self {
            Self::All => None,
            Self::Only(numbers) if numbers.is_empty() => Some("resetdbs".to_owned()),
            Self::Only(_) => Some(self.field()),
        }
    }

    /// The value in the reply to ACL GETUSER.
    pub(super) fn field(&self) -> String {
        match self {
            Self::All => "alldbs".to_owned(),
            Self::Only(numbers) if numbers.is_empty() => String::new(),
            Self::Only(numbers) => {
                format!("db={}", numbers.iter().map(u32::to_string).collect::<Vec<_>>().join(","))
            }
        }
    }
}
