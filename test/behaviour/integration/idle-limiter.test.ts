// An idle limiter does not keep its process alive, also in an outage; a call in flight does.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { promisify } from "node:util";
import { createLimiter, slidingWindow } from "tidegate";
import { redisStore } from "tidegate/redis";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { patient } from "tidegate-test-support/patient";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { runAtMost } from "tidegate-test-support/run-at-most";
import { startWatched } from "tidegate-test-support/sentinel";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { describe, type TestContext, test } from "vitest";

/** Runs idle-limiter.ts, calls `meanwhile` after its first check, and asserts that it ends by itself. */
async function runToEnd(t: TestContext, args: string[], meanwhile?: () => unknown): Promise<void> {
  const program = ["--conditions=@tidegate/source", `${import.meta.dirname}/idle-limiter.ts`];
  const child = spawn(process.execPath, [...program, ...args], { timeout: 60_000 });
  t.onTestFinished(() => {
    child.kill();
  });

  const exit = once(child, "exit");
  await Promise.race([once(child.stdout, "data"), exit]);
  await meanwhile?.();
  child.stdin.end();

  const [code, signal] = await exit;
  assert.deepEqual({ code, signal }, { code: 0, signal: null });
}

test("on Redis", { skip: withoutRedis }, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  await runToEnd(t, [redis.url]);
  await runToEnd(t, [redis.url], () => redis.stop());
});

describe("on other stores, and in outages", {
  concurrent: true,
  tags: "long",
  skip: withoutRedis,
}, () => {
  runAtMost(4);

  for (const [name, start] of Object.entries({
    Cluster: () => startRedisCluster(),
    Sentinel: () => startWatched(1_000),
  })) {
    test(name, async (t) => {
      const redis = await start();
      t.onTestFinished(() => redis.stop());
      await runToEnd(t, [redis.url]);
    });
  }

  test("SQLite, under hybrid", (t) => runToEnd(t, [temporaryFolder("idle"), "hybrid"]));

  for (const scheme of ["redis", "postgres", "http"]) {
    for (const kind of ["refuse", "mute"] as const) {
      test(`${scheme}: ${kind}`, async (t) => {
        const proxy = await startFaultProxy({ target: 1 });
        t.onTestFinished(() => proxy.stop());
        await proxy.turn({ kind });
        await runToEnd(t, [`${scheme}://127.0.0.1:${proxy.port}`]);
      });
    }
  }

  test("a debt under a long limit is paid before the process ends, even beyond the limit", async (t) => {
    const redis = await startRedis();
    t.onTestFinished(() => redis.stop());
    const policies = patient({
      api: { limits: [slidingWindow({ limit: 1_000, window: "36500d" })] },
    });
    const limiter = createLimiter({ store: redisStore({ url: redis.url }), policies });
    t.onTestFinished(() => limiter.close());

    const program = ["--conditions=@tidegate/source", `${import.meta.dirname}/indebted-job.ts`];
    await promisify(execFile)(process.execPath, [...program, redis.url], { timeout: 60_000 });

    assert.equal((await limiter.peek({ policy: "api", key: "ann" })).remaining, 0);
  });
});
