//! Measures how the operator creates groups in one namespace.

use std::time::Instant;

use serde_json::json;

use crate::common::{Kind, Plan, Sheet};
use crate::k8s::site::Site;
use crate::support::poll;

const GROUPS: usize = 10;
/// Pods of each group, and of the fleet.
const PODS: usize = 3;

/// Applies the groups one after the other. The first one also starts the fleet, so its time doesn't count.
pub(crate) fn create(kind: Kind, _: &Plan, sheet: &mut Sheet) {
    let site = Site::new(PODS * (GROUPS + 1));
    for number in 0..GROUPS {
        let (name, begin) = (format!("cache{number}"), Instant::now());
        site.apply(&name, json!({"replicas": PODS})).unwrap();
        poll("a write through the Service succeeds", || write(&site, &name).ok_or(()));
        if number > 0 {
            sheet.add("create-write", kind, begin.elapsed().as_secs_f64());
        }
        site.wait_until_ready(&name);
    }
    sheet.add("create-pods", kind, site.names("v1", "Pod").len() as f64);
}

/// Writes a key to the Pod behind the Service of a group. `None` if there is none, or if it refuses.
fn write(site: &Site, group: &str) -> Option<()> {
    site.endpoints(group).first()?;
    let mut client = site.try_connect(group, &site.primary(group)?).ok()?;
    (client.command(&["SET", "key", "value"]).ok()?.text() == "OK").then_some(())
}
