// The life of a tombstone, on a manual clock. tombstones-contract.ts tests its effects in every store.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { InMemory } from "tidegate/internal";
import { test } from "vitest";
import { inEveryStore, partOf, policyOf } from "./every-store.ts";

const part = partOf(policyOf([fixedWindow({ limit: 10, window: "1d" })]), 6);
const settlement = (id: string, used?: number) =>
  ({ kind: "settle", parts: [{ ...part, used }], id, mayOvertake: true }) as const;
const take = (id: string) => {
  const record = { id, ttlUs: 60_000_000, fresh: true, holds: true };
  return { kind: "take", parts: [part], record, receiptUs: record.ttlUs, isOnce: true } as const;
};

inEveryStore("a tombstone", ({ run, pass }) => {
  test("lasts five minutes from the first settlement", async () => {
    await run(settlement("a", 0));
    await pass(299_999);
    await run(settlement("a", 0));

    const { done, decision } = await run(take("a"));
    assert.deepEqual([done, decision.remaining, decision.retryAfterMs], [false, 10, 1]);

    await pass(1);
    assert.equal((await run(take("a"))).done, true);
  });

  test("keeps the verdict of the first settlement", async () => {
    await run(settlement("a"));
    await run(settlement("a", 0));

    assert.equal((await run(take("a"))).decision.remaining, 4);
  });

  test("is left only on request", async () => {
    await run({ ...settlement("a", 0), mayOvertake: false });

    assert.equal((await run(take("a"))).done, true);
  });

  test("cannot be extended", async () => {
    await run(settlement("a"));

    assert.equal((await run({ kind: "extend", parts: [part], id: "a" })).done, false);
  });
});

test("a flood of tombstones stays within the bound of the memory store", () => {
  const store = new InMemory({ maxBytes: 1_000_000 });

  for (let id = 0; id < 20_000; id += 1) store.run(settlement(`${id}`, 0));

  const records = [...store.commands.records.values()];
  assert.ok(records.length > 0);
  assert.ok(records.reduce((sum, { bytes }) => sum + bytes, 0) < 1_000_000);
});
