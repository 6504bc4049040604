//! Speeds up the EndpointSlices after the selector of a Service was changed. Kubernetes' controller writes
//! them. If it wrote them just before, for example for a Pod that is being deleted, its cache can lag behind.
//! Then its next write fails, and it tries again after one second, then two, and so on. Any change of the
//! Service makes it try at once. So this module changes an annotation of the Service if its EndpointSlices
//! are late.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use tokio::time::{Instant, sleep};

use super::Cluster;
use super::calls::now;
use super::replicas::{MANAGED_BY, SERVICE_NAME};
use crate::kubernetes::{Error, ServiceChange};
use crate::types::action::Level;
use crate::types::objects::POD_KEY;

/// The annotation that is changed. Its value is never read.
const TOUCHED: &str = "vedette.dev/touched-at";
/// The wait before each check. Normally the controller needs 10 to 30 ms. If an annotation is changed while
/// the controller's cache still lags behind, the controller fails again, and doubles the pause before its
/// next retry. So the last two checks come only after its own retries, which follow after one and three
/// seconds.
const CHECK_DELAYS: [Duration; 4] = [
    Duration::from_millis(60),
    Duration::from_millis(240),
    Duration::from_millis(900),
    Duration::from_millis(1800),
];
/// The label value that marks the slices of Kubernetes' own controller. Slices of other managers can list
/// other Pods.
const CONTROLLER: &str = "endpointslice-controller.k8s.io";
/// Maximum number of Services that are checked at the same time. If many selectors change at once, the
/// controller is slow anyway, and more requests would slow it down further.
pub(crate) const AT_ONCE: usize = 16;
/// Timeout of a call.
const LIMIT: Duration = Duration::from_secs(1);

/// Checks the EndpointSlices of a Service, and changes its annotation if they are late. `service` is what the
/// API server returned for the change of the selector.
pub(crate) async fn check_endpoints(cluster: Rc<Cluster>, mut service: Service) {
    let Ok(_place) = cluster.endpoint_checks.try_acquire() else { return };
    for wait in CHECK_DELAYS {
        sleep(wait).await;
        match touch(&cluster, &service).await {
            Ok(Some(touched)) => service = touched,
            Ok(None) => return,
            // Also after a conflict: another change of the Service makes the controller try again too.
            Err(error) => return cluster.failed(&error),
        }
    }
}

/// Changes the annotation. `None` if the EndpointSlices are up to date, or if too many writes are waiting.
async fn touch(cluster: &Cluster, service: &Service) -> Result<Option<Service>, Error> {
    let name = service.metadata.name.as_deref().unwrap_or_default();
    let labels = format!("{SERVICE_NAME}={name},{MANAGED_BY}={CONTROLLER}");
    let slices = cluster.slices.list(&labels, LIMIT).await?;
    let Some(pod) = selected(service).filter(|pod| !lead_to(&slices.items, pod)) else { return Ok(None) };
    if !cluster.pace.low_priority(Instant::now() + LIMIT).await {
        return Ok(None);
    }
    let text = format!(
        "the EndpointSlices of Service '{name}' don't have Pod '{pod}' yet: changing an annotation of the Service, so that \
             Kubernetes updates them"
    );
    cluster.log(Level::Notice, &text);
    let annotations = [(TOUCHED.to_owned(), Some(now().0.to_string()))].into();
    let change = ServiceChange { annotations, ..ServiceChange::default() };
    let version = service.metadata.resource_version.as_deref().unwrap_or_default();
    cluster.services.change(name, version, &change, LIMIT).await.map(Some)
}

/// The Pod that a Service selects by name.
pub(super) fn selected(service: &Service) -> Option<&str> {
    service.spec.as_ref()?.selector.as_ref()?.get(POD_KEY).map(String::as_str)
}

/// Whether the slices have this Pod and no other.
fn lead_to(slices: &[EndpointSlice], pod: &str) -> bool {
    let endpoints = slices.iter().flat_map(|slice| &slice.endpoints);
    let targets = endpoints.filter_map(|endpoint| endpoint.target_ref.as_ref()?.name.as_deref());
    targets.collect::<BTreeSet<_>>() == BTreeSet::from([pod])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn slice(pods: &[&str]) -> EndpointSlice {
        let endpoints: Vec<_> = pods
            .iter()
            .map(|pod| json!({"addresses": ["10.0.0.1"], "targetRef": {"kind": "Pod", "name": pod}}))
            .collect();
        serde_json::from_value(json!({"addressType": "IPv4", "endpoints": endpoints})).unwrap()
    }

    #[test]
    fn slices_are_up_to_date_if_they_have_only_the_selected_pod() {
        for (slices, followed) in [
            (vec![slice(&["redis-1"])], true),
            (vec![slice(&["redis-1"]), slice(&["redis-1"])], true),
            (vec![slice(&["redis-1"]), slice(&[])], true),
            (vec![slice(&["redis-0"])], false),
            (vec![slice(&["redis-1"]), slice(&["redis-0"])], false),
            (vec![slice(&[])], false),
            (vec![], false),
        ] {
            assert_eq!(lead_to(&slices, "redis-1"), followed, "{slices:?}");
        }
    }
}
