// One group: its state, the order of promotion, and past failovers.

import { QUESTIONS, answers, clock, code, h, heading, mark, millis, number, path, size, span, wall } from "./dom.js";
import { get, state, watch } from "./store.js";
import { phases } from "./phases.js";
import { choices, forget, pauseOrResume, settings, switchOver, unlocked } from "./actions.js";
import findings from "./findings.js";
import { restorableBar } from "./restorable.js";
import topology from "./topology.js";

const host = (address) => (address || "–").replace(/:6379$/, "");

export const REASONS = { primary_down: "primary down", requested: "switchover", unknown: "unknown" };

export function result(record) {
  if (!record.result) return "runs";
  if (record.result !== "switched") return record.result.replaceAll("_", " ");
  return REASONS[record.reason] + (record.requested?.by ? ` by ${record.requested.by}` : "") + (record.promises_void ? ", promises void" : "");
}

/** A table of failovers. */
export function failoverTable(records, withGroup) {
  const column = (title, number) => h("th", { scope: "col", class: number ? "number" : "" }, title);
  const row = (record) => h("tr", { class: "row" },
    h("td", {}, record.epoch ? h("a", { href: path("failovers", record.group, record.epoch) }, clock(record.started_at)) : clock(record.started_at)),
    withGroup && h("td", {}, h("a", { href: path("groups", record.group) }, record.group)),
    h("td", { class: "wide-only" }, host(record.from)), h("td", {}, host(record.to)), h("td", { class: "wide-only" }, result(record)),
    h("td", { class: "number" }, record.without_primary_us === null ? "–" : millis(record.without_primary_us)),
    h("td", { class: "number wide-only" }, record.behind === null ? "–" : size(record.behind)));
  return h("table", {},
    h("thead", {}, h("tr", {}, column("When"), withGroup && column("Group"), h("th", { scope: "col", class: "wide-only" }, "From"), column("To"),
      h("th", { scope: "col", class: "wide-only" }, "Reason"), column("Without primary", true), h("th", { scope: "col", class: "number wide-only" }, "Replica behind"))),
    h("tbody", {}, records.map(row)));
}

function why(group, replica, index, fit) {
  const behind = replica.behind === null ? "" : `${size(replica.behind)} behind`;
  const reasons = {
    followed: "the old primary follows it already", role: "it is a replica, the next one is not", data: "it has its data",
    priority: `lower priority number (${replica.priority})`, offset: `same priority (${replica.priority}), and more data`,
    run_id: `same priority (${replica.priority}) and data`,
  };
  return [group.strict?.parked.includes(replica.node.address) && "parked", index < fit - 1 && reasons[replica.preferred], behind].filter(Boolean).join("; ");
}

function whyNot(group, replica) {
  const obstacle = replica.obstacle;
  const uncounted = !replica.node.down && group.strict?.uncounted.find((one) => one.node === replica.node.address);
  if (uncounted) return `it ${uncounted.why}`;
  switch (obstacle.reason) {
    case "down": return obstacle.since === null ? "it is down" : `it has been down for ${span(Date.now() - wall(obstacle.since))}`;
    case "priority_zero": return "replica-priority is 0: never promote it";
    case "link_broken": return `its link to the primary broke ${span(obstacle.before_ms)} ${group.writes.state === "down" ? "before the primary failed" : "ago"}; ${span(obstacle.allowed_ms)} are allowed`;
    case "other_group": return `it belongs to another group: ${obstacle.because}`;
    default: return { disconnected: "this daemon has no connection to it", silent: "its last report is too old", synchronizing: "it is copying the primary's data", lacks_data: "it doesn't have the primary's data" }[obstacle.reason];
  }
}

function obstacles(group) {
  const row = (replica) => h("tr", {}, h("td", {}, replica.node.address), h("td", { class: "number wide-only" }, replica.node.offset === null ? "–" : number(replica.node.offset)),
    h("td", { class: "number" }, replica.behind === null ? "–" : size(replica.behind)), h("td", {}, whyNot(group, replica)));
  return h("table", {}, h("thead", {}, h("tr", {}, h("th", { scope: "col" }, "Replica"), h("th", { scope: "col", class: "number wide-only" }, "Offset"),
    h("th", { scope: "col", class: "number" }, "Behind"), h("th", { scope: "col" }, "Why not"))), h("tbody", {}, group.replicas.filter((replica) => replica.obstacle).map(row)));
}

function remedies(group) {
  return [heading("What you can do", "best first"), h("ol", { class: "list" }, group.remedies.map((remedy) =>
    h("li", {}, h("p", {}, remedy.text), remedy.command && code(remedy.command), h("p", { class: "small" }, mark(remedy.loses ? "at_risk" : "ok", ""), remedy.loss))))];
}

