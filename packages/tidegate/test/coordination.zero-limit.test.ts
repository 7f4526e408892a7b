// A limit of 0 forbids a unit altogether. Shares, credit, gossip and regions all divide limits, and none may round 0 up
// to 1. The store contract tests the same for each algorithm.
//
// The policy allows no images, and plenty of calls. A request for an image must be denied for good, while a "text"
// request, which has none, is allowed.

import assert from "node:assert/strict";
import { test } from "vitest";
import { type CheckRequest, type Limiter, slidingWindow, tokenBucket } from "../src/index.ts";
import { createGuardedLimiter, POLICIES } from "./coordination/central/guarded-limiter.ts";
import { createCluster } from "./coordination/gossip/quota-cluster.ts";

const imageLimit = (limit: number) =>
  slidingWindow({ name: "images", unit: "images", limit, window: "1m" });
const callLimit = tokenBucket({ name: "calls", capacity: 10_000, refill: "1000/s" });
const limits = [imageLimit(0), callLimit];
const IMAGE_REQUEST = { policy: "api", key: "k", cost: { images: 1 } };
const TEXT_REQUEST = { policy: "api", key: "k", cost: { images: 0 } };

const TEXT_ALLOWED = { allowed: true, limitName: "calls", nearLimit: false };
const IMAGE_DENIED = { allowed: false, limitName: "images", limit: 0, retryAfterMs: null };

/** Asserts that a request for an image is denied for good, and that one without images is allowed. */
async function expectOnlyText(limiter: Limiter) {
  assert.partialDeepStrictEqual(await limiter.check(IMAGE_REQUEST), IMAGE_DENIED);
  const text = await limiter.check(TEXT_REQUEST);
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
    assert.partialDeepStrictEqual(
      await limiter.check({ ...IMAGE_REQUEST, key: "new" }),
      IMAGE_DENIED,
    );
  });
}

for (const maxOvershoot of [0.25, 0.5]) {
  test(`hybrid decides other units in memory after a change to 0: maxOvershoot ${maxOvershoot}`, async () => {
    const { limiter, timer, warnings } = createGuardedLimiter({
      api: {
        limits,
        plans: { pro: [imageLimit(10_000), callLimit] },
        coordination: "hybrid",
        maxOvershoot,
      },
    });

    /** Checks, and lets 10 ms pass, in which the node can fetch credit: units that it may allow without the store. */
    const check = async (request: CheckRequest) => {
      const [decision] = await Promise.all([limiter.check(request), timer.advanceMs(10)]);
      return decision;
    };

    // The key gets credit for images under the plan "pro", and then loses that plan.
    for (let time = 0; time < 100; time += 1) await check({ ...IMAGE_REQUEST, plan: "pro" });
    assert.partialDeepStrictEqual(await check(IMAGE_REQUEST), IMAGE_DENIED);

    // The credit of the old plan must be settled first.
    await timer.advanceMs(2_000);
    for (const key of ["k", "new"]) {
      let fromCredit = 0;
      for (let time = 0; time < 200; time += 1) {
        const text = await check({ ...TEXT_REQUEST, key });
        assert.partialDeepStrictEqual(text, TEXT_ALLOWED);
        if (text.source === "credit") fromCredit += 1;
      }

      assert.ok(fromCredit > 150, `${key}: ${fromCredit}`);
      assert.partialDeepStrictEqual(await check({ ...IMAGE_REQUEST, key }), IMAGE_DENIED);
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
