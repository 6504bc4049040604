// The settings, the load and the counts of each Node.js application. tests/support/applications.rs describes them.
const { randomUUID } = require("node:crypto");
const { subscribe } = require("node:diagnostics_channel");
const { errorMonitor } = require("node:events");
const { setTimeout: sleep } = require("node:timers/promises");
const { format } = require("node:util");

const { HOST = "127.0.0.1", PORT, PASSWORD, SENTINELS, GROUP, PATIENCE = "10" } = process.env;
if (SENTINELS ? !GROUP : !PORT) throw new Error("set PORT, or SENTINELS and GROUP");

const address = { host: HOST, port: Number(PORT) };
const password = PASSWORD || undefined;
const sentinels = SENTINELS
  ? SENTINELS.split(",").map((text) => text.split(":")).map(([host, port]) => ({ host, port: Number(port) }))
  : undefined;
const ioredisOptions = sentinels ? { sentinels, name: GROUP, password } : { ...address, password };
/** Part of each key and channel, so that a run finds nothing of an earlier one. */
const runId = randomUUID();
/** Connections to these ports don't lead to a data node. */
const otherPorts = new Set(sentinels?.map(({ port }) => port));

const counts = { errors: 0, warnings: 0, disconnects: 0 };
/** For each number: how often each part has arrived, and whether the sender got an error. */
const items = [];
let done = 0;

const log = (text) => process.stderr.write(`${new Date().toISOString()} ${text}\n`);

function note(kind, what) {
  counts[kind] += 1;
  log(`${kind}: ${String(what).split("\n")[0]}`);
}

const error = (what) => note("errors", what);
const warning = (what) => note("warnings", what);

console.error = (...words) => error(format(...words));
console.warn = console.info = console.log = (...words) => warning(format(...words));
process.on("uncaughtException", error).on("unhandledRejection", error);

// A library can replace a connection without any event, so this watches the sockets.
subscribe("net.client.socket", ({ socket }) => {
  socket.once("connect", () => {
    const port = socket.remotePort;
    let cause = "closed by the library";
    socket.on("end", () => (cause = "closed by the server")).on(errorMonitor, (why) => (cause = why));
    if (!otherPorts.has(port)) socket.on("close", () => note("disconnects", `port ${port}: ${cause}`));
  });
});

const isDone = (item) => [...item.parts.values()].every((times) => times > 0);
const isMissing = (item) => !item.hasFailed && !isDone(item);

/** Records that one part of a numbered item has arrived. */
function arrived(number, part) {
  const item = items[number];
  if (!item?.parts.has(part)) return error(`'${part}' of ${number} has arrived, but was not sent`);
  const wasDone = isDone(item);
  item.parts.set(part, item.parts.get(part) + 1);
  if (item.parts.get(part) > 1) log(`twice: '${part}' of ${number}`);
  if (!wasDone && isDone(item) && ++done % 10 === 0) process.stderr.write(`done ${done}\n`);
}

async function produce(parts, period, send, isStopped) {
  while (!isStopped()) {
    const item = { parts: new Map(parts.map((part) => [part, 0])), hasFailed: false };
    try {
      await send(items.push(item) - 1);
    } catch (why) {
      item.hasFailed = true;
      error(why);
    }
    await sleep(period);
  }
}

/** `start` connects, and returns the function that sends one item. `period` is the pause between items, in ms. */
async function run({ parts, period, start }) {
  let [isStopped, isSending] = [false, true];
  const stopped = new Promise((resolve) => process.on("SIGTERM", resolve).on("SIGINT", resolve));
  start().then((send) => produce(parts, period, send, () => isStopped)).catch(error).finally(() => (isSending = false));
  await stopped;
  isStopped = true;
  const deadline = performance.now() + Number(PATIENCE) * 1000;
  while ((isSending || items.some(isMissing)) && performance.now() < deadline) await sleep(50);
  // A second copy of the last items can still be on its way.
  await sleep(500);
  if (isSending) error("the sender still waits for a reply");
  for (const [number, item] of items.entries()) {
    if (isMissing(item)) log(`lost: ${number}, without ${parts.filter((part) => !item.parts.get(part))}`);
  }
  const lost = items.filter(isMissing).length;
  const twice = items.filter((item) => [...item.parts.values()].some((times) => times > 1)).length;
  process.stdout.write(`${JSON.stringify({ done, lost, twice, ...counts })}\n`, () => process.exit(0));
}

module.exports = { address, arrived, error, group: GROUP, ioredisOptions, otherPorts, password, run, runId, sentinels, warning };
