//! The explanation of a group from the replies of a genuine redis-sentinel or valkey-sentinel. What it doesn't
//! report stays unknown. The order of the replicas follows Sentinel's documented rules.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::Failure;
use super::source::Source;
use crate::link::client::Refusal;
use crate::link::login::Address;
use crate::protocol::info::{Info, fields};
use crate::protocol::resp::Reply;
use crate::types::explanation::{
    Access, Activity, Daemon, Explanation, Facts, NoVote, Node, Obstacle, Preference, Replica, Server,
    WriteRefusal, Writes,
};
use crate::types::text::with_port;

/// A row of SENTINEL MASTERS, REPLICAS or SENTINELS.
struct Fields(BTreeMap<String, String>);

impl Fields {
    fn of(reply: &Reply) -> Self {
        let words: Vec<&str> =
            reply.elements().unwrap_or_default().iter().map(|word| word.text().unwrap_or("")).collect();
        let pairs = words.chunks_exact(2).map(|pair| (pair[0].to_owned(), pair[1].to_owned()));
        Self(pairs.collect())
    }

    fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    fn number(&self, name: &str) -> Option<u64> {
        self.text(name).parse().ok()
    }

    fn has_flag(&self, flag: &str) -> bool {
        self.text("flags").split(',').any(|known| known == flag)
    }

    fn address(&self) -> String {
        with_port(self.text("ip"), self.text("port"))
    }
}

fn rows(reply: &Reply) -> Vec<Fields> {
    reply.elements().unwrap_or_default().iter().map(Fields::of).collect()
}

/// The names in the reply to SENTINEL MASTERS.
pub(super) fn names(reply: &Reply) -> Vec<String> {
    rows(reply).iter().map(|row| row.text("name").to_owned()).collect()
}

/// The addresses in the reply to SENTINEL SENTINELS.
pub(super) fn addresses(reply: &Reply) -> Vec<Address> {
    rows(reply)
        .iter()
        .filter_map(|row| Some((row.text("ip").to_owned(), row.text("port").parse().ok()?)))
        .collect()
}

/// Explains one group or all. Empty if the group doesn't exist.
pub(super) async fn explain(source: &mut Source, group: Option<&str>) -> Result<Vec<Explanation>, Failure> {
    let primaries = list(source, &["SENTINEL", "MASTERS"]).await?;
    let id = source.ask(&["SENTINEL", "MYID"]).await?.ok();
    let id = id.as_ref().and_then(Reply::text).unwrap_or_default().to_owned();
    let own = Daemon { address: source.at.clone(), id, ..Daemon::default() };
    let info = source.ask(&["INFO", "sentinel"]).await?.ok();
    let is_tilted = info
        .as_ref()
        .and_then(Reply::text)
        .is_some_and(|text| field(text.as_bytes(), "sentinel_tilt") == Some("1"));
    let mut found = Vec::new();
    for primary in primaries {
        let name = primary.text("name").to_owned();
        if group.is_some_and(|group| group != name) {
            continue;
        }
        // Versions before 5.0 know only the older name.
        let replicas = list(source, &["SENTINEL", "SLAVES", &name]).await?;
        let peers = list(source, &["SENTINEL", "SENTINELS", &name]).await?;
        let infos = source.ask(&["SENTINEL", "INFO-CACHE", &name]).await?.ok();
        let quorum = source.ask(&["SENTINEL", "CKQUORUM", &name]).await?.err();
        let mut facts = facts(&primary, &replicas, &peers, infos.as_ref(), quorum, &own);
        facts.access = source.access.clone();
        facts
            .problems
            .extend(is_tilted.then(|| "This Sentinel is in TILT, and starts no failover".to_owned()));
        found.push(Explanation::new(facts));
    }
    Ok(found)
}

async fn list(source: &mut Source, words: &[&str]) -> Result<Vec<Fields>, Failure> {
    match source.ask(words).await? {
        Ok(reply) => Ok(rows(&reply)),
        Err(text) if Refusal::of(&text).is_unknown() => {
            Err(Failure::NoDaemon(format!("{text} (--at needs the address of a daemon, not of a data node)")))
        }
        Err(text) => Err(Failure::Refused(text)),
    }
}

/// The time of the report on the clock of the explanation. A Sentinel reports ages only, so any value works that is
/// larger than every age.
const NOW: u64 = 1 << 50;

/// A Sentinel sends PING every second, and the reply takes milliseconds. If the last one is older than this, it is
/// late.
const LATE_REPLY: u64 = 2000;

/// A Sentinel sends a hello every two seconds. If the last one is older than this, it doesn't monitor the group.
const LATE_HELLO: u64 = 16_000;

fn before(age: Option<u64>) -> Option<u64> {
    Some(NOW.saturating_sub(age?))
}

