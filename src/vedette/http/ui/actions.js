// Actions. The token stays in the memory of this page, and only for a quarter of an hour.

import { h, mark, size } from "./dom.js";
import { checkToken } from "./store.js";

const TOKEN_LIFETIME = 15 * 60 * 1000;
let token = null;
let until = 0;

export const unlocked = () => token !== null && Date.now() < until;

function dialog(title, content, accept, send) {
  const error = h("p", { class: "error", role: "alert" });
  const button = h("button", { class: "button primary", type: "submit" }, accept);
  const form = h("form", { onsubmit: async (event) => {
    event.preventDefault();
    button.disabled = true;
    const problem = await send();
    button.disabled = false;
    if (problem) error.textContent = problem;
    else box.close();
  } }, h("h2", {}, title), content, error,
    h("div", { class: "buttons" }, h("button", { class: "button", type: "button", onclick: () => box.close() }, "Cancel"), button));
  const box = h("dialog", { "aria-label": title }, form);
  box.addEventListener("close", () => box.remove());
  document.body.append(box);
  box.showModal();
}

function show() {
  document.getElementById("unlock").textContent = unlocked() ? "Lock actions" : "Unlock actions";
}

export function unlock() {
  if (unlocked()) {
    token = null;
    return show();
  }
  const input = h("input", { type: "password", id: "token", autocomplete: "off", required: true, minlength: 32 });
  const local = ["localhost", "127.0.0.1", "[::1]"].includes(location.hostname);
  const note = local ? "It stays in this page’s memory for 15 minutes."
    : "Actions are only accepted from the daemon’s own host. Use an SSH tunnel or kubectl port-forward, and open this page on localhost.";
  dialog("Unlock actions", [h("p", { class: "muted" }, note), h("label", { for: "token" }, "Token from the file in ‘vedette admin-token-file’"), input], "Unlock", async () => {
    const problem = await checkToken(input.value.trim());
    if (problem) return problem;
    [token, until] = [input.value.trim(), Date.now() + TOKEN_LIFETIME];
    setTimeout(show, TOKEN_LIFETIME + 100);
    show();
  });
}

/** Sends an action. Returns the daemon's answer, with `problem` if it has failed. */
async function request(group, method, what, body) {
  try {
    const response = await fetch(`/api/v1/groups/${encodeURIComponent(group.group)}/${what}`, {
      method, body: JSON.stringify(body),
      headers: { authorization: `Bearer ${token}`, "if-match": `"${group.epoch}"`, "content-type": "application/json" },
    });
    if (response.ok) return response.status === 200 ? await response.json() : {};
    const problem = await response.json();
    if (response.status === 401) {
      token = null;
      show();
    }
    return { ...problem, problem: `${problem.title}: ${problem.detail.replace(/^ERR /, "")}` };
  } catch (error) {
    return { problem: `The daemon did not answer, so the result is unknown: ${error.message}` };
  }
}

/** Sends an action. Returns what is wrong, or null. */
const send = async (group, method, what, body) => (await request(group, method, what, body)).problem ?? null;

const missed = (answer) => answer.missed.map((daemon) => `${daemon.address}: ${daemon.why}.`).join(" ");

const line = (state, title, detail) => h("li", {}, mark(state, ""), h("div", {}, h("p", {}, title), h("p", { class: "muted small" }, detail)));
const field = (id, label, input) => [h("label", { for: id }, label), input];
const behind = (replica) => (replica.behind === null ? "" : `, ${size(replica.behind)} behind`);

/** Replicas that the user can promote by accepting the loss of writes. */
const LOSSY = ["priority_zero", "link_broken", "lacks_data"];

/** A box that must be ticked before the dialog is accepted. */
const consent = (id, words) => h("label", { for: id }, h("input", { id, type: "checkbox", required: true, class: "tick" }), ` ${words}`);

/** What a switchover can promote, and whether that loses writes. */
export function choices(group) {
  const fit = group.replicas.filter((replica) => !replica.obstacle);
  const isHeld = Boolean(group.strict?.refusal) || (Boolean(group.paused) && group.activity.state === "watching");
  const waits = isHeld && ["down", "not_primary"].includes(group.writes.state);
  if (fit.length || (group.activity.state === "watching" && !waits)) return [fit, waits];
  return [group.replicas.filter((replica) => LOSSY.includes(replica.obstacle.reason)), true];
}

let checking = false;

