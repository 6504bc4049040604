//! The manual page and the completions.

use clap::CommandFactory as _;

use super::definition::{Cli, EXAMPLES, GROUPS};

const FILES: [(&str, &str); 4] = [
    (
        "~/.config/vedette/fleet.conf, /etc/vedette/fleet.conf",
        "Says where the fleet is. Each line is NAME VALUE, named as the options: at, sentinel-user, sentinel-pass-file, \
         node-user, node-pass-file, cacert, cert, key, tls, check-names, store, origin, identity, encrypt-to, allow-http, \
         instance-credentials. The files in this list add to each other, and the first that has a setting wins.",
    ),
    (
        "/etc/vedette/sentinel.conf, /etc/redis/sentinel.conf, /etc/valkey/sentinel.conf",
        "The file of the daemon on this machine. The commands take addresses, passwords and certificates from it.",
    ),
    (
        "/etc/default/vedette-backup-GROUP, /etc/default/vedette-backup",
        "The environment of the backup units. 'backup' and 'restore' take the store and its keys from it.",
    ),
    ("/var/lib/vedette/backups", "The default store of backups."),
];

const VARIABLES: [(&str, &str); 9] = [
    ("VEDETTE_CONFIG", "The default of --config."),
    ("VEDETTE_AT", "The default of --at: addresses of daemons, separated by commas."),
    ("VEDETTE_SENTINEL_USER, VEDETTE_SENTINEL_PASS_FILE, VEDETTE_SENTINEL_PASS", "The login on the daemons."),
    ("VEDETTE_NODE_USER, VEDETTE_NODE_PASS_FILE, VEDETTE_NODE_PASS", "The login on the data nodes."),
    ("REDISCLI_AUTH", "The password of each login that has none in an option or in its own variable."),
    (
        "VEDETTE_CACERT, VEDETTE_CERT, VEDETTE_KEY, VEDETTE_TLS",
        "The defaults of --cacert, --cert, --key and --tls.",
    ),
    ("VEDETTE_STORE, VEDETTE_BACKUP_ORIGIN", "The defaults of --store and --origin."),
    ("VEDETTE_IDENTITY", "The product and version that the daemon identifies as."),
    ("NO_COLOR", "Any text turns colours off."),
];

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
    list("EXAMPLES", EXAMPLES.map(|(what, words)| (format!("vedette {words}"), what)), out)?;
    // The commands have no manual pages of their own.
    for tool in GROUPS.iter().flat_map(|(_, names)| *names).filter_map(|name| command.find_subcommand(name)) {
        section(&page, tool, &format!("vedette {}", tool.get_name()), out)?;
        for inner in tool.get_subcommands().filter(|inner| !inner.is_hide_set()) {
            section(&page, inner, &format!("vedette {} {}", tool.get_name(), inner.get_name()), out)?;
        }
    }
    let mut after = Vec::new();
    whole.render_extra_section(&mut after)?;
    writeln!(out, ".SH DIRECTIVES")?;
    without_heading(&after, out)?;
    list("FILES", FILES, out)?;
    list("ENVIRONMENT", VARIABLES, out)
}

/// Writes a section of terms and their meanings.
fn list(
    title: &str,
    entries: impl IntoIterator<Item = (impl AsRef<str>, &'static str)>,
    out: &mut dyn std::io::Write,
) -> std::io::Result<()> {
    let roff = |text: &str| text.replace('-', "\\-");
    writeln!(out, ".SH {title}")?;
    entries
        .into_iter()
        .try_for_each(|(term, text)| writeln!(out, ".TP\n\\fB{}\\fR\n{}", roff(term.as_ref()), roff(text)))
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

/// Writes a section of a manual page without its heading. Further headings become those of subsections.
fn without_heading(section: &[u8], out: &mut dyn std::io::Write) -> std::io::Result<()> {
    let text = String::from_utf8_lossy(section);
    let body = text.split_once(".SH ").and_then(|(_, rest)| rest.split_once('\n'));
    out.write_all(body.map_or(&*text, |(_, body)| body).replace("\n.SH ", "\n.SS ").as_bytes())
}

/// Writes a completion script for a shell.
pub fn completions(shell: clap_complete::Shell, out: &mut dyn std::io::Write) {
    clap_complete::generate(shell, &mut Cli::command().mut_subcommands(without_hidden), "vedette", out);
}

/// clap completes hidden commands, too, and can't remove one. So their parent is made anew.
fn without_hidden(command: clap::Command) -> clap::Command {
    if !command.get_subcommands().any(clap::Command::is_hide_set) {
        return command;
    }
    // clap takes only a static name. This happens once in a process.
    let name: &'static str = command.get_name().to_owned().leak();
    clap::Command::new(name)
        .about(command.get_about().cloned().unwrap_or_default())
        .args(command.get_arguments().cloned())
        .groups(command.get_groups().cloned())
        .subcommands(command.get_subcommands().filter(|inner| !inner.is_hide_set()).cloned())
}
