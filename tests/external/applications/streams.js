// A consumer group with ioredis. An item is an entry of a stream. One of three consumers reads and acknowledges it.
const { setTimeout: sleep } = require("node:timers/promises");
const { Redis } = require("ioredis");
const { arrived, error, ioredisOptions, run, runId: stream } = require("./ledger");

const connect = () => new Redis(ioredisOptions).on("error", error);

async function consume(name, timeout) {
  const client = connect();
  for (;;) {
    try {
      const reply = await client.xreadgroup("GROUP", "group", name, "BLOCK", timeout, "STREAMS", stream, ">");
      for (const [id, [, number]] of reply?.[0][1] ?? []) {
        arrived(Number(number), "entry");
        if ((await client.xack(stream, "group", id)) === 1) arrived(Number(number), "acknowledgement");
        else error(`entry ${number} was not pending at its XACK`);
      }
    } catch (why) {
      error(why);
      await sleep(100);
    }
  }
}

async function start() {
  const producer = connect();
  await producer.xgroup("CREATE", stream, "group", "$", "MKSTREAM");
  // In ms. The first never ends, and the last often ends without an entry.
  for (const timeout of [0, 5000, 200]) consume(`consumer-${timeout}`, timeout);
  return (number) => producer.xadd(stream, "*", "number", number);
}

run({ parts: ["entry", "acknowledgement"], period: 100, start });
