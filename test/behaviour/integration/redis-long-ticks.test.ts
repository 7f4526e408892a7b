// A full batch leaves before the end of its tick. If the process is busy for the rest of it, that is no outage.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow } from "tidegate";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";
import { blockProcess } from "../store-faults/busy-start.ts";

const TIMEOUT_MS = 200;
const api = { limits: [fixedWindow({ limit: 1_000_000, window: "24h" })], timeout: TIMEOUT_MS };

test("a long tick leaves time to send a lost script again", {
  skip: withoutRedis,
}, async (context) => {
  const server = await startRedis();
  const store = redisStore({ url: server.url });
  const limiter = createLimiter({ store, policies: { api }, telemetry: { onWarning() {} } });
  context.onTestFinished(() => limiter.close().then(() => server.stop()));
  const check = async () => (await limiter.check({ policy: "api", key: "k" })).source;

  // A busy machine may time out, so it tries again. Without the store's care, every try fails.
  await eventually(async () => {
    assert.equal(await check(), "store");

    await server.client.script("FLUSH");
    const sources = Promise.all(Array.from({ length: 200 }, check));
    blockProcess(TIMEOUT_MS + 50);

    assert.deepEqual(new Set(await sources), new Set(["store"]));
  });
});
