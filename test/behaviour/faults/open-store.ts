// The store of a node in the fault suite.

import { Redis } from "ioredis";
import { createClient } from "redis";
import { redisStore } from "tidegate/redis";
import type { Connection } from "./orders.ts";

/** Opens the connection as an application does. Tidegate does not close it. */
export function openStore(connection: Connection) {
  if (connection.kind === "url") {
    return { store: redisStore({ url: connection.url }), disconnect: () => {} };
  }
  const { port } = connection;
  if (connection.kind === "ioredis") {
    const client = new Redis({ host: "127.0.0.1", port, autoResendUnfulfilledCommands: false });
    client.on("error", () => {});
    return { store: redisStore({ client }), disconnect: () => client.disconnect() };
  }
  const client = createClient({ socket: { port, host: "127.0.0.1" } });
  client.on("error", () => {});
  client.connect().catch(() => {});
  return { store: redisStore({ client }), disconnect: () => client.destroy() };
}
