// The memory store has no timer. Each call sweeps a few expired keys away instead.

import assert from "node:assert/strict";
import { fixedWindow, slidingLog, slidingWindow } from "tidegate";
import { test } from "vitest";
import { createPolicy } from "../../../src/policy/policy.ts";
import { InMemory } from "../../../src/stores/memory/memory-store.ts";
import { createServerClock } from "../../support/manual-clock.ts";
import { checkKeys, createBounded, hourlyLog } from "./bounded-store.ts";

/** So much room that nothing is evicted. */
const ROOMY = { maxBytes: 100_000_000 };

test("expired keys of both policies of a list are swept", async () => {
  const policies = {
    user: { limits: [fixedWindow({ limit: 5, window: "1s" })] },
    log: { limits: [slidingLog({ limit: 5, window: "1s" })] },
  };
  const { limiter, clock, store } = createBounded(policies, ROOMY);
  const checkBoth = (key: string) => {
    return limiter.check([
      { policy: "user", key },
      { policy: "log", key },
    ]);
  };
  for (let index = 0; index < 2_000; index += 1) await checkBoth(`old${index}`);
  assert.equal(store.size, 2 * 2_000);

  clock.advanceMs(1_000);
  for (let index = 0; index < 2_500; index += 1) await checkBoth(`new${index}`);
  assert.equal(store.size, 2 * 2_500, "the old ones of both are gone");
});

test("a key of a sliding window is swept one window after its last request, and not before", async () => {
  const limits = [slidingWindow({ limit: 100, window: "1s" })];
  const { limiter, clock, store } = createBounded({ api: { limits } }, ROOMY);
  // Each request of a new key sweeps some slots. This one costs too much to be stored.
  const sweep = () => limiter.check({ policy: "api", key: "new", cost: 101 });

  await limiter.check({ policy: "api", key: "two spans" });
  clock.advanceMs(500);
  await limiter.check({ policy: "api", key: "two spans" });
  await limiter.check({ policy: "api", key: "one span" });

  clock.advanceMs(999);
  await sweep();
  assert.equal(store.size, 2);

  clock.advanceMs(1);
  await sweep();
  assert.equal(store.size, 0);
});

test("a blocked key of a sliding window is swept only after its block", async () => {
  const limits = [slidingWindow({ limit: 100, window: "1s" })];
  const { limiter, clock, store } = createBounded({ api: { limits } }, ROOMY);
  await limiter.block({ policy: "api", key: "blocked" }, "1h");

  clock.advanceMs(3_599_000);
  await checkKeys(limiter, { prefix: "early", count: 1 });
  assert.equal(store.size, 2);

  clock.advanceMs(1_000);
  await checkKeys(limiter, { prefix: "late", count: 1 });
  assert.equal(store.size, 1);
});

test("a key of a sliding window is swept one window after an unreported step back of the clock", () => {
  const clock = createServerClock();
  const store = new InMemory({ clock });
  const policy = createPolicy("api", { limits: [slidingWindow({ limit: 100, window: "1s" })] });
  store.check({ policy, key: "before", cost: 1 });

  clock.setUs(clock.now() - 3_600_000_000);
  store.check({ policy, key: "at the step", cost: 1 });
  clock.advanceMs(1_000);
  store.check({ policy, key: "after", cost: 1 });

  assert.equal(store.size, 1);
});

test("keys are swept after their limits get another window", async () => {
  const { limiter, clock, store } = createBounded({ api: { limits: hourlyLog(5) } }, ROOMY);
  await checkKeys(limiter, { prefix: "old", count: 1_000 });

  const window = fixedWindow({ name: "hour", limit: 50, window: "1h" });
  limiter.setPolicy("api", { limits: [...hourlyLog(5), window] });
  clock.advanceMs(3_600_000);
  await checkKeys(limiter, { prefix: "new", count: 2_000 });

  assert.equal(store.size, 2_000);
});
