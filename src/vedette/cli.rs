//! The command line: that of redis-sentinel, and tools, which exist only under the program name `vedette`.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use clap::error::{ContextKind, ContextValue};
use clap::{Arg, ArgAction, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use crate::agent::{BootArgs, LeaveArgs, ReadyArgs};
use crate::config::{Sources, grammar};
use crate::console;
use crate::demo::DemoArgs;
use crate::init::InitArgs;
use crate::manager::{ManagerArgs, RecordArgs, UiArgs};
use crate::operator::OperatorArgs;
use crate::protocol::identity::Identity;

const CLUSTER: &str = "cluster";

/// What the command line requests.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a process has one value, and the variants are public")]
pub enum Invocation {
    /// Run the daemon.
    Daemon(Sources),
    /// Print a text and exit.
    Print {
        /// The text, with its line feed at the end.
        text: String,
        /// Whether it goes to standard error, with exit status 1.
        error: bool,
    },
    /// Run one of the other commands.
    Tool(Tool),
}

/// A failover daemon for Redis and Valkey that speaks Sentinel's protocol
///
/// It replaces redis-sentinel and uses the same configuration file, arguments and port. Started under another
/// name (redis-sentinel, valkey-sentinel, or redis-server with --sentinel), the program is only the daemon
/// and has no other commands.
#[derive(Debug, Parser)]
#[command(name = "vedette", disable_version_flag = true, disable_help_subcommand = true)]
#[command(args_conflicts_with_subcommands = true, subcommand_precedence_over_arg = true)]
#[command(after_help = "Every directive of the configuration file can also be given as an option, such as\n\
                        --port 26380 or --sentinel monitor mymaster 127.0.0.1 6379 2. An option overrides\n\
                        the file. The daemon writes it into the file when it next saves its state.\n\
                        --vedette NAME VALUE sets a directive that only vedette has. It is never written.\n\
                        If the last argument is -, more configuration is read from standard input.")]
pub struct Cli {
    /// The configuration file. The daemon also saves its state there, so it must be writable (except on
    /// Kubernetes).
    file: Option<PathBuf>,
    /// Directives that override the file, each as --NAME VALUE...
    #[arg(value_name = "DIRECTIVES", allow_hyphen_values = true, trailing_var_arg = true)]
    options: Vec<OsString>,
    /// Print the version in the format of redis-server.
    #[arg(short, long)]
    version: bool,
    #[command(subcommand)]
    tool: Option<AnyTool>,
}

// `Tool` is released, so newer commands are beside it.
#[derive(Debug, Subcommand)]
enum AnyTool {
    #[command(flatten)]
    Released(Box<Tool>),
    #[command(flatten)]
    Node(Box<console::NodeCommand>),
}

/// Runs a valid command that has no variant in [`Tool`]. Returns its exit status, and a message for standard error.
#[doc(hidden)]
#[must_use]
pub fn run_newer_tool(args: &[OsString]) -> Option<(console::Exit, Option<String>)> {
    let word = args.get(1)?.to_str().filter(|_| has_tools(&program_name(args)))?;
    let matches = console::NodeCommand::has_subcommand(word).then(|| checked_matches(args))?.ok()?;
    match Cli::from_arg_matches(&matches).ok()?.tool? {
        AnyTool::Node(command) => Some(console::run_on_node(&command)),
        AnyTool::Released(_) => None,
    }
}

/// The commands other than the daemon.
#[derive(Clone, Debug, Subcommand)]
pub enum Tool {
    /// The commands that ask a daemon.
    #[command(flatten)]
    Console(console::Command),
    /// Write the configuration file for a running group, and print the next commands
    ///
    /// It asks the servers for their roles and settings, and changes nothing there. If daemons monitor the group
    /// already, the file gets their name for the group and their settings. It never overwrites a file. Exit status:
    /// 0 if the file was written, 1 if not.
    Init(Box<InitArgs>),
    /// Show a failover on real processes.
    Demo(DemoArgs),
    /// Prepare a data node's Pod: Redis then starts without a role, and the vedettes assign one
    ///
    /// For an init container. It copies this program and boot.conf into a folder that the data node's
    /// container also mounts. Start Redis in that container with "/vedette/vedette boot exec redis-server
    /// ...", or end its redis.conf with "include /vedette/boot.conf". Redis then starts as a replica of a
    /// closed port, also when only its container restarts. Until the vedettes assign its role, it accepts no
    /// writes, and no replica can copy its data: a primary that restarts without data doesn't erase its
    /// replicas.
    Boot(BootArgs),
    /// Check whether a data node is ready: a rolling update then waits until a new replica has its data
    ///
    /// For the readiness probe of a data node's container. A primary is ready, and so is a replica that is in
    /// sync or was in sync before. A new replica is ready after its first synchronization, or if the vedettes
    /// know no working primary that it could copy data from. Exit status: 0 if the node is ready; 1 if not,
    /// with the reason on standard error.
    #[command(arg = cluster_flag(
        "The data node belongs to a Redis Cluster. A primary is ready if it has slots and knows an owner for all \
         slots, and a replica after its first synchronization. No vedette is asked"
    ))]
    Ready(Box<ReadyArgs>),
    /// Move the primary's role to a replica before this data node stops
    ///
    /// For the preStop hook of a data node's container. If the node is the primary that the vedettes know,
    /// this command requests a planned switchover (SENTINEL FAILOVER) and waits until another node is the
    /// primary. --within sets the longest wait; after 30 seconds it continues only while a replica
    /// synchronizes. Exit status: 0 if the node isn't the primary, or if the node or the vedettes don't
    /// answer; 1 if it is still the primary at the end, or if a password, certificate or group name is wrong.
    #[command(arg = cluster_flag(
        "The data node belongs to a Redis Cluster. A primary sends its best replica CLUSTER FAILOVER. No vedette is \
         asked"
    ))]
    Leave(Box<LeaveArgs>),
    /// Run a highly available Redis or Valkey on Kubernetes for each RedisGroup
    ///
    /// It creates the Services, Pods, passwords and vedettes of each RedisGroup, and replaces the Pods one by one
    /// when the RedisGroup changes. While it is down, failovers work as always.
    Operator(OperatorArgs),
    /// Open a page that creates, scales, backs up and restores the RedisGroups of a Kubernetes cluster
    ///
    /// It acts with the identity of your kubeconfig, and needs no installation in the cluster besides the operator. It
    /// listens on 127.0.0.1, and answers only a browser that has the key in the printed address.
    Ui(Box<UiArgs>),
    /// Serve the same page for a team, behind an Ingress or a gateway
    ///
    /// It has no rights of its own. Each request must carry the Kubernetes token of its user.
    Manager(Box<ManagerArgs>),
    /// Write the groups, instances, backups and changes of a Kubernetes cluster into an SQL database
    ///
    /// It only reads from the API server. The manager shows these records, also after their objects are deleted. While
    /// the database is down, changes wait in memory.
    Record(Box<RecordArgs>),
    /// Lower the epochs in a configuration file if they are so high that no failover is possible any more
    ///
    /// Stop all daemons that monitor the same groups, repair the file of each one, and start them again. This
    /// also works for the files of redis-sentinel and valkey-sentinel.
    Repair {
        /// The configuration file.
        file: PathBuf,
    },
    /// Print the manual page in roff format.
    Man,
    /// Print a completion script for a shell.
    Completions {
        /// The shell.
        #[arg(value_enum)]
        shell: clap_complete::Shell,
    },
    /// `vedette ready --cluster`.
    #[command(skip)]
    ReadyInCluster(Box<ReadyArgs>),
    /// `vedette leave --cluster`.
    #[command(skip)]
    LeaveCluster(Box<LeaveArgs>),
}

