import assert from "node:assert/strict";
import { test } from "vitest";
import { SortedSet } from "../../src/base/sorted-set.ts";

test("it agrees with a sorted list, while its chunks split and empty", () => {
  const set = new SortedSet<number>((a, b) => a - b);
  const model = new Set<number>();
  function compare() {
    const sorted = [...model].sort((a, b) => a - b);
    assert.equal(set.size, sorted.length);
    for (const first of [-1, 0, 511, 512, 2_500, 5_002, 9_000]) {
      const isBefore = (item: number) => item < first;
      const count = sorted.filter(isBefore).length;
      assert.equal(set.countBefore(isBefore), count);
      assert.deepEqual([...set.from(isBefore)], sorted.slice(count));
    }
  }

  // The numbers are scattered, and some come twice.
  for (let step = 0; step < 6_000; step += 1) {
    for (const each of [set, model]) each.add((step * 1_237) % 5_003);
    if (step % 1_000 === 0) compare();
  }
  for (let step = 0; step < 6_000; step += 1) {
    for (const each of [set, model]) each.delete((step + 2_000) % 5_500);
    if (step % 1_000 === 0) compare();
  }
  compare();
  assert.equal(set.size, 0);
});
