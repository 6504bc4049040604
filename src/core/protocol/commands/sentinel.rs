//! SENTINEL and its subcommands. Some of them have a second, newer name.

use super::argument::{Argument, block, integer, one_of, pattern, text, word};
use super::category::Categories;
use super::flags::Flags;
use super::spec::{CommandSpec, Listing, numbered, row};

const IS_DOWN: &[Argument] = &[text("ip"), integer("port"), integer("current-epoch"), text("runid")];

pub(super) const SENTINEL: CommandSpec = sentinel("sentinel", -2)
    .doc("2.8.4", "Depends on the subcommand", "Show and manage the monitored groups")
    .subcommands(&numbered(64, SUBCOMMANDS));

const fn sentinel(full_name: &'static str, arity: i8) -> CommandSpec {
    row("sentinel", full_name, arity, Flags::ADMIN, Categories::SLOW_ADMIN)
}

const SUBCOMMANDS: [CommandSpec; 39] = [
    // It has a right of its own, so that the user of a backup needs none that changes a group.
    sentinel("sentinel|backup-report", 4)
        .doc("8.0.0", "O(N), N groups", "Receive the result of a backup command")
        .arguments(&[text("master-name"), text("json")])
        .help(&[
            "BACKUP-REPORT <master-name> <json>",
            "    Used by 'vedette backup' to report its result. The Sentinel shows it, and",
            "    decides nothing by it.",
        ])
        .listed_by(Listing::Own, "sentinel|backup-report"),
    sentinel("sentinel|check-failover", 3)
        .doc("8.0.0", "O(1)", "Check whether the primary would hold back writes for a switchover")
        .arguments(&[text("master-name")])
        .help(&[
            "CHECK-FAILOVER <master-name>",
            "    Ask the master whether it lets this Sentinel hold back writes. If not,",
            "    the error begins with NOPAUSE.",
        ])
        .listed_by(Listing::Own, "sentinel|failover"),
    sentinel("sentinel|check-set", 4)
        .doc("8.0.0", "O(1)", "Check whether a change of a group would last")
        .arguments(&[text("master-name"), text("option")])
        .help(&[
            "CHECK-SET <master-name> <option>|MONITOR|REMOVE",
            "    Reply OK if each Sentinel needs the change, and ONCE if one is enough.",
            "    An error names the place to change instead.",
        ])
        .listed_by(Listing::Own, "sentinel|master"),
    sentinel("sentinel|ckquorum", 3)
        .doc("2.8.4", "", "Check whether enough Sentinels are reachable for a failover")
        .arguments(&[text("master-name")])
        .help(&[
            "CKQUORUM <master-name>",
            "    Check whether enough Sentinels can be reached: for the quorum, which",
            "    declares the master down, and for the majority, which authorizes a",
            "    failover.",
        ]),
    sentinel("sentinel|config", -3)
        .doc("6.2.0", "O(1)", "Show or change global settings")
        .arguments(&[one_of(
            "set_or_get",
            &[
                block("set_param_value", &[text("parameter"), text("value")]).token("SET").multiple(),
                text("parameter").token("GET").multiple(),
            ],
        )])
        .help(&[
            "CONFIG SET <param> <value> [<param> <value> ...]",
            "    Change settings of this Sentinel.",
            "CONFIG GET <param> [<param> ...]",
            "    Show settings of this Sentinel, by name or pattern.",
        ]),
    sentinel("sentinel|debug", -2)
        .doc("7.0.0", "O(N), N parameters", "Show or change the time periods that Sentinel uses")
        .arguments(&[block("parameter_value", &[text("parameter"), text("value")]).multiple()])
        .help(&[
            "DEBUG [<param> <value> ...]",
            "    Without arguments, show the internal periods in milliseconds. With",
            "    arguments, change them until the next start.",
        ]),
    sentinel("sentinel|detach", 5)
        .doc("8.0.0", "O(N), N instances", "Take one step to let a running replica leave its group")
        .arguments(&[text("master-name"), text("address"), text("step")])
        .help(&[
            "DETACH <master-name> <address> CHECK|FORGET|STOP",
            "    Let a running replica leave with its data. Send FORGET to all Sentinels,",
            "    and then STOP to one. 'vedette detach' does this.",
        ])
        .listed_by(Listing::Own, "sentinel|failover"),
    sentinel("sentinel|explain", 2)
        .optional(1)
        .doc("8.0.0", "O(N), N groups", "Explain the state of one group or of all as JSON")
        .arguments(&[text("master-name").optional()])
        .help(&[
            "EXPLAIN [<master-name>]",
            "    Show as JSON whether clients can write, what this Sentinel does or waits for,",
            "    and which replica would be promoted.",
        ])
        .listed_by(Listing::Own, "sentinel|masters"),
    // Valkey 9 accepts COORDINATED after the name. The other options are those of `vedette switchover`.
    sentinel("sentinel|failover", 3)
        .optional(8)
        .doc("2.8.4", "", "Start a failover without the agreement of other Sentinels")
        .arguments(&[text("master-name")])
        .help(&[
            "FAILOVER <master-name> [COORDINATED] [TO <address> [ACCEPT-LOSS|OVERWRITE]]",
            "         [BY <name>] [REASON <text>]",
            "    Promote a replica now, without a vote of the other Sentinels. If the master",
            "    works, no write is lost. With COORDINATED, the master must be reachable.",
            "    ACCEPT-LOSS also promotes a replica that lacks writes, or has priority 0.",
            "    OVERWRITE promotes any node, also the master. The others copy its data.",
        ]),
    sentinel("sentinel|flushconfig", 2).doc("2.8.4", "O(1)", "Write the configuration file").help(&[
        "FLUSHCONFIG",
        "    Write the configuration file, including the masters, replicas and",
        "    Sentinels that this Sentinel has discovered.",
    ]),
    sentinel("sentinel|forget", 4)
        .doc("8.0.0", "O(N), N instances", "Remove a replica or Sentinel that no longer exists")
        .arguments(&[text("master-name"), text("address-or-id")])
        .help(&[
            "FORGET <master-name> <address-or-id>",
            "    Remove a replica or another Sentinel from the list of this Sentinel. It",
            "    must be down, because otherwise it would be discovered again.",
        ])
        .listed_by(Listing::Own, "sentinel|reset"),
    sentinel("sentinel|forwarder", -5)
        .doc("8.0.0", "O(N), N forwarders", "Register a forwarder, which switchovers then wait for")
        .arguments(&[text("master-name"), text("id"), integer("confirmed-hold")])
        .help(&[
            "FORWARDER <master-name> <id> <confirmed-hold> [<step> [<clients>]]",
            "    Used by 'vedette forward'. A switchover waits up to 4 s until each",
            "    proxy holds its clients.",
        ])
        .listed_by(Listing::Own, "sentinel|forwarder"),
    sentinel("sentinel|get-master-addr-by-name", 3)
        .doc("2.8.4", "O(1)", "Return the address of a group's primary")
        .arguments(&[text("master-name")])
        .help(&[
            "GET-MASTER-ADDR-BY-NAME <master-name>",
            "    Show the address and port of the current master.",
        ])
        .help_before("failover"),
    sentinel("sentinel|get-primary-addr-by-name", 3)
        .doc("8.0.0", "O(1)", "Return the address of a group's primary")
        .arguments(&[text("primary-name")])
        .listed_by(Listing::Valkey, "sentinel|get-master-addr-by-name"),
    row("sentinel", "sentinel|help", 2, Flags::READY, Categories::SLOW)
        .doc("6.2.0", "O(1)", "Show the subcommands of SENTINEL")
        .help(&["HELP", "    Show this help."]),
    sentinel("sentinel|history", 2)
        .optional(1)
        .doc("8.0.0", "O(N), N failovers", "Show the failovers of one group or of all as JSON")
        .arguments(&[text("master-name").optional()])
        .help(&["HISTORY [<master-name>]", "    Show the failovers that this Sentinel has seen, as JSON."])
        .listed_by(Listing::Own, "sentinel|masters"),
    sentinel("sentinel|info-cache", -3)
        .doc("3.2.0", "O(N), N instances", "Show the last INFO reply of each instance of some groups")
        .arguments(&[text("nodename").multiple()])
        .help(&[
            "INFO-CACHE <master-name> [<master-name> ...]",
            "    Show the last INFO reply of the master and of each replica.",
        ]),
    sentinel("sentinel|is-master-down-by-addr", 6)
        .doc("2.8.4", "O(1)", "Tell another Sentinel whether a primary is down, and vote")
        .arguments(IS_DOWN)
        .help(&[
            "IS-MASTER-DOWN-BY-ADDR <ip> <port> <current-epoch> <runid>",
            "    Used by other Sentinels to ask whether this Sentinel sees the master at",
            "    this address as down, and to request its vote.",
        ]),
    sentinel("sentinel|is-primary-down-by-addr", 6)
        .doc("8.0.0", "O(1)", "Tell another Sentinel whether a primary is down, and vote")
        .arguments(IS_DOWN)
        .listed_by(Listing::Valkey, "sentinel|is-master-down-by-addr"),
    sentinel("sentinel|loss", 4)
        .doc("8.0.0", "O(1)", "Pass on a report of lost writes to another Sentinel")
        .arguments(&[text("master-name"), text("report")])
        .help(&[
            "LOSS <master-name> <report>",
            "    Used by other Sentinels to pass on a report of lost writes.",
        ])
        .listed_by(Listing::Own, "sentinel|is-master-down-by-addr"),
    sentinel("sentinel|master", 3)
        .doc("2.8.4", "O(1)", "Show the state of a group's primary")
        .arguments(&[text("master-name")])
        .help(&["MASTER <master-name>", "    Show the state and settings of a master."]),
    sentinel("sentinel|masters", 2)
        .doc("2.8.4", "O(N), N groups", "Show the state of all groups' primaries")
        .help(&["MASTERS", "    Show the state and settings of all masters."]),
    sentinel("sentinel|monitor", 6)
        .doc("2.8.4", "O(1)", "Start monitoring a group")
        .arguments(&[text("name"), text("ip"), integer("port"), integer("quorum")])
        .help(&["MONITOR <name> <ip> <port> <quorum>", "    Start monitoring a master."]),
    sentinel("sentinel|myid", 2)
        .doc("6.2.0", "O(1)", "Return this Sentinel's id")
        .help(&["MYID", "    Show the id of this Sentinel."]),
    sentinel("sentinel|pause", 4)
        .doc("8.0.0", "O(N), N Sentinels", "Pause automatic failovers of a group on all Sentinels")
        .arguments(&[text("master-name"), integer("milliseconds")])
        .help(&[
            "PAUSE <master-name> <milliseconds>",
            "    Start no automatic failover for this time, on all Sentinels. The reply",
            "    lists those that have not confirmed it.",
        ])
        .listed_by(Listing::Own, "sentinel|set"),
    sentinel("sentinel|pause-state", 5)
        .doc("8.0.0", "O(1)", "Exchange the state of a pause with another Sentinel")
        .arguments(&[text("master-name"), integer("serial"), text("milliseconds")])
        .help(&[
            "PAUSE-STATE <master-name> <serial> <milliseconds>",
            "    Used by other Sentinels to pass on a pause or its end.",
        ])
        .listed_by(Listing::Own, "sentinel|is-master-down-by-addr"),
    sentinel("sentinel|pending-scripts", 2)
        .doc("2.8.4", "", "Show running and waiting scripts")
        .help(&["PENDING-SCRIPTS", "    List the running and the queued scripts."]),
    sentinel("sentinel|primaries", 2)
        .doc("8.0.0", "O(N), N groups", "Show the state of all groups' primaries")
        .listed_by(Listing::Valkey, "sentinel|masters"),
    sentinel("sentinel|primary", 3)
        .doc("8.0.0", "O(1)", "Show the state of a group's primary")
        .arguments(&[text("primary-name")])
        .listed_by(Listing::Valkey, "sentinel|master"),
    sentinel("sentinel|remove", 3)
        .doc("2.8.4", "O(1)", "Stop monitoring a group")
        .arguments(&[text("master-name")])
        .help(&["REMOVE <master-name>", "    Stop monitoring a master."]),
    sentinel("sentinel|replicas", 3)
        .doc("5.0.0", "O(N), N replicas", "Show the state of a group's replicas")
        .arguments(&[text("master-name")])
        .help(&["REPLICAS <master-name>", "    Show the state of a master's replicas."]),
    sentinel("sentinel|reset", 3)
        .optional(2)
        .doc("2.8.4", "O(N), N groups", "Remove all known replicas and Sentinels of matching groups")
        .arguments(&[pattern("pattern")])
        .help(&[
            "RESET <pattern> [STALE [<seconds>]]",
            "    Forget the replicas, Sentinels and failovers of matching masters. With STALE,",
            "    only replicas and Sentinels that are down and silent for an hour.",
        ]),
    sentinel("sentinel|resume", 3)
        .doc("8.0.0", "O(N), N Sentinels", "End a pause of automatic failovers on all Sentinels")
        .arguments(&[text("master-name")])
        .help(&[
            "RESUME <master-name>",
            "    End a pause, on all Sentinels. The reply lists those that have not",
            "    confirmed it.",
        ])
        .listed_by(Listing::Own, "sentinel|set"),
    sentinel("sentinel|sentinels", 3)
        .doc("2.8.4", "O(N), N Sentinels", "Show the other Sentinels of a group")
        .arguments(&[text("master-name")])
        .help(&[
            "SENTINELS <master-name>",
            "    Show the state of the other Sentinels that monitor a master.",
        ]),
    sentinel("sentinel|set", -5)
        .doc("2.8.4", "O(1)", "Change settings of a group")
        .arguments(&[text("master-name"), block("option_value", &[text("option"), text("value")]).multiple()])
        .help(&[
            "SET <master-name> <option> <value> [<option> <value> ...]",
            "    Change settings of a master.",
        ]),
    sentinel("sentinel|set-others", -5)
        .doc("8.0.0", "O(N), N Sentinels", "Change settings of a group on the other Sentinels")
        .arguments(&[text("master-name"), block("option_value", &[text("option"), text("value")]).multiple()])
        .help(&[
            "SET-OTHERS <master-name> <option> <value> [<option> <value> ...]",
            "    Send SET to the other Sentinels, for quorum, down-after-milliseconds,",
            "    failover-timeout and parallel-syncs. The reply lists those that have",
            "    not confirmed it.",
        ])
        .listed_by(Listing::Own, "sentinel|set"),
    sentinel("sentinel|simulate-failure", -3)
        .doc("3.2.0", "", "Crash at a selected step of the next failover")
        .arguments(&[one_of(
            "mode",
            &[
                word("crash-after-election", "CRASH-AFTER-ELECTION"),
                word("crash-after-promotion", "CRASH-AFTER-PROMOTION"),
                word("help", "HELP"),
            ],
        )
        .optional()
        .multiple()])
        .help(&[
            "SIMULATE-FAILURE [CRASH-AFTER-ELECTION] [CRASH-AFTER-PROMOTION] [HELP]",
            "    Crash at this point of the next failover, to test the other Sentinels.",
        ]),
    sentinel("sentinel|slaves", 3)
        .doc("2.8.0", "O(N), N replicas", "Show the state of a group's replicas")
        .replaced("5.0.0", "`SENTINEL REPLICAS`")
        .arguments(&[text("master-name")]),
    sentinel("sentinel|strict", -3)
        .doc("8.0.0", "O(N), N data nodes", "Exchange the record of a strict group with another Sentinel")
        .arguments(&[text("master-name"), text("request").optional()])
        .help(&[
            "STRICT <master-name> [<request>]",
            "    Show this Sentinel's share of the record of strict mode. Other Sentinels",
            "    add the request of a claim.",
        ])
        .listed_by(Listing::Own, "sentinel|is-master-down-by-addr"),
];
