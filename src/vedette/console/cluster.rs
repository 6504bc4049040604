//! Checks of a group's Pods: `kubectl vedette doctor`. kubectl reads the objects with the caller's rights, so the
//! daemon needs none.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use serde_json::Value;

use super::Failure;
use super::daemons::add;
use crate::types::explanation::{Explanation, Finding, Severity};

const ZONE: &str = "topology.kubernetes.io/zone";

/// The Kubernetes objects that the checks read.
struct Objects {
    pods: Vec<Value>,
    budgets: Vec<Value>,
    /// Zones of the nodes, by name. Empty if the person may not read nodes.
    zones: BTreeMap<String, String>,
}

/// `options` are those of kubectl, separated by blanks.
fn list(options: &str, kind: &str) -> Result<Vec<Value>, Failure> {
    let output = Command::new("kubectl")
        .args(options.split_whitespace())
        .args(["get", kind, "-o", "json"])
        .output()?;
    if !output.status.success() {
        let text = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        return Err(Failure::NoAnswer(format!("kubectl can't read the {kind}: {text}")));
    }
    let mut found: Value = serde_json::from_slice(&output.stdout)
        .map_err(|error| Failure::NoAnswer(format!("kubectl's output can't be read: {error}")))?;
    Ok(found["items"].as_array_mut().map(std::mem::take).unwrap_or_default())
}

fn advice(group: &str, check: &str, title: &str, why: String, remedy: &str) -> Finding {
    Finding {
        group: group.to_owned(),
        check: check.to_owned(),
        severity: Severity::Advice,
        title: title.to_owned(),
        why,
        remedy: remedy.to_owned(),
        command: String::new(),
        short: String::new(),
    }
}

/// Checks the RedisGroups, whether the fleet knows them or not.
pub(super) fn check_resources(only: Option<&str>, options: &str) -> Vec<Finding> {
    let all = match list(options, "redisgroups.vedette.dev").map_err(|failure| failure.to_string()) {
        Ok(all) => all,
        // kubectl has no other sign for a cluster without the operator.
        Err(why) if why.contains("doesn't have a resource type") => Vec::new(),
        Err(why) => {
            let remedy = "Use a login that may list RedisGroups.";
            return vec![advice(
                only.unwrap_or_default(),
                "redisgroup-unread",
                "The RedisGroups are not checked",
                why,
                remedy,
            )];
        }
    };
    let wanted = all.iter().filter(|group| only.is_none_or(|name| group["metadata"]["name"] == name));
    wanted.flat_map(crate::operator::checkup).collect()
}

/// Checks the Pods of all groups.
pub(super) fn check(explanations: &mut [Explanation], options: &str) -> Result<(), Failure> {
    let list = |kind| list(options, kind);
    let zone = |node: &Value| {
        let zone = node["metadata"]["labels"][ZONE].as_str()?;
        Some((node["metadata"]["name"].as_str()?.to_owned(), zone.to_owned()))
    };
    let nodes = list("nodes").unwrap_or_default();
    let zones = nodes.iter().filter_map(zone).collect();
    let objects = Objects { pods: list("pods")?, budgets: list("poddisruptionbudgets")?, zones };
    for explanation in explanations {
        let facts = &explanation.facts;
        let replicas = facts.replicas.iter().map(|replica| replica.node.address.as_str());
        let data: Vec<&str> = std::iter::once(facts.primary.address.as_str()).chain(replicas).collect();
        let daemons: Vec<&str> = facts.daemons.iter().map(|daemon| daemon.address.as_str()).collect();
        let results = examine(&facts.group, &data, &daemons, &objects);
        let machines = kubernetes_nodes(&objects, &[data, daemons].concat());
        explanation.check_on_machines(machines);
        add(&mut explanation.checkup, results);
    }
    Ok(())
}

/// The Kubernetes nodes of the Pods at these addresses.
fn kubernetes_nodes(objects: &Objects, addresses: &[&str]) -> BTreeMap<String, String> {
    let mut nodes = BTreeMap::new();
    for address in addresses {
        if let Some(node) = pod(objects, address).and_then(|pod| pod["spec"]["nodeName"].as_str()) {
            nodes.insert((*address).to_owned(), node.to_owned());
        }
    }
    nodes
}

/// The Pod at an address, which is an IP or begins with the Pod's name.
fn pod<'o>(objects: &'o Objects, address: &str) -> Option<&'o Value> {
    let host = address.rsplit_once(':')?.0.trim_matches(['[', ']']);
    objects.pods.iter().find(|pod| {
        pod["status"]["podIP"] == host || pod["metadata"]["name"].as_str() == host.split('.').next()
    })
}

fn pods<'o>(objects: &'o Objects, addresses: &[&str]) -> Vec<&'o Value> {
    addresses.iter().filter_map(|address| pod(objects, address)).collect()
}

/// Two Pods that share a value, and the value.
fn shared<'o>(pods: &[&'o Value], of: impl Fn(&'o Value) -> Option<&'o str>) -> Option<(&'o str, String)> {
    let mut seen: BTreeMap<&str, &str> = BTreeMap::new();
    pods.iter().find_map(|pod| {
        let (value, name) = (of(pod)?, pod["metadata"]["name"].as_str()?);
        seen.insert(value, name).map(|other| (value, format!("{other} and {name}")))
    })
}