function order(group, lost) {
  const fit = group.replicas.filter((replica) => !replica.obstacle);
  const down = group.writes.state === "down";
  const runs = group.activity.state === "promoting";
  const list = fit.map((replica, index) => h("li", {}, h("p", {}, h("b", {}, replica.node.address), runs && group.activity.replica === replica.node.address && h("span", { class: "chosen" }, " chosen")),
    h("p", { class: "muted small" }, why(group, replica, index, fit.length))));
  return [heading(runs || down ? "Order of promotion" : "Who would be promoted", !runs && !down && "if the primary failed now"),
    group.strict?.refusal ? h("p", { class: "muted" }, "No replica is promoted until more data nodes count.")
      : fit.length ? h("ol", { class: "list" }, list) : h("p", { class: "muted" }, "No replica can be promoted."), !runs && !down && lost];
}

/** The daemons and replicas that report the primary as down. */
function evidence(group) {
  const daemons = group.daemons.filter((daemon) => daemon.reports_down).length;
  const replicas = group.replicas.filter((replica) => !replica.linked).length;
  const line = (words, detail) => h("li", {}, mark("ok", ""), h("div", {}, h("p", {}, words), h("p", { class: "muted small" }, detail)));
  return [heading("Why it fails over"), h("ul", { class: "findings" },
    line(`${daemons} of ${group.daemons.length} daemons get no reply`, `${group.quorum} must agree, each after ${number(group.down_after_ms)} ms`),
    replicas > 0 && line(`${replicas} of ${group.replicas.length} replicas lost their link to it`, "by their last reports"))];
}

/** "If this is lost too": asks the daemon, which decides by the same rules. */
function whatIf(name) {
  const answer = h("p", { class: "small", role: "status" });
  const select = h("select", { id: "lost", onchange: async () => {
    if (!select.value) return answer.replaceChildren();
    try {
      answer.textContent = (await get(`/api/v1/groups/${encodeURIComponent(name)}/explanation?without=${encodeURIComponent(select.value)}`)).text;
    } catch (error) {
      answer.textContent = error.message;
    }
  } });
  let known = "";
  const offer = (group) => {
    const hosts = [...new Set([...group.replicas.map((replica) => replica.node.address), ...group.daemons.map((daemon) => daemon.address)].map((address) => address.replace(/:\d+$/, "")))];
    const all = hosts.length > 1 ? hosts.map((one) => [`host:${one}`, `host ${one}`])
      : [...group.replicas.map((replica) => [`node:${replica.node.address}`, replica.node.address]), ...group.daemons.map((daemon) => [`daemon:${daemon.address}`, `daemon ${daemon.address}`])];
    if (known === String(all)) return;
    known = String(all);
    select.replaceChildren(h("option", { value: "" }, "nothing else"), ...all.map(([value, label]) => h("option", { value }, label)));
  };
  return { offer, element: h("div", {}, h("div", { class: "what-if" }, h("label", { for: "lost" }, "If this is lost too"), select), answer) };
}

const forgetButton = (group, finding) =>
  finding.check === "stale-daemons" && h("button", { class: "button", type: "button", onclick: () => forget(group) }, "Forget it here …");

/** Whether strict mode protects the group. Doctor lists all reasons, with their remedies. */
function strict({ protection, writes, strict: facts }) {
  if (!protection) return [];
  const kind = { protected: "ok", not_protected: "at_risk" }[protection.state] || "unknown";
  const details = [["down", "not_primary"].includes(writes.state) && facts.refusal, facts.parked.length > 0 && `Parked: ${facts.parked.join(", ")}`].filter(Boolean);
  return [heading("Strict mode"), h("ul", { class: "findings strict" }, h("li", {}, mark(kind, ""), h("div", {},
    h("p", {}, protection.text[0].toUpperCase() + protection.text.slice(1)), details.map((detail) => h("p", { class: "muted small" }, detail)))))];
}

const backupLine = (kind, words, detail) =>
  h("li", {}, mark(kind, ""), h("div", {}, h("p", {}, words[0].toUpperCase() + words.slice(1)), detail && h("p", { class: "muted small" }, detail)));

