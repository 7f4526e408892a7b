// The store's commands take, settle and extend, in memory and on Redis, for lists whose parts hold units and permits. A
// take with a `record` is a reservation: its costs are estimates, which a settlement replaces within 30 s. Most tests
// reserve ESTIMATE, which leaves 1 of 2 permits, 60 of 100 tokens and 40 of 50 in money. A permit lasts 10 s, unless it
// is extended.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type Limit, tokenBucket } from "tidegate";
import { test } from "vitest";
import type { Outcome, Part } from "../../../packages/tidegate/src/ports/store.ts";
import { inEveryStore, partOf, policyOf } from "./every-store.ts";

/** Returns the policy that the store sees for one unit of the policy "api". */
const unitPolicy = (name: string, limit: Limit) => {
  const policy = policyOf([limit]);
  return { ...policy, name: `api/${name}`, identity: `${policy.identity}/${name}` };
};
const jobs = policyOf([concurrency({ limit: 2, ttl: "10s" })]);
const tokens = unitPolicy("tokens", tokenBucket({ capacity: 100, refill: "1/h" }));
const money = unitPolicy("money", fixedWindow({ limit: 50, window: "1d" }));
const ESTIMATE = [partOf(jobs, 1), partOf(tokens, 40), partOf(money, 10)];
const TTL_US = 30_000_000;
/** Returns the remaining units of each part, in the command's order. */
const remainingOf = ({ decisions }: Outcome) => decisions.map((decision) => decision?.remaining);

inEveryStore("settle", ({ run, pass }) => {
  const reserve = (parts: Part[], id = "r") => {
    return run({
      kind: "take",
      parts,
      record: { id, ttlUs: TTL_US },
      permit: id,
      receiptUs: TTL_US,
    });
  };
  /** Settles each part to its cost, unless it is kept. */
  const settle = (parts: Part[], id = "r") =>
    run({ kind: "settle", parts: parts.map((part) => ({ used: part.cost, ...part })), id });
  const keepEstimate = (part: Part) => ({ ...part, used: undefined });

  test("one settlement sets all costs and releases the permit, once", async () => {
    assert.deepEqual(remainingOf(await reserve(ESTIMATE)), [1, 60, 40]);

    // The second settlement, to 0 tokens, must change nothing.
    for (const used of [15, 0]) {
      const outcome = await settle([
        keepEstimate(partOf(jobs, 1)),
        partOf(tokens, used),
        partOf(money, 30),
      ]);
      assert.equal(outcome.done, true);
      assert.deepEqual(remainingOf(outcome), [2, 100 - 15, 50 - 30]);
    }
  });

  test("parts are matched by name; missing and kept ones keep their estimate", async () => {
    const other = { ...partOf(money, 5), key: "other" };
    await reserve([other, ...ESTIMATE]);

    // This part was not reserved, so it is not charged.
    const added = partOf(unitPolicy("images", fixedWindow({ limit: 9, window: "1d" })), 4);
    const outcome = await settle([added, keepEstimate(partOf(money, 7)), { ...other, cost: 1 }]);

    assert.equal(outcome.done, true);
    assert.deepEqual(remainingOf(outcome), [9, 50 - 10, 50 - 1]);
    assert.deepEqual(remainingOf(await settle([partOf(tokens, 0), other])), [60, 49]);
  });

  test("an estimate of 0 can be settled, and holds no permit", async () => {
    assert.deepEqual(remainingOf(await reserve([partOf(jobs, 0), partOf(tokens, 0)])), [2, 100]);
    assert.deepEqual(remainingOf(await settle([partOf(tokens, 7)])), [100 - 7]);
  });

  test("after the record has ended, the estimate stays and nothing is done", async () => {
    await reserve(ESTIMATE);
    await pass(30_000);

    const outcome = await settle(ESTIMATE.map((part) => ({ ...part, cost: 0 })));

    assert.equal(outcome.done, false);
    assert.deepEqual(remainingOf(outcome), [2, 60, 40]);
  });

  test("2,048 parts are taken and settled as one", async () => {
    const parts = Array.from({ length: 2_048 }, (_, index) => ({
      ...ESTIMATE[index % 3]!,
      key: `${index}`,
    }));
    assert.equal((await reserve(parts)).done, true);

    const outcome = await settle(parts.map((part) => ({ ...part, cost: 1 })).reverse());
    assert.deepEqual(new Set(remainingOf(outcome)), new Set([2, 99, 49]));
  });

  test("a retry is allowed while its permit lasts, and denied after it", async () => {
    await reserve(ESTIMATE);

    await pass(4_000);
    const again = await reserve(ESTIMATE);
    assert.equal(again.done, true);
    assert.deepEqual(again.held, { units: 1, leftUs: 6_000_000 });

    await pass(6_000);
    const late = await reserve(ESTIMATE);
    assert.equal(late.done, false);
    assert.equal(late.decision.retryAfterMs, 20_000, "the rest of the record's 30 s");
    assert.deepEqual(remainingOf(late), [2, 60, 40]);
  });
});

