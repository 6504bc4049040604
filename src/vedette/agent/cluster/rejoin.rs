//! The background process of `vedette boot cluster`. When the server starts, other nodes may not run yet, and DNS may
//! give their old addresses. This process searches on until the server has the right address of each node.

use std::env;
use std::io;
use std::os::unix::process::{CommandExt as _, parent_id};
use std::process::{self, Command, Stdio};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::peers::{Peers, client_at};
use super::{label, log, text, view};
use crate::link::client::{Error, Refusal};
use crate::protocol::cluster::Node;
use crate::protocol::info::Info;

/// Marks the background process, and holds the process id of the server.
const VARIABLE: &str = "VEDETTE_BOOT_SERVER";
/// How long it searches. A node that starts later searches for this one.
const LIMIT: Duration = Duration::from_secs(300);
/// How long the server may load its data before that time begins.
const LOADING_LIMIT: Duration = Duration::from_secs(3600);
/// After this time no cache has an old address, and it searches less often.
const EAGER: Duration = Duration::from_secs(60);

/// Runs the same command once more, as the background process.
pub(super) fn spawn() -> io::Result<()> {
    let mut command = Command::new("/proc/self/exe");
    command.arg0("vedette").args(env::args_os().skip(1)).env(VARIABLE, process::id().to_string());
    command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().map(drop)
}

/// The process id of the server, if this is the background process.
pub(super) fn server_of_this_process() -> Option<u32> {
    env::var(VARIABLE).ok()?.parse().ok()
}

pub(super) async fn run(mut peers: Peers, server: u32) {
    let start = Instant::now();
    let mut loaded_at = start;
    let mut missing = String::new();
    while loaded_at.elapsed() < LIMIT {
        let least = Duration::from_millis(if loaded_at.elapsed() < EAGER { 500 } else { 5000 });
        sleep(peers.interval(least)).await;
        if parent_id() != server {
            return;
        }
        missing = match correct(&mut peers).await {
            Ok(None) => return,
            Ok(Some(missing)) => missing,
            Err(error) => {
                if error.refusal() == Some(Refusal::Loading) && start.elapsed() < LOADING_LIMIT {
                    loaded_at = Instant::now();
                }
                format!("the own server: {error}")
            }
        };
    }
    log(&format!("the search for nodes at new addresses ends after {} s; {missing}", LIMIT.as_secs()));
}

/// Corrects the addresses that the server has. Returns what is not right yet.
async fn correct(peers: &mut Peers) -> Result<Option<String>, Error> {
    view(&mut peers.client).await?;
    let survey = peers.survey().await;
    // The survey takes time, and the server may have learned addresses meanwhile.
    let (own, nodes) = view(&mut peers.client).await?;
    // A node that the server has forgotten must not return.
    peers.others.retain(|node| nodes.get(&node.id).is_some());
    let mut missing = None;
    for node in peers.others.iter().filter_map(|node| nodes.get(&node.id)).collect::<Vec<_>>() {
        let Some(address) = survey.address_of(&node.id) else {
            missing = Some(format!("{} was not found", label(node)));
            continue;
        };
        if node.ip.parse() == Ok(address.ip()) {
            if own.primary.as_ref() == Some(&node.id) && !follows(peers, node).await? {
                missing = Some(format!("the server replicates from an old address of {}", label(node)));
            }
            continue;
        }
        missing = Some(format!("the server has an old address of {}", label(node)));
        // MEET joins two clusters for good. So the node must have this id right now, and must know this node.
        let Ok((other, known)) = view(&mut client_at(&peers.client, address)).await else { continue };
        if other.id == node.id && known.get(&own.id).is_some() {
            let (ip, port, bus) =
                (address.ip().to_string(), address.port().to_string(), other.bus_port.to_string());
            let reply = text(&mut peers.client, &["CLUSTER", "MEET", &ip, &port, &bus]).await;
            let reply = reply.unwrap_or_else(|error| error.to_string());
            log(&format!("found {} at {address}; CLUSTER MEET: {reply}", label(node)));
        }
    }
    Ok(missing)
}

/// Whether the server replicates from the primary's address. Corrects it if not: Redis keeps the old address if it
/// learns the new one from a third node.
async fn follows(peers: &mut Peers, primary: &Node) -> Result<bool, Error> {
    let info = text(&mut peers.client, &["INFO", "replication"]).await?;
    if Info::parse(&info).and_then(|info| info.primary).is_some_and(|(host, _)| host == primary.ip) {
        return Ok(true);
    }
    let reply = text(&mut peers.client, &["CLUSTER", "REPLICATE", &primary.id]).await;
    let reply = reply.unwrap_or_else(|error| error.to_string());
    log(&format!("the primary {} is at {} now; CLUSTER REPLICATE: {reply}", label(primary), primary.ip));
    Ok(false)
}
