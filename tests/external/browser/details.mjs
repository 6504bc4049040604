// Details of the page of a daemon that didn't lead the switchover of epoch 1, and has a damaged history.
//
//   node details.mjs URL GROUP REPLICA LEADER [FOLDER]
//
// REPLICA and LEADER are addresses. Pictures are saved in FOLDER.
import { check, open, run } from "./browser.mjs";

const [url, group, replica, leader, folder] = process.argv.slice(2);

/** Draws charts with long labels and with bars at both ends. Returns the labels that cover each other. */
async function drawCharts() {
  const { phases } = await import("/ui/phases.js");
  const names = ["detect", "agree", "elect", "select", "promote", "reconfigure"];
  const details = ["down-after-milliseconds is 1000", "2 daemons agree, 2 are needed", "elected", "redis-1.redis.databases.svc.cluster.local:6379", "10.20.2.11:6379", ""];
  const record = (lengths, runs) => {
    const end = (count) => lengths.slice(0, count).reduce((sum, ms) => sum + ms * 1000, 0);
    const steps = lengths.map((ms, index) => ({ phase: names[index], at_us: end(index), took_us: runs && index === lengths.length - 1 ? null : ms * 1000, detail: details[index] }));
    return { reason: "primary_down", result: runs ? null : "switched", to: "10.20.2.11:6379", started_at: Date.now() - end(6) / 1000, took_us: end(6), without_primary_us: lengths.length > 5 ? end(5) : null, steps };
  };
  const charts = [record([1000, 4, 10, 1, 22, 3]), record([1000, 90, 2, 1, 5, 1]), record([1000, 1, 2, 1, 9, 87]), record([300, 2, 3, 5000, 20, 9]), record([1000, 4, 10, 1, 900], true), record([1000, 4, 10, 1, 20, 300], true)];
  document.querySelector("main").replaceChildren(...charts.map(phases));
  const box = (element) => {
    if (element.matches(".bar-label")) return element.getBoundingClientRect();
    const range = document.createRange();
    range.selectNodeContents(element);
    const [text, own] = [range.getBoundingClientRect(), element.getBoundingClientRect()];
    return element.matches(".gap") ? new DOMRect(text.x, text.y, Math.min(text.right, own.right) - text.x, text.height) : text;
  };
  const labels = [...document.querySelectorAll(".phases :is(.label, .at, .took, .bar-label, .gap, .axis i, .now b)")].map((element) => [element.textContent, box(element)]);
  const meet = (a, b) => Math.min(a.right, b.right) - Math.max(a.left, b.left) > 1 && Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > 1;
  return labels.flatMap(([text, a], index) => labels.slice(0, index).filter(([, b]) => meet(a, b)).map(([other]) => `'${text}' covers '${other}'`));
}

await run(async () => {
  for (const width of [1280, 800, 390]) {
    const page = await open(width, "light");
    const picture = (name) => folder && page.screenshot({ path: `${folder}/${name}-${width}.png`, fullPage: true });
    await page.goto(`${url}/failovers`);
    await page.getByText("Earlier failovers are unknown").waitFor();
    await picture("damaged");
    await page.locator("td a[href^='/failovers/']").first().click();
    await page.getByText(`Ask ${leader}`).waitFor();
    if (width === 390) await check(page, "a failover that another daemon led");
    await picture("led-by-another");
    // A page that doesn't redraw itself.
    await page.route("**/api/v1/events", () => {});
    await page.goto(`${url}/failovers`);
    const covered = await page.evaluate(drawCharts);
    await picture("charts");
    if (covered.length) throw new Error(`at ${width} px: ${covered.join("; ")}`);
    await page.context().close();
  }

  const page = await open(1280, "light");
  await page.goto(url);
  await page.getByRole("searchbox").fill(replica);
  await page.getByRole("link", { name: "other", exact: true }).waitFor({ state: "detached" });
  await page.getByRole("link", { name: group, exact: true }).waitFor();

  // The group's answer arrives, but no event does.
  await page.route("**/api/v1/events", () => {});
  await page.goto(`${url}/groups/${group}`);
  const answers = await page.getByLabel("Answers").innerText();
  if (/\d days|January/.test(answers)) throw new Error(`ages before the first event: ${answers}`);

  // The browser logs the refusal in its console.
  page.removeAllListeners("console");
  await page.getByRole("button", { name: "Unlock actions" }).click();
  await page.getByLabel("Token").fill("x".repeat(32));
  await page.getByRole("button", { name: "Unlock", exact: true }).click();
  await page.getByRole("alert").getByText("The token is wrong").waitFor();
  await page.getByLabel("Token").fill("0123456789abcdef0123456789abcdef");
  await page.getByRole("button", { name: "Unlock", exact: true }).click();
  await page.getByRole("button", { name: "Lock actions", exact: true }).waitFor();
});
