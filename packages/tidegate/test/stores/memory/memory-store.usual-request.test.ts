// The shortcut for the usual request of a sliding window must change nothing but the speed. So a store with it and one
// without get the same random history, and must agree after each step.

import assert from "node:assert/strict";
import { type PolicyOptions, slidingWindow } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { createSeededRandom, type SeededRandom } from "tidegate-test-support/seeded-random";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { hasSpans } from "../../../src/algorithms/dispatch.ts";
import { listSpans } from "../../../src/algorithms/sliding-window/key-spans.ts";
import { UNUSUAL } from "../../../src/algorithms/sliding-window/usual-request.ts";
import { freshState } from "../../../src/algorithms/state/key-state.ts";
import { createPolicy, type Policy } from "../../../src/policy/policy.ts";
import type { Clock } from "../../../src/ports/clock.ts";
import type { Part } from "../../../src/ports/store.ts";
import { InMemory } from "../../../src/stores/memory/memory-store.ts";
import { restoreSpans } from "../../../src/stores/rows/saved-spans.ts";

const TODAY_US = 1.7e15;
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
  table.takeUsualUnit = (slot, limits, now) => {
    const remaining = hasShortcut ? takeUsualUnit(slot, limits, now) : UNUSUAL;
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

/** Opens a store with the shortcut and one without, on one clock. */
function openPair(policy: Policy, { startUs = TODAY_US, maxBytes = 1_000_000 } = {}) {
  let now = startUs;
  const clock = { now: () => now };
  const fast = openStore(policy, clock, maxBytes);
  const general = openStore(policy, clock, maxBytes, { hasShortcut: false });

  /** Lets time pass, makes the same call on both stores, and compares their answers and their keys. */
  function compareAfter(pauseUs: number, call: (store: InMemory) => unknown): void {
    now += pauseUs;
    assert.deepEqual(call(fast.store), call(general.store));
    assert.deepEqual(fast.describe(now), general.describe(now));
  }
  return { compareAfter, counts: fast.counts };
}

const check = (part: Part) => (store: InMemory) => store.check(part);
const refund = (part: Part) => (store: InMemory) =>
  store.run({ kind: "give", part, takenAt: Number.POSITIVE_INFINITY });

function drawPauseUs(random: SeededRandom, usualTicks: number): number {
  const rare = [WINDOW_US, WINDOW_US - 5 * TICK_US, WINDOW_US / 2, -TICK_US, -3 * WINDOW_US, 1, -1];
  return random.below(16) === 0 ? random.pick(rare) : TICK_US * random.below(usualTicks + 1);
}

/** Runs a random history on both stores. Returns how many of its requests have taken the shortcut. */
function compareHistory(random: SeededRandom): number {
  const limit = random.pick([2, 20, 21, 40, 100, 1_000_000]);
  const policy = createWindowPolicy(limit, { shadow: random.below(8) === 0 });
  const otherPolicies = [
    policy,
    { ...policy, choice: "pro" },
    createWindowPolicy(2 * limit),
    createWindowPolicy(limit, { blockFor: "200ms" }),
  ];
  const maxBytes = random.pick([700, 1_500, 1_000_000]);
  const keyCount = random.pick([1, 2, 8]);
  const usualTicks = random.pick([1, 3, 10, 40]);
  // A user's clock may return fractions of a microsecond.
  const startUs = random.pick([0, TODAY_US, TODAY_US, TODAY_US, TODAY_US + 0.5]);
  const { compareAfter, counts } = openPair(policy, { startUs, maxBytes });

  for (let step = 0; step < STEPS; step += 1) {
    const pauseUs = drawPauseUs(random, usualTicks);
    const part: Part = {
      policy: random.below(20) === 0 ? random.pick(otherPolicies) : policy,
      key: `key${Math.min(random.below(keyCount), random.below(keyCount))}`,
      cost: random.below(12) === 0 ? random.pick([0, 2, 5, Math.ceil(limit / 2), limit]) : 1,
    };
    compareAfter(pauseUs, random.below(30) === 0 ? refund(part) : check(part));
  }
  return counts.usual;
}

test("the shortcut gives the same decisions, states, evictions and sweeps as the general code", async () => {
  const numRuns = sized(1_000, 40);
  let usual = 0;
  const property = fc.property(fc.noShrink(fc.noBias(fc.nat())), (seed) => {
    usual += compareHistory(createSeededRandom(seed));
  });
  await fc.assert(property, { numRuns });

  assert.ok(usual > (numRuns * STEPS) / 20, `only ${usual} requests have taken the shortcut`);
});

const request: Part = { policy: createWindowPolicy(200), key: "a", cost: 1 };

test("every request of a busy key takes the shortcut", () => {
  const { compareAfter, counts } = openPair(request.policy);
  const ticks = WINDOW_US / TICK_US;
  for (let tick = 0; tick < 2 * ticks; tick += 1) compareAfter(TICK_US, check(request));

  counts.usual = 0;
  for (let tick = 0; tick < ticks; tick += 1) compareAfter(TICK_US, check(request));
  assert.equal(counts.usual, ticks);
});

test("another key's plan or limits leave the shortcut on", () => {
  const { compareAfter, counts } = openPair(request.policy);
  compareAfter(0, check(request));
  compareAfter(0, check({ ...request, key: "b", policy: { ...request.policy, choice: "pro" } }));
  compareAfter(0, check({ ...request, key: "c", policy: createWindowPolicy(5) }));

  for (let count = 0; count < 10; count += 1) compareAfter(1, check(request));
  assert.equal(counts.usual, 10);
});

test("both agree on a burst that uses up the limit within one span", () => {
  const { compareAfter } = openPair(request.policy);
  for (let count = 0; count <= 200; count += 1) compareAfter(1, check(request));
});

test("both agree on a key without units, whose time of 0 is recent on a clock that has just started", () => {
  const { policy, key } = request;
  const { compareAfter } = openPair(policy, { startUs: 0 });
  compareAfter(0, (store) => store.keys.insert(policy, key, freshState(policy.limits, 0)).slot);
  compareAfter(1, check(request));
});

test("both agree on a request at the end of a long span, such as one from the counters of version 0.1", () => {
  const { policy, key } = request;
  const { compareAfter } = openPair(policy);
  const older = [TODAY_US - 900_000, TODAY_US - 600_000, 5, 5];
  const newer = [TODAY_US - 500_000, TODAY_US, 5, 5];

  compareAfter(0, (store) => {
    const state = freshState(policy.limits, TODAY_US);
    restoreSpans(policy.limits.find(hasSpans)!, state, [0, ...older, ...newer]);
    store.keys.insert(policy, key, state);
  });
  compareAfter(0, check(request));
});
