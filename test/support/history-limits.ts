// Draws the limits of random histories (see histories.ts). Basic limits have ordinary sizes and no names. Extended
// limits may have a name, and an extreme rule: a size up to the largest, or a calendar with an unusual start.
// Recorded seeds depend on the shape of these arbitraries. Another order, weight or value replays other histories.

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
import { fc } from "./fast-check.ts";

// Ordinary rules.

const capacityArbitrary = fc.oneof(
  { arbitrary: fc.integer({ min: 1, max: 20 }), weight: 4 },
  { arbitrary: fc.constantFrom(1_000, 1_000_000), weight: 1 },
);
export const windowArbitrary = fc.constantFrom("10ms", "1s", "7s", "1m", "1h");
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

// Extreme rules.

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

/** Returns an arbitrary limit for each algorithm, by the algorithm's name in configuration. */
function limitArbitraries(options: {
  readonly name: fc.Arbitrary<{ readonly name?: string }>;
  readonly hasExtremeRules: boolean;
}) {
  const { name, hasExtremeRules } = options;

  /** Draws a rule, and adds a name to it. */
  const named = <Rule>(ordinary: fc.Arbitrary<Rule>, extreme = ordinary) => {
    const rules = hasExtremeRules
      ? fc.oneof({ arbitrary: ordinary, weight: 5 }, { arbitrary: extreme, weight: 1 })
      : ordinary;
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
    // Above 20, requests share spans. The larger limit is still small enough to be reached.
    "sliding-window": fc
      .tuple(windowRule, fc.constantFrom(0, 20))
      .map(([rule, more]) =>
        slidingWindow({ ...rule, limit: Math.min(rule.limit + more, MAX_UNITS) }),
      ),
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

export const BASIC_LIMITS = limitArbitraries({ name: fc.constant({}), hasExtremeRules: false });

export const EXTENDED_LIMITS = limitArbitraries({
  // A limit keeps its count under its name, if the order of the limits changes.
  name: fc.oneof(
    { arbitrary: fc.constant({}), weight: 3 },
    { arbitrary: fc.constantFrom("x", "y").map((name) => ({ name })), weight: 2 },
  ),
  hasExtremeRules: true,
});

export const ALGORITHMS = Object.keys(BASIC_LIMITS) as AlgorithmName[];

/** Draws a limit of any algorithm but concurrency, whose permits cannot be taken by a check. */
export function checkedLimits(limits: typeof BASIC_LIMITS): fc.Arbitrary<Limit> {
  const algorithms = ALGORITHMS.filter((algorithm) => algorithm !== "concurrency");
  return fc.oneof(...algorithms.map((algorithm): fc.Arbitrary<Limit> => limits[algorithm]));
}
