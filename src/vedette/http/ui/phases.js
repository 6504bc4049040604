// The phases of a failover on a scale of time.

import { h, number, svg, tenths } from "./dom.js";

const PHASES = ["detect", "agree", "elect", "select", "promote", "reconfigure"];
const TITLES = { detect: "Detect", agree: "Agree", elect: "Elect", select: "Select", promote: "Promote", reconfigure: "Reconfigure" };
/** The share of the track, in percent, that holds a usual label. */
const ENOUGH_ROOM = 30;

/** Four to eight round steps between two times, in milliseconds. */
function ticks(from, to) {
  const rough = (to - from) / 5;
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = [1, 2, 5, 10].map((factor) => factor * power).find((step) => step >= rough);
  const found = [];
  for (let at = Math.ceil(from / step) * step; at <= to + step / 1000; at += step) found.push(at);
  return found;
}

/** The chart. A finished failover shows the part after the detection enlarged. */
export function phases(record) {
  const runs = !record.result;
  const whole = runs ? Date.now() - record.started_at : record.took_us / 1000;
  const detect = record.steps.find((step) => step.phase === "detect");
  const detected = detect?.took_us ? detect.took_us / 1000 : 0;
  const magnified = !runs && detected > whole / 3;
  const from = magnified ? Math.floor(detected) : 0;
  const to = Math.max(from + 1, runs ? whole * 1.25 : whole * 1.002);
  const share = (ms) => Math.min(100, Math.max(0, ((ms - from) / (to - from)) * 100));
  const percent = (ms) => `${share(ms)}%`;

  /** A bar and its label. The label takes the largest room: right of the bar, left of it, or on it. */
  const bar = (start, end, kind, words) => {
    const element = h("div", { class: `bar ${kind}` });
    element.style.left = percent(start);
    element.style.width = `max(2px, calc(${percent(end)} - ${percent(start)}))`;
    if (!words) return [element, null];
    // The room right of the line "now" belongs to that line's label.
    const [left, inside, right] = [share(start), share(end) - share(start), (runs ? share(whole) : 100) - share(end)];
    const label = h("span", { class: "bar-label", title: words }, words);
    const room = Math.max(left, right) >= ENOUGH_ROOM ? Math.max(left, right) : Math.max(left, inside, right);
    if (room === right) label.style.left = `calc(${percent(end)} + 8px)`;
    else if (room === left) label.style.right = `calc(100% - ${percent(start)} + 8px)`;
    else if (kind === "gap") return [element, null];
    else {
      element.classList.add("labelled");
      label.style.left = `calc(${percent(start)} + 8px)`;
    }
    label.style.maxWidth = `calc(${room}% - 16px)`;
    return [element, label];
  };
  const line = (title, note, content, at, took, kind) =>
    h("div", { class: `phase ${kind || ""}`, role: "row" },
      h("span", { class: "label", role: "rowheader" }, title, note && h("small", {}, note)),
      h("span", { class: "track", role: "cell" }, content), h("span", { class: "at", role: "cell" }, at), h("span", { class: "took", role: "cell" }, took));

  const without = record.without_primary_us === null ? whole : record.without_primary_us / 1000;
  const planned = record.reason === "requested";
  const rows = [];
  if (!planned) {
    const words = runs && record.without_primary_us === null ? null : `${record.to || "the new primary"} takes writes`;
    const [gap, label] = bar(from, without, "gap", words);
    gap.append("no primary", words && !label ? h("span", {}, `, then ${words}`) : "");
    rows.push(line("Clients", null, [gap, label], "0.0", number(Math.round(without * 10) / 10), "bad"));
  }
  for (const phase of PHASES) {
    if (phase === "detect" && (magnified || planned)) continue;
    if (phase === "agree" && planned) continue;
    const step = record.steps.find((one) => one.phase === phase);
    if (!step) {
      rows.push(line(TITLES[phase], null, null, "", runs ? "not yet" : "–", "later"));
      continue;
    }
    const start = step.at_us / 1000;
    const open = step.took_us === null;
    const end = open ? whole : start + step.took_us / 1000;
    rows.push(line(TITLES[phase], null, bar(start, end, open ? "open" : "", step.detail), tenths(step.at_us),
      open ? `${number(Math.round(end - start))} …` : tenths(step.took_us), open ? "acting" : ""));
  }
  // A number at the right end would reach into the next column.
  const axis = h("span", { class: "track axis", "aria-hidden": "true" }, ticks(from, to).filter((at) => share(at) < 92).map((at, index) => {
    const mark = h("i", {}, number(at) + (index ? "" : " ms"));
    mark.style.left = percent(at);
    return mark;
  }));
  const lines = h("div", { class: "grid-lines", "aria-hidden": "true" }, ticks(from, to).map((at) => {
    const mark = h("i");
    mark.style.left = percent(at);
    return mark;
  }));
  if (!runs && !planned && record.without_primary_us !== null) {
    const end = h("i", { class: "end" });
    end.style.left = percent(without);
    lines.append(end);
  }
  if (runs) {
    const now = h("i", { class: "now" }, h("b", {}, "now"));
    now.style.left = percent(whole);
    lines.append(now);
  }
  const chart = h("div", { class: "phases", role: "table", "aria-label": "Phases" },
    h("div", { class: "phase head", role: "row" }, h("span", { class: "label", role: "columnheader" }, "Phase"), axis,
      h("span", { class: "at", role: "columnheader" }, "at ms"), h("span", { class: "took", role: "columnheader" }, "took ms")), rows, lines);
  if (!magnified) return chart;
  const quiet = h("div", { class: "bar quiet" }, detect.detail ? `no reply: ${detect.detail}` : "no reply");
  quiet.style.width = `${(detected / whole) * 100}%`;
  const rest = h("div", { class: "bar" });
  Object.assign(rest.style, { left: `${(detected / whole) * 100}%`, width: `${(1 - detected / whole) * 100}%` });
  return h("div", {}, h("div", { class: "phases whole" }, h("div", { class: "phase" }, h("span", { class: "label" }, h("b", {}, "Whole"), h("small", {}, "failover, to scale")),
    h("span", { class: "track" }, quiet, rest), h("span", { class: "at" }, "0"), h("span", { class: "took" }, tenths(record.took_us)))),
  svg("svg", { class: "zoom", viewBox: "0 0 100 22", preserveAspectRatio: "none", "aria-hidden": "true" }, svg("path", { d: `M${(detected / whole) * 100} 0L0 22M100 0V22` })), chart);
}
