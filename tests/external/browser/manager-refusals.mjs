// Bad input in the manager's page, and users with different Roles. No operator runs.
//
//   node manager-refusals.mjs URL URL-OF-VEDETTE-UI
//
// ada may do everything. bob may only read the groups of his namespace lab, and of yard.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { run } from "./browser.mjs";
import { accept, ask, begin, button, errorOf, field, follow, inspect, see, signIn, visit, visitAs } from "./manager.mjs";
import { grownGroup, keptFields, wrongSettings } from "./manager-mistakes.mjs";

const [url, local] = process.argv.slice(2);
const HTML = "<img src=x onerror=alert(1)>";

async function wrongInput(page) {
  await follow(page, "New group");
  await field(page, "Name").fill("cache");
  await see(page.locator("form"), /exists/);
  await field(page, "Name").fill("with.dot");
  await see(errorOf(page, "Name"), /dot/);
  await field(page, "Memory").fill(HTML);
  await see(errorOf(page, "Memory"), `‘${HTML}’ is not a size`);
  assert.ok(await button(page, "Create").isDisabled());
  await inspect(page, "wrong-input");
  await page.reload();
  assert.equal(await field(page, "Name").inputValue(), "with.dot", "a gateway's login reloads the page");
  await button(page, "Cancel").click();
}

async function refusedChange(page) {
  await follow(page, "cache");
  const dialog = await begin(page, "Resize");
  await field(dialog, "Volume").fill("1Gi");
  await see(errorOf(page, "Volume"), "can be increased, not reduced");
  assert.ok(await button(dialog, "Resize").isDisabled());
  await button(dialog, "Cancel").click();
}

async function pointInTime(page) {
  const at = (minute, second = "00") => `2026-01-04T14:${minute}:${second}.000Z`;
  await ask("apply", "shop", "orders", { backup: { destination: { claimName: "store" } } });
  await page.goto(`${url}#/backups?namespace=shop&group=orders`);
  const dialog = await begin(page, "Backup settings");
  await field(dialog, "Continuous backup").selectOption("on");
  await field(dialog, "Restorable for").fill("2d");
  await see(dialog, "Any time of the last 2d");
  await accept(dialog, "Save");
  const gaps = [{ from: at(20), to: at(30) }, { from: at(44), to: at(45), hasWrites: true }];
  await ask("status", "orders", { restorable: { from: at(10), to: at(50), gaps, gapCount: 2, failovers: [at(36)], failoverCount: 1, store: "claim store" } });
  await page.reload();
  const [slider, time, restore] = [field(page, "Time on the bar"), field(page, "Time"), button(page, "Restore into a new group …")];
  // The bar is hidden until the group is loaded, and has no size then.
  await slider.waitFor();
  await slider.click({ position: { x: (await slider.boundingBox()).width * 0.4, y: 16 } });
  await see(errorOf(page, "Time"), "in a gap");
  assert.ok(await restore.isDisabled());
  await inspect(page, "gap");
  await button(page, at(30)).click();
  for (const key of ["Shift+ArrowRight", "ArrowLeft"]) await page.keyboard.press(key);
  assert.equal(await time.inputValue(), at(30, 59));
  for (const [text, why] of [["2026-01-04 14:40:00", "with a zone"], [at(51), "after the newest"]]) {
    await time.fill(text);
    await see(errorOf(page, "Time"), why);
  }
  await time.fill("2026-01-04 15:40:00+01:00");
  await inspect(page, "point");
  await restore.click();
  await field(page, "Name").fill("undone");
  await see(page.locator("form"), `had at ${at(40)}`);
  await page.goBack();
  await page.locator("#field-point-kind").selectOption("before");
  await restore.click();
  await field(page, "Name").fill("undone");
  await button(page, "Create").click();
  await page.getByRole("heading", { name: "undone", exact: true }).waitFor();
  assert.equal((await ask("spec", "undone")).source.object.before, "FLUSHALL");
  await page.goto(`${url}#/new?namespace=shop&group=orders&time=${at(25)}`);
  await see(page, `The nearest times are ${at(20)} and ${at(30)}`);
  await ask("delete", "undone");
  await flushedAndDeleted(page, at);
}

