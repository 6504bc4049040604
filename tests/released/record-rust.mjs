// Prints Rust code that uses every public item of the crate `vedette` as a caller can. It reads rustdoc's JSON:
//
//   node tests/released/record-rust.mjs target/doc/vedette*.json
//
// `make record` runs it. Exports are followed into the other crates of the workspace.
import { readFileSync } from "node:fs";

/** @typedef {any} Json A part of rustdoc's output. */
/** @typedef {{crate: Json, item: Json, path: string}} Export */
/** @typedef {{crate: Json, self?: string}} Scope */

/** Libraries define these items in private modules. */
const PUBLIC_PATHS = [
  [/^(?:core|alloc|std)::(sync::\w+|os::\w+::\w+|\w+)(?:::\w+)*(::\w+)$/, "std::$1$2"],
  [/^tokio::(sync::(?:mpsc|oneshot|watch|broadcast)|\w+)(?:::\w+)*(::\w+)$/, "tokio::$1$2"],
  [/^tokio_util::(\w+)(?:::\w+)*(::\w+)$/, "tokio_util::$1$2"],
  [/^k8s_openapi::v1_\d+(.*)::\w+(::\w+)$/, "k8s_openapi$1$2"],
  [/^prometheus::\w+::(Generic\w+|Atomic\w+|MetricVec)$/, "prometheus::core::$1"],
  [/^kube_core::params(::\w+)$/, "kube::api$1"],
  [/^(serde|kube)_\w+(::de::DeserializeOwned|::config::\w+)$/, "$1$2"],
  [/^rustls_pki_types(?:::\w+)*(::\w+)$/, "rustls::pki_types$1"],
  [/^rustls::crypto::signer(::\w+)$/, "rustls::sign$1"],
  [/^rustls::verify(::Client\w+)$/, "rustls::server::danger$1"],
  [/^rustls::verify(::Server\w+)$/, "rustls::client::danger$1"],
  [/^(?:redis_protocol|rustls::crypto)::.*/, "$&"],
  [/^(serde|clap|kube)_(?:core|builder|client)(?:::\w+)*(::\w+)$/, "$1$2"],
  [/^(\w+)(?:::\w+)*(::\w+)$/, "$1$2"],
];
/** Traits that only the compiler or a derive macro names, and those that callers hardly rely on. */
const SKIPPED_TRAITS = /^(StructuralPartialEq|TrivialClone|Freeze|UnsafeUnpin|Unpin|UnwindSafe|RefUnwindSafe|Drop|ComposeSchema)$/;

const crates = process.argv.slice(2).map((file) => JSON.parse(readFileSync(file, "utf8")));
/** @type {(crate: Json, id: number) => string} The same in all crates. */
const keyOf = (crate, id) => `${crate.paths[id]?.kind} ${crate.paths[id]?.path.join("::")}`;
/** @type {(value: Json) => [string, Json]} */
const variantOf = (value) => (typeof value === "string" ? [value, null] : Object.entries(value)[0]);
/** @type {(item: Json) => boolean} */
const isHidden = (item) => JSON.stringify(item.attrs).includes("doc(hidden)");
/** @type {(item: Json) => boolean} */
const isOpen = (item) => item.attrs.includes("non_exhaustive");
/** @type {(name: string) => string} */
const escaped = (name) => (["type", "match", "ref", "in", "for", "move"].includes(name) ? `r#${name}` : name);

/** @type {Map<string, {crate: Json, item: Json}>} */
const definitions = new Map();
for (const crate of crates) {
  for (const item of Object.values(crate.index)) {
    if (item.crate_id === 0 && crate.paths[item.id]) definitions.set(keyOf(crate, item.id), { crate, item });
  }
}

/** @type {string[]} */
const paths = [];
/** @type {Map<string, Export>} Each item once, with its shortest path. */
const exported = new Map();

