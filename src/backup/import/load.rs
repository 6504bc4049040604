//! Lets a scratch server load a user's data files. It gets a copy, because a server changes the files that it loads.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::mem;
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;

use super::account::{Account, Dropped, KeyId};
use super::merge::merge;
use super::split::{Damage, Dump, split};
use super::unpack::{Joined, join};
use super::{DATABASES, DIRECTIVES, Files, drop_expired, expired, rewrite};
use crate::restore::nameless_file;
use crate::scratch::{Program, Scratch};
use crate::{Error, Screen, Work, blocking};

struct Loading<'a> {
    files: &'a Files,
    program: &'a Program,
    screen: &'a Screen,
    account: Account,
    /// The server of the first dump. It gets the keys of the others.
    first: Option<Scratch>,
}

/// The server with the keys that haven't expired, and the time of the newest file.
pub(super) async fn load(
    files: &Files,
    program: &Program,
    screen: &Screen,
) -> Result<(Scratch, Timestamp), Error> {
    program.candidates("redis")?;
    let is_increment = |path: &&std::path::PathBuf| {
        path.file_name().is_some_and(|name| name.to_string_lossy().contains(".incr.aof"))
    };
    if files.paths.len() > 1
        && let Some(path) = files.paths.iter().find(is_increment)
    {
        return Err(Error::Usage(format!(
            "'{}' is only a part of an append-only file: name the folder with its manifest",
            path.display()
        )));
    }
    let mut loading = Loading { files, program, screen, account: Account::default(), first: None };
    let mut newest = None;
    for path in &files.paths {
        let unusable = |why| format!("failed to read '{}': {why}", path.display());
        newest = newest.max(Some(loading.add_file(path).await.map_err(|error| error.map(unusable))?));
    }
    let Loading { mut account, first, .. } = loading;
    let (mut scratch, time) = first.zip(newest).ok_or_else(|| Error::Usage("no file is named".to_owned()))?;
    let damaged = account.dropped.iter_mut().flat_map(|dropped| mem::take(&mut dropped.key_ids));
    let mut lost = BTreeSet::from_iter(damaged);
    let damaged = lost.len() as u64;
    drop_expired(&mut scratch, |database, key| {
        lost.remove(&KeyId::of(database, key));
    })
    .await?;
    account.keys_lost = lost.len() as u64;
    account.keys_outdated = damaged - account.keys_lost;
    account.keys_written = scratch.node.server().keys();
    // The server has no memory limit and no other client, and each merge has counted its keys.
    account.keys_expired = account.keys_read.checked_sub(account.keys_written).ok_or_else(|| {
        Error::Failed(format!(
            "{} keys were read, but {} are loaded",
            account.keys_read, account.keys_written
        ))
    })?;
    screen.note(&account.to_string());
    screen.imported(&account);
    Ok((scratch, time))
}

