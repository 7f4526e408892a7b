import assert from "node:assert/strict";
import { test } from "vitest";
import { ExternalSort } from "../../src/logs/external-sort.ts";

for (const length of [100, 140_000]) {
  test(`sorts ${length} entries by time, keeps the order of equal ones, and can do so again`, () => {
    const entries = Array.from({ length }, (_, index) => {
      return { atMs: ((index * 7_919) % 1_000) * 100.5, caller: index, cost: index % 3 };
    });
    const sort = new ExternalSort();
    for (const entry of entries) sort.add(entry);

    const expected = entries.toSorted((a, b) => a.atMs - b.atMs);
    assert.deepEqual([...sort], expected);
    assert.deepEqual([...sort], expected);
  });
}
