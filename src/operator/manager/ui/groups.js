// All groups. Only the rows in view exist, so that a thousand groups cost no more than forty.

import { QUESTIONS, answers, h, mark, number } from "./dom.js";
import { groupLink } from "./api.js";
import { located } from "./commands.js";
import { NAMESPACE } from "./create.js";
import { input } from "./fields.js";
import { morph } from "./morph.js";
import { TONE_MARKS, ago, count, isBusy, known, markOf, memory, note, unknown } from "./parts.js";
import { added, connect, keyOf, listPath, poll, state, watch } from "./store.js";
import volumes from "./volumes.js";

const FILTERS = [["no_primary", "Failing"], ["at_risk", "At risk"], ["failing_over", "Changing"]];
const COLUMNS = [["", ""], ["Group", ""], ["Namespace", ""], ["Instances", ""], ["Version", "extra"], ["Memory", "extra"], ["Ops/s", "extra number"], ["Backup", "extra"], ["State", ""]];
/** Extra rows that are rendered above and below the viewport. */
const SPARE = 12;
const MOST_ADDED = 20;

const rank = (row) => (FILTERS.findIndex(([name]) => name === markOf(row)) + FILTERS.length + 1) % (FILTERS.length + 1);
const byName = (a, b) => ((a.name === b.name ? a.namespace < b.namespace : a.name < b.name) ? -1 : 1);
const names = (rows) => rows.slice(0, 3).map((row) => row.name).join(", ") + (rows.length > 3 ? ` and ${number(rows.length - 3)} more` : "");
const reasonOf = (row) => located(row.reason, row.namespace);
const answer = (tone, title, detail) => ({ tone, title: [title], detail: [detail] });

/** The three answers for all groups. `rows` has the worst first. */
function summary(rows) {
  const running = rows.filter((row) => !["Stopped", "Deleting"].includes(row.state) && (row.state !== "Creating" || row.is_available));
  const [down, unsure] = [false, null].map((value) => running.filter((row) => row.is_available === value));
  const [busy, troubled] = [rows.filter(isBusy), rows.filter((row) => TONE_MARKS[row.tone])];
  const idle = rows.length - running.length;
  const rest = idle ? `Not counted: ${count(idle, "group")} being created, stopped or deleted.` : "Each has a primary that accepts writes.";
  let writes = answer("plain", running.length === 1 ? `Yes, to ${running[0].name}` : `Yes, in ${idle || running.length === 2 ? "" : "all "}${count(running.length, "group")}`, rest);
  if (down.length) writes = answer("failure", `Not in ${number(down.length)} of ${count(running.length, "group")}`, `${names(down)}.`);
  else if (unsure.length) writes = answer("warning", `Unknown for ${count(unsure.length, "group")}`, `${names(unsure)}.`);
  else if (!running.length) writes = answer("plain", "No group runs", rest);
  return answers(QUESTIONS, [
    writes,
    busy.length ? answer("acting", `Changing ${count(busy.length, "group")}`, `${names(busy)}.`)
      : state.isUnattended ? answer("warning", "Unknown", "Failovers go on: they need no operator.") : answer("plain", "Watching", `${number(rows.filter((row) => row.state === "Ready").length)} of ${count(rows.length, "group")} ready.`),
    state.isUnattended ? answer("warning", "Look at the operator", "It is the Deployment vedette-operator.")
      : troubled.length ? answer("warning", `Look at ${troubled[0].name}`, reasonOf(troubled[0]) || `${troubled[0].state}.`) : answer("plain", "Nothing", "No group needs you."),
  ]);
}

function used({ memory: bytes, limit }) {
  if (!limit) return memory(bytes);
  return [h("meter", { max: limit, value: bytes, high: limit * 0.9, "aria-hidden": "true" }), `${memory(bytes)} of ${memory(limit)}`];
}

function line(row, sample) {
  const cell = (kind, content, title) => h("span", { role: "cell", class: kind, title }, content);
  const newest = Math.max(row.last_backup ?? 0, row.restorable_to ?? 0);
  const backup = newest > 0 ? ago(newest) : h("span", { class: "muted" }, row.has_backup ? "none yet" : "off");
  return h("div", { class: `row ${markOf(row)}`, role: "row", "data-key": keyOf(row) },
    cell("", mark(markOf(row), row.state)),
    cell("name", h("a", { href: groupLink(row) }, row.name), row.name),
    cell("namespace", row.namespace, row.namespace),
    cell("instances", [row.ready || unknown(), row.shards !== null && h("span", { class: "muted" }, `, ${count(row.shards, "shard")}`)]),
    cell("extra", known(row.version), row.version),
    cell("extra", known(sample?.memory, () => used(sample))),
    cell("extra number", known(sample?.operations, (rate) => number(Math.round(rate)))),
    cell("extra", backup),
    cell("note", row.state === "Ready" && row.tone === "plain" || !row.reason ? row.state : `${row.state}: ${reasonOf(row)}`, reasonOf(row) || null));
}

