//! Copies the keys of a snapshot to running primaries. It changes no role, and only an exact restore deletes keys.
//!
//! One scratch server runs at a time. So each shard of a cluster's snapshot is loaded twice: all are checked before the
//! first key is written.

mod confirm;
mod exact;
pub(crate) mod functions;
mod memory;
mod pages;
mod plan;
mod request;
mod selection;
mod summary;
mod survey;
mod unmatched;

use std::ffi::OsString;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;

use self::pages::Pages;
use self::plan::Goal;
pub use self::plan::{Counts, Plan};
use self::request::Links;
pub use self::request::Request;
pub use self::selection::Selection;
pub use self::summary::Summary;
use self::survey::Survey;
use self::unmatched::Unmatched;
use super::catalog::{Catalog, Snapshot};
use super::format::FILE;
use super::import::Account;
pub use super::peer::Breaks;
use super::peer::items;
use super::restore::Loader;
use super::scratch::{Program, Scratch};
use super::store::Store;
use super::targets::Targets;
pub use super::transfer::Copied;
use super::transfer::copy_keys;
pub use super::transfer::trace::{State, Trace};
use super::{Error, Screen, Work};
use crate::protocol::cluster::Slots;
use crate::protocol::resp::Reply;

/// The failovers and broken connections after which a comparison or a copy begins again.
const MOST_FAULTS: usize = 3;
/// The time for a primary to execute what it has received on a connection that has broken.
const PAUSE: Duration = Duration::from_millis(500);

/// A snapshot, and primaries that can take it.
pub struct Copier<'a> {
    request: &'a Request,
    loader: &'a Loader,
    store: &'a Store,
    /// The options that select the same data again.
    pub options: String,
    targets: Targets,
    /// The first primary's directives for encodings, as far as it shows them.
    encodings: Vec<(&'static str, String)>,
    parts: Vec<Part>,
    /// The scratch server, and the number of its part.
    loaded: Option<(usize, Scratch)>,
    survey: Survey,
    plan: Plan,
}

/// An RDB file that the copy needs.
struct Part {
    snapshot: Snapshot,
    slots: Slots,
    /// Its selected keys at the time of the survey.
    selected: u64,
}

impl<'a> Copier<'a> {
    /// Loads the snapshot, and checks that the primaries can take it. Changes nothing there.
    pub async fn prepare(
        request: &'a Request,
        catalog: &'a Catalog,
        index: usize,
        loader: &'a Loader,
        screen: &Screen,
    ) -> Result<Self, Error> {
        let mut targets = request.targets(screen).await?;
        let is_cluster = targets.is_cluster;
        for _ in 0..MOST_FAULTS {
            match Self::compare((request, targets), (catalog, index), loader, screen).await {
                Err(error) if request.breaks.take() => screen.note(&format!("Trying again: {error}")),
                result => return result,
            }
            targets = request.targets_again(is_cluster, screen).await?;
        }
        Self::compare((request, targets), (catalog, index), loader, screen).await
    }

