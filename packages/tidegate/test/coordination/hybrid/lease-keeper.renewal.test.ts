// Leases of busy keys are renewed before they are spent or end, so that no check waits. Leases of quiet keys are not.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fixedWindow, type Limit, tokenBucket } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { createManualClock } from "../../support/manual-clock.ts";
import { settled } from "../../support/manual-timer.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

/** Checks one key every `everyMs`. Counts the checks that were not decided from memory, and the lease requests. */
async function ask(limit: Limit, everyMs: number, times: number) {
  const clock = createManualClock();
  const store = createSharedStore(clock);
  const policies = { api: { coordination: "hybrid", limits: [limit] } } as const;
  const { limiter, timer } = createTestLimiter(policies, {
    clock,
    store: wrapStore(store),
    internal: { rareRequests: 0 },
  });
  let waited = 0;
  for (let time = 0; time < times; time += 1) {
    let isAnswered = false;
    const check = limiter.check({ policy: "api", key: "one" }).then(({ allowed, source }) => {
      isAnswered = true;
      assert.deepEqual([allowed, source], [true, "lease"]);
    });
    // Decisions from memory need no tick of the event loop.
    for (let hop = 0; hop < 10; hop += 1) await undefined;
    if (!isAnswered) waited += 1;
    await settled();
    await timer.advanceMs(everyMs);
    await check;
  }
  const asks = store.works.filter((work) => work.kind === "lease" && work.ask.want > 0).length;
  await limiter.close();
  return { waited, asks };
}

test("a busy key waits only once: its lease is renewed before it ends", async () => {
  const { waited, asks } = await ask(tokenBucket({ capacity: 100, refill: "100/s" }), 50, 100);
  assert.equal(waited, 1);
  assert.ok(asks >= 5 && asks <= 10, `${asks} asks in 5 s`);
});

test("a lease that is used up early is renewed before that", async () => {
  const { waited, asks } = await ask(tokenBucket({ capacity: 100, refill: "100/s" }), 12.5, 400);
  assert.equal(waited, 1);
  assert.ok(asks >= 10 && asks <= 40, `${asks} asks in 5 s`);
});

test("a key with few requests is not renewed ahead", async () => {
  const { waited, asks } = await ask(tokenBucket({ capacity: 100, refill: "100/s" }), 600, 20);
  assert.equal(asks, waited, "only those who wait ask");
  assert.ok(waited >= 6, `${waited} waited`);
});

test("a lease that ends with its window is not renewed ahead, and the next window waits", async () => {
  const limit = fixedWindow({ limit: 1_000, window: "1s" });
  const { waited, asks } = await ask(limit, 50, 100);
  assert.ok(
    waited >= 5 && waited <= 12,
    `${waited} waited: once in each window, and while its pace is not known`,
  );
  assert.ok(asks >= 5 && asks <= 25, `${asks} asks`);
});
