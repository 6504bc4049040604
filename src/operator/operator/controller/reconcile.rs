//! Carries out the plan of a group.

use std::time::Duration;

use kube::api::PropagationPolicy;
use serde_json::{Value, json};

use super::read::Source;
use super::servers::Connections;
use super::{LIMIT, Operator, group_id};
use crate::kubernetes::{Error, FIELD_MANAGER, Failure, Leases, ObjectId};
use crate::operator::plan::{
    FOR_SWITCHOVER, GENERATED_FOR, KILL_SECONDS, MOVED_FOR, Observed, Plan, Step, TRIED,
    after_refused_growth, commands, contact, has_two_budgets, is_certificate, plan, publication, refused,
};
use crate::operator::render::DISPOSABLE;
use crate::operator::render::backups::RECORDED;
use crate::operator::render::fleet::GROUP_KEY;
use crate::operator::scaling::{Change, SIZE};
use crate::operator::types::{GroupStatus, RedisGroup};
use crate::types::action::Level;
use crate::types::conditions::{Kind, Status};
use crate::types::objects::LEAVING;

/// While a group isn't ready, it is read again after this time. The cause may be an object that the operator
/// doesn't watch.
pub(super) const NOT_READY_INTERVAL: Duration = Duration::from_secs(10);
/// The wait after a failed request.
const RETRY: Duration = Duration::from_secs(1);

impl Operator {
    /// Does the next steps for a group. Returns when it is due again, if nothing changes before.
    pub(super) async fn reconcile(&self, watched: &RedisGroup) -> Result<Option<Duration>, Error> {
        let mut servers = Connections::default();
        let mut decided = self.decide(watched, Source::Copies, &mut servers).await?;
        if decided.as_ref().is_some_and(|(.., plan)| {
            !plan.steps.iter().chain(&plan.backup_steps).chain(&plan.forwarder_steps).all(Step::is_reversible)
        }) {
            servers = Connections::default();
            decided = self.decide(watched, Source::ApiServer, &mut servers).await?;
        }
        let Some((group, seen, plan)) = decided else { return Ok(None) };
        let Plan { steps, backup_steps, forwarder_steps, cluster_commands, mut status, again, situation } =
            plan;
        let contact = contact(&group, &seen);
        self.admin.usage().follow(&group, &contact);
        self.admin.usage().follow_size(&group, situation, &status);
        self.publishers.follow(&group, publication(&group, &seen), contact);
        let retry = self.write_backups(&group, &seen, &backup_steps, &mut status).await;
        let retry = retry
            .into_iter()
            .chain(self.write_forwarders(&group, &seen, &forwarder_steps, &mut status).await);
        self.export(&group, &seen, &mut servers).await;
        let is_done = self.change_cluster(&group, &seen, &cluster_commands, &mut servers, &mut status).await;
        let again = if is_done { again } else { Some(RETRY) };
        for step in &steps {
            if let Err(error) = self.carry_out(&group, step).await {
                if is_refusal(&error)
                    && let Some(back) = after_refused_growth(&group, &seen, step, &error.to_string())
                {
                    return self.carry_out(&group, &back).await.map(|()| Some(Duration::ZERO));
                }
                let (status, wait) = after_refusal(&group, &seen, status, step, error)?;
                self.report(&group, &status).await?;
                return Ok(Some(wait));
            }
        }
        self.report(&group, &status).await?;
        let is_well = |kind| status.get(kind).is_some_and(|condition| condition.has(Status::True));
        let is_at_rest = is_well(Kind::Ready) && (is_well(Kind::Available) || group.spec.replicas == 0);
        let poll =
            if steps.is_empty() { (!is_at_rest).then_some(NOT_READY_INTERVAL) } else { Some(Duration::ZERO) };
        Ok(again.into_iter().chain(poll).chain(retry).min())
    }

    /// Reads a group, sends its servers their commands, and makes its plan. `None` if the group is gone.
    async fn decide(
        &self,
        watched: &RedisGroup,
        source: Source,
        servers: &mut Connections,
    ) -> Result<Option<(RedisGroup, Observed, Plan)>, Error> {
        let Some((group, mut seen)) = self.read(watched, source, servers).await? else {
            return Ok(None);
        };
        self.send_commands(&group, servers, &mut seen).await;
        let plan = plan(&group, &seen, &self.settings);
        Ok(Some((group, seen, plan)))
    }

