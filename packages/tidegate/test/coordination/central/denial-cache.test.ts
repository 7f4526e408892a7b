// The denial cache: which requests a cached denial answers, for how long, and when it is dropped.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type PolicyOptions } from "tidegate";
import { test } from "vitest";
import { DenialCache } from "../../../src/coordination/central/denial-cache.ts";
import { createPolicy } from "../../../src/policy/policy.ts";
import { allowedDecisionOf, denialOf } from "../../support/decisions.ts";

const NOW = Date.UTC(2026, 0, 1) * 1_000;
const MS = 1_000;
const limits = [fixedWindow({ limit: 10, window: "1h" })];
const createApi = (options: Partial<PolicyOptions> = {}) => {
  return createPolicy("api", { limits, ...options });
};
const policy = createApi();

/** Creates a cache with one denial: 3 units of the key "k" for a minute. */
function createCacheWithDenial(retryAfterMs: number | null = 60_000): DenialCache {
  const cache = new DenialCache();
  cache.add(policy, "k", 3, denialOf(policy, "k", retryAfterMs, { remaining: 2 }), NOW);
  return cache;
}

test("applies to the denied cost and larger ones, only for its key and policy", () => {
  const cache = createCacheWithDenial();
  const find = (key: string, cost: number) => cache.find(policy, key, cost, NOW, "fresh");

  for (const cost of [3, 4, 10]) assert.equal(find("k", cost)?.allowed, false, `${cost}`);
  for (const cost of [1, 2]) assert.equal(find("k", cost), undefined, `${cost}`);
  assert.equal(find("l", 3), undefined);

  const other = createPolicy("other", { limits });
  assert.equal(cache.find(other, "k", 3, NOW, "fresh"), undefined);
});

test("returns the same decision with the remaining times, rounded so that none ends early", () => {
  const cache = createCacheWithDenial();
  const denial = denialOf(policy, "k", 60_000, { remaining: 2, source: "cache" });

  assert.deepEqual(cache.find(policy, "k", 3, NOW, "fresh"), denial);

  const later = cache.find(policy, "k", 3, NOW + 500 * MS + 1, "fresh");
  assert.deepEqual(later, { ...denial, retryAfterMs: 59_500, resetAfterMs: 59_500 });
});

test("a denial is valid for 0.9 s while the store answers, and for its whole time otherwise", () => {
  const cache = createCacheWithDenial();
  const isCached = (ageMs: number, maxAge: "fresh" | "any age") => {
    return cache.find(policy, "k", 3, NOW + ageMs * MS, maxAge) !== undefined;
  };

  assert.equal(isCached(899.999, "fresh"), true);
  assert.equal(isCached(900, "fresh"), false);

  assert.equal(isCached(900, "any age"), true);
  assert.equal(isCached(59_999.999, "any age"), true);
  assert.equal(isCached(60_000, "any age"), false);
});

test("a denial is never valid past its retry time", () => {
  const cache = createCacheWithDenial(200);

  assert.notEqual(cache.find(policy, "k", 3, NOW + 199.999 * MS, "fresh"), undefined);
  assert.equal(cache.find(policy, "k", 3, NOW + 200 * MS, "fresh"), undefined);
});

test("a permanent denial stays permanent while the store is unavailable", () => {
  const cache = createCacheWithDenial(null);
  assert.equal(cache.find(policy, "k", 3, NOW + 800 * MS, "fresh")?.retryAfterMs, null);
  assert.equal(cache.find(policy, "k", 3, NOW + 3_600_000 * MS, "any age")?.retryAfterMs, null);
  assert.equal(cache.find(policy, "k", 3, NOW + 900 * MS, "fresh"), undefined);
});

test("a cost above the limit is never allowed, even after a denial of a smaller one", () => {
  const cache = createCacheWithDenial();
  assert.equal(cache.find(policy, "k", 10, NOW, "fresh")?.retryAfterMs, 60_000);
  assert.equal(cache.find(policy, "k", 11, NOW, "fresh")?.retryAfterMs, null);
});

test("trap 6: a permanent denial never shows the numbers of a limit with room for the cost", () => {
  const two = createPolicy("two", {
    limits: [
      fixedWindow({ limit: 5, window: "1s", name: "second" }),
      fixedWindow({ limit: 100, window: "1h", name: "hour" }),
    ],
  });
  const cache = new DenialCache();
  cache.add(two, "k", 1, denialOf(two, "k", 60_000, { limitName: "hour", limit: 100 }), NOW);

  assert.equal(cache.find(two, "k", 5, NOW, "fresh")?.retryAfterMs, 60_000);
  // "second" can never allow this cost, and the cache has no state of it.
  assert.equal(cache.find(two, "k", 6, NOW, "fresh"), undefined);
  assert.equal(cache.find(two, "k", 101, NOW, "fresh")?.retryAfterMs, null, "nor does hour");
});