async function flushedAndDeleted(page, at) {
  const flushes = [{ command: "FLUSHDB", before_ms: Date.parse(at(15)) }, { command: "FLUSHALL", before_ms: Date.parse(at(40)) }];
  const note = { namespace: "shop", spec: await ask("spec", "orders"), restorable: { from: at(10), to: at(50), store: "claim store" }, flushes };
  const metadata = { name: "orders.continuous", namespace: "shop", annotations: { "vedette.dev/continuous": JSON.stringify(note) } };
  await ask("create", { apiVersion: "vedette.dev/v1alpha1", kind: "RedisBackup", metadata, spec: { group: "orders" } });
  await page.goto(`${url}#/backups?namespace=shop&group=orders`);
  const before = button(page, `Choose the time before it: FLUSHALL, ${at(40)}`);
  await before.click();
  assert.equal(await page.locator(".track .flush").count(), 2);
  await inspect(page, "flushes");
  const dialog = await begin(page, "Roll back");
  await see(dialog, `gets the data of ${at(40)}`);
  assert.ok(await button(dialog, "Roll back").isDisabled());
  await field(dialog, "Type ‘orders’ to confirm").fill("orders");
  await inspect(page, "rollback");
  await accept(dialog, "Roll back");
  await page.getByRole("heading", { name: "orders", exact: true }).waitFor();

  await ask("delete", "orders");
  await page.goto(`${url}#/backups`);
  await see(page, "Continuous backups");
  await inspect(page, "continuous");
  await follow(page, "shop/orders");
  await before.click();
  assert.equal(await button(page, "Roll back …").count(), 0);
  await inspect(page, "deleted");
  await button(page, "Restore into a new group …").click();
  await field(page, "Name").fill("back");
  await see(page.locator("form"), `had at ${at(40)}`);
}

async function latePreview(page) {
  const dialog = await begin(page, "Scale");
  const held = new Promise((resolve) => page.route(/dry_run/, resolve, { times: 1 }));
  await field(dialog, "Instances").fill("9");
  const route = await held;
  assert.ok(await button(dialog, "Scale").isDisabled(), "nothing is sent without a preview");
  await field(dialog, "Instances").fill("4");
  await see(dialog.locator(".added"), "replicas: 4");
  await route.continue();
  await (await route.request().response()).finished();
  await inspect(page, "late-preview");
  assert.match(await dialog.locator(".added").innerText(), /replicas: 4/);
  await accept(dialog, "Scale");
  assert.equal((await ask("spec", "cache")).replicas, 4);
}

async function overtakenEdit(page) {
  await page.reload();
  const dialog = await begin(page, "Resize");
  await field(dialog, "Memory").fill("2Gi");
  await see(dialog.locator(".added"), "memory: 2Gi");
  await ask("patch", "cache", { resources: { limits: { cpu: "2" } } });
  await button(dialog, "Resize").click();
  await button(dialog, "Check against the new version").waitFor();
  assert.deepEqual((await ask("spec", "cache")).resources, { limits: { cpu: "2" } });
  await button(dialog, "Check against the new version").click();
  await see(dialog.locator(".added"), "memory: 2Gi");
  assert.equal(await field(dialog, "CPU").inputValue(), "2");
  await accept(dialog, "Resize");
  assert.deepEqual((await ask("spec", "cache")).resources, { limits: { cpu: "2", memory: "2Gi" } });
}

async function liveUpdate(page) {
  await page.reload();
  await page.locator("summary", { hasText: "Conditions" }).click();
  await page.getByText(/^cache\.shop.*:6379$/).first().selectText();
  const dialog = page.locator("dialog");
  const selected = await page.evaluate(() => String(getSelection()));
  await ask("stall", "cache", HTML);
  await see(page.getByRole("table", { name: "Conditions" }), HTML);
  assert.equal(await page.evaluate(() => String(getSelection())), selected);
  await begin(page, "Scale");
  await page.keyboard.type("1");
  await ask("stall", "cache", "another reason");
  await see(page, "another reason");
  await page.keyboard.type("2");
  assert.equal(await field(dialog, "Instances").inputValue(), "12");
  await page.keyboard.press("Escape");
}

async function expiredToken(page) {
  const dialog = await begin(page, "Scale");
  await field(dialog, "Instances").fill("5");
  await see(dialog.locator(".added"), "replicas: 5");
  await ask("revoke", "ada");
  await button(dialog, "Scale").click();
  await button(dialog, "Sign in again …").click();
  await signIn(page, await ask("token", "ada"));
  assert.equal(await field(dialog, "Instances").inputValue(), "5");
  await accept(dialog, "Scale");
  assert.equal((await ask("spec", "cache")).replicas, 5);
}

async function vanishingGroup(page) {
  await page.reload();
  await see(page, ", live");
  const dialog = await begin(page, "Scale");
  await field(dialog, "Instances").fill("7");
  await see(dialog.locator(".added"), "replicas: 7");
  await ask("delete", "cache");
  await see(dialog, "no longer exists");
  await see(page, "was deleted while this page was open");
  await ask("apply", "shop", "cache", { replicas: 2 });
  await see(dialog, "another group has its name now");
  assert.ok(await button(dialog, "Scale").isDisabled());
  assert.equal(await field(dialog, "Instances").inputValue(), "7");
  await page.keyboard.press("Escape");
  await see(page, "This is the new group");
}

