// Lists of requests while the shared store is down. Each part is decided by its own failure policy, and a denied list
// takes nothing from any part.
//
// Each policy is named after its `onStoreFailure`, and allows 10 units an hour. Two nodes share the store, so a share
// is 5. The first probe follows 50 ms after `goDown()` has opened the circuit.

import assert from "node:assert/strict";
import { concurrency } from "tidegate";
import { test } from "vitest";
import {
  allowedBy,
  brief,
  createGuardedLimiter,
  deniedBy,
  limits,
  POLICIES,
  startGuardedLimiter,
} from "./guarded-limiter.ts";

test("several policies together: each uses its own failure policy, and one denial takes nothing", async () => {
  const { limiter, goDown } = await startGuardedLimiter();
  await goDown();
  const checkList = async (costByPolicy: Record<string, number>) => {
    const list = Object.entries(costByPolicy).map(([policy, cost]) => ({ policy, key: "k", cost }));
    return brief(await limiter.check(list));
  };

  // This list takes 2 of the share of 5. All later ones are denied, and leave the other 3 alone.
  assert.deepEqual(
    await checkList({ allow: 1, share: 2 }),
    allowedBy("fallback", { remaining: 3 }),
  );
  assert.deepEqual(
    await checkList({ share: 1, deny: 1 }),
    deniedBy("fail-closed", { remaining: 0, retryAfterMs: 50 }),
  );
  assert.deepEqual(
    await checkList({ share: 1, allow: 11 }),
    deniedBy("fail-open", { remaining: 10, retryAfterMs: null }),
  );
  assert.deepEqual(
    await checkList({ share: 11, deny: 1 }),
    deniedBy("fallback", { remaining: 3, retryAfterMs: null }),
  );
  assert.deepEqual(
    await checkList({ share: 4 }),
    deniedBy("fallback", { remaining: 3, retryAfterMs: 3_600_000 }),
  );
  assert.equal((await limiter.peek({ policy: "share", key: "k" })).remaining, 3);
});

test("units of a local policy are refunded if another policy denies", async () => {
  const { limiter, goDown, comeBack } = await startGuardedLimiter({
    ...POLICIES,
    inMemory: { limits, coordination: "local" },
  });
  await goDown();
  const request = (policy: string) => ({ policy, key: "k" });
  const peekRemaining = async () =>
    (await limiter.peek({ ...request("inMemory"), cost: 0 })).remaining;

  assert.equal((await limiter.check([request("inMemory"), request("allow")])).allowed, true);
  assert.equal(await peekRemaining(), 9);

  assert.equal((await limiter.check([request("inMemory"), request("deny")])).allowed, false);
  assert.equal(await peekRemaining(), 9);

  await limiter.check({ ...request("inMemory"), cost: 9 });
  assert.equal((await limiter.check([request("inMemory"), request("share")])).allowed, false);
  const share = await limiter.peek({ ...request("share"), cost: 0 });
  assert.partialDeepStrictEqual(share, { remaining: 5, source: "fallback" });

  await comeBack();
  assert.equal((await limiter.check([request("inMemory"), request("share")])).allowed, false);
  assert.equal((await limiter.peek({ ...request("share"), cost: 0 })).remaining, 10);
});

test("a list of share and other policies is settled in the fallback memory", async () => {
  const { limiter, goDown } = createGuardedLimiter({
    ...POLICIES,
    "job-share": { limits: [concurrency({ limit: 4, ttl: "1m" })], onStoreFailure: "share" },
  });
  await goDown();
  const requests = ["allow", "share", "job-share"].map((policy) => ({ policy, key: "m", cost: 2 }));
  const reservation = await limiter.reserve(requests);

  assert.equal(await limiter.extend(reservation), true);
  const { settled: isSettled, parts } = await limiter.settle(reservation, 1);
  const used = parts!.map((decision) => decision!.limit - decision!.remaining);
  assert.equal(isSettled, true);

  // "allow" counts nothing, "share" keeps the true cost of 1, and the permits are released.
  assert.deepEqual(used, [0, 1, 0]);
});
