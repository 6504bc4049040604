//! What helps if clients can't write, and no failover ends that. The remedy with the least loss comes first.

use serde::{Deserialize, Serialize};

use super::facts::{Facts, Obstacle, Replica, WriteRefusal, Writes};
use super::next_primary::Promotion;
use super::outage::Outage;
use super::outlook::Outlook;
use super::text::size;

const USUAL_LOSS: &str = "No loss beyond that of a usual failover";

/// Something that a person can do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "daemon", derive(utoipa::ToSchema))]
pub struct Remedy {
    /// In a few words.
    pub short: String,
    /// Why this one.
    pub because: String,
    /// In a sentence.
    pub text: String,
    /// The commands, one a line. Empty if there is none.
    pub command: String,
    /// What is lost by it.
    pub loss: String,
    /// Whether anything is lost for certain.
    pub loses: bool,
}

impl Remedy {
    /// One that loses nothing, and has no command.
    fn new(short: String, because: impl Into<String>, text: impl Into<String>) -> Self {
        let (because, text) = (because.into(), text.into());
        Self { short, because, text, command: String::new(), loss: "No loss".to_owned(), loses: false }
    }

    fn by(self, command: String) -> Self {
        Self { command, ..self }
    }

    fn losing(self, loss: impl Into<String>) -> Self {
        Self { loss: loss.into(), loses: true, ..self }
    }
}

/// The remedies, best first. Empty if clients can write, or soon will.
pub(super) fn remedies(facts: &Facts) -> Vec<Remedy> {
    if let Writes::Refused { cause } = &facts.writes {
        return for_refused_writes(facts, cause);
    }
    let at = &facts.primary.address;
    // In strict mode ACCEPT-LOSS needs the votes, too.
    let can_force = facts.api_problem().is_none() && facts.strict_in_force().is_none();
    let forced = || facts.fit().next().filter(|_| can_force).map(|replica| force(facts, replica));
    let mut found: Vec<Remedy> = match facts.outage() {
        None => return Vec::new(),
        Some(Outage::Login) => return vec![correct_login(facts)],
        Some(Outage::OwnView) => {
            let text =
                format!("Check the network between this daemon and {at}. Ask another daemon what it sees.");
            let because = format!("{at} doesn't reply to this daemon, but {}.", facts.others_view());
            return vec![Remedy::new(format!("Check the network from this daemon to {at}"), because, text)];
        }
        Some(Outage::Isolated) => {
            let because = "This daemon reaches no data node and no other daemon.";
            let text =
                "Check the network of this daemon's host. If another daemon answers you, rely on that one.";
            return vec![Remedy::new(
                "Check this daemon's network, and ask another daemon".to_owned(),
                because,
                text,
            )];
        }
        Some(Outage::NoQuorum) => [restore_quorum(facts)].into_iter().chain(forced()).collect(),
        Some(Outage::NoReplica | Outage::Paused)
            if facts.paused.is_some() && facts.writes == Writes::NotPrimary =>
        {
            let because = format!("{at} runs without its role during a pause, as after a restore.");
            let short =
                format!("Run 'vedette promote' to keep the data of {at}, or 'vedette resume' for the newest");
            let promote = Remedy::new(short, because.clone(), format!("Let the data of {at} count."));
            let resume = Remedy::new(
                format!("Resume {}", facts.group),
                because,
                "End the pause. The newest data then count.",
            );
            return vec![
                promote.by(facts.vedette("promote", &[at])).losing("Writes that only other nodes have"),
                resume.by(facts.vedette("resume", &[])).losing("The restored data"),
            ];
        }
        Some(Outage::NoReplica) => for_unfit_replicas(facts),
        Some(Outage::Strict) => return for_strict_refusal(facts),
        Some(Outage::Paused) => {
            let short = format!("Resume {}, unless the outage is planned", facts.group);
            let resume = Remedy::new(
                short,
                "The primary is not replaced during the pause.",
                "End the pause. A failover then follows.",
            );
            vec![Remedy { loss: USUAL_LOSS.to_owned(), ..resume.by(facts.vedette("resume", &[])) }]
        }
        Some(Outage::Overdue) => {
            let because = "No failover has succeeded, and this daemon doesn't know why.";
            let text = "Ask the other daemons, with --at, and read their logs.";
            let compare = Remedy::new("Compare the daemons".to_owned(), because, text);
            [compare].into_iter().chain(forced()).collect()
        }
    };
    // It comes before the others that lose writes only if it loses none.
    let restart = restart(facts);
    let place = found.iter().position(|remedy| remedy.loses).filter(|_| !restart.loses);
    found.insert(place.unwrap_or(found.len()), restart);
    found
}

