// A limiter on a database that answers, but not every call: rows are locked, or batches are full.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { eventually } from "tidegate-test-support/eventually";
import { asShared } from "tidegate-test-support/stores";
import { type TestContext, test, vi } from "vitest";
import { SqlStore } from "../../../src/stores/sql/sql-store.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualTimer, settled } from "../../support/manual-timer.ts";

/** Each transaction takes 50 ms of the store's clock. The timeout is 250 ms. */
async function open(t: TestContext, isLocked = (_elapsedMs: number) => false) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const rows = new Map<string, string>();
  let elapsedMs = 0;
  vi.spyOn(performance, "now").mockImplementation(() => elapsedMs);
  const store = asShared(
    new SqlStore({
      name: "the database",
      timeoutMs: 250,
      async transact({ names, work }) {
        elapsedMs += 50;
        const stored = new Map([...rows].filter(([name]) => names.includes(name)));
        const skipped = new Set(isLocked(elapsedMs) ? ["k:api:busy"] : []);
        const { changes } = work({ stored, now: clock.now(), skipped, holders: new Map() });
        for (const { name, text } of changes) rows.set(name, text);
        await timer.advanceMs(50);
      },
    }),
  );
  const limiter = createLimiter({
    store: wrapStore(store),
    policies: { api: { limits: [fixedWindow({ limit: 10, window: "1h" })], timeout: 250 } },
    telemetry: { onWarning() {} },
    internal: { timer },
  });
  t.onTestFinished(() => limiter.close());
  await limiter.ping();

  const charged = () => [...rows.keys()].filter((name) => name.startsWith("k:")).length;
  return { limiter, store, timer, charged };
}

const busy = { policy: "api", key: "busy" } as const;

test("a batch that needs more transactions than fit into its timeout is served", async (t) => {
  const { limiter, charged } = await open(t);

  const decisions = await Promise.all(
    Array.from({ length: 3_000 }, (_, index) => limiter.check({ policy: "api", key: `${index}` })),
  );

  assert.deepEqual(new Set(decisions.map(({ source }) => source)), new Set(["store"]));
  assert.equal(charged(), 3_000);
});

test("a reservation that gets no lock is denied, and leaves nothing to settle", async (t) => {
  const { limiter, store, timer, charged } = await open(t, () => true);

  const { allowed, source } = await limiter.reserve(busy);
  const { mock } = vi.spyOn(store, "run");
  await timer.advanceMs(5_000);
  await settled();

  assert.deepEqual(
    { allowed, source, charged: charged(), storeCalls: mock.calls.length },
    { allowed: false, source: "overload", charged: 0, storeCalls: 0 },
  );
});

test("the charge for finished work outlasts a long lock", async (t) => {
  const { limiter, charged } = await open(t, (elapsedMs) => elapsedMs < 10_000);
  await limiter.check(busy, { chargeDenied: true });
  await eventually(() => assert.equal(charged(), 1));
});