    /// Sends a request that changes an object, and keeps a copy of the result.
    async fn write(
        &self,
        id: &ObjectId,
        request: impl Future<Output = Result<Value, Error>>,
    ) -> Result<(), Error> {
        self.watched.copies.renew(id, async { request.await.map(Some) }).await.map(drop)
    }

    /// Logs why a reconcile has failed. Returns when it is repeated.
    pub(super) fn after_error(&self, group: &RedisGroup, error: &Error) -> Duration {
        // Another program changed, created or deleted the object in the same moment.
        let is_race = matches!(
            error.failure,
            Failure::Conflict | Failure::Exists | Failure::NotFound | Failure::Throttled
        );
        self.log_for_group(group, if is_race { Level::Verbose } else { Level::Warning }, &error.to_string());
        error.retry_after.unwrap_or(RETRY)
    }

    pub(super) fn log_for_group(&self, group: &RedisGroup, level: Level, text: &str) {
        self.log.line(level, None, &format!("RedisGroup '{}/{}': {text}", group.namespace(), group.name()));
    }

    /// Sends the servers their commands, and adds the errors to `seen`.
    async fn send_commands(&self, group: &RedisGroup, servers: &mut Connections, seen: &mut Observed) {
        for (pod, commands) in &commands(group, seen) {
            let Some(answer) = seen.servers.answers.get_mut(pod) else { continue };
            let log = |what: &str| {
                self.log_for_group(group, Level::Notice, &format!("changed {what} of the Pod '{pod}'"));
            };
            servers.tell(pod, commands, answer, log).await;
        }
    }

    /// Writes the status if it has changed.
    async fn report(&self, group: &RedisGroup, new: &GroupStatus) -> Result<(), Error> {
        if *new == group.status {
            return Ok(());
        }
        let mut status = serde_json::to_value(new).unwrap_or_default();
        // Only null removes a field.
        status["size"] = json!(new.size);
        let id = group_id(group);
        // The group may have been deleted and created again since it was read. The new one must not get this status.
        let version = group.metadata.resource_version.as_deref();
        self.write(&id, self.documents.patch_status_of_version(&id, version, &status, LIMIT)).await?;
        let reason = new.get(Kind::Ready).map_or("", |ready| &ready.reason);
        self.notify(group, new).await;
        // The restorable time advances twice a minute.
        let is_news = *new != GroupStatus { restorable: new.restorable.clone(), ..group.status.clone() };
        let level = if is_news { Level::Notice } else { Level::Verbose };
        self.log_for_group(group, level, &format!("wrote the status: {reason}, {} ready", new.ready));
        Ok(())
    }

