// Draws random histories, for tests that compare two stores. A history is a list of steps on the keys "a" and "b", and
// the policies that decide them. Each step moves the clock and runs one operation, its act. This file draws the limits
// first, then the policies and the steps, and ends with three kinds of histories. hold-equal.ts runs them.

import {
  type AlgorithmName,
  type CalendarWindowOptions,
  calendarWindow,
  concurrency,
  fixedWindow,
  type Limit,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { MAX_UNITS } from "../../packages/tidegate/src/options/options.ts";
import { createPolicy, type Policy } from "../../packages/tidegate/src/policy/policy.ts";
import type { PolicyOptions } from "../../packages/tidegate/src/policy/policy-options.ts";
import { isQuota } from "../../packages/tidegate/src/policy/thresholds.ts";
import { withChoice } from "../../packages/tidegate/test/support/with-choice.ts";
import type { Aims } from "./aims.ts";
import { fc } from "./fast-check.ts";
import { nameTwins } from "./name-twins.ts";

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
  /** The further parts of "every" and "whole". */
  readonly others: readonly { readonly key: string; readonly cost: number }[];
  /** Replace the gap and the costs. */
  readonly aims?: Aims | undefined;
}

/**
 * The operation of a step. `askOf` in hold-equal.ts runs each. The less obvious ones:
 * - "named": a check under an id.
 * - "every": takes a list of parts, and "undo" gives back one of them.
 * - "whole": checks a list through a limiter, and "again" repeats the last such list.
 * - "borrow": takes units with a receipt, or gives back some of an earlier take.
 * - "acquire", "release" and "extend": the calls of a permit.
 * - "hold", "wait", "end", "prolong" and "debt": the calls of a list with a unit, see `listCommand`.
 */
export type Act =
  | "check"
  | "peek"
  | "reset"
  | "block"
  | "refund"
  | "named"
  | "every"
  | "undo"
  | "whole"
  | "again"
  | "borrow"
  | "restart"
  | "reserve"
  | "settle"
  | "acquire"
  | "release"
  | "hold"
  | "wait"
  | "end"
  | "prolong"
  | "debt"
  | "extend";

export interface History {
  /** Successive definitions of one policy. */
  readonly policies: readonly Policy[];
  /** Another policy, whose checks share the script calls. */
  readonly other: Policy;
  readonly steps: readonly Step[];
}

// Recorded seeds depend on the shape of these arbitraries. Another order, weight or value replays other histories.

const capacityArbitrary = fc.oneof(
  { arbitrary: fc.integer({ min: 1, max: 20 }), weight: 4 },
  { arbitrary: fc.constantFrom(1_000, 1_000_000), weight: 1 },
);
const windowArbitrary = fc.constantFrom("10ms", "1s", "7s", "1m", "1h");
const rateArbitrary = fc
  .record({
    capacity: capacityArbitrary,
    units: fc.constantFrom(1, 2, 3, 7, 10, 100, 1_000_000),
    per: fc.constantFrom("1s", "1s", "7s", "1m", "1h", "30d", "13ms"),
  })
  // A large bucket with a slow refill would take too long to fill.
  .filter(({ capacity, units, per }) => !/[hd]$/.test(per) || capacity <= 1_000 * units);
const softArbitrary = fc.oneof(
  { arbitrary: fc.constant(false), weight: 5 },
  { arbitrary: fc.constant(true), weight: 1 },
);
const windowRuleArbitrary = fc.record({
  limit: capacityArbitrary,
  window: windowArbitrary,
  soft: softArbitrary,
});
const calendarRuleArbitrary = fc.record({
  limit: capacityArbitrary,
  per: fc.constantFrom("day", "week", "month"),
  timeZone: fc.constantFrom("UTC", "Europe/Berlin", "America/New_York", "Asia/Kathmandu"),
  soft: softArbitrary,
});

// Rules that older seeds do not contain: sizes up to the largest, and calendars with other starts.

