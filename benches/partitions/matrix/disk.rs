//! The data files of a node.

use std::fs;
use std::path::PathBuf;

use crate::support::Node;

/// The paths and the contents of the files at one moment.
#[derive(Debug, Default)]
pub(super) struct Disk(Vec<(PathBuf, Vec<u8>)>);

fn paths(node: &Node) -> Vec<PathBuf> {
    let appended = fs::read_dir(node.dir().join("appendonlydir")).into_iter().flatten();
    let all = appended.map(|entry| entry.unwrap().path()).chain([node.dir().join("dump.rdb")]);
    all.filter(|path| path.exists()).collect()
}

pub(super) fn has_files(node: &Node) -> bool {
    !paths(node).is_empty()
}

impl Disk {
    pub(super) fn read(node: &Node) -> Self {
        Self(paths(node).into_iter().map(|path| (path.clone(), fs::read(path).unwrap())).collect())
    }

    /// Cuts the last command of the append-only file short.
    pub(super) fn truncated(mut self) -> Self {
        let files = self.0.iter_mut().filter(|(path, _)| path.to_string_lossy().ends_with(".incr.aof"));
        let (_, bytes) = files.max().unwrap();
        bytes.truncate(bytes.len().saturating_sub(3));
        self
    }

    /// Replaces the files of a node that is stopped.
    pub(super) fn restore(&self, node: &Node) {
        paths(node).into_iter().for_each(|path| fs::remove_file(path).unwrap());
        self.0.iter().for_each(|(path, bytes)| fs::write(path, bytes).unwrap());
    }
}
