//! Passwords: the Secret for applications, and the one for the server.

use k8s_openapi::ByteString;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{Inputs, Wanted, object, secret_data};
use crate::operator::types::RedisGroup;
use crate::protocol::hex::hex;

/// The key of the Secret `NAME-users` with the hash of the default user's password.
pub(in crate::operator) const CURRENT: &str = "current";
/// The key with the hash of the previous password, and when it expires, in seconds since 1970.
pub(in crate::operator) const PREVIOUS: &str = "previous";
/// The key with the password of the user `vedette-operator`.
pub(in crate::operator) const OPERATOR: &str = "operator";
/// The key with the last certificate that all instances had loaded, and its private key.
pub(in crate::operator) const IDENTITY: &str = "identity";
/// The rights of the operator on the instances.
const OPERATOR_RIGHTS: &str = "resetchannels -@all +acl|setuser +acl|list +acl|deluser \
    +config|get +config|set +info +ping";

/// The passwords of a group.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct Passwords {
    /// The password of the default user.
    pub(in crate::operator) current: String,
    /// Whether the default user needs none.
    pub(in crate::operator) is_open: bool,
    /// The hash of the former one, and when it expires, in seconds since 1970.
    pub(in crate::operator) previous: Option<(String, i64)>,
    /// The password of the user `vedette`, by which the fleet, the probes and the replicas log in.
    pub(in crate::operator) fleet: String,
    /// The password of the user `vedette-operator`.
    pub(in crate::operator) operator: String,
}

impl Passwords {
    /// The hashes of all passwords that the default user has, as ACL rules.
    pub(in crate::operator) fn hashes(&self) -> String {
        if self.is_open {
            return " nopass".to_owned();
        }
        let previous = self.previous.iter().map(|(hash, _)| format!(" #{hash}"));
        std::iter::once(format!(" #{}", password_hash(&self.current))).chain(previous).collect()
    }
}

/// A password's hash in the form that ACL SETUSER takes after `#`.
pub(in crate::operator) fn password_hash(password: &str) -> String {
    hex(&Sha256::digest(password.as_bytes()))
}

/// The rights of the user `vedette`: those that the fleet needs, and those of a replica.
const FLEET_RIGHTS: &str = "resetchannels &* -@all +multi +slaveof +ping +exec +subscribe +config|rewrite +role \
    +publish +info +client|setname +client|kill +client|list +script|kill +client|pause +client|unpause \
    +failover +psync +replconf";

/// A text in the data of a Secret. `None` if the key is missing or no text.
pub(in crate::operator) fn text(secret: &Value, key: &str) -> Option<String> {
    let data: ByteString = serde_json::from_value(secret.pointer("/data")?.get(key)?.clone()).ok()?;
    String::from_utf8(data.0).ok().filter(|text| !text.is_empty())
}

/// The password in the Secret of a group.
pub(in crate::operator) fn password(secret: &Value) -> Option<String> {
    text(secret, "password")
}

/// The Secret `NAME-auth` with what applications need to connect.
pub(super) fn binding(group: &RedisGroup, password: &str) -> Wanted {
    connection(group, "-auth", "default", password)
}

/// The Secret of an additional user.
pub(super) fn user(group: &RedisGroup, name: &str, password: &str) -> Wanted {
    connection(group, &user_secret(name), name, password)
}

/// What follows the group's name in the name of a user's Secret.
pub(in crate::operator) fn user_secret(name: &str) -> String {
    format!("-user-{name}")
}

/// The rules of an additional user, as ACL SETUSER takes them.
pub(in crate::operator) fn user_rules(rules: &str, password: &str) -> String {
    // A line feed would begin another user.
    format!("on #{} {}", password_hash(password), rules.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// A Secret in the format of the Service Binding specification. The password is written only when the Secret is
/// created, so the user can change it.
fn connection(group: &RedisGroup, suffix: &str, user: &str, password: &str) -> Wanted {
    // The name is completed by the DNS search list of each Pod, so the cluster's domain needn't be known.
    let host = format!("{}.{}.svc", group.name(), group.namespace());
    let scheme = if group.spec.is_encrypted() { "rediss" } else { "redis" };
    let port = group.spec.port().to_string();
    let uri = format!("{scheme}://{user}:{}@{host}:{port}", percent_encoded(password));
    let secret = |data| {
        object(group, "v1", "Secret", suffix, json!({"type": "servicebinding.io/redis", "data": data}))
    };
    let rest = [("type", "redis"), ("host", &*host), ("port", &*port), ("username", user), ("uri", &*uri)];
    Wanted::created(secret(secret_data([("password", password)])), secret(secret_data(rest)))
}

/// The Secret `NAME-users`, which the server and its probes read.
pub(super) fn users(group: &RedisGroup, inputs: &Inputs<'_>) -> Wanted {
    let Inputs { passwords, user_passwords, .. } = *inputs;
    let hashes = passwords.hashes();
    let (fleet, operator) = (password_hash(&passwords.fleet), password_hash(&passwords.operator));
    let mut users = format!(
        "user default on{hashes} ~* &* +@all\n\
         user vedette on #{fleet} {FLEET_RIGHTS}\n\
         user vedette-operator on #{operator} {OPERATOR_RIGHTS}\n",
    );
    for (user, password) in group.spec.users.iter().zip(user_passwords) {
        users.push_str(&format!("user {} {}\n", user.name, user_rules(&user.rules, password)));
    }
    let replication = format!("masteruser vedette\nmasterauth {}\n", passwords.fleet);
    let previous = passwords.previous.as_ref().map(|(hash, until)| format!("{hash} {until}"));
    let data = secret_data([
        ("users.acl", &*users),
        ("replication.conf", &*replication),
        ("vedette", &*passwords.fleet),
        (OPERATOR, &*passwords.operator),
        (CURRENT, &*password_hash(&passwords.current)),
        (PREVIOUS, &*previous.unwrap_or_default()),
        (IDENTITY, inputs.identity.unwrap_or_default()),
    ]);
    Wanted::applied(object(group, "v1", "Secret", "-users", json!({"data": data})))
}

fn percent_encoded(text: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    text.bytes()
        .map(|byte| if plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}
