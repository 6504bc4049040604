//! `vedette restore`.

use std::path::Path;
use std::sync::Arc;

use super::args::RestoreArgs;
use super::commands::{Line, is_read_once};
use super::copy_text::{consequences, details, summary};
use super::ending::Ending;
use super::session::{Reached, Session};
use super::times::is_latest;
use super::{UNCHANGED, direct, undo};
use crate::backup;
use crate::backup::catalog::{Catalog, Snapshot, backups, much_larger};
use crate::backup::copy::{Breaks, Copied, Copier, Request, Summary};
use crate::backup::fleet::Nodes;
use crate::backup::foresee::foresee;
use crate::backup::format::Manifest;
use crate::backup::restore::{Folder, Loader, Opened};
use crate::backup::shards::{self, Choice};
use crate::backup::stage::{Staged, stage};
use crate::backup::stream::point::{Chosen, Point, choose};
use crate::backup::stream::stamp;
use crate::console::confirm::confirmed;
use crate::console::table::Terminal;
use crate::console::{Exit, Failure, Output};
use crate::types::backup::Operation;
use crate::types::explanation::{counted, grouped, size, span};

pub(in crate::console) async fn restore(
    args: &RestoreArgs,
    terminal: &mut Terminal,
) -> Result<Exit, Failure> {
    let mut session = Session::new(Operation::Restore, &args.name, &args.name, &args.common);
    session.remarks.dry_run = args.copy.dry_run;
    session.ending = args.into.is_none().then(Ending::default);
    let work = async |session: &mut Session<'_>, terminal: &mut Terminal| {
        if args.source.node.is_some() && !args.live {
            return Err(Failure::Usage(
                "--node is the source for --live; the target belongs in --into-node".to_owned(),
            ));
        }
        if args.import.scan && !args.live && !args.copy.exact && !args.copy.has_undo() {
            let text = "--scan is for the source of --live, or for the snapshot that undoes --exact";
            return Err(Failure::Usage(text.to_owned()));
        }
        match &args.into {
            Some(path) => into_folder(args, path, session).await,
            None => into_server(args, session, terminal).await,
        }
    };
    session.run(terminal, work).await
}

/// What is restored.
struct Selected {
    catalog: Catalog,
    index: usize,
    /// `None` for a snapshot alone.
    point: Option<Chosen>,
    /// The temporary store, if the data are not from the user's.
    staged: Option<Staged>,
}

impl Selected {
    fn described(&self) -> String {
        let manifest = &self.catalog.snapshots[self.index].manifest;
        let age = |time: u64| {
            let age = backup::millis(backup::now()).checked_sub(time);
            age.map(|age| format!(" ({} old)", span(age))).unwrap_or_default()
        };
        if self.staged.is_some() {
            return format!("the data of {}{}", direct::sender(manifest), age(backup::millis(manifest.time)));
        }
        let Some(point) = &self.point else {
            return format!("snapshot {}{}", manifest.name, age(backup::millis(manifest.time)));
        };
        let when = match (&point.found, point.time_ms) {
            (Some(found), _) => format!(
                "before {}{}",
                found.command,
                found.by_ms.map(|time| format!(" at {}{}", stamp(time), age(time))).unwrap_or_default()
            ),
            (None, Some(time)) => format!("of {}{}", stamp(time), age(time)),
            (None, None) => "at that position".to_owned(),
        };
        format!("the state {when}, from snapshot {} and {} of writes", manifest.name, size(point.bytes))
    }

    /// Another snapshot would lack the writes of a point.
    fn explain(&self, error: backup::Error) -> backup::Error {
        let name = &self.catalog.snapshots[self.index].manifest.name;
        if self.point.is_some() { error } else { self.catalog.with_alternative(name, error) }
    }
}

