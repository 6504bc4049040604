// What all browser tests share: pages that report errors, and the check of WCAG 2.2 AA.
import axe from "axe-core";
import { chromium } from "playwright-core";

const RULES = ["wcag2a", "wcag2aa", "wcag21aa", "wcag22aa"];
/** Only pictures need the further pixels, which the CPU must draw. */
const deviceScaleFactor = process.env.PICTURE || process.env.PICTURES ? 1.5 : 1;
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM || "/usr/bin/chromium", args: ["--no-sandbox"] });
const found = [];

/** Opens a page. Its errors fail the test, and so do messages in the console that don't match `expected`. */
export async function open(width, colorScheme, expected) {
  const context = await browser.newContext({ viewport: { width, height: 800 }, colorScheme, deviceScaleFactor });
  const page = await context.newPage();
  page.on("console", (message) => expected?.test(message.text()) || found.push(`console: ${message.text()}`));
  page.on("pageerror", (error) => found.push(`error: ${error.message}`));
  return page;
}

/** Finds violations of WCAG 2.2 AA, and a page that is wider than its window. */
export async function check(page, name) {
  // Loading axe costs more than a check, so each document gets it once.
  if (!(await page.evaluate(() => "axe" in globalThis))) await page.evaluate(axe.source);
  const violations = await page.evaluate(async (runOnly) => (await globalThis.axe.run({ runOnly, resultTypes: ["violations"] })).violations, RULES);
  for (const one of violations) found.push(`${name}: ${one.id}: ${one.nodes.map((node) => node.html.slice(0, 120)).join(" ")}`);
  const wide = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
  if (wide > 0) found.push(`${name}: ${wide} px too wide`);
}

/** Runs the steps of a test. The exit status is 1 if something was found. */
export async function run(steps) {
  try {
    await steps();
  } catch (error) {
    found.push(error.stack ?? String(error));
    for (const page of browser.contexts().flatMap((context) => context.pages())) found.push(`${page.url()} shows:\n${await page.innerText("body").catch(String)}`);
  }
  await browser.close();
  for (const one of found) console.error(one);
  process.exit(found.length ? 1 : 0);
}
