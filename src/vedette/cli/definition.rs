//! The definition of the command line, and its help: commands in groups, with examples.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{CommandFactory as _, Parser};

use super::commands::Command;

/// The headings of the help, with their commands.
pub(super) const GROUPS: [(&str, &[&str]); 7] = [
    ("See what happens", &["status", "list", "watch", "explain", "doctor", "history"]),
    (
        "Change a group",
        &["switchover", "pause", "resume", "get", "set", "add", "remove", "reset", "detach", "promote"],
    ),
    ("Back up and restore", &["backup", "restore"]),
    ("Set up machines", &["demo", "init", "config", "acl", "forward", "convert", "repair"]),
    ("Run on Kubernetes", &["operator", "ui", "manager", "record"]),
    ("Inside the Pods of data nodes", &["boot", "ready", "leave"]),
    ("About this program", &["version", "help", "man", "completions"]),
];

/// What each example does, and its words after `vedette`. The first ones are in the main help.
pub(super) const EXAMPLES: [(&str, &str); 21] = [
    ("Write the file of a daemon for the primary 10.0.0.1", "init 10.0.0.1"),
    ("Ask the daemon on this machine, or those in fleet.conf", "status"),
    ("Ask the first of two daemons that answers", "status --at 10.0.0.1,10.0.0.2"),
    ("See what a switchover would do", "switchover mymaster --dry-run"),
    ("Store a snapshot", "backup take mymaster --store /var/lib/vedette/backups"),
    ("Check another fleet", "doctor --config staging.conf"),
    ("Print one JSON object for each event", "watch -o json"),
    ("See what happens if a machine fails with the primary", "explain mymaster --without host:10.0.0.2"),
    ("Show the phases of the failover with epoch 7", "history mymaster 7"),
    ("Switch over in a script", "switchover mymaster --to 10.0.0.2:6379 --yes -o json"),
    ("Stop failovers during maintenance", "pause mymaster --for 2h"),
    ("Print one setting", "get mymaster quorum"),
    ("Fail over after five seconds without a reply", "set mymaster down-after-milliseconds 5s"),
    ("Monitor a second group", "add cache 10.0.0.1:6380 --node-pass-file nodes.pass"),
    ("Forget the members that are gone for ten minutes", "reset mymaster --stale --gone-for 10m"),
    ("See which data a promotion would overwrite", "promote mymaster 10.0.0.3:6379 --dry-run"),
    ("Take a replica out of its group", "detach mymaster 10.0.0.3:6379"),
    ("Store every write, and keep three days", "backup follow mymaster --window 3d"),
    ("Write the newest backup into a folder", "restore mymaster --into /var/lib/redis/restored"),
    (
        "Bring back the keys from before a FLUSHALL",
        "restore mymaster --before FLUSHALL --into-group mymaster",
    ),
    ("Lead clients on this machine to the primary", "forward mymaster --listen 127.0.0.1:6380"),
];
const MAIN_EXAMPLES: usize = 5;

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
    /// Print the version in the format of redis-server. 'vedette version' prints vedette's own.
    #[arg(short, long)]
    version: bool,
    #[command(subcommand)]
    pub(super) command: Option<Command>,
}

/// The definition with the examples of each command.
pub(super) fn definition() -> clap::Command {
    Cli::command().mut_subcommands(|command| {
        let name = command.get_name();
        let own: Vec<_> =
            EXAMPLES.into_iter().filter(|(_, words)| words.split(' ').next() == Some(name)).collect();
        if own.is_empty() { command } else { command.after_long_help(examples(&own)) }
    })
}

fn examples(all: &[(&str, &str)]) -> String {
    let each: String =
        all.iter().map(|(what, words)| ["  # ", what, "\n  vedette ", words, "\n"].concat()).collect();
    format!("Examples:\n{each}")
}

/// The definition with `vedette help`. Inner commands don't get that word, because it may be an argument there.
pub(super) fn with_help() -> clap::Command {
    let all = definition();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n\n".to_owned();
    for (heading, names) in GROUPS {
        let line = |name: &&'static str| {
            let about = all.find_subcommand(name).and_then(clap::Command::get_about).cloned();
            clap::Command::new(*name)
                .about(about.unwrap_or_else(|| "Print this help, or that of a command".into()))
        };
        let group =
            clap::Command::new("vedette").disable_help_subcommand(true).subcommands(names.iter().map(line));
        let list = group.help_template("{subcommands}").render_help().to_string();
        template += &format!("{heading}:\n  {}\n\n", list.trim());
    }
    template += &examples(&EXAMPLES[..MAIN_EXAMPLES]);
    template += "\nOptions may stand before or after the command. Say once where the fleet is:\n\
                 'vedette help status' lists the files and variables.\n\n\
                 Arguments of the daemon:\n{positionals}\n\nOptions:\n{options}{after-help}";
    all.help_template(template)
        .disable_help_subcommand(false)
        .mut_subcommands(|tool| tool.disable_help_subcommand(true))
}
