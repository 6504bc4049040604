//! Reads what the plan of a group depends on. Nothing is changed here.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use k8s_openapi::api::events::v1::Event;
use kube::api::ListParams;
use serde_json::Value;

use super::servers::Connections;
use super::{LIMIT, Operator};
use crate::kubernetes::{Error, Failure, ObjectId};
use crate::operator::plan::{
    NewPasswords, Observed, add_own_source, adopted, apply_size, further_ids, id, ids, inquiries,
    lacks_volume, may_be_evicted, other_operator, postpone, publication, survey,
};
use crate::operator::render::{fleet, selector};
use crate::operator::types::RedisGroup;
use crate::random;

/// Most Events that one request reads.
const MOST_EVENTS: u32 = 100;
/// Most StatefulSets whose Events are read. The status names one cause.
const MOST_EXPLAINED: usize = 4;
/// Most objects of a group that are read at the same time.
const MOST_REQUESTS: usize = 64;

/// Where objects may come from. Pods, claims and Leases are always read from the API server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Copies,
    ApiServer,
}

impl Operator {
    pub(super) async fn get(&self, id: &ObjectId, source: Source) -> Result<Option<Value>, Error> {
        match (source == Source::Copies).then(|| self.watched.copies.get(id)).flatten() {
            Some(copy) => Ok(Some(copy)),
            None => self.watched.copies.renew(id, self.documents.get(id, LIMIT)).await,
        }
    }

    /// The objects among these that exist.
    pub(super) async fn get_all(
        &self,
        ids: Vec<ObjectId>,
        source: Source,
    ) -> Result<BTreeMap<ObjectId, Value>, Error> {
        let mut objects = BTreeMap::new();
        for batch in ids.chunks(MOST_REQUESTS) {
            for (id, object) in batch.iter().zip(join_all(batch.iter().map(|id| self.get(id, source))).await)
            {
                objects.extend(object?.map(|object| (id.clone(), object)));
            }
        }
        Ok(objects)
    }

    /// The group as it is now, and what exists of it. `None` if it doesn't exist or is being deleted.
    pub(super) async fn read(
        &self,
        watched: &RedisGroup,
        source: Source,
        servers: &mut Connections,
    ) -> Result<Option<(RedisGroup, Observed)>, Error> {
        let own_id = super::group_id(watched);
        let Some(group) = self.get(&own_id, source).await? else { return Ok(None) };
        let mut group: RedisGroup = own_id.typed(&group)?;
        if group.metadata.deletion_timestamp.is_some() {
            return Ok(None);
        }
        let mut groups = self.watched.groups_in(group.namespace());
        groups.retain(|other| other.name() != group.name());
        groups.push(Arc::new(group.clone()));
        groups.sort_by(|one, other| one.uid().cmp(other.uid()));

        let mut seen = Observed::of(&group, self.get_all(ids(&group, &groups), source).await?)?;
        (seen.groups, seen.nodes, seen.now) = (groups, self.watched.nodes(), jiff::Timestamp::now());
        let [default_user, fleet, operator, seed] = [(); 4].map(|()| random::hex40());
        seen.new_passwords = NewPasswords { default_user, fleet, operator, seed };
        seen.recovery_key = self.recovery_key().await?;
        if let Some(id) = other_operator(&group, &seen, &self.settings) {
            // An operator for one namespace may not read it, and takes the group. The other then leaves it alone.
            seen.other_operator = match self.documents.get(&id, LIMIT).await {
                Err(error) if error.failure == Failure::Refused => None,
                found => found?.map(|lease| id.typed(&lease)).transpose()?,
            };
        }
        group.adopted = adopted(&group, &seen);
        self.read_lists(&group, &mut seen).await?;
        apply_size(&mut group, &mut seen);
        seen.extend(&group, self.get_all(further_ids(&group, &seen), source).await?)?;
        seen.for_resize = Arc::new(self.read_for_resize(&group, &seen).await?);
        for uid in seen.lacking_pods().iter().take(MOST_EXPLAINED) {
            seen.failed_creations.extend(self.failed_creations(&group, uid).await);
        }
        if may_be_evicted(&seen) {
            seen.evictions = self.events(&group, "regarding.kind=Pod,reason=Evicted").await;
        }
        if lacks_volume(&seen) {
            seen.provisionings =
                self.events(&group, "regarding.kind=PersistentVolumeClaim,reason=ProvisioningFailed").await;
        }
        self.read_backups(&group, source, &mut seen).await;
        self.read_follower(&group, source, &mut seen).await;
        self.read_forwarders(&group, source, &mut seen).await;
        add_own_source(&mut group, &seen);
        postpone(&mut group, &mut seen);
        if let Some(inquiries) = inquiries(&group, &seen) {
            seen.servers.answers = servers.ask(&inquiries).await;
            seen.servers.are_asked = true;
            super::hangs::read(&mut seen).await;
        }
        survey(&group, &mut seen);
        seen.load = self.admin.usage().for_size(&group);
        seen.published = publication(&group, &seen).and_then(|own| self.publishers.outcome(&group, &own));
        Ok(Some((group, seen)))
    }

    async fn read_lists(&self, group: &RedisGroup, seen: &mut Observed) -> Result<(), Error> {
        let labels = selector(group);
        let labels = labels.as_object().into_iter().flatten();
        let labels: Vec<String> =
            labels.map(|(name, value)| format!("{name}={}", value.as_str().unwrap_or_default())).collect();
        let own = ListParams::default().labels(&labels.join(","));
        let pods = id(group, "v1", "Pod", "");
        seen.pods = self.documents.list_as(&pods, &own, LIMIT).await?;
        seen.pods.sort_by(|one, other| one.metadata.name.cmp(&other.metadata.name));
        if !group.is_cluster() {
            seen.members =
                self.documents.list_as(&pods, &ListParams::default().labels(fleet::MEMBERS), LIMIT).await?;
        }
        if group.spec.storage.is_some() {
            seen.claims =
                self.documents.list_as(&id(group, "v1", "PersistentVolumeClaim", ""), &own, LIMIT).await?;
            seen.claims.sort_by(|one, other| one.metadata.name.cmp(&other.metadata.name));
        }
        Ok(())
    }

    /// The Events about Pods that the object with this uid couldn't create.
    pub(super) async fn failed_creations(&self, group: &RedisGroup, uid: &str) -> Vec<Event> {
        self.events(group, &format!("regarding.uid={uid},reason=FailedCreate")).await
    }

    /// The Events of the group's namespace that have these fields.
    async fn events(&self, group: &RedisGroup, fields: &str) -> Vec<Event> {
        let params = ListParams::default().fields(fields).limit(MOST_EVENTS);
        let events =
            self.documents.list_as(&id(group, "events.k8s.io/v1", "Event", ""), &params, LIMIT).await;
        // They only explain a wait. Without them the status says where to look.
        events.unwrap_or_default()
    }
}
