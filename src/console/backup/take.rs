//! `vedette backup take` and `vedette backup verify`.

use super::args::{Depth, TakeArgs, VerifyArgs};
use super::counted;
use super::session::Session;
use crate::backup::catalog::Catalog;
use crate::backup::format::Verification;
use crate::backup::keys::Recipients;
use crate::backup::prune::{Retention, prune};
use crate::backup::restore::Loader;
use crate::backup::take::Labels;
use crate::backup::{self, verify};
use crate::console::table::Terminal;
use crate::console::{Exit, Failure};
use crate::types::backup::{MOST_DELETED, Operation, Verdict};
use crate::types::explanation::{grouped, size};

pub(super) async fn take(args: &TakeArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let session =
        Session::new(Operation::Take, &args.group, args.name.as_ref().unwrap_or(&args.group), &args.common);
    session.run(terminal, async |session, _| take_and_prune(args, session).await).await
}

async fn take_and_prune(args: &TakeArgs, session: &mut Session<'_>) -> Result<(), Failure> {
    let fleet = args.common.fleet()?;
    // The snapshot of another server must not be shown as the group's backup.
    let is_of_group = match &args.source.node {
        Some(node) => args.common.names_daemon() && fleet.has_node(&args.group, node).await,
        None => true,
    };
    session.fleet = is_of_group.then(|| fleet.clone());
    if args.keep.is_some() && args.verify == Depth::None {
        return Err(Failure::Usage(
            "--keep deletes snapshots, so the new one must be verified: remove --verify none".to_owned(),
        ));
    }
    let source = args.source.source(&args.group, fleet, args.common.node_login()?);
    let recipients = Recipients::parse(&args.encrypt_to)?;
    let loader = (args.verify == Depth::Load).then(|| args.common.loader()).transpose()?;
    if let Some(loader) = &loader {
        loader.identities.check("the snapshot that --verify load opens", recipients.names())?;
    }
    let mut catalog = session.catalog().await?;
    let labels = Labels { group: &args.group, owner: args.owner.as_deref(), recipients: &recipients };
    backup::take::take(&source, &mut catalog, &labels, &session.screen).await?;
    let index = catalog.snapshots.len() - 1;
    session.describe(&catalog, index);
    let manifest = catalog.snapshots[index].manifest.clone();
    let (server, keys) = (&manifest.server, manifest.server.keys());
    let origin = match manifest.shards.len() {
        0 => format!("{} {}", server.role, server.address),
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
    if let Some(keep) = args.keep {
        catalog.snapshots.sort_by_key(|one| one.manifest.time);
        let retention = Retention { keep, owner: labels.owner, taken: Some(&manifest.name) };
        let pruned = prune(&mut catalog, retention, false).await;
        session.note_oldest(&catalog);
        let names = pruned?.deleted;
        let deleted = names.len() as u64;
        session.report.deleted = names.into_iter().rev().take(MOST_DELETED).collect();
        session
            .sentences
            .extend((deleted > 0).then(|| format!("Deleted {}.", counted(deleted, "older snapshot"))));
    }
    Ok(())
}

pub(super) async fn verify(args: &VerifyArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let session = Session::new(Operation::Verify, &args.name, &args.name, &args.common);
    session.run(terminal, async |session, _| verify_each(args, session).await).await
}

async fn verify_each(args: &VerifyArgs, session: &mut Session<'_>) -> Result<(), Failure> {
    session.fleet = args.common.names_daemon().then(|| args.common.fleet()).transpose()?;
    let loader = args.load.then(|| args.common.loader()).transpose()?;
    let mut catalog = session.catalog().await?;
    let (chosen, mut failures) = if args.all && !catalog.snapshots.is_empty() {
        (0..catalog.snapshots.len(), catalog.unreadable.values().cloned().map(Failure::Refused).collect())
    } else {
        catalog.choose(args.snapshot.as_deref()).map(|index| (index..index + 1, Vec::new()))?
    };
    for index in chosen {
        let snapshot = &catalog.snapshots[index];
        let name = snapshot.manifest.name.clone();
        session.report.group.clone_from(&snapshot.manifest.group);
        if let Some(why) = &snapshot.bad_record {
            session.screen.note(&format!("An earlier verification is unknown: {why}"));
        }
        let verification = match check(&mut catalog, index, loader.as_ref(), session).await {
            Ok(verification) => verification,
            // The next snapshot may have another key or format.
            Err(failure @ Failure::Refused(_)) => {
                failures.push(failure);
                continue;
            }
            Err(failure) => return Err(failure),
        };
        // Keys that may only read are enough to verify.
        if let Err(error) = verify::record(&catalog, &verification).await {
            session.screen.note(&format!("The result isn't recorded: {error}"));
        }
        match passed(&verification) {
            Ok(sentence) => session.sentences.push(format!("Snapshot {name}: {sentence}")),
            Err(failure) => failures.push(failure),
        }
    }
    let texts: Vec<String> = failures.iter().map(ToString::to_string).collect();
    if texts.is_empty() { Ok(()) } else { Err(Failure::Refused(texts.join("; "))) }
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

/// A sentence about a verification that has passed.
fn passed(verification: &Verification) -> Result<String, Failure> {
    match verification.result {
        Verdict::Checksum => Ok("The checksum is verified.".to_owned()),
        Verdict::Loaded => Ok(format!("The checksum is verified, and {}.", verification.detail)),
        Verdict::Damaged => Err(Failure::Refused(verification.detail.clone())),
    }
}
