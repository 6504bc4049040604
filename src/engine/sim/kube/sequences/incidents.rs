//! The incidents of a sequence. Each begins with a whole group, and says which writes the default mode must keep.

use std::time::Duration;

use super::{SIZE, Sequence, file};
use crate::sim::kube::world::PORT;

impl Sequence {
    pub(super) fn cause_incident(&mut self, is_last: bool) {
        let (name, play): (_, fn(&mut Self)) = match self.world.rng.below(20) {
            0..2 => ("a cut", Self::cut),
            2..4 => ("a machine is set up again", Self::set_up_again),
            4..6 => ("the only running replica is promoted by hand", Self::promote_survivor),
            6 => ("REPLICAOF by hand", Self::change_roles),
            7 => ("SENTINEL RESET", Self::reset),
            8 | 9 if self.members.len() == 3 => ("a node is added", Self::add_node),
            8..14 if self.members.len() > 3 => ("a node is removed", Self::remove_node),
            10 | 11 if !is_last => ("two switchovers", Self::switch_twice),
            // Afterwards the group's daemons could promote a node of the second fleet.
            10 | 11 if self.has_votes => ("a second fleet", Self::add_second_fleet),
            _ => ("restarts", Self::restart),
        };
        let members = &self.members;
        self.world.note(|| format!("--- incident: {name}; nodes {members:?}"));
        if self.world.rng.chance(200) {
            self.save();
        }
        self.write_for_good(self.members[0]);
        play(self);
    }

    /// The primary and two replicas.
    fn roles(&self) -> [usize; 3] {
        [0, 1, 2].map(|at| self.members[at])
    }

    fn ip(&self, node: usize) -> String {
        self.world.pods[node].ip.clone()
    }

    fn hosts(&self) -> Vec<String> {
        let daemons = self.world.daemons.iter().map(|daemon| daemon.ip.clone());
        daemons.chain(self.world.pods.iter().map(|pod| pod.ip.clone())).collect()
    }

    fn isolate(&mut self, side: &[String]) {
        for other in self.hosts().iter().filter(|host| !side.contains(host)) {
            side.iter().for_each(|one| self.world.cut_path(one, other));
        }
    }

    /// A write that the default mode must keep, too.
    fn write_for_good(&mut self, node: usize) {
        let write = self.write(node);
        self.required.extend(write.filter(|_| !self.is_strict));
    }

    /// Gives the daemons time for a failover. Returns the node that they name then.
    fn wait(&mut self) -> usize {
        self.sleep(8);
        self.named_by(2).unwrap_or(self.members[0])
    }

    fn replicaof(&mut self, node: usize, primary: Option<usize>) {
        let [host, port] =
            primary.map_or(["NO", "ONE"].map(str::to_owned), |it| [self.ip(it), PORT.to_string()]);
        self.world.note(|| format!("--- a person sends REPLICAOF {host} {port} to redis-{node}"));
        self.required = &self.required & &self.held(primary.unwrap_or(node));
        self.world.ask_node(node, &["SLAVEOF", &host, &port]);
    }

    fn restart(&mut self) {
        let [a, b, c] = self.roles();
        if self.world.rng.chance(400) {
            self.world.cut_path(&self.ip(a), &self.ip(c));
            self.write(a);
        }
        let choices: [&[usize]; 7] = [&[a], &[a], &[a, b], &[a, b], &[a, c], &[b, c], &[a, b, c]];
        let mut nodes = choices[self.world.rng.index(choices.len())].to_vec();
        let mut daemons = if self.world.rng.chance(300) { nodes.len() } else { 0 };
        (0..daemons).for_each(|daemon| self.world.kill_daemon(daemon));
        for &node in &nodes {
            let erases = self.world.rng.chance(100);
            self.kill(node, erases);
        }
        self.after_tied_mark = self.writes_after_tied_mark();
        // The default mode needs a node that kept running, and a quorum that saw the primary before its restart.
        if !self.is_strict && (nodes.len() == self.members.len() || daemons > 1) {
            self.required = nodes.iter().fold(self.required.clone(), |kept, node| &kept & &self.held(*node));
        }
        while !nodes.is_empty() {
            if self.world.rng.chance(250) {
                let named = self.wait();
                self.write(named);
            }
            let (node, pause) = (nodes.remove(self.world.rng.index(nodes.len())), self.world.rng.below(300));
            self.world.run_for(Duration::from_millis(pause));
            self.world.start_container(node, false);
            if daemons > 0 {
                daemons -= 1;
                self.world.start_daemon(daemons, SIZE);
            }
        }
    }

