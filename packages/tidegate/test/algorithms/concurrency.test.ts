// A concurrency limit hands out permits, and at most the limit is held at any instant. A permit that is neither
// released nor extended returns when its ttl ends, and within one ttl even if the clock steps.
//
// In the tables a row is one call for the same key, and the clock jumps to its time, also backwards. `done` says
// whether the call succeeded. The properties run random calls beside a model: a map of the held permits.

import assert from "node:assert/strict";
import { concurrency, type Decision, type Limit } from "tidegate";
import { InMemory } from "tidegate/internal";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { createPolicy } from "../../src/policy/policy.ts";
import { createServerClock } from "../support/manual-clock.ts";
import { numbersOf } from "../support/numbers-of.ts";
import { runPermitSteps } from "../support/step-table.ts";
import { START_US } from "../support/traffic.ts";

const jobs = concurrency({ limit: 3, ttl: "30s" });

// Columns: time in ms, call, permit id, units, then the expected done, remaining, retryAfterMs and resetAfterMs.
runPermitSteps(
  "concurrency: a permit is held until its release, or for a ttl after it was acquired or extended",
  [jobs],
  [
    [0, "acquire", "a", 1, true, 2, 0, 30_000],
    [0, "acquire", "b", 2, true, 0, 0, 30_000],
    [0, "acquire", "c", 1, false, 0, 30_000, 30_000],
    [10_000, "extend", "a", 0, true, 0, 0, 30_000],
    [10_000, "acquire", "c", 1, false, 0, 20_000, 30_000],
    [10_000, "acquire", "c", 3, false, 0, 30_000, 30_000],
    [12_000, "release", "b", 0, true, 2, 0, 28_000],
    [12_000, "release", "b", 0, false, 2, 0, 28_000],
    [12_000, "acquire", "c", 2, true, 0, 0, 30_000],
    [39_999.999, "acquire", "d", 1, false, 0, 1, 2_001],
    // "a" was extended at 10 s, so its ttl has just ended.
    [40_000, "extend", "a", 0, false, 1, 0, 2_000],
    [40_000, "acquire", "d", 1, true, 0, 0, 30_000],
    [42_000, "acquire", "e", 2, true, 0, 0, 30_000],
  ],
);

runPermitSteps(
  "concurrency: a held permit is not acquired again; a cost above the limit is never allowed",
  [jobs],
  [
    [0, "acquire", "a", 4, false, 3, null, 0],
    [0, "acquire", "a", 2, true, 1, 0, 30_000],
    [5_000, "acquire", "a", 2, true, 1, 0, 25_000],
    [5_000, "release", "z", 0, false, 1, 0, 25_000],
    [5_000, "extend", "z", 0, false, 1, 0, 25_000],
    [5_000, "release", "a", 0, true, 3, 0, 0],
    [5_000, "acquire", "a", 3, true, 0, 0, 30_000],
    [5_000, "acquire", "b", 1_000_000_000, false, 0, null, 30_000],
  ],
);

runPermitSteps(
  "concurrency: after any clock step back, at most one ttl remains",
  [jobs],
  [
    [3_600_000, "acquire", "a", 2, true, 1, 0, 30_000],
    [3_599_000, "acquire", "b", 1, true, 0, 0, 30_000],
    [3_599_000, "acquire", "c", 1, false, 0, 30_000, 30_000],
    [0, "acquire", "c", 1, false, 0, 30_000, 30_000],
    [0, "extend", "a", 0, true, 0, 0, 30_000],
    [29_999, "acquire", "c", 1, false, 0, 1, 1],
    [30_000, "acquire", "c", 3, true, 0, 0, 30_000],
  ],
);

runPermitSteps(
  "concurrency: a clock stepped forward ends the ttls, and gives one limit",
  [jobs],
  [
    [0, "acquire", "a", 3, true, 0, 0, 30_000],
    [3_600_000, "extend", "a", 0, false, 3, 0, 0],
    [3_600_000, "acquire", "b", 3, true, 0, 0, 30_000],
    [3_600_000, "acquire", "c", 1, false, 0, 30_000, 30_000],
  ],
);

// Properties

/** One turn of a random history: a pause, perhaps a step of the clock, and a call. */
interface Turn {
  /** The pause, in thousandths of a ttl, and microseconds more. */
  readonly pauseThousandths: number;
  readonly pauseUs: number;
  readonly act: "acquire" | "release" | "extend" | "pass";
  /** Index of the permit, and its units. */
  readonly id: number;
  readonly cost: number;
  /** In thousandths of a ttl. Mostly it is 0, and the first property ignores it. */
  readonly clockStepThousandths: number;
}

const ID_COUNT = 12;

