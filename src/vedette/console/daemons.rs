//! Checks that compare the daemons. `vedette doctor` queries each daemon that it can reach.

use std::collections::{BTreeMap, BTreeSet};

use super::Failure;
use super::args::ConnectArgs;
use super::source::Source;
use crate::agent::options::address;
use crate::types::explanation::{Activity, Checkup, Explanation, Facts, Finding, Severity, shell_word};

/// Limit for the number of other daemons to query.
pub(super) const MOST_DAEMONS: usize = 32;

/// Compares the view of one daemon with those of the others. Adds what it finds.
pub(super) async fn compare(own: &mut [Explanation], connect: &ConnectArgs) -> Result<Compared, Failure> {
    let mut compared = Compared::default();
    let others = own.iter().flat_map(|explanation| explanation.facts.daemons.iter().skip(1));
    let others: BTreeSet<String> =
        others.filter(|daemon| !daemon.down).map(|daemon| daemon.address.clone()).collect();
    for at in others.iter().take(MOST_DAEMONS) {
        let place = address(at).map_err(|error| Failure::Usage(format!("'{at}': {error}")))?;
        let mut source = Source::new(&connect.to(place))?;
        // Its address may be valid only inside of the cluster. Then its view is not checked.
        let answer = source.explain(None).await;
        let has_answered = answer.is_ok();
        let found = answer.unwrap_or_default();
        if !has_answered {
            compared.silent.push(at.clone());
        }
        compared.theirs.extend(found.iter().map(|one| one.facts.clone()));
        let views: BTreeMap<&str, &Explanation> =
            found.iter().map(|one| (one.facts.group.as_str(), one)).collect();
        for explanation in own.iter_mut() {
            if !explanation.facts.daemons.iter().any(|daemon| daemon.address == *at) {
                continue;
            }
            let facts = &explanation.facts;
            match views.get(facts.group.as_str()) {
                Some(other) => add(&mut explanation.checkup, check(facts, other, at)),
                None if has_answered => {
                    let found = lacks_group(facts, at);
                    // It says more than the daemon's own finding about the missing hellos.
                    explanation.checkup.findings.retain(|known| known.check != found.check);
                    add(&mut explanation.checkup, [Some(found)]);
                }
                None => explanation.checkup.not_checked += 1,
            }
        }
    }
    Ok(compared)
}

/// What the other daemons have answered.
#[derive(Default)]
pub(super) struct Compared {
    /// The daemons that couldn't be asked.
    pub(super) silent: Vec<String>,
    /// The groups of the others.
    theirs: Vec<Facts>,
}

impl Compared {
    /// The groups for which other daemons count on the one that was asked first. `own` has all groups of that one.
    pub(super) fn missing_groups(&self, own: &[Explanation]) -> Vec<Finding> {
        let known: BTreeSet<&str> = own.iter().map(|one| one.facts.group.as_str()).collect();
        let addresses: BTreeSet<&str> = own
            .iter()
            .filter_map(|one| one.facts.daemons.first())
            .map(|daemon| daemon.address.as_str())
            .collect();
        let mut missing = BTreeMap::new();
        for facts in self.theirs.iter().filter(|facts| !known.contains(facts.group.as_str())) {
            if let Some(daemon) =
                facts.daemons.iter().find(|daemon| addresses.contains(daemon.address.as_str()))
            {
                missing.insert(&facts.group, lacks_group(facts, &daemon.address));
            }
        }
        missing.into_values().collect()
    }
}

/// The daemon at `at` was probably set up again. The others still count it for the majority of this group.
fn lacks_group(facts: &Facts, at: &str) -> Finding {
    let group = &facts.group;
    let why = format!("The daemon {at} runs, but doesn't monitor {group}. The others count on its vote.");
    let remedy = format!(
        "Run 'vedette add {} {}', with the options for the login at its data nodes.",
        shell_word(group),
        facts.primary.address
    );
    finding(facts, "votes", Severity::Advice, "A daemon lacks this group", why, &remedy)
}

