//! `vedette reset --stale`: every daemon forgets the members that are gone.

use serde_json::json;

use super::args::ResetArgs;
use super::report::Report;
use super::source::Source;
use super::table::Terminal;
use super::{Exit, Failure};
use crate::agent::options::address;
use crate::protocol::glob;
use crate::protocol::resp::Reply;
use crate::types::text::with_port;

pub(super) async fn run(args: &ResetArgs, report: &mut Report) -> Result<Exit, Failure> {
    let mut source = Source::new(&args.connect)?;
    let facts = source.explain_one(&args.group).await?.facts;
    if source.is_genuine {
        return Err(Failure::Refused(by_hand(&args.group)));
    }
    let gone = forget(&mut source, args, &mut report.terminal).await?;
    let mut daemons = vec![json!({"address": source.at, "forgotten": gone, "error": null})];
    let mut exit = Exit::Done;
    for daemon in facts.daemons.iter().skip(1).filter(|daemon| !daemon.down) {
        let at = address(&daemon.address).map_err(|error| Failure::Usage(error.to_owned()))?;
        let mut other = Source::new(&args.connect.to(at))?;
        match forget(&mut other, args, &mut report.terminal).await {
            Ok(gone) => daemons.push(json!({"address": other.at, "forgotten": gone, "error": null})),
            Err(error) => {
                daemons.push(json!({"address": other.at, "forgotten": [], "error": error.to_string()}));
                report.terminal.paragraph("", &format!("{error}. Run this command there with --at.",))?;
                exit = Exit::Found;
            }
        }
    }
    report.set("daemons", daemons);
    Ok(exit)
}

/// Returns the members that the daemon forgets.
async fn forget(
    source: &mut Source,
    args: &ResetArgs,
    terminal: &mut Terminal,
) -> Result<Vec<String>, Failure> {
    let (gone, verb) = if args.mode.dry_run {
        (silent_members(source, args).await?, "would forget")
    } else {
        (reset(source, args).await?, "forgot")
    };
    let what = if gone.is_empty() {
        format!("nothing: no member is silent for {} s (--gone-for)", args.gone_for)
    } else {
        gone.join(", ")
    };
    terminal.line(&format!("{} {verb} {what}", source.at))?;
    Ok(gone)
}

/// The replicas and daemons that have been down and silent for `--gone-for`.
async fn silent_members(source: &mut Source, args: &ResetArgs) -> Result<Vec<String>, Failure> {
    let gone = |row: &Reply| {
        let silence: u64 = row.field("last-ok-ping-reply")?.parse().ok()?;
        let is_down = row.field("flags")?.split(',').any(|flag| flag == "s_down");
        let address = with_port(row.field("ip")?, row.field("port")?);
        (is_down && silence / 1000 >= args.gone_for).then_some(address)
    };
    let mut all = Vec::new();
    for kind in ["REPLICAS", "SENTINELS"] {
        let rows = source.ask(&["SENTINEL", kind, &args.group]).await?.map_err(Failure::Refused)?;
        all.extend(rows.elements().unwrap_or_default().iter().filter_map(gone));
    }
    Ok(all)
}

async fn reset(source: &mut Source, args: &ResetArgs) -> Result<Vec<String>, Failure> {
    let (pattern, seconds) = (glob::escape(&args.group), args.gone_for.to_string());
    let reply = source.ask(&["SENTINEL", "RESET", &pattern, "STALE", &seconds]).await?;
    let reply = reply.map_err(|text| {
        // A genuine Sentinel in a mixed fleet knows only the pattern.
        let is_genuine = text.contains("number of arguments");
        let why = if is_genuine { by_hand(&args.group) } else { text };
        Failure::Refused(format!("{} refuses: {why}", source.at))
    })?;
    Ok(reply.elements().unwrap_or_default().iter().filter_map(Reply::text).map(str::to_owned).collect())
}

fn by_hand(group: &str) -> String {
    let group = crate::types::explanation::shell_word(group);
    format!(
        "this Sentinel can only forget everything about a group. Run 'redis-cli -p 26379 sentinel reset {group}' on \
         each Sentinel, one after the other, and wait 30 s in between"
    )
}
