//! The rows of the table, and the functions that measure them.

use super::{cuts, faults, groups, load, moves, short};
use crate::common::{Chapter, Figure, Limit, Measure, Row};

const fn row(id: &'static str, title: &'static str, unit: &'static str, figure: Figure, limit: f64) -> Row {
    Row { id, title, unit, digits: 0, figure, limit: Limit::Fixed(limit), comparable: true }
}

/// A row whose limit is redis-sentinel's median multiplied by `share`.
const fn share(id: &'static str, title: &'static str, unit: &'static str, digits: usize, share: f64) -> Row {
    let limit = Limit::OfRedis(share);
    Row { id, title, unit, digits, figure: Figure::Median, limit, comparable: true }
}

/// The chapters in the order of the table.
pub(crate) const CHAPTERS: &[Chapter] = &[
    Chapter {
        id: "kill",
        rows: &[
            row(
                "kill-write",
                "kill -9: time until the first write on the new primary",
                "ms",
                Figure::Median,
                1080.0,
            ),
            row(
                "sdown-write",
                "kill -9: from the first +sdown to the first write",
                "ms",
                Figure::Median,
                60.0,
            ),
            row(
                "answers",
                "kill -9: from the promotion until every daemon reports the new primary",
                "ms",
                Figure::Median,
                30.0,
            ),
            row("switches", "kill -9: from the first +switch-master to the last", "ms", Figure::Median, 30.0),
            row(
                "linked",
                "kill -9: from the promotion until the other replicas are connected to the new primary",
                "ms",
                Figure::Median,
                50.0,
            ),
        ],
        measure: Measure::Rounds(faults::kill),
    },
    Chapter {
        id: "stop",
        rows: &[
            row(
                "stop-first",
                "SIGSTOP: from the end of down-after to the first +sdown",
                "ms",
                Figure::Median,
                110.0,
            ),
            row(
                "stop-worst",
                "SIGSTOP: from the end of down-after to each daemon's +sdown",
                "ms",
                Figure::Worst,
                200.0,
            ),
            row(
                "cont-writes",
                "SIGSTOP: how long the old primary accepts writes after SIGCONT",
                "ms",
                Figure::Median,
                150.0,
            ),
        ],
        measure: Measure::Rounds(faults::stop),
    },
    Chapter {
        id: "cut",
        rows: &[row(
            "cut-write",
            "busy machine, the primary's host with its daemon cut off: time until the first write",
            "ms",
            Figure::Worst,
            3000.0,
        )],
        measure: Measure::Rounds(cuts::cut),
    },
    Chapter {
        id: "second-cut",
        rows: &[row(
            "second-cut",
            "busy machine, the new primary's host cut off 1 s after the promotion: time until the first write",
            "ms",
            Figure::Worst,
            3000.0,
        )],
        measure: Measure::Rounds(cuts::second_cut),
    },
    Chapter {
        id: "second-kill",
        rows: &[row(
            "second-kill",
            "busy machine, the new primary killed 0.3 s after the promotion: time until the first write",
            "ms",
            Figure::Worst,
            3000.0,
        )],
        measure: Measure::Rounds(cuts::second_kill),
    },
    Chapter {
        id: "move",
        rows: &[
            row(
                "lost-follower",
                "SENTINEL FAILOVER: acknowledged writes lost by a client that follows the events",
                "",
                Figure::Always(0),
                0.0,
            ),
            row(
                "lost-stubborn",
                "SENTINEL FAILOVER: acknowledged writes lost by a client that ignores the events",
                "",
                Figure::Always(0),
                0.0,
            ),
            row("pause", "SENTINEL FAILOVER: longest pause between two writes", "ms", Figure::Median, 25.0),
        ],
        measure: Measure::Rounds(moves::planned),
    },
    Chapter {
        id: "short",
        rows: &[row(
            "switches-300",
            "kill -9, down-after 300: +switch-master events per daemon for one kill",
            "",
            Figure::Always(1),
            1.0,
        )],
        measure: Measure::Rounds(short::switches),
    },
    Chapter {
        id: "reboot",
        rows: &[row(
            "reboot",
            "primary restarts empty after 0.3 s, master-reboot-down-after-period 200: keys lost out of 1000",
            "",
            Figure::ZerosOutOfTen(9),
            0.0,
        )],
        measure: Measure::Rounds(short::reboot),
    },
    Chapter {
        id: "fast",
        rows: &[Row {
            comparable: false,
            ..row(
                "fast",
                "kill -9 with fast-down-after-milliseconds 100: time until the first write",
                "ms",
                Figure::Median,
                250.0,
            )
        }],
        measure: Measure::Rounds(short::fast),
    },
    Chapter {
        id: "peers",
        rows: &[Row {
            digits: 2,
            ..row("peers", "time from the start until all daemons know each other", "s", Figure::Median, 0.3)
        }],
        measure: Measure::Rounds(short::peers),
    },
    Chapter {
        id: "query",
        rows: &[
            share("query-1", "CPU time per GET-MASTER-ADDR-BY-NAME: 1 connection", "us", 2, 1.0),
            share("query-50", "CPU time per GET-MASTER-ADDR-BY-NAME: 50 connections", "us", 2, 1.0),
            share(
                "query-16",
                "CPU time per GET-MASTER-ADDR-BY-NAME: 50 connections, pipelines of 16",
                "us",
                2,
                1.0,
            ),
        ],
        measure: Measure::Turns(1, load::queries),
    },
    Chapter {
        id: "idle",
        rows: &[
            share(
                "memory-100",
                "idle with 100 groups (down-after 30000), one replica each: memory",
                "MiB",
                1,
                1.0,
            ),
            share("memory-500", "idle with 500 groups: memory", "MiB", 1, 1.0),
            share("cpu-100", "idle with 100 groups: CPU time", "ms/s", 1, 1.0),
            share("cpu-500", "idle with 500 groups: CPU time", "ms/s", 1, 1.0),
            share("descriptors", "idle: file descriptors per group", "", 2, 1.0),
            share("packets", "idle: packets per second for each group", "", 1, 1.0),
            row(
                "start-500",
                "start with 500 groups: longest time without an answer to PING",
                "ms",
                Figure::Worst,
                100.0,
            ),
        ],
        measure: Measure::Turns(groups::DAEMONS, groups::idle),
    },
    Chapter {
        id: "clients",
        rows: &[Row {
            digits: 1,
            ..row(
                "clients",
                "10,000 idle client connections: memory per connection",
                "KiB",
                Figure::Median,
                5.3,
            )
        }],
        measure: Measure::Rounds(load::clients),
    },
    Chapter {
        id: "mass",
        rows: &[Row {
            digits: 1,
            ..row(
                "mass",
                "100 of 100 primaries lost at once: time until every daemon has switched all groups",
                "s",
                Figure::Median,
                1.5,
            )
        }],
        measure: Measure::Rounds(groups::mass),
    },
    Chapter {
        id: "subs",
        rows: &[Row {
            digits: 1,
            ..row(
                "subscribers",
                "+switch-master to 1,000 subscribers: from the first delivery to the last",
                "ms",
                Figure::Median,
                22.0,
            )
        }],
        measure: Measure::Rounds(load::subscribers),
    },
];
