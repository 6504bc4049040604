//! Job queues, subscribers and caches in a switchover. `make bench-forward ROWS=applications` has more switchovers.

use std::time::Duration;

use super::{holding, patient, switch_over};
use crate::support::applications::{Applications, Outcome, Report, Route};
use crate::support::group::NAME;
use crate::support::node::newest_redis;
use crate::support::{Login, Spec};

const PASSWORD: &str = "datapass";

#[test]
fn no_application_notices_two_switchovers() {
    let spec = Spec {
        server: newest_redis(),
        node_lines: vec![format!("requirepass {PASSWORD}"), format!("masterauth {PASSWORD}")],
        group_lines: vec![format!("auth-pass {NAME} {PASSWORD}")],
        node_login: Login::password(PASSWORD),
        ..patient()
    };
    let group = spec.start();
    let forwarder = holding(&group, &[]);
    let mut applications =
        Applications::start(&group, Route::Port(forwarder.port()), Duration::from_secs(45));
    for _ in 0..2 {
        switch_over(&group);
        applications.wait_for_work();
    }
    let faults: Vec<String> = applications
        .finish()
        .into_iter()
        .filter(|Outcome { report, .. }| *report != Report { done: report.done, ..Report::default() })
        .map(|Outcome { name, report, log }| format!("{name}: {report:?}\n{log}"))
        .collect();
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
