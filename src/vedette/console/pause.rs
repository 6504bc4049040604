//! `vedette pause` and `vedette resume`. One daemon is asked, and it passes the change on to the others.

use super::args::ConnectArgs;
use super::change_args::{PauseArgs, ResumeArgs};
use super::report::Report;
use super::source::Source;
use super::{Exit, Failure};
use crate::link::client::{Error, Refusal};
use crate::types::explanation::span;
use crate::types::maintenance::{DEFAULT_PAUSE, Missed};

pub(super) async fn pause(args: &PauseArgs, report: &mut Report) -> Result<Exit, Failure> {
    let mut source = Source::new(&args.connect)?;
    source.explain_one(&args.group).await?;
    let millis = u64::try_from(args.length.unwrap_or(DEFAULT_PAUSE).as_millis()).unwrap_or(u64::MAX);
    report.set("length_ms", millis);
    if report.is_dry_run() {
        return rehearse(&source, &format!("'{}' would be paused for {}.", args.group, span(millis)), report);
    }
    let missed =
        send(&args.connect, &source.at, &["SENTINEL", "PAUSE", &args.group, &millis.to_string()]).await?;
    let text = format!("'{}' is paused for {}: no automatic failover begins.", args.group, span(millis));
    report.terminal.paragraph("", &text)?;
    let effect = "The pause holds nevertheless, because a failover needs the vote of a paused daemon. The others \
                  receive the pause when they are back.";
    list(&missed, effect, report)?;
    let facts = source.explain_one(&args.group).await?.facts;
    if facts.paused.is_some() && facts.activity.is_acting() {
        report.terminal.paragraph("", "A failover had begun before, and is completed.")?;
    }
    Ok(Exit::Done)
}

pub(super) async fn resume(args: &ResumeArgs, report: &mut Report) -> Result<Exit, Failure> {
    let mut source = Source::new(&args.connect)?;
    let facts = source.explain_one(&args.group).await?.facts;
    if report.is_dry_run() {
        let state = if facts.paused.is_some() { "would be turned on" } else { "are on already" };
        return rehearse(&source, &format!("Automatic failovers of '{}' {state}.", args.group), report);
    }
    let missed = send(&args.connect, &source.at, &["SENTINEL", "RESUME", &args.group]).await?;
    report.terminal.paragraph("", &format!("Automatic failovers of '{}' are on.", args.group))?;
    list(&missed, "A majority has confirmed it. The others follow when they are back.", report)?;
    Ok(Exit::Done)
}

fn rehearse(source: &Source, effect: &str, report: &mut Report) -> Result<Exit, Failure> {
    if source.is_genuine {
        return Err(no_pause(&source.at));
    }
    report.terminal.paragraph("", effect)?;
    Ok(Exit::Done)
}

fn no_pause(at: &str) -> Failure {
    Failure::Refused(format!(
        "{at} is a redis-sentinel or an older vedette, and has no pause. Nothing was changed"
    ))
}

/// Returns the daemons that have not confirmed the change.
async fn send(connect: &ConnectArgs, at: &str, words: &[&str]) -> Result<Vec<Missed>, Failure> {
    match connect.patient_client()?.ask(words).await {
        Ok(reply) => Ok(Missed::list(&reply)),
        Err(Error::Refused(Refusal::UnknownSubcommand, _)) => Err(no_pause(at)),
        Err(Error::Refused(_, text)) => {
            Err(Failure::Refused(format!("{at} refuses: {}", text.trim_start_matches("ERR "))))
        }
        Err(Error::Silent(error)) => {
            Err(Failure::Timeout(format!("{at} did not reply: {error}. 'vedette status' shows the result")))
        }
    }
}

fn list(missed: &[Missed], effect: &str, report: &mut Report) -> Result<(), Failure> {
    report.set("missed", missed);
    for Missed { address, why } in missed {
        report.terminal.paragraph("", &format!("Not confirmed by {address}: {why}."))?;
    }
    if !missed.is_empty() {
        report.terminal.paragraph("", effect)?;
    }
    Ok(())
}