fn facts(
    primary: &Fields,
    replicas: &[Fields],
    peers: &[Fields],
    infos: Option<&Reply>,
    quorum: Option<String>,
    own: &Daemon,
) -> Facts {
    let infos = infos.map(info_by_run_id).unwrap_or_default();
    let info = |row: &Fields| infos.get(row.text("runid")).map(Vec::as_slice);
    let down_after_ms = primary.number("down-after-milliseconds").unwrap_or(30_000);
    let own_offset = info(primary).and_then(|text| number(text, "master_repl_offset"));
    let node = |row: &Fields, offset: Option<u64>| Node {
        address: row.address(),
        down: row.has_flag("s_down"),
        down_since: before(row.number("s-down-time")),
        refuses_login: false,
        replies_with_errors: row.number("last-ping-reply").is_some_and(|age| age < LATE_REPLY)
            && row.number("last-ok-ping-reply") > Some(2 * LATE_REPLY),
        last_reply: before(row.number("last-ok-ping-reply")),
        ping_us: None,
        slowest_ping_us: None,
        offset,
        // The cache holds the age of each text in seconds only, which is too rough for clocks.
        reported_at: None,
        server: info(row).map(Server::parse).unwrap_or_default(),
    };
    let down = primary.has_flag("s_down");
    let age = primary.number("last-ok-ping-reply").unwrap_or(0);
    let silent = !down && (age > LATE_REPLY || primary.has_flag("disconnected"));
    // The INFO of a new primary can be older than the links of its replicas. The explanation knows when it counts.
    let may_have_replica = replicas.iter().any(|row| !row.has_flag("s_down"));
    let refusal = info(primary).and_then(Info::parse).and_then(|info| WriteRefusal::of(&info));
    let refusal =
        refusal.filter(|cause| !(may_have_replica && matches!(cause, WriteRefusal::Replicas { .. })));
    let writes = if down || silent {
        Writes::Down { since: before(primary.number("last-ok-ping-reply")) }
    } else if primary.text("role-reported") == "slave" {
        Writes::NotPrimary
    } else if let Some(cause) = refusal {
        Writes::Refused { cause }
    } else {
        Writes::Yes { since: before(primary.number("role-reported-time")), exact: false }
    };
    let down_for = primary.number("s-down-time").unwrap_or(0);
    let allowed_ms = down_after_ms.saturating_mul(10);
    let mut ranked: Vec<Replica> = replicas
        .iter()
        .map(|row| {
            let link_down = row.number("master-link-down-time").unwrap_or(0);
            let priority =
                row.number("slave-priority").and_then(|value| value.try_into().ok()).unwrap_or(100);
            let obstacle = if row.has_flag("s_down") {
                Some(Obstacle::Down { since: before(row.number("last-ok-ping-reply")) })
            } else if row.has_flag("disconnected") {
                Some(Obstacle::Disconnected)
            } else if priority == 0 {
                Some(Obstacle::PriorityZero)
            } else if link_down > allowed_ms.saturating_add(down_for) {
                Some(Obstacle::LinkBroken { before_ms: link_down - down_for, allowed_ms })
            } else {
                None
            };
            let offset = row.number("slave-repl-offset");
            Replica {
                node: node(row, offset),
                priority,
                behind: own_offset.zip(offset).map(|(own, offset)| own.saturating_sub(offset)),
                online: false,
                contact_at: None,
                linked: row.text("master-link-status") == "ok",
                obstacle,
                preferred: None,
            }
        })
        .collect();
    ranked
        .sort_by_key(|replica| (replica.obstacle.is_some(), replica.priority, Reverse(replica.node.offset)));
    let preferences: Vec<Option<Preference>> =
        ranked.windows(2).map(|pair| preference(&pair[0], &pair[1])).collect();
    for (replica, preferred) in ranked.iter_mut().zip(preferences) {
        replica.preferred = preferred;
    }
    let activity = if primary.has_flag("failover_in_progress") {
        let step = primary.text("failover-state").replace('_', " ");
        Activity::Running {
            step: format!("Failing over: {}", if step.is_empty() { "running" } else { &step }),
        }
    } else if primary.has_flag("o_down") && ranked.iter().all(|replica| replica.obstacle.is_some()) {
        Activity::NoReplica { until: None }
    } else if primary.has_flag("o_down") {
        Activity::Running { step: "Waiting for an election".to_owned() }
    } else if down {
        let agree = peers.iter().filter(|peer| peer.has_flag("master_down")).count();
        Activity::Agreeing { agree: agree + 1 }
    } else if silent {
        Activity::Suspecting { until: (NOW + down_after_ms).saturating_sub(age) }
    } else {
        Activity::Watching
    };
    let own = Daemon { reports_down: down, ..own.clone() };
    let peer = |row: &Fields| Daemon {
        address: row.address(),
        id: row.text("runid").to_owned(),
        down: row.has_flag("s_down"),
        last_reply: before(row.number("last-ok-ping-reply")),
        ping_us: None,
        reports_down: row.has_flag("master_down"),
        vote: None,
        other_primary: None,
        cannot_vote: (row.number("last-hello-message") > Some(LATE_HELLO) && !row.has_flag("s_down"))
            .then_some(NoVote::NoHello),
    };
    Facts {
        group: primary.text("name").to_owned(),
        now: NOW,
        version: String::new(),
        epoch: primary.number("config-epoch").unwrap_or(0),
        writes,
        activity,
        primary: node(primary, own_offset),
        replicas: ranked,
        daemons: std::iter::once(own).chain(peers.iter().map(peer)).collect(),
        uncounted: Vec::new(),
        doubled_address: None,
        full_syncs: None,
        quorum: primary.number("quorum").and_then(|value| value.try_into().ok()).unwrap_or(1),
        majority: peers.len().div_ceil(2) + 1,
        problems: quorum.into_iter().collect(),
        down_after_ms,
        failover_timeout_ms: primary.number("failover-timeout").unwrap_or(0),
        parallel_syncs: primary.number("parallel-syncs").and_then(|value| value.try_into().ok()).unwrap_or(1),
        misread_numbers: Vec::new(),
        requested: None,
        missing_rights: Vec::new(),
        paused: None,
        strict: None,
        refusals: Vec::new(),
        access: Access::default(),
    }
}

