// One group: the three answers, its instances, how to connect, and the actions.

import { QUESTIONS, answers, clock, h, setClock } from "./dom.js";
import findings from "./findings.js";
import topology from "./topology.js";
import * as actions from "./actions.js";
import { groupPath, link, rightsPath } from "./api.js";
import { backupButtons } from "./backups.js";
import charts from "./charts.js";
import { located, locatedCheckup } from "./commands.js";
import connectSection from "./connect.js";
import { plainTopology, slotMap } from "./layout.js";
import loadSection, { withForecast } from "./load.js";
import { morph } from "./morph.js";
import { ago, block, button, copy, count, denied, facts, known, line, note, reasons, section, table } from "./parts.js";
import settings from "./settings.js";
import { trouble } from "./signin.js";
import { keyOf, poll, state, successive, watch } from "./store.js";

const SEVERITY = { plain: 0, acting: 1, warning: 2, failure: 3 };

/** The fleet speaks of addresses, and the rest of the page of Pods. */
const podOf = (fleet, address) => fleet.access?.kubernetes?.pods[address] ?? address;
const withPods = (fleet, parts) => parts?.map((part) => (typeof part === "string" ? part.replace(/[\w.:[\]-]+:\d+/g, (address) => podOf(fleet, address)) : part));

/** The fleet notices a failure sooner. Only the operator knows of a change that runs or is stalled. */
function threeAnswers(group, fleet) {
  const own = group.answers.map(({ tone, headline, detail }) => ({ tone, title: [headline], detail: [located(detail, group.row.namespace)] }));
  // To the fleet, a group that is created or stopped has lost its primary.
  if (!fleet || ["Creating", "Stopped"].includes(group.row.state)) return own;
  return [fleet.can_write, fleet.doing, fleet.advice].map((theirs, index) => {
    const lead = SEVERITY[theirs.tone] - SEVERITY[own[index].tone];
    // Only the fleet knows whether clients can write while no operator is active.
    const isOwn = state.isUnattended && index === 0 ? false : lead < 0 || (lead === 0 && group.row.state !== "Ready");
    if (isOwn) return own[index];
    return { tone: theirs.tone, title: withPods(fleet, theirs.title), detail: withPods(fleet, theirs.detail) };
  });
}

/** The steps until the first write works. */
function progress({ row, spec }) {
  const [ready, wanted] = [parseInt(row.ready, 10) || 0, row.replicas * (row.shards ?? 1)];
  const step = (isDone, isNext, words) => line(isDone ? "ok" : isNext ? "failing_over" : "unknown", words);
  return section("Progress", null, h("ul", { class: "findings" },
    step(true, false, "The API server has accepted the group"),
    step(ready >= wanted, true, `${ready} of ${count(wanted, "instance")} ready${spec.source ? ", with the data of the source" : ""}`),
    step(row.is_available, ready > 0, "Clients can write")));
}

function instances(group, whyNot) {
  const hasOutside = group.instances.some((instance) => instance.outside);
  const lag = (instance) => (instance.role === "Primary" ? "–" : known(instance.lag, (seconds) => `${seconds} s`));
  const columns = [["Instance"], ["Role"], ["Node"], ["Zone"], ["Version"], ...(hasOutside ? [["From outside"]] : []), ["Lag", "number"], ["", "number"]];
  return table("Instances", columns, group.instances.map((instance) => [
    instance.name, instance.name, instance.role === "None" ? "not ready" : instance.role.toLowerCase(), known(instance.node), known(instance.zone), known(instance.version),
    ...(hasOutside ? [known(instance.outside)] : []), lag(instance),
    button("Replace …", () => actions.replace(group, instance.name), whyNot, { class: "link", "aria-label": `Replace ${instance.name} …` }),
  ]));
}

function backups(group, rights) {
  const { row, spec: { backup } } = group;
  const list = link(["backups"], { namespace: row.namespace, group: row.name });
  return section("Backup", h("a", { class: "inline", href: list }, "snapshots and restore"),
    backup ? facts([
      (row.last_backup !== null || !backup.continuous) && ["Newest", row.last_backup === null ? "none yet" : `${ago(row.last_backup)}, verified`], ["Store", actions.storeOf(backup)],
      ["Schedule", !backup.schedule ? "only on request" : `${backup.schedule}${backup.suspend ? ", suspended" : ""}`],
      backup.continuous && ["Any time", group.restorable ? `${clock(group.restorable.from_ms)} to ${clock(group.restorable.to_ms)}${group.restorable.gap_count ? `, except ${count(group.restorable.gap_count, "gap")}` : ""}` : "none yet"],
    ]) : null,
    backupButtons(group, rights, () => { location.hash = list; }));
}

function conditions(group) {
  const rows = group.conditions.map(({ type, status, message, reason, since }) => [type, type, status, located(message, group.row.namespace) || reason, known(since, ago)]);
  return h("details", { "data-key": "conditions" }, h("summary", {}, "Conditions"), table("Conditions", [["Condition"], ["Status"], ["Why"], ["Changed", "number"]], rows));
}

