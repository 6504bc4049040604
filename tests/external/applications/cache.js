// Client-side caching of node-redis. An item is a write by another connection, which the reader must then see.
const { setTimeout: sleep } = require("node:timers/promises");
const { createClient, createSentinel } = require("redis");
const { address, arrived, error, group, password, run, runId, sentinels } = require("./ledger");

const KEYS = Array.from({ length: 8 }, (_, index) => `${runId}:${index}`);

function connect(options) {
  const client = sentinels
    ? createSentinel({ name: group, sentinelRootNodes: sentinels, nodeClientOptions: { password }, ...options })
    : createClient({ socket: address, password, ...options });
  return client.on("error", error).connect();
}

async function start() {
  const [writer, reader] = await Promise.all([connect({}), connect({ RESP: 3, clientSideCache: {} })]);
  for (const key of KEYS) {
    await writer.set(key, "none");
    await reader.get(key);
  }
  if (reader.clientSideCache.size() !== KEYS.length) throw new Error("the reader doesn't use its cache");

  return async (number) => {
    const [key, value] = [KEYS[number % KEYS.length], String(number)];
    await writer.set(key, value);
    await sleep(10);
    if ((await reader.get(key)) !== value) {
      // The server sends the invalidation before this reply. So no time limit decides what is stale.
      await reader.ping();
      const found = await reader.get(key);
      if (found !== value) throw new Error(`the reader has the stale value ${found} instead of ${value}`);
    }
    arrived(number, "value");
    // All keys are in the cache when a switchover begins.
    for (const other of KEYS) await reader.get(other);
  };
}

run({ parts: ["value"], period: 40, start });