impl Loading<'_> {
    async fn add_file(&mut self, path: &Path) -> Result<Timestamp, Error> {
        self.screen.begin("Reading", Work::Bytes(None));
        let (own, screen) = (path.to_owned(), self.screen.clone());
        let (Joined { file, ends, time }, (dumps, damage)) = blocking(move || {
            let joined = join(&own, &screen)?;
            split(&joined.file, &joined.ends).map(|found| (joined, found)).map_err(failed)
        })
        .await?;
        if let Some(damage) = damage {
            let dropped = self.accept(damage, ends.len(), !dumps.is_empty())?;
            self.account.dropped.push(Dropped { file: path.display().to_string(), ..dropped });
        }
        self.account.files += 1;
        self.account.bytes += ends.last().unwrap_or(&0);
        let (file, count) = (Arc::new(file), dumps.len());
        for (dump, number) in dumps.into_iter().zip(1..) {
            let place = if count > 1 { format!("dump {number} of {count} in it: ") } else { String::new() };
            self.add_dump(&file, dump, count == 1).await.map_err(|error| error.map(|why| place + &why))?;
        }
        Ok(time)
    }

    /// Fails unless the user has agreed to this kind of loss.
    fn accept(&self, damage: Damage, parts: usize, has_data: bool) -> Result<Dropped, Error> {
        let Damage { part, is_cut, dropped } = damage;
        let subject = if parts > 1 { format!("part {} of {parts}", part + 1) } else { "it".to_owned() };
        let (state, option) = if is_cut {
            ("ends within a command or a transaction", "-- --aof-load-truncated yes")
        } else {
            ("is damaged", "--drop-damaged")
        };
        let reason = format!("{subject} {state}");
        let directive = self.program.arguments.windows(2).rfind(|pair| pair[0] == "--aof-load-truncated");
        let accepts_cut = directive.is_some_and(|pair| pair[1].eq_ignore_ascii_case("yes"));
        if has_data && (self.files.drops_damaged || (is_cut && accepts_cut)) {
            return Ok(Dropped { reason, ..dropped });
        }
        let advice = if has_data {
            format!("Otherwise '{option}' takes the data before that place, and DROPS")
        } else {
            "Nothing before that place can be loaded. It has".to_owned()
        };
        Err(Error::Failed(format!("{reason}. If it is a copy, copy it again. {advice} {dropped}")))
    }

    async fn add_dump(&mut self, file: &Arc<File>, dump: Dump, is_alone: bool) -> Result<(), Error> {
        self.screen.begin("Loading", Work::Wait);
        let (file, is_rdb) = (file.clone(), dump.is_rdb());
        let (own, is_importing) = blocking(move || {
            if is_alone && !dump.needs_rewriting {
                return Ok((file.set_len(dump.end).and_then(|()| file.try_clone()).map_err(failed)?, false));
            }
            let mut output = nameless_file(dump.end - dump.start)?;
            rewrite::copy(&file, &dump, &mut output)
                .map(|is_importing| (output.file, is_importing))
                .map_err(failed)
        })
        .await?;
        if is_importing {
            self.screen.note(
                "The append-only file ends during an import of slots. Their keys may be incomplete or old: the file of \
                 the shard that had these slots has them, too.",
            );
        }
        let scratch = start(self.program, &own, is_rdb).await?;
        self.account.dumps += 1;
        // INFO counts no hash as expired that has lost its last field since it was loaded.
        self.account.keys_read += match scratch.node.parsed().files.loaded_keys.filter(|_| is_rdb) {
            Some(loaded) => loaded + scratch.expired(),
            None => scratch.node.server().keys() + expired(&scratch),
        };
        match &self.first {
            Some(first) => Box::pin(merge(&scratch, first, self.screen)).await?,
            None => self.first = Some(scratch),
        }
        Ok(())
    }
}

fn failed(error: io::Error) -> Error {
    Error::from_io(error, |error| Error::Failed(error.to_string()))
}

/// Starts the first program that loads all of the file.
async fn start(program: &Program, file: &File, is_rdb: bool) -> Result<Scratch, Error> {
    let own = [
        ["--appendfilename", "appendonly.aof"],
        ["--appendonly", if is_rdb { "no" } else { "yes" }],
        // The server must drop nothing that the account lacks.
        ["--aof-load-truncated", "no"],
        // During a longer script it would refuse INFO.
        ["--lua-time-limit", "86400000"],
    ];
    let (last, mut refusals) = ([DIRECTIVES, own.as_flattened()].concat(), Vec::new());
    for candidate in program.candidates("redis")? {
        let file = file.try_clone().map_err(failed)?;
        match program.start(&candidate, file, DATABASES, &last).await.and_then(has_run_all) {
            Ok(scratch) => return Ok(scratch),
            Err(error) => refusals.push(error.to_string()),
        }
    }
    Err(Error::Failed(format!(
        "no server loads it: {}. If it is a copy, copy it again. --server names another program, and \
         '-- --loadmodule FILE' adds a module",
        refusals.join("; ")
    )))
}

/// A server goes on loading after a command has failed, as one does that has an option of a newer version.
fn has_run_all(scratch: Scratch) -> Result<Scratch, Error> {
    if scratch.node.details().refused_replicated_writes > Some(0) {
        let program = scratch.node.server().program();
        return Err(Error::Failed(format!(
            "{program} has refused a command in it: {}",
            scratch.last_words()
        )));
    }
    Ok(scratch)
}
