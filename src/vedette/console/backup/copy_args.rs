//! The arguments of a restore into running servers.

use std::ffi::OsString;

use clap::Args;

use crate::backup::copy::Selection;

#[derive(Args, Clone, Debug)]
pub(super) struct CopyArgs {
    /// Copy only the keys that match this pattern, such as 'user:42:*', and no functions. May be given several times.
    #[arg(long, value_name = "PATTERN", conflicts_with = "into")]
    keys: Vec<OsString>,
    /// As --keys, for the one key with exactly this name. May be given several times.
    #[arg(long, value_name = "KEY", conflicts_with = "into")]
    literal_key: Vec<OsString>,
    /// Leave the keys that match this pattern as they are. May be given several times.
    #[arg(long, value_name = "PATTERN", conflicts_with = "into")]
    exclude: Vec<OsString>,
    /// Change only this database, and no functions. May be given several times.
    #[arg(long, value_name = "NUMBER", value_delimiter = ',', conflicts_with = "into")]
    db: Vec<u32>,
    /// Overwrite keys and functions that exist already.
    #[arg(long, conflicts_with = "into")]
    pub(super) replace: bool,
    /// Roll back: overwrite keys and functions, and delete any that are not in the backup. A snapshot of the target is
    /// stored first. Keys outside a selection stay as they are.
    #[arg(long, conflicts_with = "into")]
    pub(super) exact: bool,
    /// With --exact, store no snapshot of the target first.
    #[arg(long, requires = "exact", conflicts_with = "into")]
    pub(super) no_undo: bool,
    /// Also without --exact, store a snapshot of the target first, and print the command that undoes the restore.
    #[arg(long, conflicts_with_all = ["into", "no_undo"])]
    undo: bool,
    /// Check the target and say what would change, but change nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
}

impl CopyArgs {
    /// Whether a snapshot of the target is stored first.
    pub(super) const fn has_undo(&self) -> bool {
        self.undo || (self.exact && !self.no_undo)
    }

    pub(super) fn selection(&self) -> Selection {
        let bytes = |word: &OsString| word.as_encoded_bytes().to_vec();
        Selection {
            databases: self.db.iter().copied().collect(),
            patterns: self.keys.iter().map(bytes).collect(),
            names: self.literal_key.iter().map(bytes).collect(),
            excluded: self.exclude.iter().map(bytes).collect(),
        }
    }

    /// The options of the selection, for a message.
    pub(super) fn selecting(&self) -> Vec<String> {
        let mut options: Vec<_> = self.db.iter().map(|database| format!("--db {database}")).collect();
        for (option, words) in
            [("keys", &self.keys), ("literal-key", &self.literal_key), ("exclude", &self.exclude)]
        {
            let words = words.iter().map(|word| word.to_string_lossy().replace('\'', r"'\''"));
            options.extend(words.map(|word| format!("--{option} '{word}'")));
        }
        options
    }
}
