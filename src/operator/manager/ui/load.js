// The load of each instance, the time at which the group will be full, and the dialog of one instance.

import { h, number } from "./dom.js";
import { groupPath } from "./api.js";
import { chart } from "./charts.js";
import { morph } from "./morph.js";
import { button, count, denied, dialog, known, memory, note, section, table } from "./parts.js";
import slowLog from "./slowlog.js";
import { now, poll } from "./store.js";

const [MINUTE, HOUR, DAY] = [60000, 3600000, 86400000];
/** A forecast within this time is a warning. */
const SOON = 7 * DAY;

const percent = (part) => `${Number((part * 100).toFixed(part > 0.99 ? 1 : 0))} %`;
/** One eviction must not look like none. */
const rate = (value) => `${number(value < 10 ? Number(value.toPrecision(1)) : Math.round(value))}/s`;
const FIGURES = [
  ["Keys", "keys", number], ["Memory", "memory", memory], ["CPU", "cpu", percent],
  ["Clients", "clients", number], ["Hit rate", "hit_rate", percent], ["Evictions", "evictions", rate],
];

/** What stands for a missing value. If the other rates are known, a missing hit rate means that no key was read. */
const absent = (sample, field) => (field === "hit_rate" && sample?.hit_rate === null && sample.evictions !== null ? h("span", { class: "muted" }, "no reads") : known(null));
const problemOf = (source) => source.problem?.message ?? source.value?.problem;
/** After a failed request the old answer is no present value. */
const loadOf = (source, name) => (source.problem ? null : source.value?.instances.find((one) => one.name === name));

function roughly(ms) {
  const [unit, noun] = ms >= 2 * DAY ? [DAY, "day"] : ms >= 2 * HOUR ? [HOUR, "hour"] : [MINUTE, "minute"];
  return count(Math.max(1, Math.round(ms / unit)), noun);
}

function forecast({ full_at: fullAt, bytes_per_hour: speed, since, counts_autoscale: grows }) {
  const [left, seen] = [fullAt - now(), now() - since];
  return h("p", { class: "notice calm", "data-key": "forecast" },
    h("b", {}, `Full in about ${roughly(left)}${grows ? ", at the bounds of autoscaling" : ""}.`),
    ` In the last ${roughly(seen)} the data grew by ${seen < DAY ? `${memory(speed / 60)} a minute` : `${memory(speed * 24)} a day`}.`);
}

/** The three answers. A group that will soon be full gets advice, unless it has a more urgent one. */
export function withForecast([canWrite, doing, advice], source) {
  const trend = !source.problem && source.value?.forecast;
  if (!trend || trend.full_at - now() > SOON || advice.tone !== "plain") return [canWrite, doing, advice];
  const title = trend.counts_autoscale ? "Raise the bounds of autoscaling" : "Give it more memory";
  return [canWrite, doing, { tone: "warning", title: [title], detail: [`At this rate it is full in about ${roughly(trend.full_at - now())}.`] }];
}

function openInstance(row, name, whyNoLog) {
  const [figures, log] = [h("div"), h("div")];
  const [box, signal] = dialog(name, button("Close", () => box.close(), null, { class: "button close" }), figures, log);
  const path = (part) => `${groupPath(row, part)}?${new URLSearchParams({ instance: name })}`;
  const source = poll(signal, path("load"), 15000, draw);
  function draw() {
    const { latest, limit } = loadOf(source, name) ?? {};
    const charts = FIGURES.map(([title, field, format]) =>
      chart(title, source.value?.samples ?? [], field, format, field === "memory" ? limit : null, (latest?.[field] ?? null) === null && absent(latest, field)));
    morph(figures, h("div", { class: "charts" }, charts), note(problemOf(source)));
  }
  box.classList.add("instance");
  draw();
  slowLog(log, path("slowlog"), whyNoLog);
}

/** `source` is the polled answer of the API. */
export default function (group, source, rights) {
  if (!group.instances.length) return null;
  if (!source.value || source.value.problem) return section("Load", null, h("p", { class: "muted" }, problemOf(source) ?? "Loading …"));
  const rows = group.instances.map(({ name }) => {
    const latest = loadOf(source, name)?.latest;
    const open = button(name, () => openInstance(group.row, name, denied(rights, "password")), null, { class: "link", "aria-label": `${name}: charts and slow log` });
    return [name, open, ...FIGURES.map(([, field, format]) => ((latest?.[field] ?? null) === null ? absent(latest, field) : format(latest[field])))];
  });
  return section("Load", "a name opens charts and the slow log", !source.problem && source.value.forecast && forecast(source.value.forecast),
    h("div", { class: "load" }, table("Load", [["Instance"], ...FIGURES.map(([title]) => [title, "number"])], rows)), note(problemOf(source)));
}
