// The figures of a load test, and the goals that are set for them.

import assert from "node:assert/strict";
import { test } from "node:test";
import { isMet, parseGoal } from "../../../src/cli/load/goals.ts";
import { Tally } from "../../../src/cli/load/tally.ts";

test("percentiles are those of the latencies, at most 1 % above", () => {
  const tally = new Tally();
  // 0.1 ms to 1 s, in an order without meaning.
  for (let index = 0; index < 10_000; index += 1) {
    tally.add(index % 2 === 0 ? "allowed" : "denied", (1 + ((index * 7_919) % 10_000)) / 10);
  }
  const { average, p50, p95, p99, max } = tally.latency;
  assert.ok(Math.abs(average - 500.05) < 0.001, `average ${average}`);
  assert.equal(max, 1_000);
  for (const [found, exact] of [
    [p50, 500],
    [p95, 950],
    [p99, 990],
  ] as const) {
    assert.ok(found >= exact && found <= exact * 1.01, `${found} for ${exact}`);
  }
  assert.deepEqual([tally.allowed, tally.denied, tally.requests], [5_000, 5_000, 10_000]);
});

test("one latency is every figure, however long or short it was", () => {
  for (const ms of [0.001, 3.3, 1_000_000]) {
    const tally = new Tally();
    tally.add("allowed", ms);
    assert.deepEqual(tally.latency, { average: ms, p50: ms, p95: ms, p99: ms, max: ms });
  }
});

test("errors are counted, and have no latency", () => {
  const tally = new Tally();
  tally.add("errors", 0.1);
  const none = Number.NaN;
  assert.deepEqual(tally.latency, { average: none, p50: none, p95: none, p99: none, max: none });
  assert.deepEqual([tally.errors, tally.requests], [1, 1]);
});

const figures = { average: 1.5, p50: 1, p95: 2, p99: 5, max: 1_200, errors: 3, denied: 0 };
const goals: readonly (readonly [string, boolean])[] = [
  ["average=1.5ms", true],
  ["average=1.4ms", false],
  ["p50=1ms", true],
  ["p95=1.99ms", false],
  ["p99=5ms", true],
  ["max=1s", false],
  ["max=1.2s", true],
  ["errors=2", false],
  ["errors=3", true],
  ["denied=0", true],
];

for (const [text, met] of goals) {
  test(`the goal ${text} is ${met ? "met" : "missed"}`, () => {
    assert.equal(isMet(parseGoal(text)!, figures), met);
  });
}

test("a latency without any answer meets no goal", () => {
  assert.equal(isMet(parseGoal("p99=5ms")!, { ...figures, p99: Number.NaN }), false);
});

test("a goal has a figure, and a unit if it is a latency", () => {
  for (const text of [
    "p99",
    "p99=5",
    "p98=5ms",
    "errors=1ms",
    "errors=0.5",
    "P99=5ms",
    "p99<5ms",
    "",
  ]) {
    assert.equal(parseGoal(text), undefined, text);
  }
});
