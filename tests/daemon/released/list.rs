//! Finds the words to try for a recorded list.

use std::fs;
use std::path::Path;

use super::{path, read};
pub(super) use crate::support::released::{Items, check, requires};
use crate::support::released::{broken, file};

/// A name or value that the program doesn't know.
pub(super) const UNKNOWN: &str = "no-such-word";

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
