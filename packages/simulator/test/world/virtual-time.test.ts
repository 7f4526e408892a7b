// Virtual time lets a simulation skip its waits: `runUntil` jumps from event to event, and lets the promises of each
// finish before the next. It counts microseconds. A "loop" offers a node timers in milliseconds on top of it, which
// fire late if the node is down.
//
// The last tests cover two more tools of a simulation: seeded random numbers, and the histogram of latencies.

import assert from "node:assert/strict";
import { createLimiter, tokenBucket } from "tidegate";
import { createLoop, VirtualTime } from "tidegate-simulator";
import { test } from "vitest";
import { LatencyHistogram } from "../../src/measure/latency-histogram.ts";
import { createSeededRandom, createWeighted } from "../../src/world/seeded-random.ts";

const HOUR_US = 3_600_000_000;

test("events run in order of time, and simultaneous ones in the order they were scheduled", async () => {
  const time = new VirtualTime(1_000);
  const random = createSeededRandom(5);
  const planned = Array.from({ length: 500 }, (_, order) => {
    return { atUs: 1_000 + Math.floor(random.next() * 50), order };
  });
  const ran: typeof planned = [];
  for (const event of planned) {
    time.at(event.atUs, () => {
      assert.equal(time.nowUs, event.atUs);
      ran.push(event);
    });
  }

  await time.runUntil(2_000);

  assert.deepEqual(
    ran,
    planned.toSorted((a, b) => a.atUs - b.atUs || a.order - b.order),
  );
  assert.equal(time.nowUs, 2_000);
});

test("the consequences of an event run before the next event", async () => {
  const time = new VirtualTime(0);
  const happened: string[] = [];
  time.at(1, () => {
    void (async () => {
      // A chain of promises, which needs several microtasks to finish.
      for (let step = 0; step < 5; step += 1) await undefined;
      happened.push("first");
      time.at(1, () => happened.push("of the same instant"));
    })();
  });
  time.at(2, () => happened.push("second"));

  await time.runUntil(2);

  assert.deepEqual(happened, ["first", "of the same instant", "second"]);
});

test("a timer can be cancelled, even if its process was paused when it was due", async () => {
  const time = new VirtualTime(0);
  const waiting: (() => void)[] = [];
  let isDown = false;
  // While the process is down, its due timers are put aside.
  const loop = createLoop(time, (work) => {
    if (isDown) waiting.push(work);
    else work();
  });
  const ran: string[] = [];
  const cancelEarly = loop.after(1, () => ran.push("cancelled before"));
  const cancelLate = loop.after(2, () => ran.push("cancelled while down"));
  loop.after(2, () => ran.push("due while down"));
  loop.afterTick(() => ran.push("tick"));

  cancelEarly();
  await time.runUntil(1_500);
  isDown = true;
  await time.runUntil(3_000);
  assert.deepEqual(ran, ["tick"]);

  cancelLate();
  for (const work of waiting) work();
  assert.deepEqual(ran, ["tick", "due while down"]);
});

test("a limiter uses virtual time", async () => {
  const time = new VirtualTime(0);
  const loop = createLoop(time, (work) => work());
  const limiter = createLimiter({
    policies: { api: { limits: [tokenBucket({ capacity: 1, refill: "1/h" })] } },
    clock: { now: () => time.nowUs },
    internal: { timer: loop, scheduler: loop },
  });
  const isAllowed = async () => (await limiter.check({ policy: "api", key: "a" })).allowed;

  assert.equal(await isAllowed(), true);
  assert.equal(await isAllowed(), false);

  await time.runUntil(HOUR_US);
  assert.equal(await isAllowed(), true);
});

test("the random streams of a seed differ, and each is reproducible", () => {
  const draw = (seed: number, stream: number) => {
    const random = createSeededRandom(seed, stream);
    return Array.from({ length: 8 }, () => random.next());
  };

  assert.deepEqual(draw(1, 2), draw(1, 2));
  const all = [draw(1, 1), draw(1, 2), draw(2, 1), draw(2, 2)].map((numbers) => numbers.join());
  assert.equal(new Set(all).size, 4);
});

test("weights are respected, and a weight of 0 is never drawn", () => {
  const counts = [0, 0, 0];
  const draw = createWeighted([3, 0, 1], createSeededRandom(9));

  for (let index = 0; index < 8_000; index += 1) counts[draw()]! += 1;

  assert.equal(counts[1], 0);
  assert.ok(Math.abs(counts[0]! / 8_000 - 0.75) < 0.02, `${counts[0]}`);
});

test("quantiles are correct within 1 %, and never exceed the maximum", () => {
  const histogram = new LatencyHistogram();
  assert.deepEqual(histogram.report(), { p50: 0, p99: 0, p999: 0, max: 0 });

  // Latencies spread evenly from 0 to 10 ms. The report is in milliseconds.
  for (let latencyUs = 0; latencyUs < 10_000; latencyUs += 1) histogram.add(latencyUs);
  const { p50, p99, p999, max } = histogram.report();
  for (const { found, exact } of [
    { found: p50, exact: 5 },
    { found: p99, exact: 9.9 },
    { found: p999, exact: 9.99 },
  ]) {
    assert.ok(Math.abs(found - exact) <= 0.01 * exact && found <= max, `${found} for ${exact}`);
  }
  assert.equal(max, 9.999);
});
