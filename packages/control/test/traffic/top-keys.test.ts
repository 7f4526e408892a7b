// The status of a node lists its most used and most denied keys. `TopKeys` finds them in bounded memory, and
// `addKeys()` adds up what several intervals or nodes have counted for one key.

import assert from "node:assert/strict";
import { test } from "vitest";
import { hashOf } from "../../src/traffic/distinct-keys.ts";
import { addKeys } from "../../src/traffic/tally.ts";
import { TopKeys } from "../../src/traffic/top-keys.ts";

test("heavy keys are found among 200,000 others, and never counted too high", () => {
  const top = new TopKeys();
  const add = (key: string) => top.add(key, hashOf(key), 1);

  for (let index = 0; index < 200_000; index += 1) {
    add(`rare:${index}`);
    if (index % 10 === 0) add(`heavy:${(index / 10) % 20}`);
  }

  assert.equal(top.highest(1_000).length, 512, "the most keys that are kept");
  // Each of the 20 heavy keys was added 1,000 times.
  for (const key of top.highest(20)) {
    const { count } = top.find(key, hashOf(key));
    assert.ok(key.startsWith("heavy:") && count > 950 && count <= 1_000, `${key} ${count}`);
  }
});

test("a key has the limit of most of its denials, over all intervals and nodes", () => {
  const deniedBy = (limitName: string, count: number) => ({
    key: "a",
    units: 0,
    allowed: 0,
    denied: count,
    useScore: 0,
    denialScore: count,
    denials: { limitName, lead: count, cost: 1 },
  });

  // A tally keeps only the limit with most denials, and its lead over the others. Here "daily" leads by 1.
  const firstTwo = addKeys(deniedBy("burst", 3), deniedBy("daily", 4));
  assert.equal(firstTwo.denials!.limitName, "daily");

  // Two more denials by "burst" overcome that lead.
  const allThree = addKeys(firstTwo, deniedBy("burst", 2));
  assert.partialDeepStrictEqual(allThree, {
    key: "a",
    denied: 3 + 4 + 2,
    denials: { limitName: "burst" },
  });
});
