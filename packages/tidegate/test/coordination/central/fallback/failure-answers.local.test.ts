// With `onStoreFailure: "local"`, each node applies the whole limit in its memory while the store is down. That count
// continues the store's, and takes refunds, resets and blocks.
//
// The limit is 10 an hour. The store reports five nodes, so a limit that was wrongly divided would show as 2.
// `goDown()` begins an outage, and `comeBack()` ends it.

import assert from "node:assert/strict";
import { fixedWindow, type PolicyOptions } from "tidegate";
import { resetInStore } from "tidegate/internal/service";
import { test } from "vitest";
import { allowedBy, brief, createGuardedLimiter, limits, POLICIES } from "../guarded-limiter.ts";

const HOUR_MS = 3_600_000;
const ada = { policy: "api", key: "ada" };

function createNode(options: Partial<PolicyOptions> = {}) {
  const api = { limits, onStoreFailure: "local", timeout: 50, ...options } as const;
  const node = createGuardedLimiter({ api, opener: POLICIES.opener }, { nodes: 5 });
  /** Sends twelve checks, which is more than the limit, and returns how many were allowed. */
  async function countAllowed() {
    let allowed = 0;
    for (let time = 0; time < 12; time += 1) {
      const decision = await node.limiter.check(ada);
      if (decision.allowed) allowed += 1;
    }
    return allowed;
  }
  return { ...node, countAllowed };
}

for (const coordination of ["central", "hybrid"] as const) {
  test(`${coordination}: a node has the whole limit once for all outages`, async () => {
    const { limiter, store, timer, goDown, comeBack, countAllowed } = createNode({ coordination });
    await timer.advanceMs(10_000);
    // Only the nodes of "hybrid" must be counted.
    if (coordination === "central") assert.deepEqual(store.calls, []);

    await goDown();
    assert.equal(await countAllowed(), 10);

    await comeBack();
    assert.partialDeepStrictEqual(await limiter.check(ada), { allowed: false, source: "store" });

    await timer.advanceMs(3_000);
    await goDown();
    assert.equal(await countAllowed(), 0);
  });

  test(`${coordination}: refund and reset change this node's count, and later the store's`, async () => {
    const { limiter, timer, goDown, comeBack, countAllowed } = createNode({ coordination });
    assert.equal(await countAllowed(), 10);

    await goDown();
    assert.equal(await countAllowed(), 0, "the store's denial holds");

    await limiter.reset(ada);
    assert.equal(await countAllowed(), 10);

    // The retry has the same id, so the 3 units are refunded only once.
    for (const attempt of ["first", "retry"]) {
      const refund = await limiter.refund({ ...ada, cost: 3 }, { id: "r" });
      assert.deepEqual(brief(refund), allowedBy("fallback", { remaining: 3 }), attempt);
    }
    assert.equal((await limiter.check(ada)).remaining, 2);

    // This reset does not make do with memory, and changes nothing.
    await assert.rejects(resetInStore(limiter, ada), { code: "STORE_UNAVAILABLE" });
    await comeBack();
    await timer.advanceMs(500);
    assert.partialDeepStrictEqual(await limiter.peek(ada), { remaining: 2, source: "store" });
  });

  test(`${coordination}: a refund in an outage gives a denied key just those units`, async () => {
    const { limiter, goDown, countAllowed } = createNode({ coordination });
    assert.equal(await countAllowed(), 10);

    await goDown();
    await limiter.refund(ada);

    assert.equal(await countAllowed(), 1);
  });
}

test("a block that missed the store ends when the store allows the key", async () => {
  const { limiter, goDown, comeBack, countAllowed } = createNode();

  await goDown();
  await assert.rejects(limiter.block(ada, "1h"), { code: "STORE_UNAVAILABLE" });
  assert.equal(await countAllowed(), 0);

  await comeBack();
  await limiter.check(ada);
  await goDown();
  assert.equal((await limiter.check(ada)).allowed, true);
});

const logins = fixedWindow({ name: "tries", limit: 5, window: "1m" });
const tokens = fixedWindow({ name: "tokens", unit: "tokens", limit: 100, window: "1s" });

for (const policyLimits of [[logins], [logins, tokens]]) {
  const unitCount = policyLimits.length;

  test(`an outage's block is gone in the next, if the store has allowed the key: ${unitCount} units`, async () => {
    const { limiter, clock, goDown, comeBack, countAllowed } = createNode({
      limits: policyLimits,
      blockFor: "1h",
    });

    await goDown();
    assert.equal(await countAllowed(), 5);
    assert.equal((await limiter.check(ada)).retryAfterMs, HOUR_MS);

    await comeBack();
    clock.advanceMs(60_000);
    assert.equal((await limiter.check(ada)).allowed, true);

    await goDown();
    assert.equal(await countAllowed(), 4);
    assert.equal((await limiter.check(ada)).retryAfterMs, HOUR_MS, "a new excess blocks again");
  });
}

test("the answer to an earlier check ends no block", async () => {
  const { limiter, store, timer, goDown, countAllowed } = createNode();
  store.set("hung");

  // The store allows this check, but it was sent before the block began.
  const earlier = limiter.check(ada);
  await timer.advanceMs(1);
  const block = limiter.block(ada, "1h");

  store.thaw();
  await Promise.all([earlier, block]);
  await goDown();

  assert.equal(await countAllowed(), 0);
});