fn for_refused_writes(facts: &Facts, cause: &WriteRefusal) -> Vec<Remedy> {
    let because = format!("Clients can't write: {}.", cause.text(&facts.primary.address));
    match cause {
        WriteRefusal::Memory { .. } => {
            let text = if facts.primary.server.is_of_operator() {
                "Raise spec.resources.limits.memory of the RedisGroup, or maxmemory in its spec.config. Or delete keys."
            } else {
                "Raise maxmemory on each data node, if the hosts have room, or delete keys. A failover doesn't help."
            };
            let remedy = Remedy::new("Raise maxmemory, or delete keys".to_owned(), because, text);
            vec![Remedy { loss: "No loss, apart from the keys that you delete".to_owned(), ..remedy }]
        }
        WriteRefusal::Replicas { .. } if facts.daemons_up() < facts.majority => {
            let text = "Repair the network of this host, and ask another daemon. Don't allow writes here: the others have \
                        probably chosen another primary, and these writes would be lost.";
            vec![Remedy::new("Check this daemon's network, and ask another daemon".to_owned(), because, text)]
        }
        WriteRefusal::Replicas { good } => {
            let replace = replace_lone_primary(facts, *good, &because);
            let text = "Start the replicas again, or repair their links to the primary.";
            let repair = Remedy::new("Bring a replica back".to_owned(), because.clone(), text);
            let text = match &facts.access.kubernetes {
                None => {
                    "Let the primary take writes without replicas. Set the value back when they have returned."
                }
                Some(_) if facts.primary.server.is_of_operator() && facts.strict.is_some() => {
                    "Set spec.failover.strictReplicas and spec.failover.minReplicas of the RedisGroup to 0."
                }
                Some(_) if facts.primary.server.is_of_operator() => {
                    "Lower spec.failover.minReplicas of the RedisGroup."
                }
                Some(_) => "Set min-replicas-to-write to 0 on the primary, until the replicas have returned.",
            };
            let allow = Remedy::new("Allow writes without replicas".to_owned(), because, text)
                .by(facts.on_node(&facts.primary, &["config", "set", "min-replicas-to-write", "0"]))
                .losing(if facts.strict.is_some() {
                    "New writes exist only once, and strict mode no longer protects the group"
                } else {
                    "New writes exist only once, and are lost with the primary"
                });
            vec![replace.unwrap_or_else(|| repair.by(facts.kubectl(&["get", "pods"]))), allow]
        }
        WriteRefusal::Endpoint { pod, .. } => {
            let look = Remedy::new(
                format!("See why Pod {pod} is not ready"),
                because.clone(),
                "See why the Pod is not ready.",
            );
            let text = "Move the role to a replica. Its Pod must be ready.";
            let switch = facts.fit().next().map(|_| {
                Remedy::new("Switch over".to_owned(), because, text)
                    .by(facts.vedette("switchover", &["--yes"]))
            });
            [look.by(facts.describe_pod(&facts.primary))].into_iter().chain(switch).collect()
        }
    }
}

/// For a primary that has lost replicas which this daemon reaches. `None` unless the next primary could have more than
/// its `good` replicas. In strict mode the daemons replace it themselves.
fn replace_lone_primary(facts: &Facts, good: usize, because: &str) -> Option<Remedy> {
    let usable = facts
        .replicas
        .iter()
        .filter(|replica| matches!(replica.obstacle, None | Some(Obstacle::LinkBroken { .. })));
    let best = facts.fit().next().or_else(|| usable.max_by_key(|replica| replica.node.offset))?;
    if matches!(facts.outlook(&best.node, Promotion::Switchover), Outlook::Refuses(_)) {
        return None;
    }
    let up = facts.replicas.iter().filter(|replica| !replica.node.down).count();
    if up <= good.saturating_add(1) || facts.strict_in_force().is_some() || facts.api_problem().is_some() {
        return None;
    }
    let (at, to) = (&facts.primary.address, &best.node.address);
    let text = format!(
        "The replicas answer this daemon. If they are synchronizing, wait. Otherwise repair their links to {at}, which \
         loses nothing. If that takes too long, promote {to}."
    );
    let command = if facts.is_genuine() { facts.force_sentinel() } else { switch_with_loss(facts, to) };
    Some(
        Remedy::new(format!("Repair the links to the replicas, or promote {to}"), because, text)
            .by(command)
            .losing(loss(best)),
    )
}

