// Socket.IO with its Redis adapter: two servers with one client each. An item is a broadcast, from each server in turn.
const { once } = require("node:events");
const { createServer } = require("node:http");
const { createAdapter } = require("@socket.io/redis-adapter");
const { Redis } = require("ioredis");
const { Server } = require("socket.io");
const { io } = require("socket.io-client");
const { arrived, error, ioredisOptions, otherPorts, run, runId, warning } = require("./ledger");

const CLIENTS = ["first client", "second client"];

async function startServer(clientName) {
  const [publisher, subscriber] = [0, 1].map(() => new Redis(ioredisOptions).on("error", error));
  const http = createServer();
  const server = new Server(http, { adapter: createAdapter(publisher, subscriber, { key: runId }) });
  // The reply follows those to the adapter's subscriptions.
  await subscriber.ping();
  await once(http.listen(0, "127.0.0.1"), "listening");
  const { port } = http.address();
  otherPorts.add(port);
  const client = io(`http://127.0.0.1:${port}`);
  client.on("item", (number) => arrived(number, clientName));
  client.on("connect_error", error).on("disconnect", (why) => warning(`the ${clientName} is disconnected: ${why}`));
  await new Promise((resolve) => client.once("connect", resolve));
  return server;
}

/** The adapter asks PUBSUB NUMSUB how many servers must answer. */
async function countClients(server) {
  const { length } = await server.fetchSockets();
  if (length !== CLIENTS.length) error(`fetchSockets has found ${length} of ${CLIENTS.length} clients`);
}

async function start() {
  const servers = await Promise.all(CLIENTS.map(startServer));
  return (number) => {
    const server = servers[number % servers.length];
    server.emit("item", number);
    if (number % 5 === 0) countClients(server).catch(error);
  };
}

run({ parts: CLIENTS, period: 20, start });
