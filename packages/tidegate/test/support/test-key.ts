// Two ways to test an algorithm on a single key. A TestKey goes through a memory store on a manual clock, and returns
// the decisions that a user would see. An OpenKey calls the algorithm directly, and shows its state and its exact times
// in microseconds, which decisions round or leave out.

import type { Decision, Limit, PolicyOptions } from "tidegate";
import { InMemory, type Outcome } from "tidegate/internal";
import { longestReset, peek } from "../../src/algorithms/decide.ts";
import { consumed } from "../../src/algorithms/dispatch.ts";
import type { EntryLog } from "../../src/algorithms/state/entry-log.ts";
import { chargeTo, freshState } from "../../src/algorithms/state/key-state.ts";
import { giveBack, takeFrom } from "../../src/algorithms/state/receipts.ts";
import { createServerClock, type ManualClock } from "./manual-clock.ts";
import { numbersOf, policyOf } from "./numbers-of.ts";
import { type AllowedRequest, type Burst, replay, START_US } from "./traffic.ts";

/** About twenty years, so that no reservation expires during a test. */
const RESERVATION_TTL_US = 20 * 366 * 86_400_000_000;

/** A key in a store. */
export interface TestKey {
  readonly clock: ManualClock;
  /** Checks a cost. For limits with permits, acquires a permit. */
  check(cost: number): Decision;
  /** Returns the decision that `check` would make, without the numbers of every limit. */
  peek(cost: number): Decision;
  refund(units: number): Outcome;
  reserve(id: string, estimate: number): Outcome;
  settle(id: string, actual: number): Outcome;
  /** Another key of the same store and policy. */
  sibling(key: string): TestKey;
}

/** Creates a key that was never seen. */
export function createTestKey(
  limits: readonly Limit[],
  settings: Omit<PolicyOptions, "limits"> = {},
): TestKey {
  const clock = createServerClock(START_US);
  // A sweep would drop expired states, which a step back of the clock must still find, as it does in an OpenKey.
  const store = new InMemory({ clock, sweepSlots: 0 });
  const policy = policyOf("api", { ...settings, limits });
  let permitCount = 0;

  function keyOf(key: string): TestKey {
    const part = (cost: number) => ({ policy, key, cost });
    return {
      clock,
      check(cost) {
        if (!policy.hasPermits) return store.check({ policy, key, cost });
        permitCount += 1;
        return store.run({ kind: "take", parts: [part(cost)], permit: `p${permitCount}` }).decision;
      },
      peek(cost) {
        const { limits: _limits, ...decision } = store.peek({ policy, key, cost });
        return decision;
      },
      refund: (units) => {
        return store.run({ kind: "give", part: part(units), takenAt: Number.POSITIVE_INFINITY });
      },
      reserve: (id, estimate) => {
        const record = { id, ttlUs: RESERVATION_TTL_US };
        return store.run({ kind: "take", parts: [part(estimate)], record });
      },
      settle: (id, actual) =>
        store.run({ kind: "settle", parts: [{ ...part(0), used: actual }], id }),
      sibling: keyOf,
    };
  }
  return keyOf("k");
}

/** Returns the allowed requests of a history: their time and cost. */
export function allowedRequestsOf(
  limits: readonly Limit[],
  traffic: readonly Burst[],
): AllowedRequest[] {
  const key = createTestKey(limits);
  const allowed: AllowedRequest[] = [];
  replay(traffic, limits[0]!, key.clock, (cost) => {
    if (key.check(cost).allowed) allowed.push({ at: key.clock.now(), cost });
  });
  return allowed;
}

/** A key of one limit with visible state. */
export interface OpenKey {
  readonly numbers: Float64Array;
  /** Entries of a sliding log, or the spans of a window that has several. */
  readonly log: EntryLog;
  /** Returns the microseconds until `cost` units are available: 0 for now, Infinity for never. */
  waitUs(now: number, cost: number): number;
  /** Takes the units if they are available. */
  take(now: number, cost: number, permit?: string): boolean;
  /** Takes the units even if they are not available. */
  charge(now: number, units: number): void;
  /** Gives units back, as a refund or a settlement does. */
  give(now: number, units: number, takenAt?: number): void;
  used(now: number): number;
  resetUs(now: number): number;
  copy(): OpenKey;
}

/** Creates a key that was never seen; a test may assign another `limit`, which keeps the state. */
export function createOpenKey(
  limit: Limit,
  state = freshState([numbersOf(limit)], 0),
): OpenKey & { limit: Limit } {
  const { numbers } = state;
  const waits = new Float64Array(1);
  const compiled = (): ReturnType<typeof numbersOf>[] => [numbersOf(key.limit)];
  const stateAt = (now: number) => ({ ...state, now });

  const key = {
    limit,
    numbers,
    get log() {
      return state.entries?.[0] as EntryLog;
    },
    copy() {
      const entries = state.entries?.map((own) => own?.copy());
      return createOpenKey(key.limit, { ...state, numbers: numbers.slice(), entries });
    },
    waitUs(now: number, cost: number) {
      peek(compiled(), stateAt(now), cost, waits);
      return waits[0]!;
    },
    take(now: number, cost: number, permit = "p") {
      const isAvailable = key.waitUs(now, cost) === 0;
      if (isAvailable) takeFrom(compiled(), stateAt(now), { cost, permit });
      return isAvailable;
    },
    charge: (now: number, units: number) => chargeTo(compiled(), stateAt(now), units),
    give(now: number, units: number, takenAt = Number.POSITIVE_INFINITY) {
      giveBack(compiled(), stateAt(now), { units, takenAt });
    },
    used(now: number) {
      advanceTo(now);
      return consumed(numbersOf(key.limit), stateAt(now));
    },
    resetUs(now: number) {
      advanceTo(now);
      return longestReset(compiled(), stateAt(now));
    },
  };

  /** Brings the state up to date, as every peek does. */
  function advanceTo(now: number): void {
    key.waitUs(now, 0);
  }

  return key;
}
