// The short wait of a middleware for a permit.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type PolicyOptions } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { test } from "vitest";
import { scheduleSoon } from "../../../src/calls/waiting/permit-wait.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { settled } from "../../support/manual-timer.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const request = { policy: "api", key: "k" };
const ONE = concurrency({ limit: 1, ttl: "1m", name: "one" });
const HOURLY = fixedWindow({ limit: 1, window: "1h", name: "hourly" });

/** The calls to the store of a request that waits for a permit and never gets one. */
const TAKES_OF_FUTILE_WAIT = 4;

function create(api: PolicyOptions) {
  const clock = createManualClock();
  const store = createSharedStore(clock);
  const { limiter, told } = createTestLimiter({ api }, { clock, store: wrapStore(store) });
  const ask = () => scheduleSoon(limiter, request, () => undefined, {});
  const takes = () => store.works.filter(({ kind }) => kind === "take").length;
  return { limiter, told, ask, takes };
}

test("a request that gets its permit after a wait is reported once, as allowed", async () => {
  const { limiter, told, ask, takes } = create({ limits: [ONE] });
  const held = await limiter.reserve(request);

  const [decision] = await Promise.all([ask(), limiter.settle(held)]);

  assert.equal(decision.allowed, true);
  assert.equal(takes(), 3);
  assert.deepEqual(
    told.map(({ allowed }) => allowed),
    [true, true],
  );
});

test("a request that waits in vain is reported once, and starts the block", async () => {
  const { limiter, told, ask } = create({ limits: [ONE], blockFor: "1h" });
  const held = await limiter.reserve(request);

  assert.equal("provisional" in (await ask()), false);
  assert.equal(told.length, 2);

  await limiter.settle(held);
  assert.equal((await limiter.peek(request)).limitName, "blocked");
});

test("a denial by another limit needs one call, or two to start its block", async () => {
  for (const { settings, calls, retryAfterMs } of [
    { settings: {}, calls: 1, retryAfterMs: 3_600_000 },
    { settings: { blockFor: "2h" }, calls: 2, retryAfterMs: 7_200_000 },
  ] as const) {
    const { told, ask, takes } = create({ limits: [ONE, HOURLY], ...settings });
    await ask();

    const denied = await ask();

    assert.equal(denied.retryAfterMs, retryAfterMs);
    assert.equal(takes(), 1 + calls);
    assert.equal(told.length, 2);
  }
});

test("in a flood, only as many requests wait as the limit is", async () => {
  const { limiter, ask, takes } = create({ limits: [ONE] });
  await limiter.reserve(request);

  const first = ask();
  await settled();
  await Promise.all([first, ...Array.from({ length: 20 }, ask)]);

  // The holder and each of the twenty ask the store once. Only the first request waits.
  assert.equal(takes(), 1 + TAKES_OF_FUTILE_WAIT + 20);
});

test("a request that has waited, and now runs, leaves its slot to the next one", async () => {
  const { limiter, ask, takes } = create({ limits: [ONE] });
  const held = await limiter.reserve(request);
  const work = async () => {
    const before = takes();
    await ask();
    assert.equal(takes() - before, TAKES_OF_FUTILE_WAIT);
  };

  const [decision] = await Promise.all([
    scheduleSoon(limiter, request, work, {}),
    limiter.settle(held),
  ]);

  assert.equal(decision.allowed, true);
});
