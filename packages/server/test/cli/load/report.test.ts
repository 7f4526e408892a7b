// The report of a load test: whether the rate was reached, and whether the client was the bottleneck.

import assert from "node:assert/strict";
import { test } from "node:test";
import { startLoad } from "../../../src/cli/load/load.ts";
import { reportOf, saySummary } from "../../../src/cli/load/load-report.ts";
import { Tally } from "../../../src/cli/load/tally.ts";
import { createManualTimers } from "../../service-support.ts";

const cases: readonly (readonly [string, number, number, number, readonly RegExp[]])[] = [
  ["in time", 10_000, 9_999, 0.3, []],
  ["a little late", 10_000, 10_090, 0.3, []],
  ["a second late after an hour", 3_600_000, 3_601_000, 0.3, []],
  ["a short test that is late by a few timers", 10, 20, 0.3, []],
  [
    "the service is too slow",
    5_000,
    10_000,
    0.3,
    [/was 500\/s, not 1,000\/s/, /all 50 requests/, /too slow/],
  ],
  [
    "the client is too slow",
    5_000,
    10_000,
    0.95,
    [/was 500\/s/, /client was busy for 95 %/, /several/],
  ],
  ["the client just keeps up", 10_000, 10_000, 0.85, [/client was busy for 85 %/, /several/]],
];

for (const [name, sent, sendingMs, busy, expected] of cases) {
  test(`warnings: ${name}`, () => {
    const total = new Tally();
    total.add("allowed", 1);
    const plan = { rate: 1_000, requests: sent, durationMs: Infinity, concurrency: 50 };
    const traffic = { sent, sendingMs, ended: Promise.resolve(), stop: () => undefined };
    const report = reportOf({ total, traffic, reasons: new Map() }, plan, [], busy);
    assert.equal(report.warnings.length, expected.length, report.warnings.join());
    const said = saySummary(report, (_, text) => text);
    for (const [index, pattern] of expected.entries()) {
      assert.match(report.warnings[index]!, pattern);
      assert.match(said, pattern);
    }
  });
}

test("of many reasons for errors a few are listed, and all are counted", async () => {
  const timers = createManualTimers();
  let calls = 0;
  const client = {
    check() {
      calls += 1;
      return Promise.reject(new Error(`reason ${calls % 20}`));
    },
    close: () => undefined,
  };
  const plan = { rate: 1_000, requests: 100, durationMs: Infinity, concurrency: 100 };
  const load = startLoad(plan, [client], () => ({ key: "a" }), timers);
  timers.advance(100);
  await load.traffic.ended;
  assert.equal(load.total.errors, 100);
  assert.deepEqual([...load.reasons.values()], [5, 5, 5, 5, 5, 75]);
  assert.equal([...load.reasons.keys()].at(-1), "other reasons");
});
