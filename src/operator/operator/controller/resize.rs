//! The requests that resize a running Pod, and what the plan needs to decide them.

use futures_util::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{ListParams, Patch, PatchParams};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{LIMIT, Operator};
use crate::kubernetes::{Call, Error, Failure, ObjectId, Verb};
use crate::operator::plan::{
    Attempt, ForResize, Observed, RESIZE, REVISION, ResizeReply, SERVER, id, old_revisions,
};
use crate::operator::render::MANAGER;
use crate::operator::types::{RedisGroup, Resources};
use crate::types::text::cut;

/// Most ControllerRevisions that are read at the same time.
const MOST_REQUESTS: usize = 16;
/// Longest refusal that is noted on a Pod, in bytes.
const LONGEST_REFUSAL: usize = 512;
/// The HTTP statuses of a resize that would fail again. Kubernetes without the subresource replies 404.
const REFUSALS: [u16; 5] = [400, 403, 404, 405, 422];
/// An admission plugin refuses all requests with these words while it starts.
const STARTING: &str = "not yet ready";

/// An operator with the role of an earlier version replaces the Pods, as that version did.
fn if_allowed<T: Default>(result: Result<T, Error>) -> Result<T, Error> {
    result.or_else(|error| if error.code == Some(403) { Ok(T::default()) } else { Err(error) })
}

impl Operator {
    /// Costs no request while all Pods have the newest revision.
    pub(super) async fn read_for_resize(
        &self,
        group: &RedisGroup,
        seen: &Observed,
    ) -> Result<ForResize, Error> {
        let ids: Vec<ObjectId> = old_revisions(group, seen)
            .iter()
            .map(|name| id(group, "apps/v1", "ControllerRevision", name))
            .collect();
        let mut found = ForResize::default();
        for batch in ids.chunks(MOST_REQUESTS) {
            let revisions = join_all(batch.iter().map(|id| self.documents.get(id, LIMIT))).await;
            for (id, revision) in batch.iter().zip(revisions) {
                if let Some(template) =
                    if_allowed(revision)?.unwrap_or_default().pointer("/data/spec/template")
                {
                    found.templates.insert(id.name.clone(), id.typed(template)?);
                }
            }
        }
        if !ids.is_empty() {
            let ([quotas, ranges], all) = (
                ["ResourceQuota", "LimitRange"].map(|kind| id(group, "v1", kind, "")),
                ListParams::default(),
            );
            found.quotas = if_allowed(self.documents.list_as(&quotas, &all, LIMIT).await)?;
            found.ranges = if_allowed(self.documents.list_as(&ranges, &all, LIMIT).await)?;
        }
        Ok(found)
    }

    /// Notes the attempt, requests the resize, and notes the reply. Returns the text for the log.
    ///
    /// A new annotation also makes the kubelet update redis.conf in the Pod at once, so a server that restarts has the new `maxmemory`.
    pub(super) async fn resize(
        &self,
        pod: &ObjectId,
        uid: &str,
        resources: &Resources,
        attempt: &Attempt,
    ) -> Result<String, Error> {
        let noted =
            |attempt: &Attempt| json!({"uid": uid, "annotations": {RESIZE: json!(attempt).to_string()}});
        self.patch_metadata(pod, noted(attempt)).await?;
        let reply = self.request_resize(pod, uid, resources).await?;
        let text = match &reply {
            ResizeReply::Accepted => {
                format!("requested a resize of the Pod '{}' to {}", pod.name, json!(resources))
            }
            ResizeReply::Refused(why) => format!("can't resize the Pod '{}': {why}", pod.name),
        };
        let mut attempt = attempt.clone();
        (attempt.reply, attempt.time.0) = (Some(reply), jiff::Timestamp::now());
        self.patch_metadata(pod, noted(&attempt)).await.map(|()| text)
    }

    /// Lets the StatefulSet count a resized Pod as updated. Returns the text for the log.
    pub(super) async fn set_revision(
        &self,
        pod: &ObjectId,
        uid: &str,
        revision: &str,
    ) -> Result<String, Error> {
        self.patch_metadata(
            pod,
            json!({"uid": uid, "labels": {REVISION: revision}, "annotations": {RESIZE: null}}),
        )
        .await?;
        Ok(format!("noted that the Pod '{}' has its size", pod.name))
    }

    async fn patch_metadata(&self, pod: &ObjectId, metadata: Value) -> Result<(), Error> {
        match self.documents.patch(pod, &json!({"metadata": metadata}), LIMIT).await {
            // A new Pod has this name.
            Err(error) if error.message.contains("metadata.uid") => {
                Err(Error { failure: Failure::Conflict, ..error })
            }
            result => result.map(drop),
        }
    }

    async fn request_resize(
        &self,
        pod: &ObjectId,
        uid: &str,
        resources: &Resources,
    ) -> Result<ResizeReply, Error> {
        let api = Api::<Pod>::namespaced(self.access.client(), &pod.namespace);
        let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
        let server = json!({"name": SERVER, "resources": resources});
        let patch = Patch::Strategic(json!({"metadata": {"uid": uid}, "spec": {"containers": [server]}}));
        let (failure, message) =
            match timeout(LIMIT, api.patch_subresource("resize", &pod.name, &params, &patch)).await {
                Ok(Ok(_)) => return Ok(ResizeReply::Accepted),
                Ok(Err(kube::Error::Api(status)))
                    if REFUSALS.contains(&status.code) && !status.message.contains(STARTING) =>
                {
                    return Ok(ResizeReply::Refused(cut(&status.message, LONGEST_REFUSAL).to_owned()));
                }
                Ok(Err(error)) => (Failure::Failing, error.to_string()),
                Err(error) => (Failure::Unanswered, error.to_string()),
            };
        let call = Call { verb: Verb::Patch, resource: "pods/resize".to_owned(), name: pod.name.clone() };
        Err(Error { call, failure, code: None, retry_after: None, message })
    }
}
