//! Finds the programs that the demo needs.

use std::env;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::args::DemoArgs;
use super::error::Error;
use crate::types::explanation::shell_word;

pub(super) struct Programs {
    /// Program of the data nodes.
    pub(super) server: PathBuf,
    /// Program of the daemons.
    pub(super) sentinel: PathBuf,
    /// Whether `sentinel` is this program, so that vedette's own directives can be used.
    pub(super) own: bool,
    /// How a shell starts this program, for the hints.
    pub(super) own_name: String,
    /// Command line client for the hints, if one is installed.
    pub(super) client: Option<PathBuf>,
}

impl Programs {
    /// Uses the programs in the arguments, and looks for the others on the PATH.
    pub(super) fn find(args: &DemoArgs) -> Result<Self, Error> {
        let path = env::var_os("PATH").unwrap_or_default();
        let folders: Vec<PathBuf> = env::split_paths(&path).collect();
        let server = match &args.server_program {
            Some(given) => named(given, &folders)?,
            None => first(&["redis-server", "valkey-server"], &folders).ok_or(Error::NoServer)?,
        };
        let (sentinel, own) = match &args.sentinel_program {
            Some(given) => (named(given, &folders)?, false),
            None => (env::current_exe().map_err(|source| Error::OwnPath { source })?, true),
        };
        let own_name = own_name(&folders).unwrap_or_else(|| "vedette".to_owned());
        Ok(Self { server, sentinel, own, own_name, client: first(&["redis-cli", "valkey-cli"], &folders) })
    }
}

/// The path of this program if `vedette` isn't on the PATH, as after `make demo`.
fn own_name(folders: &[PathBuf]) -> Option<String> {
    /// A longer path would be cut at the end of the line.
    const LONGEST: usize = 45;
    let path = env::current_exe().ok().filter(|_| first(&["vedette"], folders).is_none())?;
    let below = path.strip_prefix(env::current_dir().ok()?).map(|below| Path::new(".").join(below));
    let quoted = shell_word(below.as_ref().unwrap_or(&path).to_str()?);
    (quoted.len() <= LONGEST).then_some(quoted)
}

/// The path of the first of `names` that is an executable file in any of `folders`.
fn first(names: &[&str], folders: &[PathBuf]) -> Option<PathBuf> {
    let candidates = names.iter().flat_map(|name| folders.iter().map(move |folder| folder.join(name)));
    candidates.into_iter().find(|path| executable(path))
}

/// A program given as a path, or as a name on the PATH.
fn named(given: &Path, folders: &[PathBuf]) -> Result<PathBuf, Error> {
    if executable(given) && given.components().count() > 1 {
        // Absolute, because each daemon runs in its own folder.
        return std::path::absolute(given).map_err(|source| Error::OwnPath { source });
    }
    let name = given.to_str().filter(|name| !name.contains('/'));
    name.and_then(|name| first(&[name], folders))
        .ok_or_else(|| Error::NotExecutable { path: given.to_owned() })
}

fn executable(path: &Path) -> bool {
    path.metadata().is_ok_and(|meta| meta.is_file() && meta.permissions().mode() & 0o111 != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder_with(name: &str, mode: u32) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(name);
        std::fs::write(&path, "").unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
        folder
    }

    #[test]
    fn only_executable_files_count() {
        let readable = folder_with("redis-server", 0o644);
        let runnable = folder_with("valkey-server", 0o755);
        let folders = [readable.path().to_owned(), runnable.path().to_owned()];
        let found = first(&["redis-server", "valkey-server"], &folders);
        assert_eq!(found, Some(runnable.path().join("valkey-server")));
        assert_eq!(first(&["redis-server"], &folders), None);
    }

    #[test]
    fn a_named_program_is_a_path_or_a_name_on_the_path() {
        let folder = folder_with("my-sentinel", 0o755);
        let folders = [folder.path().to_owned()];
        let whole = folder.path().join("my-sentinel");
        assert_eq!(named(&whole, &[]).unwrap(), whole);
        assert_eq!(named(Path::new("my-sentinel"), &folders).unwrap(), whole);
        assert!(named(Path::new("other"), &folders).is_err());
        assert!(named(&folder.path().join("other"), &folders).is_err());
    }
}
