// The times that a group can be restored to: its snapshots, with its failovers and failed backups.

import { clock, h, mark, short } from "./dom.js";
import { now } from "./store.js";

/** The bar consists of cells of this width in px, so that snapshots never overlap and a finger can hit each one. */
const CELL = 28;

/** Each of `backups` has a snapshot. `failovers` and `failed` are times. `choose` gets the backup of a snapshot that is pressed. */
export default function (width, backups, { failovers, failed }, chosen, choose) {
  const stored = backups.toSorted((a, b) => b.snapshot.time - a.snapshot.time);
  const [oldest, newest] = [stored.at(-1).snapshot.time, stored[0].snapshot.time];
  const cells = Math.max(4, Math.floor(width / CELL));
  const length = Math.max(now() - oldest, 60000);
  const cellOf = (at) => Math.min(cells - 1, Math.floor(((at - oldest) / length) * cells));
  const place = (element, row, from, to = from) => {
    element.style.gridArea = `${row} / ${from + 1} / auto / ${to + 2}`;
    return element;
  };
  const points = [...Map.groupBy(stored, (backup) => cellOf(backup.snapshot.time))].reverse().map(([cell, all]) => {
    const backup = all.find((one) => one === chosen) ?? all[0];
    const label = `Snapshot of ${clock(backup.snapshot.time)}${all.length > 1 ? `, one of ${all.length}: press again for the next` : ""}`;
    const next = all[(all.indexOf(chosen) + 1) % all.length];
    return place(h("button", { type: "button", class: "point", "data-key": all[0].name, "aria-label": label, title: label, "aria-pressed": String(backup === chosen), onclick: () => choose(next) }), 1, cell);
  });
  const marks = (times, state, what, row) => [...Map.groupBy(times.filter((at) => at >= oldest), cellOf)].map(([cell, [at]]) =>
    place(h("span", { class: "event", title: `${what}, ${clock(at)}` }, mark(state, `${what}, ${clock(at)}`)), row, cell));
  const bar = h("div", { class: "times", role: "group", "aria-label": "Snapshots in time" },
    place(h("i", { class: "line" }), 1, 0, cells - 1), points, marks(failovers, "new_primary", "Failover", 2), marks(failed, "at_risk", "Failed backup", 3));
  bar.style.gridTemplateColumns = `repeat(${cells}, 1fr)`;
  const age = now() - newest < 60000 ? "less than a minute" : short(now() - newest);
  return [
    bar, h("div", { class: "ends" }, h("span", {}, clock(oldest)), h("span", {}, "now")),
    h("p", { class: "legend muted small" }, h("span", {}, h("i", { class: "dot" }), "snapshot"), h("span", {}, mark("new_primary", ""), "failover"),
      failed.length > 0 && h("span", {}, mark("at_risk", ""), "failed backup"),
      h("span", {}, `The gaps between snapshots can’t be restored. The newest is ${age} old.`)),
  ];
}
