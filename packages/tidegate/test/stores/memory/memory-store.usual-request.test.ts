// The shortcut for the usual request of a sliding window must change nothing but the speed. So a store with it and one
// without get the same random history, and must agree after each step.

import assert from "node:assert/strict";
import { type PolicyOptions, slidingWindow } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { createSeededRandom, type SeededRandom } from "tidegate-test-support/seeded-random";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { listSpans } from "../../../src/algorithms/sliding-window/key-spans.ts";
import { UNUSUAL } from "../../../src/algorithms/sliding-window/usual-request.ts";
import { createPolicy, type Policy } from "../../../src/policy/policy.ts";
import type { Clock } from "../../../src/ports/clock.ts";
import type { Part } from "../../../src/ports/store.ts";
import { InMemory } from "../../../src/stores/memory/memory-store.ts";

const WINDOW_US = 1_000_000;
/** Times are multiples of this, give or take a microsecond, so that they often meet the bounds of a span. */
const TICK_US = WINDOW_US / 100;
const STEPS = 200;

function createWindowPolicy(limit: number, options: Partial<PolicyOptions> = {}): Policy {
  return createPolicy("api", { limits: [slidingWindow({ limit, window: "1s" })], ...options });
}

/** Opens a store, and counts the requests that take its shortcut. */
function openStore(policy: Policy, clock: Clock, maxBytes: number, { hasShortcut = true } = {}) {
  const store = new InMemory({ clock, maxBytes, random: createSeededRandom(1) });
  const table = store.keys.tableOf(policy);
  const counts = { usual: 0 };

  const takeUsualUnit = table.takeUsualUnit.bind(table);
  table.takeUsualUnit = (slot, now) => {
    const remaining = hasShortcut ? takeUsualUnit(slot, now) : UNUSUAL;
    if (remaining !== UNUSUAL) counts.usual += 1;
    return remaining;
  };

  /** Which key has which slot shows the order of evictions and sweeps. */
  const describe = (now: number) => ({
    bytes: store.keys.usage.bytes,
    slots: table.keys.map((key, slot) => {
      if (key === undefined) return undefined;

      const state = table.stateWithMetadata(slot, now);
      return {
        key,
        numbers: [...state.numbers.subarray(state.at, state.at + policy.width)],
        spans: listSpans(state),
        metadata: state.metadata,
        isLimited: table.isLimited(slot, now),
      };
    }),
  });
  return { store, counts, describe };
}

function drawPauseUs(random: SeededRandom, usualTicks: number): number {
  const rare = [WINDOW_US, WINDOW_US - 5 * TICK_US, WINDOW_US / 2, -TICK_US, -3 * WINDOW_US, 1, -1];
  return random.below(16) === 0 ? random.pick(rare) : TICK_US * random.below(usualTicks + 1);
}

/** Runs one history on both stores. Returns how many of its requests have taken the shortcut. */
function compareStores(seed: number): number {
  const random = createSeededRandom(seed);
  const limit = random.pick([2, 20, 21, 40, 100, 1_000_000]);
  const policy = createWindowPolicy(limit, { shadow: random.below(8) === 0 });
  const otherPolicies = [policy, { ...policy, choice: "pro" }, createWindowPolicy(2 * limit)];
  const maxBytes = random.pick([700, 1_500, 1_000_000]);
  const keyCount = random.pick([1, 2, 8]);
  const usualTicks = random.pick([1, 3, 10, 40]);

  // Some tests start their clock at 0, which is also the time in an unused state. A careless clock has fractions.
  let now = random.pick([0, 1.7e15, 1.7e15, 1.7e15, 1.7e15 + 0.5]);
  const clock = { now: () => now };
  const fast = openStore(policy, clock, maxBytes);
  const general = openStore(policy, clock, maxBytes, { hasShortcut: false });

  for (let step = 0; step < STEPS; step += 1) {
    now += drawPauseUs(random, usualTicks);
    const part: Part = {
      // Other limits and plans come late, because they end the shortcut for good.
      policy: step < 0.9 * STEPS ? policy : random.pick(otherPolicies),
      key: `key${Math.min(random.below(keyCount), random.below(keyCount))}`,
      cost: random.below(12) === 0 ? random.pick([0, 2, 5, Math.ceil(limit / 2), limit]) : 1,
    };
    const isRefund = random.below(30) === 0;
    const call = (store: InMemory) =>
      isRefund
        ? store.run({ kind: "give", part, takenAt: Number.POSITIVE_INFINITY })
        : store.check(part);

    assert.deepEqual(call(fast.store), call(general.store), `the answer in step ${step}`);
    assert.deepEqual(fast.describe(now), general.describe(now), `the keys after step ${step}`);
  }
  return fast.counts.usual;
}

test("the shortcut gives the same decisions, states, evictions and sweeps as the general code", async () => {
  const numRuns = sized(2_000, 40);
  let usual = 0;
  const property = fc.property(fc.noShrink(fc.noBias(fc.nat())), (seed) => {
    usual += compareStores(seed);
  });
  await fc.assert(property, { numRuns });

  assert.ok(usual > (numRuns * STEPS) / 20, `only ${usual} requests have taken the shortcut`);
});

test("every request of a busy key takes the shortcut", () => {
  let now = 1.7e15;
  const policy = createWindowPolicy(1_000);
  const { store, counts } = openStore(policy, { now: () => now }, 1_000_000);
  const checkForAWindow = () => {
    for (let tick = 0; tick < WINDOW_US / TICK_US; tick += 1) {
      now += TICK_US;
      store.check({ policy, key: "a", cost: 1 });
    }
  };

  checkForAWindow();
  counts.usual = 0;
  checkForAWindow();
  assert.equal(counts.usual, WINDOW_US / TICK_US);
});
