//! Generates the CustomResourceDefinition from the types, and compares it with the shipped file.

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Map, Value, json};

use super::backup::BackupSpec;
use super::config::OWN_DIRECTIVES;
use super::{API_GROUP, BACKUP_KIND, BackupStatus, GroupSpec, GroupStatus, KIND, VERSION};
use crate::types::conditions::Kind;

/// The shipped definition.
const FILE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/helm/vedette-operator/definition/redisgroups.yaml");

/// The schema of `config`. Its values can have any type, and the rules of the API server can't see such fields. So the
/// directives that it refuses are declared.
pub(super) fn config(_: &mut SchemaGenerator) -> Schema {
    let declared = json!({"x-kubernetes-int-or-string": true, "description": NOT_ALLOWED});
    let mut properties: Map<String, Value> =
        OWN_DIRECTIVES.iter().map(|name| ((*name).to_owned(), declared.clone())).collect();
    // A rule of `autoscale` asks for it.
    properties.insert("maxmemory".to_owned(), json!({"x-kubernetes-int-or-string": true}));
    let absent = OWN_DIRECTIVES.map(|name| format!("!has(self.{})", name.replace('-', "__dash__")));
    let names = OWN_DIRECTIVES.join(", ");
    json_schema!({
        "type": "object",
        "maxProperties": 128,
        "properties": properties,
        "x-kubernetes-preserve-unknown-fields": true,
        "x-kubernetes-validations": [{
            "rule": absent.join(" && "),
            "message": format!("config cannot contain these directives, because the operator sets them: {names}"),
        }],
    })
}

/// The description of a field that is declared only to be refused.
pub(super) const NOT_ALLOWED: &str = "Not allowed: the operator sets this directive.";

/// An object with any fields.
pub(super) fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}

/// A copy of `backup.destination`. The operator can't read a RedisBackup whose fields have other types.
pub(super) fn stored_destination(_: &mut SchemaGenerator) -> Schema {
    let fields = schema::<super::Destination>()["properties"].take();
    let typed = |(name, field): (&String, &Value)| (name.clone(), json!({"type": field["type"]}));
    let properties: Map<String, Value> = fields.as_object().unwrap().iter().map(typed).collect();
    json_schema!({"type": "object", "properties": properties})
}

/// The schema of a type in the form that Kubernetes accepts.
fn schema<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::openapi3().with(|settings| {
        settings.inline_subschemas = true;
        settings.meta_schema = None;
    });
    let mut schema = settings.into_generator().into_root_schema_for::<T>().to_value();
    simplify(&mut schema);
    schema
}

/// Converts a schema to a structural one: no `null`, no alternatives, no default for a whole object.
fn simplify(schema: &mut Value) {
    let Value::Object(fields) = schema else { return };
    // `Option<Enum>` and `Option<Struct>`: the other alternative is null.
    if !fields.contains_key("x-kubernetes-int-or-string")
        && let Some(Value::Array(alternatives)) = fields.remove("anyOf")
    {
        let inner = alternatives.into_iter().find(|inner| inner["type"] != "null");
        merge(fields, inner);
    }
    if let Some(Value::Array(variants)) = fields.remove("oneOf") {
        let names: Vec<Value> = variants
            .iter()
            .flat_map(|variant| match &variant["enum"] {
                Value::Array(names) => names.clone(),
                _ => vec![variant["const"].clone()],
            })
            .collect();
        fields.insert("type".to_owned(), "string".into());
        fields.insert("enum".to_owned(), names.into());
    }
    // The lines of a comment are one text.
    if let Some(Value::String(text)) = fields.get_mut("description") {
        *text = text.replace('\n', " ");
    }
    for name in ["title", "nullable"] {
        fields.remove(name);
    }
    if fields
        .get("default")
        .is_some_and(|default| !default.is_number() && !default.is_boolean() && !filled(default))
    {
        fields.remove("default");
    }
    for name in ["items", "additionalProperties"] {
        if let Some(inner) = fields.get_mut(name) {
            simplify(inner);
        }
    }
    if let Some(Value::Object(properties)) = fields.get_mut("properties") {
        properties.values_mut().for_each(simplify);
    }
}

