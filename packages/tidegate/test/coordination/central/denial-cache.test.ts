// The cache of a shared store's denials: which requests a denial answers, for how long, and when it is dropped.
//
// `add(policy, key, cost, decision, askedAt)` caches a denial, and `find(policy, key, cost, now, maxAge)` looks one up.
// `maxAge` is "fresh" (under 0.9 s) while the store answers, and "any age" in an outage. `drop` forgets a key after a
// change such as a refund. Times are in microseconds, and the limit is 10 an hour.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type PolicyOptions } from "tidegate";
import { test } from "vitest";
import { DenialCache } from "../../../src/coordination/central/denial-cache.ts";
import { createPolicy } from "../../../src/policy/policy.ts";
import { allowedDecisionOf, denialOf } from "../../support/decisions.ts";

const NOW_US = Date.UTC(2026, 0, 1) * 1_000;
const US_PER_MS = 1_000;
/** Returns the instant this many milliseconds after NOW_US. */
const afterMs = (ms: number) => NOW_US + ms * US_PER_MS;

const limits = [fixedWindow({ limit: 10, window: "1h" })];
const createApi = (options: Partial<PolicyOptions> = {}) => {
  return createPolicy("api", { limits, ...options });
};
const policy = createApi();

/** Creates a cache with one denial: 3 units of the key "k" for a minute. */
function createCacheWithDenial({
  retryAfterMs = 60_000,
}: {
  retryAfterMs?: number | null;
} = {}): DenialCache {
  const cache = new DenialCache();
  cache.add(policy, "k", 3, denialOf(policy, "k", retryAfterMs, { remaining: 2 }), NOW_US);
  return cache;
}

test("applies to the denied cost and larger ones, only for its key and policy", () => {
  const cache = createCacheWithDenial();
  const find = (key: string, cost: number) => cache.find(policy, key, cost, NOW_US, "fresh");

  for (const cost of [3, 4, 10]) assert.equal(find("k", cost)?.allowed, false, `${cost}`);
  for (const cost of [1, 2]) assert.equal(find("k", cost), undefined, `${cost}`);
  assert.equal(find("l", 3), undefined);

  const other = createPolicy("other", { limits });
  assert.equal(cache.find(other, "k", 3, NOW_US, "fresh"), undefined);
});

test("returns the same decision with the remaining times, rounded so that none ends early", () => {
  const cache = createCacheWithDenial();
  const denial = denialOf(policy, "k", 60_000, { remaining: 2, source: "cache" });

  assert.deepEqual(cache.find(policy, "k", 3, NOW_US, "fresh"), denial);

  // 59,499.999 ms are left.
  const later = cache.find(policy, "k", 3, afterMs(500) + 1, "fresh");
  assert.deepEqual(later, { ...denial, retryAfterMs: 59_500, resetAfterMs: 59_500 });
});

test("a denial is valid for 0.9 s while the store answers, and for its whole time otherwise", () => {
  const cache = createCacheWithDenial();
  const isCached = (ageMs: number, maxAge: "fresh" | "any age") => {
    return cache.find(policy, "k", 3, afterMs(ageMs), maxAge) !== undefined;
  };

  assert.equal(isCached(899.999, "fresh"), true);
  assert.equal(isCached(900, "fresh"), false);

  assert.equal(isCached(900, "any age"), true);
  assert.equal(isCached(59_999.999, "any age"), true);
  assert.equal(isCached(60_000, "any age"), false);
});

test("a denial is never valid past its retry time", () => {
  const cache = createCacheWithDenial({ retryAfterMs: 200 });

  assert.notEqual(cache.find(policy, "k", 3, afterMs(199.999), "fresh"), undefined);
  assert.equal(cache.find(policy, "k", 3, afterMs(200), "fresh"), undefined);
});

// Permanent denials, whose `retryAfterMs` is null

test("a permanent denial stays permanent while the store is unavailable", () => {
  const cache = createCacheWithDenial({ retryAfterMs: null });
  assert.equal(cache.find(policy, "k", 3, afterMs(800), "fresh")?.retryAfterMs, null);
  assert.equal(cache.find(policy, "k", 3, afterMs(3_600_000), "any age")?.retryAfterMs, null);
  assert.equal(cache.find(policy, "k", 3, afterMs(900), "fresh"), undefined);
});

test("a cost above the limit is never allowed, even after a denial of a smaller one", () => {
  const cache = createCacheWithDenial();
  assert.equal(cache.find(policy, "k", 10, NOW_US, "fresh")?.retryAfterMs, 60_000);
  assert.equal(cache.find(policy, "k", 11, NOW_US, "fresh")?.retryAfterMs, null);
});

test("trap 6: a permanent denial never shows the numbers of a limit with room for the cost", () => {
  const twoLimits = createPolicy("two", {
    limits: [
      fixedWindow({ limit: 5, window: "1s", name: "second" }),
      fixedWindow({ limit: 100, window: "1h", name: "hour" }),
    ],
  });
  const cache = new DenialCache();
  cache.add(
    twoLimits,
    "k",
    1,
    denialOf(twoLimits, "k", 60_000, { limitName: "hour", limit: 100 }),
    NOW_US,
  );

  assert.equal(cache.find(twoLimits, "k", 5, NOW_US, "fresh")?.retryAfterMs, 60_000);
  // "second" can never allow this cost, and the cache has no state of it.
  assert.equal(cache.find(twoLimits, "k", 6, NOW_US, "fresh"), undefined);
  assert.equal(
    cache.find(twoLimits, "k", 101, NOW_US, "fresh")?.retryAfterMs,
    null,
    "nor does hour",
  );
});

