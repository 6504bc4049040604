//! `vedette set`, `add` and `remove`: send the same commands to every daemon, and report the result of each.
//!
//! The first daemon is changed first. If it refuses, the others stay unchanged. Each command can be repeated.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use serde_json::json;

use super::args::ConnectArgs;
use super::change_args::{AddArgs, RemoveArgs, SetArgs};
use super::report::Report;
use super::source::{Source, hint};
use super::table::Terminal;
use super::trial::{Trial, is_loopback, is_primary_usable};
use super::{Exit, Failure, settings};
use crate::agent::options::address;
use crate::files::{self, LARGEST_SECRET};
use crate::link::client::{Client, Error, Refusal};
use crate::types::explanation::{Facts, shell_word};
use crate::types::maintenance::SET_ONCE;
use crate::types::text::with_port;

/// What each daemon is sent.
struct Change<'a> {
    group: &'a str,
    /// The word for SENTINEL CHECK-SET: an option, `monitor` or `remove`.
    subject: &'a str,
    commands: Vec<Vec<&'a str>>,
    /// A word of the commands that must not be printed.
    secret: Option<&'a str>,
    /// What is printed for a daemon that has executed the commands.
    done: String,
    /// What to do if a daemon has not.
    remedy: &'a str,
}

pub(super) async fn set(args: &SetArgs, report: &mut Report) -> Result<Exit, Failure> {
    let name = args.name.to_ascii_lowercase();
    let value = if name == "auth-pass" && args.value == "-" {
        password(files::read_to_limit(std::io::stdin(), LARGEST_SECRET), "standard input")?
    } else {
        settings::in_milliseconds(&name, &args.value).unwrap_or_else(|| args.value.clone())
    };
    let mut source = Source::new(&args.connect)?;
    let facts = source.explain_one(&args.group).await?.facts;
    // After a mistyped name the value can still be a password. So only numbers of other options are shown.
    let is_shown = !name.starts_with("auth") && value.parse::<i64>().is_ok();
    let change = Change {
        group: &args.group,
        subject: &name,
        commands: vec![vec!["SENTINEL", "SET", &args.group, &name, &value]],
        secret: Some(value.as_str()).filter(|_| name.starts_with("auth")),
        done: if is_shown { format!("{name} is {value}") } else { format!("{name} is set") },
        remedy: "Run this command again when they accept it.",
    };
    report.set("name", &name);
    report.set("value", value.parse::<i64>().ok().filter(|number| is_shown && number.to_string() == value));
    let is_once = check(&args.connect, &source.at, &change).await?;
    let daemons = if is_once {
        others(&facts).collect()
    } else {
        monitoring(&mut source, &facts, &args.connect).await?
    };
    let quorum = value.parse().ok().filter(|_| name == "quorum");
    if !accepts_quorum(quorum.unwrap_or(0), daemons.len() + 1, args.yes, report)? {
        return Ok(Exit::Found);
    }
    // A script is stopped only by the value that would cause failovers at once. For the others it gets the warning.
    let goes_on = args.yes || !report.may_ask() && name != "down-after-milliseconds";
    if let Some(doubt) = settings::doubt(&name, &args.value)
        && !accepts(&doubt, goes_on, report)?
    {
        return Ok(Exit::Found);
    }
    if is_once {
        let change =
            Change { done: format!("{} in the group's Service, for all members", change.done), ..change };
        return apply(&args.connect, &source.at, &BTreeSet::new(), &change, report).await;
    }
    // A genuine Sentinel doesn't name its user, and no daemon its password. Then only the result can be checked.
    if name == "auth-pass" && !source.is_genuine {
        let nodes = std::iter::once(&facts.primary).chain(facts.replicas.iter().map(|replica| &replica.node));
        let trial = Trial {
            nodes: nodes.map(|node| node.address.as_str()).collect(),
            user: facts.access.node_user.as_deref(),
            password: Some(&value),
            uses_tls: facts.access.tls.is_some(),
        };
        trial.run(&args.connect, args.yes || !report.may_ask(), &mut report.terminal).await?;
    }
    let exit = apply(&args.connect, &source.at, &daemons, &change, report).await?;
    if report.is_dry_run() && name.ends_with("-script") {
        let text = "Not checked: whether the script exists on the daemons' machines, and whether their files have \
                    'sentinel deny-scripts-reconfig no'. Without that line they refuse this change.";
        report.set("warning", text);
        report.terminal.paragraph("", text)?;
    }
    if name.starts_with("auth") && !report.is_dry_run() {
        report_result(&mut source, &args.group, &mut report.terminal).await?;
    }
    Ok(exit)
}