/// Every field of the status is written by the operator, so defaults would only hide what is missing.
fn without_defaults(schema: &mut Value) {
    let Value::Object(fields) = schema else { return };
    fields.remove("default");
    fields.get_mut("items").into_iter().for_each(without_defaults);
    let properties = fields.get_mut("properties").and_then(Value::as_object_mut);
    properties.into_iter().flat_map(|properties| properties.values_mut()).for_each(without_defaults);
}

fn filled(default: &Value) -> bool {
    default.as_str().is_some_and(|text| !text.is_empty())
}

fn merge(fields: &mut Map<String, Value>, inner: Option<Value>) {
    if let Some(Value::Object(inner)) = inner {
        for (name, value) in inner {
            fields.entry(name).or_insert(value);
        }
    }
}

fn column(name: &str, kind: &str, path: &str) -> Value {
    json!({"name": name, "type": kind, "jsonPath": path})
}

pub(super) fn backup_definition() -> Value {
    let mut status = schema::<BackupStatus>();
    without_defaults(&mut status);
    // The operator sees a RedisBackup only together with its group.
    let message = "The operator hasn't begun. Does the RedisGroup of spec.group exist, and is it not paused?";
    status["default"] = json!({"phase": "Pending", "message": message});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("redisbackups.{API_GROUP}"), "annotations": {"helm.sh/resource-policy": "keep"}},
        "spec": {
            "group": API_GROUP,
            "scope": "Namespaced",
            "names": {
                "kind": BACKUP_KIND,
                "listKind": format!("{BACKUP_KIND}List"),
                "plural": "redisbackups",
                "singular": "redisbackup",
                "shortNames": ["rdb"],
            },
            "versions": [{
                "name": VERSION,
                "served": true,
                "storage": true,
                "subresources": {"status": {}},
                "additionalPrinterColumns": [
                    column("Group", "string", ".spec.group"),
                    column("Status", "string", ".status.phase"),
                    column("Snapshot", "string", ".status.snapshot.name"),
                    column("Keys", "integer", ".status.snapshot.keys"),
                    column("Verified", "string", ".status.snapshot.verified"),
                    column("Age", "date", ".metadata.creationTimestamp"),
                    {"name": "Message", "type": "string", "jsonPath": ".status.message", "priority": 1},
                ],
                "schema": {"openAPIV3Schema": {
                    "type": "object",
                    "description": "One backup of a RedisGroup. Creating it takes the backup. Deleting it deletes no stored data.",
                    "required": ["spec"],
                    "properties": {
                        "apiVersion": {"type": "string"},
                        "kind": {"type": "string"},
                        "metadata": {"type": "object"},
                        "spec": schema::<BackupSpec>(),
                        "status": status,
                    },
                }},
            }],
        },
    })
}

/// A rule that holds while the stored status has this condition as false.
fn is_pending(kind: Kind) -> String {
    format!(
        "has(oldSelf.status) && has(oldSelf.status.conditions) \
         && oldSelf.status.conditions.exists(one, one.type == '{}' && one.status == 'False')",
        kind.as_str()
    )
}

/// The rules for edits that can be taken back only until they are carried out.
fn one_way_rules() -> [Value; 2] {
    let keeps_size = "!has(self.spec.storage) || !has(oldSelf.spec.storage) \
        || quantity(string(self.spec.storage.size)).compareTo(quantity(string(oldSelf.spec.storage.size))) >= 0";
    let keeps_port = "has(self.spec.tls) || !has(oldSelf.spec.tls) || has(oldSelf.spec.tls.plain) && oldSelf.spec.tls.plain";
    [
        json!({
            "rule": format!("{keeps_size} || {}", is_pending(Kind::VolumesGrown)),
            "fieldPath": ".spec.storage.size",
            "message": "storage.size can be increased, not reduced, unless the condition VolumesGrown is false; for smaller volumes, create a new RedisGroup",
        }),
        json!({
            "rule": format!("{keeps_port} || {}", is_pending(Kind::TlsApplied)),
            "fieldPath": ".spec",
            "message": "tls can only be removed while tls.plain is true, or the condition TlsApplied is false: set tls.plain, and wait until the RedisGroup is ready",
        }),
    ]
}

