//! Finds the data files that a path means: an RDB file, an append-only file, or the parts in a manifest.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use crate::files::{self, text};
use crate::protocol::resp::inline::split;

const LARGEST_MANIFEST: usize = 1 << 20;

/// The files that a path means.
pub(super) struct Found {
    /// In the order in which a server loads them.
    pub(super) parts: Vec<PathBuf>,
    /// The names of the files with data that are next to the manifest, and that it doesn't list.
    pub(super) unlisted: Vec<String>,
}

/// The names in a manifest.
#[derive(Debug)]
pub(super) struct Listed {
    /// The base comes first.
    pub(super) parts: Vec<PathBuf>,
    /// Files of the type `h`. Their writes are in the base.
    history: Vec<PathBuf>,
}

pub(super) fn find(path: &Path) -> Result<Found, String> {
    if path.metadata().map_err(|error| error.to_string())?.is_dir() {
        return find(&only_one(path)?);
    }
    if is_manifest(path) {
        let listed = read_manifest(path)?;
        return Ok(Found { parts: listed.paths(path), unlisted: listed.others(path) });
    }
    // One part alone would load without an error, and lack the writes of the others.
    let has_more = |manifest: &PathBuf| {
        let parts = read_manifest(manifest).map(|listed| listed.paths(manifest)).unwrap_or_default();
        parts.iter().any(|part| part == path) && parts.iter().any(|part| part != path && has_data(part))
    };
    match path.parent().into_iter().flat_map(manifests).find(has_more) {
        Some(manifest) => {
            Err(format!("it is only a part of an append-only file: name {}", manifest.display()))
        }
        None => Ok(Found { parts: vec![path.to_owned()], unlisted: Vec::new() }),
    }
}

impl Listed {
    fn paths(&self, manifest: &Path) -> Vec<PathBuf> {
        self.parts.iter().map(|name| manifest.with_file_name(name)).collect()
    }

    /// As [`Found::unlisted`].
    fn others(&self, manifest: &Path) -> Vec<String> {
        let all = manifest.parent().into_iter().flat_map(fs::read_dir).flatten().flatten();
        let mut names: Vec<String> = all
            .filter(|one| !is_manifest(&one.path()) && has_data(&one.path()))
            .map(|one| PathBuf::from(one.file_name()))
            .filter(|name| !self.parts.contains(name) && !self.history.contains(name))
            .map(|name| name.to_string_lossy().into_owned())
            .collect();
        names.sort();
        names
    }
}

fn has_data(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.is_file() && file.len() > 0)
}

fn is_manifest(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == "manifest")
}

fn manifests(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let all = fs::read_dir(folder).into_iter().flatten().flatten();
    let is_finished =
        |name: &OsStr| !name.as_bytes().starts_with(b"temp-") && !name.as_bytes().starts_with(b".");
    all.filter(move |one| is_finished(&one.file_name()))
        .map(|one| one.path())
        .filter(|path| is_manifest(path))
}

/// Only the server's configuration could tell which of several is in use.
fn only_one(folder: &Path) -> Result<PathBuf, String> {
    fs::read_dir(folder).map_err(|error| error.to_string())?;
    let mut found: Vec<PathBuf> = manifests(folder).collect();
    if found.is_empty() {
        found.extend(["appendonlydir", "appendonly.aof", "dump.rdb"].map(|name| folder.join(name)));
        found.retain(|path| path.exists());
    }
    match &found[..] {
        [] => Err("it has no dump.rdb and no append-only file: name the file".to_owned()),
        [one] => Ok(one.clone()),
        [one, other, ..] => Err(format!(
            "name either {} or {}. A server with 'appendonly yes' has its newest data in the append-only file",
            one.display(),
            other.display()
        )),
    }
}

fn read_manifest(manifest: &Path) -> Result<Listed, String> {
    let wrong = |why: String| format!("{}: {why}", manifest.display());
    let content = files::read(manifest, LARGEST_MANIFEST).and_then(|bytes| text::decode_string(&bytes));
    listed(&content.map_err(|error| wrong(error.to_string()))?).map_err(wrong)
}

pub(super) fn listed(manifest: &str) -> Result<Listed, String> {
    let mut history = Vec::new();
    let (mut names, mut has_base, mut last) = (Vec::new(), false, None);
    for (line, number) in manifest.lines().map(text::trim).zip(1..) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let words = split(line.as_bytes()).unwrap_or_default();
        let field = |name: &str| {
            let mut values = words.chunks_exact(2).filter(|pair| pair[0] == name).map(|pair| &pair[1][..]);
            values.next().filter(|_| values.next().is_none())
        };
        let name =
            field("file").filter(|name| !name.contains(&b'/')).map(|name| OsStr::from_bytes(name).into());
        let sequence = field("seq").and_then(|text| str::from_utf8(text).ok()?.parse::<u64>().ok());
        match name.filter(|name| !names.contains(name)).zip(field("type")) {
            Some((_, b"b")) if has_base => return Err(format!("line {number} names a second base")),
            Some((_, b"i")) if sequence.is_some() && sequence <= last => {
                return Err(format!(
                    "line {number} is out of order: its seq must be higher than those before it"
                ));
            }
            Some((name, b"b")) => {
                names.insert(0, name);
                has_base = true;
            }
            Some((name, b"i")) => {
                names.push(name);
                last = last.max(sequence);
            }
            Some((name, b"h")) => history.push(name),
            _ => {
                return Err(format!(
                    "line {number} names no further file of this folder: '{:.80}'",
                    line.escape_debug().to_string()
                ));
            }
        }
    }
    if names.is_empty() { Err("it lists no file".to_owned()) } else { Ok(Listed { parts: names, history }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_gives_the_base_and_then_the_increments() {
        let manifest =
            "# note\r\nfile old seq 1 type h\r\nfile \"a b\" seq 2 type i startoffset 9\r\n\r\ntype b file c";
        assert_eq!(listed(manifest).unwrap().parts, ["c", "a b"].map(PathBuf::from));
        for wrong in ["file a type b\nfile b type b", "file a seq 2 type i\nfile b seq 1 type i"] {
            assert!(listed(wrong).unwrap_err().starts_with("line 2"), "{wrong}");
        }
        for wrong in
            ["file ../a type i", "file a", "file \"a type i", "file b type i", "file c type i file d type i"]
        {
            assert!(listed(&format!("file b type b\n{wrong}")).unwrap_err().starts_with("line 2"), "{wrong}");
        }
    }
}
