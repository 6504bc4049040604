//! The samples, the limits, and the table of both.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::Kind;

/// The figure that is compared with the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Figure {
    /// The median; the table also shows the worst sample.
    Median,
    /// The worst sample; the table also shows the median.
    Worst,
    /// Each sample must have exactly this value.
    Always(u32),
    /// At least this many of ten samples must be zero.
    ZerosOutOfTen(u32),
}

/// The highest value that vedette's figure may have.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Limit {
    /// An absolute value.
    Fixed(f64),
    /// redis-sentinel's figure in the same run, multiplied by this factor.
    OfRedis(f64),
}

/// A row of the table.
#[derive(Debug)]
pub(crate) struct Row {
    /// The name that selects it in `--rows`.
    pub(crate) id: &'static str,
    /// The text of its first column.
    pub(crate) title: &'static str,
    /// Unit of the samples; empty for counts.
    pub(crate) unit: &'static str,
    /// Digits after the decimal point.
    pub(crate) digits: usize,
    /// The figure that is compared with the limit.
    pub(crate) figure: Figure,
    /// The limit of vedette's figure.
    pub(crate) limit: Limit,
    /// Whether the other daemons have this feature.
    pub(crate) comparable: bool,
}

#[derive(Debug)]
pub(crate) struct Sheet {
    kinds: Vec<Kind>,
    samples: BTreeMap<(&'static str, Kind), Vec<f64>>,
    broken: BTreeSet<(&'static str, Kind)>,
}

/// Whether vedette meets a row's limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Holds,
    Missed,
    /// redis-sentinel was not measured in this run, so there is no limit.
    Open,
}

impl Sheet {
    /// An empty table with these columns.
    pub(crate) const fn new(kinds: Vec<Kind>) -> Self {
        Self { kinds, samples: BTreeMap::new(), broken: BTreeSet::new() }
    }

    /// Adds a sample, in the row's unit.
    pub(crate) fn add(&mut self, row: &'static str, kind: Kind, value: f64) {
        self.samples.entry((row, kind)).or_default().push(value);
    }

    /// Records that the measurement of this daemon failed. The table then omits vedette's samples, but still
    /// shows the samples of any other daemon.
    pub(crate) fn mark_failed(&mut self, row: &'static str, kind: Kind) {
        self.broken.insert((row, kind));
    }

    /// The samples of a row in ascending order.
    fn sorted(&self, row: &Row, kind: Kind) -> Vec<f64> {
        if kind == Kind::Vedette && self.broken.contains(&(row.id, kind)) {
            return Vec::new();
        }
        let mut samples = self.samples.get(&(row.id, kind)).cloned().unwrap_or_default();
        samples.sort_by(f64::total_cmp);
        samples
    }

    /// The figure that is compared: the median, the worst, or the number of zeros in ten samples.
    fn figure(&self, row: &Row, kind: Kind) -> Option<f64> {
        let samples = self.sorted(row, kind);
        let worst = *samples.last()?;
        Some(match row.figure {
            Figure::Median => median(&samples),
            Figure::Worst | Figure::Always(_) => worst,
            Figure::ZerosOutOfTen(_) => 10.0 * nothing(&samples) as f64 / samples.len() as f64,
        })
    }

    /// Whether vedette meets the limit.
    pub(crate) fn verdict(&self, row: &Row) -> Verdict {
        let samples = self.sorted(row, Kind::Vedette);
        let Some(figure) = self.figure(row, Kind::Vedette) else { return Verdict::Missed };
        let allowed = match row.limit {
            Limit::Fixed(limit) => limit,
            Limit::OfRedis(share) => match self.figure(row, Kind::Redis) {
                Some(redis) => redis * share,
                None => return Verdict::Open,
            },
        };
        let holds = match row.figure {
            Figure::Median | Figure::Worst => figure <= allowed,
            Figure::Always(value) => samples.iter().all(|sample| *sample == f64::from(value)),
            Figure::ZerosOutOfTen(count) => figure >= f64::from(count),
        };
        if holds { Verdict::Holds } else { Verdict::Missed }
    }

