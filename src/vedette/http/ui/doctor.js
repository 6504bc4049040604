// What would make a failover fail, and advice.

import { QUESTIONS, answers, code, h, heading, mark, path, time } from "./dom.js";
import { get, state, watch } from "./store.js";

/** The same finding in many groups is one entry that names them. */
function joined(findings) {
  const all = new Map();
  for (const finding of findings) {
    const key = finding.severity === "fails" ? `${finding.check} ${finding.group}` : finding.check;
    const known = all.get(key);
    if (!known) all.set(key, { ...finding, groups: [finding.group] });
    else {
      known.groups.push(finding.group);
      // If the reasons differ, the first group's reason is shown as an example.
      known.isExample ||= known.why !== finding.why;
    }
  }
  return [...all.values()];
}

function table(findings) {
  const where = (groups) => [groups.slice(0, 5).map((group) => h("a", { href: path("groups", group) }, group)), groups.length > 5 && h("span", { class: "muted" }, `and ${groups.length - 5} more`)];
  const row = (finding) => h("tr", { class: "row" }, h("td", {}, mark(finding.severity === "fails" ? "at_risk" : "advice")), h("th", { scope: "row" }, finding.title),
    h("td", {}, finding.isExample && `${finding.group}: `, finding.why), h("td", {}, finding.remedy, finding.command && code(finding.command)), h("td", { class: "where" }, where(finding.groups)));
  return h("table", { class: "checks" }, h("thead", {}, h("tr", {}, ["", "What would go wrong", "Why", "What to do", "Where"].map((title) => h("th", { scope: "col" }, title)))), h("tbody", {}, findings.map(row)));
}

export default function (main) {
  const [top, body] = [h("div"), h("div")];
  let found = null;
  const again = h("button", { class: "button", type: "button", onclick: () => load() }, "Check again");
  main.append(h("div", { class: "title-line" }, h("h1", {}, "Doctor"), h("div", { class: "actions" }, again)), top, body);
  async function load() {
    try {
      found = await get("/api/v1/findings");
    } catch (error) {
      return body.replaceChildren(h("p", { class: "empty" }, error.message));
    }
    found.at = time(Date.now());
    draw();
  }
  function draw() {
    if (!found || !state.fleet) return;
    const fails = found.findings.filter((finding) => finding.severity === "fails");
    const advice = found.findings.filter((finding) => finding.severity === "advice");
    const groups = found.groups === 1 ? "1 group" : `${found.groups} groups`;
    const first = fails[0];
    top.replaceChildren(
      answers(QUESTIONS, [
        state.fleet.can_write,
        { tone: "plain", title: [`Checked ${groups} at ${found.at}`], detail: [`${found.checks} checks, ${found.not_checked} skipped for lack of data. The checks change nothing.`] },
        first ? { tone: "warning", title: [first.short || `Repair ${first.group}`], detail: [`A failover of ${fails.length === 1 ? first.group : `${fails.length} groups`} would fail.`] }
          : { tone: "plain", title: ["Nothing"], detail: [advice.length ? "The advice below can wait." : "All checks passed."] },
      ]));
    body.replaceChildren(
      ...(fails.length ? [heading("A failover would fail", String(fails.length)), table(joined(fails))] : []),
      ...(advice.length ? [heading("Advice", String(joined(advice).length)), table(joined(advice))] : []));
  }
  load();
  return watch(draw);
}
