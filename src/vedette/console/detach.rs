//! `vedette detach`: a running replica leaves its group, and keeps its data.

use super::node_args::NodeArgs;
use super::promote::find;
use super::report::Report;
use super::source::Source;
use super::{Exit, Failure};
use crate::agent::options::address;
use crate::protocol::resp::Reply;
use crate::types::explanation::{Facts, shell_word};
use crate::types::maintenance::is_unknown_subcommand;

const UNCHANGED: &str = "Nothing was changed";
const UNFINISHED: &str =
    "While the node follows the primary, the daemons find it again. Then repeat this command";
const REFUSES_WRITES: &str = "It will then refuse writes (NOREPLICAS), because it has min-replicas-to-write. To fix that, \
                              give it replicas of its own, or set min-replicas-to-write to 0 afterwards.";

pub(super) async fn run(args: &NodeArgs, report: &mut Report) -> Result<Exit, Failure> {
    let mut first = Source::new(&args.connect)?;
    let facts = first.explain_one(&args.group).await?.facts;
    let node = find(&first, &facts, &args.node)?;
    let at = &node.address;
    let args = &NodeArgs { node: at.clone(), ..args.clone() };
    report.set("node", at);
    step(&mut first, args, "CHECK", UNCHANGED).await?;
    if node.down {
        let group = shell_word(&args.group);
        return Err(Failure::Refused(format!(
            "{at} is down. To forget it: vedette reset {group} --stale --gone-for 1"
        )));
    }
    let mut others = others(&facts, args).await?;
    let text = format!(
        "{at} leaves '{}', keeps its data, and becomes a primary of its own. Replicas that remain: {}.",
        args.group,
        facts.replicas.len().saturating_sub(1)
    );
    report.terminal.paragraph("", &text)?;
    // INFO has this number whenever min-replicas-to-write is in effect, also on a replica.
    let needs_replicas = node.server.good_replicas.is_some() || facts.strict_in_force().is_some();
    if needs_replicas {
        report.terminal.paragraph("", REFUSES_WRITES)?;
    }
    if !report.confirms(args.yes, &format!("Detach {at}?"))? {
        return Ok(Exit::Found);
    }
    if report.is_dry_run() {
        return Ok(Exit::Done);
    }
    let terminal = &mut report.terminal;
    // The first daemon refuses STOP if its FORGET is too old. So no other daemon has discovered the node again.
    for daemon in std::iter::once(&mut first).chain(&mut others) {
        step(daemon, args, "FORGET", UNFINISHED).await?;
    }
    let reply = step(&mut first, args, "STOP", UNFINISHED).await?;
    terminal.line(&format!("Done: {at} has left the group."))?;
    if let Some(why) = reply.text().filter(|text| *text != "OK") {
        terminal.paragraph(
            "",
            &format!("It has not saved its role ({why}). Remove 'replicaof' from its file."),
        )?;
    }
    terminal.line("If its command line has --replicaof, remove that before its next start.")?;
    if needs_replicas {
        let (fix, command) = facts.set_on_nodes(&[node], "min-replicas-to-write", "0");
        terminal.paragraph("", &format!("It refuses writes until it has replicas, or needs none. {fix}"))?;
        terminal.commands(2, &command)?;
    }
    Ok(Exit::Done)
}

/// The other daemons, if all of them can forget the node.
async fn others(facts: &Facts, args: &NodeArgs) -> Result<Vec<Source>, Failure> {
    let mut all = Vec::new();
    for daemon in facts.daemons.iter().skip(1) {
        let at = address(&daemon.address).map_err(|error| Failure::Usage(error.to_owned()))?;
        let mut other = Source::new(&args.connect.to(at))?;
        step(&mut other, args, "CHECK", "That daemon would take the node back, so nothing was changed")
            .await?;
        all.push(other);
    }
    Ok(all)
}

/// `state` ends the message of a failure.
async fn step(daemon: &mut Source, args: &NodeArgs, step: &str, state: &str) -> Result<Reply, Failure> {
    let why = match daemon.ask(&["SENTINEL", "DETACH", &args.group, &args.node, step]).await {
        Ok(Ok(reply)) => return Ok(reply),
        Ok(Err(text)) if is_unknown_subcommand(&text) => {
            format!("{} is a redis-sentinel, or an older vedette", daemon.at)
        }
        Ok(Err(text)) => format!("{} refuses: {text}", daemon.at),
        Err(failure) => failure.to_string(),
    };
    Err(Failure::Refused(format!("{why}. {state}")))
}
