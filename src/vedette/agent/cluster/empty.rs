//! Holds back a primary that has lost its data. If it started, it would keep its slots, and its replicas would discard
//! their data and copy its empty data set.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, bail};
use tokio::time::{Instant, sleep};

use super::peers::{Peers, Survey, client_at};
use super::settings::Settings;
use super::{is_majority, label, log, text, view};
use crate::link::client::Error;
use crate::protocol::cluster::{Node, Nodes};
use crate::protocol::info::Info;

/// After this time the command fails. The container then restarts and waits again.
const LIMIT: Duration = Duration::from_secs(600);
/// How long a server tries a manual failover.
const ELECTION: Duration = Duration::from_secs(5);
/// How long an election is awaited if most primaries don't answer.
const HOPELESS_ELECTION: Duration = Duration::from_secs(1);
/// A replica without an append-only file has no data if it is absent for so long. DNS may be 30 s out of date.
const ABSENCE: Duration = Duration::from_secs(45);
/// How long the other replicas get to follow the new primary.
const FOLLOWING: Duration = Duration::from_secs(10);

/// What is known about a replica of this node.
#[derive(Debug)]
enum Replica {
    /// `rank` is whether it has been linked, and its offset.
    HasData {
        address: SocketAddr,
        rank: (bool, u64),
    },
    Empty,
    /// It follows another node, has a new id, or the cluster has forgotten it.
    Gone,
    /// Its server seems not to run.
    Absent,
    /// It may run and have data. Holds what was observed.
    Unknown(String),
}

/// The failover that was requested.
struct Request {
    replica: String,
    first_at: Instant,
    last_at: Instant,
    is_takeover: bool,
}

/// Returns when the server may start.
pub(super) async fn hand_over(peers: &mut Peers, settings: &Settings) -> Result<Survey> {
    let start = Instant::now();
    let (mut request, mut replaced_at, mut logged) = (None, None, String::new());
    let mut absent_since = BTreeMap::new();
    log(&format!(
        "this primary of the slots {} has no append-only file: its data is lost or old",
        peers.own.slots
    ));
    loop {
        let mut survey = peers.survey().await;
        let replicas = ask_replicas(peers, &mut survey, settings).await;
        let now = Instant::now();
        absent_since.retain(|id, _| {
            replicas.iter().any(|(node, state)| node.id == *id && matches!(state, Replica::Absent))
        });
        let mut awaited = None;
        for (node, state) in &replicas {
            match state {
                Replica::Unknown(why) => awaited = Some((label(node), why.as_str())),
                Replica::Absent
                    if now - *absent_since.entry(node.id.clone()).or_insert(now) < ABSENCE
                        || settings.appends =>
                {
                    awaited = Some((label(node), "it does not run"));
                }
                Replica::HasData { .. } | Replica::Empty | Replica::Gone | Replica::Absent => {}
            }
        }
        let state = if let Some(successor) = successor(&peers.own, &survey.views) {
            let is_followed =
                replicas.iter().any(|(_, state)| matches!(state, Replica::HasData { .. } | Replica::Empty));
            if !is_followed || now - *replaced_at.get_or_insert(now) >= FOLLOWING {
                log(&format!("{} has the slots now: starting the server", label(successor)));
                return Ok(survey);
            }
            format!("waiting for the replicas to follow {}", label(successor))
        } else if let Some((best, address)) = best(&replicas, request.as_ref()) {
            let may_take_over = replicas.iter().all(|(_, state)| !matches!(state, Replica::Unknown(_)));
            promote(peers, &survey, (best, address), may_take_over, &mut request).await;
            format!("waiting for the replica {} to take the slots", label(best))
        } else if let Some((replica, why)) = awaited {
            format!(
                "waiting for the replica {replica}, which may have the only copy of the data ({why}). To start without \
                 that data, delete the replica's Pod and its volume"
            )
        } else {
            let lost = if settings.loads_snapshot() { "writes since the last snapshot" } else { "keys" };
            log(&format!(
                "no replica has data: starting the server. All {lost} in the slots {} are lost",
                peers.own.slots
            ));
            return Ok(survey);
        };
        if now - start >= LIMIT {
            bail!("the server was not started within {} s: {state}", LIMIT.as_secs());
        }
        if state != logged {
            log(&state);
            logged = state;
        }
        sleep(peers.interval(Duration::from_millis(if now - start < ELECTION { 100 } else { 500 }))).await;
    }
}

