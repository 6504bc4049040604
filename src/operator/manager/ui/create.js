// New group: the form, and the YAML beside it. A restore and a clone begin with a draft from the API.

import { h } from "./dom.js";
import { tls, user } from "./access.js";
import { address, groupLink, request, rightsPath } from "./api.js";
import { directives, policy } from "./directives.js";
import { fields, merge, put } from "./fields.js";
import { morph } from "./morph.js";
import { block, copy, denied, line, note } from "./parts.js";
import { previewed } from "./preview.js";
import { trouble } from "./signin.js";
import * as spec from "./spec.js";
import { stored } from "./storage.js";
import { onReturn, poll, state, successive } from "./store.js";

const DEFAULTS = { replicas: 3, resources: { limits: { memory: "512Mi" } }, storage: { size: "2Gi" } };
export const NAMESPACE = [/^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$/, "the name of a namespace: use lower-case letters, digits and ‘-’"];

/** A draft can reserve memory. A reservation above the limit would be refused. */
function writeMemory(patch, value, base) {
  put(patch, spec.memoryLimit.path, value);
  if (base.resources?.requests?.memory) put(patch, "resources.requests.memory", value);
}

const hasVolumes = (values) => values[spec.volume.name] !== "";
const hasShards = (values) => values.shards !== "";
const under = (topic, all) => all.map((field) => ({ ...field, topic }));

function definitions(namespace, name, hasSource) {
  return [
    { name: "name", label: "Name", isHalf: true, value: name, missing: "Enter a name.", hint: "Clients connect to this name." },
    { name: "namespace", label: "Namespace", isHalf: true, value: namespace, suggestions: [], format: NAMESPACE, missing: "Enter a namespace.",
      hint: hasSource && "That of the source." },
    { ...spec.memoryLimit, write: writeMemory },
    { ...policy, isHalf: true },
    { ...spec.replicas, hint: "Including the primary. With shards: in each." },
    { ...spec.shards, placeholder: "none", hint: "With shards, clients need Redis Cluster." },
    { ...spec.volume, placeholder: "none", hint: "Empty: memory only. It can’t be added later." },
    { ...spec.image, isHalf: true },
    ...under("Autoscaling", spec.autoscale(hasVolumes, hasShards)),
    ...under("Storage", [{ ...spec.storageClass, isHalf: false, when: hasVolumes }, ...spec.backup]),
    ...under("Access", [...tls, ...user(undefined, true)]),
    ...under("Settings", [...spec.failover(hasShards), ...spec.forwarder(hasShards), directives]),
  ];
}

