//! Replies that show the table of commands: COMMAND, and HELP of the container commands.

use bytes::Bytes;

use crate::protocol::commands::{self, Argument, Category, CommandSpec, Listing, Table};
use crate::protocol::glob;
use crate::protocol::resp::Reply;

const SYNTAX: &str = "ERR syntax error";

/// Answers COMMAND, or its subcommand `name`. The number of arguments must have been checked.
pub(super) fn command(table: &Table, name: &str, args: &[Bytes]) -> Reply {
    let rest = args.get(2..).unwrap_or_default();
    match name {
        "count" => Reply::Int(i64::try_from(table.listed().count()).unwrap_or(i64::MAX)),
        "info" if !rest.is_empty() => Reply::Array(rest.iter().map(|name| named(table, name)).collect()),
        "docs" => docs(table, rest),
        "list" => list(table, rest),
        "getkeys" | "getkeysandflags" => keys(table, rest),
        _ => Reply::Array(table.listed().map(|spec| info(table, spec)).collect()),
    }
}

// === the table ===

fn named(table: &Table, name: &[u8]) -> Reply {
    listed(table, name).map_or(Reply::Nil, |spec| info(table, spec))
}

/// Finds a command by its full name, if the reported product has it or it is vedette's own.
fn listed(table: &Table, name: &[u8]) -> Option<&'static CommandSpec> {
    let described = |spec: &&CommandSpec| spec.listing.by(table.identity()) || spec.listing == Listing::Own;
    table.lookup_full(name).filter(described)
}

/// The entry of one command in COMMAND INFO. No command of this daemon has keys.
fn info(table: &Table, spec: &'static CommandSpec) -> Reply {
    let subcommands: Vec<Reply> =
        spec.listed_subcommands(table.identity()).map(|sub| info(table, sub)).collect();
    Reply::Array(vec![
        Reply::bulk(spec.full_name),
        Reply::Int(i64::from(spec.arity)),
        Reply::Set(spec.flags.names().map(|name| Reply::Simple(name.into())).collect()),
        Reply::Int(0),
        Reply::Int(0),
        Reply::Int(0),
        Reply::Set(
            spec.categories
                .iter()
                .map(|category| Reply::Simple(format!("@{}", category.name()).into()))
                .collect(),
        ),
        Reply::Set(spec.tips.iter().map(|tip| Reply::bulk(*tip)).collect()),
        Reply::Set(Vec::new()),
        // As in Redis: in RESP3 an empty list is a set, and others are arrays.
        if subcommands.is_empty() { Reply::Set(Vec::new()) } else { Reply::Array(subcommands) },
    ])
}

fn list(table: &Table, filter: &[Bytes]) -> Reply {
    let is = |word: &Bytes, name: &str| word.eq_ignore_ascii_case(name.as_bytes());
    match filter {
        [] => names(table, |_| true),
        [by, kind, value] if is(by, "filterby") => {
            if is(kind, "module") {
                names(table, |_| false)
            } else if is(kind, "aclcat") {
                let category = Category::parse(value);
                names(table, |spec| category.is_some_and(|category| spec.categories.contains(category)))
            } else if is(kind, "pattern") {
                names(table, |spec| glob::matches(value, spec.full_name.as_bytes(), true))
            } else {
                Reply::err(SYNTAX)
            }
        }
        _ => Reply::err(SYNTAX),
    }
}

fn names(table: &Table, wanted: impl Fn(&CommandSpec) -> bool) -> Reply {
    Reply::Array(
        table.listed_flat().filter(|spec| wanted(spec)).map(|spec| Reply::bulk(spec.full_name)).collect(),
    )
}

fn keys(table: &Table, request: &[Bytes]) -> Reply {
    match table.resolve(request) {
        Ok(spec) if spec.listing != Listing::Unlisted => Reply::err("ERR The command has no key arguments"),
        Ok(_) | Err(_) => Reply::err("ERR Invalid command specified"),
    }
}

// === documentation ===

/// Unknown names are left out.
fn docs(table: &Table, names: &[Bytes]) -> Reply {
    Reply::Map(if names.is_empty() {
        table.listed().map(|spec| document(table, spec)).collect()
    } else {
        names.iter().filter_map(|name| listed(table, name)).map(|spec| document(table, spec)).collect()
    })
}

fn document(table: &Table, spec: &'static CommandSpec) -> (Reply, Reply) {
    let text = |key: &'static str, value: &'static str| (Reply::bulk(key), Reply::bulk(value));
    let mut fields =
        vec![text("summary", spec.summary), text("since", spec.since), text("group", spec.group)];
    if !spec.complexity.is_empty() {
        fields.push(text("complexity", spec.complexity));
    }
    if let Some((since, by)) = spec.replaced {
        fields.push((Reply::bulk("doc_flags"), Reply::Set(vec![Reply::Simple("deprecated".into())])));
        fields.push(text("deprecated_since", since));
        fields.push(text("replaced_by", by));
    }
    if !spec.history.is_empty() {
        let history = spec
            .history
            .iter()
            .map(|(version, change)| Reply::Array(vec![Reply::bulk(*version), Reply::bulk(*change)]));
        fields.push((Reply::bulk("history"), Reply::Set(history.collect())));
    }
    if !spec.arguments.is_empty() {
        let arguments = spec.arguments.iter().map(Argument::reply).collect();
        fields.push((Reply::bulk("arguments"), Reply::Array(arguments)));
    }
    let subcommands: Vec<_> =
        spec.listed_subcommands(table.identity()).map(|sub| document(table, sub)).collect();
    if !subcommands.is_empty() {
        fields.push((Reply::bulk("subcommands"), Reply::Map(subcommands)));
    }
    (Reply::bulk(spec.full_name), Reply::Map(fields))
}

/// Answers HELP of a container command.
pub(super) fn help(container: &str) -> Reply {
    let mut rows: Vec<&CommandSpec> = Vec::new();
    for spec in commands::all().filter(|spec| spec.names().0 == container) {
        let at = rows.iter().position(|row| row.name == spec.help_before).unwrap_or(rows.len());
        rows.insert(at, spec);
    }
    let header =
        format!("{} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", container.to_uppercase());
    let lines = rows.iter().flat_map(|row| row.help).map(|line| Reply::Simple((*line).into()));
    Reply::Array(std::iter::once(Reply::Simple(header.into())).chain(lines).collect())
}

#[cfg(test)]
mod tests;
