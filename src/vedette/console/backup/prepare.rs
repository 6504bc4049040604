//! Completes the arguments of `backup` and `restore`: by the variables, the fleet's file, and the only group.

use std::path::PathBuf;

use super::args::{BackupArgs, BackupCommand, Common, Depth, RestoreArgs, SourceArgs, StoreArgs};
use crate::backup::catalog::Catalog;
use crate::backup::endpoint::Endpoint;
use crate::backup::store::{Store, check_name};
use crate::console::Failure;
use crate::console::connection::{BackupSettings, ConnectArgs, Merged, Needs, Newest, warn};
use crate::console::group::{self, Search};

/// Returns the connection options.
pub(in crate::console) async fn prepare(args: &mut BackupArgs) -> Result<ConnectArgs, Failure> {
    match &mut args.command {
        BackupCommand::Take(args) => {
            args.common.logins.settle_for_backups(named(&args.group))?;
            let has_file = args.import.file.is_some();
            running_group(&mut args.group, &args.source, has_file, &mut args.common.logins).await?;
            let Common { logins, store, identity, .. } = &mut args.common;
            if args.keep.is_some() {
                keep_default_store(logins, store, &args.group, args.name.as_deref()).await?;
            }
            let merged = logins.backups(
                Some(&args.group),
                store.given().as_deref(),
                writer_needs(&args.encrypt_to),
            )?;
            let inherits_recipients = merged.inherits_recipients && args.encrypt_to.is_empty();
            apply(merged, store, Some(args.name.as_ref().unwrap_or(&args.group))).await?;
            add_recipients(&mut args.encrypt_to, &store.file);
            add_identity(identity, &store.file);
            // A command that was written for plain snapshots must go on taking backups.
            if inherits_recipients && identity.is_none() && args.verify == Depth::Load {
                warn(&"only the checksum is verified, because --verify load needs --identity in this store");
                args.verify = Depth::Checksum;
            }
            Ok(args.common.logins.clone())
        }
        BackupCommand::Follow(args) => {
            args.logins.settle_for_backups(named(&args.group))?;
            running_group(&mut args.group, &args.source, false, &mut args.logins).await?;
            keep_default_store(&args.logins, &mut args.store, &args.group, args.name.as_deref()).await?;
            let needs = writer_needs(&args.encrypt_to);
            let merged = args.logins.backups(Some(&args.group), args.store.given().as_deref(), needs)?;
            apply(merged, &mut args.store, Some(args.name.as_ref().unwrap_or(&args.group))).await?;
            add_recipients(&mut args.encrypt_to, &args.store.file);
            Ok(args.logins.clone())
        }
        BackupCommand::Find(args) => {
            let mut connect = ConnectArgs::of_file(args.config.clone());
            settle(&mut connect, &mut args.store, named(&args.name)).await?;
            add_identity(&mut args.identity, &args.store.file);
            stored_group(&mut args.name, &mut args.store, &connect).await?;
            Ok(connect)
        }
        BackupCommand::List(args) => {
            settle(&mut args.connect, &mut args.store, args.name.as_deref()).await?;
            Ok(args.connect.clone())
        }
        BackupCommand::Verify(args) => {
            settle_common(&mut args.common, &args.name).await?;
            stored_group(&mut args.name, &mut args.common.store, &args.common.logins).await?;
            if args.common.logins.names_daemon() {
                choose(&mut args.common.logins).await;
            }
            Ok(args.common.logins.clone())
        }
        BackupCommand::Prune(args) => {
            args.connect.settle_for_backups(named(&args.name))?;
            keep_default_store(&args.connect, &mut args.store, &args.name, None).await?;
            let merged =
                args.connect.backups(named(&args.name), args.store.given().as_deref(), Needs::Store)?;
            apply(merged, &mut args.store, named(&args.name)).await?;
            stored_group(&mut args.name, &mut args.store, &args.connect).await?;
            // The group that was found there can have a timer's file of its own.
            keep_default_store(&args.connect, &mut args.store, &args.name, None).await?;
            Ok(args.connect.clone())
        }
        BackupCommand::Earlier { name, common, .. } => {
            settle_common(common, name).await?;
            Ok(common.logins.clone())
        }
        BackupCommand::RunServer { .. } => Ok(ConnectArgs::default()),
    }
}

/// Returns the connection options.
pub(in crate::console) async fn prepare_restore(args: &mut RestoreArgs) -> Result<ConnectArgs, Failure> {
    let has_file = args.import.file.is_some();
    if args.live || has_file {
        let Common { logins, store, identity, .. } = &mut args.common;
        logins.settle_for_backups(named(&args.name))?;
        running_group(&mut args.name, &args.source, has_file, logins).await?;
        let needs = if args.copy.has_undo() { Needs::Undo } else { Needs::Nothing };
        let merged = logins.backups(Some(&args.name), store.given().as_deref(), needs)?;
        apply(merged, store, Some(&args.name)).await?;
        add_identity(identity, &store.file);
    } else {
        settle_common(&mut args.common, &args.name).await?;
        stored_group(&mut args.name, &mut args.common.store, &args.common.logins).await?;
    }
    if let Some(target) = &args.into_group {
        // The undo snapshot has the target's data, so the target's recipients for this store apply, too.
        if args.copy.has_undo() {
            let store = args.common.store.location()?.to_string();
            let of_target = args.common.logins.backups(Some(target), Some(&store), Needs::Nothing)?;
            add_recipients(&mut args.common.store.file.encrypt_to, &of_target.into_settings());
        }
        args.common.logins.select_group(target);
        choose(&mut args.common.logins).await;
    }
    // Only the other server's `rediss://` shows that the TLS options may not be meant for a `redis://` URL.
    if [&args.source.node, &args.into_node].into_iter().flatten().any(|node| node.needs_tls) {
        settle_tls(args.source.node.as_mut(), &args.common.logins).await;
        settle_tls(args.into_node.as_mut(), &args.common.logins).await;
    }
    Ok(args.common.logins.clone())
}

