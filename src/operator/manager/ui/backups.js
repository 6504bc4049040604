// Backups: the snapshots of all groups or of one, and the ways to take, restore and clone.

import { clock, h, mark, number, size } from "./dom.js";
import { backUp, backupSettings, rollBack } from "./actions.js";
import { groupLink, groupPath, link, rightsPath } from "./api.js";
import bar from "./bar.js";
import chooser from "./chooser.js";
import { located } from "./commands.js";
import { morph } from "./morph.js";
import { button, count, denied, known, note, reasons, section, table, when } from "./parts.js";
import point from "./point.js";
import { trouble } from "./signin.js";
import { keyOf, listPath, poll, successive, watch } from "./store.js";

const PAGE = 100;
const MARKS = { Complete: "ok", Failed: "at_risk", Running: "failing_over", Pending: "failing_over" };
const VERIFIED = { Checksum: "Checksum verified", Load: "Verified by loading it" };

const isOpen = (backup) => ["Pending", "Running"].includes(backup.phase);
const isStored = (backup) => backup.phase === "Complete" && Boolean(backup.snapshot?.time);
const opener = (query) => () => { location.hash = link(["new"], query); };
const restore = (backup) => opener({ namespace: backup.namespace, backup: backup.name });

/** The buttons of one group. `started` follows the request for a backup. */
export function backupButtons(group, rights, started) {
  const { row, spec } = group;
  const buttons = [
    button("Back up now …", () => backUp(group, started), denied(rights, "backup") || (!spec.backup && "This group has no store for backups yet.")),
    button(spec.backup ? "Settings …" : "Set up …", () => backupSettings(group), denied(rights, "change"), { "data-key": "settings", "aria-label": spec.backup ? "Backup settings …" : "Set up backups …" }),
    button("Clone …", opener({ namespace: row.namespace, group: row.name }),
      denied(rights, "create") || (row.shards !== null && "A cluster can’t be cloned: restore one of its snapshots.")),
  ];
  return [h("div", { class: "actions", "data-key": "buttons" }, buttons), reasons(buttons)];
}

/** The continuous backups of all groups. Only this table leads to that of a deleted group. */
function streams(all) {
  return section("Continuous backups", null, table("Continuous backups", [["Group"], ["Restorable from"], ["To"], ["Store", "words"]], all.map(({ namespace, group, restorable, place }) =>
    [`${namespace}/${group}`, h("a", { class: "inline", href: link(["backups"], { namespace, group }) }, `${namespace}/${group}`), when(restorable.from_ms), when(restorable.to_ms), place])));
}

/** `inPlace(backup, props)` returns the button for a rollback, or nothing. */
function list(backups, showsGroup, whyNot, inPlace) {
  const columns = [["Taken"], ...(showsGroup ? [["Group"]] : []), ["Backup"], ["Keys", "number"], ["Size", "number"], ["State", "words"], ["Asked by"], ["", "number"]];
  return table("Backups", columns, backups.map((backup) => {
    const { snapshot, namespace, group } = backup;
    const state = isStored(backup) ? [VERIFIED[snapshot.verified] ?? "Complete", snapshot.encrypted && ", encrypted"] : [backup.phase, backup.message && `: ${located(backup.message, namespace)}`];
    return [
      keyOf(backup), known(snapshot?.time ?? backup.created, when),
      ...(showsGroup ? [h("a", { href: link(["backups"], { namespace, group }) }, `${namespace}/${group}`)] : []),
      h("span", { title: snapshot?.place }, backup.name), snapshot ? known(snapshot.keys, number) : "–", snapshot ? known(snapshot.bytes, size) : "–",
      h("span", { class: "marked" }, mark(MARKS[backup.phase] ?? "unknown", ""), h("span", {}, state)), known(backup.asked_by),
      isStored(backup) && [inPlace(backup, { class: "link", "aria-label": `Roll back to ${backup.name} …` }), " ",
        button("Restore …", restore(backup), whyNot(backup), { class: "link", "aria-label": `Restore ${backup.name} …` })],
    ];
  }));
}

