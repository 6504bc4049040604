//! What `take`, `verify` and `restore` share: they can be interrupted, and they always end with a report.

use std::sync::Arc;

use futures_util::future::Either;
use rustix::fs::Mode;
use serde::Serialize;
use tokio::signal::unix::{SignalKind, signal};

use super::args::{Common, StoreArgs};
use super::bar::Bar;
use super::ending::{Ending, interrupted};
use crate::backup::catalog::Catalog;
use crate::backup::copy::{Copied, Plan, Request, Summary, Trace};
use crate::backup::fleet::Fleet;
use crate::backup::store::Store;
use crate::backup::{self, Screen};
use crate::console::table::Terminal;
use crate::console::{Exit, Failure, Output};
use crate::types::backup::{LARGEST_REPORT, Operation, Report};
use crate::types::explanation::counted;

pub(super) struct Session<'a> {
    common: &'a Common,
    bar: Arc<Bar>,
    pub(super) screen: Screen,
    pub(super) report: Report,
    pub(super) copied: Option<Copied>,
    pub(super) plan: Option<Plan>,
    /// Of a restore into a folder.
    pub(super) summary: Option<Summary>,
    /// The snapshot that undoes an exact restore.
    pub(super) undo: Option<String>,
    /// The copy that is cleaned up at the end, also after a signal.
    pub(super) request: Option<Arc<Request>>,
    pub(super) trace: Trace,
    /// Only for a restore into running servers.
    pub(super) ending: Option<Ending>,
    pub(super) point: Option<Reached>,
    pub(super) remarks: Remarks,
    /// The daemons that get the report.
    pub(super) fleet: Option<Fleet>,
    /// What is printed at the end, also after a failure.
    pub(super) sentences: Vec<String>,
    store: Option<Store>,
}

#[derive(Serialize)]
struct Printed<'a> {
    #[serde(flatten)]
    report: &'a Report,
    #[serde(flatten)]
    remarks: Option<&'a Remarks>,
    #[serde(skip_serializing_if = "Option::is_none")]
    copied: Option<Copied>,
    #[serde(skip_serializing_if = "Option::is_none")]
    plan: Option<&'a Plan>,
    #[serde(skip_serializing_if = "Option::is_none")]
    summary: Option<&'a Summary>,
    #[serde(skip_serializing_if = "Option::is_none")]
    target: Option<&'a Ending>,
    #[serde(skip_serializing_if = "Option::is_none")]
    undo: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    point: Option<&'a Reached>,
}

/// What `--output json` says about the source.
#[derive(Default, Serialize)]
pub(super) struct Remarks {
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) dry_run: bool,
    /// After a dry run, the servers or files that a snapshot would come from.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) sources: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    scans: Vec<backup::import::Scanned>,
    #[serde(skip_serializing_if = "Option::is_none")]
    origin: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    imported: Option<backup::import::Account>,
}

/// The point of a continuous backup that is restored.
#[derive(Serialize)]
pub(super) struct Reached {
    pub(super) time_ms: Option<u64>,
    pub(super) position: Option<String>,
    pub(super) keys: u64,
}

impl<'a> Session<'a> {
    pub(super) fn new(command: Operation, group: &str, stored_as: &str, common: &'a Common) -> Self {
        protect_files();
        let report = new_report(command, group, stored_as, &common.store);
        let bar = Arc::new(Bar::new());
        Self {
            common,
            screen: bar.clone(),
            bar,
            report,
            copied: None,
            plan: None,
            summary: None,
            undo: None,
            request: None,
            trace: Trace::default(),
            ending: None,
            point: None,
            remarks: Remarks::default(),
            fleet: None,
            sentences: Vec::new(),
            store: None,
        }
    }

    /// Reads what the store has of the group.
    pub(super) async fn catalog(&mut self) -> Result<Catalog, Failure> {
        backup::store::check_name(&self.report.stored_as)?;
        let creates = self.report.command == Operation::Take && !self.remarks.dry_run;
        let store = self.store.insert(self.common.store.open(creates)?);
        let mut catalog = Catalog::read(&store.folder(&self.report.stored_as)?).await?;
        // In a restore it names the source, and a snapshot of the target may have another origin.
        if self.report.command == Operation::Take {
            catalog.claim(self.common.store.origin()?);
        }
        Ok(catalog)
    }

    /// Makes the report describe this snapshot.
    pub(super) fn describe(&mut self, catalog: &Catalog, index: usize) {
        describe(&mut self.report, catalog, index);
        self.remarks.origin.clone_from(&catalog.snapshots[index].origin);
    }

    pub(super) fn note_oldest(&mut self, catalog: &Catalog) {
        self.report.oldest = oldest(catalog);
    }

    /// What was read from the files in `--file`.
    pub(super) fn imported(&self) -> Option<&backup::import::Account> {
        self.bar.account()
    }

    /// Makes room on the terminal for a question.
    pub(super) fn clear(&self) {
        self.bar.clear();
    }

