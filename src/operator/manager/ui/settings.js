// The present size and the settings of a group, each with the dialog that changes it.

import { h } from "./dom.js";
import { tls, user } from "./access.js";
import { change, edit } from "./actions.js";
import { located } from "./commands.js";
import { directives, others, policy } from "./directives.js";
import { button, count, facts, note, section } from "./parts.js";
import { autoscale, failover, forwarder } from "./spec.js";

const amounts = (memory, storage, shards) =>
  [memory && `${memory} of memory`, storage && `volumes of ${storage}`, shards && count(shards, "shard")].filter(Boolean).join(", ");

function sizeOf({ spec, size }) {
  const [now, least] = [amounts(size.memory, size.storage, size.shards), amounts(spec.resources?.limits?.memory, spec.storage?.size, spec.shards)];
  const kind = spec.storage?.storageClassName;
  return [[!size.memory && "no memory limit", now, !size.storage && "no volumes", kind && `StorageClass ${kind}`].filter(Boolean).join(", "),
    note([now !== least && `The spec has ${least}.`, size.last_step].filter(Boolean).join(" "))];
}

function growthOf({ row, spec, conditions }) {
  const { maxMemory, maxStorage, maxShards, shrink } = spec.autoscale ?? {};
  const bounds = amounts(maxMemory, maxStorage, maxShards);
  const stuck = conditions.find(({ type, status }) => type === "CanGrow" && status === "False");
  return [bounds ? `up to ${bounds}${shrink ? ", and back" : ""}` : "off", stuck && h("p", { class: "notice" }, `It can’t grow. ${located(stuck.message, row.namespace)}.`)];
}

function serverOf(spec) {
  const [chosen, more] = [policy.read(spec), others(spec.config).length];
  return `${/^noeviction$/i.test(chosen) ? "refuses writes when full" : `evicts keys when full (${chosen})`}${more ? `, ${count(more, "more directive")}` : ""}`;
}

function failoverOf({ strictReplicas, minReplicas } = {}) {
  return `${strictReplicas ? `strict mode for WAIT ${strictReplicas}` : "no strict mode"}${minReplicas ? `, writes need ${count(minReplicas, "replica")}` : ""}`;
}

function forwardersOf({ row, spec, conditions }) {
  if (!spec.forwarder) return "none; a switchover disconnects the clients";
  const { replicas = 2, confirm } = spec.forwarder;
  const pending = conditions.find(({ type, status }) => type === "Forwarding" && status !== "True");
  return [replicas ? `${replicas}${confirm ? ", each write is confirmed" : ""}` : "only the logins for sidecars", pending && note(located(pending.message, row.namespace))];
}

const tlsOf = (own) => (own ? `on${own.plain ? ", the port without TLS is open too" : ""}${own.clients === "Required" ? ", clients need certificates" : ""}` : "off");

const removeUser = (group, name) => change(group, `Remove the user ${name}?`, "Remove", [],
  (_patch, _values, spec) => ({ action: "edit", patch: { users: (spec.users ?? []).filter((one) => one.name !== name) } }));

export default function (group, whyNot) {
  const { row, spec } = group;
  const action = (verb, what, act) => button(`${verb} …`, act, whyNot, { class: "link", "aria-label": `${verb} ${what} …` });
  const form = (what, definitions, verb = "Change") => action(verb, what, () => edit(group, `${verb} ${what} of ${row.name}`, "Save", definitions));
  const entry = (title, words, ...actions) => [title, [h("div", {}, words), actions]];
  const isCluster = row.shards !== null;
  return section("Settings", null, h("div", { class: "settings" }, facts([
    entry("Size", sizeOf(group)),
    entry("Autoscaling", growthOf(group), form("the autoscaling", autoscale(() => Boolean(spec.storage), () => isCluster))),
    entry("Server", serverOf(spec), form("the settings", [policy, directives])),
    entry("Failover", failoverOf(spec.failover), form("the failover", failover(() => isCluster))),
    !isCluster && entry("Forwarders", forwardersOf(group), form("the forwarders", forwarder(() => false))),
    isCluster && !spec.tls ? entry("TLS", "off; a Redis Cluster gets TLS only when it is created") : entry("TLS", tlsOf(spec.tls), form("TLS", tls)),
    entry("Users", spec.users?.length ? `default, and ${spec.users.length} more` : "only default", form("a user", user(), "Add")),
    ...(spec.users ?? []).map(({ name, rules }) => entry(`User ${name}`, [rules, note(`Its login is in the Secret ${row.name}-user-${name}.`)],
      form(`the user ${name}`, user(name)), action("Remove", `the user ${name}`, () => removeUser(group, name)))),
  ])));
}
