//! Directives of the configuration file. The loader has no list of them, so the test tries words.

use std::io;
use std::path::{Path, PathBuf};

use vedette::config::system::System;
use vedette::config::value::Kind;
use vedette::config::{Config, Directives, Sources, load, table};

use super::list::{Items, UNKNOWN, candidates, check};

/// Values that the sources don't contain as literals.
const SAMPLES: [&str; 7] = [
    "1",
    "127.0.0.1:9355",
    "app=redis",
    "sqlite:history",
    "file:url",
    "postgres://user@host/database",
    "mysql://user@host/database",
];

/// A system with one file, `/sentinel.conf`. The loader changes nothing outside of it.
struct OneFile<'a>(&'a str);

impl System for OneFile<'_> {
    fn executable(&self, _: &str) -> bool {
        true
    }
    fn writable(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }
    fn appendable(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        if path == Path::new("/sentinel.conf") { Ok(self.0.into()) } else { Ok(Vec::new()) }
    }
    fn read_stdin(&self) -> io::Result<Vec<u8>> {
        Ok(Vec::new())
    }
    fn list(&self, _: &Path) -> io::Result<Vec<PathBuf>> {
        Ok(Vec::new())
    }
    fn change_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }
    fn current_dir(&self) -> io::Result<PathBuf> {
        Ok(PathBuf::from("/"))
    }
    fn variable(&self, _: &str) -> Option<String> {
        None
    }
}

/// Loads a configuration file with this text.
pub(super) fn load_text(text: &str) -> Result<Config, String> {
    let sources = Sources { file: Some(PathBuf::from("/sentinel.conf")), ..Sources::default() };
    load(&sources, &OneFile(text)).map(|loaded| loaded.config).map_err(|refusal| refusal.to_string())
}

/// The words that are directives after `prefix`. A word is one if the loader treats it differently from an unknown
/// word, with any number of values.
fn names<'a>(prefix: &str, words: &'a Items) -> Vec<&'a str> {
    let values = ["1", "1 1", "1 1 1", "1 1 1 1"];
    let error = |word: &str, values: &str| load_text(&format!("{prefix}{word} {values}")).err();
    let unknown = values.map(|values| error(UNKNOWN, values).expect("an error for an unknown directive"));
    let is_known = |word: &&str| {
        let mut tries = values.iter().zip(&unknown);
        tries.any(|(values, unknown)| error(word, values) != Some(unknown.replace(UNKNOWN, word)))
    };
    // The loader ignores each name with a dot, because it belongs to a module.
    words.iter().map(String::as_str).filter(|word| !word.contains('.')).filter(is_known).collect()
}

/// The forms that `vedette NAME` accepts. `TEXT` stands for any word.
fn vedette_forms(name: &str, words: &Items) -> Vec<String> {
    let mut forms = Vec::new();
    for form in ["?", "TEXT ?", "? TEXT", "TEXT ? 1", "TEXT TEXT ?"] {
        let accepts = |word: &&str| {
            let values = form.split(' ').enumerate().map(|(place, value)| match value {
                "?" => (*word).to_owned(),
                "TEXT" => format!("text{place}"),
                _ => value.to_owned(),
            });
            Directives::default().set(name, &values.collect::<Vec<_>>()).is_ok()
        };
        let accepted: Vec<&str> = if accepts(&UNKNOWN) {
            vec!["TEXT"]
        } else {
            words.iter().map(String::as_str).chain(SAMPLES).filter(accepts).collect()
        };
        forms.extend(accepted.into_iter().map(|word| format!("vedette {name} {}", form.replace('?', word))));
    }
    forms
}

#[test]
fn directives_of_redis_conf_still_exist() {
    let mut items = Items::new();
    for name in names("", &candidates("directives-general", &["src/vedette/config", "src/io/files/value.rs"]))
    {
        items.insert(name.to_owned());
        if let Some(Kind::Choice(choices)) = table::find(name).map(|spec| spec.kind) {
            items.extend(choices.iter().map(|choice| format!("{name} {choice}")));
        }
    }
    check("directives-general", &items);
}

#[test]
fn sentinel_and_vedette_directives_still_exist() {
    let words = candidates(
        "directives",
        &["src/vedette/config", "src/io/files/value.rs", "src/core/protocol/identity.rs"],
    );
    let mut items: Items = names("sentinel ", &words).iter().map(|name| format!("sentinel {name}")).collect();
    for name in names("vedette ", &words) {
        items.insert(format!("vedette {name}"));
        items.extend(vedette_forms(name, &words));
    }
    check("directives", &items);
}
