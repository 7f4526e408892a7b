// The denial cache beside a naive model, which keeps every denial and drop and goes through all of them.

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
function lastOf(history: readonly Entry[], { policy, key }: Step): Entry | undefined {
  const { name } = POLICIES[policy]!;
  const own = history.filter((one) => POLICIES[one.policy]!.name === name && one.key === key);

  let last: Entry | undefined;
  let droppedAt = 0;
  for (const one of own) {
    if (one.kind === "drop") droppedAt = one.askedAt;
    if (one.kind === "drop" || one.askedAt > droppedAt) last = one;
  }
  return last;
}

/** Returns the model's retry time for a cost; undefined if it has no denial. */
function retryOf(history: readonly Entry[], step: Step, now: number): number | null | undefined {
  const last = lastOf(history, step);
  if (last?.kind !== "add" || last.policy !== step.policy || last.cost > step.cost)
    return undefined;

  const ageMs = (now - last.askedAt) / 1_000;
  if (!step.down && ageMs >= FRESH_MS) return undefined;
  if (last.retryMs !== null && ageMs >= last.retryMs) return undefined;
  return last.retryMs === null || step.cost > LIMIT ? null : Math.ceil(last.retryMs - ageMs);
}

function findInCache(cache: DenialCache, { policy, key, cost, down }: Step, now: number) {
  return cache.find(POLICIES[policy]!, key, cost, now, down ? "any age" : "fresh");
}

/** Applies an "add" or a "drop" to the cache. */
function applyToCache(cache: DenialCache, entry: Entry): void {
  const { kind, key, cost, retryMs, askedAt } = entry;
  const policy = POLICIES[entry.policy]!;
  if (kind === "drop") cache.drop(policy, key, askedAt);
  else cache.add(policy, key, cost, denialOf(policy, key, retryMs), askedAt);
}

test("gives the same answers as a model without a size limit", async () => {
  await fc.assert(
    fc.property(fc.array(stepArbitrary, { maxLength: 60, size: "max" }), (steps) => {
      const cache = new DenialCache();
      const history: Entry[] = [];
      let now = START_US;

      for (const step of steps) {
        now += step.passMs * 1_000;
        if (step.kind === "find") {
          const found = findInCache(cache, step, now);
          assert.equal(found?.retryAfterMs, retryOf(history, step, now));
          assert.ok(found === undefined || (found.key === step.key && !found.allowed));
        } else {
          const askedAt = step.kind === "add" ? now - step.flightMs * 1_000 : now;
          const entry = { ...step, askedAt };
          history.push(entry);
          applyToCache(cache, entry);
        }
      }
    }),
    { numRuns: sized(300) },
  );
});

test("a small cache drops denials, and never contradicts the model", async () => {
  await fc.assert(
    fc.property(
      fc.array(stepArbitrary, { maxLength: 60, size: "max" }),
      fc.integer({ min: 1, max: 6 }),
      (steps, room) => {
        const cache = new DenialCache(room);
        const history: Entry[] = [];
        let now = START_US;

        for (const step of steps) {
          now += step.passMs * 1_000;
          if (step.kind === "find") {
            const found = findInCache(cache, step, now);
            if (found !== undefined) assert.equal(found.retryAfterMs, retryOf(history, step, now));
          } else {
            // Nothing is in flight, so a dropped entry can be forgotten completely.
            const entry = { ...step, askedAt: step.kind === "drop" ? now - 1 : now };
            history.push(entry);
            applyToCache(cache, entry);
          }
          assert.ok(cache.size <= room, `${cache.size} of ${room}`);
        }
      },
    ),
    { numRuns: sized(300) },
  );
});
