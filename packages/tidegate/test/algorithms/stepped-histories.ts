// Random histories of one key on a clock that sometimes steps. "True time" is the time without those steps.
//
// A history runs on an "open key", which shows the state of its algorithm and its waits in microseconds. A key in a
// store gets the same requests, and must make the same decisions.

import assert from "node:assert/strict";
import type { AlgorithmName, Limit } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { limitArbitraries } from "../support/any-limit.ts";
import { numbersOf } from "../support/numbers-of.ts";
import { createOpenKey, createTestKey, type OpenKey } from "../support/test-key.ts";
import { type Burst, costOf, instantOf, START_US, trafficArbitrary } from "../support/traffic.ts";

/** Random limits of one algorithm that deny, unlike soft ones. */
export const hardLimitOf = (algorithm: AlgorithmName) => limitArbitraries(false)[algorithm];

/** Size of a clock step: thousandths of a window, and microseconds. */
interface Step {
  readonly thousandths: number;
  readonly us: number;
}

/** A step for each of the at most 30 bursts. Three in four are 0, and the others reach three windows. */
const stepsArbitrary = fc.array(
  fc.oneof(
    { arbitrary: fc.constant({ thousandths: 0, us: 0 }), weight: 3 },
    {
      arbitrary: fc.record({
        thousandths: fc.oneof(
          fc.integer({ min: -3_000, max: 3_000 }),
          fc.constantFrom(-3_000, -2_000, -1_000, 1_000, 2_000),
        ),
        us: fc.integer({ min: -1, max: 1 }),
      }),
      weight: 1,
    },
  ),
  { minLength: 30, maxLength: 30 },
);

/** Returns the size of a step in microseconds. It is negative for a step back. */
export function stepUsOf({ thousandths, us }: Step, limit: Limit): number {
  return Math.floor((numbersOf(limit).windowUs / 1_000) * thousandths) + us;
}

/** A pause until `beforeStepUs`, a clock step to `now`, and then requests of one cost. */
interface Round {
  readonly beforeStepUs: number;
  readonly now: number;
  readonly trueUs: number;
  readonly cost: number;
  /** Each request has an id, in case that it acquires a permit. */
  readonly requestIds: readonly string[];
}

export interface History {
  readonly limit: Limit;
  readonly rounds: readonly Round[];
}

function roundsOf(limit: Limit, traffic: readonly Burst[], steps: readonly Step[]): Round[] {
  const rounds: Round[] = [];
  let now = START_US;
  let trueUs = 0;
  for (const [index, burst] of traffic.entries()) {
    const beforeStepUs = instantOf(burst, limit, now);
    trueUs += beforeStepUs - now;
    now = beforeStepUs + stepUsOf(steps[index]!, limit);
    const requestIds = Array.from({ length: burst.times }, (_, time) => `p${index}.${time}`);
    rounds.push({ beforeStepUs, now, trueUs, cost: costOf(burst, limit), requestIds });
  }
  return rounds;
}

/** Runs `verify` on random histories of one algorithm. */
export async function forRandomHistories(
  algorithm: AlgorithmName,
  verify: (history: History) => void,
): Promise<void> {
  await fc.assert(
    fc.property(
      hardLimitOf(algorithm),
      trafficArbitrary,
      stepsArbitrary,
      (limit, traffic, steps) => {
        verify({ limit, rounds: roundsOf(limit, traffic, steps) });
      },
    ),
    { numRuns: 300 },
  );
}

/** Creates an open key and its twin in a store. */
function createTwinKeys(limit: Limit) {
  const key = createOpenKey(limit);
  const stored = createTestKey([limit]);
  return {
    key,

    /** Every look at an open key brings its state up to date. In a store a peek does not, but a denial does. */
    updateStored(now: number): void {
      stored.clock.setUs(now);
      const impossibleCost = numbersOf(limit).limit + 1;
      stored.check(impossibleCost);
    },

    /** Sends a request to both keys, asserts that their waits agree, and returns whether it was allowed. */
    request({ now, cost }: Round, id: string): boolean {
      const waitUs = key.waitUs(now, cost);
      const retryAfterMs = waitUs === Number.POSITIVE_INFINITY ? null : Math.ceil(waitUs / 1_000);
      assert.equal(stored.check(cost).retryAfterMs, retryAfterMs);
      return key.take(now, cost, id);
    },
  };
}

interface Moment {
  readonly key: OpenKey;
  readonly now: number;
  readonly isAfterStepBack: boolean;
}

/** Runs a history, and pauses before and after each step, and after each request. The caller must look at the key. */
export function* momentsOf({ limit, rounds }: History): Generator<Moment> {
  const { key, updateStored, request } = createTwinKeys(limit);
  for (const round of rounds) {
    const { beforeStepUs, now } = round;
    updateStored(beforeStepUs);
    yield { key, now: beforeStepUs, isAfterStepBack: false };

    updateStored(now);
    yield { key, now, isAfterStepBack: now < beforeStepUs };

    for (const id of round.requestIds) {
      request(round, id);
      yield { key, now, isAfterStepBack: false };
    }
  }
}

/** Allowed units, and the numbers of clock steps in each direction. */
export interface Totals {
  units: number;
  forward: number;
  back: number;
}

/** Runs a history, and returns an event for each clock step and each allowed request. */
function eventsOf({ limit, rounds }: History) {
  const { updateStored, request } = createTwinKeys(limit);
  const events: (Totals & { trueUs: number })[] = [];
  for (const round of rounds) {
    const { beforeStepUs, now, trueUs, cost } = round;
    if (now > beforeStepUs) events.push({ trueUs, units: 0, forward: 1, back: 0 });
    if (now < beforeStepUs) events.push({ trueUs, units: 0, forward: 0, back: 1 });

    updateStored(now);
    for (const id of round.requestIds) {
      const isAllowed = request(round, id);
      if (isAllowed) events.push({ trueUs, units: cost, forward: 0, back: 0 });
    }
  }
  return events;
}

/** Runs a history. After each step and each allowed request, yields the totals of the last `spanUs` of true time. */
export function* spansOf(history: History, spanUs: number): Generator<Totals> {
  const events = eventsOf(history);
  const span: Totals = { units: 0, forward: 0, back: 0 };
  const add = ({ units, forward, back }: Totals, sign: 1 | -1) => {
    span.units += sign * units;
    span.forward += sign * forward;
    span.back += sign * back;
  };

  let oldest = 0;
  for (const event of events) {
    add(event, 1);
    while (events[oldest]!.trueUs <= event.trueUs - spanUs) {
      add(events[oldest]!, -1);
      oldest += 1;
    }
    yield { ...span };
  }
}
