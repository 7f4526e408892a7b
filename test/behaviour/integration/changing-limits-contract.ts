// Limits that change again and again, as in a rolling deployment, neither deny a modest caller nor hand out extra
// units. This is a part of the contract of changed limits, which every store passes. A "rule" is an algorithm with its
// units and its period.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import {
  ALGORITHMS,
  bucket,
  fixed,
  fromFirst,
  log,
  type OpenStore,
  openKey,
  policyOf,
  sliding,
} from "./key-under-limits.ts";

const SECOND = 1_000;
/** A sliding window of up to this many units is kept as a log. A larger one is estimated. */
const MAX_EXACT_UNITS = 20;

interface Rule {
  readonly kind: (typeof ALGORITHMS)[number];
  readonly units: number;
  readonly ms: number;
}

interface Step {
  readonly gapMs: number;
  readonly cost: number;
  readonly isChange: boolean;
}

/** Rules that are in force in turn, and how often the next one may take over. */
interface Rotation {
  readonly rules: readonly Rule[];
  readonly maxChanges: number;
}

const anySize = fc.constantFrom(3, 10, MAX_EXACT_UNITS, MAX_EXACT_UNITS + 1, 30);
const anyRule = fc.record({
  kind: fc.constantFrom(...ALGORITHMS),
  units: anySize,
  ms: fc.constantFrom(SECOND, SECOND, 3 * SECOND, 10 * SECOND),
});

/** Two or three rules for one second that share a count, and differ in their units. */
const rulesOfOneCount = fc
  .constantFrom<typeof ALGORITHMS>([sliding], [sliding, log], [fixed], [fromFirst], [bucket])
  .chain((kinds) => {
    const rule = fc.record({
      kind: fc.constantFrom(...kinds),
      units: anySize,
      ms: fc.constant(SECOND),
    });
    return fc.array(rule, { minLength: 2, maxLength: 3 });
  });

const anyRotation = fc.oneof(
  fc.tuple(anyRule, anyRule).map((rules) => ({ rules, maxChanges: 1 })),
  fc
    .oneof(fc.tuple(anyRule, anyRule), fc.tuple(anyRule, anyRule, anyRule), rulesOfOneCount)
    .map((rules) => ({ rules, maxChanges: Number.POSITIVE_INFINITY })),
);

const anySteps = fc.array(
  fc.record({
    gapMs: fc.oneof(fc.nat(300), fc.nat(3_000)),
    cost: fc.integer({ min: 1, max: 3 }),
    isChange: fc.boolean(),
  }),
  { minLength: 30, maxLength: 60 },
);

const policyOfRule = ({ kind, units, ms }: Rule) => policyOf(kind(units, ms));

/** Plays a caller who skips each request that would exceed any of the rules. All others must be allowed. */
async function assertModestCallerIsAllowed(
  openStore: OpenStore,
  { rules, maxChanges }: Rotation,
  steps: readonly Step[],
) {
  const { check } = await openKey(openStore);
  const policies = rules.map(policyOfRule);
  // The estimate of a sliding window can count a unit for one more window.
  const estimated = rules.filter(({ kind, units }) => kind === sliding && units > MAX_EXACT_UNITS);
  const marginMs = Math.max(0, ...estimated.map(({ ms }) => ms));

  const unitTimes: number[] = [];
  let now = 0;
  let changes = 0;
  for (const { gapMs, cost, isChange } of steps) {
    now += gapMs;
    const hasCountToCarryOver = unitTimes.length > 5;
    if (isChange && changes < maxChanges && hasCountToCarryOver) changes += 1;

    const usedIn = (ms: number) => unitTimes.filter((time) => time > now - ms - marginMs).length;
    if (rules.some(({ units, ms }) => usedIn(ms) + cost > units)) continue;

    const decision = await check(now, policies[changes % policies.length]!, cost);
    assert.ok(decision.allowed, `at ${now} ms`);
    unitTimes.push(...Array(cost).fill(now));
  }
}

export function changingLimitsContract(numRuns: number, openStore: OpenStore): void {
  test("a caller who keeps every limit that was ever in force is not denied", async () => {
    const property = fc.property(anyRotation, anySteps, async (rotation: Rotation, steps) => {
      // The level of a bucket with a long period can fill one with a short period.
      const buckets = rotation.rules.filter(({ kind }) => kind === bucket);
      fc.pre(new Set(buckets.map(({ ms }) => ms)).size <= 1);

      await assertModestCallerIsAllowed(openStore, rotation, steps);
    });

    await fc.assert(property, { numRuns });
  });

  test("a key that alternates between two algorithms gets each limit once", async () => {
    for (const kind of [sliding, fixed]) {
      const { countAllowed } = await openKey(openStore);
      const policies = [policyOf(bucket(30, SECOND)), policyOf(kind(25, SECOND))];
      assert.equal(await countAllowed(policies, { count: 100 }), 30 + 25, kind.name);
    }
  });

  test("a key that alternates between sizes of one limit gets no more than the largest", async () => {
    const property = fc.property(rulesOfOneCount, fc.nat(SECOND - 1), async (rules, from) => {
      const policies = rules.map(policyOfRule);
      const { countAllowed } = await openKey(openStore);
      const largest = Math.max(...rules.map(({ units }) => units));

      assert.ok((await countAllowed(policies, { count: 3 * largest, from })) <= largest);
      // 120 requests at 16 ms last almost two windows.
      assert.ok((await countAllowed(policies, { count: 120, from, every: 16 })) <= 2 * largest);
    });

    await fc.assert(property, { numRuns: Math.ceil(numRuns / 5) });
  });

  changingBucketsContract(openStore);
}

/** A bucket that is too small for a count puts it aside. docs/design/changed-limits.md states the price. */
function changingBucketsContract(openStore: OpenStore): void {
  const large = policyOf(tokenBucket({ capacity: 10, refill: "1/s" }));
  const small = policyOf(tokenBucket({ capacity: 5, refill: "1/s" }));

  test("a key that alternates between two sizes of a bucket gets at most the refill of both", async () => {
    const { countAllowed } = await openKey(openStore);
    const seconds = 12;

    let allowed = await countAllowed([large], { count: 10 });
    for (let second = 0; second <= seconds; second += 1) {
      allowed += await countAllowed([small, small, large, large, small], {
        count: 5,
        from: second * SECOND,
      });
    }
    assert.ok(allowed <= 10 + 2 * seconds, `${allowed} were allowed`);
  });

  test("a detour through a bucket with another id does not erase the count that was put aside", async () => {
    const { countAllowed } = await openKey(openStore);
    const otherId = policyOf(tokenBucket({ capacity: 10, refill: "60/m" }));

    assert.equal(await countAllowed([large], { count: 10 }), 10);
    assert.equal(await countAllowed([otherId, small], { count: 2 }), 0);
    assert.equal(await countAllowed([large], { count: 10 }), 0);
  });

  test("after a bucket has shrunk, its refill starts with a check, and not with a peek", async () => {
    const { check, peek } = await openKey(openStore);
    await check(0, large, 10);

    assert.equal((await peek(0, small, 1)).retryAfterMs, SECOND);
    assert.equal((await peek(SECOND, small, 1)).retryAfterMs, SECOND);
    assert.equal((await check(SECOND, small)).retryAfterMs, SECOND);
    assert.equal((await peek(2 * SECOND, small, 1)).allowed, true);
  });
}
