//! Tests of replicas that had lost the primary before it stopped.

use std::time::Duration;

use super::linked::LinkList;
use super::tests_world::{NOWHERE, World, status};
use super::{Input, NodeStatus};
use crate::engine::fence::messages::{Details, Lag};
use crate::engine::state::life::Earlier;
use crate::protocol::copy::Place;
use crate::types::ids::PodUid;

impl World {
    /// All Pods have held the group's data, and these were linked last.
    fn with_links(linked: Option<&[&str]>) -> Self {
        let mut world = Self::new();
        let lease = world.lease.as_mut().unwrap();
        lease.replicas.names = ["a", "b", "c"].map(str::to_owned).into();
        lease.set_linked(
            Some(LinkList::WithMarks),
            linked.map(|pods| pods.iter().map(ToString::to_string).collect()),
        );
        world
    }

    /// The Pod starts from an append-only file.
    fn restart(&mut self, pod: &'static str) {
        let file = status(&format!("{pod}2"), Some(NOWHERE), 0);
        self.nodes.insert(PodUid::from(pod), NodeStatus { replication_id: format!("of {pod}"), ..file });
        self.down.retain(|other| *other != pod);
    }

    /// The primary's Pod after a new member has acted on the opinions that it is down.
    fn fail_over(&mut self, has_waited: bool) -> String {
        let mut member = self.member("m");
        member.link_list = Some(LinkList::WithMarks);
        member.set_wait_over(has_waited);
        self.feed(&mut member, self.gathered());
        self.pass(&mut member, Duration::from_secs(31));
        self.lease().primary.as_ref().unwrap().instance.pod.clone()
    }

    fn repair(&mut self, records_links: bool) {
        let mut member = self.member("n");
        member.link_list = records_links.then_some(LinkList::WithMarks);
        self.feed(&mut member, Input::RolesDiffer(true));
        self.pass(&mut member, Duration::from_secs(2));
    }
}

#[test]
fn a_claim_records_the_linked_pods_only_if_that_is_wanted() {
    let mut world = World::with_links(Some(&["a", "b", "c"]));
    world.down.push("c");
    world.repair(true);
    assert_eq!(world.lease().print().annotations["vedette.dev/linked"], r#"["a","b"]"#);
    world.details.insert("b", Details { is_silent: true, ..Details::default() });
    world.repair(true);
    assert_eq!(world.lease().print().annotations["vedette.dev/linked"], r#"["a"]"#);
    world.repair(false);
    assert_eq!(world.lease().linked(), None);
}

#[test]
fn after_a_power_cut_the_primary_is_awaited_only_if_no_node_that_is_back_was_linked() {
    for (linked, has_waited, primary) in [
        (Some(&["a"][..]), false, "a"),
        (Some(&["a"]), true, "b"),
        (Some(&["a", "c"]), false, "c"),
        (Some(&["a", "b", "c"]), false, "b"),
        (Some(&["c"]), false, "b"),
        (None, false, "b"),
    ] {
        let mut world = World::with_links(linked);
        world.down.push("a");
        world.restart("b");
        world.restart("c");
        assert_eq!(world.fail_over(has_waited), primary, "{linked:?} {has_waited}");
    }
}

#[test]
fn a_volume_with_the_only_copy_of_writes_is_not_overwritten() {
    for (linked, is_behind, is_kept) in
        [(&["a"][..], true, true), (&["a"], false, false), (&["a", "b"], true, false)]
    {
        let mut world = World::with_links(Some(linked));
        world.down.push("a");
        world.details.insert(
            "b",
            Details { lag: if is_behind { Lag::Unknown } else { Lag::KeptUp }, ..Details::default() },
        );
        assert_eq!(world.fail_over(false), "b");
        world.restart("a");
        world.repair(true);
        let result = (world.logged("a holds unknown data"), world.logged("a Follow"));
        assert_eq!(result, (is_kept, !is_kept), "{linked:?} {is_behind}: {:?}", world.log);
    }
}

#[test]
fn the_priority_does_not_outweigh_writes_that_the_primary_has_reported() {
    for (is_behind, primary) in [(false, "c"), (true, "b")] {
        let mut world = World::new();
        world.down.push("a");
        world.nodes.get_mut(&PodUid::from("c")).unwrap().priority = 1;
        world.lease.as_mut().unwrap().primary.as_mut().unwrap().offset = if is_behind { 9 } else { 8 };
        assert_eq!(world.fail_over(false), primary);
    }
}

#[test]
fn a_primary_keeps_its_role_with_an_aof_unless_that_was_outdated() {
    for (reported, lacks_file, primary) in [(9, false, "a"), (90, false, "a"), (90, true, "b")] {
        let mut world = World::new();
        world.restart("a");
        let earlier =
            Earlier { end: Place::new("history", reported), has_closed: true, has_saved: false, lacks_file };
        world.details.insert("a", Details { earlier: Some(earlier), ..Details::default() });
        assert_eq!(world.fail_over(false), primary);
    }
}
