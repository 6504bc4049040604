//! Restarts real servers in each pair of ways, while a client writes, and compares the results with redis-sentinel's.

mod accepted;
mod client;
mod contender;
mod disk;
mod kubelet;
mod kubernetes;
mod plan;
mod player;
mod replies;
mod verdict;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::ValueEnum as _;

use crate::common::document::machine;
use crate::common::sheet::median;
use crate::jobs;
use crate::lab::Subject;
use crate::servers::DAEMONS;
use crate::support::k8s::ControlPlane;
use crate::support::node::{REDIS, newest_valkey, redis_8_8};
use accepted::{Case, KINDS, Kind};
use contender::Contender;
use plan::Plan;
use player::Environment;
use verdict::{Outcome, Shortfall};

/// Plans at the same time, unless `--jobs` is given.
const JOBS: usize = 5;
/// Further runs of redis-sentinel, which show whether its better result was chance. vedette gets no second run.
const REPEATS: usize = 3;

#[derive(clap::Args)]
#[group(id = "restarts")]
pub(crate) struct Options {
    /// Instead of the scenarios, play the matrix of restarts, and exit with 1 if redis-sentinel wins a plan for no accepted
    /// reason, if vedette ends without a primary for no such reason, or if strict mode breaks its guarantee
    #[arg(long, conflicts_with_all = ["scenarios", "sequences", "subjects", "forward"])]
    matrix: bool,
    /// Only these contenders of the matrix, separated by commas
    #[arg(long, requires = "matrix", value_delimiter = ',')]
    contenders: Vec<Contender>,
    /// Print the names of the plans instead of playing them
    #[arg(long, requires = "matrix")]
    list_plans: bool,
    /// Only these plans of the matrix, by their names, separated by commas
    #[arg(long, requires = "matrix", value_delimiter = ',', value_parser = Plan::parse)]
    plans: Vec<Plan>,
    /// Only the first plans of the matrix
    #[arg(long, requires = "matrix")]
    sample: Option<usize>,
    /// The data nodes of the matrix
    #[arg(long, default_value = "redis-8.8")]
    server: Server,
    /// Write the nodes' replies in the matrix to this file
    #[arg(long, requires = "matrix")]
    replies: Option<PathBuf>,
}

