//! Compares what the program offers with a recorded list, and adds to the list at a release.

use std::collections::BTreeSet;
use std::fs;

use crate::project;

/// The lines of a list.
pub type Items = BTreeSet<String>;

/// Separates an input from the names of its required parts.
const REQUIRES: &str = " requires:";

/// The item for the required parts of an input. A later version can require fewer parts, but no other part.
pub fn requires<'a>(input: &str, parts: impl IntoIterator<Item = &'a str>) -> String {
    let parts: BTreeSet<&str> = parts.into_iter().collect();
    parts.into_iter().fold(format!("{input}{REQUIRES}"), |item, part| format!("{item} {part}"))
}

pub fn file(list: &str) -> String {
    format!("tests/released/offered/{list}.txt")
}

fn recorded(list: &str) -> Items {
    fs::read_to_string(project().join(file(list))).unwrap().lines().map(str::to_owned).collect()
}

/// One line for each recorded item that `present` breaks.
pub fn broken(recorded: &Items, present: &Items) -> Vec<String> {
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
pub fn check(list: &str, present: &Items) {
    let (file, recorded) = (file(list), recorded(list));
    let broken = broken(&recorded, present).join("\n");
    assert!(broken.is_empty(), "a release offered the items in '{file}'; restore these:\n{broken}");
    if std::env::var_os("VEDETTE_RECORD").is_some_and(|value| value == "1") {
        let text: String = recorded.union(present).flat_map(|item| [item, "\n"]).collect();
        fs::write(project().join(&file), text).unwrap();
    } else {
        assert!(!recorded.is_empty(), "'{file}' is empty");
    }
}

/// The metrics in a text of Prometheus's format: `NAME is TYPE` and `NAME label LABEL`.
pub fn metric_items(text: &str) -> Items {
    let (mut items, mut family) = (Items::new(), "");
    for line in text.lines() {
        if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
            family = name;
            items.insert(format!("{name} is {kind}"));
        } else if let Some((_, labels)) = line.split_once('{').filter(|_| !line.starts_with('#')) {
            let labels = labels.replace("\\\\", "").replace("\\\"", "");
            let names = labels.split('"').step_by(2).filter_map(|part| part.strip_suffix('='));
            items.extend(names.map(|name| format!("{family} label {}", name.trim_start_matches(','))));
        }
    }
    items
}
