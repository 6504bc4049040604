// Picks a point of a continuous backup: a time on the bar or in a field, or the moment before a command.

import { day, h, time } from "./dom.js";
import { rollBack } from "./actions.js";
import { link } from "./api.js";
import { located } from "./commands.js";
import { input } from "./fields.js";
import { morph } from "./morph.js";
import { button, note, section } from "./parts.js";
import { restorableBar, utc } from "./restorable.js";

const TIME = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d(?:\.\d{1,3})?) ?(Z|UTC|[+-]\d\d:\d\d)$/i;
const COMMAND = /^[A-Za-z][\w.-]{0,63}$/;
/** So many flushes are also listed below the bar. */
const LISTED = 5;
const DIRECTIONS = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1 };

/** The milliseconds of a time with a zone, or NaN. */
function parse(text) {
  const [, date, clock, zone] = TIME.exec(text) ?? [];
  // Date.parse takes 30 February for a day in March.
  if (!date || new Date(`${date}T00:00:00Z`).getUTCDate() !== Number(date.slice(8))) return NaN;
  return Date.parse(`${date}T${clock}${/^[+-]/.test(zone) ? zone : "Z"}`);
}

/** Why a time can't be restored, and the nearest times that can. Null if it can. */
function refusal(at, { from_ms: from, to_ms: to, gaps }) {
  if (at < from) return ["This is before the oldest restorable time.", [from]];
  if (at > to) return ["This is after the newest restorable time.", [to]];
  const gap = gaps.find((one) => one.from_ms < at && at < one.to_ms);
  if (!gap) return null;
  return [`This time is in a gap.${gap.has_writes ? " Its writes are stored without their times, so you can restore the moment before a command." : ""}`, [gap.from_ms, gap.to_ms]];
}

/** The inputs last as long as the view, so that a redraw never disturbs a drag or a typed text. Call `show` with each new state. */
export default function () {
  let [group, flushes, whyNot, isChosen] = [null, [], {}, false];
  const kind = input({ name: "point-kind", label: "Restore", isHalf: true, options: [["time", "A time"], ["before", "The moment before a command"]] });
  const exact = input({ name: "point-time", label: "Time", isHalf: true, hint: "With its zone. On the bar, the arrow keys move by a second, with Shift by a minute." });
  const command = input({ name: "point-command", label: "Command", isHalf: true, suggestions: ["FLUSHALL", "FLUSHDB", "DEL", "UNLINK"], hint: "Its last use counts. It must be older than the end of the bar." });
  const slider = h("input", { type: "range", "aria-label": "Time on the bar" });
  const [bar, problem, selected] = [h("div"), h("div"), h("div")];
  const element = section("Restorable times", null, h("div", { class: "picker" }, bar, slider), problem,
    h("div", { class: "fields point-fields", oninput: typed }, kind.element, exact.element, command.element), selected);

  function typed({ target }) {
    isChosen ||= target === exact.control;
    draw();
  }

  function choose(at) {
    [isChosen, kind.control.value, exact.control.value] = [true, "time", utc(at)];
    draw();
  }
  slider.oninput = () => choose(slider.valueAsNumber);
  slider.onkeydown = (event) => {
    const step = DIRECTIONS[event.key] * (event.shiftKey ? 60000 : 1000);
    if (!step || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    choose(Math.min(Number(slider.max), Math.max(Number(slider.min), slider.valueAsNumber + step)));
  };

  /** Each returns the query of the new group and its words, or why there is none and what the user can press. */
  function ofTime() {
    const text = exact.control.value.trim();
    const at = parse(text);
    if (Number.isNaN(at)) return { why: `‘${text}’ is not a time with a zone, such as ${utc(group.restorable.to_ms)}.` };
    slider.value = at;
    slider.ariaValueText = utc(at);
    const [why, nearest] = refusal(at, group.restorable) ?? [];
    if (!why) return { query: { time: utc(at) }, words: [h("b", {}, `The data of ${day(at)} ${time(at)}`), h("span", { class: "muted" }, ", by your time zone")] };
    const take = (one) => button(utc(one), () => { slider.focus(); choose(one); }, null, { class: "link" });
    return { why, words: [`The nearest ${nearest.length > 1 ? "times are" : "time is"} `, nearest.map((one, index) => [index > 0 && " and ", take(one)]), "."] };
  }

  function ofCommand() {
    const text = command.control.value.trim();
    if (!COMMAND.test(text)) return { why: text ? `‘${text}’ is not the name of a command. Leave out its arguments.` : "Enter a command." };
    return { query: { before: text }, words: h("b", {}, `The data just before the last ${text.toUpperCase()}`) };
  }

  function draw() {
    element.hidden = !group?.restorable;
    if (element.hidden) return;
    const { row, restorable, conditions } = group;
    const isTime = kind.control.value === "time";
    [exact.element.hidden, command.element.hidden] = [!isTime, isTime];
    [slider.min, slider.max] = [restorable.from_ms, restorable.to_ms];
    slider.classList.toggle("unused", !isTime);
    if (!isChosen && document.activeElement !== exact.control) exact.control.value = utc(restorable.to_ms);
    const { query, words, why } = isTime ? ofTime() : ofCommand();
    (isTime ? exact : command).complain(why ?? "");
    const following = conditions.find((one) => one.type === "Following" && one.status !== "True");
    const before = ({ command: name, before_ms: at }) =>
      h("li", {}, `${name} just after ${utc(at)} `, button("Choose the time before it", () => choose(at), null, { class: "link", "aria-label": `Choose the time before it: ${name}, ${utc(at)}` }));
    morph(bar, restorableBar({ ...restorable, flushes }), flushes.length > 0 && h("ul", { class: "flushes muted small" }, flushes.slice(-LISTED).map(before)));
    morph(problem, following && h("p", { class: "notice" }, `The bar may not advance. ${located(following.message, row.namespace)}.`));
    const restore = () => { location.hash = link(["new"], { namespace: row.namespace, group: row.name, ...query }); };
    const inPlace = group.spec && button("Roll back …", () => rollBack(group, Object.entries(query)[0].join("=")), whyNot.change || why);
    morph(selected, h("div", { class: "selected" }, h("p", {}, words), inPlace, button("Restore into a new group …", restore, whyNot.create || why)), note(whyNot.create));
  }

  command.control.value = "FLUSHALL";
  draw();
  return {
    element,
    /** `details` is the API's answer for a group, or nothing. A deleted group has no spec. `denial` says why the user can't create or change a group. */
    show(details, marks, denial) {
      isChosen &&= details?.row.uid === group?.row.uid;
      [group, flushes, whyNot] = [details, marks, denial];
      draw();
    },
  };
}