function form(place, signal, namespace, draft, hasSource) {
  const inputs = fields(definitions(namespace, draft.name, hasSource), draft.spec, "Autoscaling, StorageClass, backups, TLS, users, strict mode, forwarders, settings");
  // A gateway's login reloads the page.
  const [kept, origin] = [stored("sessionStorage", "form"), location.hash];
  if (kept.get()?.origin === origin) inputs.fill(kept.get().values);
  inputs.named("namespace").control.readOnly = hasSource;
  inputs.named("name").control.readOnly = Boolean(draft.name);
  spec.suggestClasses(signal, inputs);
  const element = h("form", { novalidate: true, "aria-label": "New group" },
    draft.notes.length > 0 && h("ul", { class: "findings notes" }, draft.notes.map((text) => line("advice", text))), inputs.element);
  const yaml = h("aside");
  place.replaceChildren(h("div", { class: "create" }, element, yaml));

  function wanted() {
    const { name, namespace } = inputs.typed();
    return { namespace, name, spec: merge(draft.spec, inputs.patch()) };
  }

  // The YAML doesn't depend on the dry run: a user without the right to create can copy it.
  const nextYaml = successive(signal);
  async function render() {
    const own = nextYaml();
    const show = (text, ...rest) => own.aborted || morph(yaml, h("div", { class: "caption" }, h("h2", {}, "YAML"), text && copy("Copy the YAML", text)), rest);
    try {
      const { yaml: text } = await request("manifests", { body: wanted() });
      const lacks = Object.keys(inputs.companions(false)).length ? " It only names the new Secret or claim: create that yourself then." : "";
      show(text, block(text, "YAML"), note(`To create the group from Git or with kubectl apply, copy this instead.${lacks}`));
    } catch (problem) {
      show(null, h("p", { class: "placeholder" }, ["incomplete", "invalid"].includes(problem.kind) ? "The YAML appears when the form is complete." : problem.message));
    }
  }

  const nextRights = successive(signal);
  let [rights, asked] = [null, null];
  function askRights() {
    const { namespace } = inputs.typed();
    if (namespace === asked) return;
    asked = namespace;
    const own = nextRights();
    rights = NAMESPACE[0].test(namespace) ? poll(own, rightsPath({ namespace }), 30000, () => preview.refresh()) : null;
  }

  function leave(to) {
    kept.set(null);
    location.hash = to;
  }
  const preview = previewed(element, signal, {
    inputs, accept: "Create", showsDiff: false, cancel: () => leave("#/"), done: ({ row }) => leave(groupLink(row ?? inputs.typed())),
    obstacle: () => (asked === inputs.typed().namespace ? denied(rights?.value, "create") : null),
    read() {
      const { namespace, ...body } = wanted();
      return { path: address(["namespaces", namespace, "groups"]), body };
    },
  });
  element.append(preview.element);

  let timer = 0;
  const follow = () => {
    if (signal.aborted) return;
    askRights();
    render();
  };
  element.addEventListener("input", () => {
    kept.set({ origin, values: inputs.typed() });
    clearTimeout(timer);
    timer = setTimeout(follow, 200);
  });
  onReturn(signal, render);
  follow();
  const suggested = poll(signal, "namespaces", 60000,
    () => morph(inputs.named("namespace").list, suggested.value?.namespaces.map((value) => h("option", { value }))));
  inputs.named("name").control.focus();
}

/** The form for a group that continues with the volumes of a deleted one. */
function onVolumes(place, signal, namespace, name) {
  const next = successive(signal);
  const source = poll(next(), address(["volumes"], { namespace, group: name }), 5000, () => {
    const left = source.value?.groups[0];
    if (!left) return morph(place, trouble(source) || h("p", { class: "notice" }, source.value.problem ?? `No deleted group ‘${name}’ has volumes in ${namespace}.`));
    next();
    const notes = ["The numbers of instances and shards come from the volumes, and include those of an earlier, larger size. The rest of the old spec is unknown: check its memory, and enter its server, TLS, users and settings."];
    form(place, signal, namespace, { name, notes, spec: merge(DEFAULTS, left.spec) }, true);
  });
}

export default function (main, signal, query) {
  const { backup, group, time, before, volumes } = query;
  const usual = state.session.namespace;
  const namespace = query.namespace || (state.namespaces?.length && !state.namespaces.includes(usual) ? state.namespaces[0] : usual);
  const restored = backup || (group && (time || before) && `${group} ${time ? `at ${time}` : `before ${before}`}`);
  const title = restored ? `Restore ${restored} into a new group` : group ? `Clone ${group}` : volumes ? `Create ${volumes} again on its volumes` : "New group";
  const place = h("div");
  main.append(h("p", { class: "crumbs" }, h("a", { href: "#/" }, "Groups")), h("h1", {}, title), place);
  if (volumes) return onVolumes(place, signal, namespace, volumes);
  if (!backup && !group) return form(place, signal, namespace, { spec: DEFAULTS, notes: [] }, false);
  const next = successive(signal);
  const draft = poll(next(), address(["namespaces", namespace, "drafts"], { backup, group, time, before }), 5000, () => {
    if (!draft.value) return morph(place, trouble(draft));
    next();
    form(place, signal, namespace, { ...draft.value, spec: { replicas: DEFAULTS.replicas, ...draft.value.spec } }, true);
  });
}
