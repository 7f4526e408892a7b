// Each test takes over the watch that set-up.ts has begun for this file.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow } from "tidegate";
import { redisStore } from "tidegate/redis";
import { createClient } from "tidegate-client";
import { test } from "vitest";
import { startTestService } from "../../packages/server/test/service-support.ts";
import { watchLimiters } from "./open-limiters.ts";

const policies = { api: { limits: [fixedWindow({ limit: 1, window: "1h" })] } };
const fail = () => Promise.reject(new Error("no route"));
const NAMES_THIS_FILE =
  /leaves limiters open.*\n1 created\n(.*\n)*.*open-limiters\.test\.ts.*:\d+:\d+/;

for (const [kind, create] of Object.entries({
  "limiter on Redis": () => createLimiter({ store: redisStore({ send: fail }), policies }),
  client: () => createClient({ url: "http://tidegate.invalid", fetch: fail }),
})) {
  test(`a ${kind} is reported with its origin until it is closed`, async () => {
    const assertClosed = watchLimiters();
    const limiter = create();
    assert.throws(assertClosed, NAMES_THIS_FILE);

    await limiter.close();
    assertClosed();
  });
}

test("a service is reported until it has drained, even if it counts in memory", async (t) => {
  const assertClosed = watchLimiters();
  const { service } = await startTestService(t);
  assert.throws(assertClosed, NAMES_THIS_FILE);

  await service.drain();
  assertClosed();
});

test("a limiter in memory needs no closing", () => {
  const assertClosed = watchLimiters();
  createLimiter({ policies });
  assertClosed();
});
