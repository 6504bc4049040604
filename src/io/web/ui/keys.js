// The keyboard: the search, moving between rows, and changing the view.

import { h } from "./dom.js";

function help(views) {
  const all = [
    ["/", "find a group"], ["j k", "next, previous; in a list also ↓ ↑"], ["Enter", "open"],
    ...Object.entries(views).map(([key, [name]]) => [`g ${key}`, name]), ["Esc", "close, or leave the search"], ["?", "these keys"],
  ];
  const dialog = h("dialog", { class: "keys-dialog", "aria-label": "Keys" },
    h("h2", {}, "Keys"),
    h("dl", {}, all.map(([key, what]) => [h("dt", {}, key.split(" ").map((one) => h("kbd", {}, one))), h("dd", {}, what)])),
    h("form", { method: "dialog" }, h("button", { class: "button" }, "Close")));
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}

function move(step) {
  const links = [...document.querySelectorAll("main .row a:first-of-type")];
  const at = links.indexOf(document.activeElement);
  (links[at + step] || links[at === -1 ? 0 : at])?.focus();
}

/** `views` has the name and the address of each view, by the key that follows "g". `go` opens an address. */
export default function (search, views, go) {
  let before = "";
  document.addEventListener("keydown", (event) => {
    if (event.metaKey || event.ctrlKey || event.altKey || document.querySelector("dialog[open]")) return;
    if (event.target === search && event.key === "Escape") {
      search.value = "";
      search.dispatchEvent(new Event("input"));
      search.blur();
      return;
    }
    // Elsewhere the arrows scroll the page.
    const arrow = (event.target === search || event.target.matches(".row a")) && { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (arrow) {
      event.preventDefault();
      return move(arrow);
    }
    if (event.target.matches("input, select, textarea")) return;
    const second = before === "g" && views[event.key];
    before = event.key;
    if (second) {
      before = "";
      go(second[1]);
    } else if (event.key === "/") {
      event.preventDefault();
      search.focus();
    } else if (event.key === "?") help(views);
    else if (event.key === "j" || event.key === "k") move(event.key === "j" ? 1 : -1);
  });
}
