// A limit of 0 under each coordination. The store contract tests it for each algorithm.

import assert from "node:assert/strict";
import { test } from "vitest";
import { type CheckRequest, type Limiter, slidingWindow, tokenBucket } from "../src/index.ts";
import { createGuardedLimiter, POLICIES } from "./coordination/central/guarded-limiter.ts";
import { createCluster } from "./coordination/gossip/quota-cluster.ts";

const images = (limit: number) =>
  slidingWindow({ name: "images", unit: "images", limit, window: "1m" });
const calls = tokenBucket({ name: "calls", capacity: 10_000, refill: "1000/s" });
const limits = [images(0), calls];
const request = (images: number) => ({ policy: "api", key: "k", cost: { images } });

const TEXT_ALLOWED = { allowed: true, limitName: "calls", nearLimit: false };
const IMAGE_DENIED = { allowed: false, limitName: "images", limit: 0, retryAfterMs: null };

/** Asserts that a request for an image is denied for good, and that one without images is allowed. */
async function expectOnlyText(limiter: Limiter) {
  assert.partialDeepStrictEqual(await limiter.check(request(1)), IMAGE_DENIED);
  const text = await limiter.check(request(0));
  assert.partialDeepStrictEqual(text, TEXT_ALLOWED);
}

for (const onStoreFailure of ["allow", "local", "share"] as const) {
  test(`a limit of 0 holds in an outage: ${onStoreFailure}`, async () => {
    const { limiter, goDown } = createGuardedLimiter({
      ...POLICIES,
      api: { limits, onStoreFailure },
    });
    await expectOnlyText(limiter);

    await goDown();
    await expectOnlyText(limiter);
    assert.partialDeepStrictEqual(await limiter.check({ ...request(1), key: "new" }), IMAGE_DENIED);
  });
}

for (const maxOvershoot of [0.25, 0.5]) {
  test(`hybrid decides other units in memory after a change to 0: maxOvershoot ${maxOvershoot}`, async () => {
    const { limiter, timer, warnings } = createGuardedLimiter({
      api: {
        limits,
        plans: { pro: [images(10_000), calls] },
        coordination: "hybrid",
        maxOvershoot,
      },
    });

    const check = async (asked: CheckRequest) => {
      const [decision] = await Promise.all([limiter.check(asked), timer.advanceMs(10)]);
      return decision;
    };

    for (let time = 0; time < 100; time += 1) await check({ ...request(1), plan: "pro" });
    assert.partialDeepStrictEqual(await check(request(1)), IMAGE_DENIED);

    // The credit of the old plan must be settled first.
    await timer.advanceMs(2_000);
    for (const key of ["k", "new"]) {
      let inMemory = 0;
      for (let time = 0; time < 200; time += 1) {
        const text = await check({ ...request(0), key });
        assert.partialDeepStrictEqual(text, TEXT_ALLOWED);
        if (text.source === "credit") inMemory += 1;
      }

      assert.ok(inMemory > 150, `${key}: ${inMemory}`);
      assert.partialDeepStrictEqual(await check({ ...request(1), key }), IMAGE_DENIED);
    }

    assert.deepEqual(warnings, []);
  });
}

test("a limit of 0 holds on each node under gossip", async () => {
  const cluster = await createCluster({ policies: { api: { limits } } });

  for (const { limiter } of cluster.nodes) {
    await expectOnlyText(limiter);
    await cluster.pass(2_000);
  }
});

test("no region rounds a limit of 0 up", async () => {
  const policies = { api: { limits, regions: { eu: 1, us: 2 } } };
  await expectOnlyText(createGuardedLimiter(policies, { region: "eu" }).limiter);
});
