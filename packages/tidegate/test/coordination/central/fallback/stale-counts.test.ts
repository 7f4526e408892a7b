// A node's count from an outage ends 15 minutes after its last charge, provided that the store has answered since.
// The limit is 10 a year, so no count ends by itself. `goDown()` begins an outage, and `comeBack()` ends it.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type Limiter, type PolicyOptions } from "tidegate";
import { test } from "vitest";
import { type GuardedLimiterOptions, POLICIES, startGuardedLimiter } from "../guarded-limiter.ts";

const MINUTE_MS = 60_000;
const yearly = fixedWindow({ limit: 10, window: "365d" });
const ada = { policy: "api", key: "ada" };

const CALLS = {
  check: (limiter: Limiter) => limiter.check(ada),
  reserve: (limiter: Limiter) => limiter.reserve(ada),
};

async function createNode(policy: Partial<PolicyOptions> = {}, options?: GuardedLimiterOptions) {
  const api = { limits: [yearly], onStoreFailure: "local", timeout: 50, ...policy } as const;
  const node = await startGuardedLimiter(
    { api, opener: POLICIES.opener },
    { nodes: 1, ...options },
  );
  return {
    ...node,
    /** Sends twelve requests, which is more than the limit, and returns how many were allowed. */
    async countAllowed(call: (limiter: Limiter) => Promise<{ allowed: boolean }> = CALLS.check) {
      let allowed = 0;
      for (let time = 0; time < 12; time += 1) {
        if ((await call(node.limiter)).allowed) allowed += 1;
      }
      return allowed;
    },
    /** Ends the outage, and begins the next one some minutes later. */
    async flap(minutes: number) {
      await node.comeBack();
      node.clock.advanceMs(minutes * MINUTE_MS);
      await node.goDown();
    },
  };
}

const SETTINGS: Partial<PolicyOptions>[] = [
  { onStoreFailure: "local" },
  { onStoreFailure: "share" },
  { coordination: "hybrid" },
];

for (const settings of SETTINGS) {
  for (const [name, call] of Object.entries(CALLS)) {
    test(`${Object.values(settings)}, ${name}: a flapping store hands out one limit in 15 minutes`, async () => {
      const { goDown, flap, countAllowed } = await createNode(settings);
      await goDown();
      const first = await countAllowed(call);
      assert.ok(first > 0);

      const allowedByFlap = [];
      for (let time = 0; time < 8; time += 1) {
        await flap(4);
        allowedByFlap.push(await countAllowed(call));
      }
      assert.deepEqual(allowedByFlap, [0, 0, 0, first, 0, 0, 0, first]);
    });
  }
}

test("a peek shows that a count is stale, and does not keep one alive", async () => {
  const { limiter, goDown, flap } = await createNode();
  await goDown();
  await limiter.check({ ...ada, cost: 4 });

  await flap(10);
  assert.equal((await limiter.peek(ada)).remaining, 6);
  await flap(10);
  assert.equal((await limiter.peek(ada)).remaining, 10);
});

test("a count stays within one outage, even if another shard answers", async () => {
  const { limiter, clock, goDown, countAllowed } = await createNode({}, { cluster: true });
  await limiter.check(ada);
  await goDown("api", "a-key-of-the-same-shard");
  assert.equal(await countAllowed(), 10);

  clock.advanceMs(60 * MINUTE_MS);
  assert.equal((await limiter.check({ ...ada, key: "bob" })).source, "store");
  assert.equal(await countAllowed(), 0);
});

test("a block outlasts a stale count", async () => {
  const { limiter, goDown, flap, countAllowed } = await createNode();
  await goDown();
  await limiter.check({ ...ada, cost: 4 });
  await assert.rejects(limiter.block(ada, "1h"), { code: "STORE_UNAVAILABLE" });

  await flap(30);
  assert.equal((await limiter.check(ada)).limitName, "blocked");
  await flap(31);
  assert.equal(await countAllowed(), 10);
});

test("a permit outlasts a stale count", async () => {
  const limits = [yearly, concurrency({ limit: 1, ttl: "1h" })];
  const { goDown, flap, countAllowed } = await createNode({ limits });
  await goDown();
  assert.equal(await countAllowed(CALLS.reserve), 1);

  await flap(30);
  assert.equal(await countAllowed(CALLS.reserve), 0);
});

test("a count that only a settlement has made becomes stale too", async () => {
  const { limiter, goDown, flap, countAllowed } = await createNode();
  await goDown();
  await limiter.settle(await limiter.reserve({ ...ada, cost: 0 }), 10);
  assert.equal(await countAllowed(), 0);

  await flap(16);

  assert.equal(await countAllowed(), 10);
});
