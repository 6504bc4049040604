// Pictures from the operator's status: the primary with its replicas, and the map of a cluster's slots.

import { h, number } from "./dom.js";
import { count, known, note, table, unknown } from "./parts.js";

const SLOTS = 16384;

export function plainTopology({ instances }) {
  if (!instances.length) return h("p", { class: "muted" }, "No instance runs.");
  const box = ({ name, role, node }) => h("div", { class: `box ${{ Primary: "primary", None: "unfit" }[role] ?? ""}`, "data-key": name },
    h("b", {}, name), h("span", {}, role === "None" ? "not ready" : role.toLowerCase(), node && ` on ${node}`));
  const [primaries, others] = [true, false].map((wanted) => instances.filter(({ role }) => (role === "Primary") === wanted));
  return h("div", { class: "plain-topology" },
    h("div", {}, primaries.length ? primaries.map(box) : h("div", { class: "box unfit" }, h("b", {}, "No primary"))),
    others.length > 0 && h("div", { class: "others" }, others.map(box)));
}

/** [first, last] of each range in a text such as "0-5460,6000". */
const ranges = (text) => (text ? text.split(",").map((range) => range.split("-").map(Number)).map(([first, last = first]) => [first, last]) : []);

export function slotMap({ shards, slots_to_move: toMove }) {
  if (!shards.length) return h("p", { class: "muted" }, "The shards are not known yet.");
  // Without the ranges, the map shows only each shard's share.
  const isExact = shards.every((shard) => shard.slot_ranges || !shard.slots);
  let next = 0;
  const parts = shards.flatMap((shard, index) => {
    const own = isExact ? ranges(shard.slot_ranges) : shard.slots ? [[next, (next += shard.slots) - 1]] : [];
    return own.map(([first, last]) => {
      const share = (last - first + 1) / SLOTS;
      const part = h("span", { class: shard.primary ? `shade-${index % 3}` : "orphan", title: isExact ? `${shard.name}: ${first}–${last}` : shard.name }, share > 0.12 && shard.name);
      Object.assign(part.style, { left: `${(first / SLOTS) * 100}%`, width: `${share * 100}%` });
      return part;
    });
  });
  const assigned = shards.reduce((sum, shard) => sum + (shard.slots ?? 0), 0);
  const label = `${number(Math.min(assigned, SLOTS))} of ${number(SLOTS)} slots are known to have a shard`;
  return [
    h("div", { class: "slots", role: "img", "aria-label": label }, parts),
    h("div", { class: "ends", "aria-hidden": "true" }, isExact ? [h("span", {}, "slot 0"), h("span", {}, number(SLOTS - 1))] : "Each shard’s share of the slots"),
    note([assigned < SLOTS && `${label}.`, toMove > 0 && `${count(toMove, "slot")} must still move to another shard.`].filter(Boolean).join(" ")),
    table("Shards", [["Shard"], ["Primary"], ["Slots", "number"], ["Ranges", "ranges"]], shards.map((shard) =>
      [shard.name, shard.name, known(shard.primary), known(shard.slots, number), shard.slot_ranges?.replaceAll(",", ", ") || (shard.slots === 0 ? "none" : unknown())])),
  ];
}
