// Inputs for the fields of a spec. They yield a merge patch with only what the user has changed.

import { h } from "./dom.js";
import { Problem } from "./api.js";

const isObject = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

export const valueAt = (spec, path) => path.split(".").reduce((value, name) => value?.[name], spec);

/** Sets a value of a patch, unless the patch removes an object on its path. */
export function put(patch, path, value) {
  const names = path.split(".");
  const last = names.pop();
  const parent = names.reduce((object, name) => (object === null || object[name] === null ? null : (object[name] ??= {})), patch);
  if (parent) parent[last] = value;
}

/** Applies a merge patch, and drops the objects that it leaves empty. */
export function merge(base, patch) {
  const result = { ...base };
  for (const [name, value] of Object.entries(patch)) {
    result[name] = isObject(value) ? merge(base?.[name], value) : value;
    if (value === null || (isObject(value) && !Object.keys(result[name]).length)) delete result[name];
  }
  return result;
}

/**
 * One input with its label, hint and error. `field` has `name`, `label`, and optionally `hint`, `placeholder`,
 * `options` ([value, label], for a menu), `suggestions`, `isNumber`, `isSecret` and `lines` (for a longer text).
 */
export function input(field) {
  const id = `field-${field.name}`;
  const props = { id, "aria-describedby": `${id}-error ${id}-hint` };
  const control = field.options ? h("select", props, field.options.map(([value, label]) => h("option", { value }, label)))
    : h(field.lines ? "textarea" : "input", { ...props, autocomplete: "off", autocapitalize: "none", spellcheck: "false",
      placeholder: field.placeholder, rows: field.lines, class: field.isSecret && "secret", inputmode: field.isNumber && "numeric", list: field.suggestions && `${id}-list` });
  const list = field.suggestions && h("datalist", { id: `${id}-list` }, field.suggestions.map((value) => h("option", { value })));
  const error = h("p", { id: `${id}-error`, class: "error", role: "alert" });
  const element = h("div", { class: `field ${field.isHalf ? "half" : ""}` }, h("label", { for: id }, field.label), control, list, error,
    h("p", { id: `${id}-hint`, class: "muted small hint" }, field.hint));
  function complain(sentence) {
    if (error.textContent !== sentence) error.textContent = sentence;
    control.setAttribute("aria-invalid", String(Boolean(sentence)));
    if (sentence) element.closest("details")?.setAttribute("open", "");
  }
  return { field, element, control, list, complain };
}

/** What is wrong with the text of a field, if anything. The sentence never has a secret. */
function mistake({ field, control }, text, spec) {
  if (field.isSecret) return control.value !== text && "Remove the spaces at its start and its end.";
  const [pattern, allowed] = field.format ?? (field.isNumber ? [/^\d{1,9}$/, "a whole number"] : [/^/]);
  return pattern.test(text) ? field.check?.(text, spec) : `‘${text}’ is not ${allowed}.`;
}

/** Sets the text of an input. A menu gets an entry for a value that it doesn't offer, which would otherwise be lost. */
function enter({ field, control }, text) {
  if (field.options && ![...control.options].some(({ value }) => value === text)) control.append(h("option", { value: text }, text));
  control.value = text;
}

/**
 * The inputs of a form. Beyond what `input` takes, a field can have:
 * - `path` in the spec, or `read(spec)` and `write(patch, value, spec, values)`. Without them it isn't part of the spec.
 * - `when(values)`: whether it is shown. A field that the user's choice hides counts as empty.
 * - `missing`: what to say while it is empty, or a function of the values that returns it.
 * - `format`: [pattern, the words for what is allowed]. `check(text, spec)`: a sentence if the text is wrong.
 * - `owns`: a pattern for "PLACE SENTENCE" of further errors that belong to it. A match of the place alone wins.
 * - `rebase(text, old, next)`: the user's text with the changes of a newer spec.
 * - `secret(values)`: [name, key] of the new Secret that gets its text. `claim(values)`: a new claim.
 * - `topic`: it is folded away, under this heading. `summary` is the title of the fold.
 */
