//! `vedette backup take`.

use super::args::{Depth, TakeArgs};
use super::session::Session;
use super::verify::passed;
use super::{UNCHANGED, direct};
use crate::backup::catalog::Catalog;
use crate::backup::foresee::{assume, foresee};
use crate::backup::format::{TAKE, Tags, Verification};
use crate::backup::keys::Recipients;
use crate::backup::prune::{Retention, prune};
use crate::backup::restore::Loader;
use crate::backup::source::Source;
use crate::backup::store::Location;
use crate::backup::take::Labels;
use crate::backup::{self, verify};
use crate::console::table::Terminal;
use crate::console::{Exit, Failure};
use crate::types::backup::{MOST_DELETED, Operation};
use crate::types::explanation::{counted, grouped, size};

pub(super) async fn take(args: &TakeArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let session =
        Session::new(Operation::Take, &args.group, args.name.as_ref().unwrap_or(&args.group), &args.common);
    session.run(terminal, async |session, _| take_and_prune(args, session).await).await
}

async fn take_and_prune(args: &TakeArgs, session: &mut Session<'_>) -> Result<(), Failure> {
    let fleet = args.common.logins.fleet()?;
    session.remarks.dry_run = args.dry_run;
    let is_of_group = !args.dry_run
        && args.import.file.is_none()
        && args.source.reports_to(&fleet, &args.group, &args.common.logins).await;
    session.fleet = is_of_group.then(|| fleet.clone());
    if args.keep.is_some() && args.verify == Depth::None {
        return Err(Failure::Usage(
            "--keep deletes snapshots, so the new one must be verified: remove --verify none".to_owned(),
        ));
    }
    let source =
        args.source.source(&args.group, fleet, args.common.logins.node_login(args.source.node.as_ref())?);
    let source = Source { import: args.import.import(&args.common)?, ..source };
    let recipients = Recipients::parse(&args.encrypt_to)?;
    let loader = (args.verify == Depth::Load).then(|| args.common.loader()).transpose()?;
    if let Some(loader) = &loader {
        loader.identities.check("the snapshot that --verify load opens", recipients.names())?;
    }
    if args.dry_run {
        return dry_run(args, &source, session).await;
    }
    let mut catalog = session.catalog().await?;
    if reuse(args, &mut catalog, session).await? {
        return Ok(());
    }
    args.claim.iter().try_for_each(|name| catalog.claim_snapshot(name))?;
    let labels = Labels {
        group: &args.group,
        owner: args.owner.as_deref(),
        recipients: &recipients,
        command: TAKE,
        tags: Tags { label: args.label.clone(), started_empty: args.started_empty },
        begun: &|_, _| (),
    };
    backup::take::take(&source, &mut catalog, &labels, &session.screen).await?;
    narrow_to_newest(&mut catalog, session);
    let index = catalog.snapshots.len() - 1;
    session.describe(&catalog, index);
    let manifest = catalog.snapshots[index].manifest.clone();
    direct::warn_if_scanned(&manifest, &session.screen);
    let (server, keys) = (&manifest.server, manifest.server.keys());
    let origin = match manifest.shards.len() {
        0 => direct::sender(&manifest),
        shards => format!("{} of the cluster of {}", counted(shards as u64, "shard"), server.address),
    };
    session.sentences.push(format!(
        "Snapshot {} of '{}' from {origin}: about {}, {}, stored {}as {}.",
        manifest.name,
        args.group,
        counted(keys, "key"),
        size(manifest.rdb_bytes),
        if manifest.recipients.is_empty() { "" } else { "encrypted " },
        size(manifest.stored.bytes),
    ));
    if let Some(previous) = session.report.previous_keys.filter(|previous| keys < previous / 2) {
        session.sentences.push(format!("The snapshot before it had {} keys.", grouped(previous)));
    }
    if args.verify == Depth::None {
        session.sentences.push("It wasn't read back.".to_owned());
        return Ok(());
    }
    let verification = check(&mut catalog, index, loader.as_ref(), session).await?;
    let recorded = verify::record(&catalog, &verification).await;
    session.sentences.push(passed(&verification)?);
    recorded?;
    if args.keep.is_some() {
        catalog.snapshots.sort_by_key(|one| one.manifest.time);
        let retention =
            Retention { keep: args.keep, window: None, owner: labels.owner, taken: Some(&manifest.name) };
        let mut names: Vec<String> = catalog.snapshots.iter().map(|one| one.manifest.name.clone()).collect();
        // The backup is good also without the right to delete. A failure would make a scheduler take another.
        if let Err(error) = prune(&mut catalog, retention, false).await {
            session
                .screen
                .note(&format!("The snapshot is stored, but the older ones aren't pruned: {error}"));
            session.report.not_pruned = Some(error.to_string());
        }
        session.note_oldest(&catalog);
        names.retain(|name| catalog.snapshots.iter().all(|one| one.manifest.name != *name));
        let deleted = names.len() as u64;
        session.report.deleted = names.into_iter().rev().take(MOST_DELETED).collect();
        session
            .sentences
            .extend((deleted > 0).then(|| format!("Deleted {}.", counted(deleted, "older snapshot"))));
    }
    Ok(())
}

