// The flags of decisions, for every algorithm. Soft limits never deny, and flag requests beyond them. Shadow policies
// allow everything, and charge nothing that their limits deny. `nearLimit` is set from its threshold on.
//
// The properties replay random "traffic": bursts of requests whose pauses and costs are scaled to the limit. Each
// counts the interesting cases in `coverage`, and fails if it met too few. Several compare a key with simpler keys that
// get the same requests at the same times.

import assert from "node:assert/strict";
import { type AlgorithmName, fixedWindow, type Limit } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { nameTwins } from "tidegate-test-support/name-twins";
import { test } from "vitest";
import {
  ALGORITHMS,
  COUNTING,
  checkedLimit,
  hardLimit,
  limitArbitraries,
} from "../support/any-limit.ts";
import { numbersOf } from "../support/numbers-of.ts";
import { createTestKey } from "../support/test-key.ts";
import { replay, trafficArbitrary } from "../support/traffic.ts";

const softLimitOf = (algorithm: AlgorithmName) => limitArbitraries(true)[algorithm];
/** Random limits of one algorithm that deny, unlike soft ones. */
const hardLimitOf = (algorithm: AlgorithmName) => limitArbitraries(false)[algorithm];

for (const algorithm of COUNTING) {
  test(`${algorithm}, soft: never denies, and sets soft exactly if the cost exceeds the remaining units`, async () => {
    const coverage = { within: 0, beyond: 0 };
    await fc.assert(
      fc.property(softLimitOf(algorithm), trafficArbitrary, (limit, traffic) => {
        const key = createTestKey([limit]);
        replay(traffic, limit, key.clock, (cost) => {
          const { remaining } = key.peek(0);
          const peeked = key.peek(cost);
          const decision = key.check(cost);

          assert.equal(decision.allowed, true);
          assert.equal(decision.retryAfterMs, 0);
          assert.equal(decision.soft, cost > remaining);
          assert.equal(peeked.soft, decision.soft);
          // It takes all remaining units.
          assert.equal(decision.remaining, Math.max(remaining - cost, 0));
          coverage[decision.soft ? "beyond" : "within"] += 1;
        });
      }),
      { numRuns: 120 },
    );

    assert.ok(coverage.within > 200 && coverage.beyond > 200, JSON.stringify(coverage));
  });
}

test("soft limits beside hard ones do not decide, and lose no units to a denied request", async () => {
  const coverage = { denied: 0, flagged: 0 };
  const softLimit = fc.oneof(...COUNTING.map((algorithm) => softLimitOf(algorithm)));
  const limitsArbitrary = fc.tuple(
    fc.array(hardLimit, { minLength: 1, maxLength: 2 }).map(nameTwins),
    softLimit,
    fc.nat(2),
  );
  await fc.assert(
    fc.property(limitsArbitrary, trafficArbitrary, ([hard, soft, softIndex], traffic) => {
      const key = createTestKey([
        ...hard.slice(0, softIndex),
        { ...soft, name: "soft" },
        ...hard.slice(softIndex),
      ]);
      const hardOnly = createTestKey(hard);
      const softOnly = createTestKey([soft]);

      replay(traffic, soft, key.clock, (cost) => {
        for (const alone of [hardOnly, softOnly]) alone.clock.setUs(key.clock.now());
        const decision = key.check(cost);
        const expected = hardOnly.check(cost);

        assert.equal(decision.allowed, expected.allowed);
        assert.equal(decision.retryAfterMs, expected.retryAfterMs);
        // The soft limit behaves like one that gets only the allowed requests.
        assert.equal(decision.soft, decision.allowed && softOnly.check(cost).soft);
        if (!decision.allowed) coverage.denied += 1;
        if (decision.soft) coverage.flagged += 1;
      });
    }),
    { numRuns: 300 },
  );

  assert.ok(coverage.denied > 500 && coverage.flagged > 500, JSON.stringify(coverage));
});

