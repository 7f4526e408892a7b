// The schedule of a load test, on a clock that is moved by hand.

import assert from "node:assert/strict";
import { test } from "node:test";
import { startTraffic, type TrafficPlan } from "../../../src/cli/load/traffic.ts";
import { createManualTimers } from "../../service-support.ts";

const ENDLESS = Number.POSITIVE_INFINITY;

function start(plan: Partial<TrafficPlan>) {
  const timers = createManualTimers();
  /** When each request was due. */
  const due: number[] = [];
  const waiting: (() => void)[] = [];
  const complete = {
    rate: 1_000,
    requests: ENDLESS,
    durationMs: ENDLESS,
    concurrency: 50,
    ...plan,
  };
  const traffic = startTraffic(complete, timers, (dueMs) => {
    due.push(dueMs);
    return new Promise((resolve) => waiting.push(resolve));
  });
  let hasEnded = false;
  traffic.ended.then(() => {
    hasEnded = true;
  });
  const answer = async (count = waiting.length) => {
    for (const resolve of waiting.splice(0, count)) resolve();
    await new Promise((resolve) => setImmediate(resolve));
  };
  return { traffic, timers, due, answer, hasEnded: () => hasEnded };
}

test("requests are sent at the rate, whether or not they are answered", () => {
  const { timers, due, traffic } = start({ rate: 500 });
  timers.advance(20);
  assert.deepEqual(due, [0, 2, 4, 6, 8, 10, 12, 14, 16, 18, 20]);
  assert.deepEqual([traffic.sent, traffic.sendingMs], [11, 20]);
});

test("a request that waited for another counts from when it was due", async () => {
  const { timers, due, answer } = start({ concurrency: 2 });
  timers.advance(100);
  assert.deepEqual(due, [0, 1], "only two may be in flight");
  await answer();
  assert.deepEqual(due, [0, 1, 2, 3]);
});

test("a client that was held up does not hide it either", () => {
  let nowMs = 0;
  let tick = (): void => undefined;
  const timers = {
    now: () => nowMs,
    after(_: number, work: () => void) {
      tick = work;
      return () => undefined;
    },
  };
  const due: number[] = [];
  const plan = { rate: 100, requests: 3, durationMs: ENDLESS, concurrency: 50 };
  startTraffic(plan, timers, async (dueMs) => {
    due.push(dueMs);
  });
  nowMs = 21.5;
  tick();
  assert.deepEqual(due, [0, 10, 21.5], "only the last one was no later than a timer may be");
});

test("it ends when the last request is answered", async () => {
  const { timers, traffic, answer, hasEnded } = start({ requests: 10 });
  timers.advance(1_000);
  await answer(9);
  assert.deepEqual([traffic.sent, hasEnded()], [10, false]);
  await answer();
  assert.equal(hasEnded(), true);
  assert.equal(traffic.sendingMs, 9, "the time after the last request does not count");
});

test("at the end of the duration nothing more is sent, and answers are awaited", async () => {
  const { timers, traffic, answer, hasEnded } = start({ durationMs: 100, concurrency: 30 });
  timers.advance(500);
  assert.deepEqual([traffic.sent, traffic.sendingMs, hasEnded()], [30, 100, false]);
  await answer();
  assert.deepEqual([traffic.sent, hasEnded()], [30, true]);
});

test("stop ends it at once", async () => {
  const { timers, traffic, answer, hasEnded } = start({});
  timers.advance(10);
  traffic.stop();
  const { sent } = traffic;
  timers.advance(10);
  await answer();
  assert.deepEqual([traffic.sent, hasEnded()], [sent, true]);
});
