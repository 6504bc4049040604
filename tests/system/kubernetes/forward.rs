//! A forwarder with daemons that coordinate by Leases.

use std::process::Command;

use crate::forward::moves::pass_numbers;
use crate::k8s::world::{GROUP, World};
use crate::support::{Forwarder, Value, eventually, poll, vedette};

fn begin_switchover(world: &World) {
    poll("a member begins the switchover", || {
        match world.members[2].command(&["SENTINEL", "FAILOVER", GROUP]) {
            Ok(Value::Simple(_)) => Ok(()),
            other => Err(other),
        }
    });
}

fn set_hold_wait(world: &World, milliseconds: &str) {
    for member in world.running() {
        assert_eq!(member.command(&["SENTINEL", "DEBUG", "HOLD-WAIT", milliseconds]).unwrap().text(), "OK");
    }
}

/// The number of the running attempt to hold the clients.
fn attempt(world: &World) -> Option<u64> {
    let fields = world.members[2].command(&["SENTINEL", "FORWARDER", GROUP, "*", "0"]).unwrap().fields();
    fields.get("notice").or_else(|| fields.get("hold"))?.parse().ok()
}

/// A transaction outlasts the first hold, and the connection goes on at the next primary. Workers and
/// subscribers pass a second switchover.
fn switch_over(world: &World, options: &[&str]) -> Forwarder {
    let mut command = Command::new(vedette());
    command.args(["forward", GROUP, &format!("--at={}:26379", world.members[0].address())]).args(options);
    let (old, host) = (world.wait_for_primary(), world.client());
    let forwarder = host.run(|| Forwarder::launch(command));
    host.run(|| forwarder.wait_for("holding_daemons", 3));
    let mut client = host.run(|| forwarder.connect());
    for words in [&["SELECT", "3"][..], &["SET", "a", "0"], &["MULTI"], &["INCR", "a"]] {
        assert!(!client.call(words).is_error());
    }
    // A longer hold would use up the time for further attempts.
    set_hold_wait(world, "1000");
    begin_switchover(world);
    let first = poll("the first attempt begins", || attempt(world).ok_or("none"));
    eventually("the attempt is repeated", || attempt(world) > Some(first));
    set_hold_wait(world, "60000");
    assert_eq!(client.call(&["EXEC"]).items(), [Value::Int(1)]);
    let second = world.wait_for_other_primary(&old);
    assert_eq!(client.call(&["INCR", "a"]), Value::Int(2));
    assert_eq!(host.run(|| forwarder.metric("moved_total")), Some(1), "{}", forwarder.log());
    pass_numbers(&|| host.run(|| forwarder.connect()), || {
        begin_switchover(world);
        world.wait_for_other_primary(&second);
    });
    assert!(!host.run(|| forwarder.connect()).call(&["DEL", "stream"]).is_error());
    forwarder
}

/// Changes a setting of all members. That writes to the Service, as the end of a failover does, so it can be refused
/// with a conflict.
fn set(world: &World, name: &str, value: &str) {
    poll("the Service is annotated", || {
        match world.members[2].command(&["SENTINEL", "SET", GROUP, name, value]) {
            Ok(Value::Simple(_)) => Ok(()),
            other => Err(other),
        }
    });
}

#[test]
fn a_connection_moves_in_the_default_mode_and_in_strict_mode() {
    let pause = format!("vedette switchover-pause-milliseconds {GROUP} 10000");
    let world = World::build(0, 0, |text| text, &[&pause]).start_members();
    set(&world, "down-after-milliseconds", "20000");
    for member in world.running() {
        eventually("the member has the setting", || {
            let group = member.command(&["SENTINEL", "MASTER", GROUP]).unwrap();
            group.fields()["down-after-milliseconds"] == "20000"
        });
    }
    // It keeps running, because the next switchover would wait for a dead one.
    let _first = switch_over(&world, &[]);

    for (pod, ..) in world.pods() {
        let settings = ["CONFIG", "SET", "min-replicas-to-write", "1", "repl-backlog-ttl", "0"];
        assert_eq!(world.kubelet.connect(&pod).unwrap().call(&settings).text(), "OK");
    }
    set(&world, "strict", "1");
    poll("the group is protected", || match world.members[2].command(&["SENTINEL", "CKQUORUM", GROUP]) {
        Ok(reply) if reply.text().contains("no failover loses") => Ok(()),
        other => Err(other),
    });
    switch_over(&world, &["--confirm"]);
}
