// Elements, marks, and the format of times and sizes. Everything from the server becomes a text node.

const SVG = "http://www.w3.org/2000/svg";

/** An element. Properties that begin with "on" are listeners, all others are attributes. */
export function h(tag, props, ...children) {
  return fill(document.createElement(tag), props, children);
}

export function svg(tag, props, ...children) {
  return fill(document.createElementNS(SVG, tag), props, children);
}

function fill(element, props, children) {
  for (const [name, value] of Object.entries(props || {})) {
    if (value === undefined || value === null || value === false) continue;
    if (name.startsWith("on")) element[name] = value;
    else element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false));
  return element;
}

// The difference between this browser's clock and that of the daemon's moments.
let offset = 0;
export function setClock(now) {
  offset = Date.now() - now;
}
export const wall = (moment) => moment + offset;

/** A time in the two largest units that matter, as the commands print it. */
export function span(ms) {
  ms = Math.max(0, ms);
  const s = Math.floor(ms / 1000);
  const two = (count, unit, rest, small) => `${count} ${unit}` + (rest ? ` ${rest} ${small}` : "");
  if (s < 10) return `${s}.${Math.floor((ms % 1000) / 100)} s`;
  if (s < 60) return `${s} s`;
  if (s < 3600) return two(Math.floor(s / 60), "min", s % 60, "s");
  if (s < 86400) return two(Math.floor(s / 3600), "h", Math.floor((s % 3600) / 60), "min");
  return s < 172800 ? "1 day" : `${Math.floor(s / 86400)} days`;
}

/** A time in one unit. */
export function short(ms) {
  const s = Math.floor(ms / 1000);
  if (s < 60) return span(ms);
  if (s < 3600) return `${Math.floor(s / 60)} min`;
  return s < 86400 ? `${Math.floor(s / 3600)} h` : `${Math.floor(s / 86400)} d`;
}

export function size(bytes) {
  if (bytes < 1000) return `${bytes} B`;
  for (const [unit, name] of [[1e3, "KB"], [1e6, "MB"], [1e9, "GB"]]) {
    if (bytes < unit * 1000 || name === "GB") {
      const tenths = Math.floor(bytes / (unit / 10));
      return tenths < 1000 ? `${Math.floor(tenths / 10)}.${tenths % 10} ${name}` : `${Math.floor(tenths / 10)} ${name}`;
    }
  }
}

export const number = (value) => value.toLocaleString("en-US");

/** Milliseconds from microseconds: 1,038 ms, 7 ms, 0.4 ms. */
export const millis = (us) => (us < 1000 ? `0.${Math.floor(us / 100)} ms` : `${number(Math.round(us / 1000))} ms`);
/** The same with one decimal and without the unit. */
export const tenths = (us) => `${number(Math.floor(us / 1000))}.${Math.floor((us % 1000) / 100)}`;

const isToday = (at) => at.toDateString() === new Date().toDateString();

export const time = (at) => new Date(at).toLocaleTimeString("en-GB");

/** The day of a time in milliseconds since 1970. */
export function day(ms, month = "short") {
  const at = new Date(ms);
  return isToday(at) ? "today" : at.toLocaleDateString("en-GB", { day: "numeric", month });
}

/** Day and time of day. */
export const clock = (ms, month) => `${day(ms, month)} ${time(ms).slice(0, 5)}`;

/** Renders a sentence from the daemon. `tick` keeps its durations up to date. */
export function text(parts) {
  return (parts || []).map((part) => {
    if (typeof part === "string") return part;
    if (part.since !== undefined) return age(part.since);
    if (part.until !== undefined) return h("span", { "data-until": wall(part.until) }, span(wall(part.until) - Date.now()));
    const at = wall(part.at);
    return isToday(new Date(at)) ? time(at) : clock(at, "long");
  });
}

export const age = (moment, format) =>
  h("span", { "data-since": wall(moment), "data-format": format }, (format === "short" ? short : span)(Date.now() - wall(moment)));

/** Updates all elapsed times and countdowns on the page. */
export function tick() {
  const now = Date.now();
  for (const element of document.querySelectorAll("[data-since]")) {
    write(element, (element.dataset.format === "short" ? short : span)(now - element.dataset.since));
  }
  for (const element of document.querySelectorAll("[data-until]")) write(element, span(element.dataset.until - now));
}

function write(element, value) {
  if (element.textContent !== value) element.textContent = value;
}

const SHAPES = {
  ok: () => [svg("path", { d: "M3 8.5l3.2 3.2L13 5", class: "stroke" })],
  advice: () => [
    svg("circle", { cx: 8, cy: 8, r: 6.2, class: "stroke thin" }),
    svg("path", { d: "M8 7.4v3.6M8 4.9v.1", class: "stroke thin" }),
  ],
  at_risk: () => [
    svg("path", { d: "M8 1.8L15 14H1z", class: "fill" }),
    svg("path", { d: "M8 6.2v3.6M8 11.7v.1", class: "cut" }),
  ],
  failing_over: () => [
    svg("circle", { cx: 8, cy: 8, r: 6.2, class: "stroke thin" }),
    svg("path", { d: "M8 1.8a6.2 6.2 0 000 12.4z", class: "fill" }),
  ],
  no_primary: () => [
    svg("rect", { x: 1.5, y: 1.5, width: 13, height: 13, rx: 2, class: "fill" }),
    svg("path", { d: "M5.3 5.3l5.4 5.4M10.7 5.3l-5.4 5.4", class: "cut" }),
  ],
  new_primary: () => [svg("path", { d: "M2 5.5h11M10.5 3l2.5 2.5L10.5 8M14 10.5H3M5.5 8L3 10.5 5.5 13", class: "stroke thin" })],
  unknown: () => [svg("path", { d: "M4 8h8", class: "stroke thin" })],
};

const NAMES = {
  ok: "In order", advice: "Advice", at_risk: "At risk", failing_over: "Failing over",
  no_primary: "No primary", new_primary: "New primary", unknown: "Not known yet",
};

/** The mark of a state. Each state has a shape of its own, so it can be recognized without colour. */
export function mark(state, label) {
  const name = label === undefined ? NAMES[state] : label;
  const props = name ? { role: "img", "aria-label": name } : { "aria-hidden": "true" };
  return svg("svg", { class: `mark ${state}`, viewBox: "0 0 16 16", ...props }, SHAPES[state]());
}

const TONES = { failure: "no_primary", warning: "at_risk", acting: "failing_over" };

/** The answers to the three questions. */
export function answers(questions, all) {
  const cell = (question, answer) =>
    h("div", { class: `answer ${answer.tone}` },
      h("h2", {}, question),
      h("p", { class: "title" }, TONES[answer.tone] && mark(TONES[answer.tone], ""), h("span", {}, text(answer.title))),
      h("p", {}, text(answer.detail)));
  return h("section", { class: "answers", "aria-label": "Answers" }, questions.map((question, index) => cell(question, all[index])));
}

export const QUESTIONS = ["Can clients write?", "What is vedette doing?", "What should you do?"];

/** Commands, one a line. Long ones are broken between words only. */
export const code = (command) =>
  h("pre", { tabindex: "0" }, command.split("\n").map((line) => h("code", {}, line.split(" ").map((word, index) => [index > 0 && " ", h("span", {}, word)]))));

export const heading = (title, note) => h("h2", { class: "section" }, title, note && h("span", {}, note));

/** A path with a name in it. */
export const path = (...parts) => "/" + parts.map(encodeURIComponent).join("/");
