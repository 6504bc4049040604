//! The source of a restore that is not in the store: a running group, or the files of a server.

use super::args::RestoreArgs;
use crate::backup::Screen;
use crate::backup::format::{Manifest, SCAN};
use crate::backup::source::Source;
use crate::console::Failure;

/// `None` if the data come from the store.
pub(super) fn source(args: &RestoreArgs) -> Result<Option<Source>, Failure> {
    if !args.live && args.import.file.is_none() {
        return Ok(None);
    }
    let mut logins = args.common.logins.clone();
    let fleet = logins.fleet()?;
    // The selected group is the target, whose password must not go to the source.
    if args.source.node.is_none() {
        logins.select_group(&args.name);
    }
    let source = args.source.source(&args.name, fleet, logins.node_login(args.source.node.as_ref())?);
    Ok(Some(Source { import: args.import.import(&args.common)?, ..source }))
}

/// Such as `replica 10.0.0.2:6379`.
pub(super) fn sender(manifest: &Manifest) -> String {
    let role = if manifest.server.role == SCAN { "a scan of" } else { &manifest.server.role };
    format!("{role} {}", manifest.server.address)
}

pub(super) fn warn_if_scanned(manifest: &Manifest, screen: &Screen) {
    if manifest.is_scanned() {
        screen.note(
            "The data were read by SCAN, so they show no single moment. A key that was created or renamed meanwhile may be missing, \
             and a large one can mix old and new elements.",
        );
    }
}