test("allowed requests, shadow decisions and permits are not cached", () => {
  const cache = new DenialCache();
  cache.add(policy, "k", 1, allowedDecisionOf(policy, "k"), NOW);
  const shadow = createApi({ shadow: true });
  cache.add(shadow, "k", 1, allowedDecisionOf(shadow, "k", { shadow: true }), NOW);
  const job = createPolicy("job", { limits: [concurrency({ limit: 1, ttl: "1m" }), ...limits] });
  cache.add(job, "k", 1, denialOf(job, "k", 60_000), NOW);

  assert.equal(cache.isEmpty, true);
  assert.equal(cache.size, 0);

  cache.drop(job, "k", NOW);
  assert.equal(cache.isEmpty, true, "a permit that comes back pushes no denial out");
});

test("trap 6: a changed limit is another policy, without cached denials", () => {
  const cache = createCacheWithDenial();
  const raised = createApi({ limits: [fixedWindow({ limit: 20, window: "1h" })] });
  const find = (definition: typeof policy, cost: number) =>
    cache.find(definition, "k", cost, NOW, "any age");

  assert.equal(find(raised, 3), undefined);
  assert.equal(find(createApi(), 3), undefined, "even an equal definition is another policy");

  cache.add(raised, "k", 5, denialOf(raised, "k", 100), NOW);
  assert.equal(find(policy, 5), undefined, "one policy of a name at a time");
  assert.notEqual(find(raised, 5), undefined);
});

test("a dropped key is forgotten, and so are late answers to earlier requests", () => {
  const cache = createCacheWithDenial();

  cache.drop(policy, "k", NOW + 10 * MS);
  assert.equal(cache.find(policy, "k", 3, NOW + 10 * MS, "any age"), undefined);

  const addDenialAskedAt = (ms: number) => {
    cache.add(policy, "k", 3, denialOf(policy, "k", 60_000), NOW + ms * MS);
  };
  const isCached = () => cache.find(policy, "k", 3, NOW + 20 * MS, "any age") !== undefined;
  addDenialAskedAt(0);
  assert.equal(isCached(), false, "requested before the drop");
  addDenialAskedAt(10);
  assert.equal(isCached(), false, "requested at the time of the drop");
  addDenialAskedAt(10.001);
  assert.equal(isCached(), true, "requested after the drop");

  cache.drop(policy, "l", NOW);
  assert.equal(isCached(), true, "the drop of another key changes nothing");
});

test("after a clock step back the cache is empty, and caches new denials", () => {
  const cache = createCacheWithDenial();
  assert.equal(cache.find(policy, "k", 3, NOW - 1, "any age"), undefined);

  cache.drop(policy, "k", NOW);
  const earlier = NOW - 3_600_000 * MS;
  cache.add(policy, "k", 3, denialOf(policy, "k", 60_000), earlier);
  assert.equal(cache.find(policy, "k", 3, earlier, "any age")?.retryAfterMs, 60_000);

  assert.equal(
    cache.find(policy, "k", 3, NOW, "any age"),
    undefined,
    "stepped forward: it is over",
  );
});

test("trap 8: at most the latest 20,000 denials are cached", () => {
  const cache = new DenialCache();
  const denial = denialOf(policy, "k", null);

  for (let index = 0; index < 100_000; index += 1) {
    if (index % 3 === 0) cache.drop(policy, `k${index}`, NOW);
    else cache.add(policy, `k${index}`, 1, denial, NOW);
    if (index % 1_000 === 0) assert.ok(cache.size <= 20_000, `${cache.size}`);
  }

  assert.ok(cache.size <= 20_000 && cache.size >= 10_000, `${cache.size}`);
  assert.notEqual(cache.find(policy, "k99998", 1, NOW, "fresh"), undefined);
  assert.equal(cache.find(policy, "k1", 1, NOW, "fresh"), undefined);
});

test("trap 8: a key that is denied repeatedly takes one entry, and all policies share a bound", () => {
  const cache = new DenialCache(10);
  for (let time = 0; time < 100; time += 1) {
    cache.add(policy, "k", 1, denialOf(policy, "k", 60_000), NOW + time);
  }
  assert.equal(cache.size, 1);

  for (let index = 0; index < 100; index += 1) {
    const one = createPolicy(`p${index}`, { limits });
    cache.add(one, "k", 1, denialOf(one, "k", 60_000), NOW);
    assert.ok(cache.size <= 10, `${cache.size}`);
  }

  cache.clear();
  assert.equal(cache.size, 0);
  assert.equal(cache.isEmpty, true);
});

test("changes of other keys, such as refunds, push no denial out and take no room", () => {
  const cache = createCacheWithDenial();

  for (let key = 0; key < 30_000; key += 1) cache.drop(policy, `${key}`, NOW + key * MS);

  assert.equal(cache.find(policy, "k", 3, NOW + 30_000 * MS, "any age")?.allowed, false);
  assert.equal(cache.size, 1);
});
