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
  const readings = readUsage(limit, denials, allowance);

  const excused: Attempt[] = [];
  for (const [index, { lookBackOf: denial }] of readings.entries()) {
    if (denial === undefined) continue;
    const margin = sum(allowance.margins.map((marginOf) => marginOf(denial, limit)));
    const room = limit.limit - denial.cost - margin;
    const lookBack = { fromIndex: index, untilUs: denial.atUs };
    if (exceeds(readings, room + ROUNDING, lookBack)) excused.push(denial);
  }
  return excused;
}

/** The units of a limit that are in use at one time. */
interface Reading {
  readonly atUs: number;
  readonly used: number;
  /** The denial for which this is the earliest reading that counts. */
  readonly lookBackOf: Attempt | undefined;
}

/** Reads the usage `ageUs` before each denial, and after each allowed request, which is where it peaks. */
function readUsage(
  limit: CompiledLimit,
  denials: readonly Attempt[],
  { counted, skewUs, ageUs }: DenialAllowance,
): Reading[] {
  const events = [
    ...counted.map(({ atUs, cost }) => ({ atUs, cost, lookBackOf: undefined })),
    ...denials.map((denial) => ({ atUs: denial.atUs - ageUs, cost: 0, lookBackOf: denial })),
  ].sort(byTime);

  const count = createUsageCounter(limit, events[0]!.atUs + skewUs);
  const readings: Reading[] = [];
  for (const { atUs, cost, lookBackOf } of events) {
    const used = count({ atUs: atUs + skewUs, trueUs: atUs, cost });
    readings.push({ atUs, used, lookBackOf });
  }
  return readings;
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
