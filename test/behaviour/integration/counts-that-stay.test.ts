// A peek changes nothing, and a count stays until it expires by itself, whichever limits are in force meanwhile.
// The tests use one key under changing policies, in memory and on Redis, on a manual clock. A limit is
// "absent" while the policy in force lacks it. A "choice" is the plan or the limits that a request chose, which the
// store remembers. test/README.md lists the numbered traps.

import assert from "node:assert/strict";
import { calendarWindow, concurrency, fixedWindow, slidingLog, tokenBucket } from "tidegate";
import { test } from "vitest";
import type { Policy } from "../../../packages/tidegate/src/policy/policy.ts";
import { withChoice } from "../../../packages/tidegate/test/support/with-choice.ts";
import { ALGORITHMS } from "../traps/worlds.ts";
import { inEveryStore, partOf, policyOf } from "./every-store.ts";

const DAY_MS = 86_400_000;
const fast = policyOf([tokenBucket({ capacity: 100, refill: "100/s" })]);
const throttle = policyOf([tokenBucket({ capacity: 3, refill: "1/d" })]);
const burst = tokenBucket({ name: "burst", capacity: 300, refill: "10/s" });
const daily = calendarWindow({ name: "daily", limit: 1_000, per: "day" });

inEveryStore("peeks", ({ check, peek, run, pass }) => {
  test("trap 33: a peek under a faster limit does not refill the count", async () => {
    await check(throttle, 3);

    for (const read of [() => peek(fast), () => check(fast, 0)]) {
      assert.equal((await read()).remaining, 100 - 3);
      await pass(5_000);
      assert.equal((await read()).remaining, 100 - 3, "the first peek has converted nothing");
    }

    assert.equal((await check(throttle)).retryAfterMs, DAY_MS - 10_000);
  });

  for (const { name, limitOf, overMs } of ALGORITHMS) {
    test(`a peek drops no expired units: ${name}`, async () => {
      const policy = policyOf([limitOf(3)]);
      await check(policy, 3);

      await pass(overMs);
      assert.equal((await peek(policy)).remaining, 3);

      await pass(-overMs);
      assert.equal((await check(policy)).allowed, false);
    });
  }

  test("usage names the choice of the last check", async () => {
    const chosen = async (policy: Policy) =>
      (await run({ kind: "usage", part: partOf(policy) })).usage!.chosen;
    // Limits of a request, with characters that the store might take for separators.
    const choice = '[{"name":"a=b;c|d@e","refill":"1/d, 100% !"}]';
    const [custom, pro] = [withChoice(throttle, choice), withChoice(fast, "pro")];

    await check(custom, 2);
    assert.equal(await chosen(fast), choice);
    assert.equal(await chosen(throttle), choice, "under the same rules");
    assert.equal(await chosen(pro), choice, "also if it has a choice of its own");

    await check(pro, 0);
    await run({ kind: "give", part: partOf(fast, 1), takenAt: Number.POSITIVE_INFINITY });
    assert.equal(await chosen(fast), choice, "neither asks for units");

    assert.equal((await check(pro, 101)).allowed, false);
    assert.equal(await chosen(throttle), "pro");

    await check(fast);
    assert.equal(await chosen(fast), "");
  });
});

