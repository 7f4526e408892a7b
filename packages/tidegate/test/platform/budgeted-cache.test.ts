import assert from "node:assert/strict";
import { test, vi } from "vitest";
import { BudgetedCache, CacheBudget } from "../../src/platform/budgeted-cache.ts";

const keysUpTo = (length: number) => Array.from({ length }, (_, index) => `${index}`);

test("caches together stay within their budget, apart from the first entry of each", () => {
  const budget = new CacheBudget(1_000);
  const caches = [new BudgetedCache<number>(budget), new BudgetedCache<number>(budget)];
  for (const [index, key] of keysUpTo(500).entries()) {
    const bytes = 10 + (index % 7) * 10;
    for (const cache of caches) cache.add(key, bytes, bytes);
  }

  const counted = keysUpTo(500).slice(1);
  const sizes = caches.flatMap((cache) => counted.map((key) => cache.get(key) ?? 0));
  const total = sizes.reduce((sum, bytes) => sum + bytes);
  assert.ok(total > 900 && total <= 1_000, `${total} bytes`);
});

test("keys that take turns mostly stay cached if they are slightly too many", () => {
  const cache = new BudgetedCache<true>(new CacheBudget(1_000));
  let misses = 0;
  for (let round = 0; round < 20; round += 1) {
    for (const key of keysUpTo(1_050)) {
      if (cache.get(key)) continue;
      cache.add(key, true, 1);
      misses += 1;
    }
  }
  assert.ok(misses < 4_000, `${misses} of 21,000 lookups have missed`);
});

test("a cache with one entry leaves nothing in the budget", () => {
  const budget = new CacheBudget(1_000);
  const added = vi.spyOn(budget, "add");
  new BudgetedCache(budget).add("only", true, 1);
  assert.equal(added.mock.calls.length, 0);
});
