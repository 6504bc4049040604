//! Checks every import in `src/` against the layers of folders and of engine parts in `docs/internals/architecture.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// A folder may import only folders in the rows above its own.
const FOLDERS: &[&[&str]] = &[
    &["protocol"],
    &["types"],
    &["engine", "redis_cluster"],
    &["files", "random"],
    &["dns"],
    &["kubernetes"],
    &["telemetry"],
    &["metrics"],
    &["acl"],
    &["sql"],
    &["config"],
    &["link", "web"],
    &["process", "notify", "history"],
    &["server"],
    &["daemon"],
    &["http", "agent"],
    &["backup", "forward"],
    &["operator"],
    &["manager"],
    &["app", "console", "demo", "init", "sim", "fuzz"],
    &["cli"],
];
/// The layers inside the engine. A part may import only parts in the rows above its own.
const ENGINE: &[&[&str]] = &[
    &["policy"],
    &["switchover"],
    &["state"],
    &["fence"],
    &["strict"],
    &["monitor"],
    &["scripts", "snapshot"],
    &["coordination"],
    &["manual"],
    &["explain", "holds"],
    &["votes", "leases", "commands", "connections"],
    &["mod"],
    &["fuzz"],
];
/// The layers inside the operator's plan.
const PLAN: &[&[&str]] = &[&["observed"], &["rules"], &["status"], &["mod"]];
/// The folders that have layers.
const LAYERED: &[(&str, &[&[&str]])] = &[("engine", ENGINE), ("operator/plan", PLAN)];
/// Only these folders may import the engine. All others use `types`.
const DRIVERS: &[&str] = &["daemon", "app", "sim", "fuzz"];
/// These folders must have no import cycles between their files.
const ACYCLIC: &[&str] = &["protocol", "types", "engine", "operator/plan"];

/// The names of a module's path: `["engine", "state", "group"]` is `src/engine/engine/state/group.rs`.
type Module = Vec<String>;
type Imports = BTreeMap<Module, BTreeSet<Module>>;

/// The names and punctuation marks of a source, without comments, strings and unit tests.
fn tokens(text: &str) -> Vec<&str> {
    let mut rest = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let mut found = Vec::new();
    while let Some(first) = rest.chars().next() {
        let name = |c: char| c.is_alphanumeric() || c == '_';
        let end = if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else if first == '"' {
            let mut escaped = false;
            let closes = |c: char| {
                let closes = c == '"' && !escaped;
                escaped = c == '\\' && !escaped;
                closes
            };
            rest[1..].find(closes).map_or(rest.len(), |at| at + 2)
        } else if rest.starts_with("'\"'") {
            3
        } else if name(first) {
            rest.find(|c| !name(c)).unwrap_or(rest.len())
        } else if rest.starts_with("::") {
            2
        } else {
            first.len_utf8()
        };
        if first != '"' && !first.is_whitespace() && !rest.starts_with("//") {
            found.push(&rest[..end]);
        }
        rest = &rest[end..];
    }
    found
}

/// Adds the paths that start at `at` to `found`, and expands groups in braces.
/// Returns the position after them.
fn paths<'t>(tokens: &[&'t str], mut at: usize, prefix: &[&'t str], found: &mut Vec<Vec<&'t str>>) -> usize {
    let mut path = prefix.to_vec();
    loop {
        if tokens[at] == "{" {
            at += 1;
            while tokens[at] != "}" {
                at = paths(tokens, at, &path, found);
                at += usize::from(tokens[at] == ",");
            }
            return at + 1;
        }
        path.push(tokens[at]);
        at += 1;
        if tokens.get(at) != Some(&"::") {
            found.push(path);
            return if tokens.get(at) == Some(&"as") { at + 2 } else { at };
        }
        at += 1;
    }
}

/// The file that `path` refers to in the file `from`. None if it is outside the crate.
fn target(path: &[&str], from: &Module, files: &BTreeMap<Module, String>) -> Option<Module> {
    let folder = |module: &Module| files.keys().any(|file| file.starts_with(module));
    let mut target = if path[0] == "crate" { Module::new() } else { from.clone() };
    let names = path.iter().skip_while(|name| matches!(**name, "crate" | "self" | "super"));
    path.iter().filter(|name| **name == "super").for_each(|_| drop(target.pop()));
    for name in names {
        target.push((*name).to_owned());
        if !folder(&target) {
            target.pop();
            break;
        }
    }
    (!target.is_empty() && target != *from).then_some(target)
}

fn imports(files: &BTreeMap<Module, String>) -> Imports {
    let of = |from: &Module, text: &String| {
        let tokens = tokens(text);
        let mut found = Vec::new();
        for at in 0..tokens.len() {
            let child: Module = from.iter().cloned().chain([tokens[at].to_owned()]).collect();
            // `pub(in crate::operator)` imports nothing.
            if tokens[..at].ends_with(&["pub", "(", "in"]) {
                continue;
            }
            let inside = matches!(tokens[at], "crate" | "self" | "super") || files.contains_key(&child);
            let begins = at == 0 || tokens[at - 1] != "::";
            if inside && begins && tokens.get(at + 1) == Some(&"::") {
                paths(&tokens, at, &[], &mut found);
            }
        }
        found.iter().filter_map(|path| target(path, from, files)).collect()
    };
    files.iter().map(|(from, text)| (from.clone(), of(from, text))).collect()
}