inEveryStore("absent limits", ({ check, peek, run, pass }) => {
  /** Returns the remaining units of each limit, in the policy's order. */
  const remainingOf = async (policy: Policy) => {
    const { limits } = await peek(policy);
    return limits!.map(({ remaining }) => remaining);
  };

  test("trap 34: an override and its undo keep a quota, until it expires or is reset", async () => {
    const policy = policyOf([burst, daily]);
    const override = policyOf([tokenBucket({ capacity: 500, refill: "50/s" })]);

    // The override lacks the daily quota, which keeps its count.
    await check(policy, 200);
    await check(override);
    await pass(60_000);
    assert.deepEqual(await remainingOf(policy), [300, 1_000 - 200]);

    // The quota expires while it is absent.
    await check(policy);
    await check(override);
    await pass(DAY_MS);
    assert.deepEqual(await remainingOf(policy), [300, 1_000]);

    // A reset under the override clears it too.
    await check(policy, 200);
    await check(override);
    await run({ kind: "reset", part: partOf(override) });
    assert.deepEqual(await remainingOf(policy), [300, 1_000]);
  });

  test("trap 26: counts follow their names, and other names start unused", async () => {
    const minute = fixedWindow({ name: "minute", limit: 50, window: "1m" });
    await check(policyOf([daily]), 40);
    assert.deepEqual(await remainingOf(policyOf([minute, daily])), [50, 1_000 - 40]);

    assert.equal((await check(policyOf([minute]))).remaining, 49);

    const lowered = { ...daily, limit: 100 };
    assert.deepEqual(
      await remainingOf(policyOf([minute, lowered])),
      [49, 100 - 40],
      "an absent name",
    );
  });

  test("beside other limits, a bucket that gains a name keeps its count only at the same rate", async () => {
    const unnamed = tokenBucket({ capacity: 10, refill: "3/s" });
    const namedAt = (refill: string) => tokenBucket({ name: "burst", capacity: 10, refill });

    await check(policyOf([unnamed, daily]), 6);

    assert.deepEqual(await remainingOf(policyOf([namedAt("3/s"), daily])), [10 - 6, 1_000 - 6]);
    assert.deepEqual(await remainingOf(policyOf([namedAt("7/s"), daily])), [10, 1_000 - 6]);
  });

  for (const { name, limitOf } of ALGORITHMS) {
    test(`a change to a faster limit and back does not shorten the wait: ${name}`, async () => {
      // Under one name, a faster bucket only has new numbers, so it refills the same count.
      for (const named of name.endsWith("bucket") ? [{}] : [{}, { name: "quota" }]) {
        const slow = policyOf([{ ...limitOf(3), ...named }]);
        await run({ kind: "reset", part: partOf(slow) });
        await check(slow, 3);
        const { retryAfterMs } = await check(slow);

        for (const other of [slidingLog({ limit: 9, window: "1s" }), { ...burst, name: undefined }])
          await check(policyOf([{ ...other, ...named }]));
        await pass(2_000);

        assert.equal((await check(slow)).retryAfterMs, retryAfterMs! - 2_000);
      }
    });
  }

  test("permits stay held while their limit is absent, and can be released", async () => {
    const jobs = policyOf([concurrency({ name: "jobs", limit: 5, ttl: "1h" })]);
    // A single limit in its place would be the same one with a new name.
    const other = policyOf(["x", "y"].map((name) => concurrency({ name, limit: 5, ttl: "1h" })));
    for (const permit of ["a", "b"]) await run({ kind: "take", parts: [partOf(jobs, 2)], permit });
    await run({ kind: "take", parts: [partOf(other, 1)], permit: "c" });

    assert.deepEqual(await remainingOf(jobs), [5 - 2 - 2]);

    assert.ok((await run({ kind: "settle", parts: [partOf(other)], id: "a" })).done);
    assert.deepEqual(await remainingOf(jobs), [5 - 2]);
  });

  const reserve = (policy: Policy, { cost, id = "r" }: { cost: number; id?: string }) => {
    const record = { id, ttlUs: 3_600_000_000 };
    return run({ kind: "take", parts: [partOf(policy, cost)], record, receiptUs: record.ttlUs });
  };
  const settle = (policy: Policy, { used, id = "r" }: { used: number; id?: string }) => {
    return run({ kind: "settle", parts: [{ ...partOf(policy), used }], id });
  };

  test("a settlement after a change gives back to the limits that it was taken from", async () => {
    const hourly = fixedWindow({ name: "hourly", limit: 500, window: "1h" });
    const after = policyOf([hourly, daily, burst]);
    await reserve(policyOf([burst, daily]), { cost: 200 });

    await check(after, 50);
    await settle(after, { used: 20 });

    assert.deepEqual(await remainingOf(after), [500 - 50, 1_000 - 50 - 20, 300 - 50 - 20]);
  });

  test("a settlement after an undo frees no units from before the change", async () => {
    const quota = (window: string) => policyOf([fixedWindow({ name: "quota", limit: 10, window })]);
    await check(quota("1d"), 8);
    await check(quota("1s"), 1);
    await pass(2_000);

    await reserve(quota("1s"), { cost: 8 });
    await settle(quota("1d"), { used: 0 });

    assert.deepEqual(await remainingOf(quota("1d")), [10 - 8]);
  });

  test("a settlement returns no refilled units to a bucket that was absent meanwhile", async () => {
    const withBucket = policyOf([daily, burst]);
    const withoutBucket = policyOf([daily]);
    await reserve(withBucket, { cost: 200, id: "earlier" });
    await settle(withBucket, { used: 0, id: "earlier" });

    // While this reservation is open, another one gives units back under a policy without the bucket.
    await reserve(withBucket, { cost: 100, id: "open" });
    await reserve(withoutBucket, { cost: 2, id: "other" });
    await settle(withoutBucket, { used: 1, id: "other" });

    // The bucket refills the 100 units, and is then emptied. They must not come back a second time.
    await pass(10_000);
    await check(withBucket, 300);
    await settle(withBucket, { used: 0, id: "open" });

    const [, burstLeft] = await remainingOf(withBucket);
    assert.equal(burstLeft, 0);
  });

  test("a caller who varies limits cannot push a count out, before or after it", async () => {
    const checkFortyWindows = async (name: string) => {
      for (let days = 10; days < 50; days += 1)
        await check(policyOf([slidingLog({ name, limit: 1, window: `${days}d` })]));
    };

    await checkFortyWindows("before");
    await check(policyOf([daily]), 999);
    await checkFortyWindows("after");

    await pass(DAY_MS / 2);
    assert.equal((await check(policyOf([daily]))).allowed, false);

    await pass(100 * DAY_MS);
    assert.deepEqual(await remainingOf(policyOf([daily])), [1_000]);
  });

  test("a bucket whose rate changes all the time still refills", async () => {
    const bucketAt = (rate: number) => {
      return policyOf([tokenBucket({ capacity: 1_000, refill: `${rate}/m` })]);
    };
    await check(bucketAt(600), 1_000);

    for (let second = 1; second < 60; second += 1) {
      await pass(1_000);
      await check(bucketAt(600 + second));
    }

    // 59 seconds refill about 620 units, and the checks have taken 59.
    const { remaining } = await peek(bucketAt(660));
    assert.ok(remaining > 400 && remaining < 600, `${remaining} units`);
  });
});