pub(super) async fn add(args: &AddArgs, report: &mut Report) -> Result<Exit, Failure> {
    let read = |path: &std::path::PathBuf| {
        password(files::read_file_or_pipe(path, LARGEST_SECRET), &format!("'{}'", path.display()))
    };
    let pass = args.connect.node_pass_file.as_ref().map(read).transpose()?;
    let mut source = Source::new(&args.connect)?;
    let known = source.explain(None).await?;
    let mut daemons: BTreeSet<String> = known.iter().flat_map(|one| others(&one.facts)).collect();
    daemons.extend(args.daemon.iter().map(|(host, port)| with_port(host, port)));
    daemons.remove(&source.at);
    for own in known.iter().filter_map(|one| one.facts.daemons.first()) {
        daemons.remove(&own.address);
    }
    let (host, port) = (args.primary.0.as_str(), args.primary.1.to_string());
    let is_remote = |at: &&String| address(at).is_ok_and(|(host, _)| !is_loopback(&host));
    if let Some(remote) = daemons.iter().find(is_remote).filter(|_| is_loopback(host)) {
        return Err(Failure::Usage(format!(
            "'{host}' would be another host for the daemon {remote}: give an address that all daemons reach"
        )));
    }
    let count = daemons.len() + 1;
    let quorum = args.quorum.map_or(count / 2 + 1, usize::from);
    let quorum_word = quorum.to_string();
    let mut commands = vec![vec!["SENTINEL", "MONITOR", &args.group, host, &port, &quorum_word]];
    if let Some(pass) = &pass {
        let mut login = vec!["SENTINEL", "SET", &args.group, "auth-pass", pass];
        login.extend(args.connect.node_user.iter().flat_map(|user| ["auth-user", user]));
        commands.push(login);
    }
    let change = Change {
        group: &args.group,
        subject: "monitor",
        commands,
        secret: pass.as_deref(),
        done: format!("monitors {}, quorum {quorum}", with_port(host, &port)),
        remedy: "Run this command again when they accept it.",
    };
    check(&args.connect, &source.at, &change).await?;
    if !accepts_quorum(quorum, count, args.yes, report)? {
        return Ok(Exit::Found);
    }
    let primary = with_port(host, &port);
    report.set("primary", &primary);
    report.set("quorum", quorum);
    let access = known.first().map(|one| &one.facts.access);
    let trial = Trial {
        nodes: vec![&primary],
        user: args.connect.node_user.as_deref(),
        password: pass.as_deref(),
        uses_tls: access.map_or(!args.connect.tls_files().is_empty(), |access| access.tls.is_some()),
    };
    // The daemons may have a file with a password for all groups.
    if pass.is_some() || access.is_some_and(|access| !access.password_file) {
        trial.run(&args.connect, args.yes || !report.may_ask(), &mut report.terminal).await?;
    }
    let exit = apply(&args.connect, &source.at, &daemons, &change, report).await?;
    if report.is_dry_run() {
        return Ok(exit);
    }
    let text = format!(
        "No settings are copied from other groups: down-after-milliseconds is {}. 'vedette set' changes them.",
        source.explain_one(&args.group).await?.facts.down_after_ms
    );
    report.terminal.paragraph("", &text)?;
    if daemons.is_empty() {
        report
            .terminal
            .paragraph("", "This daemon knows no other one. If there are more, name each with --daemon.")?;
    }
    report_result(&mut source, &args.group, &mut report.terminal).await?;
    Ok(exit)
}

pub(super) async fn remove(args: &RemoveArgs, report: &mut Report) -> Result<Exit, Failure> {
    let mut source = Source::new(&args.connect)?;
    let facts = source.explain_one(&args.group).await?.facts;
    let change = Change {
        group: &args.group,
        subject: "remove",
        commands: vec![vec!["SENTINEL", "REMOVE", &args.group]],
        secret: None,
        done: "the group is removed".to_owned(),
        remedy: "They still monitor the group. Run this command again with --at and the address of one of them.",
    };
    check(&args.connect, &source.at, &change).await?;
    if !args.yes {
        let text =
            "Clients will no longer find the primary, and nothing replaces it. The data nodes keep running.";
        report.terminal.paragraph("", text)?;
        if !report.confirms(args.yes, &format!("Remove '{}'?", args.group))? {
            return Ok(Exit::Found);
        }
    }
    let daemons = monitoring(&mut source, &facts, &args.connect).await?;
    apply(&args.connect, &source.at, &daemons, &change, report).await
}

