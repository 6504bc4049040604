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
 * `options` ([value, label], for a menu), `suggestions` and `isNumber`.
 */
export function input(field) {
  const id = `field-${field.name}`;
  const props = { id, "aria-describedby": `${id}-error ${id}-hint` };
  const control = field.options ? h("select", props, field.options.map(([value, label]) => h("option", { value }, label)))
    : h("input", { ...props, autocomplete: "off", autocapitalize: "none", spellcheck: "false", placeholder: field.placeholder,
      inputmode: field.isNumber && "numeric", list: field.suggestions && `${id}-list` });
  const list = field.suggestions && h("datalist", { id: `${id}-list` }, field.suggestions.map((value) => h("option", { value })));
  const error = h("p", { id: `${id}-error`, class: "error", role: "alert" });
  const element = h("div", { class: `field ${field.isHalf ? "half" : ""}` }, h("label", { for: id }, field.label), control, list, error,
    h("p", { id: `${id}-hint`, class: "muted small hint" }, field.hint));
  function complain(sentence) {
    if (error.textContent !== sentence) error.textContent = sentence;
    control.setAttribute("aria-invalid", String(Boolean(sentence)));
  }
  return { field, element, control, list, complain };
}

/**
 * The inputs of a form. Beyond what `input` takes, a field can have:
 * - `path` in the spec, or `read(spec)` and `write(patch, value, spec)`. Without them it isn't part of the spec.
 * - `when(values)`: whether it is shown. A hidden field counts as empty.
 * - `missing`: what to say while it is empty.
 * - `format`: [pattern, the words for what is allowed].
 */
export function fields(definitions, spec) {
  const inputs = definitions.map(input);
  const textIn = (from, field) => String((field.read ? field.read(from) : field.path ? valueAt(from, field.path) : field.value) ?? "");
  const typed = () => Object.fromEntries(inputs.map(({ field, control }) => [field.name, control.value.trim()]));

  function arrange() {
    const values = typed();
    for (const { field, element } of inputs) element.hidden = field.when ? !field.when(values) : false;
  }

  function fill(values) {
    for (const { field, control } of inputs) if (field.name in values) control.value = values[field.name];
    arrange();
  }

  /** Throws a Problem if a value is wrong, or one of the kind "incomplete" if one is missing. */
  function patch() {
    const [result, errors] = [{}, []];
    for (const { field, element, control } of inputs) {
      const text = element.hidden ? "" : control.value.trim();
      if (text === textIn(spec, field)) continue;
      const [pattern, allowed] = field.format ?? (field.isNumber ? [/^\d{1,9}$/, "a whole number"] : [/^/]);
      if (text && !pattern.test(text)) errors.push({ field: field.name, detail: `‘${text}’ is not ${allowed}.` });
      const value = text === "" ? null : field.isNumber ? Number(text) : text;
      if (field.write) field.write(result, value, spec);
      else if (field.path) put(result, field.path, value);
    }
    if (errors.length) throw new Problem("invalid", errors[0].detail, errors);
    const empty = inputs.find(({ field, element, control }) => field.missing && !element.hidden && !control.value.trim());
    if (empty) throw new Problem("incomplete", empty.field.missing);
    return result;
  }

  /** Shows each error beside its field. Returns those that belong to none. */
  function complain(errors) {
    const shown = inputs.filter(({ element }) => !element.hidden);
    // A rule of the definition belongs to an object, and its sentence begins with the field.
    const owner = ({ field: place, detail }) =>
      shown.find(({ field }) => place === field.name || (field.path && (place === `spec.${field.path}` || detail.startsWith(`${field.path} `))));
    for (const one of inputs) one.complain(errors.filter((error) => owner(error) === one).map((error) => error.detail).join(" "));
    return errors.filter((error) => !owner(error));
  }

  /** Continues from a newer spec. Fields that the user hasn't changed take its values. */
  function rebase(next) {
    for (const { field, control } of inputs) if (control.value.trim() === textIn(spec, field)) control.value = textIn(next, field);
    spec = next;
    arrange();
  }

  fill(Object.fromEntries(definitions.map((field) => [field.name, textIn(spec, field)])));
  const element = h("div", { class: "fields", oninput: arrange }, inputs.map((one) => one.element));
  return { element, typed, fill, patch, complain, rebase, named: (name) => inputs.find(({ field }) => field.name === name) };
}
