//! `vedette rescue-dir`: the daemon saves a snapshot of an old primary, in the format of a backup.

mod files;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout_at};

use self::files::Folder;
use super::format::{self, Manifest};
use super::node::Node;
use super::pipe::pipe;
use super::{Error, blocking};
use crate::link::client::{self, Client, Refusal};
use crate::link::snapshot::{NO_PORT, Snapshot};
use crate::link::wire::Wire;
use crate::protocol::resp::Reply;
use crate::types::rescue::{Request, Saved, TIME_LIMIT};

/// Snapshots that are written at the same time. Each occupies a thread, also while the disk hangs.
const AT_ONCE: usize = 2;
/// Other daemons disconnect all clients when they begin their own snapshots.
const ATTEMPTS: u32 = 5;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// After a failure, other daemons have this time to begin their snapshots.
const HEAD_START: Duration = Duration::from_secs(2);
const WATCH_PERIOD: Duration = Duration::from_millis(250);

#[derive(Clone)]
pub struct Rescuer {
    root: PathBuf,
    places: Arc<Semaphore>,
}

impl Rescuer {
    /// The folder is made when the first snapshot is saved.
    pub fn new(root: PathBuf) -> Self {
        Self { root: std::path::absolute(&root).unwrap_or(root), places: Arc::new(Semaphore::new(AT_ONCE)) }
    }

    /// Ends within [`TIME_LIMIT`]. The node is demoted then, which breaks off the transfers to other daemons. So after a
    /// failure this waits for them.
    pub async fn rescue(self, request: Request, client: Client) -> Result<Saved, String> {
        let (start, end) = (Instant::now(), Instant::now() + TIME_LIMIT);
        let late = |_| format!("it wasn't complete after {} s", TIME_LIMIT.as_secs());
        let result = timeout_at(end, self.save(&request, &client)).await.map_err(late)?;
        if result.is_err() {
            // The first error is the one to report.
            let _ = timeout_at(end, wait_for_others(&request, &client, start + HEAD_START)).await;
        }
        result.map_err(|error| error.to_string())
    }

    async fn save(&self, request: &Request, client: &Client) -> Result<Saved, Error> {
        let place =
            self.places.clone().acquire_owned().await.map_err(|error| Error::Failed(error.to_string()))?;
        let (root, group) = (self.root.clone(), request.group.clone());
        // The server forks only if the folder can be used.
        let (folder, place) = blocking(move || Ok((Folder::open(&root, group.as_str())?, place))).await?;
        let (node, mut snapshot) = begin(request, client).await?;
        let time = super::now();
        let manifest = Manifest {
            name: format::new_name(time),
            group: request.group.to_string(),
            time,
            replication_id: snapshot.replication_id.clone(),
            offset: snapshot.offset,
            server: node.server(),
            taken_by: concat!("vedette rescue-dir ", env!("CARGO_PKG_VERSION")).to_owned(),
            ..Manifest::default()
        };
        let saved = Saved { arguments: folder.arguments(&manifest.name), offset: manifest.offset };
        let (sender, reader) = pipe();
        let writing = blocking(move || {
            let _place = place;
            folder.write(manifest, reader)
        });
        let receiving = async move {
            loop {
                let piece = snapshot.next().await;
                let piece = piece.map_err(|error| Error::Failed(format!("the transfer broke off: {error}")));
                let is_last = !matches!(piece, Ok(Some(_)));
                // The thread returns this error, or one of its own.
                if sender.send(piece).await.is_err() || is_last {
                    return Ok(());
                }
            }
        };
        tokio::try_join!(receiving, writing).map(|_| saved)
    }
}

/// Waits until the server begins the snapshot. Returns its INFO, too.
async fn begin(request: &Request, client: &Client) -> Result<(Node, Snapshot), Error> {
    let attempt = async || {
        let (wire, node) = examine(request, client).await?;
        if !node.is_primary() {
            return Err(client::Error::other("it is no primary any more".to_owned()));
        }
        let snapshot =
            Snapshot::request_uncounted(wire, node.details().valkey_version, node.parsed().version).await?;
        Ok((node, snapshot))
    };
    let mut result = attempt().await;
    for _ in 1..ATTEMPTS {
        if matches!(result, Err(client::Error::Silent(_))) {
            sleep(RETRY_PAUSE).await;
            result = attempt().await;
        }
    }
    result.map_err(|error| match error {
        client::Error::Silent(error) => Error::NoAnswer(format!("the server doesn't answer: {error}")),
        client::Error::Refused(kind, text) => {
            let rights =
                if kind == Refusal::MissingRight { " (the user needs +psync +replconf)" } else { "" };
            Error::Failed(format!("the server sends none: {}{rights}", text.trim_end_matches('.')))
        }
    })
}

/// Connects, logs in, and reads INFO.
async fn examine(request: &Request, client: &Client) -> Result<(Wire, Node), client::Error> {
    let mut wire = client.wire(TIME_LIMIT).await?;
    for login in &request.logins {
        let words: Vec<&[u8]> = login.iter().map(Bytes::as_ref).collect();
        // An error may repeat the password. If no login works, INFO fails.
        if !matches!(wire.ask(&words).await?, Reply::Error(_)) {
            break;
        }
    }
    let reply = wire.ask(&[request.info.as_bytes()]).await?;
    if let Reply::Error(text) = reply {
        return Err(client::Error::of_reply(text.into_owned()));
    }
    Ok((wire, Node::new(&request.node, &reply)))
}

/// Returns when the node is a replica, or when it sends no snapshot at `earliest` or later.
async fn wait_for_others(request: &Request, client: &Client, earliest: Instant) {
    let mut failures = 0;
    while failures < ATTEMPTS {
        match examine(request, client).await {
            Ok((_, node)) if !node.is_primary() => return,
            Ok((_, node)) if !node.sends_snapshot_to(NO_PORT) && Instant::now() >= earliest => return,
            Ok(_) => {}
            Err(_) => failures += 1,
        }
        sleep(WATCH_PERIOD).await;
    }
}
