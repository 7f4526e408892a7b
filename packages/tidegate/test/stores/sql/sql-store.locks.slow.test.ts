// The SQL store has a row for each key. If another node has locked it, the database skips the row, and the store tries
// its calls again in the next transaction. Locks of changing holders are contention: calls wait for up to five seconds,
// beyond their timeout. One holder that stays for a second is an outage for that key.
//
// The fake database skips the row of the key "busy" in its next `locksLeft` transactions that want to lock it.
// Needs its own process: it replaces the clock, which a limiter of an earlier file may still read.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, type PolicyOptions } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { sized } from "tidegate-test-support/size";
import { asShared } from "tidegate-test-support/stores";
import { type TestContext, test, vi } from "vitest";
import { SqlStore } from "../../../src/stores/sql/sql-store.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualTimer } from "../../support/manual-timer.ts";

const TIMEOUT_MS = 250;
/** The time of a transaction that skips the row. Others take no time. */
const SKIP_MS = 50;

const limitOf = (limit: number) => [fixedWindow({ limit, window: "36500d" })];
const busy = { policy: "api", key: "busy" } as const;
const BUSY_ROW = "k:api:busy";

/** Opens a limiter on the fake database. By default, a key gets 3 units, which never return. */
async function open(t: TestContext, policy: Partial<PolicyOptions> = {}) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const rows = new Map<string, string>();
  const database = { locksLeft: 0, isDown: false, isStuck: false };
  vi.spyOn(performance, "now").mockImplementation(() => clock.now() / 1_000);
  vi.spyOn(Date, "now").mockImplementation(() => clock.now() / 1_000);
  const store = new SqlStore({
    name: "the database",
    async transact({ names, toLock, work }) {
      if (database.isDown) throw new Error("no connection");

      const skipped = new Set<string>();
      if (toLock.includes(BUSY_ROW)) {
        if (database.locksLeft > 0) skipped.add(BUSY_ROW);
        database.locksLeft -= 1;
      }
      // A stuck lock always has the same holder. A contended one has another each time.
      const holders = new Map(
        [...skipped].map((name) => [name, database.isStuck ? "7" : `${database.locksLeft}`]),
      );

      const stored = new Map([...rows].filter(([name]) => names.includes(name)));
      for (const { name, text } of work({ stored, now: clock.now(), skipped, holders }).changes) {
        assert.ok(!skipped.has(name));
        rows.set(name, text);
      }
      if (skipped.size > 0) await timer.advanceMs(SKIP_MS);
    },
  });

  const limiter = createLimiter({
    store: wrapStore(asShared(store)),
    policies: { api: { limits: limitOf(3), timeout: TIMEOUT_MS, ...policy } },
    telemetry: { onWarning() {} },
    internal: { timer },
  });
  t.onTestFinished(() => limiter.close());
  await limiter.ping();
  const used = async () => (await limiter.usage(busy)).limits[0]!.used;
  return { limiter, store, database, used };
}

for (const coordination of ["central", "hybrid"] as const) {
  test(`${coordination}: calls wait for a lock beyond their timeout, and get the last units`, async (t) => {
    const { limiter, database } = await open(t, { coordination, limits: limitOf(20) });
    database.locksLeft = 3_000 / SKIP_MS;

    // Together, they take exactly the limit of 20.
    const decisions = await Promise.all([
      limiter.reserve(busy),
      limiter.check(busy, { id: "first" }),
      ...Array.from({ length: 18 }, () => limiter.check(busy)),
    ]);

    const denials = decisions.filter(({ allowed }) => !allowed);
    assert.deepEqual(denials, []);
    assert.equal((await limiter.peek(busy)).remaining, 0);
  });
}

test("a check that gets no lock in five seconds is denied, and never charged", async (t) => {
  const { limiter, database, used } = await open(t);
  database.locksLeft = 5_000 / SKIP_MS;
  assert.equal((await limiter.check(busy)).source, "overload");
  database.locksLeft = 0;
  assert.equal(await used(), 0);
});

test("a batch on a locked key is served in the end, and other keys pass meanwhile", async (t) => {
  const { limiter, database, used } = await open(t, { limits: limitOf(10_000) });
  database.locksLeft = sized(40, 10);
  // More than the 1,024 calls of a transaction.
  const floodSize = sized(3_000, 1_100);

  const flood = Array.from({ length: floodSize }, () => limiter.check(busy));
  assert.equal((await limiter.check({ ...busy, key: "other" })).source, "store");
  assert.ok(database.locksLeft > 0, "the busy row is still locked");

  const allowed = (await Promise.all(flood)).filter((decision) => decision.allowed);
  assert.equal(allowed.length, floodSize);
  assert.equal(await used(), floodSize);
});

test("a transaction that stays open is an outage for its key, and only the first check waits for it", async (t) => {
  const { limiter, database, used } = await open(t, { onStoreFailure: "allow" });
  // Enough for one wait of a second (20 skips) and a skip for each later check, but not for a second wait.
  database.locksLeft = 33;
  database.isStuck = true;

  for (let count = 0; count < 10; count += 1) {
    assert.equal((await limiter.check(busy)).source, "fail-open");
  }
  assert.equal((await limiter.check({ ...busy, key: "other" })).source, "store");

  database.locksLeft = 0;
  assert.equal((await limiter.check(busy)).source, "store");
  assert.equal(await used(), 1);
});

test("close() waits for a check that has no lock yet", async (t) => {
  const { limiter, database } = await open(t);
  database.locksLeft = 1_000 / SKIP_MS;

  const decision = limiter.check(busy);
  await limiter.close();

  assert.ok(database.locksLeft < 0, "a transaction has got the lock");
  assert.equal((await decision).source, "store");
});

test("timeouts apply again after a failure", async (t) => {
  const { limiter, store, database } = await open(t);
  database.locksLeft = 1;
  await limiter.check(busy);
  assert.ok(store.isContended);

  database.isDown = true;
  assert.equal((await limiter.check(busy)).source, "fallback");
  assert.ok(!store.isContended);
});

test("a denial that begins a block waits for the row", async (t) => {
  const { limiter, database } = await open(t, { blockFor: "1h" });
  await limiter.check({ ...busy, cost: 2 });

  // This exceeds the limit of 3. A plain denial would need no lock, but this one must write the block.
  database.locksLeft = 2;
  await limiter.check({ ...busy, cost: 2 });
  assert.equal((await limiter.peek(busy)).allowed, false);
});

test("a denial that is charged waits for the row", async (t) => {
  const { limiter, database, used } = await open(t);
  for (const locksLeft of [0, 2]) {
    database.locksLeft = locksLeft;
    await limiter.check({ ...busy, cost: 2 }, { chargeDenied: true });
  }
  assert.equal(await used(), 4, "2 allowed units, and 2 denied ones");
});
