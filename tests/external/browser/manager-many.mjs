// Measures the manager's page with many groups, and prints the medians.
//
//   node manager-many.mjs URL GROUPS
import assert from "node:assert/strict";
import { run } from "./browser.mjs";
import { ask, follow, inspect, see, visitAs } from "./manager.mjs";

const [url, groups] = process.argv.slice(2);
const ROUNDS = 5;

/** Waits for the first frame with this text. Returns the time since the page's start, and since 1970. */
async function shown(page, text) {
  const find = (wanted) => document.querySelector("main")?.textContent.includes(wanted) && [performance.now(), Date.now()];
  return (await page.waitForFunction(find, text, { polling: "raf" })).jsonValue();
}

async function measure(what, once) {
  const all = [];
  for (let round = 0; round < ROUNDS; round += 1) all.push(Math.round(await once(round)));
  console.error(`${what}: ${all.toSorted((a, b) => a - b)[ROUNDS >> 1]} ms (${all.join(", ")})`);
}

await run(async () => {
  const page = await visitAs(url, "ada");
  const all = `All${Number(groups).toLocaleString("en-US")}`;
  await shown(page, all);
  await measure("first frame with all groups", async () => {
    await page.reload({ waitUntil: "commit" });
    return (await shown(page, all))[0];
  });
  const headers = { authorization: `Bearer ${await ask("token", "ada")}` };
  await measure("of that, the list from the API", async () => {
    const from = Date.now();
    assert.equal((await (await fetch(`${url}api/v1/groups`, { headers })).json()).groups.length, Number(groups));
    return Date.now() - from;
  });
  await measure("from a write of the status until it is shown", async (round) => {
    const [changed, from] = [shown(page, `reason ${round}`), Date.now()];
    await ask("stall", `group-${500 + round}`, `This is reason ${round}.`);
    return (await changed)[1] - from;
  });
  assert.ok((await page.getByRole("row").count()) < 100, "only the rows in view exist");
  await inspect(page, "many-groups");
  await page.keyboard.press("End");
  await see(page, `group-${groups - 1}`);
  await follow(page, "Backups");
  await see(page, "No scheduled or requested snapshot yet");
  await inspect(page, "many-backups");
  await follow(page, "Activity");
  await page.getByRole("table").waitFor();
  await inspect(page, "many-activity");
});
