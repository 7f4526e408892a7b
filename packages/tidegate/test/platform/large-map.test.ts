import assert from "node:assert/strict";
import { test } from "vitest";
import { LargeMap } from "../../src/platform/large-map.ts";

const sortedSteps = (values: Iterable<{ step: number }>) =>
  Array.from(values, ({ step }) => step).sort();

test("a large map has each key once, across its parts", { tags: "long" }, () => {
  const large = new LargeMap<{ step: number }>();
  const reference = new Map<string, { step: number }>();

  for (let step = 0; step < 500_000; step += 1) {
    // Multiplying by a prime visits all 300,000 keys in a scattered order, and then repeats them.
    const key = `${(step * 7_919) % 300_000}`;
    for (const map of [large, reference]) {
      if (step > 350_000 && step % 3 === 0) map.delete(key);
      else map.set(key, { step });
    }
  }

  assert.equal(large.size, reference.size);
  assert.deepEqual(sortedSteps(large.values()), sortedSteps(reference.values()));
  for (const [key, { step }] of reference) assert.equal(large.get(key)?.step, step);
});

test("a key stays in its shard when the first part has room again", () => {
  const map = new LargeMap<string, number>();
  // The first part takes 131,072 keys, so the last ones go to shards.
  const last = 132_000;
  for (let key = 0; key <= last; key += 1) map.set(key, "old");

  for (const key of [0, last - 1]) map.delete(key);
  for (const key of [1, last]) map.set(key, "new");

  assert.equal(map.get(0), undefined);
  assert.equal(map.get(1), "new");
  assert.equal(map.get(last - 1), undefined);
  assert.equal(map.get(last), "new");
  assert.equal(map.size, last - 1);
  assert.equal([...map.values()].length, last - 1);
});
