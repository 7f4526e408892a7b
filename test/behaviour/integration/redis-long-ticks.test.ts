// A full batch leaves before the end of its tick. If the process is busy for the rest of it, that is no outage.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { openManualRedis, setRedisClock } from "tidegate-test-support/manual-redis";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";
import { createManualClock } from "../../../packages/tidegate/test/support/manual-clock.ts";
import { partOf, policyOf } from "./every-store.ts";

const TIMEOUT_MS = 200;
/** More than a batch holds. */
const CHECKS = 200;
const limits = [fixedWindow({ limit: 1_000, window: "24h" })];
const part = partOf(policyOf(limits, { timeout: TIMEOUT_MS }), 1);

test("a long tick leaves time to send a lost script again", {
  skip: withoutRedis,
}, async (context) => {
  const server = await startRedis();
  context.onTestFinished(server.stop);
  const clock = createManualClock();
  const store = openManualRedis(server, clock, "ticks");
  await setRedisClock(server, clock.now());
  await store.check(part);

  await server.client.script("FLUSH");
  const checks = Promise.all(Array.from({ length: CHECKS }, () => store.check(part)));
  clock.advanceMs(TIMEOUT_MS + 50);
  await checks;

  assert.equal((await store.check(part)).remaining, 1_000 - CHECKS - 2);
});
