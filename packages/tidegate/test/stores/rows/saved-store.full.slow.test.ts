// A full SavedStore evicts keys that have units left, and counts further keys together, in shared counts. A restart
// from its saved pages must not free a key that has used up its limit of 2 units.

import assert from "node:assert/strict";
import { manualClock } from "tidegate";
import { chance, createSeededRandom } from "tidegate-test-support/seeded-random";
import { test } from "vitest";
import { open, TWO_PER_HOUR } from "./restartable-store.ts";

for (const from of ["changes", "snapshot"] as const) {
  test(`keys without room keep their shared counts: ${from}`, () => {
    const { restartable, take } = open({ clock: manualClock(), maxBytes: 10_000 });
    // More keys than fit. Those without room are counted together, in shared counts.
    const keys = Array.from({ length: 300 }, (_, key) => `${key}`);
    for (const key of keys) take(key, 2);

    restartable.restart(from);
    assert.ok(!keys.some((key) => take(key).allowed));
  });
}

test("the shared counts of one policy do not take the room of another's limited keys in a restart", () => {
  const clock = manualClock();
  const { restartable, limiter, take } = open({ clock, maxBytes: 10_000 });
  limiter.setPolicy("other", { limits: TWO_PER_HOUR });
  const takeOther = () => limiter.checkNow({ policy: "other", key: "a", cost: 2 })!;
  take("first", 2);
  takeOther();
  for (let key = 0; key < 300; key += 1) take(`${key}`, 2);

  restartable.restart("snapshot");
  assert.equal(takeOther().allowed, false);
});

test("keys that were evicted do not take the room of limited keys in a restart", () => {
  const seeded = createSeededRandom(1);
  const options = {
    clock: manualClock(),
    maxBytes: 200_000,
    random: { next: () => chance(seeded) },
  };
  const { restartable, take } = open(options);
  const limited: string[] = [];
  for (let count = 0; count < 6_000; count += 1) {
    // A cost of 2 uses up its key. Every tenth key keeps a unit, and so may be evicted.
    const cost = count % 10 === 0 ? 1 : 2;
    if (take(`${count}`, cost).remaining === 0) limited.push(`${count}`);
    if (count % 50 === 0) restartable.pages.push(...restartable.saved.changes());
  }

  const { size } = restartable.saved;
  restartable.restart();
  // Eviction only samples the keys, so the load may find room for a few more than the running store did.
  const slackKeys = 100;
  assert.ok(restartable.saved.size < size + slackKeys, "the load keeps the bound");
  assert.equal(limited.filter((key) => take(key).allowed).length, 0);

  options.maxBytes /= 10;
  restartable.restart();
  assert.ok(restartable.saved.size < limited.length - 1_500, "a smaller store still drops keys");
});
