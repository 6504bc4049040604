//! The modules that an image brings with it.
//!
//! The official image of Redis 8 loads JSON, search, time series and bloom filters in its entry point script. A Pod
//! that names its own command bypasses that script.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use crate::files;
use crate::files::grammar::{lines, split_words, trim};

/// Where that image has them.
const FOLDER: &str = "/usr/local/lib/redis/modules";
/// Names another folder. If it is empty, no module is added.
const VARIABLE: &str = "VEDETTE_MODULES";
/// Largest configuration file that is read, in bytes, and the most files.
const LARGEST_FILE: usize = 1 << 20;
const MOST_FILES: usize = 32;

/// The folder with the modules of this image.
pub fn folder() -> PathBuf {
    std::env::var_os(VARIABLE).unwrap_or_else(|| FOLDER.into()).into()
}

/// Returns a `--loadmodule` argument for each module in `folder` that the server wouldn't load otherwise. A server exits
/// if it gets a module twice, so nothing is returned if one of its files can't be read.
pub fn missing(folder: &Path, arguments: &[OsString]) -> Vec<OsString> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut modules: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    modules.retain(|module| module.extension().is_some_and(|extension| extension == "so"));
    modules.sort();
    let Some(named) = (!modules.is_empty()).then(|| named(arguments)).flatten() else { return Vec::new() };
    modules.retain(|module| named.iter().all(|named| named.file_name() != module.file_name()));
    modules.into_iter().flat_map(|module| ["--loadmodule".into(), module.into()]).collect()
}

/// The modules that the server loads by itself. `None` if a part of its configuration can't be read.
fn named(arguments: &[OsString]) -> Option<Vec<PathBuf>> {
    if arguments.iter().any(|word| word == "-") {
        return None;
    }
    let after = |option: &str| -> Vec<PathBuf> {
        arguments.windows(2).filter(|pair| pair[0] == option).map(|pair| PathBuf::from(&pair[1])).collect()
    };
    let (mut modules, mut unread) = (after("--loadmodule"), after("--include"));
    unread.extend(arguments.first().filter(|word| !word.as_bytes().starts_with(b"--")).map(PathBuf::from));
    for _ in 0..MOST_FILES {
        let Some(file) = unread.pop() else { return Some(modules) };
        let text = files::read(&file, LARGEST_FILE).ok()?;
        for line in lines(&text).map(trim).filter(|line| !line.starts_with(b"#")) {
            let words = split_words(line).ok()?;
            let [name, path, ..] = &words[..] else { continue };
            let path = PathBuf::from(OsStr::from_bytes(path));
            if name.eq_ignore_ascii_case(b"loadmodule") {
                modules.push(path);
            } else if name.eq_ignore_ascii_case(b"include") {
                unread.push(path);
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_module_of_the_image_is_loaded_once() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name).into_os_string();
        for name in ["bloom.so", "json.so", "search.so", "notes.txt"] {
            fs::write(path(name), "").unwrap();
        }
        let including = |name: &str| format!("# it's a comment\ninclude {}\n", path(name).display());
        fs::write(path("redis.conf"), including("more.conf")).unwrap();
        fs::write(path("more.conf"), "LoadModule \"/elsewhere/json.so\" X 1\r\n").unwrap();
        let arguments = [path("redis.conf"), "--loadmodule".into(), path("search.so")];
        assert_eq!(missing(dir.path(), &arguments), ["--loadmodule".into(), path("bloom.so")]);
        assert_eq!(missing(dir.path(), &[]).len(), 6);
        assert!(missing(Path::new(""), &[]).is_empty());
        for unknown in ["*.conf", "redis.conf"] {
            fs::write(path("more.conf"), including(unknown)).unwrap();
            assert!(missing(dir.path(), &arguments).is_empty(), "{unknown}");
        }
    }
}
