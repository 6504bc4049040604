// The history: all failovers, and one.

import { QUESTIONS, answers, clock, day, h, heading, millis, number, path, size, tenths, time } from "./dom.js";
import { failoverTable } from "./group.js";
import { phases } from "./phases.js";
import { get, state, watch } from "./store.js";

export function list(main) {
  const body = h("div");
  main.append(h("h1", {}, "Failovers"), body);
  const draw = () => {
    if (!state.fleet) return;
    body.replaceChildren(answers(QUESTIONS, [state.fleet.can_write, state.fleet.doing, state.fleet.advice]), heading("All groups", "as this daemon saw them"),
      ...(state.historyProblem ? [h("p", { class: "empty", role: "status" }, state.historyProblem)] : []),
      ...(state.failovers.length ? [failoverTable(state.failovers, true)] : state.historyProblem ? [] : [h("p", { class: "empty" }, "This daemon has seen no failover.")]));
  };
  draw();
  return watch(draw);
}

const VOID = "The promises of strict mode were void: confirmed writes may be lost.";

const REFUSED = "the new primary refused writes: ";

const plain = (tone, title, detail) => ({ tone, title: [title], detail: [detail] });

function summary(record) {
  const without = record.without_primary_us;
  const switched = record.result === "switched";
  const requested = record.reason === "requested";
  const untimed = switched ? plain("plain", `Afterwards to ${record.to}`, "This daemon didn't measure the pause.")
    : requested ? plain("plain", `Yes, to ${record.from}`, "The primary didn't change.") : plain("failure", "No", "There was no new primary.");
  if (record.reason === "unknown") {
    return [untimed, plain("plain", `Replaced ${record.from}`, `${record.leader || "Another daemon"} announced it.`),
      plain("plain", `Ask ${record.leader || "the daemon that led"}`, "Its page has the reason and the phases. ‘vedette history’ fetches them, too.")];
  }
  const last = record.steps.at(-1)?.detail ?? "";
  const could = last.startsWith(REFUSED) ? plain("failure", "Not after it either", `${last.slice(REFUSED.length)}.`)
    : without === null ? untimed
    : plain("plain", requested ? `Yes; writes waited ${millis(without)}` : `Not for ${millis(without)}`, `${requested ? "Since then" : "After that"} to ${record.to}.`);
  const did = switched ? plain("plain", requested ? `Switched over from ${record.from}` : `Replaced ${record.from}, which was down`, `${{ "": "Another daemon", "this daemon": "This daemon" }[record.leader] || record.leader} led. It took ${millis(record.took_us)}.`)
    : record.result ? plain("warning", `Gave up: ${record.result.replaceAll("_", " ")}`, `${record.from} was not replaced.`) : plain("acting", "Still running", `Replaces ${record.from}.`);
  const should = switched && !requested ? plain("plain", `Find out why ${record.from} stopped`, "It comes back as a replica.") : plain("plain", "Nothing", switched ? "All went as planned." : "See the group's page.");
  return [could, did, should];
}

/** What the daemons and the data nodes reported when the replica was chosen. */
function reports(record) {
  const row = (...cells) => h("tr", {}, h("th", { scope: "row" }, cells[0]), cells.slice(1).map((cell) => h("td", { class: typeof cell === "number" && "number" }, typeof cell === "number" ? number(cell) : cell)));
  const table = (heads, rows) => h("table", {}, h("thead", {}, h("tr", {}, heads.map((head) => h("th", { scope: "col", class: head.number && "number" }, head.number || head)))), h("tbody", {}, rows));
  const vote = (daemon) => (daemon.vote === daemon.address ? "itself" : daemon.vote || "none");
  const role = (node) => (node.address === record.from ? `${node.address}, ${record.reason === "requested" ? "replaced" : "down"}` : node.address === record.to ? `${node.address}, promoted` : node.address);
  const behind = record.behind === null ? "Replication offsets" : `Replica was ${size(record.behind)} behind`;
  return h("div", { class: "split" },
    h("div", {}, record.daemons && [heading("Evidence of each daemon"), table(["Daemon", "Primary", "Vote for"], record.daemons.map((daemon) => row(daemon.address, daemon.reports_down ? "no reply" : "replies", vote(daemon))))]),
    h("div", {}, record.nodes && [heading(behind, "by the last reports"), table(["Node", { number: "Offset" }, { number: "Reported at ms" }], record.nodes.map((node) => row(role(node), node.offset, node.at_ms)))]));
}