impl Options {
    pub(crate) const fn is_wanted(&self) -> bool {
        self.matrix
    }
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Server {
    #[value(name = "redis-8.8")]
    Redis8,
    #[value(name = "redis-7.0")]
    Redis7,
    Valkey,
}

/// One plan with one contender.
struct Run {
    plan: Plan,
    contender: Contender,
    /// `None` after a panic.
    outcome: Option<Outcome>,
    defeats: Vec<Defeat>,
    /// redis-sentinel hasn't played this plan, or has ended without a primary.
    lacks_reference: bool,
}

/// A way in which redis-sentinel has won a plan. Without a reference, it can only be an end without a primary.
struct Defeat {
    shortfall: Shortfall,
    /// `None` fails the bench.
    accepted_as: Option<&'static Kind>,
}

pub(crate) fn compare(vedette: &Path, options: &crate::Options) -> ExitCode {
    let (machine, start, own) = (machine(), Instant::now(), &options.matrix);
    let mut plans = if own.plans.is_empty() { plan::all_pairs(options.seed) } else { own.plans.clone() };
    plans.truncate(own.sample.unwrap_or(usize::MAX));
    if own.list_plans {
        plans.iter().for_each(|plan| println!("{}", plan.name()));
        return ExitCode::SUCCESS;
    }
    let mut contenders = Contender::value_variants().to_vec();
    if !own.contenders.is_empty() {
        contenders.retain(|contender| own.contenders.contains(contender));
    }
    plans.retain(|plan| contenders.iter().any(|contender| contender.plays(*plan)));
    let server = match own.server {
        Server::Redis8 => redis_8_8(),
        Server::Redis7 => REDIS,
        Server::Valkey => newest_valkey(),
    };
    let needs_api_server = contenders.iter().any(|contender| contender.uses_leases());
    let plane = needs_api_server.then(|| Arc::new(ControlPlane::start(None)));
    let environment = Environment { server, vedette, plane };
    let named = plans.iter().map(|plan| (*plan, plan.name()));
    let mut all = jobs::for_each_plan(named, (JOBS, Duration::from_secs(5)), options, |plan, folder| {
        let runs = judge(plan, &contenders, &environment, folder);
        eprintln!("{}\n{}", plan.name(), runs.iter().map(Run::summary).collect::<Vec<_>>().join("\n"));
        let has_failed = runs.iter().any(|run| run.failure().is_some());
        (runs, has_failed)
    });
    all.sort_by_key(|run| run.plan.name());
    if let Some(path) = &own.replies {
        fs::write(path, all.iter().filter_map(|run| run.replies(own.server)).collect::<String>()).unwrap();
    }
    print_table(&all);
    print_defeats(&all);
    let uncompared = all.iter().filter(|run| run.lacks_reference).count();
    if uncompared > 0 {
        println!(
            "\nRuns not compared, because redis-sentinel didn't play or ended without a primary: {uncompared}."
        );
    }
    println!(
        "\n{} plans of seed {} in {} s; {machine}.",
        plans.len(),
        options.seed,
        start.elapsed().as_secs()
    );
    let failed: Vec<&Run> = all.iter().filter(|run| run.failure().is_some()).collect();
    for run in &failed {
        eprintln!("FAILED: {}\n{}", run.plan.name(), run.summary());
    }
    if failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn judge(plan: Plan, contenders: &[Contender], environment: &Environment<'_>, logs: &Path) -> Vec<Run> {
    let playing = contenders.iter().copied().filter(|contender| contender.plays(plan));
    let mut runs = Vec::new();
    let mut sentinels = Vec::new();
    let outcomes = jobs::at_once(playing.clone(), |contender| {
        player::play(plan, contender, environment, logs.join(contender.name()))
    });
    for (contender, outcome) in playing.zip(outcomes) {
        if contender == Contender::RedisSentinel {
            sentinels.extend(outcome.clone());
        }
        runs.push(Run { plan, contender, outcome, defeats: Vec::new(), lacks_reference: false });
    }
    runs.iter_mut().for_each(|run| run.compare_with(&sentinels));

    if runs.iter().any(|run| run.is_won_by_sentinel() && run.unaccepted_defeat().is_some()) {
        let repeats = jobs::at_once(1..=REPEATS, |number| {
            let logs = logs.join(format!("redis-sentinel-{number}"));
            player::play(plan, Contender::RedisSentinel, environment, logs)
        });
        sentinels.extend(repeats.into_iter().flatten());
        runs.iter_mut().for_each(|run| run.compare_with(&sentinels));
    }
    runs
}

impl Run {
    /// Strict mode isn't compared, because it gives up availability for its guarantee.
    fn compare_with(&mut self, sentinels: &[Outcome]) {
        if self.contender.subject() != Subject::Vedette {
            return;
        }
        let Some(outcome) = &self.outcome else { return };
        self.lacks_reference = Outcome::reference_outage(sentinels).is_none();
        self.defeats.clear();
        for shortfall in outcome.shortfalls(sentinels) {
            let case = Case {
                plan: self.plan,
                contender: self.contender,
                outcome,
                sentinels,
                shortfall: &shortfall,
            };
            let accepted_as = case.accepted_kind();
            self.defeats.push(Defeat { shortfall, accepted_as });
        }
    }

    const fn is_won_by_sentinel(&self) -> bool {
        !self.lacks_reference && !self.defeats.is_empty()
    }

    fn unaccepted_defeat(&self) -> Option<&Defeat> {
        self.defeats.iter().find(|defeat| defeat.accepted_as.is_none())
    }

    /// Why this run fails the bench.
    fn failure(&self) -> Option<String> {
        let Some(outcome) = &self.outcome else { return Some("has not completed the run".to_owned()) };
        if self.contender == Contender::Strict {
            return outcome.broken_promise(self.plan);
        }
        self.unaccepted_defeat().map(|defeat| defeat.shortfall.to_string())
    }

    fn summary(&self) -> String {
        let result = self.outcome.as_ref().map(|outcome| {
            let outage =
                outcome.outage().map_or_else(|| "has no end".to_owned(), |time| format!("{time:.1?}"));
            let (discarded, reports) =
                (outcome.discarded(self.contender == Contender::Strict).len(), outcome.reports);
            let refused = if outcome.was_refused { ", refused" } else { "" };
            format!(
                "outage {outage}, lost {:?}, {discarded} discarded, {reports} reports{refused}",
                outcome.losses()
            )
        });
        let failure = self.failure().map(|text| format!("; FAILS: it {text}")).unwrap_or_default();
        let remark = if self.lacks_reference { "; not compared with redis-sentinel" } else { "" };
        format!("  {}: {}{remark}{failure}", self.contender.name(), result.unwrap_or_default())
    }

    /// Only runs with marks, and those without append-only files: a reader can ignore the marks.
    fn replies(&self, server: Server) -> Option<String> {
        let wanted = if self.plan.appends() { Contender::Marks } else { Contender::Votes };
        let outcome =
            self.outcome.as_ref().filter(|_| [wanted, Contender::Strict].contains(&self.contender))?;
        let title = format!("{server:?}-{}-{}", self.contender.name(), self.plan.name());
        Some(replies::print(&title, outcome.first_primary, &outcome.samples))
    }
}

fn print_table(all: &[Run]) {
    println!(
        "\n| contender | plans | discard writes | won by redis-sentinel | refused | median outage, s | reports differ | failed |"
    );
    println!("| --- |{}", " ---: |".repeat(7));
    for &contender in Contender::value_variants() {
        let runs = || all.iter().filter(|run| run.contender == contender);
        let outcomes = || runs().filter_map(|run| run.outcome.as_ref());
        let count = |test: &dyn Fn(&Outcome) -> bool| outcomes().filter(|outcome| test(outcome)).count();
        let outages: Vec<f64> = outcomes().filter_map(|it| Some(it.outage()?.as_secs_f64())).collect();
        if runs().next().is_none() {
            continue;
        }
        let median_outage = if outages.is_empty() { f64::INFINITY } else { median(&outages) };
        let is_strict = contender == Contender::Strict;
        println!(
            "| {} | {} | {} | {} | {} | {:.1} | {} | {} |",
            contender.name(),
            runs().count(),
            count(&|it| !it.discarded(is_strict).is_empty() && (is_strict || !it.losses().is_empty())),
            runs().filter(|run| run.is_won_by_sentinel()).count(),
            count(&|it| it.was_refused),
            median_outage,
            count(&|it| it.reports % DAEMONS != 0),
            runs().filter(|run| run.failure().is_some()).count(),
        );
    }
}

/// Lists each plan that redis-sentinel has won, and the reasons of the accepted kinds.
fn print_defeats(all: &[Run]) {
    if !all.iter().any(Run::is_won_by_sentinel) {
        return;
    }
    println!("\n| plan that redis-sentinel wins | contender | result | kind |");
    println!("| --- | --- | --- | --- |");
    for run in all.iter().filter(|run| run.is_won_by_sentinel()) {
        for defeat in &run.defeats {
            let kind = defeat.accepted_as.map_or("NOT ACCEPTED", |kind| kind.name);
            println!("| {} | {} | {} | {kind} |", run.plan.name(), run.contender.name(), defeat.shortfall);
        }
    }
    println!("\nThe accepted kinds:");
    for kind in &KINDS {
        println!("- {}: {}", kind.name, kind.reason);
    }
}
