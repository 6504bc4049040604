//! Tests of which data is kept and which is replaced.

use std::time::Duration;

use super::tests_world::{NOWHERE, World, config, instance, status};
use super::{FailoverMachine, Input, Listed, NodeStatus, Role};
use crate::types::ids::PodUid;
use crate::types::time::Time;

impl World {
    /// Lets time pass in steps of 50 ms.
    pub(super) fn pass(&mut self, member: &mut FailoverMachine, period: Duration) {
        let end = self.now + period;
        while self.now < end {
            self.now = self.now + Duration::from_millis(50);
            self.feed(member, Input::Tick);
        }
    }

    /// A member that has waited for a claim's time without seeing a Lease.
    fn member_without_lease(&mut self) -> FailoverMachine {
        self.lease = None;
        let mut member = FailoverMachine::new(config("m"));
        let listed = self.listed();
        self.feed(&mut member, listed);
        self.feed(&mut member, Input::Seen(None));
        self.now = Time::from_millis(5001);
        self.feed(&mut member, Input::Tick);
        member
    }

    pub(super) fn logged(&self, line: &str) -> bool {
        self.log.iter().any(|known| known.starts_with(line))
    }
}

#[test]
fn a_loading_node_does_not_follow_an_empty_one() {
    let mut world = World::new();
    world.nodes.remove(&PodUid::from("c"));
    let mut a = status("a1", Some(NOWHERE), 0);
    (a.empty, a.replication_id) = (true, "x".to_owned());
    // b has just begun to load its file.
    let mut b = status("b1", Some(NOWHERE), 0);
    (b.busy, b.empty) = (true, true);
    world.nodes.insert(PodUid::from("a"), a);
    world.nodes.insert(PodUid::from("b"), b);
    let mut member = world.member_without_lease();
    world.pass(&mut member, Duration::from_secs(2));
    assert!(member.claimed().is_some());
    assert!(!world.logged("a Promote") && !world.logged("b Follow"), "{:?}", world.log);
}

#[test]
fn a_node_with_data_does_not_follow_an_empty_primary() {
    let mut world = World::new();
    world.nodes.get_mut(&PodUid::from("a")).unwrap().empty = true;
    world.nodes.get_mut(&PodUid::from("b")).unwrap().empty = true;
    // c was away while the others were emptied. First it still loads.
    let c = NodeStatus { role: Role::Replica { of: NOWHERE.to_owned() }, ..status("c2", None, 5) };
    for busy in [true, false] {
        world.nodes.insert(PodUid::from("c"), NodeStatus { busy, ..c.clone() });
        let mut member = world.member("m");
        world.feed(&mut member, Input::RolesDiffer(true));
        world.pass(&mut member, Duration::from_secs(2));
        assert_eq!(world.logged("c keeps its data"), !busy, "{:?}", world.log);
        assert!(!world.logged("c Follow") && world.lease().holder.is_none(), "{:?}", world.log);
    }
    // The administrator decides to keep c's data: the primary stops, and restarts empty.
    let empty = status("a2", Some(NOWHERE), 0);
    world.nodes.insert(PodUid::from("a"), NodeStatus { empty: true, ..empty });
    let mut member = world.member("m");
    let gathered = world.gathered();
    world.feed(&mut member, gathered);
    world.pass(&mut member, Duration::from_secs(2));
    assert_eq!(world.lease().primary.as_ref().unwrap().instance.pod, "c", "{:?}", world.log);
    assert!(world.logged("a Follow") && world.logged("b Follow"), "{:?}", world.log);
}

fn with_unknown_data(run_id: &str) -> NodeStatus {
    NodeStatus { replication_id: "another".to_owned(), ..status(run_id, None, 500) }
}

#[test]
fn another_database_under_the_same_labels_is_not_overwritten() {
    let mut world = World::new();
    world.nodes.insert(PodUid::from("d"), with_unknown_data("d1"));
    let mut member = world.member("m");
    world.feed(&mut member, Input::RolesDiffer(true));
    world.pass(&mut member, Duration::from_secs(2));
    assert!(!world.logged("d Follow") && world.logged("d holds unknown data"), "{:?}", world.log);
    assert_eq!(world.lease().holder, None, "the claim ends");
    // A failover doesn't add it to the group either.
    world.down.push("a");
    let (listed, gathered) = (world.listed(), world.gathered());
    world.feed(&mut member, listed);
    world.feed(&mut member, gathered);
    world.pass(&mut member, Duration::from_secs(2));
    assert_eq!(world.lease().epoch(), 8);
    assert!(!world.logged("d Follow") && !world.logged("d Promote"), "{:?}", world.log);
    let replicas = &world.lease().replicas;
    assert!(!replicas.allowed.contains(&PodUid::from("d")) && !replicas.names.contains("d"), "{replicas:?}");
}