async fn select(args: &RestoreArgs, loader: &Loader, session: &mut Session<'_>) -> Result<Selected, Failure> {
    let (mut catalog, base) =
        (session.catalog().await?, args.snapshot.as_deref().filter(|name| !is_latest(name)));
    super::origin::select(args, base, &mut catalog, &session.screen).await?;
    if base.is_none() && args.point.point().is_none() {
        backup::stream::rebuilt::skip_empty(&mut catalog, Some(loader), &session.screen).await?;
    }
    let point = match args.point.point().or_else(|| args.snapshot.is_none().then_some(Point::Newest)) {
        Some(point) if !catalog.is_unused() => {
            choose(&mut catalog, &point, base, &loader.identities, &session.screen).await?
        }
        Some(_) | None => None,
    };
    let index = point.as_ref().map_or_else(|| catalog.choose(base), |point| Ok(point.index))?;
    if base.is_none() && point.is_none() {
        undo::note_if_skipped(&catalog, &session.screen);
    }
    session.describe(&catalog, index);
    session.point = point.as_ref().map(|Chosen { time_ms, position, .. }| Reached {
        time_ms: *time_ms,
        position: position.as_ref().map(ToString::to_string),
        keys: 0,
    });
    let (keys, is_newest) =
        (catalog.snapshots[index].manifest.server.keys(), base.is_none() && args.point.point().is_none());
    if let Some(larger) = much_larger(backups(&catalog.snapshots[..index]), keys).filter(|_| is_newest) {
        let (name, more) = (&larger.manifest.name, grouped(larger.manifest.server.keys()));
        let times = if point.is_some() { ". 'vedette backup list' shows the times after it." } else { "" };
        session.screen.note(&format!(
            "The newest snapshot has only {}. An older one has {more}: --snapshot {name}{times}",
            counted(keys, "key")
        ));
    }
    direct::warn_if_scanned(&catalog.snapshots[index].manifest, &session.screen);
    Ok(Selected { catalog, index, point, staged: None })
}

/// Completes the report of a point. The newest state may be the one after the mistake.
fn note_keys(args: &RestoreArgs, (keys, before): (u64, u64), session: &mut Session<'_>) {
    let Some(point) = &mut session.point else { return };
    point.keys = keys;
    if args.point.point().is_none() && args.copy.selection().is_all() && before > keys.saturating_mul(2) {
        session.screen.note(&format!(
            "The newest state has only {}, and the snapshot before it {}. --before FLUSHALL or --time selects an earlier one.",
            counted(keys, "key"),
            grouped(before)
        ));
    }
}

/// `None` for a dry run. The inner error is the name of a data file in the folder.
fn open_folder(args: &RestoreArgs, path: &Path) -> Result<Result<Option<Folder>, String>, Failure> {
    if args.copy.dry_run {
        return Ok(Folder::inspect(path, args.shard.is_some())?.map_or(Ok(None), Err));
    }
    let opened = if args.shard.is_some() { Folder::open_for_shard(path) } else { Folder::open(path) };
    Ok(match opened? {
        Opened::Empty(folder) => Ok(Some(folder)),
        Opened::HasData(file) => Err(file),
    })
}

/// Returns words for the data, and their manifest. `None` if the source lacks the shard. Without a folder it only checks.
async fn write_files(
    args: &RestoreArgs,
    loader: &Loader,
    (choice, mut folder): (Choice, Option<Folder>),
    session: &mut Session<'_>,
) -> Result<Option<(String, Manifest)>, Failure> {
    if let Some(source) = direct::source(args)? {
        session.report.store.clear();
        let cloned = if let Some(folder) = folder {
            let cloned = shards::clone_files(loader, &source, choice, folder, &session.screen).await;
            let cloned = cloned.inspect_err(|error| session.report.needed_memory = error.needed_memory())?;
            session.report.snapshot = cloned.clone().map(|manifest| Snapshot::from(manifest).summary());
            cloned.inspect(|one| direct::warn_if_scanned(one, &session.screen))
        } else {
            let whole = foresee(&source, &session.screen).await?;
            let part = choice.part_of_source(&whole)?.map(|part| whole.parts().swap_remove(part));
            session.remarks.sources.extend(part.as_ref().map(direct::sender));
            part
        };
        return Ok(cloned.map(|one| (format!("the data of {}", direct::sender(&one)), one)));
    }
    let selected = select(args, loader, session).await?;
    let (catalog, index) = (&selected.catalog, selected.index);
    let whole = &catalog.snapshots[index].manifest;
    let Some(part) = choice.part_of(whole, folder.as_mut())? else { return Ok(None) };
    let stored = whole.parts().swap_remove(part);
    let written = match folder {
        Some(folder) => loader.write_files(catalog, (index, part), folder, &session.screen).await,
        None => loader.check(&stored).await.map(|()| stored.clone()),
    };
    let written = written.inspect_err(|error| session.report.needed_memory = error.needed_memory());
    let written = written.map_err(|error| selected.explain(error))?;
    note_keys(args, (written.server.keys(), stored.server.keys()), session);
    let shard = args.shard.map(|shard| format!("shard {shard} of ")).unwrap_or_default();
    Ok(Some((shard + &selected.described(), written)))
}

