//! The commands of Sentinel mode: their table, and the lookup of a request's command.
//!
//! The table in `rows.rs` contains all commands with their documentation. A [`Table`] adds the settings of one
//! daemon: `rename-command`, and the identity, which determines the commands that COMMAND LIST shows. Other
//! commands work, too. In ACL rules they share the permission of a listed command, so that `ACL LIST` never
//! shows a command that the emulated product doesn't know.

mod acl;
mod argument;
mod category;
mod client;
mod command;
mod flags;
mod rows;
mod sentinel;
mod spec;

use bytes::Bytes;

pub use self::argument::Argument;
pub use self::category::{Categories, Category};
pub use self::flags::Flags;
pub use self::spec::{Channels, CommandSpec, Listing};
use super::identity::Identity;

/// All ids are below this, because a set of commands has 128 bits.
pub const MAX_COMMANDS: usize = 128;

/// A top-level command by its original name, in any case. Doesn't find QUIT, which no identity lists.
#[must_use]
pub fn lookup(name: &[u8]) -> Option<&'static CommandSpec> {
    let mut listed = rows::TOP.iter().filter(|spec| spec.listing != Listing::Unlisted);
    listed.find(|spec| spec.name.as_bytes().eq_ignore_ascii_case(name))
}

/// The command or subcommand of a request, by its original name. Does not check the number of arguments.
#[must_use]
pub fn requested(args: &[Bytes]) -> Option<&'static CommandSpec> {
    lookup(args.first()?)?.requested(args)
}

/// A command by its full name (`ping`, `sentinel|master`), in any case.
#[must_use]
pub fn lookup_full(name: &[u8]) -> Option<&'static CommandSpec> {
    by_full_name(name, lookup)
}

fn by_full_name(
    name: &[u8],
    lookup: impl Fn(&[u8]) -> Option<&'static CommandSpec>,
) -> Option<&'static CommandSpec> {
    match name.iter().position(|byte| *byte == b'|') {
        None => lookup(name),
        Some(bar) => lookup(&name[..bar])?.subcommand(&name[bar + 1..]),
    }
}

/// The command whose permission in ACL rules also covers `spec`: `spec` itself if the identity lists it.
#[must_use]
pub fn acl_command(spec: &'static CommandSpec, identity: Identity) -> &'static CommandSpec {
    if spec.listing.by(identity) { spec } else { lookup_full(spec.covered_by.as_bytes()).unwrap_or(spec) }
}

/// All commands. Subcommands follow their container.
pub fn all() -> impl Iterator<Item = &'static CommandSpec> {
    rows::TOP.iter().flat_map(|spec| std::iter::once(spec).chain(spec.subcommands))
}

/// Why no command was found for a request.
#[derive(Clone, Copy, Debug)]
pub enum LookupError {
    /// No command has that name.
    UnknownCommand,
    /// The container command has no such subcommand.
    UnknownSubcommand,
    /// The command exists, but takes a different number of arguments.
    Arity(&'static CommandSpec),
}

/// The commands of one daemon, with the names under which it accepts them.
#[derive(Clone, Debug)]
pub struct Table {
    identity: Identity,
    names: Vec<(Box<str>, &'static CommandSpec)>,
}

impl Table {
    /// The commands of an identity, without renamed ones.
    #[must_use]
    pub fn new(identity: Identity) -> Self {
        Self { identity, names: rows::TOP.iter().map(|spec| (spec.name.into(), spec)).collect() }
    }

    /// Applies one `rename-command OLD NEW`. An empty `new` disables the command. Replies and ACL rules keep
    /// the old name.
    ///
    /// # Errors
    /// Sentinel's error text, if `old` is no command or `new` is already the name of another one.
    pub fn rename(&mut self, old: &str, new: &str) -> Result<(), &'static str> {
        let Some(at) = self.names.iter().position(|(name, _)| name.eq_ignore_ascii_case(old)) else {
            return Err("No such command in rename-command");
        };
        let (_, spec) = self.names.remove(at);
        if new.is_empty() {
            return Ok(());
        }
        if self.names.iter().any(|(name, _)| name.eq_ignore_ascii_case(new)) {
            return Err("Target command name already exists");
        }
        self.names.push((new.into(), spec));
        Ok(())
    }

    /// The product that the daemon identifies as.
    #[must_use]
    pub const fn identity(&self) -> Identity {
        self.identity
    }

    /// A top-level command by its present name, in any case. Does not allocate.
    #[must_use]
    pub fn lookup(&self, name: &[u8]) -> Option<&'static CommandSpec> {
        self.names
            .iter()
            .find(|(known, _)| known.as_bytes().eq_ignore_ascii_case(name))
            .map(|(_, spec)| *spec)
    }

    /// A command by its full name (`ping`, `sentinel|master`), in any case.
    #[must_use]
    pub fn lookup_full(&self, name: &[u8]) -> Option<&'static CommandSpec> {
        by_full_name(name, |name| self.lookup(name))
    }

    /// The command or subcommand of a request. Does not check the number of arguments.
    ///
    /// # Errors
    /// [`LookupError::UnknownCommand`] or [`LookupError::UnknownSubcommand`].
    pub fn resolve(&self, args: &[Bytes]) -> Result<&'static CommandSpec, LookupError> {
        let spec = args.first().and_then(|name| self.lookup(name)).ok_or(LookupError::UnknownCommand)?;
        spec.requested(args).ok_or(LookupError::UnknownSubcommand)
    }

    /// The command or subcommand of a request, with the number of arguments checked.
    ///
    /// # Errors
    /// See [`LookupError`].
    pub fn find(&self, args: &[Bytes]) -> Result<&'static CommandSpec, LookupError> {
        let spec = self.resolve(args)?;
        if spec.accepts(args.len()) { Ok(spec) } else { Err(LookupError::Arity(spec)) }
    }

    /// The top-level commands that are enabled and listed by the identity.
    pub fn listed(&self) -> impl Iterator<Item = &'static CommandSpec> {
        rows::TOP.iter().filter(|spec| spec.listing.by(self.identity) && self.serves(spec))
    }

    /// As [`Table::listed`], with listed subcommands after their container.
    pub fn listed_flat(&self) -> impl Iterator<Item = &'static CommandSpec> {
        self.listed().flat_map(|spec| std::iter::once(spec).chain(spec.listed_subcommands(self.identity)))
    }

    fn serves(&self, spec: &CommandSpec) -> bool {
        self.names.iter().any(|(_, served)| served.id == spec.id)
    }
}

#[cfg(test)]
mod tests;