const turnsArbitrary: fc.Arbitrary<Turn[]> = fc.array(
  fc.record({
    pauseThousandths: fc.oneof(
      fc.constant(0),
      fc.integer({ min: 0, max: 400 }),
      fc.constant(1_000),
    ),
    pauseUs: fc.integer({ min: 0, max: 2 }),
    act: fc.constantFrom<Turn["act"][]>(
      "acquire",
      "acquire",
      "acquire",
      "release",
      "extend",
      "pass",
    ),
    id: fc.nat(ID_COUNT - 1),
    cost: fc.oneof(fc.constant(1), fc.integer({ min: 1, max: 5 })),
    clockStepThousandths: fc.oneof(
      { arbitrary: fc.constant(0), weight: 3 },
      { arbitrary: fc.integer({ min: -3_000, max: 3_000 }), weight: 1 },
    ),
  }),
  { minLength: 1, maxLength: 40, size: "max" },
);

const pauseUsOf = (turn: Turn, ttlUs: number) =>
  Math.floor((turn.pauseThousandths * ttlUs) / 1_000) + turn.pauseUs;

const ruleArbitrary = fc.record({
  limit: fc.integer({ min: 1, max: 8 }),
  ttl: fc.oneof(fc.integer({ min: 1, max: 100 }), fc.constantFrom(30_000, 86_400_000)),
});

/** A held permit, and the end of its ttl in true time. */
interface Held {
  readonly cost: number;
  endsUs: number;
}

/** Creates the calls for one key of a store in memory. Permits are named by numbers. */
function createPermitKey(limit: Limit) {
  const clock = createServerClock(START_US);
  const store = new InMemory({ clock });
  const policy = createPolicy("jobs", { limits: [limit] });
  const part = (cost: number) => ({ policy, key: "k", cost });
  return {
    clock,
    acquire: (id: number, cost: number) => {
      return store.run({ kind: "take", parts: [part(cost)], permit: `p${id}` });
    },
    change: (kind: "release" | "extend", id: number) => {
      return store.run({
        // To the store, a release is a settlement.
        kind: kind === "release" ? "settle" : kind,
        parts: [part(0)],
        id: `p${id}`,
      });
    },
    peek: (cost: number): Decision => store.peek({ policy, key: "k", cost }),
  };
}

const unitsOf = (held: ReadonlyMap<number, Held>) => {
  return [...held.values()].reduce((sum, { cost }) => sum + cost, 0);
};

/** Picks the id of a held permit, or sometimes one that may not be held. */
function pickId(held: ReadonlyMap<number, Held>, id: number): number {
  const ids = [...held.keys()];
  const prefersHeld = id < 0.75 * ID_COUNT;
  return prefersHeld && ids.length > 0 ? ids[id % ids.length]! : id;
}

/** Returns when `missing` units are back if no permit is released. */
function whenUnitsReturn(held: ReadonlyMap<number, Held>, missing: number): number {
  let left = missing;
  const ends = [...held.values()].sort((a, b) => a.endsUs - b.endsUs);
  for (const { cost, endsUs } of ends) {
    left -= cost;
    if (left <= 0) return endsUs;
  }
  return Number.POSITIVE_INFINITY;
}

/** Removes the permits whose ttl has ended, and returns their number. */
function dropExpired(held: Map<number, Held>, nowUs: number): number {
  const sizeBefore = held.size;
  for (const [id, { endsUs }] of held) {
    if (endsUs <= nowUs) held.delete(id);
  }
  return sizeBefore - held.size;
}

/** Asserts that the random histories have met each situation often enough. */
function assertCovered(coverage: Record<string, number>): void {
  for (const [what, count] of Object.entries(coverage)) {
    assert.ok(count > sized(150), `${what} ${count} times`);
  }
}

/** Creates a key and its model. Each call runs on both, asserts that they agree, and is counted in `coverage`. */
function createModelledKey(
  { limit, ttl }: { limit: number; ttl: number },
  coverage: Record<"denied" | "expired" | "extended" | "full", number>,
) {
  const { clock, acquire, change, peek } = createPermitKey(concurrency({ limit, ttl: `${ttl}ms` }));
  const ttlUs = 1_000 * ttl;
  const held = new Map<number, Held>();
  const msUntil = (us: number) => Math.ceil((us - clock.now()) / 1_000);

  return {
    pause(turn: Turn): void {
      clock.setUs(clock.now() + pauseUsOf(turn, ttlUs));
      coverage.expired += dropExpired(held, clock.now());
    },

    acquire({ id, cost }: Turn): void {
      const isAlreadyHeld = held.has(id);
      const missing = unitsOf(held) + cost - limit;
      const { decision, done } = acquire(id, cost);
      assert.equal(done, isAlreadyHeld || missing <= 0);

      if (done && !isAlreadyHeld) held.set(id, { cost, endsUs: clock.now() + ttlUs });
      if (!done && cost <= limit) {
        assert.equal(decision.retryAfterMs, msUntil(whenUnitsReturn(held, missing)));
        coverage.denied += 1;
      }
    },

    release(turn: Turn): void {
      const id = pickId(held, turn.id);
      assert.equal(change("release", id).done, held.has(id));
      held.delete(id);
    },

    extend(turn: Turn): void {
      const id = pickId(held, turn.id);
      assert.equal(change("extend", id).done, held.has(id));

      const permit = held.get(id);
      if (permit === undefined) return;
      permit.endsUs = clock.now() + ttlUs;
      coverage.extended += 1;
    },

    peek(): void {
      const { remaining, resetAfterMs } = peek(0);
      const lastEndUs = Math.max(clock.now(), ...[...held.values()].map(({ endsUs }) => endsUs));
      assert.equal(remaining, limit - unitsOf(held));
      assert.equal(resetAfterMs, msUntil(lastEndUs));
      if (remaining === 0) coverage.full += 1;
    },
  };
}