/// Sets aside the snapshots of other origins than that of the new snapshot, and warns about them.
fn narrow_to_newest(catalog: &mut Catalog, session: &Session<'_>) {
    if let Some(origin) = catalog.snapshots.last().and_then(|taken| taken.manifest.origin.clone()) {
        catalog.narrow_to(&origin);
        catalog.about_foreign().inspect(|warning| session.screen.note(warning));
    }
}

/// Says where the snapshot would come from, and what `--keep` would delete.
async fn dry_run(args: &TakeArgs, source: &Source, session: &mut Session<'_>) -> Result<(), Failure> {
    backup::store::check_name(&session.report.stored_as)?;
    let is_new = matches!(args.common.store.location()?, Location::Folder(path) if !path.exists());
    let mut catalog = if is_new && args.claim.is_empty() { None } else { Some(session.catalog().await?) };
    if let Some(catalog) = &mut catalog {
        if reuse(args, catalog, session).await? {
            return Ok(());
        }
        args.claim.iter().try_for_each(|name| catalog.claim_snapshot(name))?;
    }
    let mut manifest = foresee(source, &session.screen).await?;
    manifest.owner.clone_from(&args.owner);
    session.remarks.sources = manifest.parts().iter().map(direct::sender).collect();
    session.sentences.push(format!(
        "A run would store a snapshot of '{}' from {} in {}: about {}.",
        args.group,
        session.remarks.sources.join(", "),
        session.report.store,
        counted(manifest.server.keys(), "key")
    ));
    if let Some(catalog) = &mut catalog {
        let name = manifest.name.clone();
        assume(source, manifest, catalog).await?;
        narrow_to_newest(catalog, session);
        if args.keep.is_some() {
            catalog.snapshots.sort_by_key(|one| one.manifest.time);
            let retention =
                Retention { keep: args.keep, window: None, owner: args.owner.as_deref(), taken: Some(&name) };
            let deleted = prune(catalog, retention, true).await?.deleted;
            let count = counted(deleted.len() as u64, "older snapshot");
            session.report.deleted = deleted.into_iter().rev().take(MOST_DELETED).collect();
            session.sentences.push(format!("It would delete {count}."));
        }
    }
    session.sentences.push(UNCHANGED.to_owned());
    Ok(())
}

/// Whether the snapshot of an earlier owner takes the place of a new one.
async fn reuse(args: &TakeArgs, catalog: &mut Catalog, session: &mut Session<'_>) -> Result<bool, Failure> {
    let (true, Some(label), Some(owner)) = (args.reuse, &args.label, &args.owner) else { return Ok(false) };
    let Some(index) = backup::stream::rebuilt::labelled(catalog, label, owner)? else { return Ok(false) };
    // It is no backup of the group that the daemons monitor.
    session.fleet = None;
    let verified = passed(&check(catalog, index, None, session).await?)?;
    let manifest = &catalog.snapshots[index].manifest;
    session.report.reused_from = Some(manifest.owner.clone().unwrap_or_default());
    session
        .sentences
        .push(format!("No snapshot was taken: {} has the label '{label}'. {verified}", manifest.name));
    Ok(true)
}

async fn check(
    catalog: &mut Catalog,
    index: usize,
    loader: Option<&Loader>,
    session: &mut Session<'_>,
) -> Result<Verification, Failure> {
    let verification = verify::verify(catalog, index, loader, &session.screen).await;
    session.describe(catalog, index);
    Ok(verification?)
}
