// What the page knows: the session, the rows of all groups from the event stream, and values that views poll.

import { request, address, stream } from "./api.js";
import { stored } from "./storage.js";

export const state = {
  session: null,
  /** The groups by `keyOf`. Null until the first list. */
  rows: null,
  /** The only namespaces that are shown. Null if all are. */
  namespaces: null,
  /** Whether it is known that no operator is active. */
  isUnattended: false,
  /** Why the rows aren't live, or null. */
  problem: null,
  /** The time of the last event. */
  lastAt: 0,
};

export const keyOf = ({ namespace, name }) => `${namespace}/${name}`;

/** Namespaces that a user who may not list all has added. */
export const added = stored("localStorage", "namespaces");
/** The path of a list, with these namespaces. */
export const listPath = (parts, query) => address(parts, { namespaces: added.get()?.join(","), ...query });

let skew = 0;
/** The time by the manager's clock. */
export const now = () => Date.now() - skew;

const events = new EventTarget();
/** Calls `listener` with the keys of the groups that have changed, until `signal` aborts. */
export const watch = (signal, listener) => events.addEventListener("change", (event) => listener(event.detail), { signal });
/** Calls `listener` when requests work again, or are sent with another identity. */
export const onReturn = (signal, listener) => events.addEventListener("return", listener, { signal });

let changed = null;
/** Several changes at once need one redraw. */
function notify(keys = []) {
  if (!changed) {
    changed = new Set();
    setTimeout(() => {
      const detail = changed;
      changed = null;
      events.dispatchEvent(new CustomEvent("change", { detail }));
    }, state.lastAt ? 40 : 0);
  }
  for (const key of keys) changed.add(key);
}

function take(name, data) {
  if (name === "list") {
    const before = state.rows?.keys() ?? [];
    state.rows = new Map(data.groups.map((row) => [keyOf(row), row]));
    state.namespaces = data.namespaces;
    state.isUnattended = data.is_unattended;
    notify([...before, ...state.rows.keys()]);
  } else if (name === "group") {
    state.rows.set(keyOf(data), data);
    notify([keyOf(data)]);
  } else if (name === "deleted" && state.rows.get(keyOf(data))?.uid === data.uid) {
    state.rows.delete(keyOf(data));
    notify([keyOf(data)]);
  } else notify();
  if (data.now) skew = Date.now() - data.now;
  if (state.problem) events.dispatchEvent(new Event("return"));
  Object.assign(state, { problem: null, lastAt: Date.now() });
}

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
let connection = new AbortController();

async function follow(signal) {
  let pause = 1000;
  while (!signal.aborted) {
    const earliest = sleep(pause);
    try {
      const session = await request("session");
      if (signal.aborted) return;
      state.session = session;
      notify();
      await stream(listPath(["events"]), signal, take);
      pause = 1000;
    } catch (problem) {
      if (signal.aborted) return;
      state.problem = problem;
      notify();
      pause = Math.min(pause * 2, 5000);
    }
    await earliest;
  }
}

/** Starts the stream again, and lets all views ask again. */
export function connect() {
  connection.abort();
  connection = new AbortController();
  follow(connection.signal);
  events.dispatchEvent(new Event("return"));
}

// A browser opens at most six connections to a host, so a hidden tab gives up its stream.
document.addEventListener("visibilitychange", () => (document.hidden ? connection.abort() : connect()));

/**
 * Polls a path until `signal` aborts, and calls `draw` after each answer. `interval` is in ms, or a function of the value.
 * After a failure the old `value` stays, with `problem` and its time `at`, unless the user may no longer see it.
 */
export function poll(signal, path, interval, draw) {
  const source = { value: null, problem: null, at: 0, reload };
  let [timer, isRunning, isDue] = [0, false, false];
  async function reload() {
    if (signal.aborted) return;
    isDue = isRunning;
    if (isRunning) return;
    clearTimeout(timer);
    isRunning = true;
    try {
      Object.assign(source, { value: await request(typeof path === "function" ? path() : path), problem: null, at: Date.now() });
    } catch (problem) {
      source.problem = problem;
      if (["forbidden", "not-found"].includes(problem.kind)) source.value = null;
    }
    isRunning = false;
    if (signal.aborted) return;
    const wait = typeof interval === "function" ? interval(source.value) : interval;
    timer = setTimeout(() => document.hidden || reload(), isDue ? 100 : source.problem ? Math.min(wait, 5000) : wait);
    draw();
  }
  onReturn(signal, reload);
  reload();
  return source;
}

/** Returns a function that makes signals. Each one aborts with `signal`, or when the next one is made. */
export function successive(signal) {
  let current = new AbortController();
  return () => {
    current.abort();
    current = new AbortController();
    return AbortSignal.any([signal, current.signal]);
  };
}
