// BullMQ. An item is a flow of a parent and two children. A Worker runs each job, and QueueEvents reports its end.
const { setTimeout: sleep } = require("node:timers/promises");
const { FlowProducer, QueueEvents, Worker } = require("bullmq");
const { arrived, error, ioredisOptions: connection, run, runId: queueName, warning } = require("./ledger");

const JOBS = ["parent", "first", "second"];

async function work({ name, data: { number } }) {
  if (name !== "probe") arrived(number, `${name} job`);
  await sleep(10);
  return { name, number };
}

async function start() {
  const flows = new FlowProducer({ connection });
  const worker = new Worker(queueName, work, { connection });
  const events = new QueueEvents(queueName, { connection });
  // This queue has no events, so its reader stays in XREAD with the ID "$".
  const noEvents = new QueueEvents(`${queueName}-idle`, { connection });
  worker.on("failed", (_job, why) => error(why));
  worker.on("stalled", (id) => warning(`job ${id} has stalled`));
  events.on("completed", ({ returnvalue: { name, number } }) => name === "probe" || arrived(number, `${name} event`));
  await Promise.all([flows, worker, events, noEvents].map((one) => one.on("error", error).waitUntilReady()));

  // QueueEvents misses the events from before its first XREAD, and doesn't say when it has sent that.
  let isReading = false;
  events.once("added", () => (isReading = true));
  while (!isReading) {
    await flows.add({ name: "probe", queueName, data: {} });
    await sleep(50);
  }

  return (number) => {
    const [parent, ...children] = JOBS.map((name) => ({ name, queueName, data: { number } }));
    return flows.add({ ...parent, children });
  };
}

run({ parts: JOBS.flatMap((name) => [`${name} job`, `${name} event`]), period: 100, start });