async function reader() {
  const page = await visit(url);
  await field(page, "Kubernetes token").fill("wrong");
  await button(page, "Sign in").click();
  await page.locator("#token-error:not(:empty)").waitFor();
  await inspect(page, "sign-in");
  await signIn(page, await ask("token", "bob"));
  for (const namespace of ["shop", "yard"]) {
    await field(page, "Show another namespace").fill(namespace);
    await button(page, "Show").click();
  }
  await see(page, "Shown: lab, yard. Not shown, for lack of the right: shop.");
  assert.deepEqual(await page.locator(".row a").allInnerTexts(), ["trial"]);
  await inspect(page, "reader");
  await follow(page, "trial");
  for (const name of ["Scale …", "Delete …", "Show the password", "Clone …"]) {
    const disabled = page.getByRole("button", { name, exact: true, disabled: true });
    await see(page, await disabled.getAttribute("title"));
  }
  await inspect(page, "reader-group");
  await follow(page, "Activity");
  await see(page.getByRole("table"), "lab/trial");
  assert.doesNotMatch(await page.innerText("main"), /shop/);
  await page.goto(`${url}#/groups/shop/cache`);
  await see(page.locator(".notice"), "forbidden");
  assert.equal(await page.getByText("Can clients write?").count(), 0);
  await page.goto(`${url}#/new`);
  await field(page, "Name").fill("mine");
  await see(page.getByRole("group", { name: "YAML" }), "name: mine");
  await page.locator("#verdict .error").waitFor();
  assert.ok(await button(page, "Create").isDisabled());
  await button(page, "Sign out").click();
  await field(page, "Kubernetes token").waitFor();
}

/** A gateway that adds the token, as oauth2-proxy does. It can fail, or ask for a login. */
async function gateway() {
  const token = await ask("token", "ada");
  let failure = null;
  const server = createServer((incoming, outgoing) => {
    if (failure) return outgoing.writeHead(failure, { "content-type": "text/html", location: "/login" }).end("<h1>Gateway</h1>");
    const headers = { ...incoming.headers, "x-forwarded-access-token": token };
    const passed = request(new URL(incoming.url, url), { method: incoming.method, headers }, (answer) => answer.pipe(outgoing.writeHead(answer.statusCode, answer.headers)));
    incoming.pipe(passed).on("error", () => outgoing.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const page = await visit(`http://127.0.0.1:${server.address().port}${new URL(url).pathname}#/groups/shop/cache`);
  await see(page, ", live");
  const dialog = await begin(page, "Scale");
  for (const [status, replicas, sentence] of [[502, "4", "answered with the status 502"], [302, "5", "asks you to sign in again"], [200, "6", "asks you to sign in again"]]) {
    failure = status;
    server.closeAllConnections();
    await field(dialog, "Instances").fill(replicas);
    await see(dialog, sentence);
    await see(page, "Not live: this is the state at");
    failure = null;
    await see(dialog.locator(".added"), `replicas: ${replicas}`);
    await see(page, ", live");
  }
  await accept(dialog, "Scale");
  assert.equal((await ask("spec", "cache")).replicas, 6);
  await page.context().close();
}

async function laptop() {
  const page = await visit(local.split("#")[0]);
  await see(page, "Open the address that");
  await page.goto(local);
  await page.getByRole("link", { name: "trial" }).waitFor();
  assert.doesNotMatch(page.url(), /key/);
  await page.reload();
  await page.getByRole("link", { name: "trial" }).waitFor();
  await ask("stall", "cache", "See 'kubectl describe rdg/cache'");
  await follow(page, "cache");
  const advice = await page.locator(".answer").getByText(/See 'kubectl --context=/).innerText();
  assert.match(await ask("shell", advice.split("'")[1]), /Namespace: +shop/);
}

await run(async () => {
  await ask("apply", "shop", "cache", { replicas: 3, storage: { size: "2Gi" } });
  await ask("apply", "lab", "trial", { replicas: 3 });
  const page = await visitAs(url, "ada");
  await page.getByRole("link", { name: "trial" }).waitFor();
  for (const step of [wrongInput, refusedChange, latePreview, overtakenEdit, liveUpdate, expiredToken, vanishingGroup, pointInTime]) await step(page);
  for (const step of [wrongSettings, keptFields, grownGroup]) await step(page, url);
  await page.context().close();
  for (const step of [reader, gateway, laptop]) await step();
});