export default function (main, signal, query) {
  const [head, picker, page, next] = [h("div"), point(), h("div"), successive(signal)];
  let backups, group, failovers, rights, chosen, most, own;
  main.append(h("div", { class: "title-line" }, h("h1", {}, "Backups"), chooser(signal, query, () => {
    history.replaceState(null, "", link(["backups"], query));
    load();
  })), head, picker.element, page);

  /** The rights are requested once for each namespace that has a row on the screen. */
  function rightsIn(namespace) {
    if (!rights.has(namespace)) rights.set(namespace, poll(own, rightsPath({ namespace, name: query.group }), 120000, draw));
    return rights.get(namespace).value;
  }
  const whyNot = (backup) => denied(rightsIn(backup.namespace), "create");
  const isDeleted = () => group?.problem?.kind === "not-found";
  const whyNoChange = () => denied(rightsIn(query.namespace), "change");
  const inPlace = (backup, props) => !isDeleted() && group?.value && button("Roll back …", () => rollBack(group.value, `backup=${backup.name}`), whyNoChange(), props);

  function restorable(all) {
    const selected = all.find((backup) => isStored(backup) && backup.name === chosen) ?? all.find(isStored);
    if (!selected || !picker.element.hidden) return null;
    const { time, keys, server } = selected.snapshot;
    const failed = all.filter((backup) => backup.phase === "Failed").map((backup) => backup.created);
    const choose = (backup) => {
      chosen = backup.name;
      draw();
    };
    return section("Restorable times", null, bar(page.clientWidth, all.filter(isStored), { failed, failovers: failovers.value?.entries.map((entry) => entry.at) ?? [] }, selected, choose),
      failovers.problem && note(`The failovers are unknown. ${failovers.problem.message}`),
      h("div", { class: "selected", "data-key": "selected" },
        h("p", {}, h("b", {}, `Snapshot of ${clock(time)}`), h("span", { class: "muted" }, [keys !== null && count(keys, "key"), server].filter(Boolean).map((part) => `, ${part}`))),
        inPlace(selected), button("Restore into a new group …", restore(selected), whyNot(selected))));
  }

  function header() {
    if (isDeleted()) return h("p", { class: "notice calm" }, `‘${query.group}’ doesn’t exist. Its backups can still be restored into a new group.`);
    if (!group.value) return !backups.problem && trouble(group);
    return h("div", { "data-key": "group" }, h("p", { class: "lead" }, "Of the group ", h("a", { class: "inline", href: groupLink(group.value.row) }, query.group), ` in ${query.namespace}.`),
      backupButtons(group.value, rightsIn(query.namespace), backups.reload),
      !group.value.restorable && group.value.conditions.filter((one) => one.type === "Following").map((one) => note(`Continuous backup: ${located(one.message, query.namespace)}.`)));
  }

  function draw() {
    const all = backups.value?.backups;
    const shown = all?.slice(0, most);
    const continuous = backups.value?.continuous ?? [];
    const stream = group && continuous[0];
    const details = isDeleted() ? stream && { row: { namespace: stream.namespace, name: stream.group }, restorable: stream.restorable, conditions: [] } : group?.value;
    const hint = details?.restorable ? "This group has no scheduled or requested snapshot." : group ? "This group has no backup yet." : "No scheduled or requested snapshot yet. Choose a group to set up its backups, or to see its continuous one.";
    morph(head, trouble(backups), backups.value?.problem && h("p", { class: "notice", "data-key": "problem" }, backups.value.problem), group && header());
    picker.show(details, stream?.flushes ?? [], details && { create: whyNot(details.row), change: whyNoChange() });
    morph(page, group && all && restorable(all), !group && continuous.length > 0 && streams(continuous),
      !all ? !backups.problem && h("p", { class: "empty" }, "Loading …")
        : !all.length ? !backups.value.problem && h("p", { class: "empty" }, hint)
          : h("section", { "data-key": "list" }, (group || continuous.length > 0) && h("h2", { class: "section" }, "Snapshots", h("span", {}, "newest first")), list(shown, !group, whyNot, inPlace),
            !group && note([...new Set(shown.filter(isStored).map(whyNot))].filter(Boolean).join(" ")),
            all.length > most && h("p", { class: "more" }, button("Show more", () => { most += PAGE; draw(); }), ` ${number(most)} of ${number(all.length)}`)));
  }

  function load() {
    [own, rights, chosen, most] = [next(), new Map(), null, PAGE];
    const id = query.namespace && query.group ? { namespace: query.namespace, name: query.group } : null;
    const filter = id && { namespace: id.namespace, group: id.name };
    backups = poll(own, listPath(["backups"], filter), (value) => (value?.backups.some(isOpen) ? 2000 : 10000), draw);
    group = id && poll(own, groupPath(id), 30000, draw);
    failovers = id && poll(own, listPath(["activity"], { ...filter, kind: "failover" }), 30000, draw);
    if (id) watch(own, (keys) => keys.has(keyOf(id)) && group.reload());
    draw();
  }
  addEventListener("resize", draw, { signal });
  load();
}
