// The memory store has no timer. Each call sweeps a few expired keys away instead.

import assert from "node:assert/strict";
import { fixedWindow, slidingLog } from "tidegate";
import { test } from "vitest";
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

test("keys are swept after their limits get another window", async () => {
  const { limiter, clock, store } = createBounded({ api: { limits: hourlyLog(5) } }, ROOMY);
  await checkKeys(limiter, { prefix: "old", count: 1_000 });

  const window = fixedWindow({ name: "hour", limit: 50, window: "1h" });
  limiter.setPolicy("api", { limits: [...hourlyLog(5), window] });
  clock.advanceMs(3_600_000);
  await checkKeys(limiter, { prefix: "new", count: 2_000 });

  assert.equal(store.size, 2_000);
});
