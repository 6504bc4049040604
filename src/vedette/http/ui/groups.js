// All groups. Only the rows in view exist, so that a thousand groups cost no more than forty.

import { QUESTIONS, age, answers, day, h, mark, millis, number, path, svg, text } from "./dom.js";
import { state, watch } from "./store.js";

const ORDER = ["no_primary", "failing_over", "at_risk", "new_primary"];
const FILTERS = [
  ["no_primary", "No primary"], ["failing_over", "Failing over"], ["new_primary", "New primary"],
  ["at_risk", "At risk"], ["advice", "With advice"],
];
/** Extra rows that are rendered above and below the viewport. */
const SPARE = 12;

/** A small diagram of the data nodes: the primary as a square, the replicas as rings. */
function nodes(row) {
  const lost = !row.writable && row.status !== "unknown";
  const shown = row.nodes.slice(0, 5);
  const dots = shown.map((node, index) => {
    const x = 29 + index * 21;
    return [
      svg("path", { d: `M${x - 14} 8h8`, class: `wire ${lost ? "cut-off" : ""}` }),
      svg("circle", { cx: x, cy: 8, r: 5, class: `node ${node}` }),
      node === "down" && svg("path", { d: `M${x - 2} 6l4 4M${x + 2} 6l-4 4`, class: "node down" }),
    ];
  });
  const primary = lost
    ? [svg("rect", { x: 1.7, y: 2.2, width: 11.6, height: 11.6, rx: 1, class: "node down" }), svg("path", { d: "M5 5.5l5 5M10 5.5l-5 5", class: "node down" })]
    : svg("rect", { x: 1, y: 1.5, width: 13, height: 13, rx: 2, class: "primary" });
  const fit = row.nodes.filter((node) => node === "fit").length;
  const label = `${fit} of ${row.nodes.length} replicas can be promoted`;
  return svg("svg", { class: "nodes", viewBox: "0 0 120 16", role: "img", "aria-label": label }, primary, dots);
}

function lastFailover(group) {
  const record = state.last.get(group);
  if (!record) return state.historyProblem ? "unknown" : "–";
  if (!record.result) return "runs";
  if (record.result !== "switched") return record.result === "no_good_replica" ? "refused" : record.result.replaceAll("_", " ");
  const when = Date.now() - record.started_at < 60000 ? "now" : day(record.started_at);
  if (record.without_primary_us === null) return when;
  const long = record.without_primary_us >= 1e6;
  const took = long ? `${(record.without_primary_us / 1e6).toFixed(1)} s` : millis(record.without_primary_us);
  return `${when}, ${took}`;
}

/** The note of a row. After a failover it names the old primary. */
function note(row) {
  const from = row.status === "new_primary" && state.last.get(row.group)?.from;
  return from ? [`${from} was its primary`] : text(row.note);
}

const isNoted = (row) => row.status === "new_primary" || row.note.length > 0;

function line(row) {
  return h("div", { class: `row ${row.status} ${isNoted(row) ? "noted" : ""}`, role: "row" },
    h("span", { role: "cell" }, mark(row.status)),
    h("span", { role: "cell", class: "name" }, h("a", { href: path("groups", row.group) }, row.group)),
    h("span", { role: "cell", class: "address" }, row.primary),
    h("span", { role: "cell", class: "for" }, row.writable && row.since !== null ? age(row.since, "short") : "–"),
    h("span", { role: "cell", class: "topology" }, nodes(row)),
    h("span", { role: "cell", class: "last" }, lastFailover(row.group)),
    h("span", { role: "cell", class: "note" }, note(row)));
}

