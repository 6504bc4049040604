// How clients connect to a group. The password is only requested on a click, and is hidden again after a minute.

import { code, h } from "./dom.js";
import { groupPath, request } from "./api.js";
import { newPassword } from "./actions.js";
import { located } from "./commands.js";
import { block, button, copy, denied, facts, note, reasons, section } from "./parts.js";
import { explain } from "./signin.js";
import { onReturn } from "./store.js";

const SHOWN_FOR = 60000;

/** Returns the function that renders the section. It calls `redraw` when its own state has changed. */
export default function (signal, redraw) {
  // `secret` has the uid of its group, and `password` or `problem`.
  let [client, secret, timer] = [null, null, 0];
  function keep(next) {
    secret = next;
    clearTimeout(timer);
    if (next) timer = setTimeout(hide, SHOWN_FOR);
    if (!signal.aborted) redraw();
  }
  const hide = () => keep(null);
  const show = async (row) => keep({ uid: row.uid, ...(await request(groupPath(row, "password")).catch((problem) => ({ problem }))) });
  onReturn(signal, hide);

  return (group, rights, whyNotChange) => {
    const { connect, row, spec } = group;
    const { password, problem } = secret?.uid === row.uid ? secret : {};
    const isShown = password !== undefined;
    const example = connect.examples.find((one) => one.client === client) ?? connect.examples[0];
    const terminal = located(connect.terminal, row.namespace);
    const own = spec.auth?.secretName && `The password comes from your Secret ‘${spec.auth.secretName}’: change it there.`;
    const buttons = connect.secret ? [
      button(isShown ? "Hide the password" : "Show the password", isShown ? hide : () => show(row), denied(rights, "password"), { "data-key": "password" }),
      button("New password …", () => newPassword(group, hide), whyNotChange || own),
    ] : [];
    const choice = (one) => h("button", { type: "button", "aria-pressed": String(one === example), title: one.client, onclick: () => { client = one.client; redraw(); } },
      one.client.replace(/ \(.*/, ""));
    return section("Connect", connect.is_cluster && "with a client for Redis Cluster",
      facts([
        ["Address", [`${connect.host}:${connect.port}`, connect.tls && ", with TLS"]],
        connect.tls_port && ["With TLS", `${connect.host}:${connect.tls_port}`],
        connect.forwarder_host && ["Forwarder", [`${connect.forwarder_host}:${connect.port}`, note("Its clients stay connected in a switchover. The examples use it.")]],
        connect.replica_host && ["Replicas", connect.replica_host], connect.sentinel && ["Sentinel", connect.sentinel],
        ["Password", isShown ? [h("code", { class: "password" }, password), " ", copy("Copy the password", password)] : connect.secret ? `in the Secret ${connect.secret}` : "none"],
      ]),
      h("div", { class: "actions", "data-key": "buttons" }, buttons), reasons(buttons.filter((one) => one.title !== whyNotChange)),
      problem && h("p", { class: "error", role: "alert", "data-key": "problem" }, explain(problem)),
      example && h("div", { "data-key": "examples" }, h("div", { class: "filters tabs", role: "group", "aria-label": "Clients" }, connect.examples.map(choice)),
        block(example.text, `Example for ${example.client}`), copy("Copy the example", example.text)),
      h("details", { class: "fold", "data-key": "terminal" }, h("summary", {}, "From your machine"), code(terminal), copy("Copy the command", terminal),
        note("The address and the examples above are for Pods. This command needs the right to create pods/exec.")));
  };
}
