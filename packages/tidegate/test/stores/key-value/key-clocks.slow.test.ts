// Nodes with wrong clocks share a key. Three nodes have clocks at -skew, 0 and +skew, and a caller asks them in turn,
// five times a second, under 60 a minute. Each run lasts ten minutes on a manual clock.
// @module-tag release

import assert from "node:assert/strict";
import { fixedWindow, type Limit, slidingLog, slidingWindow, tokenBucket } from "tidegate";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, test } from "vitest";
import { createPolicy } from "../../../src/policy/policy.ts";
import { KeyValueStore } from "../../../src/stores/key-value/key-value-store.ts";
import { openNode, REQUEST } from "./support.ts";

beforeAll(extendTimeouts);

const STEP_US = 200_000;
const STEPS_PER_MINUTE = 300;
const STEPS = 10 * STEPS_PER_MINUTE;
const LIMITS = [
  tokenBucket({ capacity: 60, refill: "60/m" }),
  fixedWindow({ limit: 60, window: "1m" }),
  slidingWindow({ limit: 60, window: "1m" }),
  slidingLog({ limit: 60, window: "1m" }),
];

/** Returns the allowed requests, and the longest time without one. The fast node leaves after `fastSteps`. */
async function run(limit: Limit, skewSeconds: number, fastSteps = STEPS) {
  const database = createMapDatabase();
  const part = {
    policy: createPolicy("api", { limits: [limit], timeout: "1s" }),
    key: "ann",
    cost: 1,
  };
  let realUs = 1_800_000_010_000_000;
  const nodes = [-1, 0, 1].map((sign) => {
    const now = () => realUs + sign * skewSeconds * 1_000_000;
    const clock = { now, steady: () => realUs, steppedUs: 0 };
    return new KeyValueStore(database, { clock, maxValueBytes: 60_000 });
  });

  let allowed = 0;
  let lastAllowedStep = 0;
  let longestWaitSteps = 0;
  for (let step = 0; step < STEPS; step += 1) {
    // The worst order: in the first minute each node gets a whole burst, the slowest first.
    const isFirstMinute = step < STEPS_PER_MINUTE;
    const index = isFirstMinute ? Math.floor(step / 100) : step % (step < fastSteps ? 3 : 2);
    if ((await nodes[index]!.check(part)).allowed) {
      allowed += 1;
      lastAllowedStep = step;
    }
    longestWaitSteps = Math.max(longestWaitSteps, step - lastAllowedStep);
    realUs += STEP_US;
  }
  return { allowed, longestWaitSeconds: (longestWaitSteps * STEP_US) / 1_000_000 };
}

for (const limit of LIMITS) {
  test(`${limit.algorithm}: a key gains only the refill of the clocks' difference, and is not locked out`, async () => {
    const exact = await run(limit, 0);

    // The clocks are 4 s apart. A fixed window refills all at once, so its end may come that much sooner.
    const near = await run(limit, 2);
    const refill = limit.algorithm === "token-bucket" ? 4 : 60;
    assert.ok(near.allowed <= exact.allowed + refill, `${near.allowed} for ${exact.allowed}`);

    // Each of the two steps to a faster clock can refill the whole limit.
    const far = await run(limit, 3_600, STEPS_PER_MINUTE);
    assert.ok(far.allowed <= exact.allowed + 2 * 60, `${far.allowed} for ${exact.allowed}`);

    for (const { allowed, longestWaitSeconds } of [near, far]) {
      assert.ok(allowed >= exact.allowed - 1, `only ${allowed} for ${exact.allowed}`);
      assert.ok(longestWaitSeconds <= 60, `no request for ${longestWaitSeconds} s`);
    }
  });
}

test("a node warns once if a key is far ahead of its clock", async () => {
  const database = createMapDatabase();
  const policy = { limits: [LIMITS[0]!], timeout: "1s" };
  const now = () => 1_000 * (Date.now() + 3_600_000);
  const fast = new KeyValueStore(database, {
    clock: { now, steady: now, steppedUs: 0 },
    maxValueBytes: 60_000,
  });
  await fast.check({ policy: createPolicy("api", policy), key: REQUEST.key, cost: 1 });

  const node = openNode(database, policy);
  await node.check(REQUEST);
  await node.check(REQUEST);

  assert.deepEqual(
    node.warnings.map(({ code }) => code),
    ["TIDEGATE_CLOCKS_DIFFER"],
  );
});
