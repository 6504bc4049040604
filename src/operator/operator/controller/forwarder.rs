//! Reads and writes the objects of a group's forwarders. No failure here stops the rest of a reconcile.

use std::time::Duration;

use kube::api::ListParams;

use super::read::Source;
use super::reconcile::{NOT_READY_INTERVAL, is_refusal};
use super::{LIMIT, Operator};
use crate::operator::plan::{Observed, Step, forwarder_ids, forwarder_refused, id};
use crate::operator::render::forwarder::FORWARDER_OF;
use crate::operator::types::{FORWARDING, GroupStatus, RedisGroup};

impl Operator {
    /// A group without forwarders costs no request. The condition stays until their last object is deleted.
    pub(super) async fn read_forwarders(&self, group: &RedisGroup, source: Source, seen: &mut Observed) {
        if group.spec.forwarder.is_none()
            && group.status.condition(FORWARDING).is_none()
            && !self.watched.has_deployment(group, &group.forwarder_name())
        {
            return;
        }
        let (kind, own) = (id(group, "v1", "Pod", ""), format!("{FORWARDER_OF}={}", group.name()));
        let own = ListParams::default().labels(&own);
        let objects = self.get_all(forwarder_ids(group).into(), source);
        match tokio::try_join!(objects, self.documents.list_as(&kind, &own, LIMIT)) {
            Ok((objects, pods)) => (seen.forwarders.objects, seen.forwarders.pods) = (objects, pods),
            Err(error) => seen.forwarders.error = Some(error.to_string()),
        }
    }

    /// Carries out the steps until one fails, and adds a refusal to the status. Returns when the group is due again.
    pub(super) async fn write_forwarders(
        &self,
        group: &RedisGroup,
        seen: &Observed,
        steps: &[Step],
        status: &mut GroupStatus,
    ) -> Option<Duration> {
        for step in steps {
            let Err(error) = self.carry_out(group, step).await else { continue };
            if !is_refusal(&error) {
                return Some(self.after_error(group, &error));
            }
            forwarder_refused(group, seen, status, &error.to_string());
            return Some(NOT_READY_INTERVAL);
        }
        // No watch reports that an object of another program is gone, or that a Pod is late.
        let is_unfinished = status.condition(FORWARDING).is_some_and(|own| own.status != "True");
        is_unfinished.then_some(NOT_READY_INTERVAL)
    }
}
