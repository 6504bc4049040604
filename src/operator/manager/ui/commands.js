// The operator and the vedettes write commands for their own namespace and Pods. Here they must work on the user's machine.

import { state } from "./store.js";

/** The start of a command: on a line of its own, or quoted in a sentence. */
const KUBECTL = /(^|')(kubectl(?: vedette)?) (?:-n ([a-z0-9-]+) )?/gm;

const shellWord = (text) => (/^[\w.:/@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

/** Gives each command of kubectl in a text the namespace, and the context of `vedette ui`. */
export function located(text, namespace) {
  const context = state.session?.context ? ` --context=${shellWord(state.session.context)}` : "";
  return text?.replace(KUBECTL, (_, before, program, own) => `${before}${program}${context} -n ${own ?? namespace} `);
}

/** Only the Pods of a backup have the path and the keys of its store. The operator's objects say what the store has. */
function withoutStore({ check, command }, { row, spec }) {
  if (!command.startsWith("vedette backup ")) return command;
  if (!spec.backup) return "";
  return /^backup-(follower|behind|gap)/.test(check) ? `kubectl describe redisgroup ${row.name}` : "kubectl get redisbackups -o wide";
}

/** Doctor's findings for a group, with such commands. */
export const locatedCheckup = (checkup, group) =>
  ({ ...checkup, findings: checkup.findings.map((finding) => ({ ...finding, command: located(withoutStore(finding, group), group.row.namespace) })) });
