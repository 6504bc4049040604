//! Finds out which groups may have changed. Only the metadata of their objects is watched.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::core::PartialObjectMeta;

use super::{Key, Operator};
use crate::kubernetes::{Error, Kind, Objects, Seen, Trim};
use crate::operator::render::{GROUP_LABEL, MANAGED_BY};
use crate::operator::types::RedisGroup;
use crate::types::action::Level;

/// Leaves out Secrets that no group uses, and of which a Kubernetes cluster can have thousands.
const SECRET_TYPES: &str = "type!=helm.sh/release.v1,type!=kubernetes.io/service-account-token";

/// What the watches keep of a group. The operator's own changes of the status don't change it.
#[derive(Clone, PartialEq, Eq)]
struct Summary {
    generation: i64,
    may_change: bool,
    /// The Secrets that the spec names.
    secrets: Vec<String>,
}

/// The known groups, and the operator whose queue they are added to.
struct Watches {
    operator: Rc<Operator>,
    namespace: String,
    groups: RefCell<BTreeMap<Key, Summary>>,
}

/// Opens all watches.
pub(super) fn begin(operator: &Rc<Operator>, namespace: &str) {
    let (operator, namespace) = (operator.clone(), namespace.to_owned());
    let watches = Rc::new(Watches { operator, namespace, groups: RefCell::default() });
    tokio::task::spawn_local(watches.clone().follow_groups());
    let managed = format!("{}={}", MANAGED_BY.0, MANAGED_BY.1);
    macro_rules! follow {
        ($($kind:ty),*) => {
            $(tokio::task::spawn_local(watches.clone().follow::<PartialObjectMeta<$kind>>(managed.clone(), ""));)*
        };
    }
    follow!(Pod, StatefulSet, Service, ConfigMap, PodDisruptionBudget, NetworkPolicy);
    // The user's Secrets have no label of the operator.
    tokio::task::spawn_local(watches.follow::<PartialObjectMeta<Secret>>(String::new(), SECRET_TYPES));
}

impl Watches {
    async fn follow_groups(self: Rc<Self>) {
        let mut watch = Objects::<RedisGroup>::new(self.operator.access.clone(), &self.namespace).watch("");
        let key = |group: &RedisGroup| (group.namespace().to_owned(), group.name().to_owned());
        let note = |group: &RedisGroup| {
            let summary = Summary {
                generation: group.metadata.generation.unwrap_or_default(),
                may_change: group.may_change(),
                secrets: group.named_secrets(),
            };
            if self.groups.borrow_mut().insert(key(group), summary.clone()) != Some(summary) {
                self.operator.queue.add(key(group));
            }
        };
        loop {
            match watch.next().await {
                Seen::All(groups) => {
                    self.groups.borrow_mut().clear();
                    groups.iter().for_each(note);
                }
                Seen::Changed(group) => note(&group),
                Seen::Removed(group) => drop(self.groups.borrow_mut().remove(&key(&group))),
                Seen::Open => {}
                Seen::Lost(error) => self.log_lost(&error),
            }
        }
    }

    /// Watches the objects of one kind that match both selectors.
    async fn follow<K: Kind + Trim>(self: Rc<Self>, labels: String, fields: &'static str) {
        let objects = Objects::<K>::new(self.operator.access.clone(), &self.namespace);
        let mut watch = objects.with_fields(fields).watch(&labels);
        loop {
            match watch.next().await {
                // An object may have been deleted while the watch was interrupted.
                Seen::All(_) => self.add_groups(|_, _| true),
                Seen::Changed(object) | Seen::Removed(object) => {
                    self.add_groups(|key, summary| concerns(object.meta(), key, summary));
                }
                Seen::Open => {}
                Seen::Lost(error) => self.log_lost(&error),
            }
        }
    }

    fn add_groups(&self, is_concerned: impl Fn(&Key, &Summary) -> bool) {
        for (key, summary) in self.groups.borrow().iter() {
            if is_concerned(key, summary) {
                self.operator.queue.add(key.clone());
            }
        }
    }

    fn log_lost(&self, error: &Error) {
        self.operator.log.line(Level::Warning, None, &format!("A watch is interrupted: {error}"));
    }
}

/// Whether the plan of a group depends on an object.
fn concerns(object: &ObjectMeta, (namespace, name): &Key, summary: &Summary) -> bool {
    if object.namespace.as_ref() != Some(namespace) {
        return false;
    }
    let label = |label: &str| object.labels.as_ref()?.get(label);
    let is_managed = label(MANAGED_BY.0).is_some_and(|manager| manager == MANAGED_BY.1);
    // The objects of the fleet belong to all groups of the namespace.
    let is_own = is_managed && label(GROUP_LABEL).is_none_or(|group| group == name);
    is_own || object.name.as_ref().is_some_and(|name| summary.secrets.contains(name))
}
