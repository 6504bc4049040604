// ioredis with its default settings: tests/system/forward/scripts.rs describes what it does.
const { setTimeout: sleep } = require("node:timers/promises");
const { Redis } = require("ioredis");

async function main() {
  const client = new Redis(Number(process.env.PORT));
  client.defineCommand("credit", { numberOfKeys: 1, lua: "return redis.call('incr', KEYS[1])" });
  for (;;) {
    await client.multi().incr("debited").credit("credited").exec();
    await sleep(20);
  }
}

main();
