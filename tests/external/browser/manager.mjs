// What the tests of the manager's page share. tests/system/kubernetes/manager/page.rs starts them.
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { check, open } from "./browser.mjs";

/** Time limit for a condition, in ms. It is generous, because the machine may be busy. */
const LIMIT = Number(process.env.VEDETTE_TEST_POLL_SECONDS ?? 60) * 1000;
const answers = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

/** Lets page.rs do something in the cluster, and returns its answer. */
export async function ask(...words) {
  console.log(JSON.stringify(words));
  return JSON.parse((await answers.next()).value);
}

export async function eventually(what, condition) {
  const deadline = Date.now() + LIMIT;
  while (!(await condition())) {
    if (Date.now() > deadline) throw new Error(`timed out: ${what}`);
    await sleep(100);
  }
}

export async function visit(url) {
  // The browser reports each refused request, and the page handles those.
  const page = await open(1280, "light", /^Failed to load resource/);
  page.setDefaultTimeout(LIMIT);
  await page.goto(url);
  return page;
}

export const button = (place, name) => place.getByRole("button", { name, exact: true });
export const field = (place, name) => place.getByLabel(name, { exact: true });
export const see = (place, text) => place.getByText(text).filter({ visible: true }).first().waitFor();
export const follow = (page, name) => page.getByRole("link", { name, exact: true }).first().click();

export const errorOf = (page, label) => page.locator(".field", { has: field(page, label) }).locator(".error:not(:empty)");
export const opened = (page, name) => page.getByRole("heading", { name, exact: true, level: 1 }).waitFor();

export async function ready(page, name, instances) {
  await opened(page, name);
  await ask("ready", name);
  await see(page, `${instances}/${instances} ready`);
}

/** Fills in fields and menus by their labels. */
export async function enter(place, values) {
  for (const [label, value] of Object.entries(values)) {
    const control = field(place, label);
    await ((await control.evaluate((element) => element.matches("select"))) ? control.selectOption(value) : control.fill(value));
  }
}

export async function signIn(page, token) {
  await field(page, "Kubernetes token").fill(token);
  await button(page, "Sign in").click();
  await field(page, "Kubernetes token").waitFor({ state: "detached" });
}

export async function visitAs(url, user) {
  const page = await visit(url);
  await signIn(page, await ask("token", user));
  return page;
}

/** Opens the dialog of an action. */
export async function begin(page, name) {
  await button(page, `${name} …`).click();
  return page.locator("dialog").first();
}

/** Sends the request of a dialog. The button is disabled until the dry run has answered. */
export async function accept(dialog, name) {
  await button(dialog, name).click();
  await dialog.waitFor({ state: "detached" });
}

/** Checks a view as it is on a phone in the dark, and on a desk in the light. `PICTURES` names a folder for screenshots. */
export async function inspect(page, name) {
  for (const [width, colorScheme] of [[390, "dark"], [1280, "light"]]) {
    await page.setViewportSize({ width, height: 800 });
    await page.emulateMedia({ colorScheme });
    await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))));
    await check(page, `${name} ${width} ${colorScheme}`);
    const fullPage = await page.evaluate(() => document.body.scrollHeight < 5000 && !document.querySelector("dialog"));
    if (process.env.PICTURES) await page.screenshot({ path: `${process.env.PICTURES}/${name}-${width}.png`, fullPage, scale: "css" });
  }
}