async fn into_folder(args: &RestoreArgs, path: &Path, session: &mut Session<'_>) -> Result<(), Failure> {
    let place = path.display();
    let choice = Choice::new(args.shard, args.shards)?;
    let folder = match open_folder(args, path)? {
        Ok(folder) => folder,
        Err(file) if args.skip_if_data => {
            session.sentences.push(format!("Nothing was restored: {place} has data already ({file})."));
            return Ok(());
        }
        Err(file) => {
            return Err(Failure::Refused(format!(
                "{place} has data already ({file}): stop its server and move the data away, or name another folder"
            )));
        }
    };
    let loader = args.common.loader()?;
    if args.if_exists && super::rebuilt::has_no_backup(&args.common, session).await? {
        let store = &session.report.store;
        session.sentences.push(format!("Nothing was restored: {store} has no backup of '{}'.", args.name));
        return Ok(());
    }
    let restored = write_files(args, &loader, (choice, folder), session).await?;
    let Some((what, manifest)) = restored else {
        let shard = args.shard.unwrap_or_default();
        session.sentences.push(format!(
            "Nothing was restored: the source has no shard {shard}, so a server in {place} starts without slots."
        ));
        return Ok(());
    };
    if args.copy.dry_run {
        let keys = counted(manifest.server.keys(), "key");
        let before = if session.point.is_some() { " before the replay of the writes" } else { "" };
        session.sentences.push(format!("A run would restore {what} into {place}: about {keys}{before}."));
        session.sentences.push(UNCHANGED.to_owned());
        return Ok(());
    }
    let (server, needed) = (&manifest.server, manifest.server.databases_needed());
    let (directive, default, cluster) = match args.shard {
        Some(_) => ("cluster-databases", 1, " With 'cluster-enabled yes' it has the shard's slots."),
        None => ("databases", 16, ""),
    };
    let databases =
        if needed > default { format!(" It needs '{directive} {needed}' or more.") } else { String::new() };
    let then = if session.point.is_some() { "then" } else { "when it was taken" };
    let old = if server.is_before_7() { " Before Redis 7.0, start it with 'appendonly no'." } else { "" };
    session.sentences.push(format!(
        "Restored {what} into {place}. It had about {} {then}, in {}. Start {} or later with this folder as its 'dir', and with the default file names.{databases}{old}{cluster}",
        counted(server.keys(), "key"),
        size(manifest.rdb_bytes),
        server.program(),
    ));
    let summary = Summary::of_file(server.keys(), session.imported());
    session.sentences.push(summary.text());
    session.summary = Some(summary);
    Ok(())
}