    /// The text of a cell.
    fn cell(&self, row: &Row, kind: Kind) -> String {
        let samples = self.sorted(row, kind);
        let broken = self.broken.contains(&(row.id, kind));
        let Some(worst) = samples.last() else {
            if !row.comparable && !matches!(kind, Kind::Before | Kind::Vedette) {
                return "not available".to_owned();
            }
            return if broken { "a round did not finish" } else { "-" }.to_owned();
        };
        let show = |value: f64| format!("{value:.*}", row.digits);
        let unit = if row.unit.is_empty() { String::new() } else { format!(" {}", row.unit) };
        let middle = show(median(&samples));
        let cell = match row.figure {
            Figure::ZerosOutOfTen(_) => {
                format!("none in {} of {} (median {middle})", nothing(&samples), samples.len())
            }
            _ if samples.len() == 1 => format!("{middle}{unit}"),
            Figure::Median => format!("{middle}{unit} (worst {})", show(*worst)),
            Figure::Worst => format!("{}{unit} (median {middle})", show(*worst)),
            Figure::Always(_) => format!("{} to {} (median {middle})", show(samples[0]), show(*worst)),
        };
        if broken { format!("{cell}; a round did not finish") } else { cell }
    }

    fn limit(row: &Row) -> String {
        let unit = if row.unit.is_empty() { String::new() } else { format!(" {}", row.unit) };
        match (row.figure, row.limit) {
            (Figure::Always(value), _) => format!("always {value}"),
            (Figure::ZerosOutOfTen(count), _) => format!("none in {count} of 10"),
            (Figure::Worst, Limit::Fixed(limit)) => format!("never over {limit}{unit}"),
            (_, Limit::Fixed(limit)) => format!("at most {limit}{unit}"),
            (_, Limit::OfRedis(share)) => format!("at most {share:.1} times redis-sentinel"),
        }
    }

    /// vedette's figure divided by redis-sentinel's.
    fn ratio(&self, row: &Row) -> String {
        let figures = (self.figure(row, Kind::Vedette), self.figure(row, Kind::Redis));
        match (row.figure, figures) {
            (Figure::ZerosOutOfTen(_), _) => "-".to_owned(),
            (_, (Some(vedette), Some(redis))) if redis > 0.0 => format!("{:.2}", vedette / redis),
            _ => "-".to_owned(),
        }
    }

    /// The number of samples of each daemon, such as `10, 3, 10`; one number if all are equal.
    fn counts(&self, row: &Row) -> String {
        let mut counts: Vec<String> =
            self.kinds.iter().map(|kind| self.sorted(row, *kind).len().to_string()).collect();
        if counts.windows(2).all(|pair| pair[0] == pair[1]) {
            counts.truncate(1);
        }
        counts.join(", ")
    }

    /// The table as Markdown. The limits are for the person who runs the bench, and not for the manual.
    pub(crate) fn table(&self, rows: &[&Row], has_limits: bool) -> String {
        let columns = |show: &dyn Fn(Kind) -> String| {
            self.kinds.iter().map(|kind| format!(" {} |", show(*kind))).collect::<String>()
        };
        let limits = |cells: &str| if has_limits { cells.to_owned() } else { String::new() };
        let mut text = format!(
            "| figure |{} of redis |{} samples |\n| --- |{} ---: |{} --- |\n",
            columns(&|kind| kind.title()),
            limits(" limit | limit met |"),
            columns(&|_| "---".to_owned()),
            limits(" --- | --- |"),
        );
        for row in rows {
            let holds = match self.verdict(row) {
                Verdict::Holds => "yes",
                Verdict::Missed => "**NO**",
                Verdict::Open => "not compared",
            };
            let _ = writeln!(
                text,
                "| {} |{} {} |{} {} |",
                row.title,
                columns(&|kind| self.cell(row, kind)),
                self.ratio(row),
                limits(&format!(" {} | {holds} |", Self::limit(row))),
                self.counts(row)
            );
        }
        text
    }
}

pub(crate) fn median(samples: &[f64]) -> f64 {
    let mut sorted = samples.to_vec();
    sorted.sort_by(f64::total_cmp);
    let half = sorted.len() / 2;
    if sorted.len() % 2 == 1 { sorted[half] } else { f64::midpoint(sorted[half - 1], sorted[half]) }
}

fn nothing(samples: &[f64]) -> usize {
    samples.iter().filter(|sample| **sample == 0.0).count()
}
