// Small parts that several views use.

import { clock, h, heading, mark, number, short } from "./dom.js";
import { now } from "./store.js";

export const unknown = () => h("span", { class: "muted" }, "unknown");
/** A value that may be missing. */
export const known = (value, format = String) => (value === null || value === undefined ? unknown() : format(value));

export const count = (amount, noun) => `${number(amount)} ${noun}${amount === 1 ? "" : "s"}`;
export const ago = (at) => (now() - at < 60000 ? "just now" : `${short(now() - at)} ago`);
export const when = (at) => h("time", { datetime: new Date(at).toISOString(), title: new Date(at).toLocaleString("en-GB") }, clock(at));

/** Memory in the units of Kubernetes, so that it can be compared with a limit such as 512Mi. */
export function memory(bytes) {
  const power = Math.min(4, Math.max(0, Math.floor(Math.log2(bytes) / 10)));
  const value = bytes / 1024 ** power;
  return `${Number(value.toFixed(value < 10 ? 1 : 0))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

export const TONE_MARKS = { failure: "no_primary", warning: "at_risk" };
export const isBusy = (row) => ["Creating", "Changing", "Deleting"].includes(row.state);

/** The name of the mark of a group. */
export const markOf = (row) => TONE_MARKS[row.tone] ?? (isBusy(row) ? "failing_over" : row.state === "Ready" ? "ok" : "unknown");

/** An entry of a list with the class "findings". */
export const line = (state, words, detail) => h("li", {}, mark(state, ""), h("div", {}, h("p", {}, words), detail && h("p", { class: "muted small" }, detail)));

export const note = (words) => words && h("p", { class: "muted small note" }, words);

export const section = (title, remark, ...content) => h("section", { "data-key": title }, heading(title, remark), content);

/** A button. With `why` it is disabled, but stays in the order of the Tab key, so that the reason can be read. */
export const button = (label, act, why, props) =>
  h("button", { class: "button", type: "button", "data-key": label, "aria-disabled": String(Boolean(why)), title: why || null, onclick: why ? null : act, ...props }, label);

/** Why a right is missing. While that is unknown the button works, and the API server decides. */
export const denied = (rights, name) => (rights?.[name].allowed === false ? rights[name].why ?? "You lack the right for this." : null);

/** The different reasons of disabled buttons, as text: a phone shows no tooltip. */
export const reasons = (buttons) => note([...new Set(buttons.map((one) => one?.title).filter(Boolean))].join(" "));

/** `columns` are [title, class]. A row is [key, ...cells]. */
export function table(label, columns, rows) {
  const cell = (content, index) => h("td", { class: columns[index][1], "data-title": columns[index][0] || null }, h("div", {}, content));
  return h("table", { class: "cards", "aria-label": label },
    h("thead", {}, h("tr", {}, columns.map(([title, kind]) => (title ? h("th", { scope: "col", class: kind }, title) : h("td"))))),
    h("tbody", {}, rows.map(([key, ...cells]) => h("tr", { class: "row", "data-key": key }, cells.map(cell)))));
}

export const facts = (pairs) => h("dl", { class: "facts" }, pairs.filter(Boolean).map(([name, value]) => h("div", { "data-key": name }, h("dt", {}, name), h("dd", {}, value))));

export const block = (text, label) => h("pre", { class: "text", tabindex: "0", role: "group", "aria-label": label }, text);

const DIFF_CLASSES = { "+": "added", "-": "removed", "@": "muted" };
export const diff = (text) => block(text.trimEnd().split("\n").map((one) => h("code", { class: DIFF_CLASSES[one[0]] }, one)), "Changes of the YAML");

/** A button that copies a text. A page without HTTPS has no clipboard. */
export function copy(label, text) {
  return h("button", { class: "link", type: "button", "data-key": label, "aria-live": "polite", onclick: async ({ currentTarget: target }) => {
    try {
      await navigator.clipboard.writeText(text);
      target.dataset.result = ": copied";
    } catch {
      target.dataset.result = ": the browser refuses; select the text instead";
    }
    setTimeout(() => delete target.dataset.result, 3000);
  } }, label);
}

/** Opens a modal dialog. Returns it, and a signal that aborts when it is closed. */
export function dialog(title, ...content) {
  const life = new AbortController();
  const box = h("dialog", { "aria-label": title }, h("h2", {}, title), content);
  box.addEventListener("close", () => {
    life.abort();
    box.remove();
  });
  document.body.append(box);
  box.showModal();
  return [box, life.signal];
}
