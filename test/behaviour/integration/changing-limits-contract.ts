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

  changingBucketsContract(numRuns, openStore);
}

/** A bucket that is too small for a count puts it aside, where it goes on counting. */
function changingBucketsContract(numRuns: number, openStore: OpenStore): void {
  const large = policyOf(tokenBucket({ capacity: 10, refill: "1/s" }));
  const small = policyOf(tokenBucket({ capacity: 5, refill: "1/s" }));

  const anyBucket = fc.record({
    capacity: fc.constantFrom(1, 3, 5, 10),
    // Equal rates with different ids, and a slower one.
    refill: fc.constantFrom("1/s", "60/m", "1/3s"),
  });
  const anyFlood = fc.array(
    fc.record({ version: fc.nat(2), gapMs: fc.constantFrom(0, 300, SECOND, 4 * SECOND) }),
    { minLength: 15, maxLength: 25 },
  );

  test("a flood that alternates between sizes of a bucket gets no more than the largest", async () => {
    const property = fc.property(anyBucket, anyBucket, anyFlood, async (first, second, flood) => {
      // Of a bucket that holds more and one that refills faster, neither is the larger.
      const [slow, fast] = first.refill === "1/3s" ? [first, second] : [second, first];
      fc.pre(slow.refill !== "1/3s" || fast.refill === "1/3s" || slow.capacity <= fast.capacity);
      const { check } = await openKey(openStore);
      const versions = [large, policyOf(tokenBucket(first)), policyOf(tokenBucket(second))];

      let now = 0;
      let allowed = 0;
      for (const { version, gapMs } of [{ version: 0, gapMs: 0 }, ...flood]) {
        now += gapMs;
        while ((await check(now, versions[version]!)).allowed) allowed += 1;
        assert.ok(allowed <= 10 + now / SECOND, `${allowed} were allowed in ${now} ms`);
      }
    });
    await fc.assert(property, { numRuns: Math.ceil(numRuns / 5) });
  });

  test("the larger bucket still has its count after a long flood of the smaller one", async () => {
    const { check, countAllowed } = await openKey(openStore);
    await check(0, large, 10);

    assert.equal(await countAllowed([small], { count: 30, from: SECOND, every: SECOND }), 30);
    assert.equal(await countAllowed([large], { count: 10, from: 30 * SECOND }), 0);
    // Now the smaller bucket is full again, but the larger one is not.
    assert.equal(await countAllowed([small], { count: 1, from: 31 * SECOND }), 1);
    assert.equal(await countAllowed([large], { count: 10, from: 37 * SECOND }), 6);
  });

  test("a larger bucket with a slower refill does not come back when a faster one is raised", async () => {
    const hourly = (capacity: number, name?: string) =>
      tokenBucket({ name, capacity, refill: "100/h" });
    const changes = [
      {
        before: [tokenBucket({ capacity: 1_000, refill: "1000/30d" }), hourly(100)],
        name: undefined,
      },
      { before: [tokenBucket({ name: "q", capacity: 1_000, refill: "1000/d" })], name: "q" },
    ];
    for (const { before, name } of changes) {
      const { check, peek } = await openKey(openStore);
      const hour = 3_600 * SECOND;
      await check(0, policyOf(...before), 100);
      await check(hour, policyOf(...before), 100);
      for (let hours = 2; hours < 10; hours += 1) {
        assert.ok((await check(hours * hour + hour, policyOf(hourly(100, name)), 60)).allowed);
      }

      assert.equal((await peek(11 * hour, policyOf(hourly(200, name)), 0)).remaining, 200);
    }
  });

  test("the larger bucket counts the true cost of a reservation under the smaller one", async () => {
    for (const used of [1, 4]) {
      const { check, peek, reserve, settle } = await openKey(openStore);
      await check(0, large, 10);

      await reserve(5 * SECOND, small, 3);
      await settle(small, used);

      assert.equal((await peek(5 * SECOND, large, 0)).remaining, 5 - used);
    }
  });

  test("a detour through a bucket with another id does not erase the count that was put aside", async () => {
    const { countAllowed } = await openKey(openStore);
    const otherId = policyOf(tokenBucket({ capacity: 10, refill: "60/m" }));

    assert.equal(await countAllowed([large], { count: 10 }), 10);
    assert.equal(await countAllowed([otherId, small], { count: 2 }), 0);
    assert.equal(await countAllowed([large], { count: 10 }), 0);
  });

  test("after a bucket has shrunk, the wait that a peek names is true", async () => {
    for (const used of [5, 7, 10]) {
      const { check, peek } = await openKey(openStore);
      await check(0, large, used);

      assert.equal((await peek(0, small, 2)).retryAfterMs, 2 * SECOND);
      assert.equal((await peek(2 * SECOND - 1, small, 2)).retryAfterMs, 1);
      assert.equal((await peek(2 * SECOND, small, 2)).allowed, true);
      assert.equal((await check(2 * SECOND, small, 2)).remaining, 0);
    }
  });

  test("a bucket that shrinks keeps the used units that fit", async () => {
    const { check, peek, reserve, settle } = await openKey(openStore);
    await check(0, large, 2);
    await reserve(0, large, 8);
    await settle(large, 1);

    assert.equal((await peek(0, small, 0)).remaining, 5 - 2 - 1);
  });
}