/** What the follower of one store has reported last, and the command that restores a time. */
function follower({ state: kind, text, store, error, restorable, restorable_text: range, restore_command: command }) {
  const shown = { following: "ok", starting: "unknown" }[kind] || "at_risk";
  return [h("ul", { class: "findings backup" }, backupLine(shown, text, restorable ? `${store} can restore ${range}` : store), error && backupLine("at_risk", "its last error", error)),
    ...(restorable ? [restorableBar(restorable)] : []),
    ...(command ? [h("p", { class: "muted small" }, "To restore a time, without deleting a key, change --time. Or replace it with --before FLUSHALL:"), code(command)] : [])];
}

const followers = ({ followers: all = [] }) => (all.length ? [heading("Continuous backup", "as reported to this daemon"), ...all.flatMap(follower)] : []);

/** The newest snapshot, and the command that restores it. Doctor lists what is wrong with it. */
function backup({ text, snapshot, failures, restore_command: command }) {
  const verdict = snapshot?.verified?.result;
  const state = !snapshot ? "unknown" : verdict === "damaged" ? "at_risk" : verdict ? "ok" : "advice";
  return [heading("Backup", "as reported to this daemon"), h("ul", { class: "findings backup" },
    backupLine(state, text, snapshot && `${snapshot.name} in ${snapshot.store}, ${snapshot.server}${snapshot.encrypted ? ", encrypted" : ""}`),
    failures.map((failure) => backupLine("at_risk", `'${failure.command}' failed ${span(failure.age_ms)} ago`, failure.error))),
  ...(command ? [h("p", { class: "muted small" }, "To restore it, without deleting a key:"), code(command)] : [])];
}

export default function (main, name) {
  const [top, chart, left, right] = [h("div"), h("div"), h("div", { class: "left" }), h("aside")];
  const act = h("button", { class: "button", type: "button" }, "Switch over …");
  const set = h("button", { class: "button", type: "button" }, "Settings …");
  const pause = h("button", { class: "button", type: "button" }, "Pause …");
  main.append(h("p", { class: "crumbs" }, h("a", { href: "/" }, "Groups")), h("div", { class: "title-line" }, h("h1", {}, name), h("div", { class: "actions" }, act, pause, set)), top, chart, h("div", { class: "split" }, left, right));
  const lost = whatIf(name);
  let group = null;
  act.addEventListener("click", () => group && switchOver(group));
  pause.addEventListener("click", () => group && pauseOrResume(group));
  set.addEventListener("click", () => group && settings(group));

  function draw() {
    const refused = group.remedies.length > 0;
    const records = state.failovers.filter((record) => record.group === name);
    const running = records.find((record) => !record.result);
    top.replaceChildren(answers(QUESTIONS, [group.can_write, group.doing, group.advice]));
    const [candidates, loses] = choices(group);
    act.setAttribute("aria-disabled", String(!unlocked() || !candidates.length || !(loses || group.activity.state === "watching")));
    set.setAttribute("aria-disabled", String(!unlocked()));
    pause.setAttribute("aria-disabled", String(!unlocked()));
    pause.textContent = group.paused ? "Resume …" : "Pause …";
    const waits = group.paused && group.activity.state === "watching";
    chart.replaceChildren(...(running && !refused && !waits ? [heading(running.epoch ? `Failover ${running.epoch}` : "Failover", running.leader ? `running, led by ${running.leader}` : "running"), phases(running)] : []));
    const past = records.filter((record) => record.result).slice(0, 10);
    left.replaceChildren(heading("Topology"), topology(group), ...strict(group),
      ...(refused && group.replicas.length && group.replicas.every((replica) => replica.obstacle) ? [heading("Why no replica may be promoted"), obstacles(group)] : []),
      ...(past.length ? [heading("Failovers", "as this daemon saw them"), failoverTable(past)] : []), ...followers(group.backup), ...backup(group.backup));
    lost.offer(group);
    right.replaceChildren(...[refused ? remedies(group) : order(group, lost.element), !refused && (!waits && group.daemons.some((daemon) => daemon.reports_down) ? evidence(group) : findings(group.checkup, (finding) => forgetButton(group, finding)))].flat().filter(Boolean));
    main.classList.toggle("refused", refused);
  }

  let ended = false;
  async function load() {
    try {
      const next = await get(`/api/v1/groups/${encodeURIComponent(name)}`);
      if (ended) return;
      group = next;
      // A redraw would close the open menu or clear the selected text.
      if (document.activeElement?.id !== "lost" && !String(getSelection())) draw();
    } catch (error) {
      if (!group && !ended) top.replaceChildren(h("p", { class: "empty" }, error.message));
    }
  }
  load();
  const timer = setInterval(load, 1000);
  const stop = watch((groups) => { if (!groups || groups.includes(name)) load(); });
  return () => {
    ended = true;
    clearInterval(timer);
    stop();
    main.classList.remove("refused");
  };
}
