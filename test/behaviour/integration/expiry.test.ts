// No store deletes a key while it still counts. Each store expires its keys by a manual clock, and must answer like a
// memory store that deletes nothing. A story is the calls for one key: one at the start, and then one just before the
// end of each day. Counts, records and blocks last for whole days, so these calls meet them in their last millisecond.

import assert from "node:assert/strict";
import type { Limit } from "tidegate";
import { InMemory } from "tidegate/internal";
import { openManualRedis, setRedisClock } from "tidegate-test-support/manual-redis";
import { createObjectStorage } from "tidegate-test-support/object-storage";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import type { StoreProtocol } from "tidegate-test-support/stores";
import { test } from "vitest";
import type { Command, Part } from "../../../packages/tidegate/src/ports/store.ts";
import { answerCalls } from "../../../packages/tidegate/src/stores/cloudflare/counts-object.ts";
import { DurableObjectStore } from "../../../packages/tidegate/src/stores/cloudflare/durable-objects.ts";
import { SqlStore } from "../../../packages/tidegate/src/stores/sql/sql-store.ts";
import { SqliteDatabase } from "../../../packages/tidegate/src/stores/sql/sqlite-database.ts";
import { createServerClock } from "../../../packages/tidegate/test/support/manual-clock.ts";
import { policyOf } from "./every-store.ts";

const DAY_US = 86_400_000_000;
/** Each day of a story is this much shorter than a real one. */
const EARLY_US = 100;
const START_US = Date.UTC(2026, 2, 1) * 1_000;
const clock = createServerClock(START_US);

const LIMITS: Limit[] = [
  { algorithm: "token-bucket", capacity: 2, refill: "1/d" },
  { algorithm: "leaky-bucket", queue: 1, rate: "1/d" },
  { algorithm: "fixed-window", limit: 2, window: "2d" },
  { algorithm: "sliding-window", limit: 1_000, window: "1d" },
  { algorithm: "sliding-log", limit: 2, window: "2d" },
  { algorithm: "calendar-window", limit: 2, per: "day" },
  { algorithm: "calendar-window", limit: 2, per: "day", keepPrevious: true },
  { algorithm: "concurrency", limit: 2, ttl: "2d" },
];
const perSecond = policyOf([{ algorithm: "fixed-window", limit: 9, window: "1s" }]);
const monthly = policyOf([{ algorithm: "calendar-window", limit: 9, per: "month" }]);
const record = { id: "a", ttlUs: 2 * DAY_US };

type Call = (store: StoreProtocol, part: Part) => Promise<unknown>;

/** Turns a command into a call that returns what all stores must agree on. */
function commandCall(commandOf: (part: Part) => Command): Call {
  return async (store, part) => {
    const { decision, done, usage } = await store.run(commandOf(part));
    return { decision: { ...decision, source: undefined }, done, limits: usage?.limits };
  };
}

function inOrder(first: Call, second: Call): Call {
  return async (...given) => [await first(...given), await second(...given)];
}

// The calls that stories are made of. Records and reservations have the id "a".
const check: Call = async (store, { policy, key }) =>
  (await store.check({ policy, key, cost: 1 })).remaining;
const checkUnderOtherLimit: Call = (store, part) => check(store, { ...part, policy: perSecond });
const read = commandCall((part) => ({ kind: "usage", part: { ...part, cost: 0 } }));
const take = commandCall((part) => ({ kind: "take", parts: [part] }));
const acquire = commandCall((part) => ({ kind: "take", parts: [part], permit: `${clock.now()}` }));
const takeWithId = commandCall((part) => ({ kind: "take", parts: [part], record }));
const hold = { record: { ...record, holds: true }, receiptUs: record.ttlUs };
const reserve = commandCall((part) => ({ kind: "take", parts: [part], ...hold }));
const extend = commandCall((part) => ({ kind: "extend", parts: [part], id: "a" }));
const settle = commandCall((part) => ({ kind: "settle", parts: [{ ...part, used: 3 }], id: "a" }));
const cancel = commandCall((part) => ({ kind: "settle", parts: [{ ...part, used: 0 }], id: "a" }));
const reset = commandCall((part) => ({ kind: "reset", part }));
const block = commandCall((part) => ({ kind: "block", part, forUs: 2 * DAY_US }));

interface Story {
  key: string;
  policy: Part["policy"];
  /** The call at the start, and then one for the last millisecond of each day. */
  calls: Call[];
}

const STORIES: Story[] = [
  ...LIMITS.flatMap((limit, index) => {
    const key = `${limit.algorithm} ${index}`;
    const policy = policyOf([limit]);
    const [firstCharge, laterCharge] = policy.hasPermits ? [acquire, acquire] : [check, take];
    return [
      { key, policy, calls: [firstCharge, laterCharge, read, read] },
      // The count must outlast a check under a policy that lacks its limit.
      { key: `absent ${key}`, policy, calls: [laterCharge, checkUnderOtherLimit, read] },
    ];
  }),
  { key: "id", policy: monthly, calls: [takeWithId, read, takeWithId] },
  { key: "reservation", policy: monthly, calls: [reserve, read, settle] },
  { key: "extended reservation", policy: monthly, calls: [reserve, extend, read, settle] },
  // The key must remember its reset, or the old reservation would return the new unit.
  { key: "reset", policy: monthly, calls: [inOrder(reserve, reset), inOrder(check, cancel)] },
  {
    key: "reset beside a count",
    policy: monthly,
    calls: [inOrder(reserve, inOrder(reset, checkUnderOtherLimit)), inOrder(check, cancel)],
  },
  { key: "block", policy: perSecond, calls: [block, check, check] },
];

/** Runs all stories side by side, and compares each answer with that of a memory store that never sweeps. */
async function tellStories(store: StoreProtocol, setClock?: () => Promise<unknown>) {
  const memory = new InMemory({ clock, sweepSlots: 0 });
  for (const day of [0, 1, 2, 3]) {
    clock.setUs(START_US + day * (DAY_US - EARLY_US));
    await setClock?.();
    // Databases sweep after a write.
    await store.check({ policy: perSecond, key: "sweep", cost: 1 });

    for (const { key, policy, calls } of STORIES) {
      const callOn = (side: StoreProtocol) => calls[day]?.(side, { policy, key, cost: 1 });
      assert.deepEqual(await callOn(store), await callOn(memory), `${key}, day ${day}`);
    }
  }
}

test("no key expires early in Redis", { skip: withoutRedis }, async (context) => {
  const server = await startRedis();
  context.onTestFinished(() => server.stop());
  const store = openManualRedis(server, clock, "expiry");
  await tellStories(store, () => setRedisClock(server, clock.now()));
});

test("no row expires early in SQLite", () =>
  tellStories(new SqlStore(new SqliteDatabase(":memory:", clock))));

test("no row expires early in a Durable Object", async () => {
  const storage = createObjectStorage();
  await tellStories(
    new DurableObjectStore(1, async (_, body) => answerCalls(storage, body, clock.now())),
  );
});
