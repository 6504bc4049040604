//! `vedette promote`: one node becomes the primary, and the other nodes copy its data.

use std::time::Duration;

use tokio::time::sleep;

use super::addresses::member;
use super::node_args::{NodeArgs, PromoteArgs};
use super::report::Report;
use super::source::Source;
use super::table::{Terminal, printable};
use super::{Exit, Failure, within};
use crate::protocol::info::Info;
use crate::protocol::resp::Reply;
use crate::types::explanation::{Facts, Node, Obstacle, grouped, shell_word};
use crate::types::history::FailoverRecord;
use crate::types::text::with_port;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) async fn run(args: &PromoteArgs, report: &mut Report) -> Result<Exit, Failure> {
    let NodeArgs { group, node, yes, connect, .. } = &args.target;
    let mut source = Source::new(connect)?;
    let facts = source.explain_one(group).await?.facts;
    let node = &find(&source, &facts, node)?.address;
    report.set("from", &facts.primary.address);
    report.set("to", node);
    let others =
        nodes(&facts).filter(|other| other.address != *node && left_unchanged(&facts, other).is_none());
    report.set("overwritten", others.map(|other| &other.address).collect::<Vec<_>>());
    preview(&mut source, &facts, node, &mut report.terminal).await?;
    if !report.confirms(*yes, &format!("Promote {node}?"))? {
        return Ok(Exit::Found);
    }
    if report.is_dry_run() {
        return Ok(Exit::Done);
    }
    let terminal = &mut report.terminal;
    if source.explain_one(group).await?.facts.epoch != facts.epoch {
        return Err(Failure::Refused(
            "the primary has changed since the preview: nothing was done".to_owned(),
        ));
    }
    let before = source.failovers(Some(group)).await?.unwrap_or_default();
    let person = ["USER", "LOGNAME"].iter().find_map(|name| std::env::var(name).ok());
    // The list of failovers shows a request only if it has a name.
    let person = person.unwrap_or_else(|| "a person".to_owned());
    let words =
        ["SENTINEL", "FAILOVER", group, "TO", node, "OVERWRITE", "BY", &person, "REASON", &args.reason];
    if let Err(text) = source.ask(&words).await? {
        let hint = if text.contains("Unknown failover option") { ". It needs a newer vedette" } else { "" };
        return Err(Failure::Refused(format!("the daemon refuses: {text}{hint}")));
    }
    let now = within(args.timeout, &format!("the promotion of {node}"), follow(&mut source, &facts, &before))
        .await?;
    if now.primary.address != *node {
        return Err(Failure::Refused(format!("now {} is the primary, not {node}", now.primary.address)));
    }
    let is_alone = now.replicas.iter().all(|replica| left_unchanged(&now, &replica.node).is_none());
    if is_alone {
        terminal.line(&format!("Done: {node} is the primary. The other nodes copy it."))?;
    }
    for other in now.replicas.iter().map(|replica| &replica.node) {
        if let Some(because) = left_unchanged(&now, other) {
            let text = format!(
                "{node} is the primary, but {} was not changed. It seems to belong to another group: {because}. If it \
                 belongs to this one, send it REPLICAOF.",
                other.address
            );
            terminal.paragraph("", &printable(&text))?;
        }
    }
    if now.paused.is_some() {
        terminal.line(&format!("The group is still paused: vedette resume {}", shell_word(group)))?;
    }
    Ok(if is_alone { Exit::Done } else { Exit::Found })
}

/// Why the daemons don't make a node copy the primary.
fn left_unchanged<'f>(facts: &'f Facts, node: &Node) -> Option<&'f str> {
    let replica = facts.replicas.iter().find(|replica| replica.node.address == node.address)?;
    let Some(Obstacle::OtherGroup { because }) = &replica.obstacle else { return None };
    Some(because)
}

fn nodes(facts: &Facts) -> impl Iterator<Item = &Node> {
    std::iter::once(&facts.primary).chain(facts.replicas.iter().map(|replica| &replica.node))
}

