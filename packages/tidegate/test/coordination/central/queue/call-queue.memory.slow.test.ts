// Calls that a slow store cannot take yet wait in a queue. That must count their real size, and shed further ones
// before they fill the heap. The store of these tests answers nothing until `stopPacing()`.
//
// Needs its own process: it measures the heap.
// @module-tag release

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { heapUsed, settledHeapUsed, withHeapLimit } from "../../../support/heap-used.ts";
import { CALLS, createPacedLimiter, range } from "../paced-limiter.ts";

const HEAP_BYTES = 40e6;

for (const name of ["checks", "lists with a new key each", "reservations"]) {
  test(`trap 38: waiting ${name} take a quarter of the heap at most`, async () => {
    const { limiter, events, seen: keysInStore, stopPacing } = createPacedLimiter();
    const call = (key: string) => CALLS[name]!(limiter, { policy: "api", key });
    for (const index of range(100)) call(`in flight ${index}`);
    const before = await settledHeapUsed();

    withHeapLimit(HEAP_BYTES, () => {
      for (const index of range(20_000)) call(`user:${index}`);
    });
    assert.ok(events.shed > 0);

    // The test's store remembers every key, which is not the limiter's memory.
    keysInStore.clear();
    // The test runner tracks every promise, and frees settled ones a little later.
    await eventually(
      () => assert.ok(heapUsed() - before < HEAP_BYTES / 4, `${heapUsed() - before} bytes`),
      5_000,
    );
    stopPacing();
    await limiter.close();
  });
}
