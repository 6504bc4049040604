//! Reads what exists of a group, and carries out its plan.

use std::collections::BTreeMap;
use std::time::Duration;

use kube::api::PropagationPolicy;
use serde_json::json;
use tokio::task::JoinSet;

use super::{Key, LIMIT, Operator};
use crate::daemon::random;
use crate::kubernetes::{Error, FIELD_MANAGER, Failure, ObjectId};
use crate::operator::plan::{
    NewPasswords, Observed, Plan, Step, adopted, ids, is_certificate, keep_plain_port, live, plan,
    postpone_requirement, refused,
};
use crate::operator::render::{fleet, selector};
use crate::operator::types::{API_GROUP, GroupStatus, KIND, RedisGroup, VERSION};
use crate::types::action::Level;
use crate::types::objects::LEAVING;

/// While a group isn't ready, it is read again after this time. The cause may be an object that the operator
/// doesn't watch.
const NOT_READY_INTERVAL: Duration = Duration::from_secs(10);
/// The wait after a failed request.
const RETRY: Duration = Duration::from_secs(1);

impl Operator {
    /// Does the next steps for a group. Returns when it is due again, if nothing changes before.
    pub(super) async fn reconcile(&self, key: &Key) -> Option<Duration> {
        match self.try_reconcile(key).await {
            Ok(again) => again,
            // Another program changed, created or deleted the object in the same moment.
            Err(error)
                if matches!(
                    error.failure,
                    Failure::Conflict | Failure::Exists | Failure::NotFound | Failure::Throttled
                ) =>
            {
                self.log_for_group(key, Level::Verbose, &error.to_string());
                Some(error.retry_after.unwrap_or(RETRY))
            }
            Err(error) => {
                self.log_for_group(key, Level::Warning, &error.to_string());
                Some(error.retry_after.unwrap_or(RETRY))
            }
        }
    }

    pub(super) fn log_for_group(&self, (namespace, name): &Key, level: Level, text: &str) {
        self.log.line(level, None, &format!("RedisGroup '{namespace}/{name}': {text}"));
    }

    async fn try_reconcile(&self, key: &Key) -> Result<Option<Duration>, Error> {
        let Some((group, seen)) = self.read(key).await? else { return Ok(None) };
        let Plan { steps, status: mut new, again } = plan(&group, &seen, &self.settings);
        for step in &steps {
            if let Err(error) = self.carry_out(key, step).await {
                if matches!(step, Step::Evict(..)) && error.failure == Failure::Throttled {
                    let why = format!(" as soon as a PodDisruptionBudget allows it ({error})");
                    let concerned =
                        new.conditions.iter_mut().filter(|condition| condition.kind != "Available");
                    concerned.for_each(|condition| condition.message.push_str(&why));
                    self.report(key, &group, &new).await?;
                    return Ok(Some(error.retry_after.unwrap_or(RETRY)));
                }
                let is_unknown = error.failure == Failure::NotFound && is_certificate(step);
                // Server-side apply answers an unknown field, or a value of a wrong type, with status 500.
                let is_malformed = error.message.contains("failed to create typed patch object");
                if !is_unknown
                    && !is_malformed
                    && !matches!(error.failure, Failure::Invalid | Failure::Refused)
                {
                    return Err(error);
                }
                // For example a wrong field in spec.template, or volumes that can't grow.
                let new = refused(&group, &seen, new, step, &error.to_string());
                self.report(key, &group, &new).await?;
                return Ok(Some(NOT_READY_INTERVAL));
            }
        }
        self.report(key, &group, &new).await?;
        Ok(if steps.is_empty() {
            let is_ready = new.condition("Ready").is_some_and(|ready| ready.status == "True");
            again.into_iter().chain((!is_ready).then_some(NOT_READY_INTERVAL)).min()
        } else {
            Some(Duration::ZERO)
        })
    }

    /// Writes the status if it has changed.
    async fn report(&self, key: &Key, group: &RedisGroup, new: &GroupStatus) -> Result<(), Error> {
        if *new == group.status {
            return Ok(());
        }
        let status = serde_json::to_value(new).unwrap_or_default();
        self.documents.patch_status(&group_id(key), &status, LIMIT).await?;
        let reason = new.condition("Ready").map_or("", |ready| &ready.reason);
        self.log_for_group(key, Level::Notice, &format!("wrote the status: {reason}, {} ready", new.ready));
        self.notify(group, new).await;
        Ok(())
    }

