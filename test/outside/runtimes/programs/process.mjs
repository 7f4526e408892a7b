// For Node, Bun and Deno. Prints the result of library.mjs, and a decision from each address in the arguments.

import { createLimiter, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { createClient } from "tidegate-client";
import { useLibrary } from "./library.mjs";

const [key, redis, ...urls] = process.argv.slice(2);
const api = { limits: [tokenBucket({ capacity: 2, refill: "1/1d" })], timeout: "1s" };
const limiters = [
  createLimiter({ policies: { api }, store: redisStore({ url: redis }) }),
  // The first address refuses the connection.
  ...urls.map((url) => createClient({ url: ["http://127.0.0.1:2", url], timeout: "1m" })),
];
const decisions = [];
for (const limiter of limiters) {
  const { source, remaining } = await limiter.check({ policy: "api", key });
  decisions.push(`${source} ${remaining}`);
  await limiter.close();
}
console.log(JSON.stringify({ library: await useLibrary(), decisions }));
