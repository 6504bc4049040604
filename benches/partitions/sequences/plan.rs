//! Draws the steps of a sequence from its seed.
//!
//! A fault either ends at once, or lasts until the daemons have reacted. So no result depends on which daemon is faster.

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::servers::DAEMONS;
use Role::{A, B, C, First, Named};

/// A data node. Each run finds out which one it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// The primary at the last [`Step::Begin`].
    A,
    /// Its replicas. B was a primary more recently than C.
    B,
    C,
    /// The node that most daemons name now.
    Named,
    /// The node that is the primary in the first files.
    First,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Party {
    Node(Role),
    Daemon(usize),
    SecondFleet,
}

/// What a data node reads when it restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Persistence {
    /// The snapshot of the last [`Step::Save`].
    Rdb,
    Aof,
    Nothing,
}

/// What a write does to ten keys.
#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    Add,
    Overwrite,
    Delete,
}

#[derive(Clone, Debug)]
pub(super) enum Step {
    /// Waits until the daemons know the whole group, and assigns the roles.
    Begin,
    Write(Role, Change),
    /// SAVE on every node.
    Save,
    Kill(Vec<Party>),
    /// Deletes the data files of a stopped node.
    Erase(Role),
    /// Gives a stopped process its first configuration file.
    FirstFile(Party),
    Start(Party),
    Cut(Party, Party),
    /// Cuts these from all other hosts.
    Isolate(Vec<Party>),
    Heal,
    /// Waits until the daemons have had their chance for a failover.
    Wait,
    /// In seconds.
    Sleep(u64),
    /// SENTINEL FAILOVER.
    Switchover,
    /// REPLICAOF NO ONE by hand.
    Promote(Role),
    /// REPLICAOF by hand: the first follows the second.
    Follow(Role, Role),
    /// SENTINEL RESET on this daemon.
    Reset(usize),
    AddNode,
    /// Stops a replica for good, and lets the daemons forget it.
    RemoveNode,
    /// Starts a replica of A with a replica of its own, and a daemon that monitors them under another name.
    AddSecondFleet,
    /// Ends all faults, waits for one primary, and reads its data.
    Check,
}

pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) persistence: Persistence,
    pub(super) steps: Vec<Step>,
    random: StdRng,
}

impl Plan {
    pub(super) fn from_seed(seed: u64) -> Self {
        use Persistence::{Aof, Nothing, Rdb};
        let mut random = StdRng::seed_from_u64(seed);
        let persistence = [Rdb, Rdb, Aof, Aof, Nothing][random.random_range(0..5)];
        let mut plan = Self { seed, persistence, steps: Vec::new(), random };
        let mut has_added = false;
        for is_last in [false, true] {
            plan.steps.push(Step::Begin);
            if persistence == Rdb && (plan.steps.len() == 1 || plan.chance(20)) {
                plan.steps.push(Step::Save);
            }
            plan.write(Named);
            match plan.random.random_range(0..20) {
                0..3 => plan.cut(),
                3..6 => plan.set_up_again(),
                6..8 => plan.promote_survivor(),
                8 => plan.change_roles(),
                9 => plan.reset(),
                10..12 if !has_added => {
                    has_added = true;
                    plan.replace_node();
                }
                // Afterwards the group's daemons could promote a node of the second fleet.
                12..15 if is_last => plan.second_fleet(),
                _ => plan.restart(),
            }
            plan.steps.push(Step::Check);
        }
        plan
    }

