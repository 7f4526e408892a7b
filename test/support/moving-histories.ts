// Random histories of one key whose calendar window moves between a few starts.

import { calendarWindow } from "tidegate";
import { fc } from "./fast-check.ts";
import { type History, historyArbitrary, policyOf } from "./histories.ts";

const HOUR_US = 3_600_000_000;

const policy = fc
  .record({
    name: fc.constantFrom("quota", "quota", undefined),
    limit: fc.integer({ min: 4, max: 12 }),
    per: fc.constantFrom("day", "day", "day", "week"),
    startsAt: fc.constantFrom("00:00", "08:00", "16:00"),
    keepPrevious: fc.boolean(),
  })
  .map((options) => policyOf("api", { limits: [calendarWindow(options)] }));

const move = fc.record({
  policy: fc.nat(3),
  cost: fc.nat(4),
  gapUs: fc.constantFrom(0, 1_000, 1_000, HOUR_US, 7 * HOUR_US),
});

export const MOVING_PERIODS: fc.Arbitrary<History> = fc
  .tuple(
    historyArbitrary("calendar-window", true),
    fc.array(policy, { minLength: 4, maxLength: 4 }),
    fc.array(move, { minLength: 40, maxLength: 40 }),
  )
  .map(([history, policies, moves]) => ({
    ...history,
    policies,
    steps: history.steps.map((step, index) => ({
      ...step,
      ...moves[index % moves.length]!,
      key: "a",
    })),
  }));
