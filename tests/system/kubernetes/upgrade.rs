//! A fleet with Leases whose members are upgraded from the last release one by one, and then downgraded.

use std::path::Path;

use crate::k8s::Member;
use crate::k8s::world::{GROUP, World};
use crate::support::{Program, poll};

/// Replaces the program of one member. This member then starts a planned failover. Finally the test kills the
/// primary, and the fleet replaces it.
fn replace(world: &mut World, member: usize, program: &Path) {
    let writers = [world.writer_of_service(false), world.sentinel_writer()];
    writers.iter().for_each(|writer| writer.wait_for_writes());
    assert!(world.members[member].terminate().success());
    world.members[member].run(program);
    world.members[member].start();
    let first = world.wait_for_primary();

    // On a busy machine a planned failover can take too long. Then it is undone.
    poll("the member has moved the primary", || match world.primary() {
        Some(pod) if pod != first => Ok(()),
        _ => Err(world.members[member].command(&["SENTINEL", "FAILOVER", GROUP])),
    });
    let second = world.wait_for_other_primary(&first);
    for writer in writers {
        writer.wait_for_writes();
        let lost = world.lost(writer, &second);
        assert_eq!(lost, 0, "{lost} acknowledged writes are lost");
    }

    let epoch = world.epoch();
    world.crash_primary(&second);
    world.wait_for_other_primary(&second);
    assert!(world.epoch() > epoch, "epoch {epoch}, then {}", world.epoch());
}

#[test]
fn a_fleet_is_upgraded_and_goes_back_without_a_lost_write() {
    let (last, subject) = (Program::last_release(), Program::subject());
    let mut world = World::build(0, 0, |text| text, &[]);
    world.members.iter_mut().for_each(|member: &mut Member| member.run(last.path()));
    let mut world = world.start_members();
    for program in [subject, last] {
        for member in 0..world.members.len() {
            replace(&mut world, member, program.path());
        }
    }
}
