//! Puts the answers of the failover policy into words, for the log and for `explain`.

use crate::engine::policy::{Decision, Lack, Refusal, Rule, Rules, Situation, Trouble, Verdict};
use crate::engine::state::context::Context;
use crate::engine::state::group::Group;
use crate::engine::state::instance::InstanceRef;
use crate::types::action::Level;
use crate::types::explanation::span;

/// Why the primary counts as down, if redis-sentinel wouldn't think so.
pub(super) fn of_trouble(group: &Group, trouble: Trouble) -> Option<String> {
    let what = match trouble {
        Trouble::NoValidReply | Trouble::Demoted | Trouble::SlowReboot => return None,
        Trouble::Superseded => {
            "was replaced by a replica that an administrator or another daemon has promoted"
        }
        Trouble::LostData => "has restarted without writes that a replica has or may have",
        Trouble::NoRoles => "has the role of a replica, and so have all other running servers",
        Trouble::Uncommitted => "has restarted, and the Lease still names its earlier process",
        Trouble::Exited => "has exited",
        Trouble::NoReplicas => {
            "refuses all writes because it has lost its replicas, and this daemon reaches them"
        }
    };
    Some(format!(
        "The primary of '{}' {what}. The primary counts as down (rule {})",
        group.name,
        trouble.rule()?.name()
    ))
}

/// Why a decision differs from that of redis-sentinel, without the last full stop. `None` if it doesn't.
pub(crate) fn of_decision(situation: &Situation, decision: &Decision) -> Option<String> {
    let rules = decision.rules.names()?;
    let primary = &situation.primary.server.name;
    let what = match &decision.verdict {
        Verdict::Keep | Verdict::NeedsPerson(Refusal::NoCandidate | Refusal::Paused) => return None,
        Verdict::Promote { node, .. } if node == primary => "The primary has returned, and regains its role".to_owned(),
        Verdict::Promote { node, .. } => format!("{node} is next, because {}", of_choice(decision.rules)),
        Verdict::AwaitLoading { node } if node == primary => return Some(of_loading_primary()),
        Verdict::AwaitLoading { node } => format!("{node} is next, and is still loading its data"),
        Verdict::Wait { until } => format!(
            "No server that can be promoted is known to have the last writes. Unless one that has them returns, the best \
             one is promoted in {}, and the others copy it",
            span(until.millis_since(situation.now))
        ),
        Verdict::NeedsPerson(Refusal::NoWorkingDisk) => {
            "The primary can't save and still serves reads, and no replica could save either. Free some disk space".to_owned()
        }
        Verdict::NeedsPerson(Refusal::AwaitsLastPrimary) => {
            "The replicas have restarted, and wait-for-last-primary is set, so the primary has to return".to_owned()
        }
    };
    Some(format!("{what} (rule {rules})"))
}

pub(crate) fn of_loading_primary() -> String {
    format!(
        "The primary isn't replaced while it loads, because its files may have writes that no replica has (rule {}). To fail \
         over instead, set master-reboot-down-after-period",
        Rule::ReturningPrimary.name()
    )
}

/// Why a replica is chosen, by the first of these rules.
fn of_choice(rules: Rules) -> &'static str {
    match Rule::ALL.into_iter().find(|rule| rules.contains(*rule)) {
        Some(Rule::ManualPromotion) => {
            "it was promoted while the primary was away, or the primary follows it"
        }
        Some(Rule::ReturningPrimary) => "it has data that the primary has lost",
        Some(Rule::DataBeforePriority) => "the replica that would come first lacks writes",
        Some(Rule::CannotServe) => "the replica that would come first can't save or can't be promoted",
        Some(Rule::WaitForMissingData) => "no server with more data is available",
        Some(Rule::FastFailover) => "it was connected until the primary exited",
        Some(Rule::StrictMode) | None => "it has all confirmed writes",
    }
}

/// Publishes the rules by which a server was chosen. The history reads this event.
pub(crate) fn announce_rules(group: &Group, chosen: &InstanceRef, rules: Rules, cx: &mut Context<'_>) {
    if let Some(names) = rules.names() {
        cx.event(Level::Notice, "+failover-rule", group, chosen, &format!(" #{names}"));
    }
}

/// The warning for the promotion of a server that lacks data.
pub(crate) fn of_loss(group: &Group, name: &str, lack: Lack) -> String {
    let what = match lack {
        Lack::Unknown => "it may lack writes",
        Lack::Writes => "it lacks writes",
        Lack::Everything => "it is empty",
    };
    format!(
        "'{name}' of '{}' is promoted although {what}, because no server with more data can be promoted. Data that only the \
         other servers have is lost when they copy it",
        group.name
    )
}
