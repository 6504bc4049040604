// The slow log of one instance. It has keys and values, so it is read only on request.

import { h, millis } from "./dom.js";
import { request } from "./api.js";
import { morph } from "./morph.js";
import { button, note, section, table, when } from "./parts.js";
import { explain } from "./signin.js";

/** A longer command is folded. */
const LONGEST = 100;
const COLUMNS = [["When"], ["Took", "number"], ["Command", "what"], ["Client"]];

const quoted = (word) => (/^[^ "]+$/.test(word) ? word : `"${word.replaceAll('"', '\\"')}"`);

function command(words) {
  const text = words.map(quoted).join(" ");
  const shown = (part) => h("samp", {}, part);
  return text.length <= LONGEST ? shown(text) : h("details", {}, h("summary", {}, shown(`${text.slice(0, LONGEST / 2)} …`)), shown(text));
}

function content({ commands, problem }) {
  if (problem) return h("p", { class: "error", role: "alert" }, problem);
  if (!commands.length) return h("p", { class: "muted", role: "status" }, "The slow log is empty.");
  return table("Slow log", COLUMNS, commands.map((one) => [String(one.id), when(one.at), millis(one.microseconds), command(one.arguments), [one.client, note(one.client_name)]]));
}

/** Draws into `place`. `whyNot` names a missing right. */
export default function (place, path, whyNot) {
  const read = async () => draw(await request(path).catch((problem) => ({ problem: explain(problem) })));
  const draw = (log) => morph(place, section("Slow log", null,
    h("p", { class: "lead", "data-key": "read" }, button(log ? "Read it again" : "Show the slow log", read, whyNot, { "data-key": "read" })),
    log ? content(log) : note(`It has keys and values, so it needs the right to read the password. ${whyNot ?? ""}`)));
  draw(null);
}
