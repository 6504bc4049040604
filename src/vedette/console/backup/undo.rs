//! The snapshot that undoes a restore into running servers.

use super::args::RestoreArgs;
use super::session::Session;
use crate::backup::catalog::{Catalog, Snapshot};
use crate::backup::copy::Request;
use crate::backup::fleet::Nodes;
use crate::backup::format::Manifest;
use crate::backup::keys::Recipients;
use crate::backup::source::Source;
use crate::backup::take::Labels;
use crate::backup::traces::Traces;
use crate::backup::{self, Screen, verify};
use crate::console::Failure;
use crate::types::backup::Verdict;

const COMMAND: &str = "vedette restore --exact";
/// With an owner of its own, it doesn't count for `--keep`, and so displaces no good snapshot.
const OWNER: &str = "undo";

/// Stores and verifies a snapshot of the target. It is encrypted to the keys of the `restored` one, which the user has.
/// That is `None` if the data are not from the store. Without such keys, it gets those of the target's own backups,
/// or else those that the configuration has for the store.
pub(super) async fn take(
    args: &RestoreArgs,
    request: &Request,
    restored: Option<&Snapshot>,
    session: &mut Session<'_>,
) -> Result<Manifest, Failure> {
    // The store may not exist yet.
    args.common.store.open(true)?;
    let mut catalog = session.catalog().await?;
    let group = args.into_group.as_ref().unwrap_or(&args.name);
    let source = args.source.source(group, args.common.logins.fleet()?, request.login.clone());
    let is_cluster = session.plan.as_ref().is_some_and(|plan| plan.is_cluster);
    let nodes = match &request.nodes {
        Nodes::OfGroup(fleet, _) if is_cluster => Nodes::One(fleet.at.clone()),
        Nodes::OfGroup(..) | Nodes::One(_) | Nodes::Shard { .. } => request.nodes.clone(),
    };
    let traces = Traces::of(&nodes, &request.login).await;
    catalog.narrow(None)?;
    let origin = catalog.snapshot_of_group(&traces).or(restored).map(|one| &one.origin);
    let own = catalog.snapshots.iter().rfind(|one| origin.is_none_or(|origin| one.origin == *origin));
    let model = restored.filter(|one| !one.manifest.recipients.is_empty()).or(own);
    let earlier = model.map(|one| &one.manifest.recipients).filter(|keys| !keys.is_empty());
    let recipients = Recipients::parse(earlier.unwrap_or(&args.common.store.file.encrypt_to))?;
    let import = args.import.import(&args.common)?.filter(|_| args.import.scan);
    let source = Source { nodes, ..source };
    let labels = Labels {
        group,
        owner: Some(OWNER),
        recipients: &recipients,
        command: COMMAND,
        tags: backup::format::Tags::default(),
        begun: &|_, _| (),
    };
    let stored = async {
        match backup::take::take(&source, &mut catalog, &labels, &session.screen).await {
            Err(_) if import.is_some() => {
                session.screen.note("The target sends no snapshot, so its present data are read by SCAN.");
                backup::take::take(&Source { import, ..source }, &mut catalog, &labels, &session.screen)
                    .await?;
            }
            taken => taken?,
        }
        let index = catalog.snapshots.len() - 1;
        let verification = verify::verify(&mut catalog, index, None, &session.screen).await?;
        verify::record(&catalog, &verification).await?;
        if verification.result == Verdict::Damaged {
            return Err(backup::Error::Damaged(verification.detail));
        }
        Ok(catalog.snapshots[index].manifest.clone())
    };
    let without =
        if args.copy.exact { "--no-undo restores without it" } else { "remove --undo to restore without it" };
    let manifest = stored.await.map_err(|error| {
        Failure::Refused(format!(
            "nothing was changed, because the snapshot of the present data has failed: {error}; {without}"
        ))
    })?;
    let name = manifest.name.clone();
    // Without the selection, undoing would discard the newer writes to all other keys.
    let options = [vec![format!("--exact --snapshot {name}")], args.copy.selecting()].concat().join(" ");
    // It is said at once, because the command may be killed.
    session.screen.note(&format!("The present data are stored. To undo this restore, use {options}"));
    session.undo = Some(name);
    Ok(manifest)
}

/// Whether a server that loads the RDB format `known` also loads `other`. Redis and Valkey share the formats up to 11.
pub(super) fn reads_format(known: &str, other: &str) -> bool {
    other <= known && (other <= "REDIS0011" || other.get(..5) == known.get(..5))
}

/// Explains why the last snapshot that `backup list` shows was not chosen, if that is an undo snapshot.
pub(super) fn note_if_skipped(catalog: &Catalog, screen: &Screen) {
    if let Some(undo) = catalog.snapshots.last().filter(|one| one.is_of_target()) {
        screen.note(&format!(
            "The newer snapshot {} has the data from before a rollback. Only --snapshot selects it.",
            undo.manifest.name
        ));
    }
}