export function fields(definitions, spec, summary) {
  const inputs = definitions.map(input);
  const textIn = (from, field) => String((field.read ? field.read(from) : field.path ? valueAt(from, field.path) : field.value) ?? "").trim();
  const initial = () => Object.fromEntries(definitions.map((field) => [field.name, textIn(spec, field)]));
  /** It has no secrets, so it may be stored. */
  const typed = () => Object.fromEntries(inputs.filter(({ field }) => !field.isSecret).map(({ field, control }) => [field.name, control.value.trim()]));
  const visible = () => inputs.filter(({ element }) => !element.hidden);

  function arrange() {
    const values = typed();
    for (const { field, element } of inputs) element.hidden = field.when ? !field.when(values) : false;
  }

  function fill(values) {
    for (const one of inputs) if (one.field.name in values) enter(one, values[one.field.name]);
    arrange();
  }

  /** Throws a Problem if a value is wrong, or one of the kind "incomplete" if one is missing. */
  function patch() {
    const [result, errors, before, values] = [{}, [], initial(), typed()];
    for (const one of inputs) {
      const { field, element, control } = one;
      const text = element.hidden ? "" : control.value.trim();
      if (text === before[field.name] || (element.hidden && !field.when(before))) continue;
      const detail = text && mistake(one, text, spec);
      if (detail) errors.push({ field: field.name, detail });
      const value = text === "" ? null : field.isNumber ? Number(text) : text;
      if (field.write) field.write(result, value, spec, values);
      else if (field.path) put(result, field.path, value);
    }
    if (errors.length) throw new Problem("invalid", errors[0].detail, errors);
    const empty = visible().filter(({ control }) => !control.value.trim());
    const wish = empty.map(({ field: { missing } }) => (typeof missing === "function" ? missing(values) : missing)).find(Boolean);
    if (wish) throw new Problem("incomplete", wish);
    return result;
  }

  /** The Secrets and claims to create, as fields of a request. Without `hasValues`, the Secrets have only their keys. */
  function companions(hasValues) {
    const [secrets, claims, values] = [new Map(), [], typed()];
    for (const { field, control } of visible()) {
      const [name, key] = field.secret?.(values) ?? [];
      if (name) secrets.set(name, { name, data: { ...secrets.get(name)?.data, [key]: hasValues ? control.value : "" } });
      if (field.claim) claims.push(field.claim(values));
    }
    return { ...(secrets.size > 0 && { secrets: [...secrets.values()] }), ...(claims.length > 0 && { claims }) };
  }

  /** Shows each error beside its field. Returns those that belong to none. */
  function complain(errors) {
    const shown = visible();
    // A rule of the definition belongs to an object, and its sentence begins with the field.
    const owner = ({ field: place, detail }) =>
      shown.find(({ field }) => place === field.name || (field.path && (place === `spec.${field.path}` || detail.startsWith(`${field.path} `))))
      ?? shown.find(({ field }) => field.owns?.test(`${place} `)) ?? shown.find(({ field }) => field.owns?.test(`${place} ${detail}`));
    for (const one of inputs) one.complain(errors.filter((error) => owner(error) === one).map((error) => error.detail).join(" "));
    return errors.filter((error) => !owner(error));
  }

  /** Continues from a newer spec. Fields that the user hasn't changed take its values. */
  function rebase(next) {
    for (const one of inputs) {
      const text = one.control.value.trim();
      if (text === textIn(spec, one.field)) enter(one, textIn(next, one.field));
      else if (one.field.rebase) enter(one, one.field.rebase(text, spec, next));
    }
    spec = next;
    arrange();
  }

  fill(initial());
  const grid = (topic) => h("div", { class: "fields" }, inputs.filter(({ field }) => field.topic === topic).map((one) => one.element));
  const topics = [...new Set(definitions.map((field) => field.topic).filter(Boolean))];
  const element = h("div", { oninput: arrange }, grid(undefined),
    topics.length > 0 && h("details", { class: "fold" }, h("summary", {}, summary), topics.map((topic) => [h("h2", {}, topic), grid(topic)])));
  return { element, typed, fill, patch, companions, complain, rebase, named: (name) => inputs.find(({ field }) => field.name === name) };
}
