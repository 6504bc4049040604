//! The record among three daemons that vote, with the engine's own [`Share`]. Requests may be late or lost.
//!
//! Each claim reads the record, writes it back, and then acts on it. The first and the last one add a bit of their own to
//! what they write. No claim may act on a record that lacks a bit of one that an earlier claim acted on.

use super::search;
use crate::types::strict::{Record, Share, Stored, Ticket};

const DAEMONS: usize = 3;
const CLAIMS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    /// A majority grants a claim.
    Granted,
    /// A majority stores a write.
    Stored,
    /// A daemon refuses the write of a claim that is older than one it has granted.
    Newest,
    /// A claim acts on what it has read only after writing it back.
    WriteBack,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Claim {
    /// The daemons that have granted it, one bit each, and the newest write that they reported.
    Reads(u8, Stored),
    /// The daemons that have stored this write.
    Writes(u8, Stored),
    Acted(u64),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    shares: [Share; DAEMONS],
    claims: [Claim; CLAIMS],
}

fn bits(stored: &Stored) -> u64 {
    stored.record.as_ref().map_or(0, |record| record.epoch)
}

fn claim_step(state: &State, number: usize, daemon: usize, broken: Option<Rule>) -> Option<State> {
    let suffices = |daemons: u8, rule| daemons.count_ones() >= 2 || broken == Some(rule);
    let ticket = Ticket { number: number as u64 + 1, daemon: String::new() };
    let mut next = state.clone();
    let share = &mut next.shares[daemon];
    next.claims[number] = match &state.claims[number] {
        Claim::Reads(daemons, newest) if share.grant(&ticket) => {
            let newest = if share.stored.is_newer_than(newest) { &share.stored } else { newest }.clone();
            // The claim in the middle changes nothing.
            let epoch = bits(&newest) | if number == 1 { 0 } else { 1 << number };
            let write = Stored { ticket, serial: 1, record: Some(Record { epoch, ..Record::default() }) };
            match daemons | 1 << daemon {
                daemons if !suffices(daemons, Rule::Granted) => Claim::Reads(daemons, newest),
                _ if number == 1 && broken == Some(Rule::WriteBack) => Claim::Acted(epoch),
                _ => Claim::Writes(0, write),
            }
        }
        Claim::Writes(daemons, write) if share.store(write) || broken == Some(Rule::Newest) => {
            match daemons | 1 << daemon {
                daemons if suffices(daemons, Rule::Stored) => Claim::Acted(bits(write)),
                daemons => Claim::Writes(daemons, write.clone()),
            }
        }
        Claim::Reads(..) | Claim::Writes(..) | Claim::Acted(_) => return None,
    };
    Some(next)
}

fn check(broken: Option<Rule>) -> Result<usize, String> {
    let steps = move |state: &State| {
        let mut steps = Vec::new();
        for daemon in 0..DAEMONS {
            let asked = (0..CLAIMS)
                .filter_map(|number| Some(("claim", number, claim_step(state, number, daemon, broken)?)));
            steps.extend(asked);
            for other in &state.shares {
                let mut next = state.clone();
                if next.shares[daemon].learn(&other.stored) {
                    steps.push(("news for", daemon, next));
                }
            }
        }
        steps
    };
    let violation = |state: &State| {
        let acted = state
            .claims
            .iter()
            .filter_map(|claim| if let Claim::Acted(bits) = claim { Some(*bits) } else { None });
        let acted: Vec<u64> = acted.collect();
        acted.windows(2).any(|pair| pair[0] & !pair[1] != 0).then_some("a commit is forgotten")
    };
    let claims = std::array::from_fn(|_| Claim::Reads(0, Stored::default()));
    search(State { shares: Default::default(), claims }, steps, violation)
}

#[test]
fn no_order_of_requests_loses_a_commit_and_each_rule_is_needed() {
    println!("{} states", check(None).unwrap());
    for rule in [Rule::Granted, Rule::Stored, Rule::Newest, Rule::WriteBack] {
        println!("without {rule:?}: {}", check(Some(rule)).expect_err(&format!("{rule:?} is not needed")));
    }
}