export default function (main, signal, id) {
  const [title, page] = [h("div", { class: "actions" }), h("div")];
  const activity = link(["activity"], { namespace: id.namespace, group: id.name });
  main.append(h("p", { class: "crumbs" }, h("a", { href: "#/" }, "Groups"), ` / ${id.namespace}`), h("div", { class: "title-line" }, h("h1", {}, id.name), title), page);
  const connect = connectSection(signal, draw);
  const nextGroup = successive(signal);
  let [uid, isSuccessor, fleet, usage, load] = [null, false, null, null, null];

  /** What was polled for an earlier group of this name must not be shown for this one. */
  function adopt({ row }) {
    if (row.uid === uid) return;
    [isSuccessor, uid] = [uid !== null, row.uid];
    const own = nextGroup();
    usage = poll(own, groupPath(id, "usage"), 15000, draw);
    load = poll(own, groupPath(id, "load"), 15000, draw);
    fleet = row.shards !== null ? null : poll(own, groupPath(id, "fleet"), (value) => (value?.details ? 2000 : 5000), () => {
      if (!fleet.problem && fleet.value.details) setClock(fleet.value.details.now);
      draw();
    });
  }

  function drawAbsent() {
    morph(title);
    if (source.problem?.kind !== "not-found") return morph(page, trouble(source) || h("p", { class: "empty" }, "Loading …"));
    morph(page, h("p", { class: "notice", role: "status" }, uid ? `‘${id.name}’ was deleted while this page was open.` : source.problem.message, " ",
      h("a", { class: "inline", href: activity }, "See its activity"), "."));
  }

  function draw() {
    const group = source.value;
    if (!group) return drawAbsent();
    adopt(group);
    const { row, spec } = group;
    const details = fleet && !fleet.problem ? fleet.value?.details : null;
    const ending = row.state === "Deleting" && "The group is being deleted.";
    const whyNot = ending || denied(rights.value, "change");
    const whyNoRequest = whyNot || (spec.paused && "While the group is paused, the operator carries out no request.");
    const alone = (row.replicas < 2 && "A switchover needs a replica.") || (!actions.primaries(group).length && "A switchover needs a primary.");
    const buttons = [
      button("Scale …", () => actions.scale(group), whyNot), button("Resize …", () => actions.resize(group), whyNot), button("Update …", () => actions.update(group), whyNot),
      button("Switch over …", () => actions.switchOver(group), whyNoRequest || alone),
      button(spec.paused ? "Resume …" : "Pause …", () => actions.pauseOrResume(group), whyNot, { "data-key": "pause" }),
      button("Delete …", () => actions.remove(group, () => { location.hash = "#/"; }), ending || denied(rights.value, "delete")),
    ];
    const picture = row.shards !== null ? section("Slots", count(row.shards, "shard"), slotMap(group))
      : section("Topology", null, details ? topology(details, { own: "this view", nameOf: (address) => podOf(details, address) })
        : [plainTopology(group), row.state !== "Creating" && note(fleet.problem?.message ?? fleet.value?.problem)]);
    morph(title, buttons);
    morph(page,
      h("div", { class: "why", "data-key": "why" }, reasons(buttons)), trouble(source),
      isSuccessor && h("p", { class: "notice", role: "status", "data-key": "successor" }, `‘${id.name}’ was deleted and created again while this page was open. This is the new group.`),
      group.managed_by && h("p", { class: "notice calm", "data-key": "managed" }, `${group.managed_by} manages this group, and may revert a change that you make here. Each dialog has the diff to commit instead.`),
      answers(QUESTIONS, withForecast(threeAnswers(group, details), load)),
      h("div", { class: "split", "data-key": "split" },
        h("div", {}, row.state === "Creating" ? progress(group) : picture,
          group.instances.length > 0 && section("Instances", state.isUnattended ? "as the last operator has left them" : row.ready && `${row.ready} ready`, instances(group, whyNoRequest)),
          loadSection(group, load, rights.value),
          section("Last hour", row.shards !== null && "sums of the primaries", charts(usage)),
          settings(group, whyNot),
          section("More", h("a", { class: "inline", href: activity }, "activity of this group"), conditions(group),
            h("details", { "data-key": "yaml" }, h("summary", {}, "YAML"), block(group.yaml, "YAML"), copy("Copy the YAML", group.yaml)))),
        h("aside", {}, connect(group, rights.value, whyNoRequest), backups(group, rights.value), details && h("section", { "data-key": "doctor" }, findings(locatedCheckup(details.checkup, group))))));
  }

  const source = poll(signal, groupPath(id), 15000, draw);
  const rights = poll(signal, rightsPath(id), 30000, draw);
  watch(signal, (keys) => keys.has(keyOf(id)) && source.reload());
  draw();
}
