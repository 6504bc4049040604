//! Finds daemons that would refuse the request for their vote. The others notice that only when the primary is down.

use std::collections::BTreeMap;

use super::Failure;
use super::args::ConnectArgs;
use super::daemons::{MOST_DAEMONS, add, finding};
use super::gaps::{Gap, Reason};
use super::probe::Probe;
use crate::agent::options::address;
use crate::types::explanation::{Explanation, Severity};

const CHECK: &str = "vote-rights";
const REQUEST: [&str; 6] = ["sentinel", "is-master-down-by-addr", "127.0.0.1", "6379", "0", "*"];

/// Whether each daemon lets the others ask for its vote. That is the same for all groups.
pub(super) struct Votes(BTreeMap<String, Result<bool, Reason>>);

impl Votes {
    /// The daemons in `silent` are not asked again.
    pub(super) async fn read(
        all: &[Explanation],
        silent: &[String],
        connect: &ConnectArgs,
    ) -> Result<Self, Failure> {
        let mut answers = BTreeMap::new();
        for (index, at) in all.iter().flat_map(voters) {
            if answers.contains_key(at) || silent.contains(at) || answers.len() > MOST_DAEMONS {
                continue;
            }
            // The daemon that reports may not know the address at which this command reaches it.
            let client = match address(at) {
                _ if index == 0 => connect.client()?,
                Ok(place) => connect.to(place).client()?,
                Err(_) => continue,
            };
            let mut probe = Probe::new(client);
            let answer = takes_requests(&mut probe).await;
            answers.insert(
                at.clone(),
                answer.ok_or_else(|| probe.failure.map_or(Reason::RefusedByDaemon, |_| Reason::NoAnswer)),
            );
        }
        Ok(Self(answers))
    }

    /// Adds the result for a group. Returns what it couldn't check.
    pub(super) fn check(&self, explanation: &mut Explanation) -> Vec<Gap> {
        let (mut refusing, mut gaps, mut count) = (Vec::new(), Vec::new(), 0);
        for (_, at) in voters(explanation) {
            count += 1;
            match self.0.get(at).copied().unwrap_or(Err(Reason::NoAnswer)) {
                Ok(true) => {}
                Ok(false) => refusing.push(at.as_str()),
                Err(reason) => gaps.push(Gap { check: CHECK, at: at.clone(), reason }),
            }
        }
        let facts = &explanation.facts;
        let found = (!refusing.is_empty()).then(|| {
            let places = refusing.join(", ");
            let why = format!("The daemons' user may not send SENTINEL IS-MASTER-DOWN-BY-ADDR to {places}.");
            let remedy =
                format!("Give the daemons' user the right +sentinel|is-master-down-by-addr on {places}.");
            let severity = severity(count, refusing.len(), facts.quorum.max(facts.majority));
            finding(facts, CHECK, severity, "A daemon would refuse its vote", why, &remedy)
        });
        if count > gaps.len() {
            add(&mut explanation.checkup, [found]);
        }
        explanation.checkup.not_checked += gaps.len();
        gaps
    }
}

/// The daemons that are up, with their positions. There are none if a Lease or a single daemon decides.
fn voters(explanation: &Explanation) -> Vec<(usize, &String)> {
    let facts = &explanation.facts;
    if facts.access.kubernetes.is_some() || facts.daemons_up() < 2 {
        return Vec::new();
    }
    let up = facts.daemons.iter().enumerate().filter(|(_, daemon)| !daemon.down);
    up.map(|(index, daemon)| (index, &daemon.address)).collect()
}

/// Whether any other daemon may ask this one.
async fn takes_requests(probe: &mut Probe) -> Option<bool> {
    let users = probe.logins().await?.of_daemons;
    for user in &users {
        if probe.allows(user, &REQUEST).await? {
            return Some(true);
        }
    }
    (!users.is_empty()).then_some(false)
}

/// One of the daemons that refuse can still lead, with its own vote.
const fn severity(up: usize, refusing: usize, needed: usize) -> Severity {
    if up - refusing + 1 < needed { Severity::Fails } else { Severity::Advice }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_fails_only_if_no_daemon_could_lead() {
        assert_eq!(
            [1, 2, 3].map(|refusing| severity(3, refusing, 2)),
            [Severity::Advice, Severity::Advice, Severity::Fails]
        );
        assert_eq!(severity(3, 2, 3), Severity::Fails);
    }
}
