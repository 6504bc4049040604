//! Completes the arguments of `backup` and `restore`: by the variables, the fleet's file, and the only group.

use std::path::PathBuf;

use super::args::{BackupArgs, BackupCommand, Common, RestoreArgs, SourceArgs, StoreArgs};
use crate::backup::endpoint::Endpoint;
use crate::backup::store::{Store, check_name};
use crate::console::Failure;
use crate::console::connection::{BackupSettings, ConnectArgs};
use crate::console::group::{self, Search};

/// Returns the connection options.
pub(in crate::console) async fn prepare(args: &mut BackupArgs) -> Result<ConnectArgs, Failure> {
    match &mut args.command {
        BackupCommand::Take(args) => {
            let file = settle_common(&mut args.common)?;
            add_recipients(&mut args.encrypt_to, file);
            let has_file = args.import.file.is_some();
            running_group(&mut args.group, &args.source, has_file, &mut args.common.logins).await?;
            settle_tls(args.source.node.as_mut(), &args.common.logins).await;
            Ok(args.common.logins.clone())
        }
        BackupCommand::Follow(args) => {
            let file = settle(&mut args.logins, &mut args.store)?;
            add_recipients(&mut args.encrypt_to, file);
            running_group(&mut args.group, &args.source, false, &mut args.logins).await?;
            settle_tls(args.source.node.as_mut(), &args.logins).await;
            Ok(args.logins.clone())
        }
        BackupCommand::Find(args) => {
            let mut connect = ConnectArgs::of_file(args.config.clone());
            let file = settle(&mut connect, &mut args.store)?;
            add_identity(&mut args.identity, &file);
            stored_group(&mut args.name, &args.store).await?;
            Ok(connect)
        }
        BackupCommand::List(args) => {
            settle(&mut args.connect, &mut args.store)?;
            Ok(args.connect.clone())
        }
        BackupCommand::Verify(args) => {
            settle_common(&mut args.common)?;
            stored_group(&mut args.name, &args.common.store).await?;
            if args.common.logins.names_daemon() {
                choose(&mut args.common.logins).await;
            }
            Ok(args.common.logins.clone())
        }
        BackupCommand::Prune(args) => {
            settle(&mut args.connect, &mut args.store)?;
            stored_group(&mut args.name, &args.store).await?;
            Ok(args.connect.clone())
        }
        BackupCommand::Earlier { common, .. } => {
            settle_common(common)?;
            Ok(common.logins.clone())
        }
        BackupCommand::RunServer { .. } => Ok(ConnectArgs::default()),
    }
}

/// Returns the connection options.
pub(in crate::console) async fn prepare_restore(args: &mut RestoreArgs) -> Result<ConnectArgs, Failure> {
    settle_common(&mut args.common)?;
    let has_file = args.import.file.is_some();
    if args.live || has_file {
        running_group(&mut args.name, &args.source, has_file, &mut args.common.logins).await?;
    } else {
        stored_group(&mut args.name, &args.common.store).await?;
    }
    if let Some(target) = &args.into_group {
        args.common.logins.select_group(target);
        choose(&mut args.common.logins).await;
    }
    settle_tls(args.source.node.as_mut(), &args.common.logins).await;
    settle_tls(args.into_node.as_mut(), &args.common.logins).await;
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

fn settle(connect: &mut ConnectArgs, store: &mut StoreArgs) -> Result<BackupSettings, Failure> {
    connect.settle()?;
    store.file = connect.backups();
    Ok(store.file.clone())
}

fn settle_common(common: &mut Common) -> Result<BackupSettings, Failure> {
    let file = settle(&mut common.logins, &mut common.store)?;
    add_identity(&mut common.identity, &file);
    Ok(file)
}

fn add_identity(given: &mut Option<PathBuf>, file: &BackupSettings) {
    if given.is_none() {
        given.clone_from(&file.identity);
    }
}

fn add_recipients(given: &mut Vec<String>, file: BackupSettings) {
    if given.is_empty() {
        *given = file.encrypt_to;
    }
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

async fn stored_group(name: &mut String, store: &StoreArgs) -> Result<(), Failure> {
    if name == group::ONLY {
        *name = group::only(
            stored_names(&store.open(false)?).await?,
            &format!("the store {}", store.location()?),
        )?;
    }
    Ok(())
}

/// The groups in a store.
pub(super) async fn stored_names(store: &Store) -> Result<Vec<String>, Failure> {
    let folders = store.folders().await?;
    Ok(folders.into_iter().filter(|name| check_name(name).is_ok() && name != "lost+found").collect())
}
