//! Limits of a configuration. The loader refuses more, and so the store never writes more.

use std::collections::BTreeSet;
use std::io;

use super::General;
use crate::files::{self, LARGEST_CONFIG};
use crate::types::settings::Settings;

/// Limit for the number of groups. Each needs at least two connections, and the daemon opens at most 65536 files.
pub(super) const MAX_GROUPS: usize = 20_000;
/// Limit for the number of included files. A pattern without a match counts as one.
pub(super) const MAX_INCLUDES: usize = 20_000;

/// What the loader has read so far. The errors are texts for the user.
#[derive(Debug, Default)]
pub(super) struct Usage {
    groups: BTreeSet<String>,
    includes: usize,
    included_bytes: usize,
}

impl Usage {
    /// Counts the group if these words after `sentinel` are a `monitor` line.
    pub(super) fn add_sentinel_line(&mut self, words: &[String]) -> Result<(), String> {
        if let [directive, name, ..] = words
            && directive.eq_ignore_ascii_case("monitor")
        {
            self.groups.insert(name.clone());
        }
        check_groups(self.groups.len())
    }

    /// Counts the files of an `include` line.
    pub(super) fn add_include(&mut self, files: usize) -> Result<(), String> {
        self.includes += files.max(1);
        if self.includes > MAX_INCLUDES {
            return Err(too_many_includes());
        }
        Ok(())
    }

    pub(super) fn add_included_bytes(&mut self, bytes: usize) -> Result<(), String> {
        self.included_bytes += bytes;
        if self.included_bytes > LARGEST_CONFIG {
            let limit = LARGEST_CONFIG >> 20;
            return Err(format!("the included files together are larger than the limit of {limit} MiB"));
        }
        Ok(())
    }
}

pub(super) fn too_many_includes() -> String {
    format!("the configuration includes more than the limit of {MAX_INCLUDES} files")
}

fn check_groups(count: usize) -> Result<(), String> {
    if count > MAX_GROUPS {
        return Err(format!(
            "the configuration has more than the limit of {MAX_GROUPS} groups: divide them among several fleets"
        ));
    }
    Ok(())
}

/// Checks that the next start accepts this number of groups. A group of an included file counts even after SENTINEL
/// REMOVE, because it returns then.
pub(super) fn check_saved_groups(settings: &Settings, general: &General) -> io::Result<()> {
    if settings.groups.len() + general.included.len() <= MAX_GROUPS {
        return Ok(());
    }
    let included = general.included.iter().filter_map(|words| match words.as_slice() {
        [first, second, name, ..] if first == "sentinel" && second == "monitor" => Some(name.as_str()),
        _ => None,
    });
    let names: BTreeSet<&str> =
        settings.groups.iter().map(|group| group.name.as_str()).chain(included).collect();
    check_groups(names.len()).map_err(io::Error::other)
}

/// Checks that the next start accepts a file of this size.
pub(super) fn check_saved_size(text: &[u8]) -> io::Result<()> {
    files::check_size(text.len(), LARGEST_CONFIG)
}