test("shadow: always allows, sets shadow if the limits deny, and then takes nothing", async () => {
  const coverage = { allowed: 0, shadowed: 0 };
  const limits = fc.array(hardLimit, { minLength: 1, maxLength: 3 }).map(nameTwins);
  await fc.assert(
    fc.property(limits, trafficArbitrary, (list, traffic) => {
      const key = createTestKey(list, { shadow: true });
      const enforced = createTestKey(list);
      replay(traffic, list[0]!, key.clock, (cost) => {
        enforced.clock.setUs(key.clock.now());
        const decision = key.check(cost);
        const hard = enforced.check(cost);

        const shadow = !hard.allowed;
        const retryAfterMs = 0;
        // All other fields, including `remaining`, are those of a denial.
        assert.deepEqual(decision, { ...hard, allowed: true, retryAfterMs, delayMs: 0, shadow });
        coverage[shadow ? "shadowed" : "allowed"] += 1;
      });
    }),
    { numRuns: 300 },
  );

  assert.ok(coverage.allowed > 500 && coverage.shadowed > 500, JSON.stringify(coverage));
});

/** Shares of a limit count in thousandths of a percent, so 100,000 is all of it. */
const DEFAULT_SHARE = 80_000;

/** The option `nearLimit`, or undefined to leave it out. */
const shareArbitrary = fc.oneof(
  fc.constantFrom(undefined, 100_000, 80_000, 50_000, 1),
  fc.integer({ min: 1, max: 100 }).map((percent) => percent * 1_000),
  fc.integer({ min: 1, max: 100_000 }),
);

/** Returns whether this share of a limit is used, in exact integers. */
function isNear(given: Limit, remaining: number, share: number): boolean {
  const { limit } = numbersOf(given);
  return BigInt(limit - remaining) * 100_000n >= BigInt(share) * BigInt(limit);
}

for (const algorithm of ALGORITHMS) {
  test(`${algorithm}: nearLimit is set exactly from its threshold`, async () => {
    const coverage = { near: 0, far: 0 };
    await fc.assert(
      fc.property(
        hardLimitOf(algorithm),
        shareArbitrary,
        trafficArbitrary,
        (limit, share, traffic) => {
          const near = share === undefined ? {} : { nearLimit: `${share / 1_000}%` };
          const key = createTestKey([limit], near);
          replay(traffic, limit, key.clock, (cost) => {
            const { nearLimit, remaining } = key.check(cost);
            assert.equal(nearLimit, isNear(limit, remaining, share ?? DEFAULT_SHARE));
            coverage[nearLimit ? "near" : "far"] += 1;
          });
        },
      ),
      { numRuns: 120 },
    );

    assert.ok(coverage.near > 300 && coverage.far > 300, JSON.stringify(coverage));
  });
}

test("nearLimit: set exactly from the threshold for every limit and share, and not one unit below", async () => {
  const limits = fc.oneof(fc.integer({ min: 1, max: 1_000_000_000 }), fc.constant(1_000_000_000));
  let thresholds = 0;
  await fc.assert(
    fc.property(limits, fc.integer({ min: 1, max: 100_000 }), (units, share) => {
      const limit = fixedWindow({ limit: units, window: "1d" });
      const key = createTestKey([limit], { nearLimit: `${share / 1_000}%` });
      // The share of the units, rounded up.
      const threshold = Number((BigInt(share) * BigInt(units) + 99_999n) / 100_000n);

      if (threshold > 1) {
        assert.equal(key.check(threshold - 1).nearLimit, false);
        thresholds += 1;
      }
      assert.equal(key.check(1).nearLimit, true);
    }),
    { numRuns: 1_000 },
  );

  assert.ok(thresholds > 800, `${thresholds} thresholds were above a unit`);
});

test("nearLimit of several limits: set if any of them is near", async () => {
  const coverage = { near: 0, far: 0 };
  await fc.assert(
    fc.property(
      fc.array(checkedLimit, { minLength: 2, maxLength: 3 }).map(nameTwins),
      trafficArbitrary,
      (list, traffic) => {
        const key = createTestKey(list);
        const alone = list.map((limit) => createTestKey([limit]));
        replay(traffic, list[0]!, key.clock, (cost) => {
          const decision = key.check(cost);
          const nearFlags = alone.map((single) => {
            single.clock.setUs(key.clock.now());
            // A denied request takes nothing from any limit, so the single ones are only read.
            return decision.allowed ? single.check(cost).nearLimit : single.peek(0).nearLimit;
          });
          assert.equal(decision.nearLimit, nearFlags.includes(true));
          coverage[decision.nearLimit ? "near" : "far"] += 1;
        });
      },
    ),
    { numRuns: 300 },
  );

  assert.ok(coverage.near > 500 && coverage.far > 500, JSON.stringify(coverage));
});
