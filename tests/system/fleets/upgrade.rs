//! A fleet whose daemons are upgraded from the last release one by one, and then downgraded.

use std::time::Instant;

use super::fleet::{Fleet, spec};
use super::ledger::{ClientKind, Ledger};
use crate::support::group::NAME;
use crate::support::{Program, poll};

/// The host of the client. The daemons run on hosts 0 to 2.
const CLIENT: usize = 3;

/// The id, which must never change, and the epoch, which must never decrease.
fn id_and_epoch(fleet: &Fleet, daemon: usize) -> (String, u64) {
    let sentinel = &fleet.group.sentinels[daemon];
    let epoch = sentinel.master_field(NAME, "config-epoch").parse().unwrap();
    (sentinel.call(&["SENTINEL", "MYID"]).text(), epoch)
}

/// Replaces the program of one daemon and keeps its file. This daemon then leads a planned failover. Finally the
/// test kills the primary, and the fleet replaces it.
fn replace(fleet: &mut Fleet, daemon: usize, program: &Program) {
    let host = fleet.network.host(CLIENT).clone();
    let (id, epoch) = id_and_epoch(fleet, daemon);
    let key = format!("writes-{epoch}");
    let writer = Ledger::start(&host, &key, ClientKind::Stays, fleet.addresses(&[0, 1, 2]));
    writer.wait_for_writes(None);
    fleet.group.sentinels[daemon].replace_by(program.clone());
    let old = fleet.wait_until_healthy();

    let leader = &fleet.group.sentinels[daemon];
    // On a busy machine a planned failover can take too long. Then it is undone.
    poll("the daemon has moved the primary", || match leader.address(NAME) {
        Some((_, port)) if port != old => Ok(()),
        _ => Err(leader.call(&["SENTINEL", "FAILOVER", NAME])),
    });
    let new = fleet.wait_for_new_primary(&[0, 1, 2], old);
    writer.wait_for_writes(Some(new));
    assert_eq!(fleet.wait_until_healthy(), new, "the primary moved again");
    let now = Instant::now();
    let loss = writer.lost(fleet.group.node(new), now, now);
    assert_eq!(loss.before, 0, "some of the {} acknowledged writes are lost", loss.acknowledged);

    fleet.group.fail_over();
    fleet.wait_until_healthy();
    let (same, later) = id_and_epoch(fleet, daemon);
    assert_eq!(same, id);
    assert!(later > epoch, "epoch {epoch}, then {later}");
}

#[test]
fn a_fleet_is_upgraded_and_goes_back_without_a_lost_write() {
    let (last, subject) = (Program::last_release(), Program::subject());
    let mut fleet = Fleet::start(spec(&last, 3, 2), CLIENT + 1, &[0, 1, 2], &[0, 1, 2]);
    for program in [subject, last] {
        for daemon in 0..3 {
            replace(&mut fleet, daemon, &program);
        }
    }
}