    fn cut(&mut self) {
        let (mut hosts, primary) = (self.hosts(), self.ip(self.members[0]));
        while let Some(one) = hosts.pop() {
            for other in &hosts {
                if self.world.rng.chance(if one == primary || *other == primary { 600 } else { 150 }) {
                    self.world.cut_path(&one, other);
                }
            }
        }
        self.write(self.members[0]);
        let named = self.wait();
        self.write(named);
    }

    fn set_up_again(&mut self) {
        let node = if self.world.rng.chance(700) { 0 } else { self.members[0] };
        let erases = self.world.rng.chance(700);
        self.kill(node, erases);
        self.world.kill_daemon(0);
        let named = self.wait();
        self.write_for_good(named);
        if self.world.rng.chance(700) {
            self.isolate(&[self.ip(node), self.world.daemons[0].ip.clone()]);
        }
        self.world.pods[node].durable.replica_of = (node != 0).then(|| (self.ip(0), PORT));
        self.world.start_container(node, false);
        self.set_up_daemon(0);
        self.write(node);
        self.sleep(1);
    }

    fn promote_survivor(&mut self) {
        let [_, survivor, _] = self.roles();
        self.members.clone().into_iter().for_each(|node| self.kill(node, false));
        self.sleep(3);
        self.world.start_container(survivor, false);
        self.wait();
        self.replicaof(survivor, None);
        self.sleep(5);
        self.write_for_good(survivor);
    }

    fn change_roles(&mut self) {
        let [a, b, c] = self.roles();
        let choices: [&[_]; 3] = [&[(c, Some(b))], &[(b, None)], &[(b, None), (a, Some(b)), (c, Some(b))]];
        for &(node, primary) in choices[self.world.rng.index(choices.len())] {
            self.replicaof(node, primary);
        }
        let named = self.wait();
        self.write(named);
    }

    /// Only strict mode has a record of the nodes that all daemons have forgotten.
    fn reset(&mut self) {
        self.kill(self.members[0], false);
        let pause = self.world.rng.below(4);
        self.sleep(pause);
        for daemon in 0..if self.is_strict { SIZE } else { 1 } {
            self.world.command(daemon, &["SENTINEL", "RESET", "g"]);
        }
        let named = self.wait();
        self.write_for_good(named);
    }

    fn add_node(&mut self) {
        let node = self.world.add_pod(Some(self.ip(self.members[0])));
        self.members.push(node);
        if self.world.rng.chance(500) {
            // With votes, the default mode finds a replica only in the primary's next INFO.
            let pause = if self.has_votes && !self.is_strict { 11 } else { self.world.rng.range(2, 7) };
            self.sleep(pause);
            self.kill(self.members[0], false);
            let named = self.wait();
            self.write_for_good(named);
        }
    }

    /// The first node stays, because the first files name it.
    fn remove_node(&mut self) {
        let node = self.members.remove(if self.members[1] == 0 { 2 } else { 1 });
        self.world.delete_pod(node);
        self.sleep(3);
        let address = format!("{}:{PORT}", self.ip(node));
        for daemon in (0..SIZE).filter(|_| self.has_votes) {
            self.world.command(daemon, &["SENTINEL", "FORGET", "g", &address]);
        }
    }

    /// Afterwards no node remembers the replication id of the snapshots.
    fn switch_twice(&mut self) {
        for _ in 0..2 {
            self.world.command(0, &["SENTINEL", "FAILOVER", "g"]);
            let named = self.wait();
            self.write_for_good(named);
        }
    }

    /// Its daemon monitors a replica of the group under another name.
    fn add_second_fleet(&mut self) {
        let primary = self.members[0];
        let first = self.world.add_pod(Some(self.ip(primary)));
        self.sleep(6);
        let second = self.world.add_pod(Some(self.ip(first)));
        let daemon = self.world.add_daemon();
        let mut settings = file(&self.world, daemon);
        let group = &mut settings.groups[0];
        (group.name, group.primary.host, group.quorum) = ("standby".into(), self.ip(first), 1);
        group.known_sentinels.clear();
        self.world.daemons[daemon].file = Some(settings);
        self.world.start_daemon(daemon, 1);
        self.sleep(15);
        self.isolate(&[self.ip(first), self.ip(second), self.world.daemons[daemon].ip.clone()]);
        self.sleep(8);
        self.write_for_good(primary);
        self.world.cut.clear();
        if self.run_to(20, |it| !it.is_primary(primary)) {
            self.world
                .rules
                .break_rule("a second fleet leaves the primary unchanged", format!("redis-{primary}"));
        }
    }
}
