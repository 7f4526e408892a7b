// Checks that the statements of examples/demo are true, without starting it. The demo races its nodes for a limit of
// 100, and says whether they kept it. It also says whether each answer came within the timeout of 50 ms, with 10 ms of
// tolerance. A stall, in which the machine did not run the process, is subtracted before an answer is called late.

import assert from "node:assert/strict";
import {
  type CheckRequest,
  type CircuitState,
  createLimiter,
  type Limiter,
  type Source,
  slidingLog,
} from "tidegate";
import { test } from "vitest";
import { formatCircuits, formatPeriod, formatVerdict } from "../../../examples/demo/report.ts";
import { SHARED_LIMIT_POLICIES, shareLimit } from "../../../examples/demo/shared-limit.ts";
import { watchStalls } from "../../../examples/demo/stalls.ts";
import { DemoTally } from "../../../examples/demo/traffic.ts";
import { decisionWith } from "../../../packages/server/test/service-support.ts";

/** The pause before a race starts again. */
const NO_PAUSE_MS = 0;

const denialFrom = (source: Source) =>
  decisionWith({ allowed: false, limit: 30, remaining: 0, source });

for (const { limit, wasLimitKept, verdict } of [
  { limit: 99, wasLimitKept: false, verdict: "NOT the limit" },
  { limit: 100, wasLimitKept: true, verdict: "exactly the limit" },
  { limit: 101, wasLimitKept: false, verdict: "NOT the limit" },
]) {
  test(`${limit} allowed requests are ${verdict}`, async () => {
    const limiter = createLimiter({
      policies: { shared: { limits: [slidingLog({ limit, window: "1h" })] } },
    });

    const result = await shareLimit([limiter, limiter], "key", NO_PAUSE_MS);

    assert.equal(result.wasLimitKept, wasLimitKept);
    assert.ok(result.text.endsWith(`= ${limit} allowed: ${verdict}`), result.text);
  });
}

test("a race with a missing answer starts again with a new key", async () => {
  const real = createLimiter({ policies: SHARED_LIMIT_POLICIES });
  let calls = 0;
  const check = async (request: CheckRequest) => {
    calls += 1;
    // "fail-closed" means that Redis did not answer.
    return calls === 20 ? denialFrom("fail-closed") : real.check(request);
  };

  const { wasLimitKept } = await shareLimit([{ check } as unknown as Limiter], "key", NO_PAUSE_MS);
  assert.equal(wasLimitKept, true);
});

test("without an answer from Redis, the demo does not judge the limit", async () => {
  const limiter = { check: async () => denialFrom("fail-closed") } as unknown as Limiter;
  await assert.rejects(
    shareLimit([limiter], "key", NO_PAUSE_MS),
    /Redis did not answer a check within 1s, so the limit cannot be verified/,
  );
});

/** Returns 60 answers: 2 denied and 58 allowed, mostly by "fail-open". The slowest took 51.2 ms. */
function tallyMixedAnswers(): DemoTally {
  const tally = new DemoTally();
  const sources = [...Array(40).fill("fail-open"), ...Array(20).fill("store")] as Source[];
  for (const [index, source] of sources.entries()) {
    const decision = decisionWith({ allowed: index > 1, limit: 30, remaining: 0, source });
    tally.add("allow", decision, { tookMs: index === 7 ? 51.2 : 1, stalledMs: 0 });
  }
  return tally;
}

test("a line shows the answers per second and their most frequent source", () => {
  const tally = tallyMixedAnswers();
  const lineOf = (label: string, states: CircuitState[], { redis = "up", seconds = 1 } = {}) =>
    formatPeriod(label, { redis, circuits: formatCircuits(states), seconds, tally });

  // The columns: time, Redis, circuits, allowed, denied, source ("+" if there were others), and the slowest answer.
  assert.match(
    lineOf("7 s", ["closed", "open", "half-open"], { redis: "killed" }),
    /^ {5}7 s killed {3}open 2\/3 {6}58 {4}2 fail-open\+ .* 52 ms$/,
  );
  assert.match(
    lineOf("2.0 s", ["closed"], { seconds: 2 }),
    /^ {3}2.0 s up {7}closed {8}29 {4}1 fail-open/,
  );
  assert.match(lineOf("12 s", ["half-open"]), / half-open {5}58/);
});

const KEPT = /Each stayed within the timeout of 50 ms/;
const BUSY = /This machine is busy/;
const MISSED = /exceeded the timeout of 50 ms/;
/** The times of some answers, the sentences of the verdict on them, and the end of their line in the table. */
const VERDICTS = [
  {
    name: "at the timeout",
    timings: [{ tookMs: 60, stalledMs: 0 }],
    expected: [KEPT],
    lineEnd: " ms",
  },
  {
    name: "in time in spite of a stall",
    timings: [{ tookMs: 40, stalledMs: 30 }],
    expected: [KEPT],
    lineEnd: " ms",
  },
  {
    name: "late by a stall",
    timings: [{ tookMs: 200, stalledMs: 145 }],
    expected: [BUSY],
    lineEnd: " busy",
  },
  {
    name: "late without a stall",
    timings: [{ tookMs: 61, stalledMs: 0 }],
    expected: [MISSED],
    lineEnd: " LATE",
  },
  {
    name: "later than its stall explains",
    timings: [{ tookMs: 200, stalledMs: 100 }],
    expected: [MISSED],
    lineEnd: " LATE",
  },
  {
    name: "late beside another that stalled",
    timings: [
      { tookMs: 200, stalledMs: 190 },
      { tookMs: 90, stalledMs: 0 },
    ],
    expected: [BUSY, MISSED],
    lineEnd: " LATE",
  },
];

for (const { name, timings, expected, lineEnd } of VERDICTS) {
  test(`the verdict on an answer: ${name}`, () => {
    const tally = new DemoTally();
    for (const timing of timings) tally.add("deny", denialFrom("store"), timing);

    const text = formatVerdict(tally);
    assert.deepEqual(
      [KEPT, BUSY, MISSED].filter((pattern) => pattern.test(text)),
      expected,
    );
    assert.ok(formatPeriod("", { redis: "up", circuits: "", seconds: 1, tally }).endsWith(lineEnd));
  });
}

test("a stall is time in which the process neither ran nor waited for its timer", () => {
  let nowMs = 0;
  let processorMs = 0;
  let beat = () => {};
  const every = (_ms: number, work: () => void) => {
    beat = work;
    return () => {};
  };
  const stalls = watchStalls({ now: () => nowMs, every }, () => processorMs);

  // The watch's timer is due every millisecond, and may be one late.
  for (; nowMs < 100; nowMs += 2) beat();
  assert.equal(stalls.totalMs(), 0, "waiting is no stall");

  nowMs += 300;
  processorMs = 300;
  assert.equal(stalls.totalMs(), 0, "computing is no stall");

  // The timer is due after the first of these milliseconds.
  nowMs += 81;
  assert.equal(stalls.totalMs(), 80, "a stall counts before the timer has fired");
});