/// Found by fleet simulation seed 188817: the group's nodes are empty, and no empty node is promoted while
/// another one has data. This was not reported.
#[test]
fn unknown_data_that_prevents_a_promotion_is_reported() {
    for down in [false, true] {
        let mut world = World::new();
        world.nodes.values_mut().for_each(|node| node.empty = true);
        world.nodes.insert(PodUid::from("d"), with_unknown_data("d1"));
        let mut member = world.member("m");
        if down {
            world.down.push("a");
            let (listed, gathered) = (world.listed(), world.gathered());
            world.feed(&mut member, listed);
            world.feed(&mut member, gathered);
        } else {
            world.feed(&mut member, Input::RolesDiffer(true));
        }
        world.pass(&mut member, Duration::from_secs(40));
        assert!(world.logged("d holds unknown data"), "{down}: {:?}", world.log);
        assert!(
            !world.logged("d Follow") && !world.log.iter().any(|line| line.contains("Promote")),
            "{:?}",
            world.log
        );
        assert_eq!(world.lease().epoch(), 7, "no node is promoted");
    }
}

#[test]
fn a_recorded_node_follows_whatever_its_history() {
    for recorded in ["uid", "name", "followed"] {
        let mut world = World::new();
        let Some(lease) = &mut world.lease else { panic!("the group has a Lease") };
        let node = match recorded {
            "uid" => {
                lease.replicas.allowed.insert(PodUid::from("b"));
                "b"
            }
            "name" => {
                lease.replicas.names.insert("b".to_owned());
                "b"
            }

            _ => "b",
        };
        let mut member = world.member("m");
        if recorded == "followed" {
            // This repairs c, finds that b follows the primary, and records b.
            world.nodes.get_mut(&PodUid::from("c")).unwrap().role = Role::Primary;
            world.feed(&mut member, Input::RolesDiffer(true));
            assert!(world.logged("c Follow"));
        }
        world.nodes.insert(PodUid::from(node), with_unknown_data("b2"));
        world.nodes.get_mut(&PodUid::from("a")).unwrap().role = Role::Primary;

        world.feed(&mut member, Input::RolesDiffer(true));
        world.pass(&mut member, Duration::from_secs(2));
        assert!(world.logged("b Follow"), "{recorded}: {:?}", world.log);
    }
}

#[test]
fn a_primary_that_started_empty_overwrites_no_data() {
    let mut world = World::new();
    let mut lease = world.lease.take().unwrap();
    lease.replicas.names = ["a", "b", "c"].map(str::to_owned).into();
    world.lease = Some(lease);
    let empty = |run_id: &str, of| NodeStatus {
        replication_id: format!("{run_id}s own"),
        empty: true,
        ..status(run_id, of, 0)
    };
    // a and b are empty; c doesn't exist.
    world.nodes.remove(&PodUid::from("c"));
    world.nodes.insert(PodUid::from("a"), empty("a2", Some(NOWHERE)));
    world.nodes.insert(PodUid::from("b"), empty("b2", Some(NOWHERE)));
    let mut member = world.member("m");
    let gathered = world.gathered();
    world.feed(&mut member, gathered);
    world.pass(&mut member, Duration::from_secs(40));
    assert_eq!(world.lease().epoch(), 8, "{:?}", world.log);
    let (uid, pod) =
        world.lease().primary.as_ref().map(|p| (p.instance.uid.clone(), p.instance.pod.clone())).unwrap();
    // A client has written to the new primary when c comes back with the group's data.
    world.nodes.get_mut(&uid).unwrap().empty = false;
    world.nodes.insert(PodUid::from("c"), status("c2", Some(NOWHERE), 8));
    let listed = world.listed();
    world.feed(&mut member, listed);
    world.feed(&mut member, Input::RolesDiffer(true));
    world.pass(&mut member, Duration::from_secs(2));
    assert!(!world.logged("c Follow") && world.logged("c holds unknown data"), "{pod}: {:?}", world.log);
}

#[test]
fn without_a_lease_a_pod_without_an_address_is_awaited() {
    let mut world = World::new();
    world.lease = None;
    (world.service.pod, world.service.epoch) = (String::new(), 0);
    world.nodes.retain(|uid, _| uid.as_str() == "a");
    let mut a = status("a1", Some(NOWHERE), 0);
    (a.empty, a.replication_id) = (true, "x".to_owned());
    world.nodes.insert(PodUid::from("a"), a);
    let Input::Nodes(mut listed) = world.listed() else { panic!("these are nodes") };
    let nowhere = Listed { pod: "b".to_owned(), address: String::new(), down: true, leaving: false };
    listed.insert(PodUid::from("b"), nowhere);
    let mut member = FailoverMachine::new(config("m"));
    world.feed(&mut member, Input::Nodes(listed));
    world.feed(&mut member, Input::Seen(None));
    world.pass(&mut member, Duration::from_secs(20));
    assert!(member.claimed().is_some() && !world.logged("a Promote"), "{:?}", world.log);
    // b gets an address, and has data.
    world.nodes.insert(PodUid::from("b"), status("b1", Some(NOWHERE), 9));
    let listed = world.listed();
    world.feed(&mut member, listed);
    world.pass(&mut member, Duration::from_secs(1));
    assert_eq!(world.lease().primary.as_ref().unwrap().instance, instance("b"));
}

