//! `vedette backup list` and `vedette backup prune`.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;

use super::args::{ListArgs, PruneArgs};
use crate::backup::catalog::{Catalog, Snapshot, backups};
use crate::backup::prune::Retention;
use crate::backup::store::check_name;
use crate::backup::stream::history::History;
use crate::backup::stream::stamp;
use crate::backup::{self, Error};
use crate::console::table::Terminal;
use crate::console::{Exit, Failure, Output};
use crate::types::backup::{Summary, Verdict};
use crate::types::explanation::{counted, grouped, short_span, size, span};
use crate::types::restorable::Restorable;

#[derive(Serialize)]
struct Listed {
    name: String,
    snapshots: Vec<Row>,
    restorable: Option<Restorable>,
    problems: Vec<String>,
}

#[derive(Serialize)]
struct Row {
    #[serde(flatten)]
    summary: Summary,
    origin: Option<String>,
    /// A restore has taken it of its target.
    #[serde(rename = "is_undo")]
    is_of_target: bool,
}

/// Gaps that are printed as text.
const MOST_GAPS: usize = 10;

pub(super) async fn list(args: &ListArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    args.name.as_deref().map(check_name).transpose()?;
    let store = args.store.open(false)?;
    let names = match &args.name {
        Some(name) => vec![name.clone()],
        None => super::prepare::stored_names(&store).await?,
    };
    let (mut groups, now) = (Vec::new(), backup::millis(backup::now()));
    let origin = args.store.origin()?;
    for name in names {
        let read = Catalog::read(&store.folder(&name)?).await;
        let read = read.and_then(|mut catalog| catalog.narrow(origin.as_deref()).map(|()| catalog));
        let (snapshots, restorable, mut problems) = match read {
            Ok(catalog) if catalog.is_unused() && args.name.is_none() => continue,
            Ok(catalog) => {
                let (restorable, of_stream) = stream_of(&catalog).await?;
                (catalog.snapshots.clone(), restorable, [catalog.problems(), of_stream].concat())
            }
            // One group must not hide the others.
            Err(Error::Failed(why) | Error::Damaged(why)) if args.name.is_none() => {
                (Vec::new(), None, vec![why])
            }
            Err(error) => return Err(error.into()),
        };
        problems
            .extend(args.max_age.into_iter().flat_map(|limit| old_origins(&name, &snapshots, limit, now)));
        groups.push(Listed {
            name,
            snapshots: snapshots
                .iter()
                .map(|one| Row {
                    summary: one.summary(),
                    origin: one.origin.clone(),
                    is_of_target: one.is_of_target(),
                })
                .collect(),
            restorable,
            problems,
        });
    }
    match args.store.output {
        Output::Json => terminal.json(&groups)?,
        Output::Text if groups.is_empty() => {
            terminal.paragraph(
                "",
                &format!(
                    "{} has no folder of a group. The store is the place above these folders.",
                    store.place()
                ),
            )?;
        }
        Output::Text => {
            for (index, group) in groups.iter().enumerate() {
                if index > 0 {
                    terminal.line("")?;
                }
                terminal.line(&format!("{}/{}", store.place(), group.name))?;
                table(group, now, terminal)?;
            }
        }
    }
    let is_fine = groups.iter().all(|group| group.problems.is_empty())
        && !(groups.is_empty() && args.max_age.is_some());
    Ok(if is_fine { Exit::Done } else { Exit::Found })
}

/// The restorable time, and the problems of the stream. A stream that can't be listed must not hide any snapshot.
async fn stream_of(catalog: &Catalog) -> Result<(Option<Restorable>, Vec<String>), Error> {
    match History::read(catalog).await {
        Ok(history) => {
            let plan = history.plan(&catalog.snapshots);
            let problems = match catalog.unread().find(|(name, _)| catalog.unreadable.contains_key(*name)) {
                Some((name, _)) if !history.is_empty() => {
                    vec![format!("the times that need snapshot {name} are unknown")]
                }
                Some(_) | None => history.problems(&plan),
            };
            Ok((plan.restorable(), problems))
        }
        Err(Error::Failed(why) | Error::Damaged(why)) => {
            Ok((None, vec![format!("the restorable time is unknown: {why}")]))
        }
        Err(error) => Err(error),
    }
}

/// The new snapshots of one origin must not hide that another has none.
fn old_origins(name: &str, snapshots: &[Snapshot], limit: Duration, now: u64) -> Vec<String> {
    let origins = BTreeSet::from_iter(backups(snapshots).filter_map(|one| one.origin.as_ref()));
    if origins.is_empty() {
        return Vec::from_iter(too_old(name, snapshots, limit, now));
    }
    let check = |origin: &String| {
        let own = Vec::from_iter(snapshots.iter().filter(|one| one.origin.as_ref() == Some(origin)).cloned());
        too_old(name, &own, limit, now).map(|problem| format!("{problem} Its origin is '{origin}'."))
    };
    origins.into_iter().filter_map(check).collect()
}

