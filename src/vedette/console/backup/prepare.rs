//! Completes the arguments of `backup` and `restore`: by the variables, the fleet's file, and the only group.

use std::path::PathBuf;

use super::args::{BackupArgs, BackupCommand, Common, RestoreArgs, SourceArgs, StoreArgs};
use crate::backup::endpoint::Endpoint;
use crate::backup::store::{Store, check_name};
use crate::console::Failure;
use crate::console::connection::{BackupSettings, ConnectArgs, Needs};
use crate::console::group::{self, Search};

/// Returns the connection options.
pub(in crate::console) async fn prepare(args: &mut BackupArgs) -> Result<ConnectArgs, Failure> {
    match &mut args.command {
        BackupCommand::Take(args) => {
            args.common.logins.settle_for_backups(named(&args.group))?;
            let has_file = args.import.file.is_some();
            running_group(&mut args.group, &args.source, has_file, &mut args.common.logins).await?;
            settle_writer(&args.common.logins, &mut args.common.store, &args.group, &mut args.encrypt_to)?;
            add_identity(&mut args.common.identity, &args.common.store.file);
            Ok(args.common.logins.clone())
        }
        BackupCommand::Follow(args) => {
            args.logins.settle_for_backups(named(&args.group))?;
            running_group(&mut args.group, &args.source, false, &mut args.logins).await?;
            settle_writer(&args.logins, &mut args.store, &args.group, &mut args.encrypt_to)?;
            Ok(args.logins.clone())
        }
        BackupCommand::Find(args) => {
            let mut connect = ConnectArgs::of_file(args.config.clone());
            settle(&mut connect, &mut args.store, named(&args.name), Needs::Store)?;
            add_identity(&mut args.identity, &args.store.file);
            stored_group(&mut args.name, &mut args.store, &connect).await?;
            Ok(connect)
        }
        BackupCommand::List(args) => {
            settle(&mut args.connect, &mut args.store, args.name.as_deref(), Needs::Store)?;
            Ok(args.connect.clone())
        }
        BackupCommand::Verify(args) => {
            settle_common(&mut args.common, &args.name, Needs::Store)?;
            stored_group(&mut args.name, &mut args.common.store, &args.common.logins).await?;
            if args.common.logins.names_daemon() {
                choose(&mut args.common.logins).await;
            }
            Ok(args.common.logins.clone())
        }
        BackupCommand::Prune(args) => {
            settle(&mut args.connect, &mut args.store, named(&args.name), Needs::Store)?;
            stored_group(&mut args.name, &mut args.store, &args.connect).await?;
            Ok(args.connect.clone())
        }
        BackupCommand::Earlier { name, common, .. } => {
            settle_common(common, name, Needs::Store)?;
            Ok(common.logins.clone())
        }
        BackupCommand::RunServer { .. } => Ok(ConnectArgs::default()),
    }
}

/// Returns the connection options.
pub(in crate::console) async fn prepare_restore(args: &mut RestoreArgs) -> Result<ConnectArgs, Failure> {
    let has_file = args.import.file.is_some();
    let needs = if args.live || has_file { Needs::Nothing } else { Needs::Store };
    settle_common(&mut args.common, &args.name, needs)?;
    if args.live || has_file {
        running_group(&mut args.name, &args.source, has_file, &mut args.common.logins).await?;
    } else {
        stored_group(&mut args.name, &mut args.common.store, &args.common.logins).await?;
    }
    if let Some(target) = &args.into_group {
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

fn named(group: &str) -> Option<&str> {
    (group != group::ONLY).then_some(group)
}

fn settle(
    connect: &mut ConnectArgs,
    store: &mut StoreArgs,
    group: Option<&str>,
    needs: Needs,
) -> Result<(), Failure> {
    connect.settle_for_backups(group)?;
    store.file = connect.backups(group, store.given().as_deref(), needs)?;
    Ok(())
}

fn settle_common(common: &mut Common, group: &str, needs: Needs) -> Result<(), Failure> {
    settle(&mut common.logins, &mut common.store, named(group), needs)?;
    add_identity(&mut common.identity, &common.store.file);
    Ok(())
}

fn add_identity(given: &mut Option<PathBuf>, file: &BackupSettings) {
    if given.is_none() {
        given.clone_from(&file.identity);
    }
}

/// Completes the store and the recipients of a command that writes backups. Each group may have its own.
fn settle_writer(
    connect: &ConnectArgs,
    store: &mut StoreArgs,
    group: &str,
    recipients: &mut Vec<String>,
) -> Result<(), Failure> {
    let needs = if recipients.is_empty() { Needs::StoreAndRecipients } else { Needs::Store };
    store.file = connect.backups(Some(group), store.given().as_deref(), needs)?;
    if recipients.is_empty() {
        recipients.clone_from(&store.file.encrypt_to);
    }
    Ok(())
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
        store.file = connect.backups(Some(name.as_str()), store.given().as_deref(), Needs::Nothing)?;
    }
    Ok(())
}

/// The groups in a store.
pub(super) async fn stored_names(store: &Store) -> Result<Vec<String>, Failure> {
    let folders = store.folders().await?;
    Ok(folders.into_iter().filter(|name| check_name(name).is_ok() && name != "lost+found").collect())
}
