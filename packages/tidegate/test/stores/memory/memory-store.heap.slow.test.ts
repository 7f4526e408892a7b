// The memory store only estimates its size. These tests measure how much the heap really grows.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { fixedWindow, slidingLog, tokenBucket } from "tidegate";
import { test } from "vitest";
import { heapUsed } from "../../support/heap-used.ts";
import { createBounded } from "./bounded-store.ts";

const MB = 1_000_000;

test("the records of reset keys are bounded", { tags: "release" }, async () => {
  const limits = [tokenBucket({ capacity: 10, refill: "1/h" })];
  const { limiter } = createBounded({ api: { limits } }, { maxBytes: MB });
  const before = heapUsed();
  for (let index = 0; index < 50_000; index += 1) {
    const key = `${index}`.padEnd(1_000, "x");
    await limiter.reset({ policy: "api", key });
  }
  const grown = heapUsed() - before;
  assert.ok(grown < 10 * MB, `${grown} bytes, where the keys alone are 50 MB`);
});

test("trap 8: request ids of long keys stay within the room of maxBytes", async () => {
  const limits = [tokenBucket({ capacity: 10, refill: "1/h" })];
  const { limiter } = createBounded({ api: { limits } }, { maxBytes: MB });
  const before = heapUsed();
  for (let index = 0; index < 10_000; index += 1) {
    const text = `${index}`.padStart(128, "й");
    await limiter.check({ policy: "api", key: text }, { id: text });
  }
  const grown = heapUsed() - before;
  assert.ok(grown < 5 * MB, `${grown} bytes, where all ids are 25 MB`);
  // This call keeps the limiter from being collected before the heap is measured.
  await limiter.peek({ policy: "api", key: "a" });
});

for (const limits of [
  [fixedWindow({ limit: 2, window: "1s" })],
  [slidingLog({ limit: 2, window: "1s" })],
]) {
  const name = limits[0]!.algorithm;
  test(`trap 8: expired keys release their memory, and others keep their counts: ${name}`, {
    tags: "release",
  }, () => {
    const { limiter, clock, store } = createBounded({ api: { limits } }, { maxBytes: 500 * MB });
    const check = (key: string, cost = 1) => limiter.checkNow({ policy: "api", key, cost })!;
    const before = heapUsed();
    for (let index = 0; index < 200_000; index += 1) check(`old${index}`);

    clock.advanceMs(1_000);
    check("used");
    check("full", 2);
    assert.equal(check("full").allowed, false);

    // Each request of a new key sweeps some slots, even if it takes nothing.
    for (let index = 0; index < 200_000 && store.size > 2; index += 1) check("missing", 3);
    const grown = heapUsed() - before;
    assert.ok(grown < 3 * MB, `${grown} bytes for two keys`);
    assert.equal(check("full").allowed, false);
    assert.equal(check("used").remaining, 0);

    for (let index = 0; index < 2_000; index += 1) check(`new${index}`);
    assert.equal(store.size, 2 + 2_000);
  });
}

test("policies with one key each take little memory outside the heap", () => {
  const limits = [tokenBucket({ capacity: 10, refill: "1/h" })];
  const names = Array.from({ length: 500 }, (_, index) => `p${index}`);
  const policies = Object.fromEntries(names.map((name) => [name, { limits }]));
  const { limiter } = createBounded(policies, { maxBytes: MB });
  const check = (policy: string) => limiter.checkNow({ policy, key: "a" })!;

  heapUsed();
  const before = process.memoryUsage().arrayBuffers;
  for (const name of names) check(name);
  const grown = process.memoryUsage().arrayBuffers - before;
  assert.ok(grown < MB / 10, `${grown} bytes, where tables of 1,024 slots take 8 MB`);
  assert.equal(check("p0").remaining, 8);
});
