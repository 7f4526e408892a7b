// The denial cache is compared with a naive model, which keeps the whole history and searches it for each lookup.
//
// A random step adds a denial of the store, drops a key (as after a refund), or finds the denial for a cost. A denial
// answers its own cost and larger ones, until its time to retry, and only for 0.9 s unless the store is down. Instants
// are in microseconds.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { DenialCache } from "../../../src/coordination/central/denial-cache.ts";
import { createPolicy } from "../../../src/policy/policy.ts";
import { denialOf } from "../../support/decisions.ts";

const START_US = Date.UTC(2026, 0, 1) * 1_000;
const KEYS = ["a", "b", "c"] as const;
const LIMIT = 10;
/** How long a cached denial is valid while the store answers. */
const FRESH_MS = 900;

/** Two definitions of one policy, and another policy. */
const POLICIES = ["api", "api", "other"].map((name) => {
  return createPolicy(name, { limits: [fixedWindow({ limit: LIMIT, window: "1h" })] });
});

interface Step {
  readonly kind: "add" | "drop" | "find";
  /** An index of `POLICIES`. */
  readonly policy: number;
  readonly key: (typeof KEYS)[number];
  readonly cost: number;
  /** The time to retry of an added denial; null if it is permanent. */
  readonly retryMs: number | null;
  /** Time between the request of an added denial and now. */
  readonly flightMs: number;
  /** Time that passes before the step. */
  readonly passMs: number;
  /** Whether the store is unavailable, so that a denial of any age applies. */
  readonly down: boolean;
}

const stepArbitrary: fc.Arbitrary<Step> = fc.record({
  kind: fc.constantFrom("add", "add", "drop", "find", "find", "find"),
  policy: fc.integer({ min: 0, max: 2 }),
  key: fc.constantFrom(...KEYS),
  cost: fc.integer({ min: 1, max: LIMIT + 1 }),
  retryMs: fc.oneof(fc.constantFrom(null, 1, 900), fc.integer({ min: 1, max: 5_000 })),
  flightMs: fc.integer({ min: 0, max: 1_000 }),
  passMs: fc.oneof(fc.constantFrom(0, 900), fc.integer({ min: 0, max: 3_000 })),
  down: fc.boolean(),
});

/** An "add" or a "drop" in the model's history. */
interface Entry extends Step {
  readonly askedAt: number;
}

/** Returns the latest entry for a key. A denial that was requested before a drop does not count. */
function latestEntryOf(history: readonly Entry[], { policy, key }: Step): Entry | undefined {
  const { name } = POLICIES[policy]!;
  const ofKey = history.filter(
    (entry) => POLICIES[entry.policy]!.name === name && entry.key === key,
  );

  let last: Entry | undefined;
  let droppedAt = 0;
  for (const entry of ofKey) {
    if (entry.kind === "drop") droppedAt = entry.askedAt;
    if (entry.kind === "drop" || entry.askedAt > droppedAt) last = entry;
  }
  return last;
}

/** Returns the model's retry time for a cost; undefined if it has no denial. */
function modelRetryMs(
  history: readonly Entry[],
  step: Step,
  nowUs: number,
): number | null | undefined {
  const last = latestEntryOf(history, step);
  if (last?.kind !== "add") return undefined;

  const isSameDefinition = last.policy === step.policy;
  if (!isSameDefinition || step.cost < last.cost) return undefined;

  const ageMs = (nowUs - last.askedAt) / 1_000;
  if (!step.down && ageMs >= FRESH_MS) return undefined;
  if (last.retryMs !== null && ageMs >= last.retryMs) return undefined;
  return last.retryMs === null || step.cost > LIMIT ? null : Math.ceil(last.retryMs - ageMs);
}

function findInCache(cache: DenialCache, { policy, key, cost, down }: Step, nowUs: number) {
  return cache.find(POLICIES[policy]!, key, cost, nowUs, down ? "any age" : "fresh");
}

/** Applies an "add" or a "drop" to the cache. */
function applyToCache(cache: DenialCache, entry: Entry): void {
  const { kind, key, cost, retryMs, askedAt } = entry;
  const policy = POLICIES[entry.policy]!;
  if (kind === "drop") cache.drop(policy, key, askedAt);
  else cache.add(policy, key, cost, denialOf(policy, key, retryMs), askedAt);
}

/** Runs the steps, and asserts that each lookup has the answer of the model. */
function assertEqualsModel(steps: readonly Step[]): void {
  const cache = new DenialCache();
  const history: Entry[] = [];
  let nowUs = START_US;

  for (const step of steps) {
    nowUs += step.passMs * 1_000;
    if (step.kind === "find") {
      const found = findInCache(cache, step, nowUs);
      assert.equal(found?.retryAfterMs, modelRetryMs(history, step, nowUs));
      assert.ok(found === undefined || (found.key === step.key && !found.allowed));
    } else {
      const askedAt = step.kind === "add" ? nowUs - step.flightMs * 1_000 : nowUs;
      const entry = { ...step, askedAt };
      history.push(entry);
      applyToCache(cache, entry);
    }
  }
}

/** Runs the steps in a cache of `maxSize` entries. A lookup may miss, but a hit must have the answer of the model. */
function assertAgreesWithModel(steps: readonly Step[], maxSize: number): void {
  const cache = new DenialCache(maxSize);
  const history: Entry[] = [];
  let nowUs = START_US;

  for (const step of steps) {
    nowUs += step.passMs * 1_000;
    if (step.kind === "find") {
      const found = findInCache(cache, step, nowUs);
      if (found !== undefined) assert.equal(found.retryAfterMs, modelRetryMs(history, step, nowUs));
    } else {
      // Nothing is in flight, so a dropped entry can be forgotten completely.
      const entry = { ...step, askedAt: step.kind === "drop" ? nowUs - 1 : nowUs };
      history.push(entry);
      applyToCache(cache, entry);
    }
    assert.ok(cache.size <= maxSize, `${cache.size} of ${maxSize}`);
  }
}

const stepsArbitrary = fc.array(stepArbitrary, { maxLength: 60, size: "max" });

test("gives the same answers as a model without a size limit", async () => {
  await fc.assert(fc.property(stepsArbitrary, assertEqualsModel), { numRuns: sized(300) });
});

test("a small cache drops denials, and never contradicts the model", async () => {
  const maxSizeArbitrary = fc.integer({ min: 1, max: 6 });
  await fc.assert(fc.property(stepsArbitrary, maxSizeArbitrary, assertAgreesWithModel), {
    numRuns: sized(300),
  });
});
