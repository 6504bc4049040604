//! Checks that Service, members, data nodes and Lease of a [`World`] agree on one primary.

use super::world::{GROUP, POD, World};
use crate::{Value, poll};

impl World {
    /// Waits until Service, members and data nodes agree on a primary. Returns the name of its Pod.
    #[track_caller]
    pub fn wait_for_primary(&self) -> String {
        poll("all agree on a primary", || self.agreed())
    }

    /// As [`World::wait_for_primary`], but the primary must be a Pod other than `pod`.
    #[track_caller]
    pub fn wait_for_other_primary(&self, pod: &str) -> String {
        poll(&format!("all agree on a primary that is not {pod}"), || match self.agreed() {
            Ok(primary) if primary == pod => Err(format!("the primary is still {pod}")),
            other => other,
        })
    }

    /// Kills the primary's container. It restarts only when it has been replaced, because it would otherwise keep its role.
    pub fn crash_primary(&self, pod: &str) {
        self.kubelet.kill_and_hold(pod);
        self.release_when_replaced(pod);
    }

    pub fn release_when_replaced(&self, pod: &str) {
        poll("the Service selects another Pod", || self.selects_another_than(pod));
        self.kubelet.release(pod);
    }

    /// The Pod of the primary if all agree on it. An error says what differs.
    pub fn agreed(&self) -> Result<String, String> {
        let service = self.service();
        let selector = service.spec.and_then(|spec| spec.selector).unwrap_or_default();
        let primary = selector.get(POD).ok_or("the Service doesn't select a single Pod")?.clone();
        let address =
            self.kubelet.address(&primary).ok_or_else(|| format!("the Pod {primary} doesn't exist"))?;
        let endpoints = self.endpoints();
        let addresses = self.kubelet.addresses(&primary);
        if endpoints != addresses {
            return Err(format!("the endpoints of the Service are {endpoints:?}, not {addresses:?}"));
        }
        for member in self.running() {
            let named = member.primary(GROUP);
            if named.as_ref() != Some(&address) {
                return Err(format!("{} reports the primary {named:?}, not {address}", member.name()));
            }
        }
        let pods = self.pods();
        for (pod, ..) in &pods {
            let role = self.role(pod)?;
            let wanted =
                if *pod == primary { "master".to_owned() } else { format!("slave of {address} connected") };
            if role != wanted {
                return Err(format!("{pod} is {role}, not {wanted}"));
            }
        }
        let history = self.replication_id(&primary, pods.len().saturating_sub(1))?;
        let lease = self.group_lease().ok_or("there is no group Lease")?;
        let holder = lease.spec.and_then(|spec| spec.holder_identity).unwrap_or_default();
        if !holder.is_empty() {
            return Err(format!("{holder} holds the group Lease"));
        }
        let recorded = lease.metadata.annotations.unwrap_or_default();
        if recorded.values().any(|text| text.contains(&history)) {
            Ok(primary)
        } else {
            Err(format!("the Lease doesn't have the replication id {history} of {primary}: {recorded:?}"))
        }
    }

    /// The replication id of `primary`, if this many replicas receive its writes. After a full synchronization a
    /// replica is "connected" up to a second before the primary sends it any write.
    fn replication_id(&self, primary: &str, replicas: usize) -> Result<String, String> {
        let replicas = replicas.to_string();
        let replies = self.kubelet.connect(primary).and_then(|mut client| {
            // A message is replicated like a write, but leaves an empty node empty.
            client.command(&["PUBLISH", "probe", "replication"])?;
            Ok((client.command(&["WAIT", &replicas, "500"])?, client.command(&["INFO", "replication"])?))
        });
        match replies.map_err(|error| format!("{primary}: {error}"))? {
            (Value::Int(count), info) if count.to_string() == replicas => {
                let info = info.text();
                Ok(info
                    .lines()
                    .find_map(|line| line.strip_prefix("master_replid:"))
                    .unwrap_or_default()
                    .to_owned())
            }
            (reply, _) => Err(format!("WAIT for {replicas} replicas of {primary} replied {reply:?}")),
        }
    }
}
