//! How one key is written. The comparison before a copy and the copy itself both decide it here.

use super::reader::{Key, Kind, Reader};
use super::writer::{Abilities, Present, Writer};

/// What the decision depends on.
pub(crate) struct Case<'a> {
    kind: &'a Kind,
    pub(crate) is_large: bool,
    old: Present,
    /// The source refuses DUMP, or the target its payloads.
    lacks_payloads: bool,
}

/// The default is one RESTORE.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) by_commands: bool,
    pub(crate) unlinks_old: bool,
    pub(crate) needs_temporary_key: bool,
}

impl<'a> Case<'a> {
    pub(crate) fn new(key: &'a Key, old: Present, from: &Reader, to: &Writer) -> Self {
        let lacks_payloads = from.refuses_dump || to.refuses_payloads;
        Self { kind: &key.kind, is_large: key.is_large(to.longest_word), old, lacks_payloads }
    }

    const fn needs_commands(&self) -> bool {
        self.kind.has_commands() && self.lacks_payloads
    }

    /// Whether one RESTORE writes the key, whatever else the target accepts.
    pub(crate) fn is_plain(&self) -> bool {
        !self.needs_commands() && !self.is_large && !self.old.may_be_large()
    }

    /// The error is the target's refusal of a command that the key needs.
    pub(crate) fn route<'b>(&self, abilities: &'b Abilities) -> Result<Route, &'b str> {
        match &abilities.refusal {
            Some(text) if self.needs_commands() => Err(text),
            // A user with only the right to RESTORE gets whole keys.
            Some(_) => Ok(Route::default()),
            None => {
                let by_commands = self.needs_commands() || (self.is_large && self.kind.has_commands());
                let unlinks_old = self.old.may_be_large();
                // SET has no PXAT before Redis 6.2.
                let is_one_set = *self.kind == Kind::String && !self.is_large && !abilities.is_before_7;
                let needs_temporary_key = unlinks_old || (by_commands && !is_one_set);
                Ok(Route { by_commands, unlinks_old, needs_temporary_key })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_refused_only_if_neither_a_payload_nor_commands_can_write_it() {
        let (all, few) =
            (Abilities::default(), Abilities { refusal: Some("no".into()), ..Abilities::default() });
        let small = Case { kind: &Kind::Hash, is_large: false, old: Present::No, lacks_payloads: false };
        assert!(small.is_plain() && small.route(&all) == Ok(Route::default()));
        let pieces = Route { by_commands: true, unlinks_old: false, needs_temporary_key: true };
        let large = Case { is_large: true, ..small };
        assert_eq!((large.route(&all), large.route(&few)), (Ok(pieces), Ok(Route::default())));
        let foreign = Case { lacks_payloads: true, ..small };
        assert_eq!(foreign.route(&few), Err("no"));
        let string = Case { kind: &Kind::String, ..foreign };
        assert_eq!(string.route(&all), Ok(Route { by_commands: true, ..Route::default() }));
    }
}
