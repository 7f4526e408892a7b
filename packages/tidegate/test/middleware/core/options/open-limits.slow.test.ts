// resetRequestLimits() gives a test fresh limits. short-form.test.ts has the limits that would share a count.
// Needs its own process: it resets every limit of the process.

import assert from "node:assert/strict";
import { resetRequestLimits, type Store } from "tidegate";
import { limitRequests } from "tidegate/fetch";
import { redisStore } from "tidegate/redis";
import { closeAfterTest } from "tidegate-test-support/close-after-test";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { test } from "vitest";

async function assertFreshAfterReset(store?: Store): Promise<void> {
  const key = (request: Request) => new URL(request.url).pathname;
  const handlers = [1, () => 1].map((limit, index) =>
    limitRequests(() => new Response(), {
      limit,
      window: "1h",
      key,
      store,
      name: `limit-${index}`,
    }),
  );
  for (const { limiter } of handlers) closeAfterTest(limiter);

  async function assertAll(expected: number): Promise<void> {
    for (const handler of handlers) {
      for (const user of ["ada", "bob"]) {
        assert.equal((await handler(new Request(`http://localhost/${user}`))).status, expected);
      }
    }
  }
  await assertAll(200);
  await assertAll(429);
  await resetRequestLimits();
  await assertAll(200);
  await assertAll(429);
}

test("it resets every key of every limit in memory", () => assertFreshAfterReset());

test("it also resets them in Redis, with their cached denials", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  t.onTestFinished(extendTimeouts());
  await assertFreshAfterReset(redisStore({ url: redis.url }));
});
