// Steps of manager-refusals.mjs: bad input in the forms for the settings, and what these forms must keep.
import assert from "node:assert/strict";
import { accept, ask, begin, button, enter, errorOf, field, inspect, see } from "./manager.mjs";

/** What is entered, and a part of the sentence at the last of these fields. */
const MISTAKES = [
  [{ "Memory up to": "256Mi" }, "raise the bound"],
  [{ "Memory up to": "8GB" }, "such as 512Mi"],
  [{ Memory: "", "Memory up to": "1Gi" }, "set that to the smallest size"],
  [{ Directives: "maxmemory 1gb", "Memory up to": "1Gi" }, "remove that directive"],
  [{ "Volume up to": "1Gi" }, "raise the bound"],
  [{ Shards: "4", "Shards up to": "3" }, "raise the bound"],
  [{ Shards: "3", Instances: "5", "Shards up to": "250" }, "use fewer and larger instances"],
  [{ "Memory up to": "1Gi", "When the load falls": "on", "Shrink after": "999h" }, "from 1m to 744h"],
  [{ StorageClass: "Fast SSD" }, "use lower-case letters"],
  [{ Instances: "2", "Strict mode": "1" }, "raise replicas"],
  [{ Directives: "timeout" }, "write it like"],
  [{ Directives: "port 7000" }, "the operator sets them"],
  [{ Directives: "maxclients 5" }, "at least 20"],
  [{ "Name of the user": "default" }, "choose another name"],
  [{ "Name of the user": "app", Rights: "~* >word" }, "Remove the password"],
  [{ "Name of the user": "app", Rights: "read" }, "+@read"],
  [{ Backups: "bucket", "Bucket and path": "backups" }, "such as s3://"],
  [{ Backups: "bucket", "Bucket and path": "s3://backups", "Secret with the credentials": "" }, "needs credentials"],
  [{ Backups: "new-claim", "Name of the claim": "store", "Size of the claim": "1k" }, "write it like"],
];

export async function wrongSettings(page, url) {
  await page.goto(`${url}#/new`);
  await page.locator(".fold summary").click();
  await enter(page, { Name: "wrong" });
  for (const [values, words] of MISTAKES) {
    const labels = Object.keys(values).reverse();
    const before = await Promise.all(labels.map(async (label) => [label, await field(page, label).inputValue()]));
    await enter(page, values);
    await see(errorOf(page, labels[0]), words);
    assert.ok(await button(page, "Create").isDisabled());
    await enter(page, Object.fromEntries(before));
  }
  await button(page, "Cancel").click();
  assert.equal(await ask("spec", "wrong"), null);
}

export async function keptFields(page, url) {
  await ask("apply", "shop", "rich", {
    config: { "maxmemory-policy": "ALLKEYS-LRU", save: ["900 1", "300 10"], appendonly: true, hz: 20, "notify-keyspace-events": "" },
    users: [{ name: "app", rules: "~a:*\n+get\n", secretKey: "word" }, { name: "other", secretName: "own" }],
    tls: { issuer: { name: "ca", kind: "ClusterIssuer" }, clients: "Optional" }, failover: { downAfter: "9s" },
    backup: { destination: { claimName: "store", serviceAccountName: "backup", allowHttp: true }, timeZone: "UTC" },
  });
  const expected = await ask("spec", "rich");
  await page.goto(`${url}#/groups/shop/rich`);
  let dialog = await begin(page, "Change the settings");
  await ask("patch", "rich", { config: { databases: 4 } });
  await enter(dialog, { Directives: `${await field(dialog, "Directives").inputValue()}\ntimeout 5` });
  await button(dialog, "Check against the new version").click();
  await see(dialog.locator(".added"), "timeout");
  await inspect(page, "directives");
  await accept(dialog, "Save");
  Object.assign(expected.config, { databases: 4, timeout: "5" });
  for (const [name, values, part, change] of [
    ["Change the user app", { Password: "secret", "Secret with the password": "login" }, expected.users[0], { secretName: "login" }],
    ["Change TLS", { "Port without TLS": "on" }, expected.tls, { plain: true }],
    ["Change the failover", { "Replicas that a write needs": "1" }, expected.failover, { minReplicas: 1 }],
    ["Backup settings", { "Snapshots to keep": "9" }, expected.backup, { keep: 9 }],
  ]) {
    await page.reload();
    dialog = await begin(page, name);
    await enter(dialog, values);
    await accept(dialog, "Save");
    Object.assign(part, change);
    assert.deepEqual(await ask("spec", "rich"), expected);
  }
}

export async function grownGroup(page, url) {
  await ask("apply", "shop", "grown", { resources: { limits: { memory: "1Gi" } }, autoscale: { maxMemory: "4Gi" } });
  const condition = (type, status, message) => ({ type, status, message, reason: "Test", lastTransitionTime: "2026-01-01T00:00:00Z" });
  const conditions = [condition("Available", "True", "It has a primary"), condition("Ready", "True", "All are ready"), condition("CanGrow", "False", "The memory is at its bound")];
  await ask("status", "grown", { observedGeneration: 1, size: { memory: "4Gi" }, conditions });
  await page.goto(`${url}#/groups/shop/grown`);
  await see(page.locator("[data-key=Size]"), /^4Gi of memory/);
  await see(page.locator(".answers"), "at its bound");
  await inspect(page, "grown");
  const dialog = await begin(page, "Resize");
  await enter(dialog, { Memory: "8Gi" });
  await see(errorOf(page, "Memory"), "raise the bound");
  await page.keyboard.press("Escape");
  await button(page, "Clone …").click();
  await see(page, "the original has grown");
  assert.equal(await field(page, "Memory").inputValue(), "4Gi");
}
