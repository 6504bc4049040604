// Activity: who changed what, and the records of instances and backups. Deleted groups appear too.

import { h, mark, number, size } from "./dom.js";
import { groupLink, link, request } from "./api.js";
import chooser from "./chooser.js";
import { located } from "./commands.js";
import { morph } from "./morph.js";
import { TONE_MARKS, button, diff, known, note, table, unknown, when } from "./parts.js";
import { explain, trouble } from "./signin.js";
import { listPath, poll, state, successive } from "./store.js";

/** The page holds no more rows than this. */
const MOST = 2000;
const KINDS = [
  ["", "Everything"], ["created", "Created"], ["changed", "Changed"], ["deleted", "Deleted"], ["request", "Requests"],
  ["failover", "Failovers"], ["backup", "Backups"], ["restore", "Restores"], ["event", "Other events"],
];

/** Only a group that still exists has a page. Another group may have its name by now. */
function groupCell({ namespace, group: name, group_uid: uid, is_deleted: isDeleted }) {
  const words = `${namespace}/${name}`;
  const row = state.rows?.get(words);
  if (row && !isDeleted && (!uid || row.uid === uid)) return h("a", { href: groupLink(row) }, words);
  return [h("a", { href: link(["activity"], { namespace, group: name }) }, words), (isDeleted || (uid && state.rows)) && h("span", { class: "muted" }, " deleted")];
}

function what({ namespace, summary, tone, diff: changes }) {
  const words = h("span", { class: "marked" }, TONE_MARKS[tone] && mark(TONE_MARKS[tone], tone), h("span", {}, located(summary, namespace)));
  return [words, changes && h("details", {}, h("summary", {}, "Diff"), diff(changes))];
}

function who({ actor, actor_kind: actorKind, kind }) {
  if (actor) return [actor, actorKind === "field-manager" && h("span", { class: "muted" }, " (a program; the user is unknown)")];
  return ["failover", "event"].includes(kind) ? "–" : unknown();
}

const TABS = {
  timeline: {
    title: "Timeline", path: ["activity"], field: "entries", empty: "Nothing has happened yet.", key: (entry) => String(entry.id),
    columns: [["When"], ["Group"], ["What", "what"], ["Who"]],
    cells: (entry) => [when(entry.at), groupCell(entry), what(entry), who(entry)],
  },
  instances: {
    title: "Instances", path: ["records", "instances"], field: "instances", empty: "No instance is recorded.", key: (one) => one.uid,
    columns: [["Started"], ["Ended"], ["Group"], ["Instance"], ["Node"], ["Zone"], ["Address"], ["Version"]],
    cells: (one) => [known(one.started, when), one.ended ? [one.is_late && "before ", when(one.ended)] : "–", groupCell(one), one.name, known(one.node), known(one.zone), known(one.address), known(one.version)],
  },
  backups: {
    title: "Snapshots", path: ["records", "backups"], field: "backups", empty: "No snapshot is recorded.", key: (one) => `${one.namespace}/${one.group}/${one.name}`,
    columns: [["Taken"], ["Group"], ["Snapshot", "words"], ["Keys", "number"], ["Size", "number"], ["Verified by"], ["Pruned"]],
    cells: (one) => [known(one.taken, when), groupCell(one), [one.name, note(one.place)], known(one.keys, number), known(one.bytes, size), known(one.verified), one.pruned ? when(one.pruned) : "–"],
  },
};

export default function (main, signal, query) {
  const [tabs, page, next] = [h("div", { class: "filters tabs", role: "group", "aria-label": "Records" }), h("div"), successive(signal)];
  const kind = h("select", { id: "kind", onchange: () => choose({ kind: kind.value }) }, KINDS.map(([value, label]) => h("option", { value }, label)));
  const kinds = h("div", { class: "choice" }, h("label", { for: "kind" }, "Show"), kind);
  kind.value = query.kind ?? "";
  main.append(h("div", { class: "title-line" }, h("h1", {}, "Activity"), h("div", { class: "actions" }, kinds, chooser(signal, query, choose))), tabs, page);

  function choose(changes) {
    history.replaceState(null, "", link(["activity"], Object.assign(query, changes)));
    load();
  }

  function load() {
    const own = next();
    const tab = Object.hasOwn(TABS, query.tab) ? TABS[query.tab] : TABS.timeline;
    const filter = { namespace: query.namespace, group: query.group, kind: tab === TABS.timeline && kind.value };
    let [rows, cursor, hasOlder, failure] = [[], null, false, null];

    /** The newest page replaces the start of the list. Older pages stay if they still join it. */
    function take() {
      const newest = source.value?.[tab.field] ?? [];
      const joint = hasOlder && newest.length ? rows.findIndex((row) => tab.key(row) === tab.key(newest.at(-1))) : -1;
      if (joint === -1) [rows, cursor, hasOlder] = [newest, source.value?.cursor, false];
      else rows = [...newest, ...rows.slice(joint + 1)].slice(0, MOST);
      draw();
    }

    async function older() {
      const before = cursor;
      try {
        const answer = await request(listPath(tab.path, { ...filter, before }));
        if (cursor !== before) return;
        [rows, cursor, hasOlder, failure] = [[...rows, ...answer[tab.field]], answer.cursor, true, null];
      } catch (problem) {
        failure = problem;
      }
      if (!own.aborted) draw();
    }

    function draw() {
      const problem = source.value?.problem;
      const more = button("Show older", older, rows.length >= MOST && `The page shows at most ${number(MOST)} rows. Choose a group, or query the database.`);
      morph(page, trouble(source), problem && h("p", { class: `notice ${state.session.has_records ? "" : "calm"}`, "data-key": "problem" }, problem),
        rows.length ? table(tab.title, tab.columns, rows.map((row) => [tab.key(row), ...tab.cells(row)]))
          : !source.problem && !problem && h("p", { class: "empty" }, source.value ? tab.empty : "Loading …"),
        cursor && h("p", { class: "more", "data-key": "more" }, more, " ", more.title, failure && h("span", { class: "error", role: "alert" }, explain(failure))));
    }

    const source = poll(own, listPath(tab.path, filter), 5000, take);
    kinds.hidden = tab !== TABS.timeline;
    morph(tabs, Object.entries(TABS).map(([name, one]) => h("button", { type: "button", "aria-pressed": String(one === tab), onclick: () => choose({ tab: name }) }, one.title)));
    draw();
  }
  load();
}