fn preference(first: &Replica, next: &Replica) -> Option<Preference> {
    if first.obstacle.is_some() || next.obstacle.is_some() {
        None
    } else if first.priority != next.priority {
        Some(Preference::Priority)
    } else if first.node.offset != next.node.offset {
        Some(Preference::Offset)
    } else {
        Some(Preference::RunId)
    }
}

/// The texts in the reply to SENTINEL INFO-CACHE, by the run ids that they contain.
fn info_by_run_id(reply: &Reply) -> BTreeMap<String, Vec<u8>> {
    let groups = reply.elements().unwrap_or_default().iter().filter_map(Reply::elements);
    let texts = groups.flatten().filter_map(|pair| match pair.elements()? {
        [_, Reply::Bulk(text)] => Some(text.to_vec()),
        _ => None,
    });
    texts.filter_map(|text| Some((field(&text, "run_id")?.to_owned(), text))).collect()
}

fn field<'a>(info: &'a [u8], name: &str) -> Option<&'a str> {
    fields(info).find(|(key, _)| *key == name).map(|(_, value)| value)
}

fn number(info: &[u8], name: &str) -> Option<u64> {
    field(info, name)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(pairs: &[(&str, &str)]) -> Fields {
        Fields(pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect())
    }

    #[test]
    fn the_report_of_a_new_primary_without_replicas_may_be_outdated() {
        let line = |primary_for, flags| {
            let primary = row(&[("runid", "a"), ("flags", "master"), ("role-reported-time", primary_for)]);
            let info = Reply::bulk("run_id:a\r\nrole:master\r\nmin_slaves_good_slaves:0\r\n");
            let pair = Reply::Array(vec![Reply::Int(5), info]);
            let infos = Reply::Array(vec![Reply::bulk("m"), Reply::Array(vec![pair])]);
            let facts =
                facts(&primary, &[row(&[("flags", flags)])], &[], Some(&infos), None, &Daemon::default());
            Explanation::new(facts).can_write.line.render(NOW, &|_| String::new())
        };
        assert!(line("9000", "slave").starts_with("unknown"));
        assert!(line("9000", "slave,s_down").starts_with("no") && line("90000", "slave").starts_with("no"));
    }

    #[test]
    fn a_genuine_sentinel_is_explained() {
        let primary = row(&[
            ("name", "m"),
            ("ip", "10.0.0.1"),
            ("port", "6379"),
            ("runid", "a"),
            ("flags", "master"),
            ("quorum", "2"),
            ("last-ok-ping-reply", "300"),
            ("role-reported-time", "90000"),
            ("down-after-milliseconds", "5000"),
        ]);
        let replica = |ip, priority, offset| {
            row(&[
                ("ip", ip),
                ("port", "6379"),
                ("flags", "slave"),
                ("slave-priority", priority),
                ("slave-repl-offset", offset),
            ])
        };
        let replicas = [
            replica("10.0.0.2", "100", "50"),
            replica("10.0.0.3", "10", "7"),
            replica("10.0.0.4", "0", "90"),
        ];
        let peers = [row(&[("ip", "10.0.0.2"), ("port", "26379"), ("flags", "sentinel")])];
        let pair = Reply::Array(vec![Reply::Int(5), Reply::bulk("run_id:a\r\nmaster_repl_offset:60\r\n")]);
        let infos = Reply::Array(vec![Reply::bulk("m"), Reply::Array(vec![pair])]);
        let own = Daemon::default();
        let explanation = Explanation::new(facts(&primary, &replicas, &peers, Some(&infos), None, &own));
        let order: Vec<_> = explanation
            .facts
            .replicas
            .iter()
            .map(|replica| (replica.node.address.as_str(), replica.behind))
            .collect();
        assert_eq!(
            order,
            [("10.0.0.3:6379", Some(53)), ("10.0.0.2:6379", Some(10)), ("10.0.0.4:6379", Some(0))]
        );
        assert_eq!(explanation.facts.replicas[0].preferred, Some(Preference::Priority));
        assert_eq!(explanation.facts.majority, 2);
        let line = explanation.can_write.line.render(NOW, &|_| String::new());
        assert_eq!(line, "yes, to 10.0.0.1:6379, for more than 1 min 30 s");
    }
}