/** @type {(entry: Json) => string | undefined} */
const nameOf = (entry) => (entry.inner.use?.is_glob ? undefined : (entry.inner.use?.name ?? entry.name));

/** @type {(crate: Json, module: Json, prefix: string, shadowed?: unknown[]) => void} A named item shadows one of a glob. */
function collect(crate, module, prefix, shadowed = []) {
  const entries = module.inner.module.items.map((id) => crate.index[id]).filter((one) => !isHidden(one));
  const names = [...shadowed, ...entries.map(nameOf).filter(Boolean)];
  for (const entry of entries.filter((one) => !shadowed.includes(nameOf(one)))) {
    const use = entry.inner.use;
    const key = keyOf(crate, use?.id ?? entry.id);
    const found = use ? definitions.get(key) : { crate, item: entry };
    if (found && isHidden(found.item)) continue;
    const path = use?.is_glob ? prefix : `${prefix}::${use?.name ?? entry.name}`;
    if (!use?.is_glob) paths.push(path);
    if (found?.item.inner.module) collect(found.crate, found.item, path, use?.is_glob ? names : []);
    else if (found && !(exported.get(key)?.path.length <= path.length)) exported.set(key, { ...found, path });
  }
}

/** @type {(scope: Scope, path: Json) => string} `_` for a type that callers can't name. */
function named(scope, { id, args }) {
  const full = scope.crate.paths[id]?.path.join("::") ?? "vedette";
  const foreign = () => full.replace(...PUBLIC_PATHS.find(([pattern]) => pattern.test(full)));
  const name = full.startsWith("vedette") ? exported.get(keyOf(scope.crate, id))?.path : foreign();
  if (!name) return "_";
  if (args?.parenthesized) return name + signature(scope, args.parenthesized.inputs, args.parenthesized.output);
  const { args: given = [], constraints = [] } = args?.angle_bracketed ?? {};
  const all = [
    ...given.map((one) => one.lifetime ?? one.const?.expr ?? type(scope, one.type)),
    ...constraints.map(({ name: part, binding }) =>
      binding.equality ? `${part} = ${type(scope, binding.equality.type)}` : `${part}: ${bounds(scope, binding.constraint)}`),
  ];
  return all.length ? `${name}<${all.join(", ")}>` : name;
}

/** @type {(scope: Scope, inputs: Json[], output: Json) => string} */
function signature(scope, inputs, output) {
  return `(${inputs.map((one) => type(scope, one)).join(", ")})${output ? ` -> ${type(scope, output)}` : ""}`;
}

/** @type {(scope: Scope, list: Json[]) => string} */
function bounds(scope, list) {
  const bound = ({ trait, modifier }) => (modifier === "maybe" ? "?" : "") + named(scope, trait);
  return list.filter((one) => !one.use).map((one) => one.outlives ?? bound(one.trait_bound)).join(" + ");
}

/** @type {(scope: Scope, value: Json) => string} */
function type(scope, value) {
  const [kind, inner] = variantOf(value ?? { tuple: [] });
  switch (kind) {
    case "resolved_path": return named(scope, inner);
    case "primitive": return inner;
    case "generic": return inner === "Self" ? scope.self : inner;
    case "tuple": return `(${inner.map((one) => `${type(scope, one)},`).join(" ")})`;
    case "slice": return `[${type(scope, inner)}]`;
    case "array": return `[${type(scope, inner.type)}; ${inner.len}]`;
    case "borrowed_ref": return `&${inner.lifetime ? `${inner.lifetime} ` : ""}${inner.is_mutable ? "mut " : ""}${type(scope, inner.type)}`;
    case "impl_trait": return `(impl ${bounds(scope, inner)})`;
    case "dyn_trait": return `(dyn ${inner.traits.map((one) => named(scope, one.trait)).concat(inner.lifetime ?? []).join(" + ")})`;
    case "function_pointer": return `fn${signature(scope, inner.sig.inputs.map(([, one]) => one), inner.sig.output)}`;
    case "qualified_path": return `${type(scope, inner.self_type)}::${inner.name}`;
    default: throw new Error(`unknown kind of type: ${JSON.stringify(value)}`);
  }
}

