//! Passwords: the Secret for applications, and the one for the server.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{Inputs, MIN_REPLICAS, Wanted, directives, lasting_owners, object, secret_data};
use crate::operator::types::{GroupSpec, RedisGroup};
use crate::protocol::hex::hex;
use crate::redis_cluster;

/// The ACL user by which the operator logs in to the instances.
pub(in crate::operator) const OPERATOR_USER: &str = "vedette-operator";
/// The key of the Secret `NAME-users` with the password of that user.
pub(in crate::operator) const OPERATOR: &str = "operator";
/// The key with the last certificate that all instances had loaded, and its private key.
pub(in crate::operator) const IDENTITY: &str = "identity";
/// The ACL user by which backups log in.
pub(in crate::operator) const BACKUP_USER: &str = "vedette-backup";
/// The key with the password of that user.
pub(in crate::operator) const BACKUP: &str = "backup";
/// The key with the password by which backups report to the fleet.
pub(in crate::operator) const REPORT: &str = "report";
/// The ACL user by which the operator writes the hashes of `spec.publishPods`.
pub(in crate::operator) const PUBLISHER_USER: &str = "vedette-pods";
/// Its rights.
const PUBLISHER_RIGHTS: &str =
    "resetchannels -@all +eval +type +hget +hkeys +hset +hdel +del +expire +dbsize +info +ping";
/// The ACL user by which the forwarders ask the primary. Their clients log in themselves.
pub(in crate::operator) const FORWARDER_USER: &str = "vedette-forwarder";
/// Its rights.
const FORWARDER_RIGHTS: &str =
    "resetchannels -@all +role +info +command +script|load +script|exists +client|unblock";
/// What it needs to confirm writes. Redis 6.2 refuses a file with SPUBLISH, so only a strict group gets these.
const CONFIRM_RIGHTS: &str = " +wait +spublish &__vedette__:*";
/// The key with the CA certificates of the group and of `spec.source.address`.
pub(in crate::operator) const SOURCE_CA: &str = "source-ca.crt";
/// The rights of the operator on the instances.
const OPERATOR_RIGHTS: &str = "resetchannels -@all +acl|setuser +acl|list +acl|deluser \
    +config|get +config|set +info +ping";

/// The passwords of one user.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct Password {
    pub(in crate::operator) current: String,
    /// The hashes of former ones, the newest first, and when each expires, in seconds since 1970.
    pub(in crate::operator) previous: Vec<(String, i64)>,
}

impl Password {
    /// The hashes of all valid passwords, as ACL rules.
    fn hashes(&self) -> String {
        let previous = self.previous.iter().map(|(hash, _)| format!(" #{hash}"));
        std::iter::once(format!("#{}", password_hash(&self.current))).chain(previous).collect()
    }

    /// The entries of the Secret `NAME-users` from which the next plan finds a change of this user's password.
    fn record(&self, user: &str) -> Vec<(String, String)> {
        let mut lines = self.previous.iter().map(|(hash, until)| format!("{hash} {until}"));
        let [current_key, previous_key, earlier_key] = record_keys(user);
        let mut record = vec![
            (current_key, password_hash(&self.current)),
            (previous_key, lines.next().unwrap_or_default()),
        ];
        record.extend(lines.reduce(|all, line| format!("{all}\n{line}")).map(|text| (earlier_key, text)));
        record
    }
}

/// The keys of the Secret `NAME-users` with the hash of a user's password, with `HASH SECONDS` of the previous one,
/// and with such a line for each earlier one. Older operators read only one line of the second key.
pub(in crate::operator) fn record_keys(user: &str) -> [String; 3] {
    ["current", "previous", "earlier"].map(|key| format!("{key}.{user}"))
}

/// The passwords of the user `vedette`, by which the fleet, the probes and the replicas log in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::operator) struct FleetLogin {
    /// The one with which the probes and the replicas log in.
    pub(in crate::operator) current: String,
    /// The next one. It is accepted, but not used yet.
    pub(in crate::operator) next: Option<String>,
    /// The one before. It is still accepted.
    pub(in crate::operator) former: Option<String>,
    /// When the last step of a change was stored, in seconds since 1970. `None` without a change.
    pub(in crate::operator) since: Option<i64>,
    /// Whether the fleet must compute the group's password.
    pub(in crate::operator) is_own: bool,
}

