//! Control planes that one test after the other uses, because a start costs seconds of CPU time.

use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use k8s_openapi::api::core::v1::Node;
use kube::Api;
use kube::api::{DeleteParams, ListParams};

use super::ControlPlane;
use crate::Network;
use crate::hosts::Family;

/// The number of hosts of a network in the pool.
const HOSTS: usize = 11;
/// An idle control plane also needs CPU time, so it ends after this time.
const LONGEST_IDLE: Duration = Duration::from_secs(10);

static IDLE: Mutex<Vec<Place>> = Mutex::new(Vec::new());

/// A control plane on the first host of a network.
struct Place {
    // The fields are dropped in this order.
    plane: Arc<ControlPlane>,
    network: Arc<Network>,
    _cleaner: Cleaner,
    returns: usize,
}

/// The exclusive use of a control plane with its controllers and its network. It has no Node and no cut. The namespaces of
/// earlier tests remain.
pub(super) struct Loan {
    place: Option<Place>,
    fits_pool: bool,
}

impl Loan {
    /// The network has at least this number of hosts.
    pub(super) fn new(family: Family, hosts: usize, audited: bool) -> Self {
        let fits_pool = family == Family::V4 && hosts <= HOSTS && !audited;
        let idle = fits_pool.then(|| IDLE.lock().unwrap().pop()).flatten();
        let place = idle.unwrap_or_else(|| {
            let network = Arc::new(Network::of(family, hosts.max(HOSTS)));
            let start = if audited { ControlPlane::audited } else { ControlPlane::start };
            let plane = Arc::new(start(Some(network.host(0))).with_controllers());
            Place { _cleaner: Cleaner::start(&plane, &network), plane, network, returns: 0 }
        });
        Self { place: Some(place), fits_pool }
    }

    pub(super) fn parts(&self) -> (Arc<ControlPlane>, Arc<Network>) {
        let place = self.place.as_ref().unwrap();
        (Arc::clone(&place.plane), Arc::clone(&place.network))
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        let mut place = self.place.take().unwrap();
        let is_in_use = Arc::strong_count(&place.plane) > 1;
        if !self.fits_pool || is_in_use || thread::panicking() || place.plane.was_disturbed() {
            return;
        }
        place.network.heal();
        place.plane.admin().run(|client| async move {
            let nodes = Api::<Node>::all(client);
            nodes.delete_collection(&DeleteParams::default(), &ListParams::default()).await.unwrap();
        });
        place.returns += 1;
        let identity = |place: &Place| (place.network.host(0).clone(), place.returns);
        let returned = identity(&place);
        IDLE.lock().unwrap().push(place);
        thread::spawn(move || {
            thread::sleep(LONGEST_IDLE);
            IDLE.lock().unwrap().retain(|place| identity(place) != returned);
        });
    }
}

/// A test program ends without dropping its statics. That closes the input of this process, which then cleans up.
struct Cleaner(Child);

impl Cleaner {
    fn start(plane: &ControlPlane, network: &Network) -> Self {
        let script = r#"read -r _; for name; do ip netns pids "$name" | xargs -r kill -KILL; ip netns del "$name"; done; rm -r "$0""#;
        let mut command = Command::new("sh");
        command.args(["-c", script]).arg(plane.dir()).args(network.namespaces());
        Self(command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Cleaner {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
