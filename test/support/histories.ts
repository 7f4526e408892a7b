// Draws random histories, for tests that compare two stores. A history is a list of steps on the keys "a" and "b", and
// the policies that decide them. Each step moves the clock and runs one operation, its act. hold-equal.ts runs them.

import { type AlgorithmName, fixedWindow, type Limit, tokenBucket } from "tidegate";
import { MAX_UNITS } from "../../packages/tidegate/src/options/options.ts";
import type { Policy } from "../../packages/tidegate/src/policy/policy.ts";
import type { Aims } from "./aims.ts";
import { fc } from "./fast-check.ts";
import { ALGORITHMS, BASIC_LIMITS, checkedLimits, EXTENDED_LIMITS } from "./history-limits.ts";
import {
  NO_BLOCKS,
  optionsOf,
  policyArbitrary,
  policyOf,
  SOME_BLOCKS,
} from "./history-policies.ts";

export { ALGORITHMS, policyOf };

/** One step of a history. */
export interface Step {
  readonly gapUs: number;
  readonly act: Act;
  readonly key: string;
  readonly cost: number;
  /** Index of the history's policy that decides: mostly the first; sometimes the limit has changed. */
  readonly policy: number;
  /** Index of the id, reservation or permit. */
  readonly id: number;
  /** The further parts, if the act is on a list. */
  readonly others: readonly { readonly key: string; readonly cost: number }[];
  /** Replace the gap and the costs. */
  readonly aims?: Aims | undefined;
}

/** The operation of a step. history-operations.ts runs each. */
export type Act = KeyAct | PermitAct | ListAct | UnitListAct | "restart";

type KeyAct =
  | "check"
  | "peek"
  | "reset"
  | "block"
  | "refund"
  | "reserve"
  | "settle"
  | "named" // Checks under an id.
  | "served" // Hands back units of an outage, under the id of a reservation.
  | "borrow"; // Takes units with a receipt, or gives back some of an earlier take.

type PermitAct = "acquire" | "release" | "extend";

type ListAct =
  | "every" // Takes a list of parts from the store.
  | "undo" // Gives back one of those parts.
  | "whole" // Checks a list through a limiter.
  | "again"; // Repeats that check.

/** The acts on a list that also has a part for a further unit, such as tokens. */
type UnitListAct =
  | "hold" // Reserves it.
  | "wait" // Reserves it as a waiter.
  | "prolong" // Extends the reservation.
  | "end" // Settles the reservation.
  | "debt"; // Takes it without an id, sometimes even if it is denied.

export interface History {
  /** Successive definitions of one policy. */
  readonly policies: readonly Policy[];
  /** Another policy, whose checks share the script calls. */
  readonly other: Policy;
  readonly steps: readonly Step[];
}

// Recorded seeds depend on the shape of these arbitraries. Another order, weight or value replays other histories.

/** The time before a step, in microseconds: from none to 40 days, or back by up to two hours. */
const gapArbitrary = fc.oneof(
  { arbitrary: fc.constant(0), weight: 3 },
  { arbitrary: fc.integer({ min: 1, max: 2_000 }), weight: 2 },
  { arbitrary: fc.integer({ min: 1_000, max: 2_000_000 }), weight: 4 },
  { arbitrary: fc.integer({ min: 1_000_000, max: 7_200_000_000 }), weight: 1 },
  { arbitrary: fc.integer({ min: 1, max: 40 * 86_400_000_000 }), weight: 1 },
  { arbitrary: fc.integer({ min: -2_000_000, max: -1 }), weight: 1 },
  { arbitrary: fc.integer({ min: -7_200_000_000, max: -2_000_000 }), weight: 1 },
);

const keyArbitrary = fc.constantFrom("a", "b");
const costArbitrary = fc.oneof(
  { arbitrary: fc.constant(1), weight: 4 },
  { arbitrary: fc.integer({ min: 0, max: 25 }), weight: 3 },
  { arbitrary: fc.constantFrom(999, 1_000_000, 1_000_000_000), weight: 1 },
);

const extendedCostArbitrary = fc.oneof(
  { arbitrary: costArbitrary, weight: 9 },
  { arbitrary: fc.constantFrom(1_999_999_999_999, MAX_UNITS), weight: 1 },
);

// An act is listed several times to draw it more often.
const CHECKED_ACTS: readonly Act[] = [
  "check",
  "check",
  "check",
  "check",
  "peek",
  "reset",
  "refund",
  "named",
  "every",
  "undo",
  "reserve",
  "settle",
  "settle",
];
const PERMIT_ACTS: readonly Act[] = [
  "acquire",
  "acquire",
  "acquire",
  "release",
  "extend",
  "peek",
  "reset",
];
const EXTENDED_ACTS: readonly Act[] = [
  "restart",
  "whole",
  "whole",
  "again",
  "borrow",
  "borrow",
  "borrow",
  "borrow",
];

function stepsArbitrary(acts: readonly Act[], cost: fc.Arbitrary<number>): fc.Arbitrary<Step[]> {
  return fc.array(
    fc.record({
      gapUs: gapArbitrary,
      act: fc.constantFrom(...acts),
      key: keyArbitrary,
      cost,
      policy: fc.oneof(
        { arbitrary: fc.constant(0), weight: 6 },
        { arbitrary: fc.nat(2), weight: 1 },
      ),
      id: fc.nat(3),
      others: fc.array(fc.record({ key: keyArbitrary, cost }), { maxLength: 2 }),
    }),
    { minLength: 1, maxLength: 25 },
  );
}

