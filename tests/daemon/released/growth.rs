//! A new field or variant breaks the callers of a released type. So each new public type is `#[non_exhaustive]`, or
//! hidden from the promise.

use std::fs;
use std::path::Path;

use super::{path, read};

/// The public types without either attribute that the releases had, as `CRATE NAME`. No line is ever added.
const RELEASED: &str = "tests/released/closed-types.txt";
/// The crate `vedette` exports no item of the other crates.
const EXPORTED: [&str; 5] = ["core", "engine", "io", "operator", "vedette"];
const HIDDEN: &str = "#[doc(hidden)]";

/// Each line that begins with one of these keywords, as the item's name and the attributes above it.
fn items<'a>(text: &'a str, keywords: &[&str]) -> Vec<(&'a str, Vec<&'a str>)> {
    let mut found = Vec::new();
    let mut attributes = Vec::new();
    for line in text.lines().map(str::trim) {
        if let Some(rest) = keywords.iter().find_map(|keyword| line.strip_prefix(keyword)) {
            let name = rest
                .split(|letter: char| !letter.is_alphanumeric() && !"_$".contains(letter))
                .next()
                .unwrap();
            found.push((name, attributes.clone()));
        }
        if line.starts_with("#[") {
            attributes.push(line);
        } else if line.ends_with([';', '{', '}']) && !line.starts_with("//") {
            attributes.clear();
        }
    }
    found
}

fn closed_types(text: &str) -> Vec<&str> {
    let types = items(text, &["pub struct ", "pub enum ", "pub union "]).into_iter();
    let closed = types.filter(|(_, above)| !above.contains(&HIDDEN) && !above.contains(&"#[non_exhaustive]"));
    closed.map(|(name, _)| name).collect()
}

/// Adds the closed types of a module with their files. Its submodules are in `folder`. A private module counts, because
/// its parent can export its types.
fn collect(file: &Path, folder: &Path, found: &mut Vec<(String, String)>) {
    let text = fs::read_to_string(file).unwrap();
    found.extend(closed_types(&text).into_iter().map(|name| (name.to_owned(), file.display().to_string())));
    for (name, above) in items(&text, &["mod ", "pub mod ", "pub(crate) mod ", "pub(super) mod "]) {
        let inner = folder.join(name);
        let file = [inner.with_extension("rs"), inner.join("mod.rs")].into_iter().find(|file| file.exists());
        if let Some(file) = file.filter(|_| !above.contains(&HIDDEN)) {
            collect(&file, &inner, found);
        }
    }
}

#[test]
fn each_new_public_type_can_grow() {
    let list = read(RELEASED);
    let mut released: Vec<&str> = list.lines().collect();
    let mut new = Vec::new();
    for name in EXPORTED {
        let folder = path("src").join(name);
        let mut found = Vec::new();
        collect(&folder.join("lib.rs"), &folder, &mut found);
        for (kind, file) in found {
            // Each line excuses one type: several modules can have a type of one name.
            match released.iter().position(|line| *line == format!("{name} {kind}")) {
                Some(index) => _ = released.swap_remove(index),
                None => new.push(format!("{name} {kind} in {file}")),
            }
        }
    }
    let new = new.join("\n");
    assert!(new.is_empty(), "make these types private, #[non_exhaustive] or {HIDDEN}:\n{new}");
    assert!(released.is_empty(), "remove these lines from {RELEASED}: {released:?}");
}

#[test]
fn only_its_own_attributes_open_a_type() {
    let text = "
        #[non_exhaustive]
        /// A text;
        #[derive(
            Debug,
        )]
        pub struct Open {
            #[doc(hidden)]
            pub field: u8,
        }
        pub enum Closed<T> {}
        #[doc(hidden)]
        pub struct Hidden;
        pub(crate) struct Private;
        pub struct Tuple(pub u8);
    ";
    assert_eq!(closed_types(text), ["Closed", "Tuple"]);
}
