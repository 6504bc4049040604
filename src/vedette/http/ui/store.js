// What the page knows: the rows of all groups from the event stream, and the failovers.

import { setClock } from "./dom.js";

export const state = { rows: new Map(), fleet: null, version: "", live: false, lastAt: 0, last: new Map(), failovers: [],
  /** Why failovers may be missing. Null if the list is complete. */
  historyProblem: "The failovers are being read." };

const listeners = new Set();
/** Calls `listener` after each change. Returns a function that ends this. */
export function watch(listener) {
  listeners.add(listener);
  return () => listeners.delete(listener);
}
const notify = (groups) => listeners.forEach((listener) => listener(groups));

export async function get(path) {
  const response = await fetch(path, { headers: { accept: "application/json" } });
  const body = await response.json();
  if (!response.ok) throw new Error(body.detail || response.statusText);
  // A view can have its answer before the stream has sent the daemon's clock.
  if (!state.live && body.now) setClock(body.now);
  return body;
}

/** Asks the daemon whether a token allows actions. Returns what is wrong, or null. */
export async function checkToken(token) {
  if (/[^ -~]/.test(token)) return "The token is wrong: it has characters other than ASCII.";
  try {
    const response = await fetch("/api/v1/token-checks", { method: "POST", headers: { authorization: `Bearer ${token}` } });
    if (response.ok) return null;
    const problem = await response.json();
    return response.status === 401 ? `${problem.title}.` : `${problem.title}: ${problem.detail}`;
  } catch {
    return "The daemon doesn’t answer, so the token can’t be checked.";
  }
}

let retry = null;
async function loadFailovers() {
  const { problem } = await get("/api/v1/history");
  // The daemon refuses to send an empty list while it can't read its history.
  state.failovers = await get("/api/v1/failovers").catch((error) => (problem ? [] : Promise.reject(error)));
  state.historyProblem = problem;
  // No event says that the history can be read again.
  clearTimeout(retry);
  if (problem) retry = setTimeout(failoversChanged, 5000);
  state.last = new Map();
  for (const record of state.failovers) if (!state.last.has(record.group)) state.last.set(record.group, record);
}

let due = null;
/** Several changes at once need one request. */
function failoversChanged() {
  due ??= setTimeout(async () => {
    due = null;
    try {
      await loadFailovers();
    } catch (error) {
      // The next change tries again.
      state.historyProblem = `The failovers can’t be loaded: ${error.message}`;
    }
    notify(null);
  }, 100);
}

export function connect() {
  const stream = new EventSource("/api/v1/events");
  const take = (event) => {
    const data = JSON.parse(event.data);
    setClock(data.now);
    Object.assign(state, { live: true, lastAt: Date.now(), fleet: data.fleet });
    return data;
  };
  stream.addEventListener("snapshot", (event) => {
    const data = take(event);
    state.version = data.version;
    state.rows = new Map(data.rows.map((row) => [row.group, row]));
    failoversChanged();
    notify(null);
  });
  stream.addEventListener("change", (event) => {
    const data = take(event);
    for (const row of data.rows) state.rows.set(row.group, row);
    for (const group of data.gone) state.rows.delete(group);
    failoversChanged();
    notify(data.rows.map((row) => row.group));
  });
  stream.addEventListener("error", () => {
    if (state.live) state.lastAt = Date.now();
    state.live = false;
    notify([]);
    // The browser gives up after an error response, such as one during a restart of the daemon.
    if (stream.readyState === EventSource.CLOSED) setTimeout(connect, 1000);
  });
}
