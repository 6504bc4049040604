//! COMMAND and its subcommands.

use super::argument::{one_of, pattern, text};
use super::category::Categories;
use super::flags::Flags;
use super::spec::{CommandSpec, numbered, row};

const VARYING_ORDER: &[&str] = &["nondeterministic_output_order"];

pub(super) const COMMAND: CommandSpec = command("command", -1)
    .tips(VARYING_ORDER)
    .doc("2.8.13", "O(N), N commands", "Describe all commands")
    .help(&["(no subcommand)", "    Describe all commands."])
    .subcommands(&numbered(56, SUBCOMMANDS));

const fn command(full_name: &'static str, arity: i8) -> CommandSpec {
    row("server", full_name, arity, Flags::READY, Categories::SLOW_CONNECTION)
}

const SUBCOMMANDS: [CommandSpec; 7] = [
    command("command|count", 2)
        .doc("2.8.13", "O(1)", "Count the commands")
        .help(&["COUNT", "    Count the commands."]),
    command("command|docs", -2)
        .tips(VARYING_ORDER)
        .doc("7.0.0", "O(N), N names given", "Document some or all commands")
        .arguments(&[text("command-name").optional().multiple()])
        .help(&[
            "DOCS [<command-name> ...]",
            "    Document some or all commands: purpose, history and arguments.",
            "    Unknown names are ignored.",
            "    Write subcommands with their command, as in sentinel|masters.",
        ]),
    command("command|getkeys", -4)
        .doc("2.8.13", "O(N), N words given", "Extract the keys from a command")
        .help(&["GETKEYS <full-command>", "    Extract the keys from a command."]),
    command("command|getkeysandflags", -4)
        .doc("7.0.0", "O(N), N words given", "Extract the keys from a command, and how they are used")
        .help(&[
            "GETKEYSANDFLAGS <full-command>",
            "    Extract the keys from a command, and how they are used.",
        ]),
    command("command|help", 2)
        .doc("5.0.0", "O(1)", "Show the subcommands of COMMAND")
        .help(&["HELP", "    Show this text."]),
    command("command|info", -2)
        .tips(VARYING_ORDER)
        .doc("2.8.13", "O(N), N names given", "Describe some or all commands")
        .history(&[("7.0.0", "Without a name it describes all commands.")])
        .arguments(&[text("command-name").optional().multiple()])
        .help(&[
            "INFO [<command-name> ...]",
            "    Describe some or all commands: arity, flags, categories, hints and",
            "    subcommands.",
            "    The reply for an unknown name is null.",
        ])
        .help_before("docs"),
    command("command|list", -2)
        .tips(VARYING_ORDER)
        .doc("7.0.0", "O(N), N commands", "List the names of all commands, or of those that match a filter")
        .arguments(&[one_of(
            "filterby",
            &[
                text("module-name").token("MODULE"),
                text("category").token("ACLCAT"),
                pattern("pattern").token("PATTERN"),
            ],
        )
        .token("FILTERBY")
        .optional()])
        .help(&["LIST", "    List the names of the commands."])
        .help_before("info"),
];
