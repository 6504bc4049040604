//! A RedisGroup as the library `vedette` offers it.
//!
//! Programs build and match these structs field by field, so a new field would break them. They keep their released
//! fields, and ignore later ones when they read an object. The operator uses the complete types.

use std::borrow::Cow;
use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use kube::core::NamespaceResourceScope;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    Adopted, Auth, Backup, Binding, Condition, Instance, LastBackup, Placement, PublishPods, Request,
    Resources, RestorableStatus, SecretReference, Service, ShardStatus, Source, Storage, Tls, Update, User,
};
use crate::kubernetes::Trim;

/// Defines a struct with some fields of the complete one. Defaults and the serialized form are those of the complete one.
macro_rules! part_of {
    ($complete:literal, $(#[$attribute:meta])* $name:ident { $($field:ident: $kind:ty,)+ }) => {
        $(#[$attribute])*
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        #[serde(from = $complete, into = $complete)]
        pub struct $name {
            $(#[doc = concat!("The field `", stringify!($field), "` of the resource.")] pub $field: $kind,)+
        }

        impl From<super::$name> for $name {
            fn from(complete: super::$name) -> Self {
                Self { $($field: complete.$field.into(),)+ }
            }
        }

        impl From<$name> for super::$name {
            #[allow(clippy::needless_update, reason = "not each struct has got further fields")]
            fn from(part: $name) -> Self {
                Self { $($field: part.$field.into(),)+ ..Self::default() }
            }
        }

        impl Default for $name {
            fn default() -> Self {
                super::$name::default().into()
            }
        }
    };
}

part_of! {
    "super::GroupSpec",
    /// Desired state, without `autoscale` and `forwarder`. `kubectl explain redisgroup.spec` describes the fields.
    GroupSpec {
        replicas: i32,
        shards: Option<i32>,
        image: Option<String>,
        image_pull_secrets: Vec<SecretReference>,
        config: BTreeMap<String, String>,
        resources: Resources,
        storage: Option<Storage>,
        auth: Auth,
        users: Vec<User>,
        tls: Option<Tls>,
        service: Service,
        placement: Placement,
        failover: Failover,
        update: Update,
        backup: Option<Backup>,
        source: Option<Source>,
        publish_pods: Option<PublishPods>,
        template: Option<Value>,
        paused: bool,
    }
}

part_of! {
    "super::Failover",
    /// When the primary is considered down, without `strictWait`.
    #[derive(Eq)]
    Failover {
        down_after: String,
        fast_down_after: String,
        min_replicas: i32,
        strict_replicas: i32,
    }
}

part_of! {
    "super::GroupStatus",
    /// Observed state, without `size`. `kubectl explain redisgroup.status` describes the fields.
    #[derive(Eq)]
    GroupStatus {
        observed_generation: i64,
        primary: Option<String>,
        ready: String,
        replicas: i32,
        selector: String,
        binding: Option<Binding>,
        instances: Vec<Instance>,
        shards: Vec<ShardStatus>,
        slots_to_move: Option<i32>,
        last_backup: Option<LastBackup>,
        restorable: Option<RestorableStatus>,
        requests: Vec<Request>,
        conditions: Vec<Condition>,
    }
}

part_of! {
    "super::RedisGroup",
    /// One RedisGroup. Change it by a patch: replacing it by this value removes `spec.autoscale`, `spec.forwarder` and
    /// `spec.failover.strictWait`.
    RedisGroup {
        metadata: ObjectMeta,
        spec: GroupSpec,
        status: GroupStatus,
        adopted: Option<Adopted>,
        shard: Option<(usize, String)>,
    }
}

/// Defines methods that the complete struct answers.
macro_rules! as_complete {
    ($name:ident: $($(#[$doc:meta])* $method:ident -> $result:ty,)+) => {
        impl $name {
            $($(#[$doc])* #[must_use] pub fn $method(&self) -> $result {
                super::$name::from(self.clone()).$method()
            })+
        }
    };
}

as_complete! {
    GroupSpec:
    /// Whether replication and the vedettes use TLS.
    is_encrypted -> bool,
    /// Whether `tls.clients` is Required.
    requires_client_certificates -> bool,
    /// The open ports with their names. The first one is that of replication and the vedettes.
    ports -> Vec<(&'static str, u16)>,
    /// The port of replication and the vedettes.
    port -> u16,
}

as_complete! {
    RedisGroup:
    /// Whether the operator may change the instances.
    may_change -> bool,
    /// The name of the Secret with its certificate. `None` without TLS.
    tls_secret -> Option<String>,
    /// The names of all Secrets that it reads, but that the operator doesn't write.
    named_secrets -> Vec<String>,
}

impl GroupStatus {
    /// The condition of this type.
    #[must_use]
    pub fn condition(&self, kind: &str) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.kind == kind)
    }
}

impl RedisGroup {
    /// Its uid.
    #[must_use]
    pub fn uid(&self) -> &str {
        self.metadata.uid.as_deref().unwrap_or_default()
    }

    /// Its name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    /// Its namespace.
    #[must_use]
    pub fn namespace(&self) -> &str {
        self.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// The name of its StatefulSet, with which the names of its Pods begin.
    #[must_use]
    pub fn set_name(&self) -> &str {
        let of_source = self.spec.source.as_ref().map(|source| &source.stateful_set.name);
        let own = self.shard.as_ref().map(|(_, name)| name).or(of_source.filter(|name| !name.is_empty()));
        own.map_or_else(|| self.name(), String::as_str)
    }
}

impl Resource for RedisGroup {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind(unit: &()) -> Cow<'_, str> {
        super::RedisGroup::kind(unit)
    }

    fn group(unit: &()) -> Cow<'_, str> {
        super::RedisGroup::group(unit)
    }

    fn version(unit: &()) -> Cow<'_, str> {
        super::RedisGroup::version(unit)
    }

    fn plural(unit: &()) -> Cow<'_, str> {
        super::RedisGroup::plural(unit)
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

impl Trim for RedisGroup {
    fn trim(self) -> Self {
        self
    }
}
