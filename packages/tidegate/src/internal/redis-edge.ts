// "tidegate/redis" under the export condition "edge-light", which Next.js sets for its Edge runtime. That has no
// sockets, and its bundler fails on the mere import of ioredis or of Node's modules.

import { createRedisStore } from "../create-redis-store.ts";
import { invalid } from "../options/problem.ts";
import type { Store } from "../ports/handles.ts";
import type { RedisStoreOptions } from "../stores/redis/store-options.ts";

export function redisStore(options: RedisStoreOptions): Store {
  return createRedisStore(options, rejectSocket);
}

function rejectSocket({ client }: RedisStoreOptions): never {
  throw invalid({
    path: [client === undefined ? "url" : "client"],
    wrong: "needs a socket, which the Edge runtime does not have",
    remedy:
      'add runtime: "nodejs" to the config of middleware.js, or export const runtime = "nodejs" from a route; ' +
      "or pass an @upstash/redis client",
  });
}
