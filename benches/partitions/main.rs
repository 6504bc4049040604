//! Cuts, kills and freezes real servers while clients write, and counts the lost writes with redis-sentinel, vedette and
//! strict vedette. docs/internals/benchmarks.md describes the method.
//!
//! Run it with `make bench-partitions OPTIONS=--help`. `VEDETTE_BENCH_PROGRAM` names a program that is built already.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, clippy::print_stderr)]
#![allow(clippy::disallowed_methods, clippy::wildcard_enum_match_arm)]

mod clients;
#[path = "../common/mod.rs"]
mod common;
mod jobs;
mod lab;
mod matrix;
mod run;
mod scenarios;
mod sequences;
mod servers;

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Mutex;
use std::{env, fs, thread};

use vedette_test_support as support;

use clap::builder::PossibleValuesParser;
use clap::{Parser, ValueEnum as _};
use common::cleanup::Guard;
use lab::Subject;
use run::Counts;
use scenarios::{SCENARIOS, Scenario};

/// Counts the writes that partitions lose. Exits with 1 if strict vedette loses a confirmed write or doesn't settle, or if a
/// run can't be completed.
#[derive(Parser)]
#[allow(clippy::struct_excessive_bools)] // flags
struct Options {
    /// Only these scenarios, separated by commas
    #[arg(long, value_delimiter = ',', value_parser = PossibleValuesParser::new(SCENARIOS.iter().map(|one| one.name)))]
    scenarios: Vec<String>,
    /// Instead of the scenarios, play this many seeded sequences, and exit with 1 if one ends worse than with redis-sentinel
    #[arg(long, conflicts_with = "scenarios", value_parser = clap::value_parser!(u64).range(1..))]
    sequences: Option<u64>,
    #[command(flatten)]
    matrix: matrix::Options,
    /// Only these daemons, separated by commas
    #[arg(long, value_delimiter = ',')]
    subjects: Vec<Subject>,
    /// Only strict vedette, with clients that use neither Sentinel nor WAIT: they write through `vedette forward --confirm`
    #[arg(long, conflicts_with_all = ["sequences", "subjects"])]
    forward: bool,
    /// In the scenarios, strict vedette has `vedette strict-wait NAME no`, and only a confirmed write ends an outage
    #[arg(long, conflicts_with = "sequences")]
    no_strict_wait: bool,
    /// In the scenarios, vedette's default mode has marks
    #[arg(long, conflicts_with = "sequences")]
    marks: bool,
    /// Chooses the faults of the mix, and the moment of each scenario's first fault. The seed of the first sequence, or of the matrix
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Runs at the same time [default: 3], sequences [default: 11], or plans of the matrix [default: 5]
    #[arg(long)]
    jobs: Option<NonZeroUsize>,
    /// The planned length of the mix
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    mix_seconds: u64,
    /// Keep the logs, the configuration files and the list of faults of each run in this folder
    #[arg(long)]
    logs: Option<PathBuf>,
    /// Cargo passes this.
    #[arg(long = "bench", hide = true)]
    _bench: bool,
}

/// One scenario with one subject.
struct Job {
    scenario: &'static Scenario,
    subject: Subject,
    /// Empty if the run has failed.
    counts: Mutex<Option<Counts>>,
}

