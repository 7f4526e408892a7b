// Reservations in memory: their records, and the refunds in the ledger of their key.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, type Limiter, tokenBucket } from "tidegate";
import { InMemory, wrapStore } from "tidegate/internal";
import { createPolicy } from "tidegate/internal/options";
import type { LocalStore } from "tidegate-test-support/stores";
import { it } from "vitest";

const BUCKET = tokenBucket({ name: "bucket", capacity: 100, refill: "1/s" });
const DAILY = fixedWindow({ name: "daily", limit: 1_000, window: "1d" });

function setUp(wrap = (store: LocalStore) => store) {
  const time = { us: 1_700_000_000_000_000 };
  const store = wrap(new InMemory({ clock: { now: () => time.us } }));
  return {
    time,
    limiter: createLimiter({ store: wrapStore(store), policies: { api: { limits: [BUCKET] } } }),
  };
}

/** Events that move a key within the store, and must not make it lose its ledger. */
const EVENTS: Record<string, (limiter: Limiter, time: { us: number }) => Promise<unknown>> = {
  "nothing else": async () => {},
  "a move to a table of another width": async (limiter) =>
    limiter.setPolicy("api", { limits: [BUCKET, DAILY] }),
  "a table that shrinks": async (limiter, time) => {
    for (let key = 0; key < 2_000; key += 1) await limiter.check({ key: `${key}`, policy: "api" });
    time.us += 1_000_000;
    for (let sweep = 0; sweep < 2_000; sweep += 1) {
      await limiter.check({ key: `never ${sweep}`, policy: "api", cost: 101 });
    }
    time.us -= 1_000_000;
  },
};

for (const [name, event] of Object.entries(EVENTS)) {
  it(`a refund moves the receipts of later reservations, after ${name}`, async () => {
    const { time, limiter } = setUp();
    const request = { policy: "api", key: "k", cost: 30 };
    const first = await limiter.reserve(request, { ttl: "5m" });
    const second = await limiter.reserve(request, { ttl: "5m" });
    await limiter.check(request);

    await event(limiter, time);
    await limiter.settle(first, 0);
    // The units of the second have returned by now. Those in use belong to the check.
    time.us += 30_000_000;
    await limiter.settle(second, 0);

    assert.equal((await limiter.peek(request)).limits[0]!.remaining, 70);
  });
}

it("a reservation is settled only under its own key", async () => {
  const { limiter } = setUp();
  const { id } = await limiter.reserve({ policy: "api", key: "a", cost: 30 });

  assert.equal((await limiter.settle({ id, policy: "api", key: "b" }, 0)).settled, false);
  assert.equal((await limiter.settle({ id: `${id}x`, policy: "api", key: "a" }, 0)).settled, false);
  assert.equal((await limiter.settle({ id, policy: "api", key: "a" }, 10)).remaining, 90);
});

it("random ids with the same beginning keep their own records", async () => {
  const prefixed = (id: string) => `the same ${id}`;
  const { limiter } = setUp((store) => {
    const run = store.run.bind(store);
    store.run = (command) => {
      if (command.kind === "settle") return run({ ...command, id: prefixed(command.id) });
      if (command.kind !== "take") return run(command);
      return run({ ...command, record: { ...command.record!, id: prefixed(command.record!.id) } });
    };
    return store;
  });
  const request = { policy: "api", key: "k", cost: 30 };
  const first = await limiter.reserve(request);
  const second = await limiter.reserve(request);

  assert.equal((await limiter.settle(second, 10)).remaining, 60);
  assert.equal((await limiter.settle(first, 20)).remaining, 70);
});

it("a step back of the clock does not revive refunds that a later take has dropped", () => {
  const time = { us: 1_700_000_000_000_000 };
  const store = new InMemory({ clock: { now: () => time.us }, sweepSlots: 0 });
  const part = { policy: createPolicy("api", { limits: [BUCKET] }), key: "k", cost: 1 };
  const take = () => store.run({ kind: "take", parts: [part], receiptUs: 10_000_000 }).receipts[0]!;
  take();
  store.run({ kind: "give", part, takenAt: Number.POSITIVE_INFINITY });

  time.us += 10_000_000;
  const [first] = take().marks;
  time.us -= 1;
  assert.deepEqual(take().marks, [first! + 1_000_000], "one unit of the bucket, a second, later");
});
