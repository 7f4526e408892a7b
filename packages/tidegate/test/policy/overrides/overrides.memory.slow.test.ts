// How the memory store keeps the counts of keys with overrides. Counts live in the slots of preallocated tables, which
// keys with different limits share. When a new key arrives, a sweep frees the slots of expired counts.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { fixedWindow, tokenBucket } from "tidegate";
import { InMemory, wrapStore } from "tidegate/internal";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { createManualClock } from "../../support/manual-clock.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const HOUR_MS = 3_600_000;
/** A table takes about 17 kB, so a table for each override would exceed this after 300 of them. */
const MAX_GROWTH_BYTES = 5_000_000;
const hourly = (limit: number) => [fixedWindow({ limit, window: "1h" })];

test("thousands of overrides with different limits count correctly, in little memory", async () => {
  const keys = sized(10_000);
  // Key number N may take N + 1 units. The state of even keys has one limit, and that of odd keys has two.
  const limitsOf = (index: number) => {
    if (index % 2 === 0) return hourly(index + 1);
    const refill = `${(index % 7) + 1}/m`;
    return [tokenBucket({ name: "more", capacity: index + 1, refill }), ...hourly(1e9)];
  };
  const overrides = Array.from({ length: keys }, (_, index) => ({
    key: `user:${index}`,
    limits: limitsOf(index),
  }));
  const { limiter } = createTestLimiter({ api: { limits: hourly(3), overrides } });
  const before = process.memoryUsage().arrayBuffers;

  // The first round takes a unit, and the second reads the count back.
  for (const cost of [1, 0]) {
    for (let index = 0; index < keys; index += 1) {
      const decision = await limiter.check({ policy: "api", key: `user:${index}`, cost });
      assert.equal(decision.limit, index + 1, `limit of user:${index}`);
      assert.equal(decision.remaining, index, `remaining of user:${index}`);
    }
  }

  const grown = process.memoryUsage().arrayBuffers - before;
  assert.ok(grown < MAX_GROWTH_BYTES, `${grown} bytes for ${keys} keys`);
  assert.equal((await limiter.check({ policy: "api", key: "user:10000" })).limit, 3);
});

test("a list charges the right keys if a new key starts a sweep while another has expired", async () => {
  // The state of "a" has expired when the list finds it. The sweep for the new key "vip" must not free its slot then.
  const clock = createManualClock();
  const store = new InMemory({ clock, sweepSlots: 100 });
  const api = {
    limits: hourly(5),
    overrides: [
      {
        key: "vip",
        limits: [...hourly(5), fixedWindow({ name: "more", limit: 50, window: "1h" })],
      },
    ],
  };
  const { limiter } = createTestLimiter({ api }, { clock, store: wrapStore(store) });
  const request = (key: string, cost = 1) => ({ policy: "api", key, cost });
  await limiter.check(request("a"));
  clock.advanceMs(2 * HOUR_MS);

  assert.equal((await limiter.check([request("a", 5), request("vip")])).allowed, true);
  assert.equal((await limiter.peek(request("a"))).allowed, false);
  assert.equal((await limiter.peek(request("vip"))).remaining, 4);
  assert.equal(store.size, 2);
});