fn correct_login(facts: &Facts) -> Remedy {
    let (at, access) = (&facts.primary.address, &facts.access);
    let what = if access.tls.is_some() { "password or certificate" } else { "password" };
    let (short, because) =
        (format!("Correct the daemons' {what}"), format!("{at} runs, but refuses this daemon's {what}."));
    let user = access.node_user.as_deref().unwrap_or("default");
    if access.password_file {
        let place =
            if access.kubernetes.is_some() { ", which comes from a Secret" } else { " on every daemon" };
        let text = format!(
            "Write the password of the user '{user}' into the file of 'vedette auth-pass-file'{place}."
        );
        return Remedy::new(short, because, text);
    }
    let text = format!(
        "Give every daemon the password of the user '{user}', as 'sentinel auth-pass'. The log has the reply of {at}."
    );
    Remedy::new(short, because, text).by(if access.kubernetes.is_some() {
        String::new()
    } else {
        facts.set_password()
    })
}

fn restore_quorum(facts: &Facts) -> Remedy {
    let (because, missing) = (format!("{}.", facts.why_no_quorum()), facts.missing_daemons());
    let pods = facts.kubectl(&["get", "pods", "-o", "wide"]);
    let remedy = if facts.api_problem().is_some() {
        let text = "Check the API server, and the network to it. No role changes without it.";
        Remedy::new("Restore the connection to the API server".to_owned(), because, text)
    } else if let Some((what, _)) = facts.without_vote() {
        Remedy::new(what.clone(), because, format!("{what}. A failover then follows."))
    } else if facts.has_quorum() {
        let text = "Ask the other daemons, with --at. All should name the same primary, and have the same \
                    down-after-milliseconds.";
        Remedy::new("Compare the daemons".to_owned(), because, text)
    } else if missing.is_empty() {
        Remedy::new(
            "Restore the quorum".to_owned(),
            because.clone(),
            format!("{because} Repair this, or start more daemons."),
        )
    } else {
        let text = format!(
            "Start the daemons again, or repair the network to them: {missing}. A failover then follows."
        );
        Remedy::new(format!("Start a missing daemon: {missing}"), because, text)
    };
    Remedy { loss: USUAL_LOSS.to_owned(), ..remedy.by(pods) }
}

/// A failover without votes.
fn force(facts: &Facts, replica: &Replica) -> Remedy {
    let at = &replica.node.address;
    let text = format!(
        "Force the failover to {at}. First make sure that the primary is off, and that no other daemon has replaced it: \
         otherwise there are two primaries."
    );
    let command = if facts.is_genuine() { facts.force_sentinel() } else { switch_with_loss(facts, at) };
    Remedy::new(format!("Force the failover to {at}"), "It needs no votes.", text)
        .by(command)
        .losing(loss(replica))
}

fn loss(replica: &Replica) -> String {
    match replica.behind {
        Some(behind) if behind > 0 => format!("Loses at least {}", size(behind)),
        Some(_) | None => "Loses the writes that it has not received".to_owned(),
    }
}

fn switch_with_loss(facts: &Facts, to: &str) -> String {
    facts.vedette("switchover", &["--to", to, "--accept-loss", "--yes"])
}

