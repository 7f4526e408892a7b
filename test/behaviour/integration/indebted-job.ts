// A job that ends without close(), with a debt of 20 units while 10 are left. Its argument is the URL of a Redis.

import assert from "node:assert/strict";
import { createLimiter, slidingWindow } from "tidegate";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";

const store = redisStore({ url: process.argv[2]! });
const api = { limits: [slidingWindow({ limit: 1_000, window: "36500d" })], timeout: "1s" };
const other = createLimiter({ store, policies: { api } });
const job = createLimiter({
  store,
  policies: { api: { ...api, coordination: "hybrid" } },
});
const request = { policy: "api", key: "ann" } as const;
// A node gives no credit in its first seconds.
await eventually(async () => {
  await job.reset(request);
  await job.check({ ...request, cost: 500 });
  assert.equal(job.checkNow({ ...request, cost: 20 })?.source, "credit");
});
await other.check({ ...request, cost: 490 }, { chargeDenied: true });