/// The node that a command names.
pub(super) fn find<'f>(source: &Source, facts: &'f Facts, address: &str) -> Result<&'f Node, Failure> {
    if source.is_genuine {
        return Err(Failure::Refused(format!(
            "{} is a redis-sentinel, and this command needs vedette",
            source.at
        )));
    }
    let address = member(address, nodes(facts).map(|node| node.address.as_str()));
    nodes(facts).find(|node| node.address == address).ok_or_else(|| {
        let known: Vec<&str> = nodes(facts).map(|node| node.address.as_str()).collect();
        Failure::Usage(format!("'{}' has no data node {address}. It has: {}", facts.group, known.join(", ")))
    })
}

/// Says what each node has, and what happens to it.
async fn preview(
    source: &mut Source,
    facts: &Facts,
    chosen: &str,
    terminal: &mut Terminal,
) -> Result<(), Failure> {
    let cache = source.ask(&["SENTINEL", "INFO-CACHE", &facts.group]).await.ok().and_then(Result::ok);
    let rows = cache.as_ref().and_then(|cache| cache.elements()?.get(1)?.elements()).unwrap_or_default();
    let infos: Vec<Info<'_>> =
        rows.iter().filter_map(|row| Info::parse(row.elements()?.get(1)?.text()?.as_bytes())).collect();
    let primary = source.ask(&["SENTINEL", "MASTER", &facts.group]).await?.ok();
    let replicas = source.ask(&["SENTINEL", "REPLICAS", &facts.group]).await?.ok();
    let listed = || primary.iter().chain(replicas.iter().filter_map(Reply::elements).flatten());
    for node in nodes(facts) {
        let is_node = |row: &&Reply| {
            row.field("ip")
                .zip(row.field("port"))
                .is_some_and(|(host, port)| with_port(host, port) == node.address)
        };
        let run_id = listed().find(is_node).and_then(|row| row.field("runid"));
        let info = infos.iter().find(|info| Some(info.run_id) == run_id);
        let data = info.map_or_else(
            || "no report".to_owned(),
            |info| format!("{} keys, offset {}", grouped(info.keys), grouped(info.offset())),
        );
        let keeps_data = node.address == chosen || left_unchanged(facts, node).is_some();
        let fate = if keeps_data { "keeps its data" } else { "is overwritten" };
        terminal.line(&format!(
            "{} {fate}: {data}{}",
            node.address,
            if node.down { " (down)" } else { "" }
        ))?;
    }
    let strict = if facts.strict_in_force().is_some() { ", even if WAIT has confirmed them" } else { "" };
    let text = format!("These are the last reports. Writes that {chosen} lacks are lost{strict}.");
    terminal.paragraph("", &text)?;
    if facts.daemons_up() < facts.majority {
        let text = "This daemon reaches no majority. The others may have a primary that takes writes, and those are lost too.";
        terminal.paragraph("", text)?;
    }
    if facts.writes.has_primary() && facts.fit().any(|it| it.linked && it.node.address == chosen) {
        terminal.line("To move the role without a loss, use vedette switchover.")?;
    }
    Ok(())
}

/// Waits until the group has a primary of a later epoch. `before` is the history before the request.
async fn follow(source: &mut Source, facts: &Facts, before: &[FailoverRecord]) -> Result<Facts, Failure> {
    loop {
        let records = source.failovers(Some(&facts.group)).await?.unwrap_or_default();
        let now = source.explain_one(&facts.group).await?.facts;
        if now.epoch > facts.epoch && !now.activity.is_acting() {
            return Ok(now);
        }
        let new =
            records.iter().filter(|it| it.requested.is_some() && !it.is_switched() && !before.contains(it));
        // A claim that the other daemons didn't grant is repeated.
        if let Some(why) = new
            .filter_map(|it| it.result.as_deref())
            .find(|why| *why != "not_elected" || now.strict_in_force().is_none())
        {
            return Err(Failure::Refused(format!(
                "the node was not promoted: {}. See the daemon's log",
                why.replace('_', " ")
            )));
        }
        sleep(POLL_INTERVAL).await;
    }
}
