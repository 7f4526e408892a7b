// A saved key has more than its numbers. saved-store.slow.test.ts compares random histories across restarts.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, manualClock } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { SavedStore } from "tidegate/internal/service";
import { test } from "vitest";
import { createPolicy } from "../../../src/policy/policy.ts";

const KEY = { policy: "api", key: "k" };
const policies = { api: { limits: [fixedWindow({ limit: 10, window: "1d" })] } };

test("a snapshot keeps the block of a key", async (t) => {
  const clock = manualClock();
  function open(pages: Iterable<string>) {
    const store = new SavedStore({ clock });
    const reader = store.reader();
    for (const page of pages) reader.read(page);

    const limiter = createLimiter({ policies, store: wrapStore(store), clock });
    t.onTestFinished(() => limiter.close());
    return { store, limiter };
  }
  const first = open([]);
  await first.limiter.check({ ...KEY, cost: 3 });
  await first.limiter.block(KEY, "1h");
  // A snapshot leaves out the keys that the next changes will have.
  Array.from(first.store.changes());

  const restarted = open(first.store.snapshot());

  assert.partialDeepStrictEqual(await restarted.limiter.usage(KEY), {
    blocked: true,
    limits: [{ used: 3 }],
  });
});

test("a tombstone is not saved, because an older version would take it for a used id", () => {
  const store = new SavedStore({});
  const parts = [{ policy: createPolicy("api", policies.api), key: "k", cost: 1, used: 0 }];
  const take = (id: string) => store.run({ kind: "take", parts, permit: id, isOnce: true });

  store.run({ kind: "settle", parts, id: "a", mayOvertake: true });

  assert.deepEqual([take("a").done, take("b").done], [false, true]);
  assert.doesNotMatch([...store.changes(), ...store.snapshot()].join(), /cancelled/);
});

test("a key that was only read is not saved", async (t) => {
  const store = new SavedStore({});
  const limiter = createLimiter({ policies, store: wrapStore(store) });
  t.onTestFinished(() => limiter.close());
  const before = [...store.changes()];

  await limiter.usage(KEY);

  assert.deepEqual([...store.changes()], before);
});
