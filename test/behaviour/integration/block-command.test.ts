// The store's command `block`, in memory and on Redis. It denies a key for a given time, whatever its limits say, and
// leaves its counts as they are. A "part" is a policy, a key and a cost; `take` charges a list of parts, all or
// nothing, and `give` refunds one. The usual policy is a bucket of 5 that gains one unit a minute.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, tokenBucket } from "tidegate";
import { test } from "vitest";
import { ALGORITHMS } from "../traps/worlds.ts";
import { inEveryStore, partOf, policyOf } from "./every-store.ts";

const limits = [tokenBucket({ capacity: 5, refill: "1/m" })];
const api = policyOf(limits);
const BLOCKED = { allowed: false, limitName: "blocked", limit: 0 };

inEveryStore("block", ({ check, peek, run, pass }) => {
  const blockForMs = (ms: number) => run({ kind: "block", part: partOf(api), forUs: 1_000 * ms });

  test("a block denies every cost under any limits, and takes nothing", async () => {
    const { decision } = await blockForMs(4_000);
    assert.partialDeepStrictEqual(decision, { ...BLOCKED, retryAfterMs: 4_000 });

    await pass(1_000);
    const otherLimits = [
      ...ALGORITHMS.map(({ limitOf }) => limitOf(5)),
      concurrency({ limit: 5, ttl: "1m" }),
    ];
    for (const policy of [api, ...otherLimits.map((limit) => policyOf([limit]))]) {
      const take = await run({ kind: "take", parts: [partOf(policy, 1)] });
      const decisions = [
        await check(policy),
        await check(policy, 0),
        await peek(policy),
        take.decision,
      ];
      for (const decision of decisions) {
        assert.partialDeepStrictEqual(decision, { ...BLOCKED, retryAfterMs: 3_000 }, policy.rules);
      }
    }

    await pass(3_000);
    assert.equal((await check(api)).remaining, 4);
  });

  test("a longer block stays, and a reset ends it", async () => {
    await blockForMs(4_000);
    await blockForMs(1_000);
    assert.equal((await check(api)).retryAfterMs, 4_000);

    await blockForMs(9_000);
    assert.equal((await check(api)).retryAfterMs, 9_000);

    await run({ kind: "reset", part: partOf(api) });
    assert.equal((await check(api)).allowed, true);
  });

  test("a limit that denies for longer decides the time to retry", async () => {
    await check(api, 5);
    await blockForMs(4_000);

    assert.partialDeepStrictEqual(await check(api), {
      allowed: false,
      limitName: "api",
      limit: 5,
      retryAfterMs: 60_000,
    });
  });

  test("a shadow policy only reports a block", async () => {
    await blockForMs(4_000);

    const decision = await check(policyOf(limits, { shadow: true }));

    assert.partialDeepStrictEqual(decision, {
      allowed: true,
      limitName: "blocked",
      limit: 0,
      retryAfterMs: 0,
      shadow: true,
    });
  });

  test("a blocked key takes nothing from the other keys of a list", async () => {
    await blockForMs(4_000);
    const unblocked = {
      policy: policyOf([fixedWindow({ limit: 1, window: "1h" })]),
      key: "o",
      cost: 1,
    };

    assert.equal((await run({ kind: "take", parts: [unblocked, partOf(api, 1)] })).done, false);
    assert.equal((await run({ kind: "take", parts: [unblocked] })).done, true);
  });

  test("a refund under an id is made once, even if its block ends in between", async () => {
    await check(api, 5);
    await blockForMs(10);
    const record = { id: "a", ttlUs: 60_000_000 };

    // The same refund of 2 units is sent during the block, and again after it.
    for (let attempt = 0; attempt < 2; attempt += 1) {
      await run({ kind: "give", part: partOf(api, 2), takenAt: Number.POSITIVE_INFINITY, record });
      await pass(10);
    }

    assert.equal((await peek(api)).remaining, 2);
  });
});