    pub(super) async fn carry_out(&self, group: &RedisGroup, step: &Step) -> Result<(), Error> {
        let text = match step {
            Step::Create(object) => {
                let id = ObjectId::of(object);
                self.write(&id, self.documents.create(object, FIELD_MANAGER, LIMIT)).await?;
                format!("created the {}", described(&id))
            }
            Step::Apply(object) => {
                let id = ObjectId::of(object);
                self.write(&id, self.documents.apply(object, LIMIT)).await?;
                format!("applied the {}", described(&id))
            }
            Step::SetPassword(secret, password) => {
                let patch = json!({"stringData": {"password": password}});
                self.write(secret, self.documents.patch(secret, &patch, LIMIT)).await?;
                format!("copied the password to the {}", described(secret))
            }
            Step::AddGroupKey { secret, version, key } => {
                let patch = json!({"metadata": {"resourceVersion": version}, "stringData": {GROUP_KEY: key}});
                self.write(secret, self.documents.patch(secret, &patch, LIMIT)).await?;
                format!("added the key '{GROUP_KEY}' to the {}", described(secret))
            }
            Step::NewPassword { secret, version, password, trace } => {
                let metadata = json!({"resourceVersion": version, "annotations": {GENERATED_FOR: trace}});
                let patch = json!({"metadata": metadata, "stringData": {"password": password}});
                self.write(secret, self.documents.patch(secret, &patch, LIMIT)).await?;
                format!("wrote a new password to the {}", described(secret))
            }
            Step::SetOwners(lease) => {
                Leases::new(self.access.clone(), group.namespace()).replace(lease, LIMIT).await?;
                "added owners to its Lease".to_owned()
            }
            Step::NoteSpreading(set, note) | Step::NoteMove(set, note) => {
                let name = if matches!(step, Step::NoteMove(..)) { MOVED_FOR } else { TRIED };
                let patch = json!({"metadata": {"annotations": {name: note}}});
                self.write(set, self.documents.patch(set, &patch, LIMIT)).await?;
                format!("noted the placement of the Pods on the {}", described(set))
            }
            Step::Leave(pod) | Step::BeginSwitchover(pod) => {
                let value = if matches!(step, Step::Leave(_)) { "yes" } else { FOR_SWITCHOVER };
                let patch = json!({"metadata": {"annotations": {LEAVING: value}}});
                self.documents.patch(pod, &patch, LIMIT).await?;
                format!("requested a switchover away from the {}", described(pod))
            }
            Step::EndSwitchover(pod) => {
                self.documents
                    .patch(pod, &json!({"metadata": {"annotations": {LEAVING: null}}}), LIMIT)
                    .await?;
                format!("ended the switchover away from the {}", described(pod))
            }
            Step::MarkDisposable(pod) => {
                let patch = json!({"metadata": {"annotations": {(DISPOSABLE.0): DISPOSABLE.1}}});
                self.documents.patch(pod, &patch, LIMIT).await?;
                format!("annotated the {} for the Cluster Autoscaler", described(pod))
            }
            Step::Resize { pod, uid, resources, attempt } => {
                self.resize(pod, uid, resources, attempt).await?
            }
            Step::SetRevision { pod, uid, revision } => self.set_revision(pod, uid, revision).await?,
            Step::Evict(pod, uid) => {
                self.documents.evict(pod, uid, None, LIMIT).await?;
                format!("evicted the {}", described(pod))
            }
            Step::Kill(pod, uid) => {
                self.documents.evict(pod, uid, Some(KILL_SECONDS), LIMIT).await?;
                let text = format!("evicted the {}, because its server hangs", described(pod));
                self.publish(group, "InstanceReplaced", &format!("The operator {text}"), true).await;
                text
            }
            Step::Abandon(pod, uid) => {
                self.documents.evict(pod, uid, Some(0), LIMIT).await?;
                format!("deleted the {} by force, because its node doesn't answer", described(pod))
            }
            Step::DeleteClaim(claim, uid) => {
                self.documents.delete(claim, uid, PropagationPolicy::Background, LIMIT).await?;
                let text = format!(
                    "deleted the {}, because its volume is lost or has damaged files",
                    described(claim)
                );
                self.publish(group, "VolumeReplaced", &format!("The operator {text}"), true).await;
                text
            }
            Step::Grow(claim, size) => {
                let patch = json!({"spec": {"resources": {"requests": {"storage": size}}}});
                self.documents.patch(claim, &patch, LIMIT).await?;
                format!("requested {} for the {}", size.0, described(claim))
            }
            Step::Replace(set, uid) => {
                let deletion = self.documents.delete(set, uid, PropagationPolicy::Orphan, LIMIT);
                self.watched.copies.renew(set, async { deletion.await.map(|()| None) }).await?;
                format!("deleted the {} without its Pods, to create it again", described(set))
            }
            Step::Delete(id, uid) => {
                let deletion = self.documents.delete(id, uid, PropagationPolicy::Background, LIMIT);
                self.watched.copies.renew(id, async { deletion.await.map(|()| None) }).await?;
                format!("deleted the {}", described(id))
            }
            Step::RecordSize { map, version, record, change } => {
                let metadata =
                    json!({"resourceVersion": version, "annotations": {SIZE: json!(record).to_string()}});
                self.write(map, self.documents.patch(map, &json!({"metadata": metadata}), LIMIT)).await?;
                let Some((change, (sentence, _))) = change.zip(record.last_step.clone()) else {
                    return Ok(());
                };
                self.publish(group, &format!("{change:?}"), &sentence, change == Change::GrowthTakenBack)
                    .await;
                sentence
            }
            Step::MarkRecorded(job) => {
                self.documents
                    .patch(job, &json!({"metadata": {"annotations": {RECORDED: "yes"}}}), LIMIT)
                    .await?;
                format!("noted that the {} has its RedisBackup", described(job))
            }
            Step::Note { backup, uid, annotation, text } => {
                let patch = json!({"metadata": {"uid": uid, "annotations": {*annotation: text}}});
                // The restorable time advances twice a minute, which would fill the log.
                return self.documents.patch(backup, &patch, LIMIT).await.map(drop);
            }
            Step::SetResult(backup, version, status) => {
                self.documents
                    .patch_status_of_version(backup, version.as_deref(), &json!(status), LIMIT)
                    .await?;
                format!("wrote the status of the {}: {:?}", described(backup), status.phase)
            }
        };
        self.log_for_group(group, Level::Notice, &text);
        Ok(())
    }
}

