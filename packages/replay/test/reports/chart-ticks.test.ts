// The ticks of a chart's axis are round numbers from 0, in about `count` steps.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createTicks } from "../../src/reports/chart-ticks.ts";

for (const { max, count, ticks } of [
  { max: 1, count: 4, ticks: [0, 0.5, 1] },
  { max: 40, count: 10, ticks: [0, 5, 10, 15, 20, 25, 30, 35, 40] },
  { max: 1_720, count: 4, ticks: [0, 500, 1_000, 1_500] },
  { max: 0.3, count: 4, ticks: [0, 0.1, 0.2, 0.3] },
] as const) {
  test(`the ticks up to ${max}`, () => assert.deepEqual(createTicks(max, count), ticks));
}
