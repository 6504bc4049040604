//! How applications connect to a group. The examples take the password from the environment, so they never contain it.

use serde::Serialize;
use utoipa::ToSchema;

use crate::operator::effects::is_tls_pending;
use crate::operator::types::{RedisGroup, TLS_PORT};
use crate::types::explanation::shell_word;

/// How to connect, from a Pod of the group's namespace
#[derive(Serialize, ToSchema)]
pub(super) struct Connect {
    host: String,
    port: u16,
    tls: bool,
    /// The port with TLS, while `port` is the one without. Otherwise null.
    tls_port: Option<u16>,
    is_cluster: bool,
    /// The Secret with the password. Null if none is needed.
    secret: Option<String>,
    /// For reads that may be a little old.
    replica_host: Option<String>,
    /// Its clients stay connected in a switchover, and the examples use it. Null without forwarders.
    forwarder_host: Option<String>,
    /// For clients that support Sentinel.
    sentinel: Option<String>,
    examples: Vec<Example>,
    /// A command that opens redis-cli from outside the cluster. It asks for the password.
    terminal: String,
}

/// Code for one client
#[derive(Serialize, ToSchema)]
struct Example {
    client: &'static str,
    text: String,
}

/// The Secret and its key with the password of the default user. `None` if there is no password.
pub(super) fn password_place(group: &RedisGroup) -> Option<(String, &str)> {
    group.spec.auth.enabled.then(|| crate::operator::insight::password_place(group))
}

/// It runs in an instance, because the redirects of a Redis Cluster would lead past a forwarded port. A password among its
/// arguments would be in the API server's audit log.
fn terminal(group: &RedisGroup) -> String {
    let (spec, name, namespace) = (&group.spec, group.name(), group.namespace());
    let options = [
        (spec.shards.is_some(), " -c"),
        (spec.is_encrypted(), " --tls --cacert /tls/ca.crt --cert /tls/tls.crt --key /tls/tls.key"),
        (spec.auth.enabled, " --askpass"),
    ];
    let options: String = options.into_iter().filter_map(|(holds, text)| holds.then_some(text)).collect();
    format!(
        "kubectl -n {namespace} exec -it service/{name} -c redis -- redis-cli -p {}{options}",
        spec.port()
    )
}

impl Connect {
    pub(super) fn to(group: &RedisGroup) -> Self {
        let mut running = group.clone();
        if is_tls_pending(group) {
            running.spec.tls = None;
        }
        let group = &running;
        let (name, namespace, is_cluster) = (group.name(), group.namespace(), group.spec.shards.is_some());
        let mut connect = Self {
            host: format!("{name}.{namespace}.svc"),
            port: group.spec.port(),
            tls: group.spec.is_encrypted(),
            tls_port: group.spec.tls.as_ref().is_some_and(|tls| tls.plain).then_some(TLS_PORT),
            is_cluster,
            secret: password_place(group).map(|(secret, _)| secret),
            replica_host: (!is_cluster).then(|| format!("{name}-replicas.{namespace}.svc")),
            forwarder_host: group.spec.forwarder_with_pods().map(|_| group.forwarder_host()),
            sentinel: (!is_cluster).then(|| format!("vedette.{namespace}.svc:26379")),
            examples: Vec::new(),
            terminal: terminal(group),
        };
        connect.examples = connect.examples(group);
        connect
    }

    fn examples(&self, group: &RedisGroup) -> Vec<Example> {
        let Self { port, tls, is_cluster, .. } = self;
        let host = self.forwarder_host.as_ref().unwrap_or(&self.host);
        let when = |holds: bool, text: &'static str| if holds { text } else { "" };
        let (password, certificate) =
            (self.secret.is_some(), *tls && group.spec.requires_client_certificates());
        let mut all = Vec::new();
        let mut add = |client: &'static str, text: String| all.push(Example { client, text });
        let mut login = String::new();
        if let Some((secret, key)) = password_place(group) {
            let quoted = serde_json::Value::from(key);
            add(
                "Pod",
                format!(
                    "env:\n  - name: REDIS_PASSWORD\n    valueFrom:\n      secretKeyRef:\n        name: {secret}\n        key: {quoted}"
                ),
            );
            login = "REDISCLI_AUTH=\"$REDIS_PASSWORD\" ".to_owned();
        }
        let options = [
            when(*is_cluster, " -c"),
            when(*tls, " --tls --cacert ca.crt"),
            when(certificate, " --cert tls.crt --key tls.key"),
        ];
        add("redis-cli", format!("{login}redis-cli -h {} -p {port}{}", shell_word(host), options.concat()));
        let options = [
            when(password, ", password=os.environ[\"REDIS_PASSWORD\"]"),
            when(*tls, ", ssl=True, ssl_ca_certs=\"ca.crt\""),
            when(certificate, ", ssl_certfile=\"tls.crt\", ssl_keyfile=\"tls.key\""),
        ];
        let class = when(*is_cluster, "Cluster");
        add(
            "Python (redis-py)",
            format!("client = redis.Redis{class}(host=\"{host}\", port={port}{})", options.concat()),
        );
        let files = [
            "ca: readFileSync(\"ca.crt\")",
            when(certificate, ", cert: readFileSync(\"tls.crt\"), key: readFileSync(\"tls.key\")"),
        ];
        let options = [
            password.then(|| "password: process.env.REDIS_PASSWORD".to_owned()),
            tls.then(|| format!("tls: {{{}}}", files.concat())),
        ];
        let options = options.into_iter().flatten().collect::<Vec<_>>().join(", ");
        add(
            "Node.js (ioredis)",
            if *is_cluster {
                format!(
                    "const client = new Redis.Cluster([{{host: \"{host}\", port: {port}}}], {{redisOptions: {{{options}}}}});"
                )
            } else {
                format!("const client = new Redis({port}, \"{host}\", {{{options}}});")
            },
        );
        let address = if *is_cluster {
            format!("Addrs: []string{{\"{host}:{port}\"}}")
        } else {
            format!("Addr: \"{host}:{port}\"")
        };
        let options = [
            when(password, ", Password: os.Getenv(\"REDIS_PASSWORD\")"),
            when(*tls, ", TLSConfig: tlsConfig"),
        ];
        add(
            "Go (go-redis)",
            format!(
                "client := redis.New{class}Client(&redis.{class}Options{{{address}{}}})",
                options.concat()
            ),
        );
        let options = [
            when(password, ".withPassword(System.getenv(\"REDIS_PASSWORD\").toCharArray())"),
            when(*tls, ".withSsl(true)"),
        ];
        add(
            "Java (Lettuce)",
            format!(
                "var client = Redis{class}Client.create(\n    RedisURI.Builder.redis(\"{host}\", {port}){}.build());",
                options.concat()
            ),
        );
        all
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_open_ports_are_named() {
        let pending = json!([{"type": "TlsApplied", "status": "False", "reason": "TlsPending", "message": "", "lastTransitionTime": ""}]);
        for (plain, conditions, expected) in [
            (false, json!([]), (6380, true, None)),
            (true, json!([]), (6379, false, Some(6380))),
            (true, pending.clone(), (6379, false, None)),
            (false, pending, (6379, false, None)),
        ] {
            let spec = json!({"tls": {"secretName": "tls", "plain": plain}});
            let group =
                json!({"metadata": {"name": "cache"}, "spec": spec, "status": {"conditions": conditions}});
            let connect = Connect::to(&serde_json::from_value(group).unwrap());
            assert_eq!((connect.port, connect.tls, connect.tls_port), expected);
        }
    }
}