/// Decides between a server's URL and options that turn TLS on. The command itself reports credentials that can't be read.
async fn settle_tls(node: Option<&mut Endpoint>, connect: &ConnectArgs) {
    if let Some(node) = node
        && connect.node_login(Some(node)).is_ok_and(|login| login.tls.is_some())
    {
        node.confirm_plaintext().await;
    }
}

/// For a command that deletes backups, and would inherit its store. If the default store has backups of the group, the command
/// is taken for the job that made them, and stays there. Otherwise it needs `--store`. `stored_as` is the name in `--as`.
async fn keep_default_store(
    connect: &ConnectArgs,
    store: &mut StoreArgs,
    group: &str,
    stored_as: Option<&str>,
) -> Result<(), Failure> {
    let merged = connect.backups(named(group), store.given().as_deref(), Needs::Nothing)?;
    let Err(refusal) = merged.check_deletion() else { return Ok(()) };
    store.use_default();
    if matches!(newest(store, stored_as.or(named(group))).await, Ok(Newest::Missing) | Err(_)) {
        return Err(refusal);
    }
    warn(&format!("using the default store, which has earlier backups: {refusal}"));
    Ok(())
}

fn named(group: &str) -> Option<&str> {
    (group != group::ONLY).then_some(group)
}

async fn settle(
    connect: &mut ConnectArgs,
    store: &mut StoreArgs,
    group: Option<&str>,
) -> Result<(), Failure> {
    connect.settle_for_backups(group)?;
    let merged = connect.backups(group, store.given().as_deref(), Needs::Store)?;
    apply(merged, store, group).await
}

/// Completes the store's options. If a file couldn't be read, checks the backups that are stored under `name`.
async fn apply(mut merged: Merged, store: &mut StoreArgs, name: Option<&str>) -> Result<(), Failure> {
    let unread = merged.unread.take();
    store.file = merged.into_settings();
    match unread {
        Some(unread) => unread.check(newest(store, name).await.unwrap_or(Newest::Missing)),
        None => Ok(()),
    }
}

/// Without a name, any group counts.
async fn newest(store: &StoreArgs, name: Option<&str>) -> Result<Newest, Failure> {
    let store = store.open(false)?;
    let names = match name {
        Some(name) => vec![name.to_owned()],
        None => stored_names(&store).await?,
    };
    for name in names {
        if let Some(last) = Catalog::read(&store.folder(&name)?).await?.snapshots.last() {
            return Ok(if last.manifest.recipients.is_empty() { Newest::Plain } else { Newest::Encrypted });
        }
    }
    Ok(Newest::Missing)
}

async fn settle_common(common: &mut Common, group: &str) -> Result<(), Failure> {
    settle(&mut common.logins, &mut common.store, named(group)).await?;
    add_identity(&mut common.identity, &common.store.file);
    Ok(())
}

fn add_identity(given: &mut Option<PathBuf>, file: &BackupSettings) {
    if given.is_none() {
        given.clone_from(&file.identity);
    }
}

fn add_recipients(given: &mut Vec<String>, file: &BackupSettings) {
    if given.is_empty() {
        given.clone_from(&file.encrypt_to);
    }
}

const fn writer_needs(recipients: &[String]) -> Needs {
    if recipients.is_empty() { Needs::StoreAndRecipients } else { Needs::Store }
}

/// If no daemon answers, the command fails at the first one, and writes its report. A follower waits.
async fn choose(connect: &mut ConnectArgs) {
    let _ = connect.choose().await;
}

async fn running_group(
    name: &mut String,
    source: &SourceArgs,
    has_file: bool,
    connect: &mut ConnectArgs,
) -> Result<(), Failure> {
    let asks_daemon = source.node.is_none() && !has_file;
    if name == group::ONLY && !asks_daemon {
        return Err(Failure::Usage(
            "name the group: with --node or --file no daemon is asked for it".to_owned(),
        ));
    }
    let needs_daemon = asks_daemon || (connect.names_daemon() && !has_file);
    group::select(name, connect, if needs_daemon { Search::Optional } else { Search::ForName }).await
}

async fn stored_group(
    name: &mut String,
    store: &mut StoreArgs,
    connect: &ConnectArgs,
) -> Result<(), Failure> {
    if name == group::ONLY {
        *name = group::only(
            stored_names(&store.open(false)?).await?,
            &format!("the store {}", store.location()?),
        )?;
        // This group's timer may have moved on to a store of its own. Unreadable files have been reported already.
        let before = store.location()?;
        store.file =
            connect.backups(Some(name.as_str()), store.given().as_deref(), Needs::Nothing)?.into_settings();
        let after = store.location()?;
        if after != before {
            warn(&format!("using the store {after} from the timer's file for {name}"));
        }
    }
    Ok(())
}

/// The groups in a store.
pub(super) async fn stored_names(store: &Store) -> Result<Vec<String>, Failure> {
    let folders = store.folders().await?;
    Ok(folders.into_iter().filter(|name| check_name(name).is_ok() && name != "lost+found").collect())
}
