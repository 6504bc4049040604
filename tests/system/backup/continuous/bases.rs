//! The snapshot from which the newest state is replayed.

use super::super::site::{NAME, Site};
use super::{node_option, send, source};
use crate::support::node::server_of_this_test;

#[test]
fn an_undo_snapshot_is_verified_if_a_restore_replays_from_it() {
    let site = Site::new();
    let node = source(server_of_this_test());
    send(&node, "SET early 1");
    let follower = site.follow(&node_option(&node));
    let undo = site.roll_back(&node);
    send(&node, "SET late 1");
    let last = site.stored_point(&node);
    follower.stop();

    site.flip_bit(&undo);
    site.refuses_restore(&format!("--server {}", server_of_this_test())).says(&undo);
    site.run(&format!("backup verify {NAME}")).exits(1).says(&undo);

    // The damage is recorded, so both commands now begin at the follower's snapshot.
    site.run(&format!("backup verify {NAME}")).ok();
    site.assert_restores(server_of_this_test(), "", &last);
}
