// Sets up the tests of joinDashboard(): a real Redis, and a service through which a test makes an operator's changes.
//
// The policy "api" allows a key 5 units, and 50 with the plan "pro". Nothing refills during a test.

import assert from "node:assert/strict";
import {
  createLimiter,
  type Limiter,
  type LimiterOptions,
  type PolicyOptions,
  tokenBucket,
} from "tidegate";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { unpack } from "tidegate-control";
import { joinDashboard } from "tidegate-dashboard-agent";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis } from "tidegate-test-support/redis-server";
import type { TestContext } from "vitest";
import { startNode } from "../../server/test/frontends/admin/support.ts";

export const upTo = (capacity: number) => [tokenBucket({ capacity, refill: "1/1d" })];
export const api = { limits: upTo(5), plans: { pro: upTo(50) }, timeout: "1s" };
export const policies: Record<string, PolicyOptions> = {
  api,
  search: { limits: upTo(5), coordination: "local" },
};
/** Returns the first limit that the policy "api" has for a key, or 0 if the key is blocked. */
export const limitOf = (limiter: Limiter, key: string) =>
  limiter.describe("api", key).limits[0]?.limit ?? 0;
export const waitForLimit = (limiter: Limiter, key: string, limit: number) =>
  eventually(() => assert.equal(limitOf(limiter, key), limit));
export const allows = async (limiter: Limiter, key: string, policy = "api", cost = 1) =>
  (await limiter.check({ policy, key, cost })).allowed;

/** The operator's service. */
interface Admin extends Awaited<ReturnType<typeof startNode>> {}

/** Starts a Redis and the operator's service. `create` returns a limiter, and `join` one that has joined. */
export async function setUp(t: TestContext) {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const admin: Admin = await startNode(t, {
    store: redis.url,
    policies: { ...policies, other: api },
  });
  const limiters: Limiter[] = [];
  t.onTestFinished(async () => {
    await Promise.all(limiters.map((limiter) => limiter.close()));
  });
  await eventually(async () => assert.ok(await admin.service.storeAnswers()));

  const warnings: string[] = [];
  const create = (
    options: Partial<LimiterOptions> = {},
    store: RedisStoreOptions = { url: redis.url },
  ) => {
    const telemetry = {
      onWarning: ({ message }: { message: string }) => void warnings.push(message),
    };
    const limiter = createLimiter<string>({
      policies,
      store: redisStore(store),
      telemetry,
      ...options,
    });
    limiters.push(limiter);
    return limiter;
  };
  const join = async (...args: Parameters<typeof create>) => {
    const limiter = create(...args);
    await joinDashboard(limiter, { name: `app-${redis.port}-${limiters.length}` });
    return limiter;
  };

  return {
    redis,
    admin,
    warnings,
    create,
    join,
    /** Overrides a key as an operator does. `limiter.setOverride` is the call of the application's code. */
    setOverride: (key: string, fields: object, policy = "api") =>
      admin.call("PUT", `/policies/${policy}/overrides`, { key, ...fields }),
    undo: ({ id }: { id: string }) => admin.call("POST", `/changes/${id}/undo`, {}),
    waitForWarning: (pattern: RegExp) =>
      eventually(() => assert.match(warnings.join("\n"), pattern)),
    // Reads the tallies of all steps of 60 seconds from the history in Redis.
    async recordedTallies() {
      const names = await redis.client.keys("*:history:60-*");
      const steps = await Promise.all((await redis.client.mget(names)).map(unpack));
      return steps.flatMap(({ tallies }) => tallies);
    },
  };
}
