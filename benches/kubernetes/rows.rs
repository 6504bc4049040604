//! The rows of the table, and the functions that measure them.

use crate::common::{Chapter, Figure, Limit, Measure, Row};
use crate::{create, faults, scale, update};

/// A row that only vedette has.
const fn own(id: &'static str, title: &'static str, unit: &'static str, figure: Figure, limit: f64) -> Row {
    Row { id, title, unit, digits: 0, figure, limit: Limit::Fixed(limit), comparable: false }
}

/// A row that is measured for both vedette and redis-sentinel.
const fn both(id: &'static str, title: &'static str, unit: &'static str, figure: Figure, limit: f64) -> Row {
    Row { comparable: true, ..own(id, title, unit, figure, limit) }
}

const fn rest(id: &'static str, title: &'static str) -> Row {
    Row { digits: 2, ..own(id, title, "/s", Figure::Worst, 1.5) }
}

/// The chapters in the order of the table.
pub(crate) const CHAPTERS: &[Chapter] = &[
    Chapter {
        id: "kill",
        rows: &[
            own(
                "kill-service",
                "container killed, fast-down-after 100: first write through the Service",
                "ms",
                Figure::Median,
                300.0,
            ),
            both("kill-sentinel", "the same: first write of a Sentinel client", "ms", Figure::Median, 200.0),
        ],
        measure: Measure::Rounds(faults::kill),
    },
    Chapter {
        id: "silence",
        rows: &[
            both(
                "sdown-sentinel",
                "SIGSTOP, down-after 1000: from the first +sdown to the first write of a Sentinel client",
                "ms",
                Figure::Median,
                150.0,
            ),
            own(
                "sdown-service",
                "the same: to the first write through the Service",
                "ms",
                Figure::Median,
                150.0,
            ),
        ],
        measure: Measure::Rounds(faults::silence),
    },
    // Measured during the failovers above.
    Chapter {
        id: "writes",
        rows: &[
            own(
                "writes",
                "writes to the API in each of these failovers until the Service leads to the new primary",
                "",
                Figure::Worst,
                4.0,
            ),
            own("opinions", "reports that the primary is down, by each member", "", Figure::Worst, 1.0),
        ],
        measure: Measure::Rounds(|_, _, _| {}),
    },
    Chapter {
        id: "polite",
        rows: &[
            both("polite-lost", "Pod deleted: acknowledged writes lost", "", Figure::Always(0), 0.0),
            both(
                "polite-sentinel",
                "the same: pause of writes of a Sentinel client",
                "ms",
                Figure::Median,
                50.0,
            ),
            own(
                "polite-service",
                "the same: pause of writes through the Service",
                "ms",
                Figure::Median,
                50.0,
            ),
        ],
        measure: Measure::Rounds(faults::delete_pod),
    },
    Chapter {
        id: "create",
        rows: &[
            Row {
                digits: 1,
                ..own(
                    "create-write",
                    "RedisGroup applied: first write through the Service",
                    "s",
                    Figure::Median,
                    10.0,
                )
            },
            own("create-pods", "Pods for ten RedisGroups of three", "", Figure::Worst, 33.0),
        ],
        measure: Measure::Rounds(create::create),
    },
    Chapter {
        id: "update",
        rows: &[
            own(
                "update-lost",
                "update by the operator: acknowledged writes lost",
                "",
                Figure::Always(0),
                0.0,
            ),
            own("update-switches", "update by the operator: switchovers", "", Figure::Always(1), 1.0),
            own(
                "update-pause",
                "update by the operator: longest pause of a Sentinel client",
                "ms",
                Figure::Median,
                50.0,
            ),
        ],
        measure: Measure::Rounds(update::update),
    },
    Chapter {
        id: "rest",
        rows: &[
            rest("rest-1", "writes to the API at rest, 3 members and 1 group"),
            rest("rest-100", "the same: 100 groups"),
            rest("rest-1000", "the same: 1,000 groups"),
            own(
                "memory",
                "memory of a member with 1,000 groups, one replica each",
                "MiB",
                Figure::Worst,
                100.0,
            ),
        ],
        measure: Measure::Rounds(scale::rest),
    },
    Chapter {
        id: "mass",
        rows: &[Row {
            digits: 1,
            ..both(
                "mass",
                "100 of 100 primaries lost at once: until all are replaced",
                "s",
                Figure::Median,
                5.0,
            )
        }],
        measure: Measure::Rounds(scale::mass),
    },
];