/// The rules for the bounds. Each mistake breaks only one.
fn autoscale_rules() -> Vec<Value> {
    let has_limit = "has(self.resources) && has(self.resources.limits) && 'memory' in self.resources.limits";
    let is_quantity = |bound: &str| format!("isQuantity(string(self.autoscale.{bound}))");
    let covers = |bound: &str, own: &str| {
        format!(
            "!{} || !isQuantity(string({own})) \
             || quantity(string(self.autoscale.{bound})).compareTo(quantity(string({own}))) >= 0",
            is_quantity(bound)
        )
    };
    let rules = [
        ("maxMemory", is_quantity("maxMemory"), "must be a quantity, such as 8Gi"),
        ("maxMemory", has_limit.to_owned(), "needs resources.limits.memory; set that to the smallest size"),
        (
            "maxMemory",
            format!("!({has_limit}) || {}", covers("maxMemory", "self.resources.limits['memory']")),
            "is below resources.limits.memory; raise the bound, or lower the limit",
        ),
        (
            "maxMemory",
            "!has(self.config) || !has(self.config.maxmemory)".to_owned(),
            "cannot be used with config.maxmemory; remove that directive, so that it follows the memory limit",
        ),
        ("maxStorage", is_quantity("maxStorage"), "must be a quantity, such as 40Gi"),
        (
            "maxStorage",
            "has(self.storage)".to_owned(),
            "needs storage; remove it from a group without volumes",
        ),
        (
            "maxStorage",
            format!("!has(self.storage) || {}", covers("maxStorage", "self.storage.size")),
            "is below storage.size; raise the bound",
        ),
        (
            "maxShards",
            "has(self.shards)".to_owned(),
            "needs shards; remove it from a group that is no Redis Cluster",
        ),
        (
            "maxShards",
            "!has(self.shards) || self.autoscale.maxShards >= self.shards".to_owned(),
            "is below shards; raise the bound, or lower shards",
        ),
        (
            "maxShards",
            "self.autoscale.maxShards * self.replicas <= 1024".to_owned(),
            "times replicas can be at most 1024; use fewer and larger instances",
        ),
    ];
    let complete = |(bound, rule, message): (&str, String, &str)| {
        json!({
            "rule": format!("!has(self.autoscale) || !has(self.autoscale.{bound}) || {rule}"),
            "fieldPath": format!(".autoscale.{bound}"),
            "message": format!("autoscale.{bound} {message}"),
        })
    };
    rules.map(complete).into()
}