#[test]
fn a_primary_without_replicas_is_not_chosen_over_other_data() {
    // a started as a primary with an old file. b and c hold the group's data.
    for (follows, remembered) in [(false, false), (false, true), (true, false)] {
        let mut world = World::new();
        world.nodes.insert(PodUid::from("a"), with_unknown_data("a2"));
        for node in ["b", "c"] {
            let at = if follows && node == "c" { "a:6379" } else { NOWHERE };
            world.nodes.insert(PodUid::from(node), status(&format!("{node}1"), Some(at), 9));
        }
        let mut member = if remembered { world.member("m") } else { FailoverMachine::new(config("m")) };
        world.lease = None;
        let listed = world.listed();
        world.feed(&mut member, listed);
        world.feed(&mut member, Input::Seen(None));
        world.pass(&mut member, Duration::from_secs(6));
        let first = world.log.iter().find(|line| line.ends_with("diverged") || line.starts_with("switched"));
        let found = match (follows, remembered) {
            (true, _) => world.logged("switched a 1007"),
            (_, true) => world.logged("switched b 1007"),
            (false, false) => world.logged("diverged") && world.lease().primary.is_none(),
        };
        assert!(found, "{follows} {remembered} {first:?}: {:?}", world.log);
    }
}

#[test]
fn diverged_data_is_checked_every_minute() {
    let mut world = World::new();
    world.nodes.insert(PodUid::from("b"), with_unknown_data("b1"));
    let mut member = world.member_without_lease();
    assert_eq!(world.lease().holder, None);
    let mut second = world.member("n");
    for _ in 0..600 {
        world.now = world.now + Duration::from_secs(1);
        for member in [&mut member, &mut second] {
            let shown = Input::Seen(world.shown());
            world.feed(member, shown);
            world.feed(member, Input::Tick);
        }
    }
    let seen = world.log.iter().filter(|line| *line == "diverged").count();
    assert!((10..=15).contains(&seen), "{seen} times in ten minutes");
    // An administrator has removed the data of one of them.
    let b = world.nodes.get_mut(&PodUid::from("b")).unwrap();
    b.empty = true;
    let shown = Input::Seen(world.shown());
    world.feed(&mut member, shown);
    world.pass(&mut member, Duration::from_secs(61));
    assert_eq!(world.lease().primary.as_ref().unwrap().instance, instance("a"), "{:?}", world.log);
    assert!(world.logged("b Follow"));
}

#[test]
fn an_empty_replica_is_promoted_after_the_wait_also_beside_one_with_priority_0() {
    for (has_waited, c_is_empty, primary) in
        [(false, true, "a"), (false, false, "a"), (true, false, "b"), (true, true, "b")]
    {
        let mut world = World::new();
        world.down.push("a");
        for (pod, empty, priority) in [("b", true, 100), ("c", c_is_empty, 0)] {
            let status = world.nodes.get_mut(&PodUid::from(pod)).unwrap();
            (status.empty, status.priority) = (empty, priority);
            (status.linked, status.was_linked) = (false, !empty);
            if empty {
                status.replication_id = format!("of {pod}");
            }
        }
        let mut member = world.member("m");
        member.set_wait_over(has_waited);
        world.feed(&mut member, world.gathered());
        assert_eq!(world.lease().primary.as_ref().unwrap().instance.pod, primary);
    }
}

#[test]
fn a_restarted_primary_is_replaced_only_by_a_replica_with_more_writes() {
    for (offset, primary) in [(8, "b"), (9, "a"), (90, "a")] {
        let mut world = World::new();
        world.nodes.insert(PodUid::from("a"), status("a2", Some(NOWHERE), offset));
        let mut member = world.member("m");
        world.feed(&mut member, world.gathered());
        assert_eq!(world.lease().epoch(), 8);
        assert_eq!(world.lease().primary.as_ref().unwrap().instance.pod, primary);
    }
}

#[test]
fn before_the_first_strict_record_the_priority_costs_no_write() {
    for (is_set, primary) in [(false, "c"), (true, "b")] {
        let mut world = World::new();
        world.down.push("a");
        world.nodes.get_mut(&PodUid::from("c")).unwrap().priority = 1;
        let mut member = world.member("m");
        member.knows().limits.wants_strict = is_set;
        world.feed(&mut member, world.gathered());
        assert_eq!(world.lease().primary.as_ref().unwrap().instance.pod, primary);
    }
}