impl FleetLogin {
    /// The keys of the Secret `NAME-users` with `current`, `former` and `since`.
    pub(in crate::operator) const KEYS: [&str; 3] = ["vedette", "vedette.former", "vedette.since"];

    fn hashes(&self) -> String {
        let all = [&self.current].into_iter().chain(&self.next).chain(&self.former);
        all.map(|password| format!("#{}", password_hash(password))).collect::<Vec<_>>().join(" ")
    }

    fn record(&self) -> impl Iterator<Item = (&'static str, String)> {
        let values =
            [Some(self.current.clone()), self.former.clone(), self.since.map(|time| time.to_string())];
        Self::KEYS.into_iter().zip(values.map(Option::unwrap_or_default))
    }
}

/// The passwords of a group.
#[derive(Clone, Debug, Default)]
pub(in crate::operator) struct Passwords {
    pub(in crate::operator) default_user: Password,
    /// Whether the default user needs none.
    pub(in crate::operator) is_open: bool,
    /// Those of the additional users, in their order.
    pub(in crate::operator) users: Vec<Password>,
    pub(in crate::operator) fleet: FleetLogin,
    /// The password of the user `vedette-operator`.
    pub(in crate::operator) operator: String,
    /// Further passwords of that user, for the case that the Secret `NAME-users` is deleted. One is derived from the
    /// password of the default user, who has all rights anyway. The other is derived from the operator's recovery key.
    pub(in crate::operator) recovery: Vec<String>,
    /// Whether the users need the rights for a Redis Cluster.
    pub(in crate::operator) is_cluster: bool,
    /// Whether the fleet needs the right for the checks of strict mode.
    pub(in crate::operator) is_strict: bool,
    /// Whether the primary needs replicas to accept writes. The fleet then checks whether the next primary would have them.
    pub(in crate::operator) needs_replicas: bool,
    /// Whether the fleet needs the rights for marks.
    pub(in crate::operator) has_marks: bool,
}

impl Passwords {
    /// The passwords of the default user, as ACL rules.
    pub(in crate::operator) fn default_rules(&self) -> String {
        if self.is_open { "nopass".to_owned() } else { self.default_user.hashes() }
    }

    /// The passwords of the user `vedette-operator`, as ACL rules.
    pub(in crate::operator) fn operator_hashes(&self) -> String {
        let all = self.operator_passwords();
        all.iter().map(|password| format!("#{}", password_hash(password))).collect::<Vec<_>>().join(" ")
    }

    /// The passwords of that user, in the order in which they are tried.
    pub(in crate::operator) fn operator_passwords(&self) -> Vec<String> {
        [&self.operator].into_iter().chain(&self.recovery).cloned().collect()
    }

    /// The password by which backups report to the fleet. That port has no TLS, so it opens nothing else.
    pub(super) fn report(&self) -> String {
        password_hash(&format!("{REPORT} {}", self.operator))
    }

    /// The password of the user `vedette-backup`. It doesn't reveal the one that it is derived from.
    fn backup(&self) -> String {
        password_hash(&format!("{BACKUP_USER} {}", self.operator))
    }

    /// The ACL rules of that user.
    pub(in crate::operator) fn backup_rules(&self) -> String {
        let rules =
            format!("on #{} resetchannels -@all +psync +replconf +info +ping", password_hash(&self.backup()));
        self.with_cluster_rights(rules, CLUSTER_BACKUP_RIGHTS)
    }

    /// The ACL rules of the user `vedette-pods`. The definition admits no prefix with a space or a wildcard.
    pub(in crate::operator) fn publisher_rules(&self, prefix: &str) -> String {
        let hash = password_hash(&publisher_password(&self.operator));
        self.with_cluster_rights(
            format!("on #{hash} ~{prefix}* {PUBLISHER_RIGHTS}"),
            "+cluster|nodes +asking",
        )
    }

    /// The ACL rules of the user `vedette-forwarder`.
    pub(in crate::operator) fn forwarder_rules(&self, spec: &GroupSpec) -> String {
        let [password, _] = forwarder_passwords(&self.operator);
        let confirms = if self.is_strict { CONFIRM_RIGHTS } else { "" };
        // CONFIG GET also reveals masterauth. A forwarder needs it only for a number of replicas that it can't know otherwise.
        let is_higher = needed_replicas(spec) > spec.failover.strict_replicas.max(1);
        let reads = if is_higher { " +config|get" } else { "" };
        format!("on #{} {FORWARDER_RIGHTS}{confirms}{reads}", password_hash(&password))
    }