export default function (main, search) {
  let filter = null;
  let items = [];
  const top = h("div");
  const lost = h("section", { class: "lost", hidden: true });
  const filters = h("div", { class: "filters", role: "group", "aria-label": "Filters" });
  const head = h("div", { class: "row head", role: "row" },
    ["", "Group", "Primary", "Primary for", "Topology", "Last failover", "Note"].map((title) => h("span", { role: "columnheader" }, title)));
  const body = h("div", { class: "body", role: "rowgroup" });
  const table = h("div", { class: "table", role: "table", "aria-label": "Groups" }, h("div", { role: "rowgroup" }, head), body);
  main.append(h("h1", {}, "Groups"), top, lost, filters, table);

  const phone = matchMedia("(max-width: 759px)");
  const height = (item) => (item.title ? 57 : !phone.matches ? 32 : isNoted(item) ? 76 : 56);

  function choose() {
    const wanted = search.value.trim().toLowerCase();
    const rows = [...state.rows.values()].filter((row) =>
      (!filter || row.status === filter) && [row.group, row.primary, ...row.replica_addresses].some((known) => known.toLowerCase().includes(wanted)));
    const place = (row) => (ORDER.indexOf(row.status) + ORDER.length + 1) % (ORDER.length + 1);
    rows.sort((a, b) => place(a) - place(b) || (a.group < b.group ? -1 : 1));
    items = [];
    let before = null;
    const fresh = rows.filter((row) => row.status === "new_primary").length;
    for (const row of rows) {
      const part = row.status === "new_primary" ? "new" : ORDER.includes(row.status) ? "urgent" : "rest";
      if (part !== before && part === "new") items.push({ title: "New primary within the last minute", count: fresh });
      if (part !== before && part === "rest" && before === "new") items.push({ title: "All others", count: rows.length - rows.indexOf(row) });
      items.push(row);
      before = part;
    }
    table.setAttribute("aria-rowcount", items.length + 1);
  }

  function draw() {
    const from = -body.getBoundingClientRect().top;
    let y = 0, first = null, last = 0, above = 0;
    items.forEach((item, index) => {
      const own = height(item);
      if (y + own > from - SPARE * 32 && y < from + innerHeight + SPARE * 32) {
        if (first === null) [first, above] = [index, y];
        last = index + 1;
      }
      y += own;
    });
    const focused = document.activeElement?.closest(".row a")?.textContent;
    const shown = items.slice(first || 0, last);
    body.style.height = `${y}px`;
    const lines = shown.map((item) => (item.title ? h("div", { class: "part", role: "row" }, h("b", { role: "cell" }, item.title, h("span", {}, number(item.count)))) : line(item)));
    const slice = h("div", {}, lines);
    slice.style.transform = `translateY(${above}px)`;
    body.replaceChildren(items.length ? slice : h("p", { class: "empty" }, state.rows.size ? "No group matches." : "No group is monitored yet."));
    if (focused) [...body.querySelectorAll(".row a")].find((link) => link.textContent === focused)?.focus({ preventScroll: true });
  }

  function update() {
    if (!state.fleet) return;
    top.replaceChildren(answers(QUESTIONS, [state.fleet.can_write, state.fleet.doing, state.fleet.advice]));
    const counts = {};
    for (const row of state.rows.values()) counts[row.status] = (counts[row.status] || 0) + 1;
    const button = (status, label, count) =>
      h("button", { type: "button", class: count ? "" : "none", "aria-pressed": String(filter === status), onclick: () => { filter = status; update(); } },
        status && mark(status, ""), label, h("span", {}, number(count)));
    const wanted = FILTERS.filter(([status]) => status !== "new_primary" || counts[status]);
    filters.replaceChildren(button(null, "All", state.rows.size), ...wanted.map(([status, label]) => button(status, label, counts[status] || 0)));
    lostHost(lost);
    choose();
    draw();
  }

  let frame = 0;
  const soon = () => { frame ||= requestAnimationFrame(() => { frame = 0; draw(); }); };
  addEventListener("scroll", soon, { passive: true });
  addEventListener("resize", soon);
  search.addEventListener("input", update);
  const stop = watch(update);
  update();
  return () => {
    stop();
    removeEventListener("scroll", soon);
    removeEventListener("resize", soon);
    search.removeEventListener("input", update);
  };
}

/** Three or more primaries of one host that failed within ten seconds are one event, and one picture. */
function lostHost(section) {
  const recent = state.failovers.filter((record) => record.reason === "primary_down" && Date.now() - record.started_at < 120000);
  const hosts = new Map();
  for (const record of recent) {
    const host = record.from.replace(/:\d+$/, "");
    const known = hosts.get(host) || new Map();
    // An attempt that failed and its successor are the same outage.
    if (!known.has(record.group)) known.set(record.group, record);
    hosts.set(host, known);
  }
  const found = [...hosts].map(([host, records]) => [host, [...records.values()]]).filter(([, records]) => records.length >= 3)
    .sort((a, b) => b[1].length - a[1].length)[0];
  const start = found && Math.min(...found[1].map((record) => record.started_at));
  section.hidden = !found || Math.max(...found[1].map((record) => record.started_at)) - start > 10000;
  if (section.hidden) return;
  const [host, records] = found;
  const done = records.filter((record) => record.result === "switched");
  const open = records.filter((record) => record.result !== "switched");
  const latest = Math.max(0, ...done.map((record) => record.without_primary_us));
  const now = open.length ? (Date.now() - start) / 1000 : latest / 1e6;
  const step = Math.max(1, Math.ceil((now * 1.1) / 10));
  const end = Math.max(2, Math.ceil((now * 1.1) / step) * step);
  const chart = h("div", { class: "dots", role: "img", "aria-label": `${done.length} of ${records.length} groups have a new primary` });
  const place = (element, seconds, level) => {
    element.style.left = `${(seconds / end) * 100}%`;
    element.style.bottom = `${22 + level * 8}px`;
    chart.append(element);
  };
  const bins = new Map();
  for (const record of done) {
    // A full column continues in the next one, so that every group has its dot.
    let bin = Math.round((record.without_primary_us / 1e6 / end) * 120);
    while (bins.get(bin) >= 12) bin += 1;
    const level = bins.get(bin) || 0;
    bins.set(bin, level + 1);
    if (bin <= 120) place(h("i", { class: "dot" }), (bin / 120) * end, level);
  }
  for (let second = 0; second <= end; second += step) place(h("span", { class: "tick" }, `${second} s`), second, -2.75);
  if (open.length) place(h("i", { class: "now" }), now, 0);
  const marks = open.map((record) => (state.rows.get(record.group)?.status === "no_primary" ? "no_primary" : "failing_over")).sort();
  marks.slice(0, 4).forEach((one, index) => place(mark(one, ""), now, index * 2.4));
  section.replaceChildren(
    h("h2", { class: "section" }, `Host ${host} is lost, with ${records.length} primaries`),
    h("p", { class: "legend" },
      h("span", {}, h("i", { class: "dot" }), `${done.length} have a new primary` + (done.length ? `, the last after ${(latest / 1e6).toFixed(2)} s` : "")),
      open.length > 0 && h("span", {}, mark("failing_over", ""), `${open.length} still without`),
      h("span", { class: "muted" }, "seconds since the last reply")),
    chart);
}
