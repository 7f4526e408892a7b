// Under "hybrid", a node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the
// store as a *payment*, or until time forgives them. A payment may arrive late, even in the next window, and then takes
// units that a caller expects to have. That can deny a caller who is close to the limit, but nobody who leaves
// `maxOvershoot` of it unused.
//
// Five nodes share a limit of 100 units. An exact limiter in memory tells the caller how close it is.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { createHybridNodes } from "./hybrid-nodes.ts";

const MAX_OVERSHOOT = 0.25;
/** That share of the limits below, which all have 100 units. */
const SAFE_MARGIN = 25;

const KEY = { policy: "api", key: "k" };

/** In each burst, a node gets a request several times in a row. Then time passes. */
const bursts = fc.array(
  fc.record({
    node: fc.nat(4),
    cost: fc.constantFrom(1, 1, 2, 5, 9),
    times: fc.constantFrom(1, 3, 5, 100),
    pauseMs: fc.constantFrom(0, 0, 0, 50, 150, 1_000, 3_000),
  }),
  { minLength: 30, maxLength: 40 },
);
type Bursts = typeof bursts extends fc.Arbitrary<infer Value> ? Value : never;

/** Sends only the requests after which an exact limiter has `margin` units left. Returns the number of denials. */
async function countDenials(
  limit: Limit,
  steps: Bursts,
  { margin = SAFE_MARGIN } = {},
): Promise<number> {
  const nodes = createHybridNodes([limit], { maxOvershoot: MAX_OVERSHOOT }, { count: 5 });
  const exact = createLimiter<string>({
    clock: nodes.clock,
    policies: { api: { limits: [limit] } },
  });

  // The bursts begin a second before the end of a window.
  await nodes.timer.advanceMs(9_000);

  let denied = 0;
  for (const { node, cost, times, pauseMs } of steps) {
    for (let sent = 0; sent < times; sent += 1) {
      const { remaining } = exact.checkNow({ ...KEY, cost: 0 })!;
      if (remaining - cost < margin) break;

      exact.checkNow({ ...KEY, cost });
      const { allowed } = await nodes.limiters[node]!.check({ ...KEY, cost });
      if (!allowed) denied += 1;
    }
    await nodes.timer.advanceMs(pauseMs);
  }

  await nodes.close();
  return denied;
}

const FIXED = fixedWindow({ limit: 100, window: "10s" });

for (const limit of [
  tokenBucket({ capacity: 100, refill: "10/s" }),
  FIXED,
  slidingWindow({ limit: 100, window: "10s" }),
]) {
  test(`a caller who leaves maxOvershoot of the limit unused is never denied: ${limit.algorithm}`, () =>
    fc.assert(
      fc.property(bursts, async (steps) => (await countDenials(limit, steps)) === 0),
      { numRuns: sized(50) },
    ));
}

test("debts that are paid in the next window deny only a caller who is closer than that", async () => {
  const onAllNodes = (burst: { cost: number; pauseMs: number }) =>
    [0, 1, 2, 3, 4].map((node) => ({ node, times: 1, ...burst }));
  const steps = [
    // From 9 s on, each node allows its whole credit. After five pauses, the next window has begun.
    ...onAllNodes({ cost: 5, pauseMs: 210 }),
    // One more request makes each node pay the old debt into the new window.
    ...onAllNodes({ cost: 1, pauseMs: 0 }),
    { node: 0, cost: 1, times: 100, pauseMs: 0 },
  ] as Bursts;

  assert.equal(await countDenials(FIXED, steps, { margin: SAFE_MARGIN }), 0);
  assert.ok((await countDenials(FIXED, steps, { margin: 15 })) > 0);
});