/// Whether `to` is in a row above `from`.
fn is_above(rows: &[&[&str]], to: &str, from: &str) -> bool {
    let row = |name| rows.iter().position(|row| row.contains(&name));
    row(to).unwrap_or_else(|| panic!("{to} is missing in the lists"))
        < row(from).unwrap_or_else(|| panic!("{from} is missing in the lists"))
}

/// The part of `folder` that contains a module. None if the module is outside it.
fn part<'m>(folder: &str, module: &'m Module) -> Option<&'m str> {
    let mut names = module.iter().map(String::as_str);
    folder.split('/').all(|name| names.next() == Some(name)).then(|| names.next().unwrap_or("mod"))
}

/// Every import that violates the order of the layers, and every import cycle.
fn violations(imports: &Imports) -> Vec<String> {
    let mut found = Vec::new();
    for (from, to) in imports.iter().flat_map(|(from, all)| all.iter().map(move |to| (from, to))) {
        let (folder, other) = (from[0].as_str(), to[0].as_str());
        let allowed = if folder != other {
            is_above(FOLDERS, other, folder) && (other != "engine" || DRIVERS.contains(&folder))
        } else {
            LAYERED.iter().all(|(folder, rows)| {
                let parts = part(folder, from).zip(part(folder, to));
                parts.is_none_or(|(from, to)| from == to || is_above(rows, to, from))
            })
        };
        if !allowed {
            found.push(format!("{} imports {}", from.join("/"), to.join("/")));
        }
    }
    for file in imports.keys().filter(|file| ACYCLIC.iter().any(|folder| part(folder, file).is_some())) {
        let (mut reached, mut next) = (BTreeSet::new(), vec![file]);
        while let Some(other) = next.pop() {
            next.extend(imports.get(other).into_iter().flatten().filter(|to| reached.insert(*to)));
        }
        if reached.contains(file) {
            found.push(format!("{} imports itself through other files", file.join("/")));
        }
    }
    found
}

/// All sources by their modules, without tests and the roots of the crate.
fn sources(root: &Path, folder: &Path, found: &mut BTreeMap<Module, String>) {
    for entry in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        let path: PathBuf = entry.strip_prefix(root).unwrap().with_extension("");
        let mut module: Module = path.iter().map(|name| name.to_str().unwrap().to_owned()).collect();
        let name = module.last().unwrap().clone();
        if name.starts_with("tests") || ["lib", "main"].contains(&name.as_str()) {
            continue;
        }
        if entry.is_dir() {
            sources(root, &entry, found);
        } else if entry.extension().is_some_and(|extension| extension == "rs") {
            module.truncate(module.len() - usize::from(name == "mod"));
            // Two crates have a module `sim`.
            found.entry(module).or_default().push_str(&fs::read_to_string(&entry).unwrap());
        }
    }
}

#[test]
fn sources_import_only_what_the_order_allows() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut files = BTreeMap::new();
    for folder in fs::read_dir(&root).unwrap().map(|entry| entry.unwrap().path()) {
        // These crates have no layers, and the compiler checks which crates they use.
        if !folder.ends_with("backup") && !folder.ends_with("forward") {
            sources(&folder, &folder, &mut files);
        }
    }
    files.extend(["backup", "forward"].map(|name| (vec![name.to_owned()], String::new())));
    let imports = imports(&files);
    assert!(imports.values().map(BTreeSet::len).sum::<usize>() > 1000, "too few imports were found");
    let found = violations(&imports);
    assert!(found.is_empty(), "see docs/internals/architecture.md:\n{}", found.join("\n"));
}

#[test]
fn a_forbidden_import_is_found() {
    let found = |sources: &[(&str, &str)]| {
        let module = |path: &str| path.split('/').map(str::to_owned).collect();
        let files = sources.iter().map(|(path, text)| (module(path), (*text).to_owned())).collect();
        violations(&imports(&files))
    };
    let types = ("types/time", "");
    let votes = ("engine/votes/vote", "use crate::types::time;");
    assert!(found(&[types, votes]).is_empty());
    let upwards = ("types/time", "// crate::engine::votes\nconst A: u8 = crate::engine::votes::vote::A;");
    assert_eq!(found(&[upwards, ("engine/votes/vote", "")]), ["types/time imports engine/votes/vote"]);
    let beside = ("engine/leases/group", "use super::super::votes::{vote::{self, A}, B};");
    assert_eq!(found(&[beside, ("engine/votes/vote", "")])[0], "engine/leases/group imports engine/votes");
    let server = ("server/conn", "use crate::engine::select;");
    assert_eq!(found(&[server, ("engine/select", "")]), ["server/conn imports engine/select"]);
    let circle = [("engine/state/a", "use super::b::B;"), ("engine/state/b", "fn f() { super::a::f() }")];
    assert_eq!(found(&circle).len(), 2);
    let rule = ("operator/plan/rules/a", "use crate::operator::plan::status::b;");
    assert_eq!(
        found(&[rule, ("operator/plan/status/b", "")]),
        ["operator/plan/rules/a imports operator/plan/status/b"]
    );
    let rules = [("operator/plan/rules/a", "use super::b;"), ("operator/plan/rules/b", "use super::a;")];
    assert_eq!(found(&rules).len(), 2);
}
