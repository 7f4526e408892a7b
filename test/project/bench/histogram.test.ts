// The histogram of the benchmarks: its percentiles are exact to 1/32.

import assert from "node:assert/strict";
import { test } from "node:test";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { Histogram } from "../../../bench/src/process/histogram.ts";
import { percentile } from "../../../bench/src/report/statistics.ts";

test("percentiles exceed the exact ones by at most 1/32 and a nanosecond", () => {
  const random = createSeededRandom(1);
  // From nanoseconds to seconds, equally many in each power of two.
  const durations = Array.from({ length: 5_000 }, () => 2 ** (random.below(32_000) / 1_000) / 1e6);
  const histogram = new Histogram();
  for (const duration of durations) histogram.add(duration);
  for (const share of [0, 0.01, 0.25, 0.5, 0.9, 0.99, 0.999, 1]) {
    const exact = percentile(durations, share);
    const found = histogram.percentile(share);
    assert.ok(found >= exact - 1e-6, `${share}: ${found} for ${exact}`);
    assert.ok(found <= exact * (1 + 1 / 32) + 2e-6, `${share}: ${found} for ${exact}`);
  }
});

test("merges histograms, also from another process", () => {
  const one = new Histogram();
  const other = new Histogram();
  one.add(1);
  for (let time = 0; time < 3; time += 1) other.add(8);
  one.merge(new Histogram(structuredClone(other.counts)));
  assert.equal(
    one.counts.reduce((sum, count) => sum + count, 0),
    4,
  );
  assert.ok(Math.abs(one.percentile(0.25) - 1) < 1 / 32, "a quarter took a millisecond");
  assert.ok(Math.abs(one.percentile(0.26) - 8) < 8 / 32, "the others took eight");
});

test("clamps durations outside the range; an empty histogram has no percentiles", () => {
  const histogram = new Histogram();
  assert.throws(() => histogram.percentile(0.5), /no durations/);
  histogram.add(-1);
  assert.ok(histogram.percentile(1) <= 1e-6);
  histogram.add(60_000);
  const largest = histogram.percentile(1);
  assert.ok(largest > 4_000 && largest < 4_500, `${largest} ms`);
});
