//! What helps if no replica can be promoted. The remedy with the least loss comes first.

use serde::{Deserialize, Serialize};

use super::facts::{Activity, Facts, Obstacle, Replica, Writes};
use super::text::size;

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

/// The host in `host:port`.
pub(super) fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host.trim_matches(['[', ']']))
}

fn port(address: &str) -> &str {
    address.rsplit_once(':').map_or("6379", |(_, port)| port)
}

/// `redis-cli` with the options that reach a node.
#[must_use]
pub fn redis_cli(address: &str) -> String {
    match port(address) {
        "6379" => format!("redis-cli -h {}", host(address)),
        port => format!("redis-cli -h {} -p {port}", host(address)),
    }
}

/// `redis-cli` on the host of any daemon.
pub(super) fn daemon_cli(facts: &Facts) -> String {
    let port = facts.daemons.first().and_then(|daemon| daemon.address.rsplit_once(':'));
    format!("redis-cli -p {} sentinel", port.map_or("26379", |(_, port)| port))
}

/// `redis-cli` for a daemon at this address.
#[must_use]
pub fn daemon_cli_at(address: &str) -> String {
    format!("redis-cli -h {} -p {} sentinel", host(address), port(address))
}

/// A command of vedette for the daemon that reports, on its own host.
pub(super) fn vedette_cli(facts: &Facts, words: &str) -> String {
    match facts.daemons.first().map_or("26379", |daemon| port(&daemon.address)) {
        "26379" => format!("vedette {words}"),
        port => format!("vedette {words} --at localhost:{port}"),
    }
}

/// Remedies for a group whose primary is down and whose failover doesn't go on by itself.
pub(super) fn remedies(facts: &Facts) -> Vec<Remedy> {
    let stuck = matches!(facts.activity, Activity::NoReplica { .. } | Activity::Refused | Activity::Watching);
    if !stuck || matches!(facts.writes, Writes::Yes { .. } | Writes::Held { .. } | Writes::Unknown) {
        return Vec::new();
    }
    let mut found: Vec<Remedy> = Vec::new();
    let least_behind = |fits: &dyn Fn(&Obstacle) -> bool| {
        let all = facts.replicas.iter().filter(|replica| replica.obstacle.as_ref().is_some_and(fits));
        all.min_by_key(|replica| replica.behind.unwrap_or(u64::MAX))
    };
    let newest = facts.replicas.iter().filter_map(|replica| replica.node.offset).max();
    if let Some(replica) = least_behind(&|obstacle| *obstacle == Obstacle::PriorityZero) {
        found.push(allow(replica, newest));
    }
    let at = &facts.primary.address;
    found.push(Remedy {
        short: format!("Start {at} again"),
        because: "No replica can take over.".to_owned(),
        text: format!("Start the old primary {at} again. It keeps its role."),
        command: String::new(),
        loss: "No loss if its data is on its disk".to_owned(),
        loses: false,
    });
    if let Some(replica) = least_behind(&|obstacle| matches!(obstacle, Obstacle::LinkBroken { .. })) {
        found.push(accept_loss(facts, replica));
    } else if let Some(replica) = least_behind(&|obstacle| *obstacle == Obstacle::LacksData) {
        let at = &replica.node.address;
        found.push(Remedy {
            short: format!("Promote {at} without the data"),
            text: format!("Promote {at}, although it doesn't have the data of the primary."),
            loss: "May lose all data: the other nodes copy it".to_owned(),
            ..accept_loss(facts, replica)
        });
    }
    found
}

fn allow(replica: &Replica, newest: Option<u64>) -> Remedy {
    let at = &replica.node.address;
    let is_newest = replica.node.offset >= newest;
    Remedy {
        short: format!("Allow {at} to be promoted"),
        because: if is_newest {
            "It has the newest data, but its priority is 0.".to_owned()
        } else {
            "It is up, but its priority is 0.".to_owned()
        },
        text: "Allow this replica to be promoted. vedette promotes it as soon as it sees the change."
            .to_owned(),
        command: format!("{} config set replica-priority 100", redis_cli(at)),
        loss: match replica.behind {
            Some(0) | None => "No known loss".to_owned(),
            Some(behind) => format!("Loses {} by the last reports", size(behind)),
        },
        loses: replica.behind.is_some_and(|behind| behind > 0),
    }
}

fn accept_loss(facts: &Facts, replica: &Replica) -> Remedy {
    let (at, group) = (&replica.node.address, &facts.group);
    Remedy {
        short: format!("Promote {at} with its old data"),
        because: "Nothing else can take over.".to_owned(),
        text: format!("Promote {at} with its old data."),
        command: vedette_cli(facts, &format!("switchover {group} --to {at} --accept-loss")),
        loss: match replica.behind {
            Some(behind) => format!("Loses at least {}", size(behind)),
            None => "Loses all writes since its link broke".to_owned(),
        },
        loses: true,
    }
}
