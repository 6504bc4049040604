// The fields for spec.config: a menu for the eviction policy, and all other directives as lines of redis.conf.

import { merge, put } from "./fields.js";

const POLICY = "maxmemory-policy";
const LINE = /^([a-z0-9][a-z0-9._-]*):?\s+(\S.*)$/i;

const word = (value) => (typeof value === "boolean" ? (value ? "yes" : "no") : String(value).replace(/[\r\n]/g, " ").trim() || '""');
const linesOf = (text) => (text ?? "").split("\n").map((line) => line.trim()).filter((line) => line && !line.startsWith("#"));

/** The directives but the policy, as [name, value]. */
export const others = (config) => Object.entries(config ?? {}).filter(([name, value]) => name !== POLICY && value !== null);
const textOf = (config) => others(config).flatMap(([name, value]) => [value].flat().map((item) => `${name} ${word(item)}`)).join("\n");

/** The values of each directive. One that is repeated has several. */
function parse(text) {
  const all = new Map();
  for (const [, name, value] of linesOf(text).map((line) => LINE.exec(line)).filter(Boolean)) all.set(name, [...(all.get(name) ?? []), value]);
  return all;
}

/** The merge patch from `config` to this text. A directive whose lines are the same keeps its value and its type. */
function changes(config, text) {
  const [before, after] = [parse(textOf(config)), parse(text)];
  const changed = [...new Set([...before.keys(), ...after.keys()])].filter((name) => before.get(name)?.join("\n") !== after.get(name)?.join("\n"));
  return Object.fromEntries(changed.map((name) => [name, after.get(name)?.length > 1 ? after.get(name) : after.get(name)?.[0] ?? null]));
}

function check(text) {
  const wrong = linesOf(text).find((line) => !LINE.test(line));
  if (wrong) return `‘${wrong}’ is not a directive with a value: write it like ‘timeout 300’. An empty value is "".`;
  if (parse(text).has("requirepass")) return "Remove requirepass: the operator makes the password, and keeps it in a Secret.";
  return parse(text).has(POLICY) && `Remove ${POLICY} here, and choose it under ‘${policy.label}’.`;
}

export const policy = {
  name: "policy", label: "When memory is full", path: `config.${POLICY}`,
  options: [
    ["noeviction", "Refuse writes, keep all keys"], ["allkeys-lru", "Cache: evict least recently used"], ["allkeys-lfu", "Cache: evict least often used"],
    ["allkeys-random", "Cache: evict at random"], ["volatile-lru", "Evict keys with a TTL: least recent"], ["volatile-lfu", "Evict keys with a TTL: least used"],
    ["volatile-ttl", "Evict keys with a TTL: next to expire"], ["volatile-random", "Evict keys with a TTL: at random"],
  ],
  // A return to the default is written too: to remove a directive, the instances would restart.
  read: (spec) => spec.config?.[POLICY] ?? "noeviction",
};

export const directives = {
  name: "config", label: "Directives", lines: 4, placeholder: "timeout 300", owns: /\bconfig\b/, check,
  hint: "One in each line, as in redis.conf. If the server refuses one, the group’s page says so.",
  read: (spec) => textOf(spec.config),
  write(patch, text, spec) {
    const changed = changes(spec.config, text);
    if (Object.keys(changed).length) put(patch, "config", { ...patch.config, ...changed });
  },
  rebase: (text, old, next) => textOf(merge(next.config, changes(old.config, text))),
};