const amount = (discarded) => (discarded.bytes === null ? "an unknown amount" : `up to ${number(discarded.bytes)} bytes`);

/** The same as `vedette history NAME EPOCH` prints. */
function asText(record) {
  const head = `${record.group}, ${clock(record.started_at)}: ${record.from} -> ${record.to || "no replica"}\n`
    + `${(record.result || "still runs").replaceAll("_", " ")}${record.without_primary_us === null ? "" : `, ${millis(record.without_primary_us)} without a primary`}\n`
    + (record.promises_void ? `${VOID}\n` : "")
    + (record.discarded ? `${record.from} discarded ${amount(record.discarded)} of writes\n` : "")
    + (record.discarded?.snapshot ? `its snapshot: ${record.discarded.snapshot}\n` : "")
    + `${record.requested?.by ? `by ${record.requested.by}` : record.reason.replace("_", " ")}${record.requested?.why ? `: ${record.requested.why}` : ""}\n`
    + `${record.leader ? `${record.reason === "unknown" ? "announced" : "led"} by ${record.leader}\n` : ""}\n`;
  return head + record.steps.map((step) => `  ${step.phase.padEnd(12)}${tenths(step.at_us).padStart(10)}${(step.took_us === null ? "..." : tenths(step.took_us)).padStart(10)}  ${step.detail}\n`).join("");
}

export function one(main, name, epoch) {
  const address = `/api/v1/failovers/${encodeURIComponent(name)}/${encodeURIComponent(epoch)}`;
  const draw = async () => {
    let record;
    try {
      record = await get(address);
    } catch (error) {
      return main.replaceChildren(h("h1", {}, "Failovers"), h("p", { class: "empty" }, error.message));
    }
    const copied = h("button", { class: "button", type: "button", onclick: async () => {
      await navigator.clipboard.writeText(asText(record));
      copied.textContent = "Copied";
    } }, "Copy as text");
    const facts = [["Old and new primary", `${record.from} → ${record.to || "none"}`], [record.reason === "unknown" ? "Announced by" : "Led by", record.leader || "unknown"],
      ...(record.leader && record.leader !== "this daemon" ? [["Full record", `on the page of ${record.leader}, or by ‘vedette history’`]] : []),
      ...(record.promises_void ? [["Strict mode", VOID]] : []),
      ...(record.discarded ? [["Writes that the old primary discarded", amount(record.discarded)]] : []),
      ...(record.discarded?.snapshot ? [["Its snapshot, for ‘vedette restore’", record.discarded.snapshot]] : []),
      ...(record.requested ? [["Requested by", [record.requested.by || "unknown", record.requested.why].filter(Boolean).join(": ")]] : [])];
    main.replaceChildren(
      h("p", { class: "crumbs" }, h("a", { href: "/failovers" }, "Failovers"), " / ", h("a", { href: path("groups", name) }, name), ` / ${epoch}`),
      h("div", { class: "title-line" }, h("h1", {}, `${name}, ${day(record.started_at, "long")} ${time(record.started_at)}`), h("div", { class: "actions" }, copied, h("a", { class: "button", href: address, "data-plain": true }, "JSON"))),
      answers(["Could clients write?", "What did vedette do?", "What should you do?"], summary(record)),
      ...(record.steps.length ? [heading("Phases", record.reason === "requested" ? "milliseconds since the request" : "milliseconds since the primary’s last reply"), phases(record), reports(record)] : []),
      heading("What this daemon knows"), h("table", { class: "known" }, h("tbody", {}, facts.map(([what, value]) => h("tr", {}, h("th", { scope: "row" }, what), h("td", {}, value))))));
  };
  draw();
  return watch((groups) => { if (!groups || groups.includes(name)) draw(); });
}
