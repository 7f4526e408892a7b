// The statements of the demo are true: about the limit, the answers, and the blame for late ones.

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

const answerFrom = (source: Source) =>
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

    const result = await shareLimit([limiter, limiter], "key", 0);

    assert.equal(result.wasLimitKept, wasLimitKept);
    assert.ok(result.text.endsWith(`= ${limit} allowed: ${verdict}`), result.text);
  });
}

test("a race with a missing answer starts again with a new key", async () => {
  const real = createLimiter({ policies: SHARED_LIMIT_POLICIES });
  let calls = 0;
  const check = async (request: CheckRequest) => {
    calls += 1;
    return calls === 20 ? answerFrom("fail-closed") : real.check(request);
  };

  const { wasLimitKept } = await shareLimit([{ check } as unknown as Limiter], "key", 0);
  assert.equal(wasLimitKept, true);
});

test("without an answer from Redis, the demo does not judge the limit", async () => {
  const limiter = { check: async () => answerFrom("fail-closed") } as unknown as Limiter;
  await assert.rejects(
    shareLimit([limiter], "key", 0),
    /Redis did not answer a check within 1s, so the limit cannot be verified/,
  );
});

test("a line shows the answers per second and their most frequent source", () => {
  const tally = new DemoTally();
  const answers = [...Array(40).fill("fail-open"), ...Array(20).fill("store")] as Source[];
  for (const [index, source] of answers.entries()) {
    const decision = decisionWith({ allowed: index > 1, limit: 30, remaining: 0, source });
    tally.add("allow", decision, { tookMs: index === 7 ? 51.2 : 1, stalledMs: 0 });
  }
  const say = (label: string, redis: string, seconds: number, states: CircuitState[]) => {
    const circuits = formatCircuits(states);
    return formatPeriod(label, { redis, circuits, seconds, tally });
  };

  assert.match(
    say("7 s", "killed", 1, ["closed", "open", "half-open"]),
    /^ {5}7 s killed {3}open 2\/3 {6}58 {4}2 fail-open\+ .* 52 ms$/,
  );
  assert.match(say("2.0 s", "up", 2, ["closed"]), /^ {3}2.0 s up {7}closed {8}29 {4}1 fail-open/);
  assert.match(say("12 s", "up", 1, ["half-open"]), / half-open {5}58/);
});

const KEPT = /Each stayed within the timeout of 50 ms/;
const BUSY = /This machine is busy/;
const MISSED = /exceeded the timeout of 50 ms/;
const VERDICTS = [
  {
    name: "at the timeout",
    timings: [{ tookMs: 60, stalledMs: 0 }],
    expected: [KEPT],
    mark: " ms",
  },
  {
    name: "in time in spite of a stall",
    timings: [{ tookMs: 40, stalledMs: 30 }],
    expected: [KEPT],
    mark: " ms",
  },
  {
    name: "late by a stall",
    timings: [{ tookMs: 200, stalledMs: 145 }],
    expected: [BUSY],
    mark: " busy",
  },
  {
    name: "late without a stall",
    timings: [{ tookMs: 61, stalledMs: 0 }],
    expected: [MISSED],
    mark: " LATE",
  },
  {
    name: "later than its stall explains",
    timings: [{ tookMs: 200, stalledMs: 100 }],
    expected: [MISSED],
    mark: " LATE",
  },
  {
    name: "late beside another that stalled",
    timings: [
      { tookMs: 200, stalledMs: 190 },
      { tookMs: 90, stalledMs: 0 },
    ],
    expected: [BUSY, MISSED],
    mark: " LATE",
  },
];

for (const { name, timings, expected, mark } of VERDICTS) {
  test(`the verdict on an answer: ${name}`, () => {
    const tally = new DemoTally();
    for (const timing of timings) tally.add("deny", answerFrom("store"), timing);

    const text = formatVerdict(tally);
    assert.deepEqual(
      [KEPT, BUSY, MISSED].filter((pattern) => pattern.test(text)),
      expected,
    );
    assert.ok(formatPeriod("", { redis: "up", circuits: "", seconds: 1, tally }).endsWith(mark));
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

  for (; nowMs < 100; nowMs += 2) beat();
  assert.equal(stalls.totalMs(), 0, "waiting");

  nowMs += 300;
  processorMs = 300;
  assert.equal(stalls.totalMs(), 0, "computing");

  nowMs += 81;
  assert.equal(stalls.totalMs(), 80, "also before the timer has fired");
});
