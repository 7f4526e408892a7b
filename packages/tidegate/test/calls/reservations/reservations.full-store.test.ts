// A full store in memory has no room for the count of a new key. Such a key uses a shared count instead, which it has
// in common with all keys whose hashes collide with its own. Its permits must still be found and released.

import assert from "node:assert/strict";
import { concurrency, type Limit } from "tidegate";
import { InMemory, wrapStore } from "tidegate/internal";
import { test } from "vitest";
import { createManualClock } from "../../support/manual-clock.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const TTL_MS = 10_000;

/** The key that fills the store. */
const OCCUPANT = { policy: "job", key: "first" };
/** Two keys that find no room, and whose hashes collide. */
const CROWDED = { policy: "job", key: "second" };
const COLLIDING = { policy: "job", key: "k143076" };

/** Creates a limiter whose store has room for one key, beside the shared counts. */
function createWithTinyStore(limits: Limit[]) {
  const clock = createManualClock();
  const store = new InMemory({ clock, maxBytes: 1, random: { next: () => 0 } });
  const { limiter } = createTestLimiter({ job: { limits } }, { clock, store: wrapStore(store) });
  return { limiter, clock, store };
}

test("keys that share a count get their permits back", async () => {
  const { limiter, clock, store } = createWithTinyStore([
    concurrency({ limit: 1, ttl: "10s" }),
    concurrency({ name: "more", limit: 9, ttl: "10s" }),
  ]);

  const occupant = await limiter.reserve(OCCUPANT);
  const crowded = await limiter.reserve(CROWDED);
  assert.equal(occupant.allowed, true);
  assert.equal(crowded.allowed, true);
  assert.equal(store.size, 2, "the count of the occupant, and a shared one");
  assert.equal(
    (await limiter.reserve(COLLIDING)).allowed,
    false,
    "the shared count has no permit left",
  );

  await limiter.settle(occupant);
  clock.advanceMs(1_000);
  const newcomer = await limiter.reserve({ policy: "job", key: "fourth" });
  assert.equal(newcomer.allowed, true, "the occupant has made room");
  assert.equal((await limiter.settle(crowded)).settled, true);
  assert.equal((await limiter.settle(crowded)).settled, false);
});

test("a permit of a key that shared a count is found by its id, even after the key has its own", async () => {
  const { limiter, clock, store } = createWithTinyStore([concurrency({ limit: 2, ttl: "10s" })]);
  const sameId = { id: "run-1" };
  const occupant = await limiter.reserve(OCCUPANT);

  // The same id holds a separate permit for each key.
  const crowded = await limiter.reserve(CROWDED, sameId);
  assert.partialDeepStrictEqual(crowded, { allowed: true, remaining: 1, ttlMs: TTL_MS });
  const colliding = await limiter.reserve(COLLIDING, sameId);
  assert.partialDeepStrictEqual(colliding, { allowed: true, remaining: 0 });
  assert.equal((await limiter.settle(colliding)).settled, true);

  // A second later, the rest of its ttl tells the old permit from a new one.
  clock.advanceMs(1_000);
  const oldPermit = { allowed: true, ttlMs: TTL_MS - 1_000 };
  assert.partialDeepStrictEqual(await limiter.reserve(CROWDED, sameId), oldPermit);

  // This makes room for the key to get a count of its own.
  await limiter.settle(occupant);
  assert.partialDeepStrictEqual(await limiter.reserve(CROWDED, sameId), oldPermit);
  assert.equal((await limiter.settle(crowded)).settled, true);
  assert.equal((await limiter.settle(crowded)).settled, false, "it was held only once");

  const newPermit = await limiter.reserve(CROWDED, sameId);
  assert.partialDeepStrictEqual(newPermit, { remaining: 1, ttlMs: TTL_MS });
  assert.equal(store.size, 1);
});
