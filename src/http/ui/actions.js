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

/** Sends an action. Returns what is wrong, or null. */
async function send(group, method, what, body) {
  const response = await fetch(`/api/v1/groups/${encodeURIComponent(group.group)}/${what}`, {
    method, body: JSON.stringify(body),
    headers: { authorization: `Bearer ${token}`, "if-match": `"${group.epoch}"`, "content-type": "application/json" },
  });
  if (response.ok) return null;
  const problem = await response.json();
  if (response.status === 401) {
    token = null;
    show();
  }
  return `${problem.title}: ${problem.detail}`;
}

const line = (state, title, detail) => h("li", {}, mark(state, ""), h("div", {}, h("p", {}, title), h("p", { class: "muted small" }, detail)));
const field = (id, label, input) => [h("label", { for: id }, label), input];
const behind = (replica) => (replica.behind === null ? "" : `, ${size(replica.behind)} behind`);

/** Replicas that the user can promote by accepting the loss of writes. */
const LOSSY = ["priority_zero", "link_broken", "lacks_data"];

/** What a switchover can promote, and whether that loses writes. */
export function choices(group) {
  const fit = group.replicas.filter((replica) => !replica.obstacle);
  if (fit.length || group.activity.state === "watching") return [fit, false];
  return [group.replicas.filter((replica) => LOSSY.includes(replica.obstacle.reason)), true];
}

export function switchOver(group) {
  const [replicas, loses] = choices(group);
  if (!unlocked()) return unlock();
  if (!replicas.length || !(loses || group.activity.state === "watching")) return;
  const clients = group.primary.server.clients;
  const to = h("select", { id: "to" }, replicas.map((replica, index) =>
    h("option", { value: index || loses ? replica.node.address : "" }, `${replica.node.address}${behind(replica)}${index || loses ? "" : " (the best)"}`)));
  const reason = h("input", { id: "reason", maxlength: 1000, autocomplete: "off" });
  const notes = loses
    ? [line("at_risk", "Writes are lost", "The primary is down, and this replica lacks what it wrote last.")]
    : [line("ok", "No write is lost", "Writes wait for some milliseconds, never for more than 1 s. A switchover that needs longer is undone."),
      line("advice", "Clients reconnect", clients === null ? "The old primary closes their connections." : `The old primary closes ${clients} connections.`)];
  dialog(`Switch ${group.group} over?`, [
    h("p", {}, `${group.primary.address} is the primary.`), field("to", "New primary", to), h("ul", { class: "findings" }, notes),
    field("reason", "Reason, kept in the history", reason)], "Switch over",
  () => send(group, "POST", "switchovers", { to: to.value || null, reason: reason.value, accept_loss: loses }));
}

const SETTINGS = [
  ["quorum", "Daemons that must agree that the primary is down"], ["down_after_ms", "Down after, in ms without a reply"],
  ["failover_timeout_ms", "Time for a failover, in ms"], ["parallel_syncs", "Replicas that synchronize at the same time"],
];

export function settings(group) {
  if (!unlocked()) return unlock();
  const inputs = SETTINGS.map(([name, label]) => [name, label, h("input", { id: name, type: "number", min: 1, required: true, value: group[name] })]);
  dialog(`Settings of ${group.group}`, [h("p", { class: "muted" }, "They apply to the daemon of this page. Set the others to the same values."),
    inputs.map(([name, label, input]) => field(name, label, input))], "Save", async () => {
    const changed = inputs.filter(([name, , input]) => Number(input.value) !== group[name]);
    return changed.length ? send(group, "PATCH", "settings", Object.fromEntries(changed.map(([name, , input]) => [name, Number(input.value)]))) : null;
  });
}

export function forget(group) {
  if (!unlocked()) return unlock();
  dialog("Forget the members that are gone?", h("p", {}, "The daemon of this page forgets the replicas and daemons that have been down for an hour. If one comes back, it is found again."),
    "Forget", () => send(group, "POST", "resets", {}));
}
