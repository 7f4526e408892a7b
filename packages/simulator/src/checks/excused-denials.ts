// Finds the denials that a limit excuses, by replaying the allowed requests of their key. A node may decide by a count
// that is up to `ageUs` old, and wrong by some margins. With a limit of 100 and margins of 5, the denial of 1 unit is
// excused if more than 94 units were in use at any moment of that time.

import type { CompiledLimit } from "tidegate/internal";
import { sum } from "../world/sums.ts";
import { type Attempt, byTime } from "./attempts.ts";
import type { DenialAllowance } from "./denial-allowance.ts";
import { createUsageCounter } from "./usage-counters.ts";

/** Buckets use fractions here, and whole numbers in the limiter. */
const ROUNDING = 1e-9;

/** Returns the denials for which a limit lacked room for the cost and the margins, at some time in the last `ageUs`. */
export function selectExcusedBy(
  limit: CompiledLimit,
  denials: readonly Attempt[],
  allowance: DenialAllowance,
): Attempt[] {
  const { readings, periods } = replayUsage(limit, denials, allowance);

  const excused = periods.filter(({ denial, firstReading }) => {
    const margin = sum(allowance.margins.map((marginOf) => marginOf(denial, limit)));
    const room = limit.limit - denial.cost - margin;
    return exceeds(readings, room + ROUNDING, { fromIndex: firstReading, untilUs: denial.atUs });
  });
  return excused.map(({ denial }) => denial);
}

/** The units of a limit that are in use at one time. */
interface Reading {
  readonly atUs: number;
  readonly used: number;
}

/** The `ageUs` before a denial. */
interface Period {
  readonly denial: Attempt;
  /** The index of the reading at its start. */
  readonly firstReading: number;
}

/** The usage in a period peaks at its start, or just after an allowed request. So it is read at those moments. */
function replayUsage(
  limit: CompiledLimit,
  denials: readonly Attempt[],
  { counted, skewUs, ageUs }: DenialAllowance,
): { readings: Reading[]; periods: Period[] } {
  const requests = counted.map(({ atUs, cost }) => ({ kind: "request" as const, atUs, cost }));
  const starts = denials.map((denial) => ({
    kind: "start" as const,
    atUs: denial.atUs - ageUs,
    denial,
  }));
  const moments = [...requests, ...starts].sort(byTime);

  const count = createUsageCounter(limit, moments[0]!.atUs + skewUs, "upper");
  const readings: Reading[] = [];
  const periods: Period[] = [];
  for (const moment of moments) {
    if (moment.kind === "start")
      periods.push({ denial: moment.denial, firstReading: readings.length });

    const { atUs } = moment;
    const cost = moment.kind === "request" ? moment.cost : 0;
    readings.push({ atUs, used: count({ atUs: atUs + skewUs, trueUs: atUs, cost }) });
  }
  return { readings, periods };
}

/** Whether any reading in a range is above `units`. */
function exceeds(
  readings: readonly Reading[],
  units: number,
  { fromIndex, untilUs }: { readonly fromIndex: number; readonly untilUs: number },
): boolean {
  for (let index = fromIndex; index < readings.length; index += 1) {
    const { atUs, used } = readings[index]!;
    if (atUs > untilUs) break;
    if (used > units) return true;
  }
  return false;
}
