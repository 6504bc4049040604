//! Runs a bench that produces a table.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

use super::cleanup::Guard;
use super::document;
use super::sheet::Verdict;
use super::{Chapter, Kind, Measure, Plan, Row, Sheet};

pub(crate) struct Bench {
    /// The chapters in the order of the table.
    pub(crate) chapters: &'static [Chapter],
    /// The daemons in the order of the columns.
    pub(crate) kinds: &'static [Kind],
    /// The line before its table in docs/internals/benchmarks.md, which `--docs` replaces.
    pub(crate) mark: &'static str,
    /// Text below the table.
    pub(crate) remark: &'static str,
}

/// Measures the rows that the command line selects, for each daemon. Temporary files are created in `folder`.
/// Returns status 1 if vedette exceeds a limit.
pub(crate) fn run(bench: &Bench, folder: &Path) -> ExitCode {
    let arguments: Vec<String> = std::env::args().collect();
    let value = |name: &str| {
        let at = arguments.iter().position(|argument| argument == name)?;
        arguments.get(at + 1)
    };
    let wanted: Option<Vec<&str>> = value("--rows").map(|names| names.split(',').collect());
    let is_wanted = |chapter: &Chapter, row: &Row| {
        wanted.as_ref().is_none_or(|names| names.contains(&chapter.id) || names.contains(&row.id))
    };
    let only = value("--only").map(String::as_str);
    let number = |name: &str, default: usize| {
        let parse =
            |text: &String| text.parse().unwrap_or_else(|_| panic!("{name}: '{text}' is not a number"));
        value(name).map_or(default, parse)
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let plan = Plan {
        rounds: number("--rounds", 10),
        cuts: number("--cuts", 50),
        busy_threads: number("--busy", cores),
    };
    if arguments.iter().any(|argument| argument == "--list") {
        for chapter in bench.chapters {
            chapter.rows.iter().for_each(|row| println!("{:<8} {:<16} {}", chapter.id, row.id, row.title));
        }
        return ExitCode::SUCCESS;
    }
    let columns: Vec<Kind> = bench.kinds.iter().copied().filter(|kind| kind.takes_part()).collect();
    let kinds: Vec<Kind> =
        columns.iter().copied().filter(|kind| only.is_none_or(|only| only == kind.name())).collect();
    let machine = document::machine();
    let guard = Guard::new(folder);
    let (mut sheet, begin) = (Sheet::new(columns), Instant::now());
    let rows: Vec<&Row> = bench
        .chapters
        .iter()
        .flat_map(|chapter| chapter.rows.iter().filter(|row| is_wanted(chapter, row)))
        .collect();
    let chapters =
        bench.chapters.iter().filter(|chapter| chapter.rows.iter().any(|row| is_wanted(chapter, row)));
    for chapter in chapters {
        let comparable = chapter.rows.iter().any(|row| row.comparable);
        let kinds = kinds.iter().filter(|kind| comparable || matches!(kind, Kind::Before | Kind::Vedette));
        let turns = match &chapter.measure {
            Measure::Rounds(_) => 1,
            Measure::Turns(samples, _) => plan.rounds.div_ceil(*samples),
        };
        for kind in (0..turns).flat_map(|_| kinds.clone()) {
            let start = Instant::now();
            // If one daemon fails, the others are still measured.
            let outcome = catch_unwind(AssertUnwindSafe(|| match &chapter.measure {
                Measure::Rounds(measure) => measure(*kind, &plan, &mut sheet),
                Measure::Turns(_, measure) => measure(*kind, &mut sheet),
            }));
            let end = if outcome.is_ok() { "done" } else { "FAILED" };
            if outcome.is_err() {
                chapter.rows.iter().for_each(|row| sheet.mark_failed(row.id, *kind));
            }
            eprintln!(
                "{:<8} {:<16} {end} after {:.0} s",
                chapter.id,
                kind.name(),
                start.elapsed().as_secs_f64()
            );
        }
        eprintln!("{}", sheet.table(&chapter.rows.iter().collect::<Vec<_>>(), true));
    }
    drop(guard);
    let minutes = begin.elapsed().as_secs_f64() / 60.0;
    let footer = format!("\n{machine}; {minutes:.0} minutes.{}\n", bench.remark);
    println!("{}{footer}", sheet.table(&rows, true));
    if arguments.iter().any(|argument| argument == "--docs") {
        document::replace_table(bench.mark, &(sheet.table(&rows, false) + &footer));
    }
    let missed: Vec<&&Row> = rows.iter().filter(|row| sheet.verdict(row) == Verdict::Missed).collect();
    if kinds.contains(&Kind::Vedette) && !missed.is_empty() {
        missed.iter().for_each(|row| eprintln!("FAILED: {}", row.title));
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
