// Concurrency: tables of answers, then properties. At most the limit is held at any instant. A permit that is neither
// released nor extended returns when its ttl ends, and within one ttl even if the clock steps.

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

interface Step {
  /** How long after the step before, in thousandths of a ttl, and microseconds more. */
  readonly thousandths: number;
  readonly us: number;
  readonly act: "acquire" | "release" | "extend" | "pass";
  /** Index of the permit, and its units. */
  readonly id: number;
  readonly cost: number;
  /** A step of the clock, in thousandths of a ttl. Mostly it is 0. */
  readonly stepped: number;
}

const stepsArbitrary = fc.array(
  fc.record({
    thousandths: fc.oneof(fc.constant(0), fc.integer({ min: 0, max: 400 }), fc.constant(1_000)),
    us: fc.integer({ min: 0, max: 2 }),
    act: fc.constantFrom<Step["act"][]>(
      "acquire",
      "acquire",
      "acquire",
      "release",
      "extend",
      "pass",
    ),
    id: fc.nat(11),
    cost: fc.oneof(fc.constant(1), fc.integer({ min: 1, max: 5 })),
    stepped: fc.oneof(
      { arbitrary: fc.constant(0), weight: 3 },
      { arbitrary: fc.integer({ min: -3_000, max: 3_000 }), weight: 1 },
    ),
  }),
  { minLength: 1, maxLength: 40, size: "max" },
);

const ruleArbitrary = fc.record({
  limit: fc.integer({ min: 1, max: 8 }),
  ttl: fc.oneof(fc.integer({ min: 1, max: 100 }), fc.constantFrom(30_000, 86_400_000)),
});

/** A held permit, and the end of its ttl in true time. */
interface Held {
  readonly cost: number;
  endsUs: number;
}

function createHolders(limit: Limit) {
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
  return id < 9 && ids.length > 0 ? ids[id % ids.length]! : id;
}

/** Returns when `missing` units are back if no permit is released. */
function backAt(held: ReadonlyMap<number, Held>, missing: number): number {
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
function assertOftenSeen(seen: Record<string, number>): void {
  for (const [what, count] of Object.entries(seen)) {
    assert.ok(count > sized(150), `${what} ${count} times`);
  }
}

test("concurrency: a permit is held until its release or the end of its ttl; never more than the limit", async () => {
  const seen = { denied: 0, expired: 0, extended: 0, full: 0 };

  await fc.assert(
    fc.property(ruleArbitrary, stepsArbitrary, (rule, steps) => {
      const limit = concurrency({ ...rule, ttl: `${rule.ttl}ms` });
      const ttlUs = numbersOf(limit).windowUs;
      const { clock, acquire, change, peek } = createHolders(limit);
      const held = new Map<number, Held>();

      for (const { thousandths, us, act, id, cost } of steps) {
        clock.setUs(clock.now() + Math.floor((thousandths * ttlUs) / 1_000) + us);
        const now = clock.now();
        seen.expired += dropExpired(held, now);

        const endsUs = now + ttlUs;
        if (act === "acquire") {
          const again = held.has(id);
          const missing = unitsOf(held) + cost - rule.limit;
          const { decision, done } = acquire(id, cost);
          assert.equal(done, again || missing <= 0);
          if (done && !again) held.set(id, { cost, endsUs });
          else if (!done && cost <= rule.limit) {
            const waitUs = backAt(held, missing) - now;
            assert.equal(decision.retryAfterMs, Math.ceil(waitUs / 1_000));
            seen.denied += 1;
          }
        } else if (act !== "pass") {
          const which = pickId(held, id);
          const { done } = change(act, which);
          assert.equal(done, held.has(which));
          if (act === "release") held.delete(which);
          else if (done) {
            held.get(which)!.endsUs = endsUs;
            seen.extended += 1;
          }
        }

        const { remaining, resetAfterMs } = peek(0);
        assert.equal(remaining, rule.limit - unitsOf(held));
        const last = Math.max(now, ...[...held.values()].map((one) => one.endsUs));
        assert.equal(resetAfterMs, Math.ceil((last - now) / 1_000));
        if (remaining === 0) seen.full += 1;
      }
    }),
    { numRuns: sized(600, 150) },
  );

  assertOftenSeen(seen);
});

test("concurrency: after clock steps no wait exceeds a ttl, and a step back ends no ttl early", async () => {
  const seen = { steppedBack: 0, kept: 0, waited: 0 };

  await fc.assert(
    fc.property(ruleArbitrary, stepsArbitrary, fc.boolean(), (rule, steps, forward) => {
      const limit = concurrency({ ...rule, ttl: `${rule.ttl}ms` });
      const ttlUs = numbersOf(limit).windowUs;
      const { clock, acquire, change, peek } = createHolders(limit);
      const held = new Map<number, Held>();
      let trueUs = 0;
      let lastId = 0;

      for (const { thousandths, us, act, id, cost, stepped } of steps) {
        const passedUs = Math.floor((thousandths * ttlUs) / 1_000) + us;
        trueUs += passedUs;
        clock.setUs(clock.now() + passedUs);

        // A denial, unlike a peek, brings the state to now.
        const before = acquire(0, rule.limit + 1).decision.remaining;
        const stepUs = Math.floor((stepped * ttlUs) / 1_000);
        if (stepUs < 0 || forward) clock.setUs(clock.now() + stepUs);
        const { remaining } = acquire(0, rule.limit + 1).decision;
        if (stepUs <= 0) assert.equal(remaining, before, "a step back frees nothing");
        if (stepUs < 0 && remaining < rule.limit) seen.steppedBack += 1;

        dropExpired(held, trueUs);
        if (act === "acquire") {
          lastId += 1;
          const { done } = acquire(lastId, cost);
          if (done) held.set(lastId, { cost, endsUs: trueUs + ttlUs });
        } else if (act === "release") {
          const which = pickId(held, id);
          change("release", which);
          held.delete(which);
        }

        // A step forward ends ttls early, since they are counted on that clock. A step back never does.
        if (!forward) {
          assert.ok(peek(0).remaining <= rule.limit - unitsOf(held));
          seen.kept += held.size;
        }
        for (let units = 1; units <= rule.limit; units += 1) {
          const { retryAfterMs } = peek(units);
          assert.ok(retryAfterMs !== null && retryAfterMs <= rule.ttl, `${retryAfterMs} ms`);
          if (retryAfterMs > 0) seen.waited += 1;
        }
        assert.ok(peek(0).resetAfterMs <= rule.ttl);
      }

      clock.advanceMs(rule.ttl);
      assert.equal(peek(rule.limit).allowed, true, "all of them are back after a ttl");
    }),
    { numRuns: sized(400, 100) },
  );

  assertOftenSeen(seen);
});

test("concurrency: lost permits return after exactly one ttl, also after a step back of an hour", () => {
  for (const stepMs of [0, -10, -3_600_000]) {
    const { clock, acquire, peek } = createHolders(concurrency({ limit: 5, ttl: "30s" }));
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
