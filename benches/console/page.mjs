// Measures the page in a browser. main.rs starts this script with: ADMIN-PORT DAEMON-PORT NUMBER-OF-GROUPS.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

const [admin, port, groups] = process.argv.slice(2).map(Number);
const ROUNDS = 5;
const median = (all) => all.toSorted((a, b) => a - b)[all.length >> 1].toFixed(0);

const { chromium } = createRequire(import.meta.url)("playwright-core");
const executablePath = execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
const browser = await chromium.launch({ executablePath });

/** Waits for the first frame in which the page counts that many groups. Returns the time since its start. */
async function shown(page, count) {
  const check = (text) => document.querySelector(".filters")?.textContent.includes(text) && performance.now();
  return (await page.waitForFunction(check, `All${count.toLocaleString("en-US")}`, { polling: "raf" })).jsonValue();
}

const paints = [];
let page;
for (let round = 0; round < ROUNDS; round += 1) {
  await page?.close();
  page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
  await sleep(1000);
  await page.goto(`http://127.0.0.1:${admin}`, { waitUntil: "commit" });
  paints.push(await shown(page, groups));
}
console.log(`first frame with all groups: ${median(paints)} ms`);

const daemon = connect(port, "127.0.0.1").resume();
const delays = [];
for (let round = 1; round <= ROUNDS; round += 1) {
  const changed = shown(page, groups + round);
  await sleep(500);
  const from = performance.now();
  daemon.write(`SENTINEL MONITOR extra-${round} 127.0.0.1 ${round} 1\r\n`);
  await changed;
  delays.push(performance.now() - from);
}
daemon.destroy();
console.log(`a change is shown after: ${median(delays)} ms`);

const { processInfo } = await (await browser.newBrowserCDPSession()).send("SystemInfo.getProcessInfo");
const mebibytes = ({ id }) => readFileSync(`/proc/${id}/smaps_rollup`, "utf8").match(/Pss: +(\d+)/)[1] / 1024;
const tabs = processInfo.filter(({ type }) => type === "renderer");
console.log(`memory of the tab: ${Math.max(...tabs.map(mebibytes)).toFixed(0)} MiB`);
await browser.close();
