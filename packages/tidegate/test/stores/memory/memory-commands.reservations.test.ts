// Reservations in the memory store. Each has a record, with a receipt that says when its units would return by
// themselves. A settlement refunds only units that have not returned yet. It also enters the refund in the key's
// ledger, because the units of later reservations now return sooner. The bucket holds 100 units, and regains one a
// second.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, type Limiter, tokenBucket } from "tidegate";
import { InMemory, wrapStore } from "tidegate/internal";
import { createPolicy } from "tidegate/internal/options";
import type { LocalStore } from "tidegate-test-support/stores";
import { it } from "vitest";

const SECOND_US = 1_000_000;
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

/** Events between a key's reservations and their refunds. The last two make the store move the key. */
const EVENTS: Record<string, (limiter: Limiter, time: { us: number }) => Promise<unknown>> = {
  "nothing else happens": async () => {},
  "the policy gains a limit": async (limiter) =>
    limiter.setPolicy("api", { limits: [BUCKET, DAILY] }),
  "many other keys come and go": async (limiter, time) => {
    // 2,000 keys come and expire. Denied checks, which store nothing, sweep them away. Then the clock is put back.
    for (let key = 0; key < 2_000; key += 1) await limiter.check({ key: `${key}`, policy: "api" });
    time.us += SECOND_US;
    for (let sweep = 0; sweep < 2_000; sweep += 1) {
      await limiter.check({ key: `never ${sweep}`, policy: "api", cost: 101 });
    }
    time.us -= SECOND_US;
  },
};

for (const [name, event] of Object.entries(EVENTS)) {
  it(`after a refund, the units of later reservations return sooner: ${name}`, async () => {
    const { time, limiter } = setUp();
    const request = { policy: "api", key: "k", cost: 30 };
    const earlier = await limiter.reserve(request, { ttl: "5m" });
    const later = await limiter.reserve(request, { ttl: "5m" });
    await limiter.check(request);

    await event(limiter, time);
    await limiter.settle(earlier, 0);
    // The later reservation has moved up, so its 30 units return within 30 s. Those left in use belong to the check.
    time.us += 30 * SECOND_US;
    await limiter.settle(later, 0);

    assert.equal((await limiter.peek(request)).limits[0]!.remaining, 100 - request.cost);
  });
}

it("a reservation is settled only under its own key", async () => {
  const { limiter } = setUp();
  const { id } = await limiter.reserve({ policy: "api", key: "a", cost: 30 });

  assert.equal((await limiter.settle({ id, policy: "api", key: "b" }, 0)).settled, false);
  assert.equal((await limiter.settle({ id: `${id}x`, policy: "api", key: "a" }, 0)).settled, false);
  assert.equal((await limiter.settle({ id, policy: "api", key: "a" }, 10)).remaining, 100 - 10);
});

/** Makes all ids of reservations begin alike on their way into the store. */
function withCommonIdPrefix(store: LocalStore): LocalStore {
  const prefixed = (id: string) => `the same ${id}`;
  const run = store.run.bind(store);
  store.run = (command) => {
    if (command.kind === "settle") return run({ ...command, id: prefixed(command.id) });
    if (command.kind !== "take") return run(command);
    return run({ ...command, record: { ...command.record!, id: prefixed(command.record!.id) } });
  };
  return store;
}

it("random ids with the same beginning keep their own records", async () => {
  const { limiter } = setUp(withCommonIdPrefix);
  const request = { policy: "api", key: "k", cost: 30 };
  const earlier = await limiter.reserve(request);
  const later = await limiter.reserve(request);

  assert.equal((await limiter.settle(later, 10)).remaining, 100 - 30 - 10);
  assert.equal((await limiter.settle(earlier, 20)).remaining, 100 - 20 - 10);
});

it("a step back of the clock does not revive refunds that a later take has dropped", () => {
  const time = { us: 1_700_000_000_000_000 };
  const store = new InMemory({ clock: { now: () => time.us }, sweepSlots: 0 });
  const part = { policy: createPolicy("api", { limits: [BUCKET] }), key: "k", cost: 1 };
  const receiptTtlUs = 10 * SECOND_US;
  /** Takes a unit, and returns the mark on its receipt. Each further unit in use puts that off by a second. */
  const takeUnit = () =>
    store.run({ kind: "take", parts: [part], receiptUs: receiptTtlUs }).receipts[0]!.marks;
  const refundLatestUnit = () =>
    store.run({ kind: "give", part, takenAt: Number.POSITIVE_INFINITY });

  takeUnit();
  refundLatestUnit();
  // The receipt expires, so the next take drops the refund from the ledger.
  time.us += receiptTtlUs;
  const [markBeforeStep] = takeUnit();

  time.us -= 1;

  assert.deepEqual(takeUnit(), [markBeforeStep! + SECOND_US], "the refund has not moved the mark");
});
