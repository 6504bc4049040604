//! The state of the data nodes, daemons and the writer, and the picture that shows it.

use super::processes::{COUNT, Map, Place};
use super::text::{Glyphs, Line, Tone, grouped};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum NodeState {
    /// No reply yet.
    #[default]
    Starting,
    /// No reply any more.
    Down,
    Primary {
        /// Its replication offset.
        offset: u64,
    },
    Replica {
        /// Its primary's port.
        of: u16,
        /// Whether the link to the primary is up and the first copy is complete.
        linked: bool,
        /// Its replication offset.
        offset: u64,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum DaemonState {
    /// No reply yet.
    #[default]
    Starting,
    /// No reply any more.
    Down,
    /// Running.
    Watching {
        /// Port of the primary that it gives to clients.
        primary: u16,
        /// The group's flags in SENTINEL MASTER.
        flags: String,
        /// Number of known replicas.
        replicas: usize,
        /// Number of known other daemons.
        peers: usize,
    },
}

#[derive(Clone, Debug, Default)]
pub(super) struct WriterState {
    /// Whether it has been started.
    pub(super) running: bool,
    /// Number of acknowledged writes since the start.
    pub(super) acknowledged: u64,
    /// Port of the primary that acknowledged the last write; `None` while writes fail.
    pub(super) at: Option<u16>,
}

/// Everything that the picture shows.
#[derive(Clone, Debug)]
pub(super) struct Scene {
    /// Names and ports.
    pub(super) map: Map,
    /// States of `map.nodes`.
    pub(super) nodes: [NodeState; COUNT],
    /// States of `map.daemons`.
    pub(super) daemons: [DaemonState; COUNT],
    pub(super) writer: WriterState,
}

impl Scene {
    pub(super) fn new(map: Map) -> Self {
        Self { map, nodes: Default::default(), daemons: Default::default(), writer: WriterState::default() }
    }

    /// The primary that most daemons report; at the start the first node.
    pub(super) fn primary(&self) -> Place {
        let votes = |place: &Place| {
            let named = |state: &&DaemonState| matches!(state, DaemonState::Watching { primary, .. } if *primary == place.port);
            self.daemons.iter().filter(named).count()
        };
        // `rev`, because `max_by_key` returns the last of equal elements.
        self.map.nodes.iter().rev().copied().max_by_key(votes).unwrap_or(self.map.nodes[0])
    }

    /// Whether every daemon has `port` as the primary, and reports neither a failover nor a failure.
    pub(super) fn agreed_on(&self, port: u16) -> bool {
        self.daemons.iter().all(|state| {
            matches!(state, DaemonState::Watching { primary, flags, .. } if *primary == port && flags == "master")
        })
    }

    /// Whether every daemon knows all replicas and peers.
    pub(super) fn knows_all(&self) -> bool {
        self.daemons.iter().all(|state| {
            matches!(state, DaemonState::Watching { replicas, peers, .. } if *replicas == COUNT - 1 && *peers == COUNT - 1)
        })
    }

    /// Whether `primary` is the only primary and every other node replicates from it; `down` may be down.
    pub(super) fn all_follow(&self, primary: u16, down: Option<Place>) -> bool {
        self.map.nodes.iter().zip(&self.nodes).all(|(place, state)| match state {
            NodeState::Primary { .. } => place.port == primary,
            NodeState::Replica { of, linked, .. } => *of == primary && *linked,
            NodeState::Starting | NodeState::Down => Some(*place) == down,
        })
    }

    /// The picture: the daemons, then the primary, then the replicas.
    pub(super) fn draw(&self, glyphs: &Glyphs) -> Vec<Line> {
        let mut lines = vec![self.daemon_line(), bracket(glyphs)];
        let primary = self.primary();
        lines.push(self.primary_line(primary, glyphs));
        let others: Vec<Place> = self.map.nodes.iter().copied().filter(|node| *node != primary).collect();
        for (index, node) in others.iter().enumerate() {
            let branch = if index + 1 == others.len() { glyphs.corner } else { glyphs.tee };
            let head = Line::default().to(13).and(Tone::Dim, branch).and(Tone::Plain, " ");
            lines.push(self.node_text(head, *node, primary));
        }
        lines
    }

    fn daemon_line(&self) -> Line {
        let mut line = Line::default();
        for (index, (place, state)) in self.map.daemons.iter().zip(&self.daemons).enumerate() {
            line = line.to(2 + COLUMN * index).and(Tone::Strong, place.name);
            line = line.and(Tone::Dim, format!(" :{:<5} ", place.port));
            let (tone, text) = match state {
                DaemonState::Starting => (Tone::Dim, "starting"),
                DaemonState::Down => (Tone::Bad, "down"),
                DaemonState::Watching { flags, .. } if flags.contains("failover_in_progress") => {
                    (Tone::Wait, "fails over")
                }
                DaemonState::Watching { flags, .. } if flags.contains("o_down") => {
                    (Tone::Bad, "agreed: down")
                }
                DaemonState::Watching { flags, .. } if flags.contains("s_down") => {
                    (Tone::Bad, "reports it down")
                }
                DaemonState::Watching { .. } => (Tone::Good, "watching"),
            };
            line = line.and(tone, text);
        }
        line
    }

    fn primary_line(&self, primary: Place, glyphs: &Glyphs) -> Line {
        let head = if self.writer.running {
            Line::default().to(2).and(Tone::Strong, "writer").and(Tone::Dim, format!(" {} ", glyphs.arrow))
        } else {
            Line::default()
        };
        let line = self.node_text(head.to(13), primary, primary);
        if !self.writer.running {
            return line;
        }
        let line = line.to(45).and(Tone::Plain, grouped(self.writer.acknowledged)).and(Tone::Dim, " writes");
        match self.writer.at {
            Some(at) if at == primary.port => line.and(Tone::Good, " acknowledged"),
            Some(at) => line.and(Tone::Wait, format!(", now at {}", self.map.name_at(at))),
            None => line.and(Tone::Bad, ", new ones fail"),
        }
    }

    fn node_text(&self, head: Line, node: Place, primary: Place) -> Line {
        let state =
            self.map.nodes.iter().zip(&self.nodes).find(|(place, _)| **place == node).map(|(_, state)| state);
        let line = head.and(Tone::Strong, node.name).and(Tone::Dim, format!(" :{:<5} ", node.port));
        match state.unwrap_or(&NodeState::Starting) {
            NodeState::Starting => line.and(Tone::Dim, "starting"),
            NodeState::Down => line.and(Tone::Bad, "DOWN"),
            NodeState::Primary { .. } => line.and(Tone::Good, "PRIMARY"),
            NodeState::Replica { of, linked: true, offset } => {
                let line = line.and(Tone::Good, "replica");
                let line = if *of == primary.port {
                    line
                } else {
                    line.and(Tone::Wait, format!(" of {}", self.map.name_at(*of)))
                };
                line.and(Tone::Dim, self.lag(*of, *offset))
            }
            NodeState::Replica { of, linked: false, .. } => {
                line.and(Tone::Wait, format!("replica of {}, not linked", self.map.name_at(*of)))
            }
        }
    }

    /// How many bytes a replica is behind its primary, if that is running.
    fn lag(&self, of: u16, offset: u64) -> String {
        let index = self.map.nodes.iter().position(|node| node.port == of);
        match index.map(|index| &self.nodes[index]) {
            Some(NodeState::Primary { offset: ahead }) => match ahead.saturating_sub(offset) {
                0..BETWEEN_REPLIES => ", in step".to_owned(),
                behind => format!(", {} kB behind", grouped(behind / 1000)),
            },
            Some(NodeState::Starting | NodeState::Down | NodeState::Replica { .. }) | None => String::new(),
        }
    }
}

/// Bytes that the writer may send between the INFO of the primary and that of the replica. A smaller
/// difference doesn't show that the replica is behind.
const BETWEEN_REPLIES: u64 = 20_000;
/// Columns between two daemons.
const COLUMN: usize = 26;

/// The bracket between the daemons and the group.
fn bracket(glyphs: &Glyphs) -> Line {
    let [left, middle, right, between] = glyphs.bracket;
    let rule = between.repeat(COLUMN - 1);
    Line::default().to(3).and(Tone::Dim, format!("{left}{rule}{middle}{rule}{right}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::demo::text::WIDTH;

    fn scene() -> Scene {
        let place = |name, port| Place { name, port, admin: None };
        let mut scene = Scene::new(Map {
            nodes: [place("n1", 7001), place("n2", 7002), place("n3", 7003)],
            daemons: [place("v1", 26_001), place("v2", 26_002), place("v3", 26_003)],
        });
        let replica = |offset| NodeState::Replica { of: 7001, linked: true, offset };
        scene.nodes = [NodeState::Primary { offset: 1_500_000 }, replica(1_499_900), replica(400)];
        scene.daemons = std::array::from_fn(|_| DaemonState::Watching {
            primary: 7001,
            flags: "master".to_owned(),
            replicas: 2,
            peers: 2,
        });
        scene.writer = WriterState { running: true, acknowledged: 12_345, at: Some(7001) };
        scene
    }

    fn drawn(scene: &Scene) -> String {
        let lines = scene.draw(&Glyphs::ASCII);
        assert!(lines.iter().all(|line| line.width() <= WIDTH), "{lines:?}");
        lines.iter().map(|line| line.render(false) + "\n").collect()
    }

    #[test]
    fn a_healthy_group() {
        let expected = "
  v1 :26001 watching        v2 :26002 watching        v3 :26003 watching
   `-------------------------+-------------------------'
  writer --> n1 :7001  PRIMARY               12,345 writes acknowledged
             |-> n2 :7002  replica, in step
             `-> n3 :7003  replica, 1,499 kB behind
";
        assert_eq!(format!("\n{}", drawn(&scene())), expected);
    }

    #[test]
    fn a_group_in_failover() {
        let mut scene = scene();
        scene.nodes[0] = NodeState::Down;
        scene.nodes[1] = NodeState::Primary { offset: 1500 };
        scene.writer.at = None;
        for state in &mut scene.daemons {
            if let DaemonState::Watching { flags, .. } = state {
                *flags = "s_down,o_down,master".to_owned();
            }
        }
        let expected = "
  v1 :26001 agreed: down    v2 :26002 agreed: down    v3 :26003 agreed: down
   `-------------------------+-------------------------'
  writer --> n1 :7001  DOWN                  12,345 writes, new ones fail
             |-> n2 :7002  PRIMARY
             `-> n3 :7003  replica of n1, not linked
";
        scene.nodes[2] = NodeState::Replica { of: 7001, linked: false, offset: 200 };
        assert_eq!(format!("\n{}", drawn(&scene)), expected);
        assert!(!scene.agreed_on(7001));
    }

    #[test]
    fn conditions_need_all_nodes_and_daemons() {
        let mut scene = scene();
        assert!(scene.knows_all() && scene.agreed_on(7001) && scene.all_follow(7001, None));
        assert_eq!(scene.primary().name, "n1");
        scene.nodes[2] = NodeState::Down;
        assert!(!scene.all_follow(7001, None));
        assert!(scene.all_follow(7001, Some(scene.map.nodes[2])));
        scene.daemons[1] =
            DaemonState::Watching { primary: 7002, flags: "master".to_owned(), replicas: 1, peers: 2 };
        assert!(!scene.knows_all() && !scene.agreed_on(7001) && !scene.agreed_on(7002));
    }
}
