//! The plans: few combinations that together have each pair of values.

use std::collections::BTreeSet;
use std::ops::Range;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

/// Declares the values of one column, and their list.
macro_rules! column {
    ($(#[$about:meta])* $name:ident { $($(#[$doc:meta])* $value:ident),+ }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum $name { $($(#[$doc])* $value),+ }

        impl $name {
            const ALL: &[Self] = &[$(Self::$value),+];
        }
    };
}

column!(Persistence {
    /// Only the replicas have a file, from their first synchronization.
    Off,
    Snapshots,
    EverySecond,
    Always
});

column!(
    /// What the primary finds when it starts again.
    Files {
        Fresh,
        /// They lack the last seconds. With snapshots, so do those of the replicas.
        Old,
        /// The last second is missing, and the file ends inside a command.
        Truncated,
        /// Each node has rewritten its file while the client wrote.
        Rewritten,
        /// It was still writing its first file, so the disk has one from earlier.
        FirstRewrite,
        Lost
    }
);

column!(Stop {
    Clean,
    Killed,
    /// The machine closes no connection.
    Vanished
});

column!(
    /// Which nodes stop, and in which order.
    Who { Primary, PrimaryThenReplica, ReplicaThenPrimary, PrimaryThenAll, AllThenPrimary }
);

column!(
    /// When the primary is back. Replicas return at once.
    Return {
        AtOnce,
        Late,
        Never,
        /// At once, but it loads for longer than `down-after-milliseconds`.
        Loading
    }
);

column!(Daemons { Running, Restarted });

column!(Data {
    Growing,
    /// The values change, and the number of keys doesn't.
    Changing,
    /// The keys are deleted, the last ones just before the primary stops.
    Drained,
    /// The client's commands change nothing in the last seconds before the primary stops.
    Idle
});

column!(
    /// The last replica is the special one.
    Group { Two, Three, PriorityZero, CutOff }
);

const SIZES: [usize; 8] = [
    Persistence::ALL.len(),
    Files::ALL.len(),
    Stop::ALL.len(),
    Who::ALL.len(),
    Return::ALL.len(),
    Daemons::ALL.len(),
    Data::ALL.len(),
    Group::ALL.len(),
];

/// The index of the value in each column.
type Row = [usize; SIZES.len()];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) persistence: Persistence,
    pub(super) files: Files,
    pub(super) stop: Stop,
    pub(super) who: Who,
    pub(super) back: Return,
    pub(super) daemons: Daemons,
    pub(super) data: Data,
    pub(super) group: Group,
}

impl Plan {
    const fn of(row: Row) -> Self {
        Self {
            persistence: Persistence::ALL[row[0]],
            files: Files::ALL[row[1]],
            stop: Stop::ALL[row[2]],
            who: Who::ALL[row[3]],
            back: Return::ALL[row[4]],
            daemons: Daemons::ALL[row[5]],
            data: Data::ALL[row[6]],
            group: Group::ALL[row[7]],
        }
    }

    pub(super) fn name(self) -> String {
        let Self { persistence, files, stop, who, back, daemons, data, group } = self;
        format!("{persistence:?}-{files:?}-{stop:?}-{who:?}-{back:?}-{daemons:?}-{data:?}-{group:?}")
    }

    pub(super) fn parse(name: &str) -> Result<Self, String> {
        let found = rows().into_iter().map(Self::of).find(|plan| plan.name() == name);
        found.ok_or_else(|| format!("no plan has this name; one is {}", Self::of(rows()[0]).name()))
    }

    pub(super) const fn appends(self) -> bool {
        matches!(self.persistence, Persistence::EverySecond | Persistence::Always)
    }

    fn is_possible(self) -> bool {
        let has_such_files = match self.files {
            Files::Lost => self.back != Return::Loading,
            Files::Fresh | Files::Old => self.persistence != Persistence::Off,
            Files::Truncated => self.persistence == Persistence::EverySecond,
            Files::Rewritten | Files::FirstRewrite => self.appends(),
        };
        let stops_one_replica = matches!(self.who, Who::PrimaryThenReplica | Who::ReplicaThenPrimary);
        has_such_files && !(stops_one_replica && self.group == Group::Two)
    }

    pub(super) fn nodes(self) -> usize {
        if self.group == Group::Two { 2 } else { 3 }
    }

    /// The replicas that may be promoted.
    pub(super) fn candidates(self) -> Range<usize> {
        if self.group == Group::PriorityZero { 1..2 } else { 1..self.nodes() }
    }

    pub(super) fn stops(self, node: usize) -> bool {
        self.order().contains(&node)
    }

    /// Whether this replica loses its link before the primary stops.
    pub(super) fn unlinks_early(self, node: usize) -> bool {
        let is_cut_off = self.group == Group::CutOff && node == 2;
        let replicas_stop_first = matches!(self.who, Who::ReplicaThenPrimary | Who::AllThenPrimary);
        is_cut_off || (replicas_stop_first && self.stops(node))
    }

    /// The nodes in the order in which they stop. The primary is node 0.
    pub(super) fn order(self) -> Vec<usize> {
        match self.who {
            Who::Primary => vec![0],
            Who::PrimaryThenReplica => vec![0, 1],
            Who::ReplicaThenPrimary => vec![1, 0],
            Who::PrimaryThenAll => (0..self.nodes()).collect(),
            Who::AllThenPrimary => (0..self.nodes()).rev().collect(),
        }
    }
}

fn rows() -> Vec<Row> {
    let row = |mut number: usize| {
        SIZES.map(|size| {
            let value = number % size;
            number /= size;
            value
        })
    };
    (0..SIZES.iter().product()).map(row).filter(|row| Plan::of(*row).is_possible()).collect()
}

fn pairs(row: Row) -> impl Iterator<Item = [usize; 4]> {
    (0..row.len()).flat_map(move |one| (0..one).map(move |other| [one, row[one], other, row[other]]))
}

/// Plans that together have each possible pair. Each seed gives other ones.
pub(super) fn all_pairs(seed: u64) -> Vec<Plan> {
    /// The next plan is the best of this many.
    const SAMPLE: usize = 2000;
    let (mut rows, mut random) = (rows(), StdRng::seed_from_u64(seed));
    let mut open: BTreeSet<[usize; 4]> = rows.iter().copied().flat_map(pairs).collect();
    let mut plans = Vec::new();
    while !open.is_empty() {
        let gain = |row: &Row| pairs(*row).filter(|pair| open.contains(pair)).count();
        rows.shuffle(&mut random);
        let best = rows.iter().copied().filter(|row| gain(row) > 0).take(SAMPLE).max_by_key(gain).unwrap();
        for pair in pairs(best) {
            open.remove(&pair);
        }
        plans.push(Plan::of(best));
    }
    plans
}