/// `--cluster` is no field of the arguments: a new field would break programs that construct them.
fn cluster_flag(help: &'static str) -> Arg {
    Arg::new(CLUSTER).long(CLUSTER).action(ArgAction::SetTrue).help(help)
}

fn checked_matches(args: &[OsString]) -> Result<clap::ArgMatches, clap::Error> {
    let matches = Cli::command().try_get_matches_from(args)?;
    console::refuse_logins(&matches).map(|()| matches)
}

fn parse_tool(args: &[OsString]) -> Result<Option<Tool>, clap::Error> {
    let matches = checked_matches(args)?;
    let in_cluster = || matches.subcommand().is_some_and(|(_, options)| options.get_flag(CLUSTER));
    let cli = Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut Cli::command()))?;
    let tool = if let Some(AnyTool::Released(tool)) = cli.tool { Some(*tool) } else { None };
    Ok(match tool {
        Some(Tool::Ready(args)) if in_cluster() => Some(Tool::ReadyInCluster(args)),
        Some(Tool::Leave(args)) if in_cluster() => Some(Tool::LeaveCluster(args)),
        tool => tool,
    })
}

/// The definition with `vedette help`. Inner commands don't get that word, because it may be an argument there.
fn with_help() -> clap::Command {
    Cli::command().disable_help_subcommand(false).mut_subcommands(|tool| tool.disable_help_subcommand(true))
}

