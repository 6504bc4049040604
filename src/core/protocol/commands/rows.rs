//! The table of all commands. The container commands have a file each.

use super::acl::ACL;
use super::argument::{block, integer, one_of, pattern, text, word};
use super::category::{Categories, Category};
use super::client::CLIENT;
use super::command::COMMAND;
use super::flags::Flags;
use super::sentinel::SENTINEL;
use super::spec::{Channels, CommandSpec, Listing, numbered, row};

const UNAUTHENTICATED: Flags = Flags::UNSCRIPTED.and(Flags::FAST).and(Flags::NO_AUTH).and(Flags::ALLOW_BUSY);
const FAST_CONNECTION: Categories = Categories::of(&[Category::FAST, Category::CONNECTION]);

const fn subscription(full_name: &'static str, arity: i8) -> CommandSpec {
    let categories = Categories::of(&[Category::PUBSUB, Category::SLOW]);
    row("pubsub", full_name, arity, Flags::PUBSUB.and(Flags::UNSCRIPTED), categories)
}

pub(super) static TOP: [CommandSpec; 16] = numbered(0, ROWS);

const ROWS: [CommandSpec; 16] = [
    ACL,
    row("connection", "auth", -2, UNAUTHENTICATED, FAST_CONNECTION)
        .doc("1.0.0", "O(N), N passwords of the user", "Log in")
        .history(&[("6.0.0", "Also accepts a user name.")])
        .arguments(&[text("username").since("6.0.0").optional(), text("password")]),
    CLIENT,
    COMMAND,
    row("connection", "hello", -1, UNAUTHENTICATED, FAST_CONNECTION)
        .doc("6.0.0", "O(1)", "Select the protocol version; optionally log in and set the connection's name")
        .history(&[("6.2.0", "The version is optional.")])
        .arguments(&[block(
            "arguments",
            &[
                integer("protover"),
                block("username_password", &[text("username"), text("password")]).token("AUTH").optional(),
                text("clientname").token("SETNAME").optional(),
            ],
        )
        .optional()]),
    row("server", "info", -1, Flags::READY, Categories::of(&[Category::SLOW, Category::DANGEROUS]))
        .tips(&["nondeterministic_output", "request_policy:all_shards", "response_policy:special"])
        .doc("1.0.0", "O(1)", "Show the state and counters of the daemon")
        .history(&[("7.0.0", "Accepts several sections.")])
        .arguments(&[text("section").optional().multiple()]),
    row("connection", "ping", -1, Flags::FAST, FAST_CONNECTION)
        .tips(&["request_policy:all_shards", "response_policy:all_succeeded"])
        .doc("1.0.0", "O(1)", "Check that the connection works")
        .arguments(&[text("message").optional()]),
    subscription("psubscribe", -2)
        .channels(Channels::Patterns)
        .doc("2.0.0", "O(N), N patterns given", "Receive the messages of all channels that match patterns")
        .arguments(&[block("pattern", &[pattern("pattern")]).multiple()]),
    row(
        "pubsub",
        "publish",
        3,
        Flags::PUBSUB.and(Flags::READY).and(Flags::FAST),
        Categories::of(&[Category::PUBSUB, Category::FAST]),
    )
    .channels(Channels::First)
    .doc("2.0.0", "O(1)", "Pass a hello message of another Sentinel to this one")
    .arguments(&[text("channel"), text("message")]),
    subscription("punsubscribe", -1)
        .doc("2.0.0", "O(N), N patterns given", "End subscriptions to some or all patterns")
        .arguments(&[pattern("pattern").optional().multiple()]),
    row(
        "server",
        "role",
        1,
        Flags::UNSCRIPTED.and(Flags::FAST),
        Categories::of(&[Category::ADMIN, Category::FAST, Category::DANGEROUS]),
    )
    .doc("2.8.12", "O(1)", "Return the role 'sentinel' and the names of the monitored groups"),
    SENTINEL,
    row(
        "server",
        "shutdown",
        -1,
        Flags::ADMIN.and(Flags::UNSCRIPTED).and(Flags::NO_MULTI).and(Flags::ALLOW_BUSY),
        Categories::SLOW_ADMIN,
    )
    .doc("1.0.0", "O(1)", "Stop the daemon")
    .history(&[("7.0.0", "Supports `NOW`, `FORCE` and `ABORT`.")])
    .arguments(&[
        one_of("nosave_save", &[word("nosave", "NOSAVE"), word("save", "SAVE")]).optional(),
        word("now", "NOW").since("7.0.0").optional(),
        word("force", "FORCE").since("7.0.0").optional(),
        word("abort", "ABORT").since("7.0.0").optional(),
    ]),
    subscription("subscribe", -2)
        .channels(Channels::All)
        .doc("2.0.0", "O(N), N channels given", "Receive the messages of channels")
        .arguments(&[text("channel").multiple()]),
    subscription("unsubscribe", -1)
        .doc("2.0.0", "O(N), N channels given", "End subscriptions to some or all channels")
        .arguments(&[text("channel").optional().multiple()]),
    // Redis 6 has QUIT and later versions don't list it. Clients still send it; it needs no permission.
    row("connection", "quit", -1, UNAUTHENTICATED, FAST_CONNECTION).listed_by(Listing::Unlisted, ""),
];