// What is not cached, or is dropped

test("allowed requests, shadow decisions and permits are not cached", () => {
  const cache = new DenialCache();
  cache.add(policy, "k", 1, allowedDecisionOf(policy, "k"), NOW_US);
  const shadow = createApi({ shadow: true });
  cache.add(shadow, "k", 1, allowedDecisionOf(shadow, "k", { shadow: true }), NOW_US);
  const job = createPolicy("job", { limits: [concurrency({ limit: 1, ttl: "1m" }), ...limits] });
  cache.add(job, "k", 1, denialOf(job, "k", 60_000), NOW_US);

  assert.equal(cache.isEmpty, true);
  assert.equal(cache.size, 0);

  cache.drop(job, "k", NOW_US);
  assert.equal(cache.isEmpty, true, "a permit that comes back pushes no denial out");
});

test("trap 6: a changed limit is another policy, without cached denials", () => {
  const cache = createCacheWithDenial();
  const raised = createApi({ limits: [fixedWindow({ limit: 20, window: "1h" })] });
  const find = (definition: typeof policy, cost: number) =>
    cache.find(definition, "k", cost, NOW_US, "any age");

  assert.equal(find(raised, 3), undefined);
  assert.equal(find(createApi(), 3), undefined, "even an equal definition is another policy");

  cache.add(raised, "k", 5, denialOf(raised, "k", 100), NOW_US);
  assert.equal(find(policy, 5), undefined, "one policy of a name at a time");
  assert.notEqual(find(raised, 5), undefined);
});

test("a dropped key is forgotten, and so are late answers to earlier requests", () => {
  const cache = createCacheWithDenial();

  cache.drop(policy, "k", afterMs(10));
  assert.equal(cache.find(policy, "k", 3, afterMs(10), "any age"), undefined);

  const addDenialAskedAt = (ms: number) => {
    cache.add(policy, "k", 3, denialOf(policy, "k", 60_000), afterMs(ms));
  };
  const isCached = () => cache.find(policy, "k", 3, afterMs(20), "any age") !== undefined;
  addDenialAskedAt(0);
  assert.equal(isCached(), false, "requested before the drop");
  addDenialAskedAt(10);
  assert.equal(isCached(), false, "requested at the time of the drop");
  addDenialAskedAt(10.001);
  assert.equal(isCached(), true, "requested after the drop");

  cache.drop(policy, "l", NOW_US);
  assert.equal(isCached(), true, "the drop of another key changes nothing");
});

test("after a clock step back the cache is empty, and caches new denials", () => {
  const cache = createCacheWithDenial();
  assert.equal(cache.find(policy, "k", 3, NOW_US - 1, "any age"), undefined);

  cache.drop(policy, "k", NOW_US);
  const hourAgoUs = NOW_US - 3_600_000 * US_PER_MS;
  cache.add(policy, "k", 3, denialOf(policy, "k", 60_000), hourAgoUs);
  assert.equal(cache.find(policy, "k", 3, hourAgoUs, "any age")?.retryAfterMs, 60_000);

  assert.equal(
    cache.find(policy, "k", 3, NOW_US, "any age"),
    undefined,
    "stepped forward: it is over",
  );
});

// The size of the cache

test("trap 8: at most the latest 20,000 denials are cached", () => {
  const cache = new DenialCache();
  const denial = denialOf(policy, "k", null);

  for (let index = 0; index < 100_000; index += 1) {
    if (index % 3 === 0) cache.drop(policy, `k${index}`, NOW_US);
    else cache.add(policy, `k${index}`, 1, denial, NOW_US);
    if (index % 1_000 === 0) assert.ok(cache.size <= 20_000, `${cache.size}`);
  }

  // The cache forgets up to half of its entries at once.
  assert.ok(cache.size <= 20_000 && cache.size >= 10_000, `${cache.size}`);
  assert.notEqual(cache.find(policy, "k99998", 1, NOW_US, "fresh"), undefined);
  assert.equal(cache.find(policy, "k1", 1, NOW_US, "fresh"), undefined);
});

test("trap 8: a key that is denied repeatedly takes one entry, and all policies share a bound", () => {
  const cache = new DenialCache(10);
  for (let time = 0; time < 100; time += 1) {
    cache.add(policy, "k", 1, denialOf(policy, "k", 60_000), NOW_US + time);
  }
  assert.equal(cache.size, 1);

  for (let index = 0; index < 100; index += 1) {
    const another = createPolicy(`p${index}`, { limits });
    cache.add(another, "k", 1, denialOf(another, "k", 60_000), NOW_US);
    assert.ok(cache.size <= 10, `${cache.size}`);
  }

  cache.clear();
  assert.equal(cache.size, 0);
  assert.equal(cache.isEmpty, true);
});

test("changes of other keys, such as refunds, push no denial out and take no room", () => {
  const cache = createCacheWithDenial();

  for (let key = 0; key < 30_000; key += 1) cache.drop(policy, `${key}`, afterMs(key));

  assert.equal(cache.find(policy, "k", 3, afterMs(30_000), "any age")?.allowed, false);
  assert.equal(cache.size, 1);
});
