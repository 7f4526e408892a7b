// An idle limiter does not keep its process alive, also in an outage; a call in flight does. Each test starts a program
// that never closes its limiter, and expects it to end by itself. idle-limiter.ts makes a check, prints a line, waits
// for the end of its input, and makes nine more checks.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { promisify } from "node:util";
import { createLimiter, slidingWindow } from "tidegate";
import { redisStore } from "tidegate/redis";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { patient } from "tidegate-test-support/patient-policies";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { runAtMost } from "tidegate-test-support/run-at-most";
import { startWatched } from "tidegate-test-support/sentinel";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { describe, type TestContext, test } from "vitest";

const KILL_IF_STUCK = { timeout: 60_000 };

const nodeArgs = (program: string) => [
  "--conditions=@tidegate/source",
  `${import.meta.dirname}/${program}`,
];

/** Runs idle-limiter.ts, calls `meanwhile` after its first check, and asserts that it ends by itself. */
async function assertEndsByItself(
  t: TestContext,
  args: string[],
  meanwhile?: () => unknown,
): Promise<void> {
  const child = spawn(process.execPath, [...nodeArgs("idle-limiter.ts"), ...args], KILL_IF_STUCK);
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
  await assertEndsByItself(t, [redis.url]);
  await assertEndsByItself(t, [redis.url], () => redis.stop());
});

describe("on other stores, and in outages", {
  concurrent: true,
  tags: "release",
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
      await assertEndsByItself(t, [redis.url]);
    });
  }

  test("SQLite, under hybrid", (t) => assertEndsByItself(t, [temporaryFolder("idle"), "hybrid"]));

  for (const scheme of ["redis", "postgres", "http"]) {
    for (const kind of ["refuse", "mute"] as const) {
      test(`${scheme}: ${kind}`, async (t) => {
        // No server is behind the proxy, which refuses connections or stays silent.
        const proxy = await startFaultProxy({ target: 1 });
        t.onTestFinished(() => proxy.stop());
        await proxy.turn({ kind });
        await assertEndsByItself(t, [`${scheme}://127.0.0.1:${proxy.port}`]);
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

    // The job ends with 20 units of unpaid credit, while the store has only 10 left.
    await promisify(execFile)(
      process.execPath,
      [...nodeArgs("indebted-job.ts"), redis.url],
      KILL_IF_STUCK,
    );

    assert.equal((await limiter.peek({ policy: "api", key: "ann" })).remaining, 0);
  });
});
