//! `vedette promote` and `vedette detach` on real servers.

use super::console::ask;
use crate::support::group::NAME;
use crate::support::{Spec, eventually};

#[test]
fn a_promoted_node_is_copied_and_a_detached_one_keeps_its_data() {
    let mut group = Spec::default().start();
    let [old, chosen, leaving] = [0, 1, 2].map(|index| group.nodes[index].port());
    let address = |port: u16| format!("127.0.0.1:{port}");
    group.node(old).write_replicated("key", "kept", 2);

    let (status, text) = ask(&group.sentinels[0], &["detach", NAME, &address(old), "--yes"]);
    assert!(status == 1 && text.contains("is the primary"), "{text}");
    let (status, text) = ask(&group.sentinels[0], &["detach", NAME, &address(leaving), "--yes"]);
    assert_eq!(status, 0, "{text}");
    assert!(group.running().all(|daemon| daemon.call(&["SENTINEL", "REPLICAS", NAME]).items().len() == 1));

    let (status, text) = ask(&group.sentinels[0], &["promote", NAME, &address(chosen)]);
    assert!(status == 2 && text.contains(&format!("{} is overwritten", address(old))), "{text}");
    let (status, text) =
        ask(&group.sentinels[0], &["promote", NAME, &address(chosen), "--yes", "--reason", "drill"]);
    assert_eq!(status, 0, "{text}");
    assert_eq!(group.wait_for_switch_from(old), chosen);
    eventually("the old primary follows", || group.nodes[0].info("role") == "slave");
    assert!(group.sentinels[0].call(&["SENTINEL", "HISTORY", NAME]).items()[0].text().contains("drill"));
    assert_eq!(group.node(leaving).info("role"), "master");
    assert_eq!(group.node(leaving).call(&["GET", "key"]).text(), "kept");
}