fn for_unfit_replicas(facts: &Facts) -> Vec<Remedy> {
    let least_behind = |fits: fn(&Obstacle) -> bool| {
        let all = facts.replicas.iter().filter(|replica| replica.obstacle.as_ref().is_some_and(fits));
        all.min_by_key(|replica| replica.behind.unwrap_or(u64::MAX))
    };
    let mut found = Vec::new();
    if facts.all_fit_refuse() {
        let text = "Correct the rights of the daemon's user on the replicas. For a renamed command, set 'sentinel rename-command'.";
        found.push(Remedy::new(
            "Let the replicas accept SLAVEOF".to_owned(),
            "They refuse to be promoted.",
            text,
        ));
    }
    found.extend(
        least_behind(|obstacle| *obstacle == Obstacle::PriorityZero).map(|replica| allow(facts, replica)),
    );
    if let Some(replica) = least_behind(|obstacle| matches!(obstacle, Obstacle::Down { .. })) {
        let at = &replica.node.address;
        let text = format!(
            "Start the replica {at} again, or repair the network to it. It is promoted if it has the data."
        );
        let start = Remedy::new(format!("Bring the replica {at} back"), "It is down, too.", text);
        found.push(start.by(facts.describe_pod(&replica.node)).losing(loss(replica)));
    }
    if let Some(replica) = least_behind(|obstacle| matches!(obstacle, Obstacle::LinkBroken { .. })) {
        found.push(accept_loss(facts, replica, "with its old data").losing(loss(replica)));
    } else if let Some(replica) = least_behind(|obstacle| *obstacle == Obstacle::LacksData)
// The replica with priority 0 is the better choice, and an empty one would be refused beside it.
&& least_behind(|obstacle| *obstacle == Obstacle::PriorityZero).is_none()
    {
        found.push(
            accept_loss(facts, replica, "with the data that it has")
                .losing("Loses what it lacks, or all data if it is empty: the other nodes copy it"),
        );
    }
    found
}

/// What can be done about the primary itself.
fn restart(facts: &Facts) -> Remedy {
    let (primary, at) = (&facts.primary, &facts.primary.address);
    let because = "No replica takes over.";
    if facts.access.kubernetes.is_some() {
        let text = format!(
            "See why the Pod of {at} doesn't work. Kubernetes restarts it, but not on a node that is down."
        );
        return Remedy::new(format!("See why {at} doesn't work"), because, text)
            .by(facts.describe_pod(primary));
    }
    if facts.strict_in_force().is_some() && matches!(facts.writes, Writes::Down { .. }) {
        let text =
            format!("Repair the network to {at}. If it has ended, start it parked: --replicaof 127.0.0.1 1.");
        return Remedy::new(format!("Bring {at} back"), because, text);
    }
    if primary.replies_with_errors || !matches!(facts.writes, Writes::Down { .. }) {
        let hint = if primary.replies_with_errors { "; it may want another password" } else { "" };
        let text = format!("{at} runs, but doesn't work as a primary. Its reply and its log say why{hint}.");
        return Remedy::new(format!("See why {at} doesn't work"), because, text)
            .by(facts.on_node(primary, &["role"]));
    }
    let start = |text| Remedy::new(format!("Start {at} again"), because, text);
    let lacks_data = |replica: &Replica| replica.obstacle == Some(Obstacle::LacksData);
    if primary.server.appends == Some(true) || facts.replicas.iter().all(lacks_data) {
        let text = format!("Start the old primary {at} again. It keeps its role.");
        return Remedy { loss: "No loss if its data is on its disk".to_owned(), ..start(text) };
    }
    let (file, loss) = match (primary.server.appends, primary.server.persistent) {
        (None, _) => {
            ("This daemon doesn't know what it has saved", "Erases on all nodes what its disk lacks")
        }
        (Some(_), Some(true)) => {
            ("It has only a snapshot", "Erases on all nodes what was written after that snapshot")
        }
        (Some(_), _) => ("It has saved nothing since its start", "May erase all data on all nodes"),
    };
    let text = format!(
        "Don't start {at} again before a replica is promoted, or you have saved a copy of one. {file}, and the replicas \
         would copy what it loads."
    );
    let short = format!("Save a replica's data before you start {at} again");
    Remedy::new(short, format!("{file}, so its restart would erase data on the replicas."), text).losing(loss)
}

