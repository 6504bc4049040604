// ioredis with one address: tests/system/forward/libraries.rs describes what it does.
const assert = require("node:assert/strict");
const { setTimeout: sleep } = require("node:timers/promises");
const { Redis } = require("ioredis");

const { PORT, PASSWORD, PROTOCOL, KEY } = process.env;

async function main() {
  const client = new Redis({
    host: "127.0.0.1",
    port: Number(PORT),
    password: PASSWORD,
    protocol: Number(PROTOCOL),
    db: 3,
    retryStrategy: null,
    maxRetriesPerRequest: 0,
  });
  client.on("error", assert.ifError);
  for (let count = 1; ; count += 2) {
    assert.equal(await client.incr(KEY), count);
    assert.deepEqual(await client.multi().incr(KEY).exec(), [[null, count + 1]]);
    await sleep(20);
  }
}

main();
