// A job that ends without close(), with a debt of 20 units while 10 are left. Its argument is the URL of a Redis.

import { setTimeout as sleep } from "node:timers/promises";
import { createLimiter, slidingWindow } from "tidegate";
import { redisStore } from "tidegate/redis";

const store = redisStore({ url: process.argv[2]! });
const api = { limits: [slidingWindow({ limit: 1_000, window: "36500d" })], timeout: "1s" };
const other = createLimiter({ store, policies: { api } });
const job = createLimiter({
  store,
  policies: { api: { ...api, coordination: "hybrid", maxOvershoot: 0.25 } },
});
const request = { policy: "api", key: "ann" } as const;
// A node gives no credit in its first seconds.
do {
  await sleep(200);
  await job.reset(request);
  await job.check({ ...request, cost: 500 });
} while (job.checkNow({ ...request, cost: 20 }) === undefined);
await other.check({ ...request, cost: 490 }, { chargeDenied: true });
