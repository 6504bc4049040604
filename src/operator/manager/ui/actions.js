// The dialogs that change a group. `group` is the API's answer for it at the time of the click.

import { h } from "./dom.js";
import { Problem, groupLink, groupPath, request } from "./api.js";
import { fields } from "./fields.js";
import { morph } from "./morph.js";
import { button, count, dialog, line } from "./parts.js";
import { previewed } from "./preview.js";
import { explain } from "./signin.js";
import * as spec from "./spec.js";
import { keyOf, state, watch } from "./store.js";

const replaced = (row) => `‘${row.name}’ was deleted, and another group has its name now. Close this dialog to see it.`;

/** Returns a function that says why the group of a dialog no longer exists, or null. */
function absence(row) {
  // A user can have the right to read a group that the list doesn't show.
  let wasListed = false;
  return () => {
    const listed = state.rows?.get(keyOf(row));
    if (listed?.uid === row.uid) wasListed = true;
    else if (wasListed) return listed ? replaced(row) : `‘${row.name}’ no longer exists, or you may no longer see it.`;
    return null;
  };
}

/** `toBody(patch, values, spec, companions)` returns the request without the revision. */
export function change(group, title, accept, definitions, toBody, done) {
  let { row, spec: current } = group;
  const inputs = fields(definitions, group.spec);
  const form = h("form", { novalidate: true }, inputs.element);
  const [box, signal] = dialog(title, form);
  box.classList.add("change");
  const preview = previewed(form, signal, {
    inputs, accept, name: row.name, obstacle: absence(row), cancel: () => box.close(),
    read: () => ({ path: groupPath(row, "changes"), body: { ...toBody(inputs.patch(), inputs.typed(), current, inputs.companions(false)), revision: row.revision } }),
    async reload() {
      const next = await request(groupPath(row));
      if (next.row.uid !== row.uid) throw new Problem("overtaken", replaced(row));
      [row, current] = [next.row, next.spec];
      inputs.rebase(next.spec);
    },
    done() {
      box.close();
      done?.();
    },
  });
  form.append(preview.element);
  spec.suggestClasses(signal, inputs);
  // The answer to a request that was sent must not be lost.
  box.addEventListener("cancel", (event) => form.ariaBusy === "true" && event.preventDefault());
  watch(signal, preview.refresh);
  const first = form.querySelector(definitions.length ? ".field:not([hidden]) :is(input, select)" : ".buttons button");
  first.focus();
  first.select?.();
}

export function edit(group, title, accept, definitions) {
  change(group, title, accept, definitions, (patch, _values, _spec, companions) => {
    if (!Object.keys({ ...patch, ...companions }).length) throw new Problem("incomplete", "Change a value to see what would happen.");
    return { action: "edit", patch };
  });
}

/** With a bound for it, a field of the spec is only the smallest size. */
const smallest = (field, bound, present) => (bound ? { ...field, hint: `The least for autoscaling. It is ${present} now, and at most ${bound}.` } : field);

export function scale(group) {
  const sharded = [{ ...smallest(spec.shards, group.spec.autoscale?.maxShards, group.size.shards), missing: "Enter the number of shards." }, { ...spec.replicas, label: "Instances in each shard" }];
  edit(group, `Scale ${group.row.name}`, "Scale", group.spec.shards ? sharded : [spec.replicas]);
}

export function resize(group) {
  const volume = { ...spec.volume, missing: "Enter the size of the volumes.", hint: "It can grow, but not shrink." };
  const { maxMemory, maxStorage } = group.spec.autoscale ?? {};
  const resources = spec.resources.map((field) => smallest(field, field === spec.memoryLimit && maxMemory, group.size.memory));
  edit(group, `Resize ${group.row.name}`, "Resize", [...resources, ...(group.spec.storage ? [smallest(volume, maxStorage, group.size.storage)] : [])]);
}

export function update(group) {
  const hint = `${spec.image.hint} ${group.row.version ? `It runs ${group.row.version} now.` : ""}`;
  edit(group, `Update ${group.row.name}`, "Update", [{ ...spec.image, hint }]);
}

export const backupSettings = (group) => edit(group, `Backups of ${group.row.name}`, "Save", spec.backup);

export function pauseOrResume(group) {
  const verb = group.spec.paused ? "Resume" : "Pause";
  change(group, `${verb} ${group.row.name}?`, verb, [], () => ({ action: "edit", patch: { paused: group.spec.paused ? null : true } }));
}

export const primaries = (group) => group.instances.filter((instance) => instance.role === "Primary").map((instance) => instance.name);

export function switchOver(group) {
  const all = primaries(group);
  const choice = { name: "instance", label: "Primary that gives up its role", value: all[0], options: all.map((name) => [name, name]) };
  change(group, `Switch ${group.row.name} over?`, "Switch over", all.length > 1 ? [choice] : [],
    (_, { instance = all[0] }) => ({ action: "switchover", instance }));
}

export const replace = (group, instance) => change(group, `Replace ${instance}?`, "Replace", [], () => ({ action: "replace", instance }));

export const newPassword = (group, done) =>
  change(group, `Give ${group.row.name} a new password?`, "Change the password", [], () => ({ action: "new-password" }), done);

/** `to` is a state such as "backup=NAME" or "time=TIME". The group's page then shows the progress. */
export const rollBack = (group, to) =>
  change(group, `Roll ${group.row.name} back?`, "Roll back", [], () => ({ action: "rollback", to }), () => { location.hash = groupLink(group.row); });

export const remove = (group, done) => change(group, `Delete ${group.row.name}?`, "Delete", [], () => ({ action: "delete" }), done);

export const storeOf = ({ destination }) => destination.url ?? `the claim ‘${destination.claimName}’`;

/** A backup changes no spec, so it has no diff. */
export function backUp(group, done) {
  const { row, spec: { backup } } = group;
  const obstacle = absence(row);
  const error = h("p", { class: "error", role: "alert" });
  let isSending = false;
  async function send() {
    if (isSending) return;
    isSending = true;
    try {
      if (obstacle()) throw new Problem("not-found", obstacle());
      await request(groupPath(row, "backups"), { body: {} });
      box.close();
      done();
    } catch (problem) {
      morph(error, explain(problem), problem.kind === "unanswered" && " It is unknown whether the backup has started: look at the list before you repeat it.");
    }
    isSending = false;
  }
  obstacle();
  const [box] = dialog(`Back up ${row.name} now?`,
    h("ul", { class: "findings" }, line("advice", `A Job stores a snapshot in ${storeOf(backup)}, and verifies it. No instance restarts.`),
      line("advice", `Then it keeps the newest ${count(backup.keep ?? 7, "snapshot")} of this group, and deletes older ones.`)),
    error, h("div", { class: "buttons" }, button("Cancel", () => box.close()), button("Back up", send, null, { class: "button primary" })));
}