fn described(id: &ObjectId) -> String {
    format!("{} '{}'", id.kind, id.name)
}

/// Whether the same request would fail again.
pub(super) fn is_refusal(error: &Error) -> bool {
    // The API server answers an unknown field, a value of a wrong type, and two budgets with status 500.
    let is_malformed =
        error.message.contains("failed to create typed patch object") || has_two_budgets(&error.message);
    is_malformed || matches!(error.failure, Failure::Invalid | Failure::Refused)
}

/// Adds a text to the conditions that say why a group isn't ready.
pub(super) fn add_to_reason(status: &mut GroupStatus, text: &str) {
    let concerned = status.conditions.iter_mut().filter(|one| {
        matches!(Kind::parse(&one.kind), Some(Kind::Ready | Kind::Reconciling | Kind::Stalled))
    });
    concerned.for_each(|condition| condition.message.push_str(text));
}

/// The status after a step has failed, and the time until the next attempt. The error is one that says nothing about
/// the group.
fn after_refusal(
    group: &RedisGroup,
    seen: &Observed,
    mut status: GroupStatus,
    step: &Step,
    error: Error,
) -> Result<(GroupStatus, Duration), Error> {
    if matches!(step, Step::Evict(..)) && error.failure == Failure::Throttled {
        // The text of a stalled group is about something else, and ends with what the user must do.
        if status.get(Kind::Stalled).is_none() {
            add_to_reason(&mut status, &format!(" as soon as a PodDisruptionBudget allows it ({error})"));
        }
        return Ok((status, error.retry_after.unwrap_or(RETRY)));
    }
    let is_unknown = error.failure == Failure::NotFound && is_certificate(step);
    if !is_unknown && !is_refusal(&error) {
        return Err(error);
    }
    // For example a wrong field in spec.template, or volumes that can't grow.
    Ok((refused(group, seen, status, step, &error.to_string()), NOT_READY_INTERVAL))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::{Call, Verb};
    use crate::operator::types::Condition;

    #[test]
    fn a_disruption_budget_is_not_added_to_the_text_of_a_stalled_group() {
        for (kind, is_added) in [("Reconciling", true), ("Stalled", false)] {
            let conditions =
                ["Ready", kind].map(|kind| Condition { kind: kind.to_owned(), ..Condition::default() });
            let status = GroupStatus { conditions: conditions.into(), ..GroupStatus::default() };
            let call = Call { verb: Verb::Create, resource: "pods".to_owned(), name: "cache-0".to_owned() };
            let error = Error {
                call,
                failure: Failure::Throttled,
                code: None,
                retry_after: None,
                message: String::new(),
            };
            let step = Step::Evict(ObjectId::of(&Value::Null), String::new());
            let (status, _) =
                after_refusal(&RedisGroup::default(), &Observed::default(), status, &step, error).unwrap();
            assert!(
                status.conditions.iter().all(|one| one.message.contains("PodDisruptionBudget") == is_added)
            );
        }
    }
}
