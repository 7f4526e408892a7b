// A caller may choose the id of a permit. Acquiring again under that id then returns the permit that is held, and takes
// no second one, so the call is safe to repeat.

import assert from "node:assert/strict";
import { concurrency } from "tidegate";
import { test } from "vitest";
import { createTestLimiter } from "../../support/test-limiter.ts";

const TTL_MS = 10_000;
const job = { policy: "job", key: "j" };
const workerPermit = { ...job, id: "worker-1" };

/** Creates a limiter with `limit` permits. `acquire` always uses the id of `workerPermit`. */
function createWithPermits({ limit }: { limit: number }) {
  const { limiter, clock } = createTestLimiter({
    job: { limits: [concurrency({ limit, ttl: "10s" })] },
  });
  const acquire = ({ cost = 1 } = {}) => limiter.reserve({ ...job, cost }, { id: workerPermit.id });
  const countHeld = async () => limit - (await limiter.peek({ ...job, cost: 0 })).remaining;
  return { limiter, clock, acquire, countHeld };
}

test("acquiring again under the same id holds one permit", async () => {
  const { limiter, acquire, countHeld } = createWithPermits({ limit: 2 });

  for (let time = 0; time < 3; time += 1) {
    assert.partialDeepStrictEqual(await acquire(), { allowed: true, id: "worker-1", remaining: 1 });
  }

  await limiter.reserve(job);
  assert.equal((await acquire()).allowed, true, "it is returned although no permit is free");

  assert.equal((await limiter.settle(workerPermit)).settled, true);
  assert.equal((await limiter.settle(workerPermit)).settled, false);
  assert.equal(await countHeld(), 1);
  assert.equal((await acquire()).allowed, true, "after its release, the id acquires a new permit");
});

const threeOfFiveHeld = (ttlMs: number) => ({ allowed: true, remaining: 5 - 3, ttlMs });

test("acquiring again returns the held units and the rest of the ttl, whatever the cost", async () => {
  const { clock, acquire } = createWithPermits({ limit: 5 });
  assert.partialDeepStrictEqual(await acquire({ cost: 3 }), threeOfFiveHeld(TTL_MS));
  assert.partialDeepStrictEqual(await acquire({ cost: 3 }), threeOfFiveHeld(TTL_MS));

  clock.advanceMs(4_000);

  for (const cost of [3, 1, 9]) {
    assert.partialDeepStrictEqual(await acquire({ cost }), threeOfFiveHeld(TTL_MS - 4_000));
  }
});

test("the rest of the ttl is rounded down, and only extending renews it", async () => {
  const { limiter, clock, acquire, countHeld } = createWithPermits({ limit: 5 });
  await acquire({ cost: 3 });

  clock.setUs(clock.now() + 4_000_001);
  assert.partialDeepStrictEqual(await acquire({ cost: 3 }), threeOfFiveHeld(TTL_MS - 4_001));
  assert.equal(await countHeld(), 3);

  assert.equal(await limiter.extend(workerPermit), true);
  assert.partialDeepStrictEqual(await acquire({ cost: 3 }), threeOfFiveHeld(TTL_MS));
});

test("a permit reports at least 1 ms until it expires, and its id then acquires a new one", async () => {
  const { clock, acquire, countHeld } = createWithPermits({ limit: 5 });
  await acquire({ cost: 3 });

  // A ttlMs of 0 would say that no permit is held.
  clock.setUs(clock.now() + TTL_MS * 1_000 - 1);
  assert.partialDeepStrictEqual(await acquire({ cost: 3 }), threeOfFiveHeld(1));

  clock.setUs(clock.now() + 1);
  assert.partialDeepStrictEqual(await acquire({ cost: 2 }), {
    allowed: true,
    remaining: 5 - 2,
    ttlMs: TTL_MS,
  });
  assert.equal(await countHeld(), 2);
});

test("with several concurrency limits, ttlMs is the shortest ttl", async () => {
  const limits = [
    concurrency({ limit: 4, ttl: "10s", name: "long" }),
    concurrency({ limit: 4, ttl: "3s", name: "short" }),
  ];
  const { limiter, clock } = createTestLimiter({ job: { limits } });
  const acquire = async () => {
    const { ttlMs } = await limiter.reserve({ ...job, cost: 2 }, { id: "a" });
    const status = await limiter.peek(job);
    return { heldOfLong: 4 - status.limits[0]!.remaining, ttlMs };
  };

  assert.deepEqual(await acquire(), { heldOfLong: 2, ttlMs: 3_000 });
  clock.advanceMs(1_000);
  assert.deepEqual(await acquire(), { heldOfLong: 2, ttlMs: 2_000 });
  clock.advanceMs(3_000);
  assert.deepEqual(await acquire(), { heldOfLong: 2, ttlMs: 3_000 }, "only the short one is new");
});

test("the id of a permit can be any string of 128 characters", async () => {
  const { limiter } = createWithPermits({ limit: 3 });

  // A null character, a line break and half of a surrogate pair.
  const id = "\0\n\ud800".padEnd(128, "x");

  assert.equal((await limiter.reserve(job, { id })).id, id);
  assert.equal((await limiter.settle({ ...job, id })).settled, true);
});