    /// The rules of an additional user, as ACL SETUSER takes them.
    pub(in crate::operator) fn user_rules(&self, rules: &str, password: &Password) -> String {
        // A line feed would begin another user.
        let rules =
            format!("on {} {}", password.hashes(), rules.split_whitespace().collect::<Vec<_>>().join(" "));
        self.with_cluster_rights(rules, CLUSTER_CLIENT_RIGHTS)
    }

    fn with_cluster_rights(&self, rules: String, more: &str) -> String {
        if self.is_cluster { format!("{rules} {more}") } else { rules }
    }

    /// The ACL rules of the user `vedette`.
    pub(in crate::operator) fn fleet_rules(&self) -> String {
        let checks = if self.is_strict || self.needs_replicas { " +config|get" } else { "" };
        let marks = if self.has_marks { MARK_RIGHTS } else { "" };
        let rules = format!("on {} {FLEET_RIGHTS}{checks}{marks}", self.fleet.hashes());
        self.with_cluster_rights(rules, redis_cluster::REPLICA_RIGHTS)
    }
}

/// The value of `min-replicas-to-write`.
pub(in crate::operator) fn needed_replicas(spec: &GroupSpec) -> i32 {
    super::effective::settings(spec)
        .get(MIN_REPLICAS)
        .and_then(|text| directives::argument(text).parse().ok())
        .unwrap_or(0)
}

/// A password's hash in the form that ACL SETUSER takes after `#`.
pub(in crate::operator) fn password_hash(password: &str) -> String {
    hex(&Sha256::digest(password.as_bytes()))
}

/// The password of the user `vedette-pods`, from that of the operator.
pub(in crate::operator) fn publisher_password(operator: &str) -> String {
    password_hash(&format!("{PUBLISHER_USER} {operator}"))
}

/// The passwords of the forwarders for the instances and for the fleet, from that of the operator. The fleet's port has no
/// TLS, so the second opens nothing else.
pub(super) fn forwarder_passwords(operator: &str) -> [String; 2] {
    ["nodes", "fleet"].map(|place| password_hash(&format!("{FORWARDER_USER} {place} {operator}")))
}

/// The rights of the user `vedette`: those that the fleet needs, and those of a replica.
const FLEET_RIGHTS: &str = "resetchannels &* -@all +multi +slaveof +ping +exec +subscribe +config|rewrite +role \
    +publish +info +client|setname +client|kill +client|list +script|kill +client|pause +client|unpause \
    +failover +sync +psync +replconf";
/// What it needs for marks. Redis 6.2 refuses a file that names FCALL_RO or FUNCTION, so their category stands for them.
const MARK_RIGHTS: &str = " +@scripting -eval -evalsha -script +script|kill +command|list";

/// What a backup of a Redis Cluster needs.
const CLUSTER_BACKUP_RIGHTS: &str = "+cluster|nodes +cluster|info";
/// What a client library needs in order to find the node of a key. None of it reads or changes data.
const CLUSTER_CLIENT_RIGHTS: &str =
    "+cluster|slots +cluster|shards +cluster|nodes +cluster|info +command +asking +readonly +readwrite";

/// A text in the data of a Secret. `None` if the key is missing or no text.
pub(in crate::operator) fn text(secret: &Value, key: &str) -> Option<String> {
    let data = BASE64_STANDARD.decode(secret.pointer("/data")?.get(key)?.as_str()?).ok()?;
    String::from_utf8(data).ok().filter(|text| !text.is_empty())
}

/// The Secret `NAME-auth` with what applications need to connect.
pub(super) fn binding(group: &RedisGroup, inputs: &Inputs<'_>) -> Wanted {
    connection(group, inputs, "-auth", "default", &inputs.passwords.default_user.current)
}

/// The Secret of an additional user.
pub(super) fn user(group: &RedisGroup, inputs: &Inputs<'_>, name: &str, password: &str) -> Wanted {
    connection(group, inputs, &user_secret(name), name, password)
}

/// What follows the group's name in the name of a user's Secret.
pub(in crate::operator) fn user_secret(name: &str) -> String {
    format!("-user-{name}")
}