inEveryStore("extend", ({ run, pass }) => {
  const record = { id: "r", ttlUs: TTL_US };
  const reserve = (parts: Part[]) =>
    run({ kind: "take", parts, record, permit: "r", receiptUs: TTL_US });
  const extend = async (parts: Part[]) => (await run({ kind: "extend", parts, id: "r" })).done;

  test("an extension keeps the record and the permit, until the settlement", async () => {
    await reserve(ESTIMATE);

    // 45 s in all, which is longer than both the permit and the record would last.
    for (let time = 0; time < 5; time += 1) {
      await pass(9_000);
      assert.equal(await extend(ESTIMATE), true);
    }

    const outcome = await run({
      kind: "settle",
      parts: [{ ...partOf(tokens, 1), used: 1 }],
      id: "r",
    });
    assert.deepEqual(remainingOf(outcome), [99]);
    assert.equal(await extend(ESTIMATE), false);
  });

  test("an extended reservation can still be settled after its hold has ended", async () => {
    const parts = [partOf(tokens, 40)];
    await run({ kind: "take", parts, record: { ...record, holds: true }, receiptUs: TTL_US });
    assert.equal(await extend(parts), true);
    await pass(60_000);

    const outcome = await run({ kind: "settle", parts: [{ ...parts[0]!, used: 70 }], id: "r" });

    assert.equal(outcome.done, true);
    assert.deepEqual(remainingOf(outcome), [100 - 70]);
  });

  test("it fails if the permit is lost", async () => {
    await reserve(ESTIMATE);
    await pass(10_000);

    assert.equal(await extend(ESTIMATE), false);
    assert.equal(await extend(ESTIMATE.slice(1)), true, "the parts without the permit");
  });

  test("permits alone need no record, but every part must hold its own", async () => {
    const parts = [partOf(jobs, 1), { ...partOf(jobs, 1), key: "other" }];
    await run({ kind: "take", parts, permit: "r" });

    assert.equal(await extend(parts), true);
    assert.equal(await extend([...parts, partOf(tokens, 40)]), false, "tokens need a record");

    await run({ kind: "settle", parts: parts.slice(1), id: "r" });
    assert.equal(await extend(parts), false);
  });
});

inEveryStore("take", ({ run }) => {
  test("without a permit, a concurrency limit must have room, but gives nothing", async () => {
    assert.deepEqual(remainingOf(await run({ kind: "take", parts: ESTIMATE })), [2, 60, 40]);

    await run({ kind: "take", parts: [partOf(jobs, 2)], permit: "p" });
    const denied = await run({ kind: "take", parts: ESTIMATE });
    assert.equal(denied.done, false);
    assert.deepEqual(remainingOf(denied), [0, 60, 40]);
  });

  test("with chargeDenied, all parts of a denied list are charged", async () => {
    const parts = [partOf(tokens, 30), partOf(money, 40)];
    await run({ kind: "take", parts, chargeDenied: true });

    const denied = await run({ kind: "take", parts, chargeDenied: true });
    assert.equal(denied.done, false);
    assert.deepEqual(remainingOf(denied), [40, 0]);
  });
});
