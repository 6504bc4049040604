//! The failover policy: is the primary still good, and which server replaces it?
//!
//! By default vedette makes the decision that redis-sentinel would make from the same facts. That is the [`baseline`].
//! It departs from the baseline only by these rules, and each [`Decision`] lists the rules that changed its verdict:
//!
//! | rule | file |
//! | --- | --- |
//! | 1. Manual promotion | [`manual`] |
//! | 2. Returning primary | [`returning`] |
//! | 3. Data before priority | [`ranking`] |
//! | 4. Cannot serve | [`ranking`] |
//! | 5. Wait for missing data | [`waiting`] |
//! | 6. Fast failover | [`fast`] |
//! | 7. Strict mode | [`strict`] |
//!
//! [`decide`] asks in this order: has an administrator made a [`request`]? Is the primary down? Was a replica promoted
//! manually? Is the group paused? Has the primary returned? Which replica ranks first? Must that one wait?
//!
//! [`facts`] has all that the rules can know, and [`writes`] defines when a server "lacks writes". Votes and Leases use
//! the same rules. Leases add one fact, the list of linked Pods, and two settings of rule 5. Their servers usually start
//! "parked", as replicas of a closed port, so a restarted primary accepts no write before it has been compared.
//!
//! A new rule needs a scenario in which it helps, and a test of the mirrored scenario.

mod baseline;
mod decision;
mod facts;
mod fast;
mod files;
mod manual;
mod ranking;
mod request;
mod returning;
mod rules;
mod strict;
#[cfg(test)]
mod tests;
mod waiting;
mod writes;

pub(crate) use self::decision::{Diagnosis, Exclusion, Lack, Refusal, Trouble, Verdict};
pub(crate) use self::facts::{
    Contact, Data, Disk, EMPTY_REPLICA_WAIT, End, History, Limits, Link, NodeFacts, PrimaryFacts, Promotion,
    Report, Request, Restart, Situation, Traffic, Upstream,
};
pub(crate) use self::files::{FileRank, Origin, Standing};
pub(crate) use self::ranking::{Fitness, Rank, RankedNode};
pub(crate) use self::returning::{COMPARISON_TIME, has_lost_writes};
pub(crate) use self::rules::{Rule, Rules};
pub(crate) use self::writes::stayed_connected;

/// What to do, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Decision {
    pub(crate) trouble: Option<Trouble>,
    pub(crate) verdict: Verdict,
    /// The rules that have made a difference. Without any, the verdict is that of redis-sentinel.
    pub(crate) rules: Rules,
    /// The replicas, with the best candidate first and the excluded ones last.
    pub(crate) ranking: Vec<RankedNode>,
}

/// Why the primary counts as down, and from when. The time is in the future while a timer is still running.
pub(crate) fn diagnose(situation: &Situation) -> Option<Diagnosis> {
    let causes = [
        manual::diagnose(situation),
        returning::diagnose(situation),
        baseline::diagnose(situation),
        fast::diagnose(situation),
        strict::diagnose(situation),
    ];
    // Of the causes that hold already, the first in this list is named.
    causes.into_iter().flatten().min_by_key(|cause| cause.from.max(situation.now))
}

/// What to do now.
pub(crate) fn decide(situation: &Situation) -> Decision {
    let trouble = diagnose(situation).filter(|cause| cause.from <= situation.now).map(|cause| cause.trouble);
    let ranking = ranking::rank(situation);
    let mut rules = Rules::NONE;
    let verdict = if let Some(request) = &situation.request {
        request::verdict(situation, request, &ranking, &mut rules)
    } else if trouble.is_some() || situation.primary.is_agreed_down {
        rules.extend(trouble.and_then(Trouble::rule));
        automatic_verdict(situation, &ranking, &mut rules)
    } else {
        Verdict::Keep
    };
    Decision { trouble, verdict, rules, ranking }
}

/// The primary counts as down, and no administrator has asked for anything.
fn automatic_verdict(situation: &Situation, ranking: &[RankedNode], rules: &mut Rules) -> Verdict {
    if let Some(successor) = manual::successor(situation) {
        rules.add(Rule::ManualPromotion);
        return Verdict::Promote { node: successor.name.clone(), lack: None };
    }
    // A pause prevents failovers, but it doesn't leave running servers without a primary.
    if situation.is_paused && !returning::has_group_lost_its_roles(situation) {
        return Verdict::NeedsPerson(Refusal::Paused);
    }
    match returning::assess(situation) {
        returning::Return::Absent => waiting::promote_or_wait(situation, ranking, rules),
        returning::Return::Loading => {
            rules.add(Rule::ReturningPrimary);
            Verdict::AwaitLoading { node: situation.primary.server.name.clone() }
        }
        returning::Return::Stays => {
            rules.add(Rule::ReturningPrimary);
            let lack = returning::lack(situation)
                .filter(|lack| situation.primary.restart.is_some() && *lack != Lack::Unknown);
            Verdict::Promote { node: situation.primary.server.name.clone(), lack }
        }
        returning::Return::Replaceable => {
            rules.add(Rule::ReturningPrimary);
            waiting::promote_or_wait(situation, ranking, rules)
        }
    }
}