/** For a user who may not list all namespaces: the ones that are shown, and a field for another. */
function scope() {
  const [words, field] = [h("p", { class: "muted small" }), input({ name: "shown", label: "Show another namespace" })];
  const element = h("form", { class: "scope", hidden: true, onsubmit(event) {
    event.preventDefault();
    const name = field.control.value.trim();
    if (!NAMESPACE[0].test(name)) return field.complain(`‘${name}’ is not ${NAMESPACE[1]}.`);
    field.complain("");
    field.control.value = "";
    added.set([...new Set([name, ...(added.get() ?? [])])].slice(0, MOST_ADDED));
    connect();
  } }, words, h("div", {}, field.element, h("button", { class: "button" }, "Show")));
  function forget(names) {
    added.set(added.get().filter((name) => !names.includes(name)));
    draw();
  }
  function draw() {
    const shown = state.namespaces;
    element.hidden = !shown;
    if (!shown) return;
    const refused = (added.get() ?? []).filter((name) => !shown.includes(name));
    morph(words, `You may not list the groups of all namespaces. Shown: ${shown.join(", ") || "none"}.`,
      refused.length > 0 && [` Not shown, for lack of the right: ${refused.join(", ")}. `, h("button", { class: "link", type: "button", onclick: () => forget(refused) }, "Forget")]);
  }
  return { element, draw };
}

export default function (main, signal, search) {
  let [filter, items, samples] = [null, [], new Map()];
  const [top, bottom, namespaces] = [h("div"), h("div"), scope()];
  const filters = h("div", { class: "filters", role: "group", "aria-label": "Filters" });
  const body = h("div", { class: "body", role: "rowgroup" });
  const head = h("div", { class: "row head", role: "row" }, COLUMNS.map(([title, kind]) => h("span", { role: "columnheader", class: kind }, title)));
  const table = h("div", { class: "table groups", role: "table", "aria-label": "Groups", hidden: true }, h("div", { role: "rowgroup" }, head), body);
  main.append(h("div", { class: "title-line" }, h("h1", {}, "Groups"), h("div", { class: "actions" }, h("a", { class: "button primary", href: "#/new" }, "New group"))),
    top, filters, table, bottom, volumes(signal), namespaces.element);
  const phone = matchMedia("(max-width: 759px)");

  function draw() {
    const height = phone.matches ? 76 : 32;
    body.style.height = `${items.length * height}px`;
    const first = Math.floor(-body.getBoundingClientRect().top / height) - SPARE;
    const last = first + Math.ceil(innerHeight / height) + 2 * SPARE;
    // The row with the focus stays, also when it is out of view.
    const focused = document.activeElement?.closest(".row")?.dataset.key;
    morph(body, items.map((row, index) => {
      if ((index < first || index > last) && keyOf(row) !== focused) return null;
      const element = line(row, samples.get(row.uid));
      element.style.top = `${index * height}px`;
      element.setAttribute("aria-rowindex", index + 2);
      return element;
    }));
  }

  function update() {
    if (!state.rows) return morph(top, !state.problem && h("p", { class: "empty" }, "Loading …"));
    const rows = [...state.rows.values()].map((row) => [rank(row), row])
      .sort(([a, one], [b, other]) => a - b || other.urgency - one.urgency || byName(one, other)).map(([, row]) => row);
    const words = search.value.toLowerCase().split(/\s+/);
    items = rows.filter((row) => (!filter || markOf(row) === filter) && words.every((word) => `${keyOf(row)} ${row.state} ${row.version ?? ""}`.toLowerCase().includes(word)));
    const choice = (name, label, amount) =>
      h("button", { type: "button", class: amount ? "" : "none", "aria-pressed": String(filter === name), onclick: () => { filter = name; update(); } },
        name && mark(name, ""), label, h("span", {}, number(amount)));
    morph(top, rows.length ? summary(rows) : h("div", { class: "welcome" }, h("h2", {}, state.namespaces ? "No group in the namespaces that you may see" : "No group yet"),
      h("p", { class: "muted" }, "A group is a Redis or Valkey with replicas and automatic failover. A new one needs only a name.")));
    filters.hidden = !rows.length;
    morph(filters, choice(null, "All", rows.length), FILTERS.map(([name, label]) => choice(name, label, rows.filter((row) => markOf(row) === name).length)));
    table.hidden = !items.length;
    table.setAttribute("aria-rowcount", items.length + 1);
    const problem = usage.problem ? `Memory and operations are unknown. ${usage.problem.message}` : usage.value?.problem;
    morph(bottom, rows.length > 0 && (items.length ? !state.problem && note(problem) : h("p", { class: "empty" }, "No group matches.")));
    namespaces.draw();
    draw();
  }

  const usage = poll(signal, () => listPath(["usage"]), 15000, () => {
    samples = new Map(usage.problem ? [] : usage.value.groups.map((sample) => [sample.uid, sample]));
    update();
  });
  let frame = 0;
  const soon = () => { frame ||= requestAnimationFrame(() => { frame = 0; draw(); }); };
  addEventListener("scroll", soon, { passive: true, signal });
  addEventListener("resize", soon, { signal });
  search.addEventListener("input", update, { signal });
  watch(signal, update);
  update();
}
