// A concurrency limit hands out permits. reserve() acquires one, settle() releases it, and extend() restarts its ttl. A
// permit that is not released expires with its ttl.
//
// Unless a test sets its own limits, the policy "job" has `limit` permits with a ttl of 10 s.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type Held, type Limit, tokenBucket } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { test } from "vitest";
import { createManualClock } from "../../support/manual-clock.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const job = { policy: "job", key: "j" };

/** A permit may be released at any time, so a denial suggests this short wait instead of the rest of the ttl. */
const RETRY_HINT_MS = 1_000;

const TTL_MS = 10_000;

/** Creates the limiter. `countHeld` is `limit` minus the permits that are free. */
function createWithPermits({
  limit = 3,
  otherLimits = [],
}: {
  limit?: number;
  otherLimits?: Limit[];
} = {}) {
  const limits = [concurrency({ limit, ttl: "10s" }), ...otherLimits];
  const fixture = createTestLimiter({ job: { limits } });
  const countHeld = async () => limit - (await fixture.limiter.peek({ ...job, cost: 0 })).remaining;
  return { ...fixture, countHeld };
}

// Acquiring, extending and releasing

test("permits are held until they are released, each once", async () => {
  const { limiter, countHeld } = createWithPermits({ limit: 2 });
  const first = await limiter.reserve(job);
  assert.partialDeepStrictEqual(first, {
    allowed: true,
    permitTtlMs: TTL_MS,
    ttlMs: TTL_MS,
    remaining: 1,
    limitName: "job",
  });

  const second = await limiter.reserve(job);
  assert.notEqual(first.id, second.id);
  const denied = await limiter.reserve(job);
  assert.partialDeepStrictEqual(denied, { allowed: false, retryAfterMs: RETRY_HINT_MS });
  assert.equal((await limiter.peek(job)).retryAfterMs, TTL_MS, "a peek has the end of the ttl");

  assert.equal((await limiter.settle(first)).settled, true);
  assert.equal((await limiter.settle(first)).settled, false, "it was released already");
  assert.equal((await limiter.settle(denied)).settled, false, "a denial holds no permit");
  assert.equal(await countHeld(), 1);

  assert.equal((await limiter.reserve(job)).allowed, true);
  assert.equal((await limiter.settle({ ...job, key: "other", id: second.id })).settled, false);
  assert.equal(await countHeld(), 2);
});

test("a permit expires with its ttl, unless it is extended", async () => {
  const { limiter, clock, countHeld } = createWithPermits({ limit: 2 });
  const kept = await limiter.reserve(job);
  const abandoned = await limiter.reserve(job);

  clock.advanceMs(TTL_MS - 1);
  assert.equal(await limiter.extend(kept), true);
  const denied = await limiter.reserve(job);
  assert.partialDeepStrictEqual(denied, { allowed: false, retryAfterMs: 1 });

  clock.advanceMs(1);
  assert.equal(await countHeld(), 1, "the ttl of one has ended");
  assert.equal(await limiter.extend(abandoned), false, "an expired permit cannot be extended");
  assert.equal((await limiter.settle(abandoned)).settled, false);

  // The extension was 1 ms ago, so this is the last millisecond of the new ttl.
  clock.advanceMs(TTL_MS - 2);
  assert.equal(await countHeld(), 1);
  clock.advanceMs(1);
  assert.equal(await countHeld(), 0);
  assert.equal(await limiter.extend(kept), false);
});

test("a permit can take several units, or none", async () => {
  const { limiter, countHeld } = createWithPermits({ limit: 5 });
  const threeUnits = await limiter.reserve({ ...job, cost: 3 });
  assert.partialDeepStrictEqual(threeUnits, { allowed: true, remaining: 2 });
  assert.equal((await limiter.reserve({ ...job, cost: 3 })).allowed, false);
  assert.equal((await limiter.reserve({ ...job, cost: 2 })).allowed, true);
  const aboveLimit = await limiter.reserve({ ...job, cost: 6 });
  assert.partialDeepStrictEqual(aboveLimit, { allowed: false, retryAfterMs: null });

  assert.equal(await limiter.extend(threeUnits), true);
  assert.equal((await limiter.settle(threeUnits)).settled, true);
  assert.equal(await countHeld(), 2);
  assert.equal((await limiter.reserve({ ...job, cost: 0 })).permitTtlMs, 0);
});

