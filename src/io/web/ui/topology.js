// Daemons, primary and replicas of a group, with the links between them.

import { age, h, mark, size, svg } from "./dom.js";

const GAP = 13;
const DAEMON = 48;
const PRIMARY = 80;
const REPLICA = 52;
/** Daemons and replicas that are drawn. The tables of the commands show all. */
const MOST = 12;

const host = (address) => address.replace(/:\d+$/, "");

function replicaState(replica, activity) {
  if (activity.replica === replica.node.address && activity.state === "promoting") return ["chosen", "is being promoted"];
  if (!replica.obstacle) {
    const version = replica.node.server.version;
    return ["", version ? `replica, ${version}` : "replica"];
  }
  const words = {
    down: "down", disconnected: "not connected", silent: "silent", priority_zero: "not allowed: priority 0",
    link_broken: "not fit: old data", synchronizing: "copies the data", lacks_data: "not fit: lacks data", other_group: "of another group",
  };
  return ["unfit", words[replica.obstacle.reason]];
}

function ping(us) {
  return us === null ? "" : `ping ${us < 1000 ? (us / 1000).toFixed(1) : Math.round(us / 1000)} ms`;
}

/** `own` is the remark on the daemon whose view this is. `nameOf` gives the name that is shown for a data node. */
export default function (group, { own = "this page", nameOf = (address) => address } = {}) {
  const daemons = group.daemons.slice(0, MOST);
  const replicas = group.replicas.slice(0, MOST);
  const down = !["yes", "held", "refused", "unknown"].includes(group.writes.state);
  const tall = (count, each) => count * each + Math.max(0, count - 1) * GAP;
  const height = Math.max(tall(daemons.length, DAEMON), tall(replicas.length, REPLICA), PRIMARY);
  const middle = height / 2;
  const wires = svg("svg", { class: "wires", viewBox: `0 0 816 ${height}`, "aria-hidden": "true" });
  const picture = h("div", { class: "picture" }, wires);
  picture.style.height = `${height}px`;
  const put = (element, left, top, width, tall) => {
    const place = { left: `${left / 8.16}%`, width: `${width / 8.16}%`, top: `${top}px`, height: `${tall}px` };
    Object.assign(element.style, place);
    picture.append(element);
  };
  const label = (text, x, y, end) => wires.append(svg("text", { x, y, "text-anchor": end ? "end" : "start" }, text));
  const column = (count, each, index) => middle - tall(count, each) / 2 + index * (each + GAP);

  // On one host, the ports tell the daemons apart.
  const hosts = new Set(daemons.map((daemon) => host(daemon.address)));
  const names = (daemon) => (hosts.size === daemons.length ? [host(daemon.address), `port ${daemon.address.split(":").pop()}`] : [daemon.address]);

  daemons.forEach((daemon, index) => {
    const y = column(daemons.length, DAEMON, index);
    const at = y + DAEMON / 2;
    const lost = daemon.reports_down;
    wires.append(svg("path", { d: `M176 ${at}H280V${middle}H292`, class: lost ? "broken" : daemon.down ? "faint" : "" }));
    // This daemon measures its own PING to the primary. The others only report whether it is down.
    label(lost ? "no reply" : index === 0 ? ping(group.primary.ping_us) : daemon.down ? "" : "reachable", 183, at - 6);
    const remark = index === 0 ? own : daemon.down ? "down" : ping(daemon.ping_us);
    put(h("div", { class: `box daemon ${daemon.down ? "unfit" : ""}` }, h("b", {}, names(daemon)[0]), h("span", {}, [names(daemon)[1], remark].filter(Boolean).join(", "))), 0, y, 176, DAEMON);
  });

  const server = group.primary.server;
  const rate = server.input_rate === null ? null : `receives ${size(server.input_rate)}/s`;
  put(h("div", { class: `box primary ${down ? "down" : ""}` },
    h("b", {}, down && mark("no_primary", ""), group.primary.address.endsWith(":0") ? "none yet" : nameOf(group.primary.address)),
    h("span", {}, down ? `primary, ${group.primary.down ? "down" : "no reply"}` : ["primary", server.version].filter(Boolean).join(", ")),
    h("span", {}, down && group.primary.last_reply !== null ? ["last reply ", age(group.primary.last_reply), " ago"] : rate)),
  292, middle - PRIMARY / 2, 208, PRIMARY);

  replicas.forEach((replica, index) => {
    const y = column(replicas.length, REPLICA, index);
    const at = y + REPLICA / 2;
    const [state, words] = replicaState(replica, group.activity);
    const linked = replica.linked && !down;
    wires.append(svg("path", { d: `M500 ${middle}H512V${at}H616`, class: linked ? "" : "faint" }));
    label(linked ? (replica.behind === null ? "" : `${size(replica.behind)} behind`) : group.strict?.parked.includes(replica.node.address) ? "parked" : "link lost", 605, at - 6, true);
    put(h("div", { class: `box replica ${state}` }, h("b", {}, nameOf(replica.node.address)), h("span", {}, words)), 616, y, 200, REPLICA);
  });
  const title = (text, x) => {
    const element = h("span", {}, text);
    element.style.left = `${x / 8.16}%`;
    return element;
  };
  return h("div", { class: "topology-view" },
    h("div", { class: "columns", "aria-hidden": "true" }, title("Daemons", 0), title("Primary", 292), title("Replicas", 616)),
    picture);
}
