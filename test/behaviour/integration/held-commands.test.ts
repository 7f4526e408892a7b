// The commands take, settle and extend for lists with units and permits, in memory and on Redis.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type Limit, tokenBucket } from "tidegate";
import { test } from "vitest";
import type { Outcome, Part } from "../../../packages/tidegate/src/ports/store.ts";
import { inEveryStore, partOf, policyOf } from "./every-store.ts";

const unit = (name: string, limit: Limit) => {
  const policy = policyOf([limit]);
  return { ...policy, name: `api/${name}`, identity: `${policy.identity}/${name}` };
};
const jobs = policyOf([concurrency({ limit: 2, ttl: "10s" })]);
const tokens = unit("tokens", tokenBucket({ capacity: 100, refill: "1/h" }));
const money = unit("money", fixedWindow({ limit: 50, window: "1d" }));
const ALL = [partOf(jobs, 1), partOf(tokens, 40), partOf(money, 10)];
const TTL_US = 30_000_000;
const lefts = ({ decisions }: Outcome) => decisions.map((one) => one?.remaining);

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
  const kept = (part: Part) => ({ ...part, used: undefined });

  test("one settlement sets all costs and releases the permit, once", async () => {
    assert.deepEqual(lefts(await reserve(ALL)), [1, 60, 40]);
    for (const used of [15, 0]) {
      const outcome = await settle([
        kept(partOf(jobs, 1)),
        partOf(tokens, used),
        partOf(money, 30),
      ]);
      assert.deepEqual([outcome.done, lefts(outcome)], [true, [2, 85, 20]]);
    }
  });

  test("parts are matched by name; missing and kept ones keep their estimate", async () => {
    const other = { ...partOf(money, 5), key: "other" };
    await reserve([other, ...ALL]);
    const added = partOf(unit("images", fixedWindow({ limit: 9, window: "1d" })), 4);
    const outcome = await settle([added, kept(partOf(money, 7)), { ...other, cost: 1 }]);
    assert.deepEqual([outcome.done, lefts(outcome)], [true, [9, 40, 49]]);
    assert.deepEqual(lefts(await settle([partOf(tokens, 0), other])), [60, 49]);
  });

  test("an estimate of 0 can be settled, and holds no permit", async () => {
    assert.deepEqual(lefts(await reserve([partOf(jobs, 0), partOf(tokens, 0)])), [2, 100]);
    assert.deepEqual(lefts(await settle([partOf(tokens, 7)])), [93]);
  });

  test("after the record has ended, the estimate stays and nothing is done", async () => {
    await reserve(ALL);
    await pass(30_000);
    const outcome = await settle(ALL.map((part) => ({ ...part, cost: 0 })));
    assert.deepEqual([outcome.done, lefts(outcome)], [false, [2, 60, 40]]);
  });

  test("2,048 parts are taken and settled as one", async () => {
    const parts = Array.from({ length: 2_048 }, (_, index) => ({
      ...ALL[index % 3]!,
      key: `${index}`,
    }));
    assert.equal((await reserve(parts)).done, true);
    const outcome = await settle(parts.map((part) => ({ ...part, cost: 1 })).reverse());
    assert.deepEqual(new Set(lefts(outcome)), new Set([2, 99, 49]));
  });

  test("a retry is allowed while its permit lasts, and denied after it", async () => {
    await reserve(ALL);
    await pass(4_000);
    const again = await reserve(ALL);
    assert.deepEqual([again.done, again.held], [true, { units: 1, leftUs: 6_000_000 }]);
    await pass(6_000);
    const late = await reserve(ALL);
    assert.deepEqual(
      [late.done, late.decision.retryAfterMs, lefts(late)],
      [false, 20_000, [2, 60, 40]],
    );
  });
});

inEveryStore("extend", ({ run, pass }) => {
  const record = { id: "r", ttlUs: TTL_US };
  const reserve = (parts: Part[]) =>
    run({ kind: "take", parts, record, permit: "r", receiptUs: TTL_US });
  const extend = async (parts: Part[]) => (await run({ kind: "extend", parts, id: "r" })).done;

  test("an extension keeps the record and the permit, until the settlement", async () => {
    await reserve(ALL);
    for (let time = 0; time < 5; time += 1) {
      await pass(9_000);
      assert.equal(await extend(ALL), true);
    }
    const outcome = await run({
      kind: "settle",
      parts: [{ ...partOf(tokens, 1), used: 1 }],
      id: "r",
    });
    assert.deepEqual([lefts(outcome), await extend(ALL)], [[99], false]);
  });

  test("it fails if the permit is lost", async () => {
    await reserve(ALL);
    await pass(10_000);
    assert.deepEqual([await extend(ALL), await extend(ALL.slice(1))], [false, true]);
  });

  test("permits alone need no record, but every part must hold its own", async () => {
    const parts = [partOf(jobs, 1), { ...partOf(jobs, 1), key: "other" }];
    await run({ kind: "take", parts, permit: "r" });
    assert.deepEqual([await extend(parts), await extend([...parts, ALL[1]!])], [true, false]);
    await run({ kind: "settle", parts: parts.slice(1), id: "r" });
    assert.equal(await extend(parts), false);
  });
});

inEveryStore("take", ({ run }) => {
  test("without a permit, a concurrency limit must have room, but gives nothing", async () => {
    assert.deepEqual(lefts(await run({ kind: "take", parts: ALL })), [2, 60, 40]);
    await run({ kind: "take", parts: [partOf(jobs, 2)], permit: "p" });
    const denied = await run({ kind: "take", parts: ALL });
    assert.deepEqual([denied.done, lefts(denied)], [false, [0, 60, 40]]);
  });

  test("with chargeDenied, all parts of a denied list are charged", async () => {
    const parts = [partOf(tokens, 30), partOf(money, 40)];
    await run({ kind: "take", parts, chargeDenied: true });
    const denied = await run({ kind: "take", parts, chargeDenied: true });
    assert.deepEqual([denied.done, lefts(denied)], [false, [40, 0]]);
  });
});
