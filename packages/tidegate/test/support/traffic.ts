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

/** Requests of one cost at one instant. */
export interface Burst {
  /** How long after the burst before, in windows, and in the time that one unit of a bucket takes. */
  readonly windows: number;
  readonly units: number;
  /** Whether at the next boundary from then on. */
  readonly aligned: boolean;
  /** And how many microseconds after that. */
  readonly us: number;
  /** The cost: a share of the limit, and units more. */
  readonly share: number;
  readonly cost: number;
  readonly times: number;
}

type When = Pick<Burst, "windows" | "units" | "aligned" | "us">;
type Cost = Pick<Burst, "share" | "cost">;

const NOW: When = { windows: 0, units: 0, aligned: false, us: 0 };
/** A microsecond before an instant, the instant itself, or a microsecond after it. */
const beside = fc.integer({ min: -1, max: 1 });

const whenArbitrary: fc.Arbitrary<When> = fc.oneof(
  { arbitrary: fc.constant(NOW), weight: 2 },
  { arbitrary: fc.integer({ min: 1, max: 2_000 }).map((us) => ({ ...NOW, us })), weight: 1 },
  {
    arbitrary: fc
      .record({ units: fc.integer({ min: 1, max: 4 }), us: beside })
      .map((part) => ({ ...NOW, ...part })),
    weight: 2,
  },
  {
    arbitrary: fc.integer({ min: 1, max: 999 }).map((part) => ({ ...NOW, windows: part / 1_000 })),
    weight: 3,
  },
  {
    arbitrary: fc
      .record({ windows: fc.integer({ min: 0, max: 2 }), us: beside })
      .map((part) => ({ ...NOW, ...part, aligned: true })),
    weight: 2,
  },
  {
    arbitrary: fc
      .record({ windows: fc.integer({ min: 1, max: 3 }), us: beside })
      .map((part) => ({ ...NOW, ...part })),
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
    return boundaries[1] === now ? now : boundaries[2]!;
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
  let first = 0;
  for (const { at, cost } of requests) {
    sum += cost;
    while (requests[first]!.at <= at - spanUs) {
      sum -= requests[first]!.cost;
      first += 1;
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
