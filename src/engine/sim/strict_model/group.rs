//! Data nodes and claims. The count and the choice are the engine's own.
//!
//! There is no time: any step may be late or never happen, which covers cuts, crashes and frozen processes. A primary
//! accepts writes while enough replicas are linked to it, so the wait for that to end is assumed for the second
//! promise. The first needs no wait: here a promotion can follow the parking at once, while the old primary goes on
//! writing, as with `vedette strict-wait NAME no`. A planned switchover is
//! a failover that parks the primary too. The record is one value that only the newest claim can write.

use super::search;
use super::state::{Claim, Recorded, Role, Server, State, UNRECORDED, Write};
use crate::engine::fence::messages::{Details, NodeStatus, Role as Reported};
use crate::engine::strict::choose::{Insistence, Target, choose};
use crate::engine::strict::node::Node;
use crate::types::strict::{PARKED, Record};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    /// A node starts parked.
    Boot,
    /// A claim commands a node only over its own connection.
    Barrier,
    /// After it has connected, a claim checks that it is the newest.
    Newest,
    Park,
    Count,
    /// A restarted node doesn't count before it has caught up.
    Restarted,
    /// A node that was promoted and not committed counts only if it is chosen.
    Uncommitted,
    /// The chosen node has reached the fork.
    Fork,
    /// The newer replication id comes first.
    History,
    Offset,
    /// No node follows before the commit.
    Commit,
    /// A node is recorded before it follows.
    Join,
    /// Replicas have caught up before a node leaves the record.
    Leave,
    /// Replicas have caught up before their number is raised.
    Raise,
}

#[derive(Clone, Copy, Debug)]
struct Bounds {
    nodes: usize,
    /// The first nodes are in the record at the start.
    members: usize,
    replicas: usize,
    writes: usize,
    claims: usize,
    restarts: u8,
    /// Changes of the record's nodes or of its number of replicas.
    changes: u8,
}

const SMALL: Bounds =
    Bounds { nodes: 3, members: 3, replicas: 1, writes: 1, claims: 2, restarts: 0, changes: 0 };
const ALL: [Bounds; 7] = [
    Bounds { writes: 2, ..SMALL },
    Bounds { restarts: 1, ..SMALL },
    Bounds { claims: 3, ..SMALL },
    Bounds { nodes: 4, changes: 1, ..SMALL },
    Bounds { nodes: 4, members: 4, changes: 1, ..SMALL },
    Bounds { nodes: 5, members: 5, replicas: 2, claims: 1, ..SMALL },
    // A power cut.
    Bounds { restarts: 3, claims: 1, ..SMALL },
];

type Steps = super::Steps<State>;

#[derive(Clone, Copy)]
struct Model {
    bounds: Bounds,
    broken: Option<Rule>,
}

impl Model {
    fn keeps(&self, rule: Rule) -> bool {
        self.broken != Some(rule)
    }

    fn check(self) -> Result<usize, String> {
        let Bounds { nodes, members, replicas, .. } = self.bounds;
        let server = |at: usize| Server {
            role: match at {
                0 => Role::Primary,
                _ if at < members => Role::Follows(0),
                _ => Role::Parked,
            },
            is_linked: (1..members).contains(&at),
            history: if at < members { 0 } else { 99 },
            earlier: None,
            log: Vec::new(),
            life: 0,
            owner: None,
        };
        let lives = (0..nodes).map(|at| (at < members).then_some(0)).collect();
        let start = State {
            servers: (0..nodes).map(server).collect(),
            record: Recorded { replicas, primary: 0, history: 0, earlier: None, lives },
            claims: Vec::new(),
            writes: Vec::new(),
            restarts: 0,
            changes: 0,
        };
        search(start, move |state| self.steps(state), State::violation)
    }