fn main() -> ExitCode {
    let mut options = Options::parse();
    if options.forward {
        options.subjects = vec![Subject::Strict];
    }
    let program =
        env::var("VEDETTE_BENCH_PROGRAM").unwrap_or_else(|_| env!("CARGO_BIN_EXE_vedette").to_owned());
    let program =
        fs::canonicalize(&program).unwrap_or_else(|error| panic!("failed to find '{program}': {error}"));
    let is_wanted = |one: &&Scenario| {
        options.scenarios.is_empty() || options.scenarios.iter().any(|name| name == one.name)
    };
    let subjects = Subject::value_variants().iter().copied();
    let subjects: Vec<Subject> =
        subjects.filter(|one| options.subjects.is_empty() || options.subjects.contains(one)).collect();
    let guard = Guard::new(&env::temp_dir());
    if options.matrix.is_wanted() {
        return matrix::compare(&program, &options);
    }
    if let Some(count) = options.sequences {
        return sequences::compare(count, &subjects, &program, &options);
    }
    let at_once = options.jobs.map_or(3, NonZeroUsize::get);
    let jobs_of =
        |scenario| subjects.iter().map(move |&subject| Job { scenario, subject, counts: Mutex::new(None) });
    let jobs: Vec<Job> = SCENARIOS.iter().filter(is_wanted).flat_map(jobs_of).collect();

    let machine = common::document::machine();
    let queue = Mutex::new(jobs.iter());
    let next = || queue.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..at_once.min(jobs.len()) {
            scope.spawn(|| {
                while let Some(job) = next() {
                    // A panic ends only this run.
                    let run = || run::run(job.scenario, job.subject, &program, &options);
                    *job.counts.lock().unwrap() = thread::scope(|scope| scope.spawn(run).join().ok());
                    eprintln!("{}", job.row());
                }
            });
        }
    });
    drop(guard);

    println!(
        "\n| scenario (sites) | daemon | acknowledged | lost | late | confirmed | confirmed lost | outage, ms | settled, s |"
    );
    println!("| --- | --- |{}", " ---: |".repeat(7));
    jobs.iter().for_each(|job| println!("{}", job.row()));
    println!();
    jobs.chunks(subjects.len()).filter_map(comparison).for_each(|line| println!("{line}"));
    println!("Seed {}, {at_once} runs at a time; {machine}.", options.seed);
    let failures: Vec<String> = jobs.iter().filter_map(Job::failure).collect();
    failures.iter().for_each(|failure| eprintln!("FAILED: {failure}"));
    if failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

impl Job {
    fn counts(&self) -> Option<Counts> {
        *self.counts.lock().unwrap()
    }

    fn row(&self) -> String {
        let cells = self.counts().map_or_else(
            || format!("not completed{}", " |".repeat(6)),
            |Counts { acknowledged, lost, late, confirmed, confirmed_lost, outage_ms, settled }| {
                let settled = settled.map_or_else(|| "never".to_owned(), |time| format!("{:.1}", time.as_secs_f64()));
                let late = late.map_or_else(|| "unknown".to_owned(), |count| count.to_string());
                format!("{acknowledged} | {lost} | {late} | {confirmed} | {confirmed_lost} | {outage_ms:.0} | {settled}")
            },
        );
        format!("| {} ({}) | {} | {cells} |", self.scenario.name, self.scenario.sites, self.subject.name())
    }

    fn failure(&self) -> Option<String> {
        let what = match self.counts() {
            None => "the run was not completed".to_owned(),
            Some(_) if self.subject != Subject::Strict => return None,
            Some(Counts { confirmed_lost: lost @ 1.., .. }) => format!("{lost} confirmed writes are lost"),
            Some(Counts { settled: None, .. }) => "the group did not settle".to_owned(),
            Some(_) => return None,
        };
        Some(format!("{} with {}: {what}", self.scenario.name, self.subject.name()))
    }
}

/// What strict mode adds to the outage, for a scenario with rounds.
fn comparison(jobs: &[Job]) -> Option<String> {
    let outage = |subject| Some(jobs.iter().find(|job| job.subject == subject)?.counts()?.outage_ms);
    let scenario = Some(jobs.first()?.scenario).filter(|scenario| scenario.rounds > 1)?;
    let (strict, default) = (outage(Subject::Strict)?, outage(Subject::Vedette)?);
    Some(format!(
        "{}: {strict:.0} ms with strict mode, {default:.0} ms without ({:+.0} ms); medians of {} rounds.",
        scenario.name,
        strict - default,
        scenario.rounds
    ))
}
