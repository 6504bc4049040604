//! The daemon runs although its admin port can't be opened yet.

use std::net::TcpListener;
use std::process::Command;

use crate::support::sentinel::SentinelSpec;
use crate::support::{Network, Port, Sentinel, eventually};

fn curl(words: &[&str]) -> bool {
    Command::new("curl").args(["-sf", "--noproxy", "*"]).args(words).output().unwrap().status.success()
}

fn with_admin(port: u16) -> SentinelSpec {
    SentinelSpec { lines: vec![format!("vedette admin 127.0.0.1:{port}")], ..SentinelSpec::default() }
}

#[test]
fn addresses_that_come_up_late_are_served_and_accept_tokens() {
    const LATE: [&str; 2] = ["10.100.0.1:9355", "10.100.0.2:9355"];
    let network = Network::new(1);
    let host = network.host(0);
    let directory = tempfile::tempdir().unwrap();
    let tokens = directory.path().join("tokens");
    let token = "t".repeat(32);
    std::fs::write(&tokens, format!("me {token}\n")).unwrap();
    let mut spec =
        SentinelSpec { host: host.address().to_owned(), place: Some(host.clone()), ..with_admin(9355) };
    spec.lines.extend(LATE.map(|address| format!("vedette admin {address}")));
    spec.lines.push(format!("vedette admin-token-file {}", tokens.display()));
    let daemon = Sentinel::start(&spec);
    daemon.wait_for_log("retries every second");
    eventually("loopback is served", || host.run(|| curl(&["http://127.0.0.1:9355/live"])));

    host.take_range("10.100.0.0/24");
    let header = format!("Authorization: Bearer {token}");
    for address in LATE {
        daemon.wait_for_log(&format!("now listens on {address}"));
        let url = format!("http://{address}/api/v1/token-checks");
        assert!(host.run(|| curl(&["--json", "{}", "-H", &header, &url])));
    }
}

#[test]
fn a_port_that_another_process_holds_is_opened_when_it_is_free() {
    let port = Port::reserve();
    let holder = TcpListener::bind(("127.0.0.1", port.number())).unwrap();
    let daemon = Sentinel::start(&with_admin(port.number()));
    daemon.wait_for_log("retries every second");
    drop(holder);
    eventually("the port is served", || curl(&[&format!("http://127.0.0.1:{}/live", port.number())]));
}

#[test]
fn the_daemons_own_port_is_a_configuration_error() {
    let port = Port::reserve();
    let mut daemon = Sentinel::prepare_at(&with_admin(port.number()), port);
    daemon.launch();
    assert_eq!(daemon.process().wait().code(), Some(1));
    assert!(daemon.log().contains("failed to serve the admin port"));
}
