//! Measures an update by the operator, which replaces all three Pods of a group.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use serde_json::json;

use crate::common::discovery::FollowEvents;
use crate::common::timing::longest_gap;
use crate::common::{Events, Kind, Plan, Sheet, Writer};
use crate::k8s::site::Site;
use crate::k8s::{container, member};
use crate::support::group::NAME;
use crate::support::poll;

/// Pods of the group, and of the fleet.
const PODS: usize = 3;

/// Changes the Pod template once in each round, while a Sentinel client writes.
pub(crate) fn update(kind: Kind, plan: &Plan, sheet: &mut Sheet) {
    let site = Site::new(PODS * (plan.rounds + 2));
    let apply = |round: usize| {
        let template = json!({"metadata": {"labels": {"round": round.to_string()}}});
        site.apply(NAME, json!({"auth": {"enabled": false}, "template": template})).unwrap();
        site.wait_until_ready(NAME);
    };
    apply(0);
    let members = poll("all members are ready", || match site.endpoints("vedette") {
        members if members.len() == PODS => Ok(members),
        members => Err(members),
    });
    let address = |ip: &str, port| SocketAddr::new(ip.parse().unwrap(), port);
    let daemons: Vec<SocketAddr> = members.iter().map(|ip| address(ip, member::PORT)).collect();
    let events = Arc::new(Events::follow(Some(&site.client()), &daemons));
    for round in 1..=plan.rounds {
        let mut writer = Writer::start(Some(&site.client()), FollowEvents::new(&daemons, &events));
        writer.wait_for_writes(1);
        let (before, begin) = (site.pods(NAME), Instant::now());
        apply(round);
        assert!(site.pods(NAME).iter().all(|pod| !before.contains(pod)), "all Pods are new");
        writer.wait_for_writes(1);
        writer.stop();
        let primary = site.kubelet.address(&site.primary(NAME).unwrap()).unwrap();
        let switches = events.since(begin, "+switch-master", NAME).len().div_ceil(daemons.len());
        sheet.add("update-lost", kind, writer.lost(address(&primary, container::PORT)) as f64);
        sheet.add("update-switches", kind, switches as f64);
        sheet.add("update-pause", kind, longest_gap(&writer.acks(), begin));
    }
}
