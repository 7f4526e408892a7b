// `joinDashboard` makes an application with an embedded limiter visible to the dashboard: through the limiter's Redis,
// the process sends heartbeats, records its traffic and follows the operators' changes. These tests show that it
// otherwise behaves as before: its hooks run, its code can edit policies, and it ends by itself.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { calendarWindow, createLimiter, type Limiter, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { unpack } from "tidegate-control";
import { systemTimers } from "tidegate-control/base";
import { joinDashboard } from "tidegate-dashboard-agent";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { describe, test, vi } from "vitest";
import { WatchedRedis } from "../src/watched-redis.ts";

const limits = [tokenBucket({ capacity: 5, refill: "1/d" })];
const policies = { api: { limits }, jobs: { limits, coordination: "local" } } as const;

describe("a process", { skip: withoutRedis }, () => {
  test("keeps its own hooks, and repeats both heartbeats after ten seconds", async (t) => {
    const redis = await startRedis();
    const onDecision = vi.fn();
    const limiter = createLimiter({
      policies,
      store: redisStore({ url: redis.url }),
      telemetry: { onDecision },
    });
    t.onTestFinished(() => limiter.close().then(redis.stop));
    let nowMs = 0;
    vi.spyOn(systemTimers, "now").mockImplementation(() => nowMs);

    await joinDashboard(limiter);
    await limiter.check({ policy: "jobs", key: "ada" });
    assert.equal(onDecision.mock.calls.length, 1);

    // Both keys are deleted after each round, so that only a new heartbeat can bring them back.
    const heartbeatKeys = ["tidegate:{admin}:heartbeats", "tidegate:{admin}:nodes"];
    for (const timeMs of [0, 10_000]) {
      nowMs = timeMs;
      await eventually(async () => assert.equal(await redis.client.exists(heartbeatKeys), 2));
      await redis.client.del(heartbeatKeys);
    }
  });

  test("applies each kind of edit that its code makes after it has joined", async (t) => {
    const redis = await startRedis();
    const limiter: Limiter = createLimiter({ policies, store: redisStore({ url: redis.url }) });
    t.onTestFinished(() => limiter.close().then(redis.stop));
    await joinDashboard(limiter);
    const request = { policy: "paid", key: "ada" };
    const yearly = (limit: number) => ({ limits: [calendarWindow({ limit, per: "year" })] });

    // Each edit builds on those before it.
    for (const { edit, limit } of [
      {
        edit: () => limiter.setPolicy("paid", { ...yearly(10), coordination: "local" }),
        limit: 10,
      },
      { edit: () => limiter.setOverride("paid", "ada", yearly(20)), limit: 20 },
      { edit: () => limiter.setOverride("paid", "ada", undefined), limit: 10 },
    ] as const) {
      edit();
      assert.equal((await limiter.check(request)).limit, limit, `${edit}`);
    }

    limiter.deletePolicy("paid");
    await assert.rejects(limiter.check(request), { code: "UNKNOWN_POLICY" });
  });

  test("that simply ends records its denials and leaves, without a signal handler", async (t) => {
    const { url, client, stop } = await startRedis();
    t.onTestFinished(stop);
    const script = `import { createLimiter } from "tidegate";
      import { redisStore } from "tidegate/redis";
      import { joinDashboard } from "tidegate-dashboard-agent";
      const limiter = createLimiter({ store: redisStore({ url: "${url}" }), policies: ${JSON.stringify(policies)} });
      await joinDashboard(limiter);
      for (let count = 0; count < 25; count += 1) await limiter.check({ policy: "jobs", key: "eve" });
      console.log(process.eventNames());`;
    const args = ["--conditions=@tidegate/source", "--input-type=module", "-e", script];

    const { stdout } = await promisify(execFile)(process.execPath, args);

    // The script has printed the events that it listens for.
    assert.doesNotMatch(stdout, /SIG/);
    // The steps of the history that last 60 seconds.
    const minutes = await client.mget(await client.keys("*:history:60-*"));
    const steps = await Promise.all(minutes.map(unpack));
    const tallies = steps.flatMap((step) => step.tallies);
    const denials = tallies.reduce((sum, { denied }) => sum + denied, 0);
    assert.equal(denials, 20, "25 checks, with a capacity of 5");
    assert.equal(await client.zcard("tidegate:{admin}:nodes"), 0);
  });
});

test("calls reach Redis again after any number of failures", async () => {
  const send = (key: string) =>
    key === "up" ? Promise.resolve("OK") : Promise.reject(new Error("down"));
  const redis = new WatchedRedis({ send, cluster: false, ordered: false });

  for (let count = 0; count < 200; count += 1) await assert.rejects(redis.send("down", [], 0));

  assert.equal(await redis.send("up", [], 0), "OK");
  assert.equal(redis.failure, undefined);
});