/// Asks the nodes that the file or another node lists as replicas of this one. Adds their views to the survey.
async fn ask_replicas(peers: &mut Peers, survey: &mut Survey, settings: &Settings) -> Vec<(Node, Replica)> {
    let follows = |node: &&Node| node.primary.as_ref() == Some(&peers.own.id);
    let listed = survey.views.iter().flat_map(|view| &view.0).chain(&peers.others).filter(follows);
    let listed: BTreeMap<String, Node> = listed.map(|node| (node.id.clone(), node.clone())).collect();
    let mut replicas = Vec::new();
    for (id, node) in listed {
        // The file has more names than a reply.
        let Some(node) = peers.others.iter().find(|known| known.id == id).cloned() else {
            peers.others.push(node.clone());
            replicas.push((node, Replica::Unknown("it was not asked yet".to_owned())));
            continue;
        };
        let state = match survey.address_of(&id) {
            Some(address) => {
                let state = ask_replica(peers, &id, address, survey, settings).await;
                state.unwrap_or_else(|error| Replica::Unknown(error.to_string()))
            }
            None => explain_silence(peers, &node, survey).await,
        };
        replicas.push((node, state));
    }
    replicas
}

async fn ask_replica(
    peers: &Peers,
    id: &str,
    address: SocketAddr,
    survey: &mut Survey,
    settings: &Settings,
) -> Result<Replica, Error> {
    let mut client = client_at(&peers.client, address);
    // INFO comes first: if the node is a replica afterwards, this is the INFO of a replica.
    let info = text(&mut client, &["INFO"]).await?;
    let (node, nodes) = view(&mut client).await?;
    let Some(info) = Info::parse(&info).filter(|info| node.id == id && !info.loading) else {
        return Ok(Replica::Unknown("it is starting or loading".to_owned()));
    };
    survey.views.push(nodes);
    let was_linked = info.link_up || info.link_down_seconds.is_some();
    // After a restart it has what its files had. Its snapshot is no better than the own one.
    let has_own_data = info.keys > 0 && (info.appends || !settings.loads_snapshot());
    Ok(if node.primary.as_ref() != Some(&peers.own.id) {
        Replica::Gone
    } else if was_linked || has_own_data {
        Replica::HasData { address, rank: (was_linked, info.offset()) }
    } else {
        Replica::Empty
    })
}

/// The state of a replica whose id no server has reported.
async fn explain_silence(peers: &Peers, node: &Node, survey: &Survey) -> Replica {
    let mut informed = survey.views.iter().filter(|view| view.get(&peers.own.id).is_some()).peekable();
    if informed.peek().is_some() && informed.all(|view| view.get(&node.id).is_none()) {
        return Replica::Gone;
    }
    // With an old address in DNS, only the Service leads to the replica's new Pod.
    let is_new = |id: &String| peers.others.iter().all(|known| known.id != *id);
    for (address, _) in survey.replies.iter().filter(|(_, reply)| reply.as_ref().is_ok_and(is_new)) {
        if let Ok((other, _)) = view(&mut client_at(&peers.client, *address)).await
            && let Some(name) = other.hostname.as_deref()
            && other.id != node.id
            && [node.hostname.as_deref(), node.nodename.as_deref()].contains(&Some(name))
        {
            return Replica::Gone;
        }
    }
    if peers.is_absent(node, survey) {
        return Replica::Absent;
    }
    Replica::Unknown(
        match peers.likely_address(node, survey).and_then(|at| Some((at, survey.replies.get(&at)?))) {
            Some((address, Ok(_))) => format!("another node answers at {address}"),
            Some((address, Err(error))) => format!("{address}: {error}"),
            None => "its address is unknown".to_owned(),
        },
    )
}