// Permits beside other limits and settings

test("the other limits of the policy are charged as by a check, and not refunded", async () => {
  const { limiter } = createWithPermits({
    limit: 2,
    otherLimits: [fixedWindow({ limit: 3, window: "1h", name: "hourly" })],
  });
  for (let count = 0; count < 3; count += 1) {
    const permit = await limiter.reserve(job);
    assert.equal(permit.allowed, true);
    await limiter.settle(permit);
  }
  const denied = await limiter.reserve(job);

  assert.partialDeepStrictEqual(denied, { allowed: false, limitName: "hourly" });
  assert.equal(denied.retryAfterMs, 3_600_000);
});

test("a check needs a free permit, and holds none; it charges the other limits", async () => {
  const limits = [concurrency({ limit: 1, ttl: "10s" }), fixedWindow({ limit: 9, window: "1h" })];
  const { limiter } = createTestLimiter({ job: { limits } });
  const allowedBy = async () => ({
    check: (await limiter.check(job)).allowed,
    list: (await limiter.check([job])).allowed,
    checkNow: limiter.checkNow(job)?.allowed,
  });

  assert.deepEqual(await allowedBy(), { check: true, list: true, checkNow: true });

  await limiter.reserve(job);
  assert.deepEqual(await allowedBy(), { check: false, list: false, checkNow: false });

  // 9 - 3 allowed checks - 1 reservation.
  assert.equal((await limiter.peek(job)).limits[1]!.remaining, 5);
});

test("an invalid reference to a permit is rejected by field", async () => {
  const { limiter } = createWithPermits();
  const table: [held: unknown, field: string][] = [
    [null, "request"],
    [{ ...job }, "id"],
    [{ ...job, id: "" }, "id"],
    [{ ...job, id: 5 }, "id"],
    [{ ...job, id: "x".repeat(129) }, "id"],
    [{ policy: "job", key: "", id: "1" }, "key"],
    [{ key: "j", id: "1" }, "policy"],
  ];

  for (const [held, field] of table) {
    for (const method of ["settle", "extend"] as const) {
      const call = limiter[method](held as Held);
      await assert.rejects(call, { code: "INVALID_REQUEST", field }, `${method}, ${field}`);
    }
  }
  await assert.rejects(limiter.reserve(job, { id: "" }), { field: "id" });
});

test("unlimited and blocked keys hold no permits", async () => {
  const overrides = [
    { key: "free", unlimited: true },
    { key: "bad", blocked: true },
  ];
  const limits = [concurrency({ limit: 1, ttl: "10s" })];
  const { limiter } = createTestLimiter({ job: { limits, overrides } });

  const free = await Promise.all(
    Array.from({ length: 5 }, () => limiter.reserve({ policy: "job", key: "free" })),
  );
  for (const permit of free) {
    assert.partialDeepStrictEqual(permit, { allowed: true, ttlMs: 0 });
    assert.equal(await limiter.extend(permit), true);
    assert.equal((await limiter.settle(permit)).settled, true);
  }

  const bad = await limiter.reserve({ policy: "job", key: "bad" });
  assert.partialDeepStrictEqual(bad, { allowed: false, limitName: "blocked" });
  assert.equal(await limiter.extend(bad), false);
  assert.equal((await limiter.settle(bad)).settled, false);
});