    /// Runs `work` until it ends or a signal arrives, and reports.
    pub(super) async fn run(
        mut self,
        terminal: &mut Terminal,
        work: impl AsyncFnOnce(&mut Self, &mut Terminal) -> Result<(), Failure>,
    ) -> Result<Exit, Failure> {
        let signalled = match self.ending {
            Some(_) => Either::Left(interrupted(self.trace.clone(), self.screen.clone())?),
            None => Either::Right(signalled()?),
        };
        let mut outcome = tokio::select! {
            outcome = work(&mut self, terminal) => outcome,
            name = signalled => Err(Failure::Refused(format!("interrupted by {name}"))),
        };
        if let Some(request) = &self.request {
            request.clean_up(&self.screen).await;
        }
        self.bar.clear();
        if let Some(ending) = &mut self.ending {
            ending.conclude(&self.trace, self.undo.as_deref());
            if let Some(copied) = &mut self.copied {
                copied.evicted = self.trace.evicted();
            }
            outcome = outcome.map_err(|failure| ending.explain(failure));
            let deleted =
                self.copied.map(|copied| copied.deleted).filter(|keys| *keys > 0 && outcome.is_err());
            self.sentences.extend(deleted.map(|keys| format!("Deleted at least {}.", counted(keys, "key"))));
        }
        let summary = self.plan.as_ref().zip(self.copied).map(|(plan, copied)| plan.account(&copied));
        let summary = summary.or(self.summary.take());
        self.remarks.scans = self.bar.scans();
        self.report.error = outcome.as_ref().err().map(ToString::to_string);
        self.remarks.imported = self.bar.account().cloned();
        self.report.ended_ms = backup::millis(backup::now());
        let short = shortened(self.report.clone(), self.point.as_ref(), self.undo.as_deref());
        let saved = self.common.report_file.as_ref().map_or(Ok(()), |path| {
            let failed = |error| {
                Failure::Refused(format!("failed to write the report to '{}': {error}", path.display()))
            };
            std::fs::write(path, &short).map_err(failed)
        });
        if let Some(fleet) = &self.fleet {
            fleet.report(&self.report.group, &short, &*self.screen).await;
        }
        if let Some(store) = &self.store {
            store.settle().await;
        }
        let printed = match self.common.store.output {
            Output::Json => terminal.json(&Printed {
                report: &self.report,
                remarks: Some(&self.remarks),
                copied: self.copied,
                plan: self.plan.as_ref(),
                summary: summary.as_ref(),
                target: self.ending.as_ref(),
                undo: self.undo.as_deref(),
                point: self.point.as_ref(),
            }),
            Output::Text => {
                self.sentences.iter().try_for_each(|sentence| terminal.paragraph("", sentence)).and_then(
                    |()| self.ending.iter().try_for_each(|end| end.print(summary.as_ref(), terminal)),
                )
            }
        };
        outcome.and(saved).and(printed.map_err(Failure::from)).map(|()| Exit::Done)
    }
}

/// Catches SIGINT and SIGTERM from now on. The future gives the name of the first.
pub(super) fn signalled() -> std::io::Result<impl Future<Output = &'static str>> {
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    // The handler outlasts the listener. A write beyond the file size limit then fails, as on a full disk.
    drop(signal(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw()))?);
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => "SIGINT",
            _ = terminate.recv() => "SIGTERM",
        }
    })
}

/// Snapshots, segments and restored files hold all the data.
pub(super) fn protect_files() {
    let given = rustix::process::umask(Mode::empty());
    rustix::process::umask(given | Mode::WGRP | Mode::RWXO);
}

pub(super) fn new_report(command: Operation, group: &str, stored_as: &str, store: &StoreArgs) -> Report {
    Report {
        command,
        group: group.to_owned(),
        store: store.location().map(|location| location.to_string()).unwrap_or_default(),
        stored_as: stored_as.to_owned(),
        ended_ms: 0,
        error: None,
        snapshot: None,
        previous_keys: None,
        oldest: None,
        sha256: None,
        shard_count: None,
        not_pruned: None,
        no_backup: false,
        needed_memory: None,
        reused_from: None,
        deleted: Vec::new(),
    }
}

/// Makes a report describe this snapshot.
pub(super) fn describe(report: &mut Report, catalog: &Catalog, index: usize) {
    let snapshot = &catalog.snapshots[index];
    let mut earlier =
        catalog.snapshots[..index].iter().filter(|one| one.manifest.owner == snapshot.manifest.owner);
    report.previous_keys = earlier.next_back().map(|previous| previous.manifest.server.keys());
    report.snapshot = Some(snapshot.summary());
    let manifest = &snapshot.manifest;
    report.shard_count = Some(manifest.shards.len()).filter(|count| *count > 0);
    report.sha256 = manifest.shards.is_empty().then(|| manifest.stored.sha256.clone());
    report.oldest = oldest(catalog);
}

fn oldest(catalog: &Catalog) -> Option<String> {
    catalog.names().min().cloned()
}

/// The report as JSON, with as much of its error as the limit allows.
pub(super) fn shortened(mut report: Report, point: Option<&Reached>, undo: Option<&str>) -> String {
    loop {
        let json = serde_json::to_string(&Printed {
            report: &report,
            remarks: None,
            copied: None,
            plan: None,
            summary: None,
            target: None,
            undo,
            point,
        })
        .unwrap_or_default();
        let longest = [
            report.error.as_mut(),
            report.not_pruned.as_mut(),
            Some(&mut report.store),
            Some(&mut report.group),
            Some(&mut report.stored_as),
        ];
        if json.len() <= LARGEST_REPORT || !shorten_longest(longest.into_iter().flatten()) {
            return json;
        }
    }
}

/// False if all are empty.
pub(super) fn shorten_longest<'a>(texts: impl Iterator<Item = &'a mut String>) -> bool {
    let longest = texts.filter(|text| !text.is_empty()).max_by_key(|text| text.len());
    longest.map(|text| text.truncate(text.floor_char_boundary(text.len() * 3 / 4))).is_some()
}
