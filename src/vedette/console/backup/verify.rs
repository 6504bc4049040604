//! `vedette backup verify`. By default it checks what `vedette restore` would read.

use super::args::VerifyArgs;
use super::session::Session;
use super::times::is_latest;
use super::{origin, undo};
use crate::backup::catalog::Catalog;
use crate::backup::format::Verification;
use crate::backup::restore::Loader;
use crate::backup::stream::history::History;
use crate::backup::stream::point::{Point, choose};
use crate::backup::stream::rebuilt;
use crate::backup::verify;
use crate::console::table::Terminal;
use crate::console::{Exit, Failure};
use crate::types::backup::{Operation, Verdict};
use crate::types::explanation::{counted, size};

pub(super) async fn verify(args: &VerifyArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let session = Session::new(Operation::Verify, &args.name, &args.name, &args.common);
    session.run(terminal, async |session, _| verify_each(args, session).await).await
}

async fn verify_each(args: &VerifyArgs, session: &mut Session<'_>) -> Result<(), Failure> {
    session.fleet = args.common.logins.names_daemon().then(|| args.common.logins.fleet()).transpose()?;
    let loader = args.load.then(|| args.common.loader()).transpose()?;
    let mut catalog = session.catalog().await?;
    let named = args.snapshot.as_deref().filter(|name| !is_latest(name));
    match named {
        Some(name) => catalog.narrow_to_snapshot(name)?,
        None => catalog.narrow(args.common.store.origin()?.as_deref())?,
    }
    let mut failures = Vec::new();
    let mut predecessor = None;
    if !args.all {
        origin::select_default(&mut catalog)?;
        // If it takes a private key or the user's choice to decide between two groups, both are checked.
        if named.is_none()
            && rebuilt::skip_empty(&mut catalog, loader.as_ref(), &session.screen).await.is_err()
        {
            match rebuilt::predecessor(&catalog) {
                Ok(index) => predecessor = index,
                Err(error) => failures.push(Failure::from(error)),
            }
        }
    }
    let mut chosen = Vec::new();
    let reported = if args.all && !catalog.snapshots.is_empty() {
        chosen.extend(0..catalog.snapshots.len());
        failures.extend(catalog.unreadable.values().cloned().map(Failure::Refused));
        catalog.newest().unwrap_or(catalog.snapshots.len() - 1)
    } else {
        let index = catalog.choose(named)?;
        if named.is_none() {
            undo::note_if_skipped(&catalog, &session.screen);
        }
        chosen.push(index);
        index
    };
    session.report.group.clone_from(&catalog.snapshots[reported].manifest.group);
    if catalog.snapshots[reported].is_of_target() {
        // The daemons would show it as the group's newest backup.
        session.fleet = None;
    }
    for &index in &chosen {
        let result = verify_snapshot(&mut catalog, index, loader.as_ref(), session).await;
        session.describe(&catalog, reported);
        match result {
            // The next snapshot may have another key or format.
            Err(failure @ Failure::Refused(_)) => failures.push(failure),
            other => other?,
        }
    }
    if let Some(index) = predecessor {
        session
            .screen
            .note("The group has started empty, so the last snapshot of the earlier group is checked, too.");
        failures.extend(verify_snapshot(&mut catalog, index, None, session).await.err());
        chosen.push(index);
    }
    if args.snapshot.is_none() {
        failures.extend(verify_stream(&mut catalog, &chosen, loader.as_ref(), session).await.err());
    }
    let texts: Vec<String> = failures.iter().map(ToString::to_string).collect();
    if texts.is_empty() { Ok(()) } else { Err(Failure::Refused(texts.join("; "))) }
}

/// Verifies one snapshot, and records the result in the store.
async fn verify_snapshot(
    catalog: &mut Catalog,
    index: usize,
    loader: Option<&Loader>,
    session: &mut Session<'_>,
) -> Result<(), Failure> {
    if let Some(why) = &catalog.snapshots[index].bad_record {
        session.screen.note(&format!("An earlier verification is unknown: {why}"));
    }
    let verification = verify::verify(catalog, index, loader, &session.screen).await?;
    // Keys that may only read are enough to verify.
    if let Err(error) = verify::record(catalog, &verification).await {
        session.screen.note(&format!("The result isn't recorded: {error}"));
    }
    session.sentences.push(format!("Snapshot {}: {}", verification.snapshot, passed(&verification)?));
    Ok(())
}

/// Reads all segments back, and the snapshots from which the newest state is replayed unless they are in `checked`.
/// With a loader, also replays up to that state.
async fn verify_stream(
    catalog: &mut Catalog,
    checked: &[usize],
    loader: Option<&Loader>,
    session: &mut Session<'_>,
) -> Result<(), Failure> {
    let history = History::read(catalog).await?;
    if history.is_empty() {
        return Ok(());
    }
    let mut bases = Vec::new();
    let (count, mut problems) = history.verify(&session.screen).await?;
    if problems.is_empty() {
        // A segment may have been repaired.
        let history = History::read(catalog).await?;
        let plan = history.plan(&catalog.snapshots);
        problems = history.problems(&plan);
        bases = plan.newest_bases();
        if let Some((_, why)) = catalog.unread().last().filter(|_| !problems.is_empty()) {
            return Err(Failure::Refused(format!("it is unknown whether the stream is whole: {why}")));
        }
    }
    if !problems.is_empty() {
        return Err(Failure::Refused(format!("not all segments are whole: {}", problems.join("; "))));
    }
    session
        .sentences
        .push(format!("The checksums of {} are verified, and none is missing.", counted(count, "segment")));
    for index in bases.into_iter().filter(|index| !checked.contains(index)) {
        verify_snapshot(catalog, index, None, session).await?;
    }
    let Some(loader) = loader else { return Ok(()) };
    if let Some(chosen) = choose(catalog, &Point::Newest, None, &loader.identities, &session.screen).await? {
        let detail = verify::load(catalog, chosen.index, loader, &session.screen).await?;
        session
            .sentences
            .push(format!("With {} of writes after its snapshot, {detail}.", size(chosen.bytes)));
    }
    Ok(())
}

/// A sentence about a verification that has passed.
pub(super) fn passed(verification: &Verification) -> Result<String, Failure> {
    match verification.result {
        Verdict::Checksum => Ok("The checksum is verified.".to_owned()),
        Verdict::Loaded => Ok(format!("The checksum is verified, and {}.", verification.detail)),
        Verdict::Damaged => Err(Failure::Refused(verification.detail.clone())),
    }
}
