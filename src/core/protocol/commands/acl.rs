//! ACL and its subcommands.

use super::argument::{integer, one_of, text, word};
use super::category::Categories;
use super::flags::Flags;
use super::spec::{CommandSpec, numbered, row};

const USERS: &str = "O(N), N users";

pub(super) const ACL: CommandSpec = row("server", "acl", -2, Flags::NONE, Categories::SLOW)
    .doc("6.0.0", "Depends on the subcommand", "Manage users and their rights")
    .subcommands(&numbered(16, SUBCOMMANDS));

const fn admin(full_name: &'static str, arity: i8) -> CommandSpec {
    row("server", full_name, arity, Flags::ADMIN.and(Flags::UNSCRIPTED), Categories::SLOW_ADMIN)
}

const fn open(full_name: &'static str, arity: i8) -> CommandSpec {
    row("server", full_name, arity, Flags::UNSCRIPTED, Categories::SLOW)
}

const SUBCOMMANDS: [CommandSpec; 13] = [
    open("acl|cat", -2)
        .doc("6.0.0", "O(1)", "List the categories of commands, or the commands of one category")
        .arguments(&[text("categoryname").optional()])
        .help(&[
            "CAT [<category>]",
            "    List the commands of a category. Without an argument, list the",
            "    categories.",
        ]),
    admin("acl|deluser", -3)
        .doc("6.0.0", "O(N), N users given", "Delete users and close their connections")
        .arguments(&[text("username").multiple()])
        .help(&["DELUSER <username> [<username> ...]", "    Delete users and close their connections."]),
    admin("acl|dryrun", -4)
        .doc("7.0.0", "O(1)", "Check whether a user may run a command, without running it")
        .arguments(&[text("username"), text("command"), text("arg").optional().multiple()])
        .help(&[
            "DRYRUN <username> <command> [<arg> ...]",
            "    Check whether a user can run a command, without running it.",
        ]),
    open("acl|genpass", -2)
        .doc("6.0.0", "O(1)", "Generate a random password")
        .arguments(&[integer("bits").optional()])
        .help(&[
            "GENPASS [<bits>]",
            "    Generate a random password with 256 bits, or with this number of bits.",
            "    It is shown in hexadecimal digits.",
        ]),
    admin("acl|getuser", 3)
        .doc("6.0.0", "O(N), N rules of the user", "Show the flags, passwords and rights of a user")
        .history(&[
            ("6.2.0", "Shows channel patterns."),
            ("7.0.0", "Shows selectors; patterns are shown as rules."),
        ])
        .arguments(&[text("username")])
        .help(&["GETUSER <username>", "    Show the flags, passwords and permissions of a user."])
        .help_before("genpass"),
    row("server", "acl|help", 2, Flags::READY, Categories::SLOW)
        .doc("6.0.0", "O(1)", "Show the subcommands of ACL")
        .help(&["HELP", "    Show this help."]),
    admin("acl|list", 2)
        .doc("6.0.0", USERS, "Show the rules of all users")
        .help(&["LIST", "    Show all users with their rules."]),
    admin("acl|load", 2)
        .doc("6.0.0", USERS, "Replace all users with those in the ACL file")
        .help(&["LOAD", "    Replace all users by those in the ACL file."]),
    admin("acl|log", -2)
        .doc("6.0.0", "O(N), N entries shown", "Show or clear the list of denied commands and logins")
        .arguments(&[one_of("operation", &[integer("count"), word("reset", "RESET")]).optional()])
        .help(&[
            "LOG [<count> | RESET]",
            "    Show the last denied commands and failed logins, or clear that list.",
        ]),
    admin("acl|save", 2)
        .doc("6.0.0", USERS, "Write all users to the ACL file")
        .help(&["SAVE", "    Write all users to the ACL file."]),
    admin("acl|setuser", -3)
        .doc("6.0.0", "O(N), N rules given", "Create or change a user")
        .history(&[
            ("6.2.0", "Supports channel patterns."),
            ("7.0.0", "Supports selectors and rights to keys."),
        ])
        .arguments(&[text("username"), text("rule").optional().multiple()])
        .help(&[
            "SETUSER <username> <attribute> [<attribute> ...]",
            "    Apply rules to a user. A user that doesn't exist is created.",
        ]),
    admin("acl|users", 2)
        .doc("6.0.0", USERS, "List the names of all users")
        .help(&["USERS", "    List the names of all users."]),
    open("acl|whoami", 2)
        .doc("6.0.0", "O(1)", "Return the user of this connection")
        .help(&["WHOAMI", "    Show the user of this connection."]),
];