pub(super) fn definition() -> Value {
    let mut spec = schema::<GroupSpec>();
    spec["x-kubernetes-validations"].as_array_mut().unwrap().extend(autoscale_rules());
    // Server-side apply makes it null when it removes the last directive.
    spec["properties"]["config"]["nullable"] = true.into();
    let mut status = schema::<GroupStatus>();
    without_defaults(&mut status);
    // Flux takes an object without a status for ready. With this default it waits for the operator.
    status["default"] = json!({"observedGeneration": -1});
    let [size_rule, tls_rule] = one_way_rules();
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {
            "name": format!("redisgroups.{API_GROUP}"),
            // Without the definition, all groups would be deleted.
            "annotations": {"helm.sh/resource-policy": "keep"},
        },
        "spec": {
            "group": API_GROUP,
            "scope": "Namespaced",
            "names": {
                "kind": KIND,
                "listKind": format!("{KIND}List"),
                "plural": "redisgroups",
                "singular": "redisgroup",
                "shortNames": ["rdg"],
                "categories": ["all"],
            },
            "versions": [{
                "name": VERSION,
                "served": true,
                "storage": true,
                "subresources": {
                    "status": {},
                    "scale": {
                        "specReplicasPath": ".spec.replicas",
                        "statusReplicasPath": ".status.replicas",
                        "labelSelectorPath": ".status.selector",
                    },
                },
                "additionalPrinterColumns": [
                    column("Primary", "string", ".status.primary"),
                    column("Ready", "string", ".status.ready"),
                    column("Status", "string", r#".status.conditions[?(@.type=="Ready")].reason"#),
                    column("Backup", "date", ".status.lastBackup.time"),
                    column("Age", "date", ".metadata.creationTimestamp"),
                    {"name": "Shards", "type": "integer", "jsonPath": ".spec.shards", "priority": 1},
                    {"name": "Slots to move", "type": "integer", "jsonPath": ".status.slotsToMove", "priority": 1},
                    {"name": "Restorable", "type": "date", "jsonPath": ".status.restorable.to", "priority": 1},
                ],
                "schema": {"openAPIV3Schema": {
                    "type": "object",
                    "description": "A highly available Redis or Valkey: one primary with replicas, or a Redis Cluster.",
                    "required": ["spec"],
                    "properties": {
                        "apiVersion": {"type": "string"},
                        "kind": {"type": "string"},
                        "metadata": {"type": "object"},
                        "spec": spec,
                        "status": status,
                    },
                    "x-kubernetes-validations": [
                        {
                            "rule": "size(self.metadata.name) <= 40",
                            "message": "metadata.name can have at most 40 characters, because names of Pods are derived from it",
                        },
                        {
                            "rule": "self.metadata.name.matches('^[a-z][a-z0-9-]*$')",
                            "message": "metadata.name must begin with a letter and cannot contain a dot, because a Service gets this name",
                        },
                        {
                            "rule": "!(self.metadata.name in ['vedette', 'vedette-members'])",
                            "message": "metadata.name cannot be vedette or vedette-members: the Services of the fleet have these names",
                        },
                        {
                            "rule": "!has(self.spec.source) || !has(self.spec.source.group) || self.spec.source.group != self.metadata.name",
                            "message": "source.group must name another RedisGroup: a group cannot be a clone of itself",
                        },
                        {
                            "rule": "!has(self.spec.source) || !has(self.spec.source.address) || !self.spec.source.address.tls || has(self.spec.tls) \
                                     || has(self.status) && has(self.status.conditions) && self.status.conditions.exists(one, one.type == 'Restored')",
                            "message": "source.address.tls requires spec.tls until the cutover, because a server needs a certificate of its own for any TLS connection",
                        },
                        size_rule,
                        tls_rule,
                    ],
                }},
            }],
        },
    })
}

/// Checks that a shipped file has this text. With `VEDETTE_GENERATE=1`, writes it first.
pub(super) fn shipped(file: &str, text: &str) {
    if std::env::var_os("VEDETTE_GENERATE").is_some() {
        std::fs::write(file, text).unwrap();
    }
    let hint = "generate it again: VEDETTE_GENERATE=1 make unit CRATE=operator TESTS=operator::types";
    assert_eq!(std::fs::read_to_string(file).unwrap(), text, "{file} is not up to date; {hint}");
}

#[test]
fn the_shipped_definition_is_generated_from_the_types() {
    let note = "# Generated from src/operator/operator/types/: VEDETTE_GENERATE=1 make unit CRATE=operator TESTS=operator::types\n";
    shipped(FILE, &format!("{note}{}", serde_saphyr::to_string(&definition()).unwrap()));
    let backups = serde_saphyr::to_string(&backup_definition()).unwrap();
    shipped(&FILE.replace("redisgroups.yaml", "redisbackups.yaml"), &format!("{note}{backups}"));
}

/// `kubectl apply` stores the definition in an annotation of at most 262,144 bytes.
#[test]
fn the_definition_is_small() {
    let size = definition().to_string().len();
    assert!(size < 64 << 10, "{size} bytes");
}

/// An object without optional fields has the defaults that the API server would add.
#[test]
fn types_and_definition_have_the_same_defaults() {
    let own = serde_json::to_value(GroupSpec::default()).unwrap();
    let schema = schema::<GroupSpec>();
    for (object, schema) in [
        (&own, &schema),
        (&own["failover"], &schema["properties"]["failover"]),
        (&own["placement"], &schema["properties"]["placement"]),
        (&own["service"], &schema["properties"]["service"]),
    ] {
        for (name, field) in schema["properties"].as_object().unwrap() {
            if let Some(default) = field.get("default") {
                assert_eq!(object[name], *default, "{name}");
            }
        }
    }
}
