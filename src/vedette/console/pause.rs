//! `vedette pause` and `vedette resume`. One daemon is asked, and it passes the change on to the others.

use super::args::ConnectArgs;
use super::change_args::{PauseArgs, ResumeArgs};
use super::source::Source;
use super::table::Terminal;
use super::{Exit, Failure};
use crate::link::client::{Error, Refusal};
use crate::types::explanation::span;
use crate::types::maintenance::{DEFAULT_PAUSE, Missed};

pub(super) async fn pause(args: &PauseArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let mut source = Source::new(&args.connect)?;
    source.explain_one(&args.group).await?;
    let millis = u64::try_from(args.length.unwrap_or(DEFAULT_PAUSE).as_millis()).unwrap_or(u64::MAX);
    let missed =
        send(&args.connect, &source.at, &["SENTINEL", "PAUSE", &args.group, &millis.to_string()]).await?;
    let text = format!("'{}' is paused for {}: no automatic failover begins.", args.group, span(millis));
    terminal.paragraph("", &text)?;
    let effect = "The pause holds nevertheless, because a failover needs the vote of a paused daemon. The others \
                  receive the pause when they are back.";
    report(&missed, effect, terminal)?;
    let facts = source.explain_one(&args.group).await?.facts;
    if facts.paused.is_some() && facts.activity.is_acting() {
        terminal.paragraph("", "A failover had begun before, and is completed.")?;
    }
    Ok(Exit::Done)
}

pub(super) async fn resume(args: &ResumeArgs, terminal: &mut Terminal) -> Result<Exit, Failure> {
    let mut source = Source::new(&args.connect)?;
    source.explain_one(&args.group).await?;
    let missed = send(&args.connect, &source.at, &["SENTINEL", "RESUME", &args.group]).await?;
    terminal.paragraph("", &format!("Automatic failovers of '{}' are on.", args.group))?;
    report(&missed, "A majority has confirmed it. The others follow when they are back.", terminal)?;
    Ok(Exit::Done)
}

/// Returns the daemons that have not confirmed the change.
async fn send(connect: &ConnectArgs, at: &str, words: &[&str]) -> Result<Vec<Missed>, Failure> {
    match connect.patient_client()?.ask(words).await {
        Ok(reply) => Ok(Missed::list(&reply)),
        Err(Error::Refused(Refusal::UnknownSubcommand, _)) => Err(Failure::Refused(format!(
            "{at} is a genuine Sentinel or an older vedette, and has no pause. Nothing was changed"
        ))),
        Err(Error::Refused(_, text)) => {
            Err(Failure::Refused(format!("{at} refuses: {}", text.trim_start_matches("ERR "))))
        }
        Err(Error::Silent(error)) => {
            Err(Failure::Timeout(format!("{at} did not reply: {error}. 'vedette status' shows the result")))
        }
    }
}

fn report(missed: &[Missed], effect: &str, terminal: &mut Terminal) -> Result<(), Failure> {
    for Missed { address, why } in missed {
        terminal.paragraph("", &format!("Not confirmed by {address}: {why}."))?;
    }
    if !missed.is_empty() {
        terminal.paragraph("", effect)?;
    }
    Ok(())
}