    /// Reads everything that the plan depends on. `None` if the group doesn't exist or is being deleted.
    async fn read(&self, key: &Key) -> Result<Option<(RedisGroup, Observed)>, Error> {
        let (_, name) = key;
        let id = group_id(key);
        let listed = self.documents.list(&id, "", LIMIT).await?;
        // Parsing should not fail: the API server validates each object against the CRD.
        let groups = listed.into_iter().filter_map(|group| serde_json::from_value::<RedisGroup>(group).ok());
        let mut groups: Vec<RedisGroup> =
            groups.filter(|group| group.metadata.deletion_timestamp.is_none()).collect();
        groups.sort_by(|one, other| one.uid().cmp(other.uid()));
        let Some(mut group) = groups.iter().find(|group| group.name() == name).cloned() else {
            return Ok(None);
        };
        let mut reads = JoinSet::new();
        for id in ids(&group) {
            let documents = self.documents.clone();
            reads.spawn(async move { documents.get(&id, LIMIT).await.map(|object| (id, object)) });
        }
        let mut objects = BTreeMap::new();
        while let Some(read) = reads.join_next().await {
            // A task of this kind neither panics nor is cancelled.
            let Ok(read) = read else { continue };
            if let (id, Some(object)) = read? {
                objects.insert(id, object);
            }
        }
        let now = jiff::Timestamp::now();
        let new_passwords = NewPasswords {
            default_user: random::hex40(),
            fleet: random::hex40(),
            operator: random::hex40(),
            seed: random::hex40(),
        };
        let mut seen = Observed { groups, objects, now, new_passwords, ..Observed::default() };
        group.adopted = adopted(&group, &seen);
        let kind =
            |kind: &str| ObjectId { api_version: "v1".to_owned(), kind: kind.to_owned(), ..id.clone() };
        let labels = selector(&group);
        let labels = labels.as_object().into_iter().flatten();
        let selector: Vec<String> =
            labels.map(|(name, value)| format!("{name}={}", value.as_str().unwrap_or_default())).collect();
        let selector = selector.join(",");
        seen.pods = self.documents.list(&kind("Pod"), &selector, LIMIT).await?;
        seen.members = self.documents.list(&kind("Pod"), fleet::MEMBERS, LIMIT).await?;
        seen.claims = match &group.spec.storage {
            Some(_) => self.documents.list(&kind("PersistentVolumeClaim"), &selector, LIMIT).await?,
            None => Vec::new(),
        };
        seen.pods.sort_by_key(|pod| pod["metadata"]["name"].to_string());
        keep_plain_port(&mut group, &seen.pods);
        postpone_requirement(&mut group, &seen);
        if let Some(live) = live(&group, &seen) {
            seen.applied = self.configure(key, &live, &seen.pods).await;
        }
        Ok(Some((group, seen)))
    }

    async fn carry_out(&self, key: &Key, step: &Step) -> Result<(), Error> {
        let text = match step {
            Step::Create(object) => {
                self.documents.create(object, FIELD_MANAGER, LIMIT).await?;
                format!("created the {}", described(&ObjectId::of(object)))
            }
            Step::Apply(object) => {
                self.documents.apply(object, LIMIT).await?;
                format!("applied the {}", described(&ObjectId::of(object)))
            }
            Step::SetPassword(secret, password) => {
                self.documents.patch(secret, &json!({"stringData": {"password": password}}), LIMIT).await?;
                format!("copied the password to the {}", described(secret))
            }
            Step::Leave(pod) => {
                let patch = json!({"metadata": {"annotations": {LEAVING: "yes"}}});
                self.documents.patch(pod, &patch, LIMIT).await?;
                format!("requested a switchover away from the {}", described(pod))
            }
            Step::Evict(pod, uid) => {
                self.documents.evict(pod, uid, None, LIMIT).await?;
                format!("evicted the {}", described(pod))
            }
            Step::Abandon(pod, uid) => {
                self.documents.evict(pod, uid, Some(0), LIMIT).await?;
                format!(
                    "deleted the {} by force, because its node doesn't confirm the deletion",
                    described(pod)
                )
            }
            Step::DeleteClaim(claim, uid) => {
                self.documents.delete(claim, uid, PropagationPolicy::Background, LIMIT).await?;
                format!("deleted the {}, because its volume is lost", described(claim))
            }
            Step::Grow(claim, size) => {
                let patch = json!({"spec": {"resources": {"requests": {"storage": size}}}});
                self.documents.patch(claim, &patch, LIMIT).await?;
                format!("requested {} for the {}", size.0, described(claim))
            }
            Step::Replace(set, uid) => {
                self.documents.delete(set, uid, PropagationPolicy::Orphan, LIMIT).await?;
                format!("deleted the {} without its Pods, to create it again", described(set))
            }
        };
        self.log_for_group(key, Level::Notice, &text);
        Ok(())
    }
}

fn described(id: &ObjectId) -> String {
    format!("{} '{}'", id.kind, id.name)
}

fn group_id((namespace, name): &Key) -> ObjectId {
    ObjectId {
        api_version: format!("{API_GROUP}/{VERSION}"),
        kind: KIND.to_owned(),
        namespace: namespace.clone(),
        name: name.clone(),
    }
}