/// Adds the results of some checks: one for each, `None` if it found nothing.
pub(super) fn add(checkup: &mut Checkup, results: impl IntoIterator<Item = Option<Finding>>) {
    for result in results {
        // One finding about a disagreement is enough. The daemon's own lacks the epochs, so it is replaced.
        if result.as_ref().is_some_and(Finding::is_disagreement) {
            checkup.findings.retain(|known| !known.is_disagreement());
        }
        match result {
            Some(finding) if !checkup.findings.contains(&finding) => checkup.findings.push(finding),
            Some(_) | None => checkup.passed += 1,
        }
    }
    checkup.findings.sort_by_key(|finding| finding.severity);
}

fn check(own: &Facts, other: &Explanation, at: &str) -> [Option<Finding>; 4] {
    [
        primary(own, &other.facts, at),
        settings(own, &other.facts, at),
        version(own, &other.facts, at),
        view(own, other, at),
    ]
}

pub(super) fn finding(
    own: &Facts,
    check: &str,
    severity: Severity,
    title: &str,
    why: String,
    remedy: &str,
) -> Finding {
    Finding {
        group: own.group.clone(),
        check: check.to_owned(),
        severity,
        title: title.to_owned(),
        why,
        remedy: remedy.to_owned(),
        command: String::new(),
        short: title.to_owned(),
    }
}

fn primary(own: &Facts, other: &Facts, at: &str) -> Option<Finding> {
    let (mine, theirs) = (&own.primary.address, &other.primary.address);
    let is_quiet = own.activity == Activity::Watching && other.activity == Activity::Watching;
    if mine == theirs || !is_quiet {
        return None;
    }
    let why = format!(
        "This daemon reports {mine} (epoch {}), {at} reports {theirs} (epoch {}).",
        own.epoch, other.epoch
    );
    let remedy = "The daemon with the lower epoch is out of date: check that it reaches the data nodes.";
    Some(finding(
        own,
        Finding::AGREEMENT,
        Severity::Fails,
        "The daemons disagree about the primary",
        why,
        remedy,
    ))
}

fn settings(own: &Facts, other: &Facts, at: &str) -> Option<Finding> {
    let options = [
        ("quorum", u64::try_from(own.quorum).ok()?, u64::try_from(other.quorum).ok()?),
        ("down-after-milliseconds", own.down_after_ms, other.down_after_ms),
        ("failover-timeout", own.failover_timeout_ms, other.failover_timeout_ms),
    ];
    let (option, mine, theirs) = options.into_iter().find(|(_, mine, theirs)| mine != theirs)?;
    let why = format!("{option} is {mine} on this daemon and {theirs} on {at}.");
    let remedy = "Set the same value on every daemon:";
    let command = own.set_on_daemons(option, &mine.to_string());
    let found =
        finding(own, "settings", Severity::Advice, "The daemons have different settings", why, remedy);
    Some(Finding { command, ..found })
}

fn version(own: &Facts, other: &Facts, at: &str) -> Option<Finding> {
    let (mine, theirs) = (&own.version, &other.version);
    if mine == theirs || mine.is_empty() || theirs.is_empty() {
        return None;
    }
    let why = format!("This daemon runs {mine}, {at} runs {theirs}.");
    let remedy = "Finish the update: all daemons should have one version.";
    Some(finding(
        own,
        "daemon-versions",
        Severity::Advice,
        "The daemons have different versions",
        why,
        remedy,
    ))
}

/// A failover would fail for the other daemon, and not for this one.
fn view(own: &Facts, other: &Explanation, at: &str) -> Option<Finding> {
    let theirs = other.checkup.findings.iter().find(|finding| !finding.is_about_promises());
    let theirs = theirs.filter(|finding| finding.severity == Severity::Fails)?;
    if !own.could_fail_over() || theirs.is_disagreement() {
        return None;
    }
    let why = format!("{at} reports: {}", theirs.why);
    Some(finding(own, "views", Severity::Advice, "One daemon could not lead a failover", why, &theirs.remedy))
}