    fn steps(&self, state: &State) -> Steps {
        let mut steps = Steps::new();
        (0..state.servers.len()).for_each(|at| self.server_steps(state, at, &mut steps));
        (0..state.claims.len()).for_each(|number| self.claim_steps(state, number, &mut steps));
        if state.claims.len() < self.bounds.claims {
            let stops = Claim::Stops(state.record.clone(), vec![None; state.servers.len()]);
            steps.push(("claim", state.claims.len(), state.with(|next| next.claims.push(stops))));
            let leads = Claim::Leads(state.record.clone());
            steps.push(("repair", state.claims.len(), state.with(|next| next.claims.push(leads))));
        }
        steps.iter_mut().for_each(|(.., next)| self.drop_finished_claims(next));
        steps
    }

    /// An old claim that can change nothing is removed, so that equal states are found equal.
    fn drop_finished_claims(&self, state: &mut State) {
        if ![Rule::Barrier, Rule::Newest, Rule::Commit].into_iter().all(|rule| self.keeps(rule)) {
            return;
        }
        for number in 0..state.claims.len().saturating_sub(1) {
            let useful: Vec<usize> = match &state.claims[number] {
                Claim::Stops(record, seen) => self.candidates(record, seen),
                Claim::Leads(record) => (0..state.servers.len())
                    .filter(|at| {
                        *at != record.primary && state.servers[*at].role != Role::Follows(record.primary)
                    })
                    .collect(),
                Claim::Promoted(_) | Claim::Over => Vec::new(),
            };
            for (at, server) in state.servers.iter_mut().enumerate() {
                server.owner.take_if(|owner| *owner == number && !useful.contains(&at));
            }
            if state.servers.iter().all(|server| server.owner != Some(number)) {
                state.claims[number] = Claim::Over;
            }
        }
    }

    fn server_steps(&self, state: &State, at: usize, steps: &mut Steps) {
        let server = &state.servers[at];
        let mut add = |name, change: &dyn Fn(&mut State)| steps.push((name, at, state.with(change)));
        // Also without replicas: it may have been frozen.
        if server.role == Role::Primary && state.writes.len() < self.bounds.writes {
            add("write at", &|next| {
                next.servers[at].log.push(u8::try_from(state.writes.len()).unwrap());
                next.writes.push(Write { history: server.history, holders: 0, is_confirmed: false });
            });
        }
        if let Role::Follows(primary) = server.role
            && let primary @ Server { role: Role::Primary, .. } = &state.servers[primary]
        {
            let length = server.log.len();
            let continues = server.history == primary.history && length <= primary.log.len()
                || primary.earlier.is_some_and(|(history, end)| history == server.history && length <= end);
            if !server.is_linked || length < primary.log.len() {
                add(if server.is_linked { "stream to" } else { "link" }, &|next| {
                    let own = &mut next.servers[at];
                    if own.is_linked {
                        own.log.push(primary.log[length]);
                    } else if !continues {
                        own.log.clone_from(&primary.log);
                    }
                    (own.is_linked, own.history) = (true, primary.history);
                    next.acknowledge(at);
                });
            }
        }
        for kept in (0..=server.log.len()).filter(|_| state.restarts < self.bounds.restarts) {
            add("restart", &|next| {
                let configured = if at == 0 { Role::Primary } else { Role::Follows(0) };
                next.set_role(at, if self.keeps(Rule::Boot) { Role::Parked } else { configured });
                let own = &mut next.servers[at];
                own.log.truncate(kept);
                (own.life, own.owner) = (own.life + 1, None);
                next.restarts += 1;
            });
        }
    }

