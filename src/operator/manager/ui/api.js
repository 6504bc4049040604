// Requests to the manager. Every failure becomes a Problem with a sentence for the user.

import { stored } from "./storage.js";

/** The Kubernetes token that the user has pasted. */
export const token = stored("sessionStorage", "token");
/** The key in the address that `vedette ui` prints. All tabs share it. */
export const key = stored("localStorage", "key");

const TIMEOUT = 40000;
/** The stream has a ping every 10 s. */
const SILENCE = 25000;

/** `kind` is the end of the API's problem type, or "login" or "unanswered" if the answer isn't the manager's. */
export class Problem extends Error {
  constructor(kind, detail, errors = []) {
    super(detail);
    Object.assign(this, { kind, errors });
  }
}

const fromBody = (body) => new Problem(body.type.split("/").pop(), body.detail, body.errors || []);
const unanswered = () => new Problem("unanswered", "The manager doesn’t answer.");

async function failure(response) {
  const body = await response.json().catch(() => null);
  if (typeof body?.type === "string" && typeof body.detail === "string") return fromBody(body);
  // A gateway redirects to its login page, refuses, or sends that page in place of the answer.
  if (response.type === "opaqueredirect" || response.ok || [401, 403].includes(response.status)) {
    return new Problem("login", "The gateway in front of the manager asks you to sign in again.");
  }
  return new Problem("unanswered", `The gateway in front of the manager answered with the status ${response.status}.`);
}

async function send(path, { body, signal, accept, bearer = token.get() ?? key.get() }) {
  const headers = { accept, ...(bearer && { authorization: `Bearer ${bearer}` }), ...(body && { "content-type": "application/json" }) };
  const options = { method: body ? "POST" : "GET", body: body && JSON.stringify(body), headers, signal, redirect: "manual", cache: "no-store" };
  const response = await fetch(`api/v1/${path}`, options).catch(() => Promise.reject(unanswered()));
  if (!response.ok || !response.headers.get("content-type")?.startsWith(accept)) throw await failure(response);
  return response;
}

/** A GET, or with `body` a POST. `bearer` replaces the stored token. */
export async function request(path, { body, bearer } = {}) {
  const response = await send(path, { body, bearer, accept: "application/json", signal: AbortSignal.timeout(TIMEOUT) });
  return response.json().catch(() => Promise.reject(unanswered()));
}

/** Calls `take(name, data)` for each event, until the stream ends. EventSource can't send a token. */
export async function stream(path, signal, take) {
  const silent = new AbortController();
  let timer = setTimeout(() => silent.abort(), SILENCE);
  let hasEvent = false;
  try {
    const response = await send(path, { accept: "text/event-stream", signal: AbortSignal.any([signal, silent.signal]) });
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (;;) {
      const { done, value } = await reader.read().catch(() => Promise.reject(unanswered()));
      if (done) return;
      hasEvent = true;
      clearTimeout(timer);
      timer = setTimeout(() => silent.abort(), SILENCE);
      const events = (rest + value).split("\n\n");
      rest = events.pop();
      for (const event of events) {
        const lines = event.split("\n");
        const field = (name) => lines.filter((line) => line.startsWith(name)).map((line) => line.slice(name.length).trim()).join("\n");
        const [name, data] = [field("event:"), field("data:")];
        if (name === "problem") throw fromBody(JSON.parse(data));
        if (data) take(name, JSON.parse(data));
      }
    }
  } catch (problem) {
    if (!silent.signal.aborted || hasEvent) throw problem;
    throw new Problem("unanswered", "The list of groups doesn’t arrive. If a gateway collects answers before it passes them on, turn that off for api/v1/events.");
  } finally {
    clearTimeout(timer);
    silent.abort();
  }
}

/** A path from its parts, and a query from the values that aren't empty. */
export function address(parts, query = {}) {
  const search = String(new URLSearchParams(Object.entries(query).filter(([, value]) => value)));
  return parts.map(encodeURIComponent).join("/") + (search && `?${search}`);
}

export const groupPath = ({ namespace, name }, ...more) => address(["namespaces", namespace, "groups", name, ...more]);
export const rightsPath = ({ namespace, name }) => address(["namespaces", namespace, "rights"], { name });

/** The address of a view of this page. */
export const link = (parts, query) => `#/${address(parts, query)}`;
export const groupLink = ({ namespace, name }) => link(["groups", namespace, name]);
