// Random traffic, scaled to the limit under test. Requests come in bursts. The pauses between them are parts of the
// limit's window, or end just before, at or just after a boundary. Costs reach a little above the limit.

import type { Limit } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import type { ManualClock } from "./manual-clock.ts";
import { numbersOf } from "./numbers-of.ts";

/** Some instant that no window begins at. */
export const START_US = Date.UTC(2026, 6, 1, 12, 34, 56, 789) * 1_000 + 123;

/** Histories with windows of a century end here, so that the time a century later is still exact in a double. */
const END_US = Date.UTC(2100, 0, 1) * 1_000;

/** The time of a burst, relative to the one before. The fields apply in this order. */
interface When {
  /** A pause in windows of the limit. It may be a fraction. */
  readonly windows: number;
  /** A further pause, in the time that one unit takes to return. */
  readonly units: number;
  /** Whether the pause goes on until the next window begins. */
  readonly aligned: boolean;
  /** A last shift, in microseconds. */
  readonly us: number;
}

/** The cost of a request: a `share` of the limit, plus `cost` units. */
interface Cost {
  readonly share: number;
  readonly cost: number;
}

/** Requests of one cost at one instant. */
export interface Burst extends When, Cost {
  readonly times: number;
}

const NO_PAUSE: When = { windows: 0, units: 0, aligned: false, us: 0 };
/** A microsecond before an instant, the instant itself, or a microsecond after it. */
const offByOneUs = fc.integer({ min: -1, max: 1 });

const whenArbitrary: fc.Arbitrary<When> = fc.oneof(
  { arbitrary: fc.constant(NO_PAUSE), weight: 2 },
  // Up to two milliseconds.
  { arbitrary: fc.integer({ min: 1, max: 2_000 }).map((us) => ({ ...NO_PAUSE, us })), weight: 1 },
  // Until a few units have returned.
  {
    arbitrary: fc
      .record({ units: fc.integer({ min: 1, max: 4 }), us: offByOneUs })
      .map((part) => ({ ...NO_PAUSE, ...part })),
    weight: 2,
  },
  // A fraction of a window.
  {
    arbitrary: fc
      .integer({ min: 1, max: 999 })
      .map((part) => ({ ...NO_PAUSE, windows: part / 1_000 })),
    weight: 3,
  },
  // Until a window begins.
  {
    arbitrary: fc
      .record({ windows: fc.integer({ min: 0, max: 2 }), us: offByOneUs })
      .map((part) => ({ ...NO_PAUSE, ...part, aligned: true })),
    weight: 2,
  },
  // Whole windows.
  {
    arbitrary: fc
      .record({ windows: fc.integer({ min: 1, max: 3 }), us: offByOneUs })
      .map((part) => ({ ...NO_PAUSE, ...part })),
    weight: 1,
  },
);

const costArbitrary: fc.Arbitrary<Cost> = fc.oneof(
  { arbitrary: fc.constant({ share: 0, cost: 1 }), weight: 5 },
  { arbitrary: fc.integer({ min: 0, max: 5 }).map((cost) => ({ share: 0, cost })), weight: 2 },
  {
    arbitrary: fc.integer({ min: 1, max: 10 }).map((tenths) => ({ share: tenths / 10, cost: 0 })),
    weight: 3,
  },
  // The whole limit, or one unit too many.
  { arbitrary: fc.integer({ min: 0, max: 1 }).map((cost) => ({ share: 1, cost })), weight: 1 },
);

const burstArbitrary: fc.Arbitrary<Burst> = fc
  .tuple(whenArbitrary, costArbitrary, fc.oneof(fc.constant(1), fc.integer({ min: 1, max: 8 })))
  .map(([when, cost, times]) => ({ ...when, ...cost, times }));

/** A history of bursts. */
export const trafficArbitrary: fc.Arbitrary<Burst[]> = fc.array(burstArbitrary, {
  minLength: 1,
  maxLength: 30,
  size: "max",
});

/** Moves the clock through a history, and calls `ask` for each request. */
export function replay(
  traffic: readonly Burst[],
  limit: Limit,
  clock: ManualClock,
  ask: (cost: number) => void,
): void {
  for (const burst of traffic) {
    clock.setUs(instantOf(burst, limit, clock.now()));
    const cost = costOf(burst, limit);
    for (let time = 0; time < burst.times; time += 1) ask(cost);
  }
}

/** Returns the cost of a burst's requests. */
export function costOf({ share, cost }: Cost, limit: Limit): number {
  return Math.floor(share * numbersOf(limit).limit) + cost;
}

/** Returns when a burst comes after `now`. */
export function instantOf({ windows, units, aligned, us }: When, limit: Limit, now: number) {
  const { windowUs, limit: size } = numbersOf(limit);
  const unitUs = Math.ceil(windowUs / size);
  const afterPause = now + Math.floor(windows * windowUs) + units * unitUs;
  const instant = (aligned ? boundaryFrom(limit, afterPause) : afterPause) + us;
  return instant < END_US ? Math.max(instant, now) : now;
}

/** Returns the next instant from `now` on at which a window begins. */
export function boundaryFrom(limit: Limit, now: number): number {
  if (limit.algorithm === "calendar-window") {
    const boundaries = numbersOf(limit).calendar.boundariesAround(now);
    const periodStart = boundaries[1];
    const periodEnd = boundaries[2]!;
    return periodStart === now ? now : periodEnd;
  }

  const { windowUs } = numbersOf(limit);
  return Math.ceil(now / windowUs) * windowUs;
}

/** Units that were allowed at an instant. */
export interface AllowedRequest {
  readonly at: number;
  readonly cost: number;
}

/** Returns the most units that were allowed in any span [t, t + spanUs). */
export function busiestSpan(requests: readonly AllowedRequest[], spanUs: number): number {
  let busiest = 0;
  let sum = 0;
  let oldestInSpan = 0;
  for (const { at, cost } of requests) {
    sum += cost;
    while (requests[oldestInSpan]!.at <= at - spanUs) {
      sum -= requests[oldestInSpan]!.cost;
      oldestInSpan += 1;
    }
    busiest = Math.max(busiest, sum);
  }
  return busiest;
}

/** Returns the units that were allowed from `from` on and before `to`. */
export function unitsBetween(
  requests: readonly AllowedRequest[],
  from: number,
  to: number,
): number {
  let sum = 0;
  for (const { at, cost } of requests) if (at >= from && at < to) sum += cost;
  return sum;
}