/// Whether a first argument is meant as a command: it looks like one, and no file has this name.
fn is_meant_as_command(word: &str) -> bool {
    word.starts_with(|letter: char| letter.is_ascii_alphabetic())
        && word.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '-')
        && Path::new(word).symlink_metadata().is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound)
}

/// The answer to `vedette help`, or to a first word that is neither a command nor a file.
fn help(word: &str, args: &[OsString]) -> Invocation {
    if word == "help"
        && let Err(error) = with_help().try_get_matches_from(args)
    {
        let topic = args.get(2).map(|topic| topic.to_string_lossy());
        return match topic.filter(|topic| error.use_stderr() && !AnyTool::has_subcommand(topic)) {
            Some(topic) => unknown_word(&topic, "command"),
            None => Invocation::Print { text: error.render().to_string(), error: error.use_stderr() },
        };
    }
    unknown_word(word, "command or configuration file")
}

fn unknown_word(word: &str, expected: &str) -> Invocation {
    // clap suggests a command only where the word can't be a file.
    let tools = AnyTool::augment_subcommands(clap::Command::new("vedette"));
    let error = tools.try_get_matches_from(["vedette", word]).err();
    let nearest = match error.as_ref().and_then(|error| error.get(ContextKind::SuggestedSubcommand)) {
        // The most similar name is the last.
        Some(ContextValue::Strings(names)) => names.last().map(String::as_str),
        Some(_) | None => (word == "version").then_some("--version"),
    };
    let tip = nearest.map(|name| format!("Did you mean 'vedette {name}'? ")).unwrap_or_default();
    refuse(&format!("vedette: no {expected} is named '{word}'.\n{tip}'vedette help' lists the commands."))
}

