// ioredis against a Redis Cluster: tests/support/kube/shards.rs describes what it does.
const { appendFileSync, readFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { Cluster } = require("ioredis");

const { SERVICE, PORT, PASSWORD, AUTHORITY, PREFIX, ACKNOWLEDGED } = process.env;

function connect() {
  const client = new Cluster([{ host: SERVICE, port: Number(PORT) }], {
    // The certificate has the names of the Pods, and not their addresses.
    dnsLookup: (name, done) => done(null, name),
    redisOptions: {
      password: PASSWORD,
      tls: AUTHORITY ? { ca: readFileSync(AUTHORITY) } : undefined,
      commandTimeout: 2000,
      connectTimeout: 1000,
    },
  });
  client.on("error", (error) => console.log(String(error)));
  return client;
}

async function main() {
  let client = connect();
  for (let number = 0; ; number += 1) {
    const key = `${PREFIX}:${number}`;
    const write = client.set(key, number).catch(String);
    // While no node answers, the client keeps a command without a limit.
    const reply = await Promise.race([write, sleep(5000, "no reply")]);
    if (reply === "OK") {
      appendFileSync(ACKNOWLEDGED, `${key}\n`);
    } else {
      console.log(reply);
      client.disconnect();
      client = connect();
    }
    await sleep(20);
  }
}

main();