/**
 * Histories of policies with this algorithm, alone or mixed with others.
 * @param isExtended whether to add blocks, and the extended limits, costs and acts. The oldest seeds lack these.
 */
export function historyArbitrary(
  algorithm: AlgorithmName,
  isExtended: boolean,
): fc.Arbitrary<History> {
  const arbitraries = isExtended ? EXTENDED_LIMITS : BASIC_LIMITS;
  const blocks = isExtended ? SOME_BLOCKS : NO_BLOCKS;
  const checkedLimit = checkedLimits(arbitraries);
  const testedLimit: fc.Arbitrary<Limit> = arbitraries[algorithm];
  const hasPermits = algorithm === "concurrency";

  const alone = testedLimit.map((limit) => [limit]);
  const mixed = fc
    .tuple(testedLimit, fc.array(checkedLimit, { maxLength: 2 }), fc.nat(2))
    .map(([limit, rest, at]) => [...rest.slice(0, at), limit, ...rest.slice(at)]);

  const acts = hasPermits ? PERMIT_ACTS : CHECKED_ACTS;
  const extendedActs: readonly Act[] = hasPermits ? ["restart"] : EXTENDED_ACTS;
  const changed = hasPermits ? mixed : fc.array(checkedLimit, { minLength: 1, maxLength: 3 });

  return fc.record({
    policies: fc.tuple(
      policyArbitrary("api", fc.oneof(alone, mixed), blocks),
      policyArbitrary("api", changed, blocks),
      policyArbitrary("api", changed, blocks),
    ),
    other: policyArbitrary("web", fc.array(checkedLimit, { minLength: 1, maxLength: 2 }), blocks),
    steps: isExtended
      ? stepsArbitrary([...acts, ...extendedActs], extendedCostArbitrary)
      : stepsArbitrary(acts, costArbitrary),
  });
}

/** Turns the checks of every second `id` into units that a node hands back after an outage. */
export function withServed(histories: fc.Arbitrary<History>): fc.Arbitrary<History> {
  const toServed = (step: Step): Step =>
    step.act === "check" && step.id % 2 === 1 ? { ...step, act: "served" } : step;
  return histories.map((history) => ({ ...history, steps: history.steps.map(toServed) }));
}

/** Many takes and refunds of one key, out of order. Other histories rarely have enough of them. */
export const BUSY_REFUNDS: fc.Arbitrary<History> = fc
  .tuple(
    fc.constantFrom<Limit>(
      tokenBucket({ capacity: 60, refill: "10/s" }),
      tokenBucket({ capacity: 500, refill: "1/m" }),
      fixedWindow({ limit: 60, window: "1s" }),
    ),
    fc.array(
      fc.record({
        gapUs: fc.oneof({ arbitrary: fc.nat(300_000), weight: 19 }, fc.constant(-5_000_000)),
        act: fc.constantFrom<Act>(
          "borrow",
          "borrow",
          "borrow",
          "borrow",
          "check",
          "refund",
          "reserve",
          "settle",
        ),
        cost: fc.integer({ min: 1, max: 12 }),
        id: fc.nat(3),
      }),
      { minLength: 30 },
    ),
  )
  .map(([limit, steps]) => ({
    policies: [policyOf("api", { limits: [limit] })],
    other: policyOf("web", { limits: [limit] }),
    steps: steps.map((step) => ({ ...step, key: "a", policy: 0, others: [] })),
  }));

/**
 * Keys whose limits change with almost every step, with blocks and choices. Some get more inactive counts than they
 * keep apart.
 */
export const CHANGING_LIMITS: fc.Arbitrary<History> = fc.boolean().chain((hasPermits) => {
  const lists = fc.array(checkedLimits(EXTENDED_LIMITS), {
    minLength: hasPermits ? 0 : 1,
    maxLength: 4,
  });
  const withPermits = fc
    .tuple(EXTENDED_LIMITS.concurrency, lists)
    .map(([permits, rest]) => [permits, ...rest]);
  const withoutPermits = lists.filter(({ length }) => length > 0);
  const limits = hasPermits
    ? fc.oneof({ arbitrary: withPermits, weight: 4 }, withoutPermits)
    : lists;

  // The last choice is full of characters that a store might use as separators.
  const choices = fc.constantFrom("", "", "pro", '!@|;,% [{"a":"b=c"}]');
  const policy = fc
    .tuple(policyArbitrary("api", limits, SOME_BLOCKS), choices)
    .map(([drawn, choice]) => policyOf("api", optionsOf(drawn), choice));

  const acts = hasPermits ? PERMIT_ACTS : [...CHECKED_ACTS, "borrow" as const];
  const step = fc.record({
    gapUs: fc.oneof({ arbitrary: fc.nat(20_000), weight: 9 }, gapArbitrary),
    act: fc.constantFrom<Act>(...acts, ...acts.filter((act) => act !== "reset"), "peek", "block"),
    cost: fc.nat(4),
    policy: fc.oneof(fc.nat(2), fc.nat(11)),
    id: fc.nat(3),
    others: fc.array(fc.record({ key: keyArbitrary, cost: fc.nat(2) }), { maxLength: 2 }),
  });

  return fc.record({
    policies: fc.array(policy, { minLength: 12, maxLength: 12 }),
    other: policyArbitrary("web", withoutPermits, NO_BLOCKS),
    steps: fc.array(
      step.map((drawn) => ({ ...drawn, key: "a" })),
      { maxLength: 80, size: "max" },
    ),
  });
});
