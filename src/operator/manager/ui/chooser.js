// The menu that limits Backups or Activity to one group.

import { h } from "./dom.js";
import { morph } from "./morph.js";
import { state, watch } from "./store.js";

/** Sets `namespace` and `group` of `query`, and calls `changed`. A group stays in the menu while it is chosen, even if it is deleted. */
export default function (signal, query, changed) {
  const select = h("select", { id: "chosen-group", onchange() {
    [query.namespace, query.group] = select.value.split("/");
    changed();
  } });
  let offered = null;
  function offer() {
    const chosen = query.namespace && query.group ? `${query.namespace}/${query.group}` : "";
    const keys = [...new Set(["", chosen, ...(state.rows?.keys() ?? [])])].sort();
    if (offered === String(keys)) return;
    offered = String(keys);
    morph(select, keys.map((key) => h("option", { value: key, "data-key": key }, key || "All groups")));
    select.value = chosen;
  }
  watch(signal, offer);
  offer();
  return h("div", { class: "choice" }, h("label", { for: "chosen-group" }, "Group"), select);
}