    fn claim_steps(&self, state: &State, number: usize, steps: &mut Steps) {
        let is_newest = number + 1 == state.claims.len();
        let may_connect = is_newest || !self.keeps(Rule::Newest);
        let owns = |at: usize| state.servers[at].owner == Some(number) || !self.keeps(Rule::Barrier);
        let mut add = |name, at, change: &dyn Fn(&mut State)| steps.push((name, at, state.with(change)));
        match &state.claims[number] {
            Claim::Stops(record, seen) => {
                for at in (0..seen.len())
                    .filter(|at| may_connect && seen[*at].is_none() && record.lives[*at].is_some())
                {
                    add("stop", at, &|next| {
                        let is_uncommitted = is_uncommitted(record, at, &state.servers[at]);
                        if !is_uncommitted && self.keeps(Rule::Park) {
                            next.set_role(at, Role::Parked);
                        }
                        next.servers[at].owner = Some(number);
                        let mut report = Server { is_linked: false, owner: None, ..next.servers[at].clone() };
                        report.log.fill(0);
                        report.role = if is_uncommitted { Role::Primary } else { Role::Parked };
                        let mut seen = seen.clone();
                        seen[at] = Some(report);
                        next.claims[number] = Claim::Stops(record.clone(), seen);
                    });
                }
                for at in self.candidates(record, seen).into_iter().filter(|at| owns(*at)) {
                    add("promote", at, &|next| {
                        let Server { role, history, ref log, .. } = state.servers[at];
                        if role != Role::Primary {
                            next.set_role(at, Role::Primary);
                            (next.servers[at].history, next.servers[at].earlier) =
                                (number + 1, Some((history, log.len())));
                        }
                        let Server { history, earlier, .. } = next.servers[at];
                        next.claims[number] =
                            Claim::Promoted(Recorded { primary: at, history, earlier, ..record.clone() });
                    });
                }
            }
            Claim::Promoted(record) => {
                if is_newest {
                    add("commit", number, &|next| {
                        (next.record, next.claims[number]) = (record.clone(), Claim::Leads(record.clone()));
                    });
                }
                if !self.keeps(Rule::Commit) {
                    add("skip the commit", number, &|next| {
                        next.claims[number] = Claim::Leads(record.clone());
                    });
                }
            }
            Claim::Leads(record) => {
                let leader = Role::Follows(record.primary);
                let may_follow = |at: &usize| record.lives[*at].is_some() || !self.keeps(Rule::Join);
                for at in (0..state.servers.len()).filter(may_follow) {
                    if at == record.primary || state.servers[at].role == leader {
                    } else if owns(at) {
                        add("follow", at, &|next| next.set_role(at, leader));
                    } else if may_connect {
                        add("connect to", at, &|next| next.servers[at].owner = Some(number));
                    }
                }
                for (name, at, changed) in self.changes(state, record).into_iter().filter(|_| is_newest) {
                    add(name, at, &|next| {
                        next.changes += u8::from(name != "admit");
                        (next.record, next.claims[number]) = (changed.clone(), Claim::Leads(changed.clone()));
                    });
                }
            }
            Claim::Over => {}
        }
    }

    /// The records that a repair may write.
    fn changes(&self, state: &State, record: &Recorded) -> Vec<(&'static str, usize, Recorded)> {
        let primary = &state.servers[record.primary];
        if primary.role != Role::Primary || record.lives[record.primary] != Some(primary.life) {
            return Vec::new();
        }
        let has_caught_up = |at: &usize| state.servers[*at].log == primary.log && record.lives[*at].is_some();
        let holders: Vec<usize> = state.linked_to(record.primary).filter(has_caught_up).collect();
        let with = |at: usize, life| {
            let mut changed = record.clone();
            changed.lives[at] = life;
            changed
        };
        let is_new = |at: &&usize| record.lives[**at] != Some(state.servers[**at].life);
        let mut all: Vec<_> = holders
            .iter()
            .filter(is_new)
            .map(|at| ("admit", *at, with(*at, Some(state.servers[*at].life))))
            .collect();
        if state.changes == self.bounds.changes {
            return all;
        }
        let members = record.lives.iter().flatten().count();
        for at in (0..state.servers.len()).filter(|at| *at != record.primary) {
            let is_safe = holders.iter().filter(|holder| **holder != at).count() >= record.replicas;
            if record.lives[at].is_none() {
                all.push(("add", at, with(at, Some(UNRECORDED))));
            } else if members > record.replicas + 2 && (is_safe || !self.keeps(Rule::Leave)) {
                all.push(("remove", at, with(at, None)));
            }
        }
        if members > record.replicas + 2 && (holders.len() > record.replicas || !self.keeps(Rule::Raise)) {
            all.push((
                "raise to",
                record.replicas + 1,
                Recorded { replicas: record.replicas + 1, ..record.clone() },
            ));
        }
        // A node leaves the record after its server has stopped.
        all.retain(|(name, at, _)| *name != "remove" || state.servers[*at].role == Role::Parked);
        all
    }

