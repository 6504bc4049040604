//! `vedette init`: examines a running group, writes the configuration file of one daemon, and prints what to do
//! next. It changes nothing on the servers.

mod args;
mod connect;
mod daemons;
mod file;
mod owner;
mod primary;
mod report;
mod settings;

pub use self::args::InitArgs;
use self::connect::Connector;
use self::daemons::Fleet;
use self::primary::Primary;
use self::settings::Missing;

/// Why no file was written.
#[derive(Debug, thiserror::Error)]
#[error("{}", printable(.0))]
pub struct Error(String);

/// What was found out about the group.
struct Survey {
    primary: Primary,
    fleet: Fleet,
    missing: Missing,
}

/// Writes the file, and returns the text for standard output.
///
/// # Errors
/// The file exists, a port is in use, or the servers are no group that a daemon can monitor. Nothing is written then.
pub fn run(args: &InitArgs) -> Result<String, Error> {
    let (connector, survey) = examine(args)?;
    let tokens = file::write(args, &survey, &connector)?;
    Ok(printable(&report::text(args, &survey, &tokens)))
}

/// For `--dry-run`: makes all checks of [`run`], and writes nothing.
pub(crate) fn check(args: &InitArgs) -> Result<String, Error> {
    let (_, Survey { primary, fleet, .. }) = examine(args)?;
    Ok(printable(&format!(
        "'{}' would monitor the group '{}': the primary {}, with {}.\nNothing was changed, because of --dry-run.\n",
        args.file,
        fleet.name,
        primary.node.place,
        crate::types::explanation::counted(primary.replicas.len() as u64, "replica")
    )))
}

fn examine(args: &InitArgs) -> Result<(Connector, Survey), Error> {
    file::check_absent(&args.file)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Error(format!("failed to start: {error}")))?;
    let connector = Connector::new(args)?;
    owner::check_fleet_key(args)?;
    let survey = runtime.block_on(survey(args, &connector))?;
    file::check_ports(args)?;
    Ok((connector, survey))
}

async fn survey(args: &InitArgs, connector: &Connector) -> Result<Survey, Error> {
    let mut primary = primary::find(&args.primary, connector).await?;
    let fleet = daemons::find(&mut primary, args, connector).await?;
    let missing = settings::check(&mut primary, fleet.strict, connector).await;
    Ok(Survey { primary, fleet, missing })
}

/// Replaces the control characters that a server may have sent, because a terminal would execute them.
fn printable(text: &str) -> String {
    text.replace(|letter: char| letter.is_control() && letter != '\n', "?")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_has_no_escape_sequence() {
        assert_eq!(Error("a\x1b[2Jb\nc".to_owned()).to_string(), "a?[2Jb\nc");
    }
}
