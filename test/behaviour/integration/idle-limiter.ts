// A program that uses a limiter until its input ends, and never closes it. Arguments: the store and the coordination.

import { once } from "node:events";
import { type CoordinationName, createLimiter, type Limiter, slidingWindow } from "tidegate";
import { postgresStore } from "tidegate/postgres";
import { redisStore } from "tidegate/redis";
import { sqliteStore } from "tidegate/sqlite";
import { createClient } from "tidegate-client";
import { patient } from "tidegate-test-support/patient-policies";

const [url, coordination] = process.argv.slice(2) as [string, CoordinationName];

function open(): Limiter {
  if (url.startsWith("http")) return createClient({ url });
  const storeOf = url.startsWith("redis") ? redisStore : postgresStore;
  const store = url.includes("://") ? storeOf({ url }) : sqliteStore({ directory: url });
  const limits = [slidingWindow({ limit: 1_000, window: "36500d" })];
  return createLimiter<string>({
    store,
    coordination,
    policies: patient({ api: { limits, onStoreFailure: "share" } }),
  });
}

const limiter = open();
const request = { policy: "api", key: "ann" };
await limiter.check(request);
console.log("ready");
await once(process.stdin.resume(), "end");
// Enough to open a circuit.
for (let count = 0; count < 9; count += 1) await limiter.check(request);
