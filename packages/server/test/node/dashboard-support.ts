// A dashboard on a real Redis of its own, and the applications that join it. An application is a program with its own
// limiter. It publishes the policies of its code to Redis, and sends heartbeats while it runs.

import assert from "node:assert/strict";
import { createLimiter, type LimiterOptions, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { joinDashboard } from "tidegate-dashboard-agent";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import type { TestContext } from "vitest";
import type { Configuration } from "../../src/configuration.ts";
import { startNode } from "../frontends/admin/support.ts";

const ADMIN_PREFIX = "tidegate:{admin}";
/** A heartbeat that lies this far in the future keeps a version running throughout a test. */
const HEARTBEAT_AHEAD_SECONDS = 600;

export const withCapacity = (capacity: number) => ({
  limits: [tokenBucket({ capacity, refill: "1/1d" })],
});
/** The policy of most applications. */
export const api = { ...withCapacity(5), timeout: "1s" };
export const EVE = { policy: "api", key: "eve" };
export const SUITE_OPTIONS = { skip: withoutRedis, concurrent: true };

interface Publication {
  /** A higher version has started later. */
  readonly version: number;
  /** The age of the last heartbeat. Without it, the version runs throughout the test. */
  readonly silentSeconds?: number;
  readonly [field: string]: unknown;
}

/** Starts a Redis, and a dashboard that by default has no policies of its own. */
export async function startDashboard(t: TestContext, settings: Partial<Configuration> = {}) {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const { url, client } = redis;
  const node = await startNode(t, { store: url, applications: true, policies: {}, ...settings });
  const closers: (() => unknown)[] = [];
  t.onTestFinished(async () => {
    await Promise.all(closers.map((close) => close()));
  });
  await eventually(async () => assert.ok(await node.service.storeAnswers()));

  /** Starts a real limiter, and waits until the dashboard knows its policy "api". */
  async function startApplication(options: Partial<LimiterOptions> = {}, name = "shop") {
    const limiter = createLimiter<string>({
      policies: { api },
      store: redisStore({ url }),
      ...options,
    });
    closers.push(() => limiter.close());
    await joinDashboard(limiter, { name: `${name}-${redis.port}` });
    await eventually(() => node.explain(EVE));
    return limiter;
  }

  /** Writes to Redis what a version of the application "shop" would publish. */
  async function publish({
    version,
    silentSeconds = -HEARTBEAT_AHEAD_SECONDS,
    ...fields
  }: Publication) {
    const defaults = { format: 1, application: "shop", setsOverrides: [], hasHashTag: false };
    await client.hset(
      `${ADMIN_PREFIX}:publications`,
      version,
      JSON.stringify({ ...defaults, ...fields }),
    );
    await client.hset(`${ADMIN_PREFIX}:starts`, version, version);

    const [nowSeconds] = await client.time();
    await client.zadd(`${ADMIN_PREFIX}:heartbeats`, Number(nowSeconds) - silentSeconds, version);
  }

  /** Waits until all warnings, one to a line, match the pattern. */
  const waitForWarnings = (pattern: RegExp) =>
    eventually(async () => {
      const { nodes, degraded } = await node.status();
      const warnings = [...degraded, ...nodes.flatMap(({ problems }) => problems)];
      assert.match(warnings.join("\n"), pattern);
    });

  /** Waits for exactly these policies. The capacity of each is the first number of its summary: "burst of 5, ...". */
  const waitForCapacities = (expected: Record<string, number>) =>
    eventually(async () => {
      const policies = await node.policies();
      const capacities = policies.map(({ name, summary }) => [
        name,
        Number(/\d+/.exec(summary)?.[0]),
      ]);
      assert.deepEqual(Object.fromEntries(capacities), expected);
    });

  const readHistorySettings = async () => (await client.get(`${ADMIN_PREFIX}:history-settings`))!;

  return {
    node,
    redis,
    startApplication,
    publish,
    waitForWarnings,
    waitForCapacities,
    readHistorySettings,
  };
}
