import assert from "node:assert/strict";
import { test } from "vitest";
import { LargeMap } from "../../src/platform/large-map.ts";

test("a large map has each key once, across its parts", { tags: "long" }, () => {
  const [large, usual] = [new LargeMap<{ step: number }>(), new Map<string, { step: number }>()];
  for (let step = 0; step < 500_000; step += 1) {
    const key = `${(step * 7_919) % 300_000}`;
    for (const map of [large, usual]) {
      if (step > 350_000 && step % 3 === 0) map.delete(key);
      else map.set(key, { step });
    }
  }
  const stepsOf = (values: Iterable<{ step: number }>) =>
    Array.from(values, ({ step }) => step).sort();
  assert.equal(large.size, usual.size);
  assert.deepEqual(stepsOf(large.values()), stepsOf(usual.values()));
  for (const [key, { step }] of usual) assert.equal(large.get(key)?.step, step);
});

test("a key stays in its shard when the first part has room again", () => {
  const map = new LargeMap<string, number>();
  const last = 132_000;
  for (let key = 0; key <= last; key += 1) map.set(key, "old");
  for (const key of [0, last - 1]) map.delete(key);
  for (const key of [1, last]) map.set(key, "new");
  assert.deepEqual(
    [0, 1, last - 1, last].map((key) => map.get(key)),
    [undefined, "new", undefined, "new"],
  );
  assert.deepEqual([map.size, [...map.values()].length], [last - 1, last - 1]);
});
