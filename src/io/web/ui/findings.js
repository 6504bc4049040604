// Doctor's findings of one group.

import { code, h, heading, mark } from "./dom.js";

/** `action` returns a button for a finding, or false. */
export default function (checkup, action = () => false) {
  const found = checkup.findings.map((finding) => h("li", {}, mark(finding.severity === "fails" ? "at_risk" : "advice"), h("div", {}, h("p", {}, finding.title),
    h("p", { class: "muted small" }, `${finding.why} ${finding.remedy}`), finding.command && code(finding.command), action(finding))));
  const passed = h("li", {}, mark("ok", ""), h("div", {}, `${checkup.passed} checks passed`, checkup.not_checked > 0 && h("span", { class: "muted" }, `, ${checkup.not_checked} not checked`)));
  return [heading("Doctor", `${checkup.findings.length + checkup.passed + checkup.not_checked} checks`), h("ul", { class: "findings" }, found, passed)];
}
