// Charts of the last hour.

import { h, number, svg } from "./dom.js";
import { memory, note, unknown } from "./parts.js";
import { now } from "./store.js";

const HOUR = 3600000;
/** Samples come every 30 s. After a longer time than this the line has a gap, and the value is unknown. */
const GAP = 120000;
const [WIDTH, HEIGHT] = [360, 64];

/** `caption` stands in the place of the newest value. */
export function chart(title, samples, field, format, limit, caption) {
  const points = samples.filter((sample) => sample[field] !== null && now() - sample.at <= HOUR);
  const highest = Math.max(0, ...points.map((point) => point[field]));
  const top = Math.max(highest, limit ?? 0, 1);
  const y = (value) => (HEIGHT - 2 - (value / top) * (HEIGHT - 4)).toFixed(1);
  const steps = points.map((point, index) => {
    const place = `${Math.min(WIDTH, WIDTH * (1 - (now() - point.at) / HOUR)).toFixed(1)} ${y(point[field])}`;
    // "h0" draws a single sample as a dot.
    return index && point.at - points[index - 1].at <= GAP ? `L${place}` : `M${place}h0`;
  });
  const newest = points.at(-1);
  const label = points.length ? `${title} in the last hour: at most ${format(highest)}` : `${title} in the last hour: unknown`;
  return h("figure", { class: "chart" },
    h("figcaption", {}, h("span", { class: "muted small" }, title),
      h("b", {}, caption || (newest && now() - newest.at <= GAP ? [format(newest[field]), limit && h("span", { class: "muted" }, ` of ${format(limit)}`)].filter(Boolean) : unknown()))),
    svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img", "aria-label": label },
      svg("path", { class: "limit", d: limit ? `M0 ${y(limit)}H${WIDTH}` : "" }), svg("path", { d: steps.join("") })),
    h("div", { class: "ends", "aria-hidden": "true" }, h("span", {}, "1 h ago"), points.length > 0 && h("span", {}, `peak ${format(highest)}`), h("span", {}, "now")));
}

/** `usage` is the polled answer of the API. */
export default function (usage) {
  const samples = usage.value?.samples ?? [];
  const problem = usage.problem?.message ?? usage.value?.problem;
  if (!samples.length) return h("p", { class: "muted" }, problem ?? (usage.value ? "Memory and operations are unknown: the operator has no sample yet." : "Loading …"));
  return [
    h("div", { class: "charts" }, chart("Memory", samples, "memory", memory, samples.at(-1).limit || null),
      chart("Operations a second", samples, "operations", (rate) => number(Math.round(rate)))),
    note(problem),
  ];
}
