// The entry: shows the view that the address names after "#", and the parts that all views share.

import { h, tick, time } from "./dom.js";
import keys from "./keys.js";
import activity from "./activity.js";
import { key, token } from "./api.js";
import backups from "./backups.js";
import create from "./create.js";
import group from "./group.js";
import groups from "./groups.js";
import { morph } from "./morph.js";
import { explain, signInForm } from "./signin.js";
import { connect, state, successive, watch } from "./store.js";

const [main, search, offline, sign] = ["main", "search", "offline", "sign"].map((id) => document.getElementById(id));
const forever = new AbortController().signal;
const nextView = successive(forever);

/** Returns the entry of the navigation, the title, and a function that fills `main` until its signal aborts. */
function route() {
  const [path, parameters] = location.hash.slice(2).split("?");
  const query = Object.fromEntries(new URLSearchParams(parameters));
  // Names of Kubernetes objects need no escapes.
  const [view, namespace, name] = path.split("/");
  if (view === "groups" && namespace && name) return ["groups", name, (signal) => group(main, signal, { namespace, name })];
  if (view === "new") return ["groups", "New group", (signal) => create(main, signal, query)];
  if (view === "backups") return ["backups", "Backups", (signal) => backups(main, signal, query)];
  if (view === "activity") return ["activity", "Activity", (signal) => activity(main, signal, query)];
  return ["groups", "Groups", (signal) => groups(main, signal, search)];
}

/** What `main` shows: "views", "sign-in", or the sentence of the problem that prevents both. */
let stage = null;
function currentStage() {
  if (state.session) return "views";
  return state.problem?.kind === "unauthorized" ? "sign-in" : state.problem?.message ?? null;
}

function show() {
  const signal = nextView();
  const [view, title, begin] = route();
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  for (const link of document.querySelectorAll("nav a")) link.ariaCurrent = link.dataset.view === view ? "page" : null;
  document.title = `${title} – vedette`;
  main.replaceChildren();
  stage = currentStage();
  if (stage === "views") begin(signal);
  else if (stage === "sign-in") {
    main.append(h("h1", {}, "Sign in"), signInForm(() => {}));
    main.querySelector("input").focus();
  } else if (stage) main.append(h("h1", {}, "The groups can’t be shown"), h("p", { class: "notice", role: "alert" }, explain(state.problem)));
}

/** Moves the key of `vedette ui` from the address to the storage. Returns whether there was one. */
function takeKey() {
  const found = /^#key=([\w-]+)$/.exec(location.hash);
  if (!found) return false;
  key.set(found[1]);
  token.set(null);
  history.replaceState(null, "", "#/");
  return true;
}

function frame() {
  const { session, problem, lastAt } = state;
  if (stage !== currentStage()) show();
  offline.hidden = !session || !(problem || state.isUnattended);
  if (problem) morph(offline, session && explain(problem), lastAt > 0 && ` Not live: this is the state at ${time(lastAt)}.`);
  else morph(offline, state.isUnattended && "No active operator answers. The states of the groups are unknown, and changes may wait. Failovers go on.");
  const whose = session ? [session.user, session.context && `at ${session.context}`].filter(Boolean).join(" ") : "";
  morph(document.getElementById("whose"), h("span", { title: whose }, whose), state.rows && !problem && ", live");
  morph(document.getElementById("version"), `vedette ${session?.version ?? ""}`);
  sign.hidden = !session || !token.get();
}

addEventListener("hashchange", () => {
  if (takeKey()) connect();
  scrollTo(0, 0);
  main.focus({ preventScroll: true });
  show();
});
// Its address would name a view.
document.querySelector(".skip").addEventListener("click", (event) => {
  event.preventDefault();
  main.focus();
});
document.getElementById("find").addEventListener("submit", (event) => {
  event.preventDefault();
  document.querySelector(".row a")?.click();
});
search.addEventListener("input", () => {
  if (!search.value || main.querySelector(".groups")) return;
  history.pushState(null, "", "#/");
  show();
});
sign.addEventListener("click", () => {
  token.set(null);
  location.reload();
});
keys(search, { g: ["groups", "#/"], n: ["new group", "#/new"], b: ["backups", "#/backups"], a: ["activity", "#/activity"] }, (to) => { location.hash = to; });

takeKey();
watch(forever, frame);
setInterval(tick, 200);
connect();