async fn into_server(
    args: &RestoreArgs,
    session: &mut Session<'_>,
    terminal: &mut Terminal,
) -> Result<(), Failure> {
    if !args.yes && !args.copy.dry_run && !args.common.store.output.allows_questions() {
        return Err(Failure::Usage(
            "it can't ask for confirmation without a terminal, or with --output json: add --yes".to_owned(),
        ));
    }
    let nodes = match &args.into_node {
        Some(node) => Nodes::One(node.address.clone()),
        None => Nodes::OfGroup(args.common.logins.fleet()?, args.into_group.clone().unwrap_or_default()),
    };
    let request = Arc::new(Request {
        nodes,
        login: args.common.logins.node_login(args.into_node.as_ref())?,
        selection: args.copy.selection(),
        replace: args.copy.replace || args.copy.exact,
        is_exact: args.copy.exact,
        has_undo: args.copy.has_undo(),
        needs_snapshot: args.copy.has_undo() && !args.import.scan,
        has_temporary_keys: false.into(),
        breaks: Breaks::default(),
        trace: session.trace.clone(),
    });
    session.request = Some(request.clone());
    let mut loader = args.common.loader()?;
    let selected = match direct::source(args)? {
        Some(source) => {
            let (folder, catalog) = stage(&source, &mut loader, &session.screen).await?;
            direct::warn_if_scanned(&catalog.snapshots[0].manifest, &session.screen);
            Selected { catalog, index: 0, point: None, staged: Some(folder) }
        }
        None => select(args, &loader, session).await?,
    };
    let manifest = &selected.catalog.snapshots[selected.index].manifest;
    let found = selected.point.as_ref().and_then(|point| point.found.as_ref());
    if let Some(flushed) = found.filter(|found| found.command == "FLUSHDB").and_then(|found| found.database) {
        let databases = &request.selection.databases;
        if databases.is_empty() {
            session.screen.note(&format!(
                "That FLUSHDB has emptied database {flushed}. --db {flushed} changes no other."
            ));
        } else if !databases.contains(&flushed) {
            return Err(Failure::Refused(format!(
                "the last FLUSHDB has emptied database {flushed}, which is not in --db; 'vedette backup find --command \
                 FLUSHDB' shows the --position of each one"
            )));
        }
    }
    let copier = Copier::prepare(&request, &selected.catalog, selected.index, &loader, &session.screen).await;
    let mut copier = copier.map_err(|error| selected.explain(error))?;
    if let Some(account) = session.imported() {
        copier.add_import(account);
    }
    let plan = session.plan.insert(copier.plan().clone()).clone();
    note_keys(args, (plan.total.selected, manifest.server.keys()), session);
    // A restore that has ended before its first key leaves nothing to undo, which is no mistake.
    let is_undo = selected.catalog.snapshots[selected.index].is_of_target();
    if !request.selection.is_all() && plan.total.selected + plan.total.extra == 0 && !is_undo {
        let what = if selected.point.is_some() {
            "that state".to_owned()
        } else if selected.staged.is_some() {
            direct::sender(manifest)
        } else {
            format!("snapshot {}", manifest.name)
        };
        let options = args.copy.selecting().join(" ");
        return Err(Failure::Refused(format!("{what} has no key that matches {options} and hasn't expired")));
    }
    session.clear();
    if args.common.store.output == Output::Text {
        terminal.paragraph("", &format!("Loaded {}. {}", selected.described(), consequences(&plan, args)))?;
        details(&plan, args).iter().try_for_each(|line| terminal.paragraph("", line))?;
    }
    if args.copy.dry_run {
        session.sentences.push(format!("A run would give this. {}", plan.summary.text()));
        session.sentences.push(UNCHANGED.to_owned());
        return Ok(());
    }
    if !args.yes {
        let question = if args.copy.exact { "Roll back?" } else { "Copy them?" };
        // On a thread of its own, so that Ctrl-C works.
        let answer =
            tokio::task::spawn_blocking(|| confirmed(question)).await.map_err(std::io::Error::other)?;
        if !answer? {
            return Err(Failure::Refused("nothing was copied".to_owned()));
        }
    }
    copy(args, (&request, &selected), copier, session).await
}

/// Stores the snapshot for an undo, says the next commands, and copies.
async fn copy(
    args: &RestoreArgs,
    (request, selected): (&Request, &Selected),
    copier: Copier<'_>,
    session: &mut Session<'_>,
) -> Result<(), Failure> {
    let (manifest, plan) = (&selected.catalog.snapshots[selected.index].manifest, copier.plan().clone());
    let (line, mut ending) = (Line::parse(&Vec::from_iter(std::env::args_os())), Ending::default());
    if args.copy.has_undo() {
        let stored = selected.staged.is_none().then(|| &selected.catalog.snapshots[selected.index]);
        let taken = undo::take(args, request, stored, session).await?;
        let keeps_server = undo::reads_format(&manifest.rdb_magic, &taken.rdb_magic);
        if let Some(line) = &line {
            let is_encrypted = !taken.recipients.is_empty();
            ending.undo_command = Some(line.undoing(&taken.name, is_encrypted, keeps_server));
            ending.excluded_command = line.adding_excluded(&taken.name, is_encrypted, keeps_server);
        }
        ending.only_undo_deletes = !args.copy.exact;
    }
    let pipes = args.import.file.iter().flatten().filter(|path| is_read_once(path));
    ending.inputs_to_repeat = pipes.map(|path| path.display().to_string()).collect();
    let pinned = selected.staged.is_none().then_some(copier.options.as_str());
    ending.finish_command = line.map(|line| line.finishing(pinned, args.copy.has_undo()));
    let screen = session.screen.clone();
    session.ending.insert(ending).announce(&screen);
    let copied = session.copied.insert(Copied::default());
    copier.run(copied, &screen).await?;
    session.sentences.push(summary(copied, &plan, args));
    Ok(())
}
