// The life of a group in the manager's page, with the operator: create, scale, back up, restore, delete. Then a cluster.
//
//   node manager-life.mjs URL [PICTURE]
import assert from "node:assert/strict";
import { run } from "./browser.mjs";
import { accept, ask, begin, button, eventually, field, follow, inspect, opened, ready, see, visitAs } from "./manager.mjs";
import * as forms from "./manager-forms.mjs";

const [url, picture] = process.argv.slice(2);

async function create(page) {
  await see(page, "No group yet");
  await inspect(page, "no-groups");
  await follow(page, "New group");
  await field(page, "Name").waitFor();
  await page.keyboard.type("cache");
  await see(page.getByRole("group", { name: "YAML" }), "name: cache");
  await button(page, "Create").click({ trial: true });
  await inspect(page, "new");
  assert.ok(await button(page, "Create").evaluate((element) => element.getBoundingClientRect().bottom + scrollY <= innerHeight), "Create needs no scrolling");
  await button(page, "Create").click();
  await ready(page, "cache", 3);
  await button(page, "Show the password").click();
  assert.equal(await page.locator(".password").innerText(), await ask("password", "cache"));
  await button(page, "Hide the password").click();
  assert.equal(await ask("command", "cache", "SET", "greeting", "hello"), "OK");
}

async function scale(page) {
  const dialog = await begin(page, "Scale");
  await field(dialog, "Instances").fill("2");
  await see(dialog.locator(".added"), "replicas: 2");
  await inspect(page, "scale");
  assert.equal((await ask("spec", "cache")).replicas, 3, "the preview changes nothing");
  await accept(dialog, "Scale");
  await ready(page, "cache", 2);
  assert.equal(await page.locator(":focus").innerText(), "Scale …", "the focus returns, and stays through the live updates");
}

async function switchOver(page) {
  const primary = page.getByRole("table", { name: "Instances" }).getByRole("row").filter({ has: page.getByRole("cell", { name: "primary" }) });
  const before = await primary.getAttribute("data-key");
  await accept(await begin(page, "Switch over"), "Switch over");
  await primary.filter({ hasNotText: before }).waitFor();
  await ready(page, "cache", 2);
}

async function replace(page) {
  const before = new Map(await ask("pods", "copy")).get("copy-0");
  await accept(await begin(page, "Replace copy-0"), "Replace");
  await eventually("the Pod is new", async () => (await ask("pods", "copy")).some(([name, uid]) => name === "copy-0" && uid !== before));
}

async function newPassword(page) {
  const before = await ask("password", "cache");
  await accept(await begin(page, "New password"), "Change the password");
  await eventually("the password is new", async () => (await ask("password", "cache")) !== before);
  await ready(page, "cache", 2);
}

async function pause(page) {
  await accept(await begin(page, "Pause"), "Pause");
  assert.equal((await ask("spec", "cache")).paused, true);
  await accept(await begin(page, "Resume"), "Resume");
  await button(page, "Pause …").waitFor();
  await ready(page, "cache", 2);
}

async function backUp(page) {
  assert.ok(await button(page, "Back up now …").isDisabled());
  let dialog = await begin(page, "Set up backups");
  await field(dialog, "Backups").selectOption("new-claim");
  await field(dialog, "Name of the claim").fill("store");
  await accept(dialog, "Save");
  assert.equal(await ask("shell", "kubectl -n shop get pvc store -o jsonpath={.spec.resources.requests.storage}"), "10Gi");
  dialog = await begin(page, "Back up now");
  await see(dialog, "deletes older ones");
  await accept(dialog, "Back up");
  await see(page, "Checksum verified");
  await see(page, "Restorable times");
  await inspect(page, "backups");
}

async function restore(page) {
  await button(page, "Restore into a new group …").click();
  await field(page, "Name").fill("copy");
  // Each replacement of a single instance would wait 30 seconds for a replica.
  await field(page, "Instances").fill("2");
  await see(page.getByRole("group", { name: "YAML" }), "source:");
  await button(page, "Create").click();
  await ready(page, "copy", 2);
  assert.equal(await ask("command", "copy", "GET", "greeting"), "hello");
}

async function cluster(page) {
  await page.goto(`${url}#/new`);
  for (const [name, value] of [["Name", "carts"], ["Shards", "3"], ["Instances", "1"], ["Volume", ""]]) await field(page, name).fill(value);
  await button(page, "Create").click();
  await ready(page, "carts", 3);
  await see(page.getByRole("table", { name: "Shards" }), /^0-546\d$/);
  await page.getByRole("img", { name: "16,384 of 16,384 slots" }).waitFor();
  await inspect(page, "cluster");
  const dialog = await begin(page, "Scale");
  await field(dialog, "Shards").fill("4");
  await see(dialog.locator(".added"), "shards: 4");
  await page.keyboard.press("Escape");
  await dialog.waitFor({ state: "detached" });
}

async function findByKeyboard(page) {
  await page.keyboard.press("/");
  await page.keyboard.type("shop/c");
  await see(page, "Yes, in all 3 groups");
  await page.getByRole("row", { name: /cache.*MiB/ }).waitFor();
  await inspect(page, "groups");
  await page.keyboard.type("ac");
  assert.deepEqual(await page.locator(".row a").allInnerTexts(), ["cache"]);
  for (const key of ["ArrowDown", "Enter"]) await page.keyboard.press(key);
  await opened(page, "cache");
  await page.keyboard.press("/");
  await page.keyboard.press("Escape");
  await page.getByRole("img", { name: /^Memory in the last hour: at most/ }).waitFor();
  await inspect(page, "group");
  if (!picture) return;
  await see(page, "checks passed");
  await page.mouse.move(0, 0);
  await page.screenshot({ path: picture, fullPage: true, clip: { x: 0, y: 0, width: 1280, height: 880 } });
}

async function remove(page) {
  const dialog = await begin(page, "Delete");
  await see(dialog, /volume/);
  await field(dialog, "Type ‘cache’ to confirm").fill("cach");
  assert.ok(await button(dialog, "Delete").isDisabled());
  await inspect(page, "delete");
  await field(dialog, "Type ‘cache’ to confirm").fill("cache");
  await accept(dialog, "Delete");
  await opened(page, "Groups");
  await page.getByRole("link", { name: "copy" }).waitFor();
  await page.getByRole("link", { name: "cache" }).waitFor({ state: "detached" });
  await eventually("the group is gone", async () => (await ask("spec", "cache")) === null);
}

async function activity(page) {
  await follow(page, "Activity");
  await page.getByRole("row", { name: /shop\/copy.*:ada/ }).first().waitFor();
  await inspect(page, "activity");
  await field(page, "Show").selectOption("deleted");
  await page.getByRole("row", { name: /shop\/cache deleted/ }).waitFor();
  await button(page, "Snapshots").click();
  await page.getByRole("table", { name: "Snapshots" }).getByRole("row", { name: /shop\/cache deleted/ }).first().waitFor();
  await button(page, "Instances").click();
  await see(page.getByRole("table", { name: "Instances" }), "cache-2");
  await inspect(page, "instances");
}

await run(async () => {
  const page = await visitAs(url, "ada");
  for (const step of [create, forms.strictMode, scale, switchOver, newPassword, pause, backUp, restore, replace, cluster, findByKeyboard]) await step(page);
  // The probes of its Pods would slow down the remaining steps.
  await ask("delete", "carts");
  for (const step of [forms.doctor, remove, activity, forms.cache, forms.settings, forms.users, forms.bucket, forms.tls, forms.sizes, forms.volumes]) await step(page);
});