const hugeArbitrary = fc.constantFrom(4_000_000_000_001, MAX_UNITS);
const hugeWindowArbitrary = fc.record({
  limit: hugeArbitrary,
  window: windowArbitrary,
  soft: softArbitrary,
});
const hugeRateArbitrary = fc.constantFrom<{ capacity: number; units: number; per: string }>(
  { capacity: MAX_UNITS, units: 1_000_000, per: "1s" },
  { capacity: MAX_UNITS, units: 4_000, per: "1ms" },
  { capacity: 1_000_000_000_007, units: 1_000_000_000_000, per: "30d" },
);
const calendarStartArbitrary = fc
  .tuple(
    fc.constantFrom(
      { per: "week", startsOn: "sunday" },
      { per: "month", startsOn: 15 },
      { per: "month", startsOn: 31, startsAt: "02:30:05" },
      { per: "day", keepPrevious: true },
      { per: "day", startsAt: "13:00", keepPrevious: true },
      { per: "year" },
      { per: "year", startsOn: "07-06" },
    ),
    fc.record({
      limit: fc.oneof(capacityArbitrary, hugeArbitrary),
      timeZone: fc.constantFrom("UTC+05:30", "America/New_York"),
      soft: softArbitrary,
    }),
  )
  .map(([start, rule]) => ({ ...start, ...rule }) as CalendarWindowOptions);

/**
 * The limits of each algorithm by its name in configuration. `name` gives them names.
 * @param isLatest whether to include rules that older seeds do not contain.
 */
function limitArbitraries(
  name: fc.Arbitrary<{ readonly name?: string }>,
  { isLatest }: { isLatest: boolean },
) {
  /** Draws a rule with a name. With `isLatest`, one rule in six comes from `latest`. */
  const named = <Rule>(rule: fc.Arbitrary<Rule>, latest = rule) => {
    const rules = isLatest
      ? fc.oneof({ arbitrary: rule, weight: 5 }, { arbitrary: latest, weight: 1 })
      : rule;
    return fc.tuple(rules, name).map(([drawn, naming]) => ({ ...drawn, ...naming }));
  };

  const windowRule = named(windowRuleArbitrary, hugeWindowArbitrary);
  const rate = named<{ capacity: number; units: number; per: string }>(
    rateArbitrary,
    hugeRateArbitrary,
  );

  return {
    "token-bucket": fc
      .tuple(rate, softArbitrary)
      .map(([{ units, per, ...rule }, soft]) =>
        tokenBucket({ ...rule, refill: `${units}/${per}`, soft }),
      ),
    "leaky-bucket": rate.map(({ capacity, units, per, ...rule }) => {
      return leakyBucket({ ...rule, queue: capacity - 1, rate: `${units}/${per}` });
    }),
    "fixed-window": fc
      .tuple(windowRule, fc.nat(3))
      .map(([rule, kind]) =>
        kind === 3 ? fixedWindow({ ...rule, start: "first-request" }) : fixedWindow(rule),
      ),
    "sliding-window": windowRule.map((rule) => slidingWindow(rule)),
    "sliding-log": named(windowRuleArbitrary).map((rule) => slidingLog(rule)),
    "calendar-window": named<CalendarWindowOptions>(
      calendarRuleArbitrary,
      calendarStartArbitrary,
    ).map((rule) => calendarWindow(rule)),
    concurrency: named(fc.record({ limit: capacityArbitrary, ttl: windowArbitrary })).map((rule) =>
      concurrency(rule),
    ),
  } as const satisfies Record<AlgorithmName, fc.Arbitrary<Limit>>;
}

const UNNAMED = limitArbitraries(fc.constant({}), { isLatest: false });
/** A limit keeps its count under its name, if the order of the limits changes. */
const NAMED = limitArbitraries(
  fc.oneof(
    { arbitrary: fc.constant({}), weight: 3 },
    { arbitrary: fc.constantFrom("x", "y").map((name) => ({ name })), weight: 2 },
  ),
  { isLatest: true },
);

export const ALGORITHMS = Object.keys(UNNAMED) as AlgorithmName[];

const ALGORITHMS_FOR_CHECKS = ALGORITHMS.filter((algorithm) => algorithm !== "concurrency");

/** Limits of any algorithm for checks, so not of permits. */
function checkedLimits(arbitraries: typeof NAMED): fc.Arbitrary<Limit> {
  return fc.oneof(
    ...ALGORITHMS_FOR_CHECKS.map((algorithm): fc.Arbitrary<Limit> => arbitraries[algorithm]),
  );
}

type Blocks = fc.Arbitrary<Pick<PolicyOptions, "blockFor">>;

