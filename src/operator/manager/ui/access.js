// The fields for a user and for TLS. fields.js explains the properties.

import { Problem } from "./api.js";
import { put } from "./fields.js";
import { OBJECT, at, toggle } from "./spec.js";

const USER = [/^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$/, "the name of a user: use at most 32 lower-case letters, digits and ‘-’"];
const USUAL_RULES = "~* &* +@all -@admin -@dangerous";
const RULE = /^\(?([~&+-].+|%(R|W|RW)~.+|\w+=.+|on|off|nopass|nocommands|(all|reset|clear)[a-z]*|[a-z-]*sanitize-payload)?\)?$/i;

function checkRules(text) {
  const words = text.split(/\s+/);
  if (words.some((word) => /^[<>#!]/.test(word))) return "Remove the password from the rights: all who see the group could read it. Use the menu ‘Password’.";
  const wrong = words.find((word) => !RULE.test(word));
  return wrong && `‘${wrong}’ is not a rule of ACL SETUSER: write keys like ~orders:*, and commands like +get or +@read.`;
}

/** The fields of the user with this name, or of a new user. With `isOptional`, an empty name means no user. */
export function user(name, isOptional = false) {
  const own = (spec) => spec.users?.find((one) => one.name === name);
  /** A merge patch replaces a list, so it has all users. */
  const write = (key) => (patch, value, spec) => {
    patch.users ??= [...structuredClone(spec.users ?? []), ...(name ? [] : [{}])];
    const entry = name ? own(patch) : patch.users.at(-1);
    if (!entry) throw new Problem("incomplete", `The user ‘${name}’ was removed. Close this dialog, and add the user again.`);
    if (value === null) delete entry[key];
    else entry[key] = value;
  };
  const part = (key, label, more) => ({
    name: `user-${key}`, label, owns: new RegExp(`^spec\\.users\\[\\d+\\]\\.${key} `), read: (spec) => own(spec)?.[key]?.replace(/\s+/g, " "), write: write(key), ...more,
  });
  const isWanted = (values) => !isOptional || values["user-name"] !== "";
  const hasSecret = (values) => isWanted(values) && values["user-source"] !== "";
  // Beside a new password, this field could be taken for the place of the password.
  const hasKey = (values) => hasSecret(values) && (values["user-source"] === "secret" || values["user-secretKey"] !== "");
  return [
    !name && part("name", "Name of the user", {
      format: USER, owns: /^spec\.users(\[\d+\](\.name)?)? /, missing: !isOptional && "Enter the name of the user.",
      placeholder: isOptional && "only the default user", hint: isOptional && "You can add more on the group’s page.",
      check: (text, spec) => spec.users?.some((one) => one.name === text) && `The user ‘${text}’ exists already: choose another name.`,
    }),
    part("rules", "Rights", { when: isWanted, check: checkRules, placeholder: USUAL_RULES, suggestions: [USUAL_RULES, "~* +@read +@connection -@dangerous"], hint: "Rules of ACL SETUSER. Empty: all keys, but no administration." }),
    {
      name: "user-source", label: "Password", when: isWanted, read: (spec) => (own(spec)?.secretName ? "secret" : ""),
      options: [["", "The operator makes one"], ["secret", "From an existing Secret"], ["new", "Type one, for a new Secret"]],
    },
    part("secretName", "Secret with the password", { when: hasSecret, format: OBJECT, placeholder: "the name of the Secret", missing: "Enter the name of the user’s Secret." }),
    part("secretKey", "Name of its key", { when: hasKey, format: [/^[\w.-]{1,253}$/, "a key: use letters, digits, ‘-’, ‘_’ and ‘.’"], placeholder: "password" }),
    {
      name: "user-password", label: "New password", isSecret: true, when: (values) => isWanted(values) && values["user-source"] === "new", missing: "Enter the password.",
      secret: (values) => [values["user-secretName"], values["user-secretKey"] || "password"],
    },
  ].filter(Boolean);
}

const hasTls = (values) => values.tls !== "";
const isIssuer = (kind) => kind.endsWith("Issuer");

export const tls = [
  {
    name: "tls", label: "TLS", owns: /\btls\b/,
    options: [["", "Off"], ["Issuer", "With an Issuer of cert-manager"], ["ClusterIssuer", "With a ClusterIssuer of cert-manager"], ["secret", "With the certificate in a Secret"]],
    read: (spec) => (!spec.tls ? "" : spec.tls.issuer ? spec.tls.issuer.kind ?? "Issuer" : "secret"),
    write: (patch, kind) => put(patch, "tls", kind && { issuer: isIssuer(kind) ? { kind } : null }),
  },
  at("tls.issuer.name", "Name of the issuer", { when: (values) => isIssuer(values.tls), format: OBJECT, missing: "Enter the name of the issuer." }),
  at("tls.secretName", "Secret with the certificate", { when: (values) => values.tls === "secret", format: OBJECT, missing: "Enter the name of the certificate’s Secret.", hint: "It needs the keys tls.crt, tls.key and ca.crt." }),
  toggle("tls.plain", "Port without TLS", ["Closed", "Open"], { when: hasTls, hint: "This is tls.plain. Open it while clients change to TLS, or back." }),
  at("tls.clients", "Client certificates", {
    when: hasTls, isHalf: true, options: [["None", "Not asked for"], ["Optional", "Optional"], ["Required", "Required"]], read: (spec) => spec.tls?.clients ?? "None",
  }),
];
