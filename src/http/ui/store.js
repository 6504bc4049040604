// What the page knows: the rows of all groups from the event stream, and the failovers.

import { setClock } from "./dom.js";

export const state = { rows: new Map(), fleet: null, version: "", live: false, lastAt: 0, last: new Map(), failovers: [] };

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
  return body;
}

async function loadFailovers() {
  state.failovers = await get("/api/v1/failovers");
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
      notify(null);
    } catch { /* The next change tries again. */ }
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
