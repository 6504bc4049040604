//! Compares what the program offers with a recorded list, and adds to the list at a release.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::{path, read};

/// The lines of a list.
pub(super) type Items = BTreeSet<String>;

/// A name or value that the program doesn't know.
pub(super) const UNKNOWN: &str = "no-such-word";
/// Separates an input from the names of its required parts.
const REQUIRES: &str = " requires:";

/// The item for the required parts of an input. A later version can require fewer parts, but no other part.
pub(super) fn requires<'a>(input: &str, parts: impl IntoIterator<Item = &'a str>) -> String {
    let parts: BTreeSet<&str> = parts.into_iter().collect();
    parts.into_iter().fold(format!("{input}{REQUIRES}"), |item, part| format!("{item} {part}"))
}

fn file(list: &str) -> String {
    format!("tests/released/offered/{list}.txt")
}

fn recorded(list: &str) -> Items {
    read(&file(list)).lines().map(str::to_owned).collect()
}

/// One line for each recorded item that `present` breaks.
fn broken(recorded: &Items, present: &Items) -> Vec<String> {
    let problem = |item: &String| {
        let changed = item.split_once(REQUIRES).and_then(|(input, before)| {
            let start = format!("{input}{REQUIRES}");
            Some((input, before, present.iter().find_map(|other| other.strip_prefix(&start))?))
        });
        let Some((input, before, now)) = changed else { return Some(format!("missing: {item}")) };
        let is_new = |part: &&str| !before.split(' ').any(|known| known == *part);
        let added: Vec<&str> = now.split_whitespace().filter(is_new).collect();
        (!added.is_empty()).then(|| format!("newly required in {input}: {}", added.join(" ")))
    };
    recorded.difference(present).filter_map(problem).collect()
}

/// Fails if `present` breaks an item of the list. With `VEDETTE_RECORD=1`, then adds the new items to the list.
#[track_caller]
pub(super) fn check(list: &str, present: &Items) {
    let (file, recorded) = (file(list), recorded(list));
    let broken = broken(&recorded, present).join("\n");
    assert!(broken.is_empty(), "a release offered the items in '{file}'; restore these:\n{broken}");
    if std::env::var_os("VEDETTE_RECORD").is_some_and(|value| value == "1") {
        let text: String = recorded.union(present).flat_map(|item| [item, "\n"]).collect();
        fs::write(path(&file), text).unwrap();
    } else {
        assert!(!recorded.is_empty(), "'{file}' is empty");
    }
}

/// Words to try where the program can't list what it accepts: the words of the list, and the string literals in
/// the source files of `folders`.
pub(super) fn candidates(list: &str, folders: &[&str]) -> Items {
    let mut words: Items = read(&file(list)).split_whitespace().map(str::to_owned).collect();
    folders.iter().for_each(|folder| add_literals(&path(folder), &mut words));
    words.retain(|word| {
        word.starts_with(|letter: char| letter.is_ascii_lowercase())
            && word.chars().all(|letter| matches!(letter, 'a'..='z' | '0'..='9' | '-' | '_' | '.' | '|'))
    });
    words
}

fn add_literals(path: &Path, words: &mut Items) {
    if path.is_dir() {
        fs::read_dir(path).unwrap().for_each(|entry| add_literals(&entry.unwrap().path(), words));
    } else if !path.ends_with("tests.rs") {
        words.extend(fs::read_to_string(path).unwrap().split('"').map(str::to_owned));
    }
}

#[test]
fn removed_items_and_newly_required_parts_are_reported() {
    let items = |lines: &[&str]| lines.iter().map(|&line| line.to_owned()).collect::<Items>();
    let recorded = items(&["--all", "--once", "spec requires:", "user requires: key name"]);
    let extended = items(&["--all", "--new", "--once", "spec requires:", "user requires: name"]);
    assert_eq!(broken(&recorded, &extended), [""; 0]);
    assert_eq!(
        broken(&recorded, &items(&["--all", "--one", "spec requires: size"])),
        ["missing: --once", "newly required in spec: size", "missing: user requires: key name"]
    );
}
