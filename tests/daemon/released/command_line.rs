//! Commands, options and exit statuses.

use std::process::Command;

use clap::CommandFactory as _;
use vedette::cli::Cli;

use super::list::{Items, check, requires};
use crate::support::{Port, Program};

/// Adds the arguments and subcommands of `command`, including the hidden ones.
fn add_command(name: &str, command: &clap::Command, items: &mut Items) {
    items.insert(name.to_owned());
    let mut required = Vec::new();
    for arg in command.get_arguments() {
        let longs = arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default());
        let shorts = arg.get_short().into_iter().chain(arg.get_all_short_aliases().unwrap_or_default());
        let forms: Vec<String> = longs
            .map(|long| format!("--{long}"))
            .chain(shorts.map(|short| format!("-{short}")))
            .chain(arg.get_index().map(|index| format!("ARGUMENT{index}")))
            .collect();
        let takes_value = arg.get_action().takes_values();
        for form in &forms {
            let value = if takes_value && !arg.is_positional() { " VALUE" } else { "" };
            items.insert(format!("{name} {form}{value}"));
            for value in arg.get_possible_values().iter().filter(|_| takes_value) {
                items.extend(value.get_name_and_aliases().map(|value| format!("{name} {form} {value}")));
            }
        }
        required.extend(forms.into_iter().next().filter(|_| arg.is_required_set()));
    }
    items.insert(requires(name, required.iter().map(String::as_str)));
    for inner in command.get_subcommands().filter(|inner| inner.get_name() != "help") {
        for word in inner.get_all_aliases().chain([inner.get_name()]) {
            add_command(&format!("{name} {word}"), inner, items);
        }
    }
}

#[test]
fn commands_and_options_still_exist() {
    let mut command = Cli::command();
    command.build();
    let mut items = Items::new();
    add_command("vedette", &command, &mut items);

    // The program selects the command before clap parses the line, so each command must also run.
    let mut lines: Vec<String> =
        command.get_subcommands().map(|tool| format!("{} --help", tool.get_name())).collect();
    lines.extend(
        ["-v", "--version", "-h", "--help", "missing.conf", "repair missing.conf", "status --no-such-option"]
            .map(str::to_owned),
    );
    lines.push("status --at CLOSED_PORT".to_owned());
    let (folder, closed) = (tempfile::tempdir().unwrap(), Port::reserve());
    for line in lines {
        let args = line.replace("CLOSED_PORT", &format!("127.0.0.1:{}", closed.number()));
        let mut run = Command::new(Program::subject().path());
        let status = run.args(args.split(' ')).current_dir(folder.path()).output().unwrap().status;
        items.insert(format!("vedette {line} exits with {}", status.code().unwrap()));
    }
    check("command-line", &items);
}