/** @type {(scope: Scope, ...all: Json[]) => {declared: string, names: string, where: string}} */
function generics(scope, ...all) {
  const params = all.flatMap((one) => one.params).filter((one) => !one.kind.type?.is_synthetic);
  params.sort((one, other) => Number(!one.kind.lifetime) - Number(!other.kind.lifetime));
  const declare = ({ name, kind }) =>
    kind.const ? `const ${name}: ${type(scope, kind.const.type)}` : name + (kind.type ? `: ${bounds(scope, kind.type.bounds)}` : "");
  const list = (words) => (words.length ? `<${words.join(", ")}>` : "");
  const rules = all.flatMap((one) => one.where_predicates).map(({ bound_predicate: rule }) => `${type(scope, rule.type)}: ${bounds(scope, rule.bounds)}`);
  return { declared: list(params.map(declare)), names: list(params.map((one) => one.name)), where: rules.length ? ` where ${rules.join(", ")}` : "" };
}

/** @type {(text: string) => boolean} */
const canBeNamed = (text) => !/(?<!['\w])_\b/.test(text);

/** @type {(scope: Scope, path: string, fn: Json, ...outer: Json[]) => string} A call with the released types. */
function call(scope, path, { sig, header, generics: own }, ...outer) {
  const { declared, where } = generics(scope, ...outer, own);
  const inputs = sig.inputs.map(([, one], index) => [`a${index}`, type(scope, one)]);
  const taken = inputs.filter(([, one]) => canBeNamed(one)).map((one) => one.join(": "));
  const passed = inputs.map(([name, one]) => (canBeNamed(one) ? name : "any()"));
  const output = type(scope, sig.output);
  const body = `let _: ${output.includes("(impl ") ? "_" : output} = ${path}(${passed.join(", ")})${header.is_async ? ".await" : ""};`;
  return `{ ${header.is_async ? "async " : ""}fn f${declared}(${taken.join(", ")})${where} { ${body} } }`;
}

/** @type {(scope: Scope, path: string, item: Json, shape: Json) => string} An arm that names each field and its type. */
function arm(scope, path, item, shape) {
  const [kind, inner] = variantOf(shape);
  const all = (inner?.fields ?? inner ?? []).map((id) => scope.crate.index[id]);
  const fields = all.filter((field) => field && !isHidden(field));
  const hasMore = inner?.has_stripped_fields || fields.length < all.length || isOpen(item);
  if (!inner && !hasMore) return `${path} => {}`;
  const binding = (field) => (kind === "tuple" ? `f${field.name}` : escaped(field.name));
  const names = fields.map((field) => `${kind === "tuple" ? `${field.name}: ` : ""}${binding(field)}`);
  const types = fields.map((field) => `is::<${type(scope, field.inner.struct_field)}>(${binding(field)}); `);
  return `${path} { ${names.concat(hasMore ? ".." : []).join(", ")} } => { ${types.join("")}}`;
}

/** @type {(crate: Json, ids: number[]) => string[]} Uses of the methods, constants and traits of a type. */
function implementations(crate, ids) {
  const lines = [];
  const traits = new Map();
  for (const block of ids.map((id) => crate.index[id].inner.impl).filter((one) => !one.blanket_impl && !one.is_negative)) {
    const scope = { crate, self: type({ crate }, block.for) };
    if (!block.trait) {
      for (const { name, inner } of block.items.map((id) => crate.index[id]).filter((one) => !isHidden(one))) {
        const path = `<${scope.self}>::${name}`;
        lines.push(inner.function ? call(scope, path, inner.function, block.generics) : `let _: ${type(scope, inner.assoc_const.type)} = ${path};`);
      }
    } else if (block.generics.params.every((one) => one.kind.lifetime) && !SKIPPED_TRAITS.test(block.trait.path.split("::").pop())) {
      const [self, trait] = [scope.self, named(scope, block.trait)].map((text) => text.replace(/'\w+/g, "'static").replace(/&(?!')/g, "&'static "));
      if (canBeNamed(`${self} ${trait}`)) traits.set(self, [...(traits.get(self) ?? []), trait]);
    }
  }
  return [...lines, ...[...traits].map(([self, all]) => `{ fn f() where ${self}: ${all.sort().join(" + ")} {} }`)];
}

/** @type {(crate: Json, path: string, trait: Json) => string[]} Calls, and an implementation of the required items. */
function traitUses(crate, path, trait) {
  // A library's own implementation for all types leaves none to callers.
  if (trait.implementations.some((id) => crate.index[id]?.inner.impl.for.generic)) return [];
  const items = trait.items.map((id) => crate.index[id]).filter((one) => !isHidden(one));
  const scope = { crate, self: "Self" };
  const define = ({ name, inner }) => {
    if (inner.assoc_const) return `const ${name}: ${type(scope, inner.assoc_const.type)} = T::${name};`;
    if (inner.assoc_type) return `type ${name} = T::${name};`;
    const { declared, where } = generics(scope, inner.function.generics);
    const { inputs, output } = inner.function.sig;
    const taken = inputs.map(([input, one]) => `${input === "self" ? input : "_"}: ${type(scope, one)}`);
    return `fn ${name}${declared}(${taken.join(", ")}) -> ${type(scope, output)}${where} { any() }`;
  };
  const own = { name: "T", kind: { type: { bounds: [] } } };
  const { declared } = generics(scope, trait.generics, { params: [own], where_predicates: [] });
  const full = path + generics(scope, trait.generics).names;
  const implement = (list) =>
    `{ struct Own<T>(T); impl${declared} ${full} for Own<T> where T: ${full}, Self: ${bounds(scope, trait.bounds)} { ${list.map(define).join(" ")} } }`;
  return [...new Set([implement(items.filter((one) => !one.inner.function?.has_body)), implement(items)])];
}

/** @type {(one: Export) => string[]} */
function uses({ crate, item, path }) {
  const [kind, inner] = variantOf(item.inner);
  const scope = { crate, self: path };
  const match = (arms) => {
    const { declared, names, where } = generics(scope, inner.generics);
    return [`{ fn f${declared}(value: &${path}${names})${where} { match value {`, ...arms.map((one) => `    ${one}`), "} } }", ...implementations(crate, inner.impls)];
  };
  switch (kind) {
    case "function": return [call(scope, path, inner)];
    case "constant": case "static": return [`is::<${type(scope, inner.type)}>(&${path});`];
    case "type_alias": return inner.generics.params.length ? [] : [`let _: ${type(scope, inner.type)} = any::<${path}>();`];
    case "trait": return traitUses(crate, path, inner);
    case "struct": return match([arm(scope, path, item, inner.kind)]);
    case "enum": {
      const arms = inner.variants.map((id) => crate.index[id]).map((one) => arm(scope, `${path}::${one.name}`, one, one.inner.variant.kind));
      return match(arms.concat(isOpen(item) ? "_ => {}" : []));
    }
    default: throw new Error(`${path} is a ${kind}, which can't be recorded`);
  }
}

const top = crates.find((crate) => crate.index[crate.root].name === "vedette");
collect(top, top.index[top.root], "vedette");
console.log("// Generated by tests/released/record-rust.mjs. If this doesn't compile, a caller breaks: restore the item.\n");
console.log([...new Set(paths)].sort().map((path) => `use ${path} as _;`).join("\n"));
for (const one of [...exported.values()].sort((a, b) => (a.path < b.path ? -1 : 1))) {
  console.log(`\nconst _: fn() = || {\n${uses(one).map((line) => `    ${line}\n`).join("")}};`);
}
