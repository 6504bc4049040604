// The rule of all forms: a dry run comes first, and only the request whose outcome is on the screen can be sent.

import { h } from "./dom.js";
import { Problem, request } from "./api.js";
import { input } from "./fields.js";
import { morph } from "./morph.js";
import { TONE_MARKS, button, copy, diff, line } from "./parts.js";
import { explain } from "./signin.js";
import { onReturn } from "./store.js";

/** The pause in typing after which the dry run starts, in ms. */
const PAUSE = 250;

function outcomeView(outcome, showsDiff) {
  const manager = outcome.managed_by;
  return [
    h("ul", { class: "findings" }, outcome.consequences.map(({ text, tone }) => line(TONE_MARKS[tone] ?? "advice", text))),
    showsDiff && outcome.diff && [diff(outcome.diff), manager && h("p", {}, copy(`Copy the diff for ${manager}`, outcome.diff))],
  ];
}

/**
 * Connects `form` with the dry run. Returns the element with the outcome and the buttons, and `refresh`.
 * - `inputs`: the form's `fields`. `read()` returns { path, body }, or throws a Problem.
 * - `obstacle()`: why nothing can be sent, or null. Call `refresh` when it may have changed.
 * - `name`: what the user types to confirm. `reload()`: loads the group after another change overtook this one.
 * - `done(outcome)` follows the real request.
 */
export function previewed(form, signal, { inputs, read, obstacle, accept, cancel, name, reload, done, showsDiff = true }) {
  // Each edit makes a new attempt. A late reply changes only its own attempt, which is no longer shown.
  let attempt = {};
  let [timer, isSending] = [0, false];
  const confirm = input({ name: "confirm", label: `Type ‘${name}’ to confirm` });
  const [result, message] = [h("div", { class: "outcome", "aria-live": "polite" }), h("div", { id: "verdict", class: "verdict", role: "status" })];
  const submit = h("button", { class: "button primary", type: "submit", "aria-describedby": "verdict" }, accept);
  const isConfirmed = () => !attempt.outcome?.needs_confirm || confirm.control.value.trim() === name;
  const canSend = () => Boolean(attempt.outcome) && !attempt.problem && !isSending && !obstacle() && isConfirmed();

  function verdict(unplaced) {
    const { problem, outcome } = attempt;
    const quiet = (words) => h("p", { class: "muted" }, words);
    if (isSending) return quiet("Sending …");
    if (obstacle()) return h("p", { class: "error" }, obstacle());
    if (!problem) return !outcome && quiet("Checking with the API server …");
    if (problem.kind === "incomplete") return quiet(problem.message);
    if (problem.errors.length) return h("p", { class: "error" }, unplaced.map((error) => error.detail).join(" ") || "Correct the marked field.");
    const again = problem.kind === "overtaken" && reload ? "Check against the new version" : "Check again";
    return h("p", { class: "error" }, explain(problem), " ", problem.kind !== "unauthorized" && h("button", { class: "link", type: "button", onclick: retry }, again));
  }

  function draw() {
    // The old outcome stays, dimmed, until the next one arrives: the form would jump at each key.
    const isChecking = !attempt.outcome && !attempt.problem;
    result.classList.toggle("old", isChecking);
    if (!isChecking) {
      morph(result, attempt.outcome && outcomeView(attempt.outcome, showsDiff));
      confirm.element.hidden = !attempt.outcome?.needs_confirm;
    }
    morph(message, verdict(inputs.complain(attempt.problem?.errors ?? [])));
    submit.setAttribute("aria-disabled", String(!canSend()));
  }

  function check(pause = 0) {
    if (isSending) return;
    clearTimeout(timer);
    const own = (attempt = {});
    timer = setTimeout(async () => {
      try {
        if (signal.aborted) return;
        Object.assign(own, read());
        own.outcome = await request(`${own.path}?dry_run=true`, { body: { ...own.body, ...inputs.companions(false) } });
      } catch (problem) {
        own.problem = problem instanceof Problem ? problem : new Problem("invalid", String(problem));
      }
      if (own === attempt) draw();
    }, pause);
    draw();
  }

  async function retry() {
    // The button that was pressed disappears.
    submit.focus();
    try {
      if (attempt.problem?.kind === "overtaken") await reload?.();
      check();
    } catch (problem) {
      attempt = { problem };
      draw();
    }
  }

  async function send() {
    const { path, outcome } = attempt;
    const body = { ...attempt.body, ...inputs.companions(true) };
    const controls = [...form.querySelectorAll("input:not([readonly]), textarea")];
    const hold = (holds) => {
      isSending = holds;
      form.setAttribute("aria-busy", String(holds));
      for (const control of controls) control.readOnly = holds;
    };
    hold(true);
    draw();
    try {
      const answer = await request(path, { body: outcome.needs_confirm ? { ...body, confirm: name } : body });
      if (!signal.aborted) done(answer);
    } catch (problem) {
      if (problem.kind === "unanswered") problem.message += " It is unknown whether the request was carried out: look at the group before you repeat it.";
      attempt = { problem, wasSent: true };
      hold(false);
      draw();
    }
  }

  form.addEventListener("input", (event) => (event.target === confirm.control ? draw() : check(PAUSE)));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    if (canSend()) return send();
    if (attempt.outcome && !isConfirmed()) confirm.control.focus();
    else form.querySelector("[aria-invalid=true]")?.focus();
  });
  // The warning about a request with an unknown result stays until the user has seen it.
  onReturn(signal, () => attempt.problem && !(attempt.wasSent && attempt.problem.kind === "unanswered") && check());
  confirm.element.hidden = true;
  check();
  return { refresh: draw, element: h("div", {}, result, confirm.element, message, h("div", { class: "buttons" }, button("Cancel", cancel), submit)) };
}
