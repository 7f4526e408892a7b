// Regions that have no common store split a policy's limits by the weights in `regions`. Each limiter enforces only the
// part of its own `region`, rounded down to at least one unit. In most tests "eu" has three quarters, and "us" one.

import assert from "node:assert/strict";
import { wrapStore } from "tidegate/internal";
import { closeAfterTest } from "tidegate-test-support/close-after-test";
import { test } from "vitest";
import {
  createLimiter,
  fixedWindow,
  type LimiterOptions,
  slidingWindow,
  TidegateError,
  tokenBucket,
} from "../../../src/index.ts";
import { partOfLimit } from "../../../src/policy/shares/share.ts";
import { createFaultyStore } from "../../support/faulty-store.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { numbersOf } from "../../support/numbers-of.ts";

const regions = { eu: 3, us: 1 };

function limiterIn(region: string | undefined, options: Partial<LimiterOptions> = {}) {
  return closeAfterTest(
    createLimiter({
      ...(region === undefined ? {} : { region }),
      store: wrapStore(createFaultyStore(createManualClock())),
      policies: {
        api: {
          limits: [
            tokenBucket({ capacity: 100, refill: "10/s" }),
            fixedWindow({ limit: 10, window: "1m" }),
          ],
          overrides: [{ key: "vip", limits: [slidingWindow({ limit: 8, window: "1m" })] }],
          regions,
        },
      },
      ...options,
    }),
  );
}

test("each region gets its part of the limits and of the limits in overrides", () => {
  const sizesIn = (region: string, key?: string) => {
    const { limits } = limiterIn(region).describe("api", key);
    return limits.map(({ limit }) => limit);
  };

  // Parts of the bucket of 100 and the window of 10. For "vip", a window of 8 replaces the latter.
  assert.deepEqual(sizesIn("eu"), [75, 7]);
  assert.deepEqual(sizesIn("us"), [25, 2]);
  assert.deepEqual(sizesIn("eu", "vip"), [75, 6]);
  assert.deepEqual(sizesIn("us", "vip"), [25, 2]);
});

test("each region's bucket refills at exactly its part of the rate", () => {
  const whole = tokenBucket({ capacity: 100, refill: "10/s" });
  const part = partOfLimit(numbersOf(whole), 3, 4);
  assert.equal(part.algorithm, "token-bucket");
  // Three quarters of 10/s are 7.5/s: 75 units take ten seconds.
  assert.equal(part.limit, 75);
  assert.equal(part.windowUs, 10_000_000);
});

test("a part that is not exact is rounded down", () => {
  // Capacity × units of the rate is near the bound of exact doubles already, so a weight of 997 does not fit in.
  const whole = tokenBucket({ capacity: 1_000_000_000, refill: "4000037/s" });
  const part = partOfLimit(numbersOf(whole), 997, 1_000);
  assert.ok(part.algorithm === "token-bucket");
  const perSecond = (1e6 * part.units) / part.periodUs;
  assert.ok(perSecond <= 0.997 * 4_000_037 && perSecond > 0.99 * 4_000_037, `${perSecond}/s`);
  assert.ok(part.limit * part.units < 2 ** 52, "the bucket's arithmetic stays exact");
});

function assertRejected(create: () => unknown, message: string): void {
  assert.throws(create, (error) => {
    assert.ok(error instanceof TidegateError);
    assert.equal(error.code, "INVALID_OPTION");
    assert.equal(error.message, message);
    return true;
  });
}

test("rejects invalid regions", () => {
  const limits = [fixedWindow({ limit: 10, window: "1m" })];

  assertRejected(
    () => limiterIn("asia"),
    'policies.api.regions must be an object with a weight for the limiter\'s region "asia", got { eu, us }',
  );
  assertRejected(
    () => limiterIn(undefined),
    'policies.api.regions must be an object with a weight for the limiter\'s region "", got { eu, us }',
  );
  assertRejected(
    () => limiterIn("eu", { policies: { api: { limits, regions: { eu: 0 } } } }),
    "policies.api.regions.eu must be a positive integer, got 0",
  );
  assertRejected(
    () => createLimiter({ region: "eu", policies: { api: { limits, regions } } }),
    'policies.api.regions must be left out for coordination "local", which gives each node the whole limit, ' +
      "got { eu, us }",
  );
  assertRejected(
    () => createLimiter({ region: "e".repeat(65), policies: { api: { limits } } }),
    `region must be a name of at most 64 characters, got "${"e".repeat(65)}"`,
  );
});

test("a limit that the weights cannot split is reported, wherever it comes from", () => {
  const daily = (limit: number) => [fixedWindow({ limit, window: "1d" })];
  const warningsOf = (policy: object, request: object = {}) => {
    const messages: string[] = [];
    const limiter = limiterIn("eu", {
      policies: { api: { regions: { eu: 6, us: 3, asia: 1 }, limits: daily(105), ...policy } },
      telemetry: { onWarning: ({ message }) => void messages.push(message) },
    });
    // The second check must not repeat the warning.
    for (let time = 0; time < 2; time += 1)
      limiter.checkNow({ policy: "api", key: "k", ...request });
    // Keep only the sum in each warning: " of LIMIT: they allow PARTS = TOTAL".
    return messages.map((message) => / of \d+: [^.]*/.exec(message)?.[0]);
  };

  const tooMany = [" of 1: they allow 1 + 1 + 1 = 3"];
  assert.deepEqual(warningsOf({}), []);
  assert.deepEqual(warningsOf({ limits: daily(1) }), tooMany);
  assert.deepEqual(warningsOf({ limits: daily(6) }), [" of 6: they allow 3 + 1 + 1 = 5"]);
  assert.deepEqual(warningsOf({ plans: { free: daily(1) } }), tooMany);
  assert.deepEqual(warningsOf({ overrides: [{ key: "k", limits: daily(1) }] }), tooMany);
  assert.deepEqual(warningsOf({}, { limits: daily(1) }), tooMany);
});