fn allow(facts: &Facts, replica: &Replica) -> Remedy {
    let at = &replica.node.address;
    let newest = facts.replicas.iter().filter_map(|replica| replica.node.offset).max();
    let because = if replica.node.offset >= newest {
        "It has the newest data, but its priority is 0."
    } else {
        "It is up, but its priority is 0."
    };
    let mut command = facts.change_nodes(&[&replica.node], &["config", "set", "replica-priority", "100"]);
    let text = if facts.access.kubernetes.is_some() {
        command = switch_with_loss(facts, at);
        "Promote this replica in spite of its priority."
    } else if !facts.is_genuine() {
        "Allow this replica to be promoted. vedette promotes it as soon as it sees the change."
    } else if facts.access.node_password || facts.access.daemon_password {
        "Allow this replica to be promoted. Sentinel tries again within twice its failover-timeout; SENTINEL FAILOVER ends that wait."
    } else {
        command = format!("{command} &&\nsleep 3 &&\n{}", facts.force_sentinel());
        "Allow this replica to be promoted, and order a failover. Sentinel alone would wait for twice its failover-timeout."
    };
    let remedy = Remedy::new(format!("Allow {at} to be promoted"), because, text).by(command);
    match replica.behind {
        Some(0) | None => Remedy { loss: "No known loss".to_owned(), ..remedy },
        Some(behind) => remedy.losing(format!("Loses {} by the last reports", size(behind))),
    }
}

fn accept_loss(facts: &Facts, replica: &Replica, how: &str) -> Remedy {
    let at = &replica.node.address;
    let remedy = |text| Remedy::new(format!("Promote {at} {how}"), "Nothing else can take over.", text);
    if facts.is_genuine() {
        return remedy(format!(
            "Promote {at} {how}. Sentinel can't do that: send it REPLICAOF NO ONE, then remove the group from each \
             Sentinel, and monitor {at} with the same options."
        ));
    }
    remedy(format!("Promote {at} {how}.")).by(switch_with_loss(facts, at))
}

/// What helps while a strict failover is refused. The remedy without a loss comes first.
fn for_strict_refusal(facts: &Facts) -> Vec<Remedy> {
    let because = facts.strict_refusal().unwrap_or_default();
    let nodes = std::iter::once(&facts.primary).chain(facts.replicas.iter().map(|replica| &replica.node));
    // A parked primary is down, although it answers.
    let down = nodes.filter(|node| node.down && !facts.is_parked(&node.address));
    let down: Vec<&str> = down.map(|node| node.address.as_str()).collect();
    let missing = if down.is_empty() { "the missing nodes".to_owned() } else { down.join(" or ") };
    let text = format!(
        "Repair the network to {missing}, or start it parked. A node that kept running counts at once. A restarted \
         node doesn't count: the failover then waits until all nodes answer, and its promises are void."
    );
    let back =
        Remedy::new(format!("Bring {missing} back"), because, text).by(facts.kubectl(&["get", "pods"]));
    let back = Remedy { loss: "No confirmed write is lost if the node kept running".to_owned(), ..back };
    let lossy = facts.replicas.iter().filter(|replica| {
        !replica.node.down && replica.obstacle.as_ref().is_some_and(Obstacle::costs_only_writes)
    });
    let best = facts.fit().next().or_else(|| lossy.max_by_key(|replica| replica.node.offset));
    let strict = facts.strict_in_force();
    // Older daemons name no offer.
    let offer = strict.and_then(|it| it.offer.as_ref()).or(best.map(|replica| &replica.node.address));
    let is_complete = down.is_empty() && strict.is_some_and(|it| it.parked.len() >= it.nodes);
    let accept = offer.map(|at| {
        let first = if is_complete {
            "All nodes answer, and nothing shows which has the last writes. Compare their data first."
        } else {
            "First make sure that the old primary is off."
        };
        let text = format!(
            "Promote {at} with ACCEPT-LOSS. {first} The new primary refuses writes while it has fewer replicas than \
             min-replicas-to-write."
        );
        let is_primary = *at == facts.primary.address;
        Remedy::new(format!("Promote {at}, and accept the loss"), because, text)
            .by(if is_primary { facts.vedette("promote", &[at, "--yes"]) } else { switch_with_loss(facts, at) })
            .losing("May lose writes that WAIT confirmed")
    });
    (!is_complete || accept.is_none()).then_some(back).into_iter().chain(accept).collect()
}
