// Uses each coordination and the dashboard's agent. Its argument is the URL of Redis.

import assert from "node:assert/strict";
import { concurrency, createLimiter, slidingLog, tokenBucket } from "tidegate";
import { limitFetch } from "tidegate/fetch";
import { gossip, httpTransport } from "tidegate/gossip";
import { redisStore } from "tidegate/redis";
import { joinDashboard } from "tidegate-dashboard-agent";

const central = { limits: [tokenBucket({ capacity: 2, refill: "1/d" })], timeout: "1s" };
const transport = await httpTransport({ listen: "127.0.0.1:0", members: [] });
const limiter = createLimiter({
  store: redisStore({ url: process.argv[2] }),
  gossip: gossip({ transport, secret: "a secret of more than 32 characters" }),
  coordination: "central",
  policies: {
    central,
    hybrid: { ...central, coordination: "hybrid" },
    gossip: { limits: central.limits, coordination: "gossip" },
    jobs: { ...central, limits: [concurrency({ limit: 1, ttl: "1m" })] },
    log: { ...central, limits: [slidingLog({ limit: 9, window: "1h" })] },
  },
});
await joinDashboard(limiter, { name: "shop" });

const key = String(process.pid);
for (const policy of ["central", "hybrid", "gossip"]) {
  for (const allowed of [true, true, false]) {
    assert.equal((await limiter.check({ policy, key })).allowed, allowed, policy);
  }
}

// The second job waits for the permit of the first.
const list = ["jobs", "log"].map((policy) => ({ policy, key }));
const jobs = await Promise.all([1, 2].map((value) => limiter.schedule(list, () => value)));
assert.deepEqual(
  jobs.map(({ value, source }) => `${source} ${value}`),
  ["store 1", "store 2"],
);

const limited = limitFetch({ limiter, policy: "log", key: () => key });
console.log(await (await limited("data:,done")).text());
await limiter.close();
