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

/** Two definitions of one policy, and another policy. */
const POLICIES = ["api", "api", "other"].map((name) => {
  return createPolicy(name, { limits: [fixedWindow({ limit: LIMIT, window: "1h" })] });
});

interface Step {
  readonly kind: "add" | "drop" | "find";
  readonly policy: number;
  readonly key: (typeof KEYS)[number];
  readonly cost: number;
  readonly retryMs: number | null;
  /** Time between the request of an added denial and now. */
  readonly flightMs: number;
  readonly passMs: number;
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

interface Known extends Step {
  readonly askedAt: number;
}

/** Returns the latest entry for a key, by a search through the whole history. */
function lastOf(history: readonly Known[], { policy, key }: Step): Known | undefined {
  const { name } = POLICIES[policy]!;
  const own = history.filter((one) => POLICIES[one.policy]!.name === name && one.key === key);
  let last: Known | undefined;
  let droppedAt = 0;
  for (const one of own) {
    if (one.kind === "drop") droppedAt = one.askedAt;
    if (one.kind === "drop" || one.askedAt > droppedAt) last = one;
  }
  return last;
}

/** Returns the model's retry time for a cost; undefined if it has no denial. */
function retryOf(history: readonly Known[], step: Step, now: number): number | null | undefined {
  const last = lastOf(history, step);
  if (last?.kind !== "add" || last.policy !== step.policy || last.cost > step.cost)
    return undefined;
  const ageMs = (now - last.askedAt) / 1_000;
  if (!step.down && ageMs >= 900) return undefined;
  if (last.retryMs !== null && ageMs >= last.retryMs) return undefined;
  return last.retryMs === null || step.cost > LIMIT ? null : Math.ceil(last.retryMs - ageMs);
}

test("gives the same answers as a model without a size limit", async () => {
  await fc.assert(
    fc.property(fc.array(stepArbitrary, { maxLength: 60, size: "max" }), (steps) => {
      const cache = new DenialCache();
      const history: Known[] = [];
      let now = START_US;
      for (const step of steps) {
        const policy = POLICIES[step.policy]!;
        now += step.passMs * 1_000;
        const askedAt = step.kind === "add" ? now - step.flightMs * 1_000 : now;
        if (step.kind === "find") {
          const found = cache.find(
            policy,
            step.key,
            step.cost,
            now,
            step.down ? "any age" : "fresh",
          );
          assert.equal(found?.retryAfterMs, retryOf(history, step, now));
          assert.ok(found === undefined || (found.key === step.key && !found.allowed));
          continue;
        }
        history.push({ ...step, askedAt });
        if (step.kind === "drop") cache.drop(policy, step.key, now);
        else {
          const denial = denialOf(policy, step.key, step.retryMs);
          cache.add(policy, step.key, step.cost, denial, askedAt);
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
        const history: Known[] = [];
        let now = START_US;
        for (const step of steps) {
          const policy = POLICIES[step.policy]!;
          now += step.passMs * 1_000;
          if (step.kind === "find") {
            const found = cache.find(
              policy,
              step.key,
              step.cost,
              now,
              step.down ? "any age" : "fresh",
            );
            if (found !== undefined) assert.equal(found.retryAfterMs, retryOf(history, step, now));
          } else {
            // Nothing is in flight, so a dropped entry can be forgotten completely.
            const askedAt = step.kind === "drop" ? now - 1 : now;
            history.push({ ...step, askedAt });
            if (step.kind === "drop") cache.drop(policy, step.key, askedAt);
            else {
              cache.add(policy, step.key, step.cost, denialOf(policy, step.key, step.retryMs), now);
            }
          }
          assert.ok(cache.size <= room, `${cache.size} of ${room}`);
        }
      },
    ),
    { numRuns: sized(300) },
  );
});
