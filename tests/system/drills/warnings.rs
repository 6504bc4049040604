//! Commands warn about settings that would stop a server later, and the steps that they print work.

use std::fs;

use super::{console, shell, values};
use crate::support::group::NAME;
use crate::support::{Node, Spec, eventually};

#[test]
fn detach_says_how_the_server_accepts_writes_again() {
    let group = Spec::default().start_after(|group| group.nodes[2].set("min-replicas-to-write", "1"));
    let [plain, guarded] =
        [1, 2].map(|index| format!("detach {NAME} 127.0.0.1:{}", group.nodes[index].port()));
    eventually("the dry run warns", || {
        console(&group, &format!("{guarded} --dry-run")).1.contains("NOREPLICAS")
    });
    let (status, text) = console(&group, &format!("{plain} --dry-run"));
    assert!(status == 0 && !text.contains("min-replicas-to-write"), "{text}");

    let (status, text) = console(&group, &format!("{guarded} --yes"));
    assert_eq!(status, 0, "{text}");
    assert!(group.nodes[2].call(&["SET", "key", "value"]).text().starts_with("NOREPLICAS"));
    assert_eq!(shell(&group, &text[text.find("redis-cli").unwrap()..]).0, 0, "{text}");
    assert_eq!(group.nodes[2].call(&["SET", "key", "value"]).text(), "OK");
}

fn has_mark(server: &Node) -> bool {
    !server.call(&["FUNCTION", "LIST", "LIBRARYNAME", "vedette_mark_*"]).items().is_empty()
}

#[test]
fn after_the_steps_of_doctor_a_server_starts_without_the_command_function() {
    let [on, off] = ["yes", "no"].map(|value| format!("vedette marks {NAME} {value}"));
    let mut group =
        Spec { node_lines: vec!["appendonly yes".to_owned()], head: vec![on.clone()], ..Spec::default() }
            .start();
    group.nodes[0].write_replicated("key", "kept", 2);
    eventually("all servers have a mark", || group.nodes.iter().all(has_mark));
    eventually("doctor has the note, and doesn't fail", || {
        let (status, text) = console(&group, "doctor");
        status == 0 && text.contains("rename-command") && text.contains("BGREWRITEAOF")
    });
    assert!(!values(&group, "status").to_string().contains("BGREWRITEAOF"));

    for daemon in &mut group.sentinels {
        daemon.terminate();
        fs::write(daemon.conf(), daemon.conf_text().replace(&on, &off)).unwrap();
        daemon.restart();
    }
    eventually("no server has a mark", || !group.nodes.iter().any(has_mark));
    assert!(!console(&group, "doctor").1.contains("BGREWRITEAOF"));
    for server in group.nodes.iter_mut().rev() {
        eventually("a rewrite starts", || server.call(&["BGREWRITEAOF"]).text().contains("started"));
        eventually("the rewrite ends", || server.info("aof_rewrite_in_progress") == "0");
        server.shut_down();
        server.restart_with(&["rename-command FUNCTION \"\""]);
        assert_eq!(server.call(&["GET", "key"]).text(), "kept");
    }
}