export async function switchOver(group) {
  const [replicas, down] = choices(group);
  if (!unlocked()) return unlock();
  if (checking || !replicas.length || !(down || group.activity.state === "watching")) return;
  // The dialog promises that no write is lost only if the primary has just agreed to hold them back.
  checking = true;
  const check = down ? {} : await request(group, "POST", "switchovers", { dry_run: true });
  checking = false;
  const unheld = check.type === "/api/v1/problems/loses-writes";
  const clients = group.primary.server.clients;
  const to = h("select", { id: "to" }, replicas.map((replica, index) =>
    h("option", { value: replica.node.address }, `${replica.node.address}${behind(replica)}${index || down ? "" : " (the best)"}`)));
  const reason = h("input", { id: "reason", maxlength: 1000, autocomplete: "off" });
  let loss = line("ok", "No write is lost", "Writes wait for some milliseconds, never for more than 1 s. A switchover that needs longer is undone.");
  if (down && group.strict?.in_force) loss = line("at_risk", "Confirmed writes can be lost", "The promises of strict mode are void for this failover.");
  else if (down) loss = line("at_risk", "Writes are lost", "The primary is down, and this replica lacks what it wrote last.");
  else if (unheld) loss = line("at_risk", "Writes are lost", check.detail);
  else if (check.problem) loss = line("at_risk", "The check has failed", check.problem);
  const notes = [loss, !down && line("advice", "Clients reconnect", clients === null ? "The old primary closes their connections." : `The old primary closes ${clients} connections.`)];
  dialog(`Switch ${group.group} over?`, [
    h("p", {}, `${group.primary.address} is the primary.`), field("to", "New primary", to), h("ul", { class: "findings" }, notes),
    field("reason", "Reason, kept in the history", reason), unheld && consent("accept-loss", "I accept the loss of writes")], "Switch over",
  () => send(group, "POST", "switchovers", { to: to.value, reason: reason.value, accept_loss: down || unheld }));
}

/** Pauses automatic failovers, or ends the pause. Doctor lists the daemons that have not confirmed a pause. */
export function pauseOrResume(group) {
  if (!unlocked()) return unlock();
  if (group.paused) {
    return dialog(`Resume ${group.group}?`, h("p", {}, "Automatic failovers are on again, on all daemons. If the primary is down, it is replaced now."),
      "Resume", () => send(group, "POST", "resumptions", {}));
  }
  const minutes = h("input", { id: "minutes", type: "number", min: 1, max: 7 * 24 * 60, required: true, value: 30 });
  dialog(`Pause ${group.group}?`, [h("p", {}, "No daemon replaces the primary during the pause, even if it is down. A switchover still works."),
    field("minutes", "Length of the pause, in minutes", minutes)], "Pause",
  () => send(group, "POST", "pauses", { seconds: Number(minutes.value) * 60 }));
}

const SETTINGS = [
  ["quorum", "Daemons that must agree that the primary is down"], ["down_after_ms", "Down after, in ms without a reply"],
  ["failover_timeout_ms", "Time for a failover, in ms"], ["parallel_syncs", "Replicas that synchronize at the same time"],
];

export function settings(group) {
  if (!unlocked()) return unlock();
  const inputs = SETTINGS.map(([name, label]) => [name, label, h("input", { id: name, type: "number", min: 1, required: true, value: group[name] })]);
  const [quorum, warning] = [inputs[0][2], h("div")];
  const high = () => Number(quorum.value) > group.daemons.length;
  const warn = () => warning.replaceChildren(...(high() ? [consent("high-quorum", `I accept that no failover can begin: the number of daemons is ${group.daemons.length}`)] : []));
  quorum.addEventListener("input", warn);
  warn();
  dialog(`Settings of ${group.group}`, [h("p", { class: "muted" }, "Changed values go to all daemons of the group. Without a change, all values do."),
    inputs.map(([name, label, input]) => field(name, label, input)), warning], "Save", async () => {
    // Unchanged values are sent to all daemons only if nothing was changed: this repeats a change that one has missed.
    const changed = inputs.filter(([name, , input]) => Number(input.value) !== group[name]);
    const values = Object.fromEntries((changed.length ? changed : inputs).map(([name, , input]) => [name, Number(input.value)]));
    const answer = await request(group, "PATCH", "settings", { ...values, accept_high_quorum: high() });
    return answer.problem ?? (answer.missed.length ? `Saved, but not on all daemons. ${missed(answer)} Save again when they accept it.` : null);
  });
}

export function forget(group) {
  if (!unlocked()) return unlock();
  dialog("Forget the members that are gone?", h("p", {}, "The daemon of this page forgets the replicas and daemons that have been down for an hour. If one comes back, it is found again."),
    "Forget", () => send(group, "POST", "resets", {}));
}