    async fn compare(
        (request, targets): (&'a Request, Targets),
        (catalog, index): (&'a Catalog, usize),
        loader: &'a Loader,
        screen: &Screen,
    ) -> Result<Self, Error> {
        let whole = &catalog.snapshots[index];
        let mut copy = Self {
            request,
            loader,
            store: &catalog.store,
            options: whole
                .replays
                .first()
                .map_or_else(|| format!("--snapshot {}", whole.manifest.name), |one| one.options.clone()),
            targets,
            encodings: Vec::new(),
            parts: Vec::new(),
            loaded: None,
            survey: Survey::default(),
            plan: Plan::default(),
        };
        copy.survey.facts.unmatched = Unmatched::new(&request.selection);
        if let Some(first) = copy.targets.connect().await?.first_mut() {
            for name in memory::ENCODINGS {
                copy.encodings.extend(first.setting(name).await?.map(|value| (name, value)));
            }
        }
        let slots = whole.manifest.slots().map_err(Error::Damaged)?;
        for (number, (snapshot, slots)) in whole.parts().into_iter().zip(slots).enumerate() {
            copy.loaded = None;
            let scratch = copy.load(&snapshot, screen).await?;
            if number == 0 {
                // Loading takes time, in which a primary may have changed.
                copy.targets = request.targets(screen).await?;
            }
            let mut links = request.links(&scratch, &copy.targets, screen).await?;
            let (own, earlier) = (scratch.node.server(), copy.survey.facts.total.selected);
            // During a replay no key expires.
            let loaded = scratch.node.parsed().files.loaded_keys.filter(|_| snapshot.replays.is_empty());
            let stored = loaded.map_or_else(|| own.keys(), |loaded| loaded + scratch.expired());
            copy.survey.add((request, &copy.targets), (&own, &slots, stored), &mut links, screen).await?;
            if request.selection.has_functions() {
                copy.read_the_rest(&mut links, screen).await?;
            }
            let selected = copy.survey.facts.total.selected - earlier;
            if selected > 0 || request.is_exact {
                copy.loaded = Some((copy.parts.len(), scratch));
                copy.parts.push(Part { snapshot, slots, selected });
            }
        }
        // Without the primary's encodings, the scratch server may need much more than the original server did.
        let original: u64 = whole.parts().iter().map(|part| part.manifest.server.memory).sum();
        let is_bound = copy.encodings.is_empty() && whole.replays.is_empty() && original > 0;
        if copy.survey.facts.needs_temporary_keys {
            copy.survey.discount_temporary_keys(&copy.targets).await?;
        }
        if request.selection.has_functions() {
            copy.survey.add_libraries(request, &copy.targets).await?;
        }
        if request.needs_snapshot {
            copy.survey.check_snapshot(request, &copy.targets).await?;
        }
        let goal = Goal {
            address: &copy.targets.address,
            is_cluster: copy.targets.is_cluster,
            primaries: &Vec::from_iter(copy.targets.primaries.iter().map(|one| &one.before)),
            replace: request.replace,
            is_exact: request.is_exact,
            has_undo: request.has_undo,
            is_all: request.selection.is_all(),
            has_functions: request.selection.has_functions(),
            is_from_file: whole.manifest.server.role == FILE,
            is_scanned: whole.manifest.is_scanned(),
            most_bytes: is_bound.then_some(original),
        };
        copy.plan = plan::decide(&copy.survey.facts, &goal)?;
        Ok(copy)
    }

    pub const fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Counts the keys of `--file` that didn't get into the snapshot.
    pub fn add_import(&mut self, account: &Account) {
        self.plan.summary = self.plan.summary.with_import(account);
        self.plan.expired += account.keys_expired;
        if self.request.selection.is_all() {
            self.plan.steps.expired_at_start += account.keys_expired;
        }
    }

    /// Starts a scratch server that stores values as the primaries do.
    async fn load(&self, part: &Snapshot, screen: &Screen) -> Result<Scratch, Error> {
        let (origin, target) = (&part.manifest.server, self.targets.primaries[0].before.server());
        // Stored writes may use commands that only their own product has.
        let product = if part.replays.is_empty() { &target.product } else { &origin.product };
        let (program, mut empty) = self.loader.choose(&part.manifest.rdb_magic, origin, product).await?;
        let mut arguments = Vec::new();
        for (name, value) in &self.encodings {
            // A server doesn't start with a directive of a later version.
            if empty.client.ask(&["CONFIG", "SET", name, value]).await.is_ok() {
                arguments.extend([OsString::from(format!("--{name}")), value.into()]);
            }
        }
        drop(empty);
        arguments.extend_from_slice(&self.loader.program.arguments);
        let program = Program { given: Some(program), arguments };
        Loader { identities: self.loader.identities.clone(), program }
            .load(self.store, part, None, screen)
            .await
    }

    /// Reads what a snapshot has besides keys.
    async fn read_the_rest(&mut self, links: &mut Links, screen: &Screen) -> Result<(), Error> {
        for (name, library) in functions::describe(&mut links.from.peer).await?? {
            if self.targets.primaries.iter().any(|one| one.before.server().is_before_7()) {
                return Err(Error::Failed(format!(
                    "nothing was copied, because {} is older than Redis 7.0, and can't take the library '{name}'; \
                     --keys '*' leaves out the functions",
                    self.targets.address
                )));
            }
            let code = library.code.clone();
            if self.survey.facts.libraries.entry(name.clone()).or_insert(library).code != code {
                screen
                    .note(&format!("The shards have different libraries '{name}': the first one is copied."));
            }
        }
        let indexes = links.from.peer.try_ask(&[b"FT._LIST"]).await?;
        for index in items(&indexes).iter().filter_map(Reply::text) {
            screen.note(&format!("The search index '{index}' isn't copied: create it with FT.CREATE."));
        }
        Ok(())
    }

    /// Copies, and waits until the replicas have it. `copied` is also right after an error.
    pub async fn run(mut self, copied: &mut Copied, screen: &Screen) -> Result<(), Error> {
        // The user may have taken long to answer.
        let present = self.request.targets_again(self.targets.is_cluster, screen).await?;
        self.targets.check_unchanged(&present)?;
        self.request.note_evictions(&present);
        self.targets = present;
        self.request.has_temporary_keys.store(self.plan.steps.needs_temporary_keys, Ordering::Relaxed);
        let mut result = self.attempt(false, copied, screen).await;
        let is_clean = result.is_ok();
        if result.is_err() && self.has_changed_nothing(copied) {
            self.request.trace.set(State::Unchanged);
        }
        for _ in 0..MOST_FAULTS {
            let Err(error) = &result else { break };
            let has_broken = self.request.breaks.take();
            if has_broken {
                sleep(PAUSE).await;
            }
            let Ok(new) = self.request.targets_again(self.targets.is_cluster, screen).await else { break };
            // In both cases it is unknown which keys the primary has received.
            if self.targets.check_unchanged(&new).is_err() {
                screen.note(&format!(
                    "Beginning again at {}, because a primary has changed: {error}",
                    new.address
                ));
                self.targets = new;
            } else if has_broken {
                screen.note(&format!("Beginning again: {error}"));
            } else {
                break;
            }
            result = self.attempt(true, copied, screen).await;
            // The keys of an earlier attempt didn't exist before the command.
            let earlier = copied.existed.saturating_sub(self.plan().total.existing);
            copied.keys += earlier;
            copied.existed -= earlier;
        }
        self.request.has_temporary_keys.fetch_and(!is_clean, Ordering::Relaxed);
        result?;
        let checked = self.plan.account(copied).check();
        let complete = if copied.evicted > 0 { State::Evicted } else { State::Restored };
        self.request.trace.set(if checked.is_ok() { complete } else { State::Partial });
        checked
    }

    /// Whether a full primary has refused the first writes. After other errors, writes may be uncounted.
    fn has_changed_nothing(&self, copied: &Copied) -> bool {
        let facts = &self.survey.facts;
        let has_old_libraries = facts.old_libraries.iter().flatten().any(|old| !old.is_empty());
        let has_libraries = !facts.libraries.is_empty() || (self.request.is_exact && has_old_libraries);
        self.request.trace.has_met_full_primary()
            && copied.keys + copied.deleted == 0
            && self.request.trace.missing().is_empty()
            && !has_libraries
            && (!self.plan.may_evict || self.plan.present == 0)
    }

    async fn attempt(
        &mut self,
        is_repeated: bool,
        copied: &mut Copied,
        screen: &Screen,
    ) -> Result<(), Error> {
        let request = self.request;
        let expired = self.plan.steps.expired_at_start;
        request.trace.set(State::Partial);
        *copied =
            Copied { expired, deleted: copied.deleted, functions: copied.functions, ..Copied::default() };
        if (self.plan.steps.needs_temporary_keys || request.is_exact || is_repeated)
            && let Err(error) = request::sweep_all(&self.targets, is_repeated).await
        {
            screen.note(&format!("Temporary keys of an earlier restore may be left: {error}"));
        }
        // A library that is refused must not leave half a restore. But a full server takes none until keys are deleted.
        let is_full = self.targets.primaries.iter().any(|one| one.before.parsed().memory.is_nearly_full());
        if !is_full {
            self.copy_functions(copied).await?;
        }
        let mut left = self.plan().total.selected;
        // The last part is still loaded.
        for (number, part) in self.parts.iter().enumerate().rev() {
            let scratch = match self.loaded.take().filter(|(loaded, _)| *loaded == number) {
                Some((_, scratch)) => scratch,
                None => self.load(&part.snapshot, screen).await?,
            };
            screen.begin(&format!("Copying to {}", self.targets.address), Work::Keys(left));
            left -= part.selected;
            let result = self.copy_part(part, &scratch, copied, screen).await;
            self.loaded = Some((number, scratch));
            result?;
        }
        if is_full {
            self.copy_functions(copied).await?;
        }
        request.trace.set(State::Unconfirmed);
        confirm::confirm(request, &self.targets, copied, screen).await
    }

    async fn copy_functions(&self, copied: &mut Copied) -> Result<(), Error> {
        let (libraries, deletes) = (&self.survey.facts.libraries, self.plan.steps.deletes_libraries);
        let loaded = functions::copy(libraries, &self.targets, self.request, deletes).await?;
        copied.functions = copied.functions.max(loaded);
        Ok(())
    }

    async fn copy_part(
        &self,
        part: &Part,
        scratch: &Scratch,
        copied: &mut Copied,
        screen: &Screen,
    ) -> Result<(), Error> {
        let (Request { selection, is_exact, .. }, targets) = (self.request, &self.targets);
        let mut links = self.request.links(scratch, targets, screen).await?;
        for to in &mut links.to {
            to.frees_first = self.plan.steps.frees_first;
            to.refuses_payloads = self.plan.by_commands;
            to.trace = self.request.trace.clone();
        }
        // This comes first, because it makes room.
        if *is_exact {
            exact::delete_extra_keys(&mut links, targets, (selection, &part.slots), &mut copied.deleted)
                .await?;
        }
        let (expired, mut seen) = (copied.expired, 0);
        for database in scratch.node.server().databases.into_keys().filter(|one| selection.has_database(*one))
        {
            let mut pages = Pages::of(&mut links.from.peer, database).await?;
            while let Some(mut keys) = pages.next(&mut links.from.peer).await? {
                keys.retain(|key| selection.has_key(key));
                for (to, keys) in links
                    .to
                    .iter_mut()
                    .zip(targets.route(keys, &part.slots))
                    .filter(|(_, keys)| !keys.is_empty())
                {
                    to.peer.select(database).await?;
                    to.database = database;
                    copy_keys(&mut links.from, to, &keys, copied).await?;
                    seen += keys.len() as u64;
                    screen.advance(keys.len() as u64);
                }
            }
        }
        let mut gone = part.selected.saturating_sub(seen);
        // What the server's counters don't explain is missing in the summary. They are incomplete in the other cases.
        if gone > 0 && part.snapshot.replays.is_empty() && !scratch.node.server().is_before_7() {
            let stats = links.from.peer.info("stats").await?;
            gone = gone
                .min(scratch.expired() + stats.sum(&["expired_keys", "expired_subkeys", "expired_fields"]));
        }
        copied.expired += gone;
        // A key that has expired in the scratch server meanwhile was neither deleted nor overwritten.
        if *is_exact && copied.expired > expired {
            exact::delete_extra_keys(&mut links, targets, (selection, &part.slots), &mut copied.deleted)
                .await?;
        }
        for to in &mut links.to {
            to.catch_up().await?;
        }
        Ok(())
    }
}