test("concurrency: a permit is held until its release or the end of its ttl; never more than the limit", async () => {
  const coverage = { denied: 0, expired: 0, extended: 0, full: 0 };

  await fc.assert(
    fc.property(ruleArbitrary, turnsArbitrary, (rule, turns) => {
      const key = createModelledKey(rule, coverage);
      for (const turn of turns) {
        key.pause(turn);
        if (turn.act !== "pass") key[turn.act](turn);
        key.peek();
      }
    }),
    { numRuns: sized(600, 150) },
  );

  assertCovered(coverage);
});

test("concurrency: after clock steps no wait exceeds a ttl, and a step back ends no ttl early", async () => {
  const coverage = { steppedBack: 0, kept: 0, waited: 0 };

  await fc.assert(
    fc.property(ruleArbitrary, turnsArbitrary, fc.boolean(), (rule, turns, allowsStepsForward) => {
      const limit = concurrency({ ...rule, ttl: `${rule.ttl}ms` });
      const ttlUs = numbersOf(limit).windowUs;
      const { clock, acquire, change, peek } = createPermitKey(limit);
      const held = new Map<number, Held>();
      // A denial, unlike a peek, brings the stored state up to the time of the clock.
      const remainingAfterDenial = () => acquire(0, rule.limit + 1).decision.remaining;
      // The time that has really passed, without the steps of the clock.
      let trueUs = 0;
      let lastId = 0;

      for (const turn of turns) {
        const { act, id, cost, clockStepThousandths } = turn;
        const passedUs = pauseUsOf(turn, ttlUs);
        trueUs += passedUs;
        clock.setUs(clock.now() + passedUs);

        const before = remainingAfterDenial();
        const stepUs = Math.floor((clockStepThousandths * ttlUs) / 1_000);
        if (stepUs < 0 || allowsStepsForward) clock.setUs(clock.now() + stepUs);
        const remaining = remainingAfterDenial();
        if (stepUs <= 0) assert.equal(remaining, before, "a step back frees nothing");
        if (stepUs < 0 && remaining < rule.limit) coverage.steppedBack += 1;

        // This property makes no extensions: such a turn passes.
        dropExpired(held, trueUs);
        if (act === "acquire") {
          lastId += 1;
          const { done } = acquire(lastId, cost);
          if (done) held.set(lastId, { cost, endsUs: trueUs + ttlUs });
        } else if (act === "release") {
          const permitId = pickId(held, id);
          change("release", permitId);
          held.delete(permitId);
        }

        // A step forward ends ttls early, since they are counted on that clock. A step back never does.
        if (!allowsStepsForward) {
          assert.ok(peek(0).remaining <= rule.limit - unitsOf(held));
          coverage.kept += held.size;
        }
        for (let units = 1; units <= rule.limit; units += 1) {
          const { retryAfterMs } = peek(units);
          assert.ok(retryAfterMs !== null && retryAfterMs <= rule.ttl, `${retryAfterMs} ms`);
          if (retryAfterMs > 0) coverage.waited += 1;
        }
        assert.ok(peek(0).resetAfterMs <= rule.ttl);
      }

      clock.advanceMs(rule.ttl);
      assert.equal(peek(rule.limit).allowed, true, "all of them are back after a ttl");
    }),
    { numRuns: sized(400, 100) },
  );

  assertCovered(coverage);
});

test("concurrency: lost permits return after exactly one ttl, also after a step back of an hour", () => {
  for (const stepMs of [0, -10, -3_600_000]) {
    const { clock, acquire, peek } = createPermitKey(concurrency({ limit: 5, ttl: "30s" }));
    for (let id = 0; id < 5; id += 1) assert.ok(acquire(id, 1).done);
    assert.equal(acquire(5, 1).done, false);

    clock.advanceMs(stepMs);
    assert.equal(peek(1).retryAfterMs, 30_000);
    assert.equal(acquire(5, 1).decision.retryAfterMs, 30_000);

    clock.advanceMs(29_999);
    assert.equal(peek(1).allowed, false);
    clock.advanceMs(1);
    assert.equal(peek(5).allowed, true);
  }
});