const NO_BLOCKS: Blocks = fc.constant({});
const SOME_BLOCKS: Blocks = fc.oneof(
  { arbitrary: NO_BLOCKS, weight: 3 },
  { arbitrary: windowArbitrary.map((blockFor) => ({ blockFor })), weight: 1 },
);

function policyArbitrary(
  name: string,
  limits: fc.Arbitrary<Limit[]>,
  blocks: Blocks,
): fc.Arbitrary<Policy> {
  return fc
    .tuple(
      limits.filter(haveDifferentNames),
      fc.oneof(
        { arbitrary: fc.constant(false), weight: 9 },
        { arbitrary: fc.constant(true), weight: 1 },
      ),
      blocks,
    )
    .map(([list, shadow, block]) => {
      return policyOf(name, { limits: nameTwins(list), shadow, ...block, idTtl: "5s" });
    });
}

function haveDifferentNames(limits: readonly Limit[]): boolean {
  const names = limits.flatMap(({ name }) => name ?? []);
  return new Set(names).size === names.length;
}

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

const latestCostArbitrary = fc.oneof(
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
const HELD_ACTS: readonly Act[] = [
  "acquire",
  "acquire",
  "acquire",
  "release",
  "extend",
  "peek",
  "reset",
];
/** Operations that older seeds do not contain. */
const LIMITER_ACTS: readonly Act[] = [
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
 * @param restarts whether limiters also restart, repeat earlier groups, and borrow, and policies have blocks and names.
 */
export function historyArbitrary(
  algorithm: AlgorithmName,
  restarts: boolean,
): fc.Arbitrary<History> {
  const arbitraries = restarts ? NAMED : UNNAMED;
  const blocks = restarts ? SOME_BLOCKS : NO_BLOCKS;
  const checkedLimit = checkedLimits(arbitraries);
  const testedLimit: fc.Arbitrary<Limit> = arbitraries[algorithm];
  const hasPermits = algorithm === "concurrency";

  const alone = testedLimit.map((limit) => [limit]);
  const mixed = fc
    .tuple(testedLimit, fc.array(checkedLimit, { maxLength: 2 }), fc.nat(2))
    .map(([limit, rest, at]) => [...rest.slice(0, at), limit, ...rest.slice(at)]);

  const acts = hasPermits ? HELD_ACTS : CHECKED_ACTS;
  const furtherActs: readonly Act[] = hasPermits ? ["restart"] : LIMITER_ACTS;
  const changed = hasPermits ? mixed : fc.array(checkedLimit, { minLength: 1, maxLength: 3 });

  return fc.record({
    policies: fc.tuple(
      policyArbitrary("api", fc.oneof(alone, mixed), blocks),
      policyArbitrary("api", changed, blocks),
      policyArbitrary("api", changed, blocks),
    ),
    other: policyArbitrary("web", fc.array(checkedLimit, { minLength: 1, maxLength: 2 }), blocks),
    steps: restarts
      ? stepsArbitrary([...acts, ...furtherActs], latestCostArbitrary)
      : stepsArbitrary(acts, costArbitrary),
  });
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
  const lists = fc.array(checkedLimits(NAMED), { minLength: hasPermits ? 0 : 1, maxLength: 4 });
  const withPermits = fc
    .tuple(NAMED.concurrency, lists)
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

  const acts = hasPermits ? HELD_ACTS : [...CHECKED_ACTS, "borrow" as const];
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

const writtenOptions = new WeakMap<Policy, PolicyOptions>();

/** Creates a policy of a history, and remembers its options for `optionsOf`. */
export function policyOf(name: string, drawn: PolicyOptions, choice = ""): Policy {
  // Windows and logs of an even size have thresholds. That draws no number, so the kept seeds stay valid.
  const { limits, limitNames } = createPolicy(name, drawn);
  const watched = limitNames.filter((_, at) => isQuota(limits[at]!) && limits[at]!.limit % 2 === 0);
  const thresholds = Object.fromEntries(watched.map((limitName) => [limitName, [0.5, 1]]));

  const options = { ...drawn, thresholds };
  const policy = withChoice(createPolicy(name, options), choice);
  writtenOptions.set(policy, options);
  return policy;
}

/** Returns the options from which a policy of a history was made. */
export function optionsOf(policy: Policy): PolicyOptions {
  return writtenOptions.get(policy)!;
}
