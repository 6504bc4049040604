//! Checks that the daemon's user can read a file. That user is the owner of the configuration's folder.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use super::{Error, InitArgs};
use crate::types::explanation::shell_word;

/// Any other user than root runs the daemon itself, and has just read the key.
pub(super) fn check_fleet_key(args: &InitArgs) -> Result<(), Error> {
    let (Some(key), Ok(file)) = (&args.fleet_key_file, std::path::absolute(&args.file)) else {
        return Ok(());
    };
    let Some(folder) = file.parent().and_then(|folder| fs::metadata(folder).ok()) else { return Ok(()) };
    if !rustix::process::geteuid().is_root()
        || folder.uid() == 0
        || can_read(&folder, Path::new(key)) != Some(false)
    {
        return Ok(());
    }
    Err(Error(format!(
        "the daemon couldn't read the key in --fleet-key-file. The folder of '{}' belongs to the user {uid}, who \
         can't read '{key}'. Run 'chown {uid} {}', and let this user enter the key's folder",
        args.file,
        shell_word(key),
        uid = folder.uid(),
    )))
}

/// Lets the kernel decide, which also knows the folders above and access control lists. `None` if that fails.
fn can_read(owner: &Metadata, file: &Path) -> Option<bool> {
    let mut test = Command::new("/bin/sh");
    test.args(["-c", "test -r \"$0\""]).arg(std::path::absolute(file).ok()?).current_dir("/");
    test.uid(owner.uid()).gid(owner.gid()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    Some(test.status().ok()?.success())
}
