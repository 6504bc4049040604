// The load and the slow log in the manager's page. tests/system/kubernetes/manager/load.rs has caused both.
//
//   node manager-load.mjs URL PRIMARY TOKEN-OF-A-VIEWER
import assert from "node:assert/strict";
import { run } from "./browser.mjs";
import { button, inspect, see, signIn, visit, visitAs } from "./manager.mjs";

const [root, primary, viewer] = process.argv.slice(2);
const url = `${root}#/groups/shop/cache`;
const DAY = 86400000;

const row = (page) => page.getByRole("table", { name: "Load" }).getByRole("row", { name: primary });

async function openInstance(page) {
  await button(page, `${primary}: charts and slow log`).click();
  const dialog = page.getByRole("dialog", { name: primary });
  for (const title of ["Keys", "Memory", "CPU", "Clients", "Hit rate", "Evictions"]) await dialog.getByRole("img", { name: `${title} in the last hour: at most` }).waitFor();
  return dialog;
}

async function slowLog(page) {
  await see(row(page), "MiB");
  await see(page, "no reads");
  await inspect(page, "load");
  const dialog = await openInstance(page);
  await button(dialog, "Show the slow log").click();
  await dialog.locator("summary", { hasText: "EVAL" }).click();
  await see(dialog, String.raw`0 "<img src=x onerror=alert(1)>" \xff\x00\x0a "xxx`);
  await see(dialog, "<b>till</b>");
  await inspect(page, "slow-log");
  await button(dialog, "Close").click();
  await dialog.waitFor({ state: "detached" });
}

/** A trend needs days, so the test adds it to the real answer. It also removes the samples. */
async function forecastAndGap(page) {
  await page.route("**/load", async (route) => {
    const json = await (await route.fetch()).json();
    json.forecast = { full_at: Date.now() + 3.2 * DAY, bytes_per_hour: 2 ** 20, since: Date.now() - 3 * DAY, counts_autoscale: false };
    json.instances[0].latest = null;
    await route.fulfill({ json });
  });
  await page.reload();
  await see(page, "Full in about 3 days. In the last 3 days the data grew by 24 MiB a day.");
  await see(page, "Give it more memory");
  assert.equal(await row(page).getByText("unknown").count(), 6);
  await inspect(page, "forecast");
  await page.unrouteAll({ behavior: "wait" });
}

async function withoutTheRight() {
  const page = await visit(url);
  await signIn(page, viewer);
  await see(page, "may not patch");
  const dialog = await openInstance(page);
  await see(dialog, "may not get secrets");
  assert.ok(await button(dialog, "Show the slow log").isDisabled());
}

await run(async () => {
  const page = await visitAs(url, "ada");
  for (const step of [slowLog, forecastAndGap, withoutTheRight]) await step(page);
});