/// A Secret in the format of the Service Binding specification. The password is written only when the Secret is
/// created, so the user can change it.
fn connection(group: &RedisGroup, inputs: &Inputs<'_>, suffix: &str, user: &str, password: &str) -> Wanted {
    // The name is completed by the DNS search list of each Pod, so the cluster's domain needn't be known.
    let host = format!("{}.{}.svc", group.name(), group.namespace());
    let scheme = if group.spec.is_encrypted() { "rediss" } else { "redis" };
    let port = group.spec.port().to_string();
    let uri_of = |host: &str| format!("{scheme}://{user}:{}@{host}:{port}", percent_encoded(password));
    let uri = uri_of(&host);
    let secret = |data| {
        object(group, "v1", "Secret", suffix, json!({"type": "servicebinding.io/redis", "data": data}))
    };
    let rest = [("type", "redis"), ("host", &*host), ("port", &*port), ("username", user), ("uri", &*uri)];
    let mut applied = secret(secret_data(rest));
    if let Some(host) = &inputs.forwarder_host {
        let more = secret_data([("forwarder-host", host.as_str()), ("forwarder-uri", uri_of(host).as_str())]);
        super::merge::merge(&mut applied["data"], &more);
    }
    applied["metadata"]["ownerReferences"] = lasting_owners(group, inputs).into();
    Wanted::created(secret(secret_data([("password", password)])), applied)
}

/// The Secret `NAME-users`, which the server and its probes read.
pub(super) fn users(group: &RedisGroup, inputs: &Inputs<'_>) -> Wanted {
    let passwords = &inputs.passwords;
    let additional = || group.spec.users.iter().zip(&passwords.users);
    let links = if inputs.is_moving { " +replicaof" } else { "" };
    let backup = group.spec.backup.as_ref();
    let operator = format!("on {} {OPERATOR_RIGHTS}{links}", passwords.operator_hashes());
    let fixed = [
        ("default", format!("on {} ~* &* +@all", passwords.default_rules())),
        ("vedette", passwords.fleet_rules()),
        (OPERATOR_USER, passwords.with_cluster_rights(operator, redis_cluster::OPERATOR_RIGHTS)),
    ];
    let users =
        additional().map(|(user, password)| (&*user.name, passwords.user_rules(&user.rules, password)));
    let publisher =
        group.spec.publish_pods.iter().map(|own| (PUBLISHER_USER, passwords.publisher_rules(&own.prefix)));
    let forwarder =
        group.spec.forwarder.iter().map(|_| (FORWARDER_USER, passwords.forwarder_rules(&group.spec)));
    let users = publisher.chain(forwarder).chain(users);
    let users = fixed.into_iter().chain(backup.map(|_| (BACKUP_USER, passwords.backup_rules()))).chain(users);
    let files = [
        ("users.acl", users.map(|(name, rules)| format!("user {name} {rules}\n")).collect()),
        (
            "replication.conf",
            format!("masteruser vedette\nmasterauth {}\n", quoted(&passwords.fleet.current)),
        ),
        (REPORT, passwords.report()),
        (OPERATOR, passwords.operator.clone()),
        (IDENTITY, inputs.identity.unwrap_or_default().to_owned()),
    ];
    let records = additional().flat_map(|(user, password)| password.record(&user.name));
    let both =
        inputs.authority.zip(inputs.source_authority.as_ref()).map(|(own, other)| format!("{own}\n{other}"));
    let optional =
        backup.map(|_| (BACKUP, passwords.backup())).into_iter().chain(both.map(|text| (SOURCE_CA, text)));
    let files = files
        .into_iter()
        .chain(optional)
        .chain(passwords.fleet.record())
        .map(|(key, text)| (key.to_owned(), text));
    let data = secret_data(files.chain(passwords.default_user.record("default")).chain(records));
    let body = json!({"metadata": {"ownerReferences": lasting_owners(group, inputs)}, "data": data});
    Wanted::applied(object(group, "v1", "Secret", "-users", body))
}

/// A text as one word of redis.conf.
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

fn percent_encoded(text: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    text.bytes()
        .map(|byte| if plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rights_of_a_group_with_volumes_name_no_command_that_redis_6_2_lacks() {
        for rule in
            [FLEET_RIGHTS, MARK_RIGHTS, OPERATOR_RIGHTS, FORWARDER_RIGHTS].join(" ").split_whitespace()
        {
            assert!(
                !["fcall", "function", "_ro", "spublish"].iter().any(|name| rule.contains(name)),
                "{rule}"
            );
        }
    }
}