    /// The nodes that the engine would promote. A rule is broken by hiding from the engine what it needs.
    fn candidates(&self, recorded: &Recorded, seen: &[Option<Server>]) -> Vec<usize> {
        let (earlier, fork) = recorded.earlier.unzip();
        let members = recorded
            .lives
            .iter()
            .enumerate()
            .filter_map(|(at, life)| Some((at.to_string(), life.as_ref()?.to_string())));
        let record = Record {
            replicas: u32::try_from(recorded.replicas).unwrap() + u32::from(!self.keeps(Rule::Count)),
            primary: recorded.primary.to_string(),
            id: recorded.history.to_string(),
            earlier_id: earlier.map(|history| history.to_string()).unwrap_or_default(),
            fork: fork.filter(|_| self.keeps(Rule::Fork)).unwrap_or(0) as u64,
            nodes: members.collect(),
            ..Record::default()
        };
        let node = |(at, server): (usize, &Option<Server>)| {
            let server = server.as_ref()?;
            let shows_role = server.role == Role::Primary && self.keeps(Rule::Uncommitted);
            let (mut history, mut offset) = server.earlier.unwrap_or((server.history, server.log.len()));
            if !self.keeps(Rule::History) && Some(history) == earlier {
                history = recorded.history;
            }
            if !self.keeps(Rule::Offset) {
                offset = offset.min(fork.unwrap_or(0));
            }
            let life = if self.keeps(Rule::Restarted) { server.life } else { recorded.lives[at]? };
            let status = NodeStatus {
                run_id: life.to_string().into(),
                role: if shows_role {
                    Reported::Primary
                } else {
                    Reported::Replica { of: PARKED.to_owned() }
                },
                replication_id: if shows_role { server.history } else { history }.to_string(),
                earlier_id: if shows_role { history.to_string() } else { String::new() },
                offset: offset as u64,
                busy: false,
                loading: false,
                linked: false,
                was_linked: true,
                priority: 100,
                empty: false,
            };
            let details = Details { fork: Some(offset as u64), ..Details::default() };
            Some(Node { name: at.to_string(), status: Some(status), details, ..Node::default() })
        };
        let nodes: Vec<Node> = seen.iter().enumerate().filter_map(node).collect();
        let is_chosen = |at: &usize| {
            let target = Target { name: at.to_string(), insistence: Insistence::Requires };
            seen[*at].is_some() && choose(&record, &nodes, Some(&target)).is_ok()
        };
        (0..seen.len()).filter(is_chosen).collect()
    }
}

fn is_uncommitted(record: &Recorded, at: usize, server: &Server) -> bool {
    let is_known = |history| history == record.history || record.earlier.is_some_and(|(it, _)| it == history);
    let has_forked =
        !is_known(server.history) && server.earlier.is_some_and(|(history, _)| is_known(history));
    server.role == Role::Primary && record.lives[at] == Some(server.life) && has_forked
}

#[test]
fn no_order_of_events_loses_a_confirmed_write_or_gives_two_primaries() {
    for bounds in ALL {
        let states = Model { bounds, broken: None }.check().unwrap_or_else(|way| panic!("{bounds:?}: {way}"));
        println!("{states} states: {bounds:?}");
    }
}

#[test]
fn each_rule_is_needed() {
    use Rule::*;
    let [two_writes, restart, three_claims, joining, four, ..] = ALL;
    for (bounds, rules) in [
        (two_writes, &[Barrier, Newest, Park, Count, Fork, History, Offset][..]),
        (restart, &[Boot, Restarted]),
        (three_claims, &[Uncommitted, Commit]),
        (joining, &[Join]),
        (Bounds { claims: 3, ..four }, &[Leave]),
        (four, &[Raise]),
    ] {
        for rule in rules {
            let found = Model { bounds, broken: Some(*rule) }.check();
            println!("without {rule:?}: {}", found.expect_err(&format!("{rule:?} is not needed")));
        }
    }
}