/// The node that has replaced this one. A view with a lower epoch is out of date, unless the node speaks of itself.
fn successor<'a>(own: &Node, views: &'a [Nodes]) -> Option<&'a Node> {
    let without_own = views.iter().filter(|view| view.get(&own.id).is_none_or(|own| own.slots.is_empty()));
    without_own.flat_map(|view| &view.0).find(|node| {
        (node.epoch > own.epoch || node.is_myself) && !node.slots.intersection(&own.slots).is_empty()
    })
}

/// The replica to promote. One that has got the request keeps it, so that two don't compete.
fn best<'a>(replicas: &'a [(Node, Replica)], request: Option<&Request>) -> Option<(&'a Node, SocketAddr)> {
    let ranked = replicas.iter().filter_map(|(node, state)| {
        let Replica::HasData { address, rank } = state else { return None };
        Some(((request.is_some_and(|request| request.replica == node.id), *rank), (node, *address)))
    });
    ranked.max_by_key(|(rank, _)| *rank).map(|(_, replica)| replica)
}

/// Requests an election. If that fails, the replica takes the slots without votes: other primaries may be waiting like
/// this one. That is safe unless a replica out of reach may have won an election.
async fn promote(
    peers: &Peers,
    survey: &Survey,
    (replica, address): (&Node, SocketAddr),
    are_all_known: bool,
    request: &mut Option<Request>,
) {
    let now = Instant::now();
    let Some(nodes) = survey.views.last() else { return };
    let answers = |node: &Node| survey.address_of(&node.id).is_some();
    let is_in_reach = |node: &Node| node.id == peers.own.id || answers(node) || peers.is_absent(node, survey);
    let patience = if is_majority(nodes, answers) { ELECTION } else { HOPELESS_ELECTION };
    let earlier = request.as_ref().filter(|request| request.replica == replica.id);
    let first_at = earlier.map_or(now, |request| request.first_at);
    let is_takeover = now - first_at >= patience && (are_all_known || is_majority(nodes, is_in_reach));
    if earlier
        .is_some_and(|request| now - request.last_at < ELECTION && (request.is_takeover || !is_takeover))
    {
        return;
    }
    *request = Some(Request { replica: replica.id.clone(), first_at, last_at: now, is_takeover });
    let mode = if is_takeover { "TAKEOVER" } else { "FORCE" };
    let reply = text(&mut client_at(&peers.client, address), &["CLUSTER", "FAILOVER", mode]).await;
    let reply = reply.unwrap_or_else(|error| error.to_string());
    log(&format!("sent CLUSTER FAILOVER {mode} to the replica {}: {reply}", label(replica)));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: &str, epoch: u64, slots: &str) -> Node {
        Node { id: id.to_owned(), epoch, slots: slots.parse().unwrap(), ..Node::default() }
    }

    #[test]
    fn only_a_current_claim_on_all_slots_ends_the_wait() {
        let own = node("own", 5, "0-99");
        let is_replaced = |nodes: [Node; 2]| successor(&own, &[Nodes(nodes.into())]).is_some();
        assert!(is_replaced([node("own", 5, ""), node("new", 6, "0-99")]));
        assert!(is_replaced([node("own", 5, ""), Node { is_myself: true, ..node("old", 4, "0-99") }]));
        assert!(!is_replaced([node("own", 0, ""), node("old", 4, "0-99")]));
        assert!(!is_replaced([node("own", 5, "1-99"), node("importer", 6, "0")]));
        assert!(!is_replaced([node("own", 5, ""), node("other", 6, "100")]));
    }

    #[test]
    fn the_linked_replica_with_the_highest_offset_is_promoted() {
        let address = SocketAddr::from(([10, 0, 0, 1], 6379));
        let replicas = [("behind", (true, 5)), ("ahead", (true, 7)), ("restarted", (false, 9))]
            .map(|(id, rank)| (node(id, 0, ""), Replica::HasData { address, rank }));
        assert_eq!(best(&replicas, None).unwrap().0.id, "ahead");
        assert!(best(&[(node("empty", 0, ""), Replica::Empty)], None).is_none());
    }
}
