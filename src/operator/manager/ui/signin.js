// Signing in, and problems together with what solves them.

import { h, time } from "./dom.js";
import { request, token } from "./api.js";
import { button, dialog } from "./parts.js";
import { connect } from "./store.js";

/** The form for a token. The token is only kept if the API server accepts it. */
export function signInForm(done, ...buttons) {
  const input = h("input", { id: "token", type: "password", autocomplete: "off", required: true, "aria-describedby": "token-error" });
  const error = h("p", { id: "token-error", class: "error", role: "alert" });
  async function submit(event) {
    event.preventDefault();
    const bearer = input.value.trim();
    try {
      if (!/^[!-~]+$/.test(bearer)) throw new Error("This is no token: a token has only ASCII characters, and no spaces.");
      await request("session", { bearer });
    } catch (problem) {
      error.textContent = problem.message;
      return;
    }
    token.set(bearer);
    done();
    connect();
  }
  return h("form", { class: "sign-in", onsubmit: submit },
    h("p", { class: "muted" }, "The manager acts with your own rights in Kubernetes. This tab keeps the token until you close it."),
    h("label", { for: "token" }, "Kubernetes token"), input,
    h("p", { class: "muted small hint" }, "For a ServiceAccount: kubectl create token NAME. If a gateway signs you in, ", newTab("open it in a new tab"), "."),
    error, h("div", { class: "buttons" }, buttons, h("button", { class: "button primary", type: "submit" }, "Sign in")));
}

/** The form lies over the view, which keeps what was typed. */
export function signIn() {
  const close = () => box.close();
  const [box] = dialog("Sign in", signInForm(close, button("Cancel", close)));
}

const newTab = (words) => h("a", { class: "inline", href: "./", target: "_blank", rel: "noopener" }, words);

/** The sentence of a problem. If the user must sign in, the way to do that follows. */
export function explain(problem) {
  if (problem.kind === "unauthorized") return [problem.message, " ", h("button", { class: "link", type: "button", onclick: signIn }, "Sign in again …")];
  if (problem.kind === "login") return [problem.message, " ", newTab("Sign in in a new tab"), ", and come back."];
  return [problem.message];
}

/** Says that a polled value is missing or old. */
export const trouble = ({ problem, value, at }) =>
  problem && h("p", { class: "notice", "data-key": "trouble" }, explain(problem), value && ` This is the state at ${time(at)}.`);