/// The addresses of the other daemons. One that is down for the first daemon may still answer this command.
fn others(facts: &Facts) -> impl Iterator<Item = String> {
    facts.daemons.iter().skip(1).map(|daemon| daemon.address.clone())
}

/// The other daemons that monitor the group. Daemons find each other through the data nodes, so with a wrong address
/// or password they know each other only from other groups.
async fn monitoring(
    source: &mut Source,
    facts: &Facts,
    connect: &ConnectArgs,
) -> Result<BTreeSet<String>, Failure> {
    let mut daemons: BTreeSet<String> = others(facts).collect();
    let all = source.explain(None).await?;
    let further: BTreeSet<String> =
        all.iter().flat_map(|one| others(&one.facts)).filter(|at| !daemons.contains(at)).collect();
    let found = join_all(further.iter().map(|at| has_group(connect, at, facts))).await;
    // A daemon that can't be asked is reported only if nothing is known about the group's daemons.
    let is_alone = daemons.is_empty();
    daemons
        .extend(further.into_iter().zip(found).filter(|(_, has)| has.unwrap_or(is_alone)).map(|(at, _)| at));
    Ok(daemons)
}

/// Whether a daemon has a group with this name and primary. `None` if it can't be asked.
async fn has_group(connect: &ConnectArgs, at: &str, facts: &Facts) -> Option<bool> {
    let connect = connect.to(address(at).ok()?);
    let reply =
        connect.client().ok()?.ask(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", &facts.group]).await.ok()?;
    let Some([host, port]) = reply.elements() else { return Some(false) };
    Some(with_port(host.text()?, port.text()?) == facts.primary.address)
}

/// After a new address or login: says so if the daemon can't use the primary. That is no failure, because the
/// data nodes may be set up later.
async fn report_result(source: &mut Source, group: &str, terminal: &mut Terminal) -> Result<(), Failure> {
    if is_primary_usable(source, group).await? {
        return Ok(());
    }
    let text = format!(
        "The change is made, but {} gets no valid reply from the primary. Check its address, the user and the \
         password: vedette explain {}",
        source.at,
        shell_word(group)
    );
    terminal.paragraph("", &text)?;
    Ok(())
}

/// The first line of a file.
fn password(content: std::io::Result<Vec<u8>>, place: &str) -> Result<String, Failure> {
    let unreadable = |why: String| Failure::Usage(format!("failed to read the password from {place}: {why}"));
    let passwords = content.and_then(|bytes| files::secret::passwords(&bytes));
    let first = passwords.map_err(|error| unreadable(error.to_string()))?.into_iter().next();
    let first = first.ok_or_else(|| Failure::Usage(format!("{place} contains no password")))?;
    String::from_utf8(first).map_err(|_| unreadable("it is not UTF-8".to_owned()))
}

fn accepts_quorum(quorum: usize, daemons: usize, yes: bool, report: &mut Report) -> Result<bool, Failure> {
    if quorum <= daemons {
        return Ok(true);
    }
    let text =
        format!("The quorum {quorum} is above the number of daemons, {daemons}: no failover can begin.");
    accepts(&text, yes, report)
}

/// Warns of a value, and asks.
fn accepts(warning: &str, yes: bool, report: &mut Report) -> Result<bool, Failure> {
    report.set("warning", warning);
    report.terminal.paragraph("", warning)?;
    report.confirms(yes, "Use it nevertheless?")
}

/// Asks the first daemon whether the change would last. Returns whether that daemon makes it for all.
async fn check(connect: &ConnectArgs, at: &str, change: &Change<'_>) -> Result<bool, Failure> {
    let checked = check_set(&mut connect.patient_client()?, change).await;
    checked.map_err(|error| Failure::Refused(format!("{at}: {}", change.reason(&error))))
}

async fn check_set(client: &mut Client, change: &Change<'_>) -> Result<bool, Error> {
    match client.ask(&["SENTINEL", "CHECK-SET", change.group, change.subject]).await {
        Ok(reply) => Ok(reply.text() == Some(SET_ONCE)),
        Err(Error::Refused(Refusal::UnknownSubcommand, _)) => Ok(false),
        Err(error) => Err(error),
    }
}

async fn apply(
    connect: &ConnectArgs,
    first: &str,
    others: &BTreeSet<String>,
    change: &Change<'_>,
    report: &mut Report,
) -> Result<Exit, Failure> {
    let is_dry_run = report.is_dry_run();
    let done = if is_dry_run { format!("without --dry-run, {}", change.done) } else { change.done.clone() };
    if let Err(why) = send(connect, first, change, is_dry_run).await {
        let rest = if others.is_empty() { "" } else { ". The other daemons were not changed" };
        return Err(Failure::Refused(format!("{first}: {why}{rest}")));
    }
    report.terminal.paragraph("", &format!("{first}: {done}"))?;
    let results = join_all(others.iter().map(|at| send(connect, at, change, is_dry_run))).await;
    let errors = others.iter().map(String::as_str).zip(results.iter().map(|result| result.as_ref().err()));
    let rows = std::iter::once((first, None))
        .chain(errors)
        .map(|(at, error)| json!({"address": at, "error": error}));
    report.set("daemons", rows.collect::<Vec<_>>());
    let terminal = &mut report.terminal;
    for (at, result) in others.iter().zip(&results) {
        let text = result.as_ref().map_or_else(|why| format!("NOT DONE, {why}"), |()| done.clone());
        terminal.paragraph("", &format!("{at}: {text}"))?;
    }
    let failed = results.iter().filter(|result| result.is_err()).count();
    if failed == 0 {
        return Ok(Exit::Done);
    }
    let all = others.len() + 1;
    terminal
        .paragraph("", &format!("{failed} of {all} daemons did not confirm the change. {}", change.remedy))?;
    Ok(Exit::Found)
}

/// Changes one daemon, or only asks it in a dry run. The error is the reason why it may be unchanged.
async fn send(connect: &ConnectArgs, at: &str, change: &Change<'_>, is_dry_run: bool) -> Result<(), String> {
    let connect = connect.to(address(at)?);
    let mut client = connect.patient_client().map_err(|error| error.to_string())?;
    let result =
        if is_dry_run { rehearse(&mut client, change).await } else { execute(&mut client, change).await };
    match result {
        Err(Error::Refused(Refusal::UnknownGroup, _)) if change.subject == "remove" => Ok(()),
        result => result.map_err(|error| change.reason(&error)),
    }
}

/// Finds the refusals that can be known without the change.
async fn rehearse(client: &mut Client, change: &Change<'_>) -> Result<(), Error> {
    check_set(client, change).await?;
    let known = client.ask(&["SENTINEL", "MASTER", change.group]).await;
    let Some(words) = change.commands.first() else { return Ok(()) };
    match (words.as_slice(), known) {
        (["SENTINEL", "MONITOR", ..], Ok(_)) => {
            let is_same = is_monitored(client, words).await;
            if is_same { Ok(()) } else { Err(Error::other("it has another group of this name".to_owned())) }
        }
        (["SENTINEL", "MONITOR", ..], Err(Error::Refused(Refusal::UnknownGroup | Refusal::Other, _))) => {
            Ok(())
        }
        (["SENTINEL", "SET", _, name, value], Ok(_)) => settings::check(name, value).map_err(Error::other),
        (_, known) => known.map(drop),
    }
}

async fn execute(client: &mut Client, change: &Change<'_>) -> Result<(), Error> {
    check_set(client, change).await?;
    for words in &change.commands {
        match client.ask(words).await {
            Ok(reply) if reply.text() == Some("OK") => {}
            Ok(_) => return Err(Error::other("its reply is not OK".to_owned())),
            // Unlike vedette, a genuine Sentinel refuses a repeated MONITOR.
            Err(Error::Refused(Refusal::Other, _)) if is_monitored(client, words).await => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Whether the daemon has the group of this SENTINEL MONITOR already, with the same values.
async fn is_monitored(client: &mut Client, words: &[&str]) -> bool {
    let ["SENTINEL", "MONITOR", group, host, port, quorum] = words else { return false };
    let Ok(row) = client.ask(&["SENTINEL", "MASTER", group]).await else { return false };
    [("ip", host), ("port", port), ("quorum", quorum)]
        .iter()
        .all(|(name, value)| row.field(name) == Some(**value))
}

impl Change<'_> {
    fn reason(&self, error: &Error) -> String {
        match error {
            Error::Silent(error) => format!("it does not answer: {error}"),
            Error::Refused(_, text) => {
                let text = text.trim_start_matches("ERR ").trim_end_matches('.');
                let secret = self.secret.filter(|secret| !secret.is_empty());
                secret.map_or_else(|| text.to_owned(), |secret| text.replace(secret, "******")) + &hint(error)
            }
        }
    }
}