/// `data` and `daemons` are the addresses of the group's data nodes and daemons.
fn examine(group: &str, data: &[&str], daemons: &[&str], objects: &Objects) -> Vec<Option<Finding>> {
    let (data, daemons) = (pods(objects, data), pods(objects, daemons));
    if data.is_empty() {
        return Vec::new();
    }
    let advice =
        |check: &str, title: &str, why: String, remedy: &str| Some(advice(group, check, title, why, remedy));
    let node = |pod: &'_ Value| pod["spec"]["nodeName"].as_str().map(str::to_owned);
    let same_node =
        [&data, &daemons].into_iter().find_map(|pods| shared(pods, |pod| pod["spec"]["nodeName"].as_str()));
    let zones = |pods: &[&Value]| {
        let zones = pods.iter().filter_map(|pod| objects.zones.get(&node(pod)?));
        zones.collect::<BTreeSet<_>>()
    };
    let known_zones: BTreeSet<_> = objects.zones.values().collect();
    let (own_zones, in_one) = (zones(&data), known_zones.len() > 1 && data.len() > 1);
    let mut without_budget =
        [&data, &daemons].into_iter().filter(|pods| pods.len() > 1 && !is_protected(pods, objects));
    let without_hook = data.iter().find(|pod| !has_hook(pod));
    let name = |pod: &Value| pod["metadata"]["name"].as_str().unwrap_or_default().to_owned();
    let spread = "Spread them by topologySpreadConstraints or podAntiAffinity.";
    vec![
        same_node.and_then(|(node, pods)| {
            advice(
                "kubernetes-nodes",
                "Two members run on the same node",
                format!("{pods} run on {node}."),
                spread,
            )
        }),
        own_zones.first().filter(|_| in_one && own_zones.len() == 1).and_then(|zone| {
            advice(
                "kubernetes-zones",
                "All data nodes run in one zone",
                format!("All run in {zone}."),
                spread,
            )
        }),
        without_budget.next().and_then(|pods| {
            let why = format!(
                "No PodDisruptionBudget limits the evictions of {} and its peers to one at a time.",
                name(pods[0])
            );
            let remedy = "Create one for these Pods, with maxUnavailable: 1.";
            advice("kubernetes-drain", "A drain may evict two members at once", why, remedy)
        }),
        without_hook.and_then(|pod| {
            let why = format!("{} has no preStop hook that runs 'vedette leave'.", name(pod));
            let remedy = "Add the hook: docs/statefulset/install.md shows it.";
            advice("kubernetes-leave", "Deleting the primary's Pod causes an outage", why, remedy)
        }),
    ]
}

/// Whether a PodDisruptionBudget allows at most one of these Pods to be evicted at a time.
fn is_protected(pods: &[&Value], objects: &Objects) -> bool {
    let labels = &pods[0]["metadata"]["labels"];
    objects.budgets.iter().any(|budget| {
        let wanted = budget["spec"]["selector"]["matchLabels"].as_object();
        let selects = wanted.is_some_and(|all| all.iter().all(|(key, value)| labels[key] == *value));
        selects && budget["status"]["disruptionsAllowed"].as_u64().unwrap_or(0) <= 1
    })
}

fn has_hook(pod: &Value) -> bool {
    let containers = pod["spec"]["containers"].as_array();
    let mut hooks =
        containers.into_iter().flatten().map(|one| &one["lifecycle"]["preStop"]["exec"]["command"]);
    hooks.any(|command| {
        command.as_array().is_some_and(|words| {
            words.iter().any(|word| {
                word.as_str().is_some_and(|word| word.split_whitespace().any(|part| part == "leave"))
            })
        })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(name: &str, ip: &str, node: &str, hook: &str) -> Value {
        let hook = json!({"preStop": {"exec": {"command": ["/vedette/vedette", hook, "redis"]}}});
        json!({
            "metadata": {"name": name, "labels": {"app": "redis"}},
            "spec": {"nodeName": node, "containers": [{"name": "redis", "lifecycle": hook}]},
            "status": {"podIP": ip},
        })
    }

    fn budget(allowed: u8) -> Value {
        json!({"spec": {"selector": {"matchLabels": {"app": "redis"}}}, "status": {"disruptionsAllowed": allowed}})
    }

    fn found(node: &str, hook: &str, budgets: Vec<Value>) -> String {
        let pods = vec![pod("redis-0", "10.0.0.1", "n1", "leave"), pod("redis-1", "10.0.0.2", node, hook)];
        let zones = [("n1", "z1"), ("n2", "z1"), ("n3", "z3")];
        let zones = zones.map(|(node, zone)| (node.to_owned(), zone.to_owned())).into();
        let data = ["10.0.0.1:6379", "redis-1.redis.svc:6379"];
        let results = examine("redis", &data, &["10.9.9.9:26379"], &Objects { pods, budgets, zones });
        results.into_iter().flatten().map(|finding| finding.check).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn each_fault_of_the_pods_is_found() {
        assert_eq!(found("n3", "leave", vec![budget(1)]), "");
        assert_eq!(found("n1", "leave", vec![budget(1)]), "kubernetes-nodes kubernetes-zones");
        assert_eq!(found("n2", "leave", vec![budget(1)]), "kubernetes-zones");
        assert_eq!(found("n3", "sleep", vec![budget(1)]), "kubernetes-leave");
        assert_eq!(found("n3", "leave", vec![budget(2)]), "kubernetes-drain");
        assert_eq!(found("n3", "leave", vec![]), "kubernetes-drain");
    }
}
