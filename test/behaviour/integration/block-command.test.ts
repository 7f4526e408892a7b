// The command `block`, in memory and on Redis.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, tokenBucket } from "tidegate";
import { test } from "vitest";
import { ALGORITHMS } from "../traps/worlds.ts";
import { inEveryStore, partOf, policyOf } from "./every-store.ts";

const limits = [tokenBucket({ capacity: 5, refill: "1/m" })];
const api = policyOf(limits);
const BLOCKED = { allowed: false, limitName: "blocked", limit: 0 };

inEveryStore("block", ({ check, peek, run, pass }) => {
  const block = (ms: number) => run({ kind: "block", part: partOf(api), forUs: 1_000 * ms });

  test("a block denies every cost under any limits, and takes nothing", async () => {
    const { decision } = await block(4_000);
    assert.partialDeepStrictEqual(decision, { ...BLOCKED, retryAfterMs: 4_000 });

    await pass(1_000);
    const others = [
      ...ALGORITHMS.map(({ limitOf }) => limitOf(5)),
      concurrency({ limit: 5, ttl: "1m" }),
    ];
    for (const policy of [api, ...others.map((limit) => policyOf([limit]))]) {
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
    await block(4_000);
    await block(1_000);
    assert.equal((await check(api)).retryAfterMs, 4_000);

    await block(9_000);
    assert.equal((await check(api)).retryAfterMs, 9_000);

    await run({ kind: "reset", part: partOf(api) });
    assert.equal((await check(api)).allowed, true);
  });

  test("a limit that denies for longer decides the time to retry", async () => {
    await check(api, 5);
    await block(4_000);

    assert.partialDeepStrictEqual(await check(api), {
      allowed: false,
      limitName: "api",
      limit: 5,
      retryAfterMs: 60_000,
    });
  });

  test("a shadow policy only reports a block", async () => {
    await block(4_000);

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
    await block(4_000);
    const other = {
      policy: policyOf([fixedWindow({ limit: 1, window: "1h" })]),
      key: "o",
      cost: 1,
    };

    assert.equal((await run({ kind: "take", parts: [other, partOf(api, 1)] })).done, false);
    assert.equal((await run({ kind: "take", parts: [other] })).done, true);
  });

  test("a refund under an id is made once, even if its block ends in between", async () => {
    await check(api, 5);
    await block(10);
    const record = { id: "a", ttlUs: 60_000_000 };

    for (let time = 0; time < 2; time += 1) {
      await run({ kind: "give", part: partOf(api, 2), takenAt: Number.POSITIVE_INFINITY, record });
      await pass(10);
    }

    assert.equal((await peek(api)).remaining, 2);
  });
});
