//! The spec of a new group that gets its data from a backup or from another group.

use serde::Serialize;
use serde_json::{Map, Value, json};
use utoipa::ToSchema;

use super::view::Group;

/// Fields that belong to the original alone, and why a person might miss them.
const LEFT_OUT: [(&str, &str); 5] = [
    ("backup", "The new group has no backups until you set them."),
    (
        "service",
        "The settings of the Services are left out: their addresses and DNS names belong to the original.",
    ),
    ("publishPods", "The new group publishes no Pods."),
    ("paused", ""),
    ("source", ""),
];

/// The start for a new group
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct Draft {
    #[schema(value_type = Object)]
    spec: Map<String, Value>,
    /// What to check before it is created.
    notes: Vec<String>,
}

/// The data of a group that has grown don't fit the size in its spec.
fn at_present_size(group: &Group) -> Option<Map<String, Value>> {
    let (mut spec, own) = (group.object["spec"].clone(), &group.typed.spec);
    let (old, new) = (json!(own), json!(crate::operator::sized(&group.typed, own)));
    for path in ["/resources/limits/memory", "/resources/requests/memory", "/storage/size", "/shards"] {
        if let Some(now) = new.pointer(path).filter(|now| old.pointer(path) != Some(now)) {
            spec.pointer_mut(path)?.clone_from(now);
        }
    }
    spec.as_object().cloned()
}

impl Draft {
    /// `original` is the group that had the data, if it still exists. `server` has written them, such as `redis 8.0.2`.
    pub(super) fn new(source: Value, original: Option<&Group>, server: Option<&str>) -> Self {
        let mut spec = original.and_then(at_present_size).unwrap_or_default();
        let mut notes = Vec::new();
        if original.and_then(|group| group.object["spec"].as_object()).is_some_and(|own| *own != spec) {
            notes.push("It starts with the size to which the original has grown.".to_owned());
        }
        for (field, note) in LEFT_OUT {
            let is_set = spec
                .remove(field)
                .is_some_and(|value| value != json!({}) && value != json!({"type": "ClusterIP"}));
            notes.extend((is_set && !note.is_empty()).then(|| note.to_owned()));
        }
        spec.retain(|field, value| field != "replicas" || *value != 0);
        match original.map(|group| &group.typed.spec) {
            None => notes.push(
                "The group that had these data is gone. Give the new one enough memory, and the settings that the data need."
                    .to_owned(),
            ),
            Some(known) => {
                if known.tls.as_ref().is_some_and(|tls| tls.secret_name.is_some()) {
                    notes.push("It uses the certificate of the original, which may lack the name of the new group.".to_owned());
                }
                if known.auth.enabled && known.auth.secret_name.is_none() {
                    notes.push("It gets a password of its own.".to_owned());
                }
            }
        }
        if let Some(server) = server.filter(|server| !server.is_empty()) {
            // The usual image is Valkey's, which can't read the data of a newer Redis.
            if let Some(version) =
                server.to_lowercase().strip_prefix("redis ").filter(|_| !spec.contains_key("image"))
            {
                spec.insert("image".to_owned(), format!("docker.io/library/redis:{version}").into());
            }
            notes.push(format!("The data are from {server}. The new server must be able to read them."));
        }
        spec.insert("source".to_owned(), source);
        Self { spec, notes }
    }

    pub(super) fn with_note(mut self, note: String) -> Self {
        self.notes.insert(0, note);
        self
    }

    /// Gives it at least the shards that a snapshot has.
    pub(super) fn with_shards(mut self, least: Option<i64>) -> Self {
        let count = self.spec.get("shards").and_then(Value::as_i64).max(least);
        self.spec.extend(count.map(|count| ("shards".to_owned(), count.into())));
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_draft_keeps_what_the_data_need_and_drops_what_would_collide() {
        let spec = json!({
            "replicas": 0, "shards": 4, "config": {"databases": 32}, "paused": true, "ofALaterVersion": 1,
            "service": {"type": "LoadBalancer"}, "backup": {"destination": {"claimName": "store"}}, "source": {"group": "older"},
        });
        let original = Group::new(json!({"metadata": {}, "spec": spec}));
        let draft = Draft::new(json!({"backup": "b"}), Some(&original), Some("Valkey 9.0.1"));
        let expected = json!({"shards": 4, "config": {"databases": 32}, "ofALaterVersion": 1, "source": {"backup": "b"}});
        assert_eq!((json!(draft.spec), draft.notes.len()), (expected, 4));

        let draft = Draft::new(json!({"backup": "b"}), None, Some("redis 8.0.2"));
        let expected =
            json!({"image": "docker.io/library/redis:8.0.2", "shards": 3, "source": {"backup": "b"}});
        assert_eq!(json!(draft.with_shards(Some(3)).spec), expected);
    }
}
