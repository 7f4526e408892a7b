// What docs/recipes/chat.md says about the Redis adapter of Socket.IO: it shares messages, but no limits.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { createAdapter } from "@socket.io/redis-adapter";
import { Redis } from "ioredis";
import { createLimiter, tokenBucket } from "tidegate";
import { limitMessages } from "tidegate/socket.io";

// These two are those of the repository, by NODE_PATH.
const require = createRequire(import.meta.url);
const { Server } = require("socket.io");
const { connect } = require("socket.io-client");

/** Starts a node that allows Ada one message, and returns a client that is connected to it. */
async function openTab() {
  const [publisher, subscriber] = [0, 1].map(() => new Redis(Number(process.env.REDIS_PORT)));
  const server = createServer().listen(0);
  const io = new Server(server, { adapter: createAdapter(publisher, subscriber) });
  const limiter = createLimiter({
    policies: { chat: { limits: [tokenBucket({ capacity: 1, refill: "1/h" })] } },
  });
  const limit = limitMessages({ limiter, policy: "chat", key: () => "ada" });
  io.on("connection", (socket) => {
    limit(socket);
    socket.on("chat", (text, acknowledge) =>
      acknowledge({ sent: socket.broadcast.emit("chat", text) }),
    );
  });

  const tab = connect(`http://127.0.0.1:${server.address().port}`, { transports: ["websocket"] });
  await Promise.all([once(tab, "connect"), subscriber.ping()]);
  return tab;
}

// Each tab's message passes and reaches the other tab: two messages under a limit of one.
const tabs = await Promise.all([openTab(), openTab()]);
for (const [from, to] of [tabs, tabs.toReversed()]) {
  const received = once(to, "chat");
  assert.deepEqual(await from.emitWithAck("chat", "hello"), { sent: true });
  assert.deepEqual(await received, ["hello"]);
}
process.exit();