test("changed limits and ttls apply to new permits", async () => {
  const { limiter, clock } = createWithPermits({ limit: 3 });
  const old = await limiter.reserve({ ...job, cost: 3 });

  limiter.setPolicy("job", { limits: [concurrency({ limit: 1, ttl: "2s" })] });
  const denied = await limiter.reserve(job);
  assert.partialDeepStrictEqual(denied, { allowed: false, remaining: 0, ttlMs: 0 });
  assert.partialDeepStrictEqual(denied, { retryAfterMs: RETRY_HINT_MS, resetAfterMs: TTL_MS });

  assert.equal((await limiter.settle(old)).settled, true);
  const permit = await limiter.reserve(job);
  assert.partialDeepStrictEqual(permit, { allowed: true, ttlMs: 2_000 });

  clock.advanceMs(2_000);
  assert.equal(
    (await limiter.peek({ ...job, cost: 0 })).remaining,
    1,
    "the new permit has expired",
  );
});

test("reset releases all permits", async () => {
  const { limiter, countHeld } = createWithPermits({ limit: 2 });
  const permit = await limiter.reserve(job);
  await limiter.reserve(job);

  await limiter.reset(job);

  assert.equal(await countHeld(), 0);
  assert.equal((await limiter.settle(permit)).settled, false);
  assert.equal(await limiter.extend(permit), false);
});

test("a shadow policy grants more permits than its limit, and reports it", async () => {
  const limits = [concurrency({ limit: 1, ttl: "10s" })];
  const { limiter } = createTestLimiter({ job: { limits, shadow: true } });
  const permit = await limiter.reserve(job);
  const beyond = await limiter.reserve(job);

  assert.partialDeepStrictEqual(permit, { shadow: false, ttlMs: TTL_MS });
  assert.partialDeepStrictEqual(beyond, { allowed: true, shadow: true, ttlMs: 0 });
  assert.equal((await limiter.settle(beyond)).settled, false, "there is nothing to release");
  assert.equal((await limiter.settle(permit)).settled, true);
});

test("an aborted acquisition is released, unless the caller gave it an id", async () => {
  const clock = createManualClock();
  const store = createSharedStore(clock);
  const limits = [concurrency({ limit: 1, ttl: "10s" })];
  const { limiter } = createTestLimiter({ job: { limits } }, { clock, store: wrapStore(store) });
  const giveUp = async (id?: string) => {
    const controller = new AbortController();
    const call = limiter.reserve(job, { id, signal: controller.signal });
    controller.abort(new Error("gone"));
    await assert.rejects(call, /gone/);
  };

  await giveUp();

  // By the answer to this call, the release in the background has reached the store.
  await limiter.ping();
  assert.equal((await limiter.peek(job)).allowed, true);

  await giveUp("mine");
  assert.equal((await limiter.reserve(job, { id: "mine" })).allowed, true, "it may be repeated");
  assert.equal((await limiter.peek(job)).allowed, false);
});

test("trap 40: only a denial for lack of permits suggests a short wait instead of the true one", async () => {
  const { limiter } = createWithPermits();
  const limits = [
    concurrency({ limit: 1, ttl: "1h" }),
    tokenBucket({ capacity: 1, refill: "1/m" }),
  ];
  limiter.setPolicy("job", { limits });

  const permit = await limiter.reserve(job);
  assert.equal((await limiter.reserve(job)).retryAfterMs, RETRY_HINT_MS);

  await limiter.settle(permit);
  assert.equal((await limiter.reserve(job)).retryAfterMs, 60_000);
  assert.equal((await limiter.reserve({ ...job, cost: 2 })).retryAfterMs, null);
});

test("a reservation is settled, and stays so, after a change to limits with only permits", async () => {
  const permits = concurrency({ limit: 2, ttl: "10s" });
  const bucket = tokenBucket({ capacity: 9, refill: "1/1d" });
  for (const limits of [[bucket], [bucket, permits]]) {
    const { limiter } = createTestLimiter({ api: { limits } });
    const reservation = await limiter.reserve({ policy: "api", key: "k" });
    limiter.setPolicy("api", { limits: [permits] });

    assert.equal((await limiter.settle(reservation)).settled, true);
    assert.equal((await limiter.settle(reservation)).settled, true);
  }
});
