//! A model of what the API server and the kubelet do with the resize of a Pod.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::typed;
use crate::operator::plan::{Attempt, ForResize, RESIZE, ResizeReply};
use crate::operator::render::{digest, resources};
use crate::operator::types::Resources;

/// What becomes of a resize. One back to the present size always succeeds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Resizes {
    #[default]
    Applied,
    Deferred,
    Infeasible,
    /// Kubernetes lacks the subresource.
    Refused,
    OverQuota,
    /// The API server finds the node too small.
    OverNode,
}

/// The resources of a Pod's server.
#[derive(Debug)]
pub(super) struct Size {
    pub(super) desired: Resources,
    pub(super) actual: Resources,
    pub(super) attempt: Option<Attempt>,
    /// The reason of the condition `PodResizePending`.
    pending: Option<Resizes>,
}

/// The ControllerRevisions of these templates.
pub(super) fn revisions<'t>(templates: impl Iterator<Item = &'t Value>) -> Arc<ForResize> {
    let templates = templates.map(|template| (digest(template), typed(template))).collect();
    Arc::new(ForResize { templates, ..ForResize::default() })
}

impl Size {
    pub(super) fn of(template: &Value) -> Self {
        let own = resources::read(&template["spec"]["containers"][0]["resources"]);
        Self { desired: own.clone(), actual: own, attempt: None, pending: None }
    }

    pub(super) fn request(&mut self, new: &Resources, attempt: &Attempt, resizes: Resizes) {
        let is_change = !resources::are_equal(new, &self.actual);
        let reply = match resizes {
            Resizes::Refused if is_change => {
                ResizeReply::Refused("the server could not find the requested resource".to_owned())
            }
            Resizes::OverQuota if is_change => ResizeReply::Refused("exceeded quota: team".to_owned()),
            Resizes::OverNode if is_change => {
                ResizeReply::Refused("node didn't have enough allocatable resources".to_owned())
            }
            _ => {
                (self.desired, self.pending) = (new.clone(), None);
                ResizeReply::Accepted
            }
        };
        self.attempt.insert(Attempt { reply: Some(reply), ..attempt.clone() }).time.0 = Timestamp::default();
    }

    /// Whether [`Self::advance`] changes something.
    pub(super) fn has_task(&self, resizes: Resizes) -> bool {
        !resources::are_equal(&self.desired, &self.actual)
            && (self.pending.is_none() || resizes == Resizes::Applied)
    }

    /// The kubelet applies the resize, or leaves it pending for a minute.
    pub(super) fn advance(&mut self, resizes: Resizes) {
        self.pending = [Resizes::Deferred, Resizes::Infeasible].into_iter().find(|one| *one == resizes);
        match self.pending {
            Some(_) => self.wait_a_minute(),
            None => self.actual = self.desired.clone(),
        }
    }

    /// The present time of the model stands still.
    pub(super) fn wait_a_minute(&mut self) {
        self.attempt.iter_mut().for_each(|attempt| attempt.time.0 -= SignedDuration::from_mins(1));
    }

    pub(super) fn write_into(&self, pod: &mut Value) {
        pod["spec"]["containers"][0]["resources"] = json!(self.desired);
        pod["status"]["containerStatuses"][0]["resources"] = json!(self.actual);
        if let Some(attempt) = &self.attempt {
            pod["metadata"]["annotations"][RESIZE] = json!(attempt).to_string().into();
        }
        let condition =
            |reason| json!({"type": "PodResizePending", "status": "True", "reason": format!("{reason:?}")});
        pod["status"]["conditions"].as_array_mut().unwrap().extend(self.pending.map(condition));
    }
}