/// Parses a command line that begins with the program's name. `identity` is the value of the environment
/// variable VEDETTE_IDENTITY.
#[must_use]
pub fn parse(args: &[OsString], identity: Option<&OsStr>) -> Invocation {
    let name = program_name(args);
    let rest = args.get(1..).unwrap_or_default();
    let identity = match identity.map(|word| (word, Identity::parse(&word.to_string_lossy()))) {
        Some((_, Some(identity))) => identity,
        Some((word, None)) => {
            let word = word.to_string_lossy();
            return refuse(&format!("VEDETTE_IDENTITY must be {}, not '{word}'", Identity::NAMES));
        }
        None if name.contains("valkey-") => Identity::Valkey80,
        None => Identity::default(),
    };
    if has_tools(&name) && rest.is_empty() {
        return Invocation::Print { text: with_help().render_help().to_string(), error: true };
    }
    let first = rest.first().map(|arg| arg.to_string_lossy().into_owned()).unwrap_or_default();
    match first.as_str() {
        "-v" | "--version" => return Invocation::Print { text: version(identity), error: false },
        "-h" | "--help" => {
            let text = with_help().render_long_help().to_string();
            // redis-sentinel prints its help to standard error and exits with status 1.
            return Invocation::Print { text, error: name.contains("redis-") || name.contains("valkey-") };
        }
        "--test-memory" | "--check-system" => {
            return refuse(&format!("{first} is an option of redis-server, and this is a Sentinel"));
        }
        tool if has_tools(&name) && AnyTool::has_subcommand(tool) => {
            return match parse_tool(args) {
                Ok(Some(tool)) => Invocation::Tool(tool),
                Ok(None) => refuse("no command is given"),
                Err(error) => {
                    let text = console::hide_logins(error.render().to_string(), args);
                    Invocation::Print { text, error: error.use_stderr() }
                }
            };
        }
        word if has_tools(&name) && is_meant_as_command(word) => return help(word, args),
        _ => {}
    }
    if name.contains("-server") && !rest.iter().any(|arg| arg == "--sentinel") {
        return refuse(&format!(
            "'{name}' without --sentinel starts a data node, but this is a Sentinel: add --sentinel"
        ));
    }
    Invocation::Daemon(sources(rest, identity))
}

/// The exit status after an error in the arguments.
#[must_use]
pub fn usage_status(args: &[OsString]) -> u8 {
    let tool = args.get(1).and_then(|arg| arg.to_str()).filter(|_| has_tools(&program_name(args)));
    let is_console = tool.is_some_and(console::has_command);
    if is_console { console::Exit::Usage as u8 } else { crate::process::EXIT_REFUSED }
}

/// The file name that the program was started as.
fn program_name(args: &[OsString]) -> String {
    let name = args.first().and_then(|path| Path::new(path).file_name());
    name.map_or_else(|| "vedette".to_owned(), |name| name.to_string_lossy().into_owned())
}

/// Whether the program was started under its own name, also as `vedette-0.1.0` or `vedette-linux-amd64`.
fn has_tools(name: &str) -> bool {
    name.starts_with("vedette")
}

/// How to write a first configuration file, if the given one doesn't exist. Only under the name `vedette`:
/// under other names the output is that of redis-sentinel.
#[must_use]
pub fn first_file_hint(args: &[OsString], sources: &Sources) -> Option<String> {
    let file = sources.file.as_ref().filter(|file| has_tools(&program_name(args)) && !file.exists())?;
    Some(format!(
        "\nThe configuration file '{}' doesn't exist. One line is enough for a first one: a name for the \
         group, the address and port of its primary, and the quorum, which is the number of daemons that \
         must agree that the primary is down:\n\n    sentinel monitor mymaster 127.0.0.1 6379 2\n\n\
         'vedette init PRIMARY' writes a complete file for a running group.\n",
        file.display()
    ))
}

/// Parses the arguments of the daemon.
fn sources(args: &[OsString], identity: Identity) -> Sources {
    let mut sources = Sources { identity, ..Sources::default() };
    let mut args = args;
    if let [first, rest @ ..] = args {
        if first == "-" {
            sources.stdin = true;
            args = rest;
        } else if !first.as_bytes().starts_with(b"-") {
            sources.file = Some(PathBuf::from(first));
            args = rest;
        }
    }
    if let [rest @ .., last] = args
        && last == "-"
    {
        sources.stdin = true;
        args = rest;
    }
    sources.options = option_lines(args);
    sources
}

