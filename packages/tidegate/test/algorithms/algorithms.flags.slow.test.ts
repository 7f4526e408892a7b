// The flags of decisions, for every algorithm. Soft limits never deny, and flag requests beyond them. Shadow policies
// allow everything, and charge nothing that their limits deny. `nearLimit` is set from its threshold on.

import assert from "node:assert/strict";
import { fixedWindow, type Limit } from "tidegate";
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

for (const algorithm of COUNTING) {
  test(`${algorithm}, soft: never denies, and sets soft exactly if the cost exceeds the remaining units`, async () => {
    const seen = { within: 0, beyond: 0 };
    await fc.assert(
      fc.property(limitArbitraries(true)[algorithm], trafficArbitrary, (limit, traffic) => {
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
          seen[decision.soft ? "beyond" : "within"] += 1;
        });
      }),
      { numRuns: 120 },
    );

    assert.ok(seen.within > 200 && seen.beyond > 200, JSON.stringify(seen));
  });
}

test("soft limits beside hard ones do not decide, and lose no units to a denied request", async () => {
  const seen = { denied: 0, flagged: 0 };
  const softLimit = fc.oneof(...COUNTING.map((algorithm) => limitArbitraries(true)[algorithm]));
  const both = fc.tuple(
    fc.array(hardLimit, { minLength: 1, maxLength: 2 }).map(nameTwins),
    softLimit,
    fc.nat(2),
  );
  await fc.assert(
    fc.property(both, trafficArbitrary, ([hard, soft, at], traffic) => {
      const key = createTestKey([
        ...hard.slice(0, at),
        { ...soft, name: "soft" },
        ...hard.slice(at),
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
        if (!decision.allowed) seen.denied += 1;
        if (decision.soft) seen.flagged += 1;
      });
    }),
    { numRuns: 300 },
  );

  assert.ok(seen.denied > 500 && seen.flagged > 500, JSON.stringify(seen));
});

test("shadow: always allows, sets shadow if the limits deny, and then takes nothing", async () => {
  const seen = { allowed: 0, shadowed: 0 };
  const limits = fc.array(hardLimit, { minLength: 1, maxLength: 3 }).map(nameTwins);
  await fc.assert(
    fc.property(limits, trafficArbitrary, (list, traffic) => {
      const key = createTestKey(list, { shadow: true });
      const twin = createTestKey(list);
      replay(traffic, list[0]!, key.clock, (cost) => {
        twin.clock.setUs(key.clock.now());
        const decision = key.check(cost);
        const hard = twin.check(cost);

        const shadow = !hard.allowed;
        const retryAfterMs = 0;
        // All other fields, including `remaining`, are those of a denial.
        assert.deepEqual(decision, { ...hard, allowed: true, retryAfterMs, delayMs: 0, shadow });
        seen[shadow ? "shadowed" : "allowed"] += 1;
      });
    }),
    { numRuns: 300 },
  );

  assert.ok(seen.allowed > 500 && seen.shadowed > 500, JSON.stringify(seen));
});

/** Thousandths of a percent, as "80%" or "12.345%", or left out for 80 %. */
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
    const seen = { near: 0, far: 0 };
    await fc.assert(
      fc.property(
        limitArbitraries(false)[algorithm],
        shareArbitrary,
        trafficArbitrary,
        (limit, share, traffic) => {
          const near = share === undefined ? {} : { nearLimit: `${share / 1_000}%` };
          const key = createTestKey([limit], near);
          replay(traffic, limit, key.clock, (cost) => {
            const { nearLimit, remaining } = key.check(cost);
            assert.equal(nearLimit, isNear(limit, remaining, share ?? 80_000));
            seen[nearLimit ? "near" : "far"] += 1;
          });
        },
      ),
      { numRuns: 120 },
    );

    assert.ok(seen.near > 300 && seen.far > 300, JSON.stringify(seen));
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
  const seen = { near: 0, far: 0 };
  await fc.assert(
    fc.property(
      fc.array(checkedLimit, { minLength: 2, maxLength: 3 }).map(nameTwins),
      trafficArbitrary,
      (list, traffic) => {
        const key = createTestKey(list);
        const alone = list.map((limit) => createTestKey([limit]));
        replay(traffic, list[0]!, key.clock, (cost) => {
          const decision = key.check(cost);
          const nears = alone.map((one) => {
            one.clock.setUs(key.clock.now());
            return decision.allowed ? one.check(cost).nearLimit : one.peek(0).nearLimit;
          });
          assert.equal(decision.nearLimit, nears.includes(true));
          seen[decision.nearLimit ? "near" : "far"] += 1;
        });
      },
    ),
    { numRuns: 300 },
  );

  assert.ok(seen.near > 500 && seen.far > 500, JSON.stringify(seen));
});
