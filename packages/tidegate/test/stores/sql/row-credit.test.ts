// Checks on a row that another node keeps locked.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { concurrency, createLimiter, fixedWindow, type PolicyOptions } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { eventually } from "tidegate-test-support/eventually";
import { asShared } from "tidegate-test-support/stores";
import { MAX_UNITS } from "../../../src/options/options.ts";
import { InRows } from "../../../src/stores/sql/sql-store.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualTimer } from "../../support/manual-timer.ts";

const limitOf = (limit: number) => [fixedWindow({ name: "quota", limit, window: "36500d" })];
const org = { policy: "org", key: "k" } as const;
const user = { policy: "user", key: "k" } as const;

/** The row of `org` is locked at first. Each transaction takes 50 ms of the timeout of 250 ms. */
async function open(t: TestContext, policy: Partial<PolicyOptions> = {}) {
  const clock = createManualClock();
  const rows = new Map<string, string>();
  const database = { locksLeft: Number.POSITIVE_INFINITY, fails: "" };
  let elapsedMs = 0;
  t.mock.method(performance, "now", () => elapsedMs);
  const store = new InRows({
    name: "the database",
    timeoutMs: 250,
    transact({ names, locked, work }): undefined {
      elapsedMs += 50;
      const { fails } = database;
      database.fails = "";
      if (fails === "before") throw new Error("no connection");
      const skipped = new Set(
        locked.filter((name) => name === "k:org:k" && database.locksLeft-- > 0),
      );
      const stored = new Map([...rows].filter(([name]) => names.includes(name)));
      for (const { name, text } of work(stored, clock.now(), skipped).changes) {
        assert.ok(!skipped.has(name));
        rows.set(name, text);
      }
      if (fails === "after") throw new Error("the answer was lost");
    },
  });
  const events: string[] = [];
  const create = () => {
    const limiter = createLimiter({
      store: wrapStore(asShared(store)),
      policies: {
        org: { limits: limitOf(100_000), timeout: 250, ...policy },
        user: { limits: limitOf(2), timeout: 250 },
      },
      telemetry: {
        onWarning: ({ message }) => events.push(message),
        onThreshold: ({ used }) => events.push(`crossed at ${used}`),
      },
      internal: { timer: createManualTimer(clock) },
    });
    t.after(() => limiter.close());
    return limiter;
  };
  const limiter = create();
  await limiter.ping();
  /** Frees the row, closes the limiter, and returns the count. */
  async function finalCount() {
    database.locksLeft = 0;
    await limiter.close();
    return (await create().usage(org)).limits[0]!.used;
  }
  return { limiter, database, rows, events, finalCount };
}

test("a node owes a ten-thousandth of the units left at most, and pays when it is closed", async (t) => {
  const { limiter, finalCount } = await open(t);
  const burst = () => Promise.all(Array.from({ length: 6 }, () => limiter.check(org)));
  const sources = [...(await burst()), ...(await burst())].map(({ source }) => source);
  assert.deepEqual(sources, [...Array(10).fill("lease"), "overload", "overload"]);
  assert.equal(await finalCount(), 10);
});

test("a list takes its free keys at once, and owes nothing if one of them denies", async (t) => {
  const { limiter, finalCount } = await open(t);
  for (const expected of [true, true, false])
    assert.equal((await limiter.check([org, user])).allowed, expected);
  assert.equal(await finalCount(), 2);
});

test("a debt is paid without a further call, also after an outage", async (t) => {
  const { limiter, database, rows, finalCount } = await open(t);
  await limiter.check(org);
  Object.assign(database, { locksLeft: 0, fails: "before" });
  t.mock.restoreAll();
  await eventually(() => assert.ok(rows.has("k:org:k")));
  assert.equal(await finalCount(), 1);
});

test("a payment whose answer is lost is not sent again", async (t) => {
  const { limiter, database, events, finalCount } = await open(t);
  await limiter.check(org);
  Object.assign(database, { locksLeft: 0, fails: "after" });
  await limiter.check(user);
  assert.equal(await finalCount(), 1);
  assert.match(events[0]!, /may not be counted: the answer was lost/);
});

test("a debt that outlasts the limiter is reported", async (t) => {
  const { limiter, events } = await open(t);
  await limiter.check(org);
  await limiter.close();
  assert.match(events.join(), /may not be counted: the limiter was closed/);
});

test("a reset clears the earlier debts of its node", async (t) => {
  const { limiter, database, finalCount } = await open(t);
  await limiter.check(org);
  database.locksLeft = 2;
  await limiter.reset(org);
  assert.equal(await finalCount(), 0);
});

test("a threshold is reported once, by the payment", async (t) => {
  const { limiter, database, events, finalCount } = await open(t, {
    thresholds: { quota: ["50%"] },
  });
  database.locksLeft = 0;
  await limiter.check({ ...org, cost: 49_999 });
  database.locksLeft = Number.POSITIVE_INFINITY;
  await limiter.check(org);
  await limiter.check([org, user]);
  assert.equal(await finalCount(), 50_001);
  assert.deepEqual(events, ["crossed at 50000"]);
});

test("a blocked key, a small plan, a mere counter, a reservation and a permit get no credit", async (t) => {
  const plans = {
    free: limitOf(9_999),
    counter: limitOf(MAX_UNITS),
    jobs: [concurrency({ limit: 10_000, ttl: "1m" })],
  };
  const { limiter, database } = await open(t, { plans });
  for (const plan of ["free", "counter", "jobs"])
    assert.equal((await limiter.check({ ...org, plan })).source, "overload");
  assert.equal((await limiter.reserve(org)).source, "overload");
  database.locksLeft = 0;
  await limiter.block(org, "1h");
  database.locksLeft = Number.POSITIVE_INFINITY;
  assert.partialDeepStrictEqual(await limiter.check(org), { allowed: false, source: "store" });
});

test("a denial that begins a block waits for the row", async (t) => {
  const { limiter, database } = await open(t, { limits: limitOf(3), blockFor: "1h" });
  database.locksLeft = 0;
  await limiter.check({ ...org, cost: 2 });
  database.locksLeft = 2;
  await limiter.check({ ...org, cost: 2 });
  assert.equal((await limiter.peek(org)).allowed, false);
});

test("a denial that is charged waits for the row", async (t) => {
  const { limiter, database, finalCount } = await open(t, { limits: limitOf(3) });
  for (const locksLeft of [0, 2]) {
    database.locksLeft = locksLeft;
    await limiter.check({ ...org, cost: 2 }, { chargeDenied: true });
  }
  assert.equal(await finalCount(), 4);
});