/// Converts options to configuration lines, by the rules of redis-sentinel: `--name` begins a line, and the
/// arguments after it are its values. The first argument after a name is a value even if it begins with `--`.
fn option_lines(args: &[OsString]) -> Vec<u8> {
    let mut lines: Vec<u8> = Vec::new();
    let mut value_due = false;
    for (index, arg) in args.iter().enumerate() {
        let arg = arg.as_bytes();
        let name = arg.strip_prefix(b"--").filter(|_| !value_due);
        let Some(name) = name else {
            lines.push(b' ');
            lines.extend_from_slice(grammar::quote(arg).as_bytes());
            value_due = false;
            continue;
        };
        if index > 0 {
            lines.push(b'\n');
        }
        lines.extend_from_slice(name);
        // One argument can hold the name and its values.
        value_due = grammar::split_words(name).is_ok_and(|words| words.len() == 1);
        let alone = args.get(index + 1).is_none_or(|next| next.as_bytes().starts_with(b"--"));
        if value_due && alone {
            if name.eq_ignore_ascii_case(b"save") {
                lines.extend_from_slice(b" \"\"");
                value_due = false;
            } else if name.eq_ignore_ascii_case(b"sentinel") {
                value_due = false;
            }
        }
    }
    lines
}

/// The version in the format of redis-server, because test suites parse it.
fn version(identity: Identity) -> String {
    let (product, version, own) = (identity.product(), identity.version(), env!("CARGO_PKG_VERSION"));
    format!(
        "{product} server v={version} sha=00000000:0 malloc=libc bits={} build=vedette-{own}\n",
        usize::BITS
    )
}

fn refuse(text: &str) -> Invocation {
    Invocation::Print { text: format!("{text}\n"), error: true }
}

/// The manual page.
///
/// # Errors
/// Writing failed.
pub fn manual(out: &mut dyn std::io::Write) -> std::io::Result<()> {
    let mut command = Cli::command();
    command.build();
    let page = |command: &clap::Command| {
        let source = concat!("vedette ", env!("CARGO_PKG_VERSION"));
        clap_mangen::Man::new(command.clone()).source(source).manual("User Commands")
    };
    let whole = page(&command);
    whole.render_title(out)?;
    whole.render_name_section(out)?;
    whole.render_synopsis_section(out)?;
    whole.render_description_section(out)?;
    whole.render_options_section(out)?;
    // The commands have no manual pages of their own.
    for tool in command.get_subcommands() {
        section(&page, tool, &format!("vedette {}", tool.get_name()), out)?;
        for inner in tool.get_subcommands().filter(|inner| !inner.is_hide_set()) {
            section(&page, inner, &format!("vedette {} {}", tool.get_name(), inner.get_name()), out)?;
        }
    }
    let mut after = Vec::new();
    whole.render_extra_section(&mut after)?;
    writeln!(out, ".SH DIRECTIVES")?;
    without_heading(&after, out)
}

/// Writes the section of one command.
fn section(
    page: &dyn Fn(&clap::Command) -> clap_mangen::Man,
    tool: &clap::Command,
    name: &str,
    out: &mut dyn std::io::Write,
) -> std::io::Result<()> {
    let about = tool.get_about().map(ToString::to_string).unwrap_or_default();
    writeln!(out, ".SH \"{}\"\n{}.", name.to_uppercase(), about.trim_end_matches('.'))?;
    if let Some(long) = tool.get_long_about().map(ToString::to_string) {
        for paragraph in long.split("\n\n").skip(1) {
            writeln!(out, ".PP\n{paragraph}")?;
        }
    }
    let mut options = Vec::new();
    page(tool).render_options_section(&mut options)?;
    without_heading(&options, out)
}

/// Writes a section of a manual page without its heading.
fn without_heading(section: &[u8], out: &mut dyn std::io::Write) -> std::io::Result<()> {
    let text = String::from_utf8_lossy(section);
    let body = text.split_once(".SH ").and_then(|(_, rest)| rest.split_once('\n'));
    out.write_all(body.map_or(&*text, |(_, body)| body).as_bytes())
}

/// Writes a completion script for a shell.
pub fn completions(shell: clap_complete::Shell, out: &mut dyn std::io::Write) {
    clap_complete::generate(shell, &mut Cli::command(), "vedette", out);
}

#[cfg(test)]
mod tests;
