// The entry: shows the view that the path names, and the parts that all views share.

import { span, tick } from "./dom.js";
import { connect, state, watch } from "./store.js";
import { unlock } from "./actions.js";
import keys from "./keys.js";
import groups from "./groups.js";
import group from "./group.js";
import { list, one } from "./failovers.js";
import doctor from "./doctor.js";

const main = document.getElementById("main");
const search = document.getElementById("search");
let end = () => {};

/** Each view fills `main`, and returns a function that ends it. */
function route() {
  const [view, name, epoch] = location.pathname.split("/").slice(1).map(decodeURIComponent);
  if (view === "groups") return ["groups", () => group(main, name)];
  if (view === "failovers") return ["failovers", () => (name ? one(main, name, epoch) : list(main))];
  if (view === "doctor") return ["doctor", () => doctor(main)];
  if (state.rows.size === 1) return ["groups", () => group(main, [...state.rows.keys()][0])];
  return ["groups", () => groups(main, search)];
}

function show() {
  end();
  const [view, begin] = route();
  for (const link of document.querySelectorAll("nav a")) {
    if (link.dataset.view === view) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  main.replaceChildren();
  end = begin() || (() => {});
}

export function go(path) {
  history.pushState(null, "", path);
  show();
  scrollTo(0, 0);
  main.focus({ preventScroll: true });
}

addEventListener("popstate", show);
document.addEventListener("click", (event) => {
  const link = event.target.closest("a[href^='/']");
  if (!link || event.defaultPrevented || event.button || event.metaKey || event.ctrlKey || event.shiftKey || link.hasAttribute("data-plain")) return;
  event.preventDefault();
  go(link.getAttribute("href"));
});

document.getElementById("find").addEventListener("submit", (event) => {
  event.preventDefault();
  document.querySelector(".row a")?.click();
});
search.addEventListener("input", () => {
  if (location.pathname !== "/") {
    history.pushState(null, "", "/");
    show();
  }
});

keys(search, { g: ["groups", "/"], f: ["failovers", "/failovers"], d: ["doctor", "/doctor"] }, go);

document.getElementById("unlock").addEventListener("click", unlock);

function frame() {
  const offline = document.getElementById("offline");
  offline.hidden = state.live || !state.lastAt;
  if (!offline.hidden) {
    const at = new Date(state.lastAt).toLocaleTimeString("en-GB");
    offline.textContent = `No connection for ${span(Date.now() - state.lastAt)}. This is the state at ${at}.`;
  }
  document.getElementById("whose").textContent = `View of ${location.host}${state.live ? ", live" : ""}`;
  const advised = [...state.rows.values()].filter((row) => row.status === "advice" || row.status === "at_risk").length;
  const count = document.getElementById("advice");
  count.hidden = !advised;
  count.textContent = advised;
  count.setAttribute("aria-label", `${advised} groups with findings`);
  document.getElementById("version").textContent = `vedette ${state.version}`;
  // A background tab shows what is wrong.
  const lost = [...state.rows.values()].filter((row) => !row.writable && row.status !== "unknown").map((row) => row.group);
  const more = lost.length > 3 ? ` and ${lost.length - 3} more` : "";
  document.title = lost.length ? `No primary: ${lost.slice(0, 3).join(", ")}${more}` : "vedette";
}

let first = true;
watch(() => {
  frame();
  // With a single group, "/" shows that group. The number of groups is unknown until the first snapshot.
  if (first && location.pathname === "/") show();
  first = false;
});
setInterval(() => {
  tick();
  if (!state.live) frame();
}, 100);
show();
connect();