    fn chance(&mut self, percent: u32) -> bool {
        self.random.random_ratio(percent, 100)
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.random.random_range(0..all.len())]
    }

    fn write(&mut self, role: Role) {
        let change = self.pick(&[Change::Add, Change::Overwrite, Change::Delete, Change::Delete]);
        self.steps.push(Step::Write(role, change));
    }

    fn wait_and_write(&mut self) {
        self.steps.push(Step::Wait);
        self.write(Named);
    }

    fn kill(&mut self, roles: &[Role]) {
        self.steps.push(Step::Kill(roles.iter().copied().map(Party::Node).collect()));
    }

    fn restart(&mut self) {
        // A server remembers two replication ids. After two promotions, none of them is the snapshot's.
        if self.persistence == Persistence::Rdb && self.chance(25) {
            for _ in 0..2 {
                self.steps.extend([Step::Switchover, Step::Check, Step::Begin]);
            }
            self.write(Named);
        }
        if self.chance(40) {
            self.steps.push(Step::Cut(Party::Node(A), Party::Node(C)));
            self.write(Named);
        }
        let roles = self.pick::<&[Role]>(&[&[A], &[A], &[A, B], &[A, B], &[A, C], &[B, C], &[A, B, C]]);
        let mut parties: Vec<Party> = roles.iter().copied().map(Party::Node).collect();
        if self.chance(35) {
            parties.extend((0..roles.len()).map(Party::Daemon));
        }
        self.steps.push(Step::Kill(parties.clone()));
        if self.chance(20) {
            let role = self.pick(roles);
            self.steps.push(Step::Erase(role));
        }
        parties.shuffle(&mut self.random);
        let late = self.random.random_range(0..2 * parties.len());
        for (index, party) in parties.into_iter().enumerate() {
            if index == late {
                self.wait_and_write();
            }
            self.steps.push(Step::Start(party));
        }
    }

    fn cut(&mut self) {
        let mut all: Vec<Party> = (0..DAEMONS).map(Party::Daemon).chain([B, C].map(Party::Node)).collect();
        if self.chance(40) {
            all.retain(|_| self.chance(30));
            all.push(Party::Node(A));
            self.steps.push(Step::Isolate(all));
        } else {
            while let Some(one) = all.pop() {
                let others = all.iter().map(|other| (*other, 15)).chain([(Party::Node(A), 50)]);
                for (other, percent) in others {
                    if self.chance(percent) {
                        self.steps.push(Step::Cut(other, one));
                    }
                }
            }
        }
        self.write(A);
        self.wait_and_write();
        if self.chance(30) {
            self.kill(&[Named]);
            self.wait_and_write();
        }
    }

    fn set_up_again(&mut self) {
        let role = self.pick(&[First, First, First, A, C]);
        let machine = [Party::Node(role), Party::Daemon(0)];
        self.steps.push(Step::Kill(machine.to_vec()));
        self.wait_and_write();
        if self.chance(70) {
            self.steps.push(Step::Erase(role));
        }
        if self.chance(70) {
            self.steps.push(Step::Isolate(machine.to_vec()));
        }
        self.steps.extend(machine.map(Step::FirstFile));
        self.steps.extend(machine.map(Step::Start));
        self.write(role);
    }

    /// Only one replica is up, and a person promotes it unless the daemons have done so.
    fn promote_survivor(&mut self) {
        if self.chance(70) {
            self.kill(&[A, B, C]);
            self.steps.extend([Step::Sleep(7), Step::Start(Party::Node(B)), Step::Wait]);
        } else {
            self.kill(&[A, C]);
        }
        self.steps.extend([Step::Promote(B), Step::Sleep(5)]);
        self.write(B);
    }

    fn change_roles(&mut self) {
        match self.random.random_range(0..3) {
            0 => self.steps.push(Step::Follow(C, B)),
            1 => self.steps.push(Step::Promote(B)),
            _ => self.steps.extend([Step::Promote(B), Step::Follow(A, B), Step::Follow(C, B)]),
        }
        self.write(B);
        self.wait_and_write();
    }

    fn reset(&mut self) {
        let (role, daemons) = (self.pick(&[A, A, B]), self.pick(&[1, DAEMONS]));
        self.kill(&[role]);
        // If all daemons forgot a replaced primary, it would stay a primary with any of them.
        if daemons == 1 && self.chance(50) {
            self.wait_and_write();
        }
        self.steps.extend((0..daemons).map(Step::Reset));
        self.wait_and_write();
    }

    fn replace_node(&mut self) {
        self.steps.push(Step::AddNode);
        self.write(Named);
        if self.chance(50) {
            self.kill(&[A]);
            self.wait_and_write();
        }
        if self.chance(70) {
            self.steps.extend([Step::Check, Step::Begin, Step::RemoveNode]);
            self.write(Named);
        }
    }

    fn second_fleet(&mut self) {
        self.steps.extend([Step::AddSecondFleet, Step::Sleep(15), Step::Isolate(vec![Party::SecondFleet])]);
        self.steps.push(Step::Sleep(10));
        self.write(Named);
        self.steps.extend([Step::Heal, Step::Sleep(20)]);
    }
}
