// The SQL store decides its calls in batches, one transaction at a time. Here the database is up, but cannot serve each
// call within the timeout: a flood needs many transactions, or the row of the key "busy" is locked, and so is skipped.
// That is overload, and must not be treated as an outage.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { eventually } from "tidegate-test-support/eventually";
import { asShared } from "tidegate-test-support/stores";
import { type TestContext, test, vi } from "vitest";
import { SqlStore } from "../../../src/stores/sql/sql-store.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualTimer, settled } from "../../support/manual-timer.ts";

const TIMEOUT_MS = 250;
const TRANSACTION_MS = 50;

/** Opens a limiter on a fake database. `isLocked` gets the time that all transactions have taken so far. */
async function open(t: TestContext, { isLocked = (_elapsedMs: number): boolean => false } = {}) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const rows = new Map<string, string>();
  let elapsedMs = 0;
  vi.spyOn(performance, "now").mockImplementation(() => elapsedMs);
  const store = asShared(
    new SqlStore({
      name: "the database",
      async transact({ names, work }) {
        elapsedMs += TRANSACTION_MS;
        const stored = new Map([...rows].filter(([name]) => names.includes(name)));
        const skipped = new Set(isLocked(elapsedMs) ? ["k:api:busy"] : []);
        const { changes } = work({ stored, now: clock.now(), skipped, holders: new Map() });
        for (const { name, text } of changes) rows.set(name, text);
        await timer.advanceMs(TRANSACTION_MS);
      },
    }),
  );
  const limiter = createLimiter({
    store: wrapStore(store),
    policies: { api: { limits: [fixedWindow({ limit: 10, window: "1h" })], timeout: TIMEOUT_MS } },
    telemetry: { onWarning() {} },
    internal: { timer },
  });
  t.onTestFinished(() => limiter.close());
  await limiter.ping();

  // The row of a key is named "k:POLICY:KEY".
  const chargedKeys = () => [...rows.keys()].filter((name) => name.startsWith("k:")).length;
  return { limiter, store, timer, chargedKeys };
}

const busy = { policy: "api", key: "busy" } as const;

test("a batch that needs more transactions than fit into its timeout is served", async (t) => {
  const { limiter, chargedKeys } = await open(t);

  // A transaction has at most 256 rows, so these need 12 transactions, or 600 ms.
  const decisions = await Promise.all(
    Array.from({ length: 3_000 }, (_, index) => limiter.check({ policy: "api", key: `${index}` })),
  );

  assert.deepEqual(new Set(decisions.map(({ source }) => source)), new Set(["store"]));
  assert.equal(chargedKeys(), 3_000);
});

test("a reservation that gets no lock is denied, and leaves nothing to settle", async (t) => {
  const { limiter, store, timer, chargedKeys } = await open(t, { isLocked: () => true });

  const { allowed, source } = await limiter.reserve(busy);

  // A settlement in the background would call the store in this time.
  const { mock } = vi.spyOn(store, "run");
  await timer.advanceMs(5_000);
  await settled();

  assert.deepEqual(
    { allowed, source, chargedKeys: chargedKeys(), storeCalls: mock.calls.length },
    { allowed: false, source: "overload", chargedKeys: 0, storeCalls: 0 },
  );
});

test("the charge for finished work outlasts a long lock", async (t) => {
  const { limiter, chargedKeys } = await open(t, { isLocked: (elapsedMs) => elapsedMs < 10_000 });
  // The store keeps trying such a charge for 30 s.
  await limiter.check(busy, { chargeDenied: true });
  await eventually(() => assert.equal(chargedKeys(), 1));
});
