// node application.mjs STORE LOCATION: serves the calls of a limiter over HTTP, and prints its port. It closes the
// limiter and ends when its input ends.

import { createServer } from "node:http";
import { DatabaseSync } from "node:sqlite";
import { text } from "node:stream/consumers";
import { keyValueStore } from "tidegate/key-value";
import { postgresStore } from "tidegate/postgres";
import { redisStore } from "tidegate/redis";
import { sqliteStore } from "tidegate/sqlite";
import { createClient } from "tidegate-client";
import { answerCall, openLimiter } from "./limiter-calls.mjs";

const OPEN = {
  redis: (url) => openLimiter(redisStore({ url })),
  postgres: (url) => openLimiter(postgresStore({ url })),
  sqlite: (directory) => openLimiter(sqliteStore({ directory })),
  "key-value": (directory) => openLimiter(keyValueStore(openAdapter(directory))),
  service: (url) => createClient({ url, timeout: "1m" }),
};

/** An adapter whose values outlast the process. */
function openAdapter(directory) {
  const file = new DatabaseSync(`${directory}/values.db`);
  file.exec(
    "PRAGMA synchronous = OFF; CREATE TABLE IF NOT EXISTS entries (key TEXT PRIMARY KEY, value TEXT)",
  );
  const read = (key) => file.prepare("SELECT value FROM entries WHERE key = ?").get(key);

  return {
    get: async (key) => read(key),
    async compareAndSet(key, { expected, value }) {
      if (read(key)?.value !== expected?.value) return false;
      file.prepare("REPLACE INTO entries VALUES (?, ?)").run(key, value);
      return true;
    },
  };
}

const [store, location] = process.argv.slice(2);
const limiter = OPEN[store](location);

const server = createServer(async (request, response) => {
  response.end(await answerCall(limiter, await text(request)));
});
server.listen(0, "127.0.0.1", () => console.log(server.address().port));

await text(process.stdin);
await limiter.close();
server.close();