fn too_old(name: &str, snapshots: &[Snapshot], limit: Duration, now: u64) -> Option<String> {
    let limit = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX);
    let newest = backups(snapshots).rfind(|one| one.is_verified() && !one.is_from_future());
    match newest.map(|newest| now.saturating_sub(backup::millis(newest.manifest.time))) {
        Some(age) if age <= limit => None,
        Some(age) => Some(format!("The newest verified snapshot of '{name}' is {} old.", span(age))),
        None => Some(format!("'{name}' has no verified snapshot.")),
    }
}

fn table(group: &Listed, now: u64, terminal: &mut Terminal) -> std::io::Result<()> {
    let row = |Row { summary: one, is_of_target, .. }: &Row| {
        let verified = one.verified.map_or_else(
            || "no".to_owned(),
            |last| match (last.result, short_span(now.saturating_sub(last.at_ms))) {
                (Verdict::Checksum, age) => format!("checksum, {age} ago"),
                (Verdict::Loaded, age) => format!("loaded, {age} ago"),
                (Verdict::Damaged, _) => "DAMAGED".to_owned(),
            },
        );
        let verified = if *is_of_target { format!("{verified}; UNDO") } else { verified };
        vec![one.name.clone(), grouped(one.keys), size(one.stored_bytes), one.server.clone(), verified]
    };
    if group.snapshots.is_empty() {
        terminal.line("No snapshot can be listed.")?;
    }
    let origins = BTreeSet::from_iter(group.snapshots.iter().map(|one| &one.origin));
    for origin in &origins {
        origin.iter().try_for_each(|origin| terminal.line(&format!("Origin: {origin}")))?;
        let own = group.snapshots.iter().filter(|one| one.origin == **origin).map(row);
        let head = ["SNAPSHOT", "KEYS", "STORED", "SERVER", "VERIFIED"].map(str::to_owned).to_vec();
        let rows: Vec<_> = [head].into_iter().chain(own).collect();
        terminal.columns(&rows, &[1, 2])?;
    }
    if group.snapshots.iter().any(|one| one.is_of_target) {
        let text = "UNDO marks the data that a restore has replaced. Only --snapshot restores them.";
        terminal.paragraph("", text)?;
    }
    let backups = group.snapshots.iter().filter(|one| !one.is_of_target);
    if BTreeSet::from_iter(backups.map(|one| &one.origin)).len() > 1 {
        terminal.paragraph(
            "",
            "Several groups share this name. --origin selects one, with its restorable time.",
        )?;
    } else if let Some(restorable) = &group.restorable {
        terminal.paragraph("", &format!("You can restore {}.", restorable.text()))?;
        let earlier = restorable.gaps.len().saturating_sub(MOST_GAPS);
        if earlier > 0 {
            terminal.line(&format!("  --output json lists {}.", counted(earlier as u64, "earlier gap")))?;
        }
        for gap in &restorable.gaps[earlier..] {
            let lacks = if gap.has_writes {
                "its writes are stored without times"
            } else {
                "its writes aren't stored"
            };
            terminal.paragraph(
                "  ",
                &format!("gap from {} to {}: {lacks}", stamp(gap.from_ms), stamp(gap.to_ms)),
            )?;
        }
    }
    group.problems.iter().try_for_each(|problem| terminal.paragraph("! ", problem))
}

pub(super) async fn prune(args: &PruneArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    check_name(&args.name)?;
    let store = args.store.open(false)?.folder(&args.name)?;
    let mut catalog = Catalog::read(&store).await?;
    if catalog.is_unused() {
        return Err(Failure::Refused(format!("there is no backup in {}", store.place())));
    }
    let given = args.store.origin()?;
    catalog.narrow(given.as_deref())?;
    catalog.need_one_origin()?;
    // To read, a new name may stand for the store's one origin. That is no reason to delete.
    if let Some((given, found)) =
        given.zip(catalog.origins().pop_first()).filter(|(given, found)| given != found)
    {
        let place = store.place();
        return Err(Failure::Refused(format!(
            "{place} has no snapshot of the origin '{given}', only of '{found}'"
        )));
    }
    let owner = args.owner.as_deref();
    let pruned = backup::prune::prune(
        &mut catalog,
        Retention { keep: args.keep, window: args.window, owner, taken: None },
        args.dry_run,
    )
    .await?;
    if args.store.output == Output::Json {
        terminal.json(&pruned)?;
        return Ok(Exit::Done);
    }
    let segments =
        pruned.deleted_segments.filter(|count| *count > 0).map(|count| counted(count as u64, "segment"));
    for name in pruned.deleted.iter().chain(&segments) {
        terminal.line(&format!("{} {name}", if args.dry_run { "Would delete" } else { "Deleted" }))?;
    }
    terminal.line(&format!("Kept: {}.", counted(pruned.kept.len() as u64, "snapshot")))?;
    let others = catalog.snapshots.iter().filter(|one| one.manifest.owner.as_deref() != owner).count() as u64;
    if others > 0 {
        terminal.paragraph("", &format!("Of these, another --owner has {}.", grouped(others)))?;
    }
    catalog.about_unclaimed().iter().try_for_each(|warning| terminal.paragraph("", warning))?;
    for (name, why) in &catalog.unreadable {
        let advice = if catalog.unknown.contains_key(name) {
            "that snapshot stays"
        } else {
            "delete that snapshot's objects yourself"
        };
        terminal.paragraph("! ", &format!("{why}; {advice}"))?;
    }
    Ok(Exit::Done)
}
