//! CLIENT and its subcommands.

use super::argument::{block, integer, one_of, text, word};
use super::category::{Categories, Category};
use super::flags::Flags;
use super::spec::{CommandSpec, Listing, numbered, row};

const CLIENTS: &str = "O(N), N connected clients";
const VARYING: &[&str] = &["nondeterministic_output"];

pub(super) const CLIENT: CommandSpec = row("connection", "client", -2, Flags::NONE, Categories::SLOW)
    .doc("2.4.0", "Depends on the subcommand", "Manage the connections of clients")
    .subcommands(&numbered(32, SUBCOMMANDS));

const fn client(full_name: &'static str, arity: i8) -> CommandSpec {
    row("connection", full_name, arity, Flags::UNSCRIPTED, Categories::SLOW_CONNECTION)
}

const fn admin(full_name: &'static str, arity: i8) -> CommandSpec {
    let categories = [Category::ADMIN, Category::SLOW, Category::DANGEROUS, Category::CONNECTION];
    row("connection", full_name, arity, Flags::ADMIN.and(Flags::UNSCRIPTED), Categories::of(&categories))
}

const SUBCOMMANDS: [CommandSpec; 17] = [
    client("client|caching", 3)
        .doc("6.0.0", "O(1)", "Choose whether the keys of the next command are tracked")
        .arguments(&[one_of("mode", &[word("yes", "YES"), word("no", "NO")])])
        .help(&["CACHING (YES|NO)", "    Choose whether the keys of the next command are tracked."]),
    client("client|getname", 2)
        .doc("2.6.9", "O(1)", "Return the name of this connection")
        .help(&["GETNAME", "    The name of this connection."]),
    client("client|getredir", 2)
        .doc("6.0.0", "O(1)", "Return the client that gets this connection's invalidation messages")
        .help(&["GETREDIR", "    The client that gets the invalidation messages."]),
    row("connection", "client|help", 2, Flags::READY, Categories::SLOW_CONNECTION)
        .doc("5.0.0", "O(1)", "Show the subcommands of CLIENT")
        .help(&["HELP", "    Print this help."]),
    client("client|id", 2)
        .doc("5.0.0", "O(1)", "Return the id of this connection")
        .help(&["ID", "    The id of this connection."]),
    client("client|info", 2)
        .tips(VARYING)
        .doc("6.2.0", "O(1)", "Describe this connection")
        .help(&["INFO", "    This connection, in the format of LIST."]),
    admin("client|kill", -3)
        .doc("2.4.0", CLIENTS, "Close connections")
        .history(&[
            ("2.8.12", "Supports filters such as `ID` and `TYPE`."),
            ("3.2.0", "Supports `TYPE master`."),
            ("5.0.0", "Supports `TYPE replica`."),
            ("6.2.0", "Supports `LADDR`."),
        ])
        .arguments(&[one_of(
            "filter",
            &[
                text("ip:port").deprecated_since("2.8.12"),
                one_of(
                    "new-format",
                    &[
                        integer("client-id").token("ID").since("2.8.12").optional(),
                        one_of(
                            "normal_master_slave_pubsub",
                            &[
                                word("normal", "NORMAL"),
                                word("master", "MASTER").since("3.2.0"),
                                word("slave", "SLAVE"),
                                word("replica", "REPLICA").since("5.0.0"),
                                word("pubsub", "PUBSUB"),
                            ],
                        )
                        .token("TYPE")
                        .since("2.8.12")
                        .optional(),
                        text("username").token("USER").optional(),
                        text("ip:port").token("ADDR").optional(),
                        text("ip:port").token("LADDR").since("6.2.0").optional(),
                        text("yes/no").token("SKIPME").optional(),
                    ],
                )
                .multiple(),
            ],
        )])
        .help(&[
            "KILL <ip:port>",
            "    Close the connection from that address.",
            "KILL <option> <value> [<option> <value> [...]]",
            "    Close the connections that match all of these options:",
            "    * ID <client-id>",
            "      The connection with this id.",
            "    * ADDR (<ip:port>|<unixsocket>:0)",
            "      Connections from this address.",
            "    * LADDR (<ip:port>|<unixsocket>:0)",
            "      Connections to this address.",
            "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
            "      Connections of this type.",
            "    * USER <username>",
            "      Connections that are logged in as this user.",
            "    * MAXAGE <seconds>",
            "      Connections that are open for at least this time.",
            "    * IDLE <seconds>",
            "      Connections that have sent nothing for at least this time.",
            "    * IP, NAME, LIB-NAME, LIB-VER, FLAGS, DB, CAPA <value>",
            "      Connections with this value in LIST.",
            "    * NOT-ID, NOT-ADDR, NOT-LADDR, NOT-USER, NOT-IP, NOT-NAME ... <value>",
            "      Connections with another value.",
            "    * SKIPME (YES|NO)",
            "      Whether this connection stays open (default: yes).",
        ]),
    admin("client|list", -2)
        .tips(VARYING)
        .doc("2.4.0", CLIENTS, "List all connections, or those that match a filter")
        .history(&[
            ("2.8.12", "Shows `id`."),
            ("5.0.0", "Supports `TYPE`."),
            ("6.0.0", "Shows `user`."),
            ("6.2.0", "Supports `ID`; shows `argv-mem`, `tot-mem`, `laddr` and `redir`."),
            ("7.0.0", "Shows `resp`, `multi-mem`, `rbs` and `rbp`."),
            ("7.0.3", "Shows `ssub`."),
        ])
        .arguments(&[
            one_of(
                "normal_master_replica_pubsub",
                &[
                    word("normal", "NORMAL"),
                    word("master", "MASTER"),
                    word("replica", "REPLICA"),
                    word("pubsub", "PUBSUB"),
                ],
            )
            .token("TYPE")
            .since("5.0.0")
            .optional(),
            block("id", &[integer("client-id").multiple()]).token("ID").since("6.2.0").optional(),
        ])
        .help(&[
            "LIST [TYPE (NORMAL|MASTER|REPLICA|PUBSUB)] [ID <client-id> [...]]",
            "    One line for each connection. The options of KILL select some of them.",
        ]),
    admin("client|no-evict", 3)
        .doc("7.0.0", "O(1)", "Choose whether this connection may be closed to free memory")
        .arguments(&[one_of("enabled", &[word("on", "ON"), word("off", "OFF")])])
        .help(&["NO-EVICT (ON|OFF)", "    Accepted without effect."]),
    admin("client|pause", -3)
        .doc("2.9.50", "O(1)", "Pause the commands of clients for some time")
        .history(&[("6.2.0", "Supports modes.")])
        .arguments(&[
            integer("timeout"),
            one_of("mode", &[word("write", "WRITE"), word("all", "ALL")]).since("6.2.0").optional(),
        ])
        .help(&[
            "PAUSE <milliseconds> [WRITE|ALL]",
            "    Accepted without effect, because a Sentinel has no writes.",
        ]),
    client("client|reply", 3)
        .doc("3.2.0", "O(1)", "Choose whether commands are answered")
        .arguments(&[one_of("on_off_skip", &[word("on", "ON"), word("off", "OFF"), word("skip", "SKIP")])])
        .help(&["REPLY (ON|OFF|SKIP)", "    Choose whether commands on this connection are answered."]),
    client("client|setinfo", 4)
        .doc("7.2.0", "O(1)", "Set the name or version of the client library")
        .arguments(&[one_of("attr", &[text("libname").token("LIB-NAME"), text("libver").token("LIB-VER")])])
        .help(&[
            "SETINFO (LIB-NAME|LIB-VER) <value>",
            "    Set the name or version of this connection's client library.",
        ])
        .listed_by(Listing::AfterRedis70, "client|setname"),
    client("client|setname", 3)
        .doc("2.6.9", "O(1)", "Set the name of this connection")
        .arguments(&[text("connection-name")])
        .help(&["SETNAME <name>", "    Set the name of this connection."]),
    client("client|tracking", -3)
        .doc("6.0.0", "O(1)", "Choose whether the keys that this connection reads are tracked")
        .arguments(&[
            one_of("status", &[word("on", "ON"), word("off", "OFF")]),
            integer("client-id").token("REDIRECT").optional(),
            text("prefix").token("PREFIX").optional().multiple().multiple_token(),
            word("bcast", "BCAST").optional(),
            word("optin", "OPTIN").optional(),
            word("optout", "OPTOUT").optional(),
            word("noloop", "NOLOOP").optional(),
        ])
        .help(&[
            "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
            "         [OPTIN] [OPTOUT] [NOLOOP]",
            "    Switch the tracking of keys on or off.",
        ]),
    client("client|trackinginfo", 2)
        .doc("6.2.0", "O(1)", "Return the settings of key tracking")
        .help(&["TRACKINGINFO", "    The state of the tracking of keys."]),
    admin("client|unblock", -3)
        .doc("5.0.0", "O(log N), N connected clients", "Unblock another client")
        .arguments(&[
            integer("client-id"),
            one_of("timeout_error", &[word("timeout", "TIMEOUT"), word("error", "ERROR")]).optional(),
        ])
        .help(&["UNBLOCK <client-id> [TIMEOUT|ERROR]", "    Unblock a client that waits for a command."]),
    admin("client|unpause", 2)
        .doc("6.2.0", "O(N), N waiting clients", "End the pause of clients")
        .help(&["UNPAUSE", "    End a pause."]),
];
