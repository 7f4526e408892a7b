// A chat whose messages are limited per user: 5 at once, and then one every 3 seconds. From the repository's root:
//
//   npm run example -- chat [PORT]
//
// Open the address in two tabs. Tabs with the same name share one limit.

import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { Server } from "socket.io";
import { createLimiter, tokenBucket } from "tidegate";
import { limitConnections, limitMessages } from "tidegate/socket.io";

const limiter = createLimiter({
  policies: {
    connections: { limits: [tokenBucket({ capacity: 20, refill: "1/s" })] },
    user: { limits: [tokenBucket({ capacity: 5, refill: "1/3s" })] },
    address: { limits: [tokenBucket({ capacity: 50, refill: "5/s" })] },
  },
});

const page = readFileSync(new URL("./index.html", import.meta.url));
const server = createServer((_request, response) => {
  response.writeHead(200, { "Content-Type": "text/html; charset=utf-8" }).end(page);
});
const io = new Server(server);

io.use(limitConnections({ limiter, policy: "connections" }));
io.use((socket, next) => {
  // A real chat verifies a session here. In this one users choose their names, so their addresses are limited too.
  socket.data.name = socket.handshake.auth.name;
  next(isText(socket.data.name, 20) ? undefined : new Error("A name has 1 to 20 characters."));
});

io.on(
  "connection",
  limitMessages({
    limiter,
    policy: ["user", "address"],
    key: { user: ({ socket }) => socket.data.name },
  }),
);
io.on("connection", (socket) => {
  socket.on("say", (text, reply) => {
    if (typeof reply !== "function") return;
    if (!isText(text, 500))
      return reply({ error: { detail: "A message has 1 to 500 characters." } });
    io.emit("said", { name: socket.data.name, text });
    reply({});
  });
});

server.listen(Number(process.argv[2] ?? 3000), "127.0.0.1", () => {
  console.log(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
});

function isText(value: unknown, maxLength: number): boolean {
  return typeof value === "string" && value.length > 0 && value.length <= maxLength;
}
