// The work of schedule: its reservation is held while it runs, and its signal aborts if that is lost.

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { concurrency } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { test } from "vitest";
import { bareStore } from "../../support/bare-store.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { settled } from "../../support/manual-timer.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const job = { policy: "job", key: "j" };

function create({
  ttl = "9s",
  shadow = false,
  overrides = [{ key: "free", unlimited: true }],
  bare = false,
} = {}) {
  const clock = createManualClock();
  const store = createSharedStore(clock);
  const policies = { job: { limits: [concurrency({ limit: 1, ttl })], shadow, overrides } };
  const fixture = createTestLimiter(policies, {
    clock,
    store: bare ? wrapStore(bareStore(store)) : wrapStore(store),
  });
  const isHeld = async () => (await fixture.limiter.peek(job)).allowed === false;
  const kinds = () => store.works.map(({ kind }) => kind).join(" ");
  const assertReleased = async () => {
    assert.equal(await isHeld(), false, "the permit is released");
    assert.equal(fixture.timer.size, 0, "no timer is left");
  };
  return { ...fixture, store, isHeld, kinds, assertReleased };
}

/** Work that a test ends. */
function createWork<Value>() {
  const work = Promise.withResolvers<Value>();
  const signals: AbortSignal[] = [];
  return {
    ...work,
    run(_permit: unknown, signal: AbortSignal) {
      signals.push(signal);
      return work.promise;
    },
    get aborted() {
      return signals[0]?.aborted;
    },
    get reason() {
      return signals[0]?.reason as Error | undefined;
    },
  };
}

test("returns the result of the callback, and releases the permit", async () => {
  const { limiter, isHeld, assertReleased } = create();

  const result = await limiter.schedule(job, async (permit, signal) => {
    assert.partialDeepStrictEqual(permit, { allowed: true, ttlMs: 9_000 });
    assert.equal(signal.aborted, false);
    assert.equal(await isHeld(), true);
    return 42;
  });

  assert.equal(result.allowed && result.value, 42);
  await assertReleased();
});

test("a denial is a value, and the callback is not called", async () => {
  const { limiter } = create();
  await limiter.reserve(job);

  const result = await limiter.schedule(job, () => assert.fail("begun"), { maxWait: 0 });

  assert.partialDeepStrictEqual(result, { allowed: false, retryAfterMs: 1_000 });
});

test("if the callback throws, the permit is released and the error is passed on", async () => {
  const { limiter, assertReleased } = create();
  const error = new Error("broken");

  await assert.rejects(
    limiter.schedule(job, async () => {
      throw error;
    }),
    error,
  );
  await assert.rejects(
    limiter.schedule(job, () => {
      throw error;
    }),
    error,
  );
  await assertReleased();
});

test("the permit is extended three times per ttl while the callback runs, and not afterwards", async () => {
  const { limiter, timer, isHeld, kinds } = create();
  const work = createWork<string>();

  const call = limiter.schedule(job, work.run);
  await timer.advanceMs(60_000);
  assert.equal(work.aborted, false);
  assert.equal(await isHeld(), true);
  assert.equal(kinds(), `take${" extend".repeat(20)}`);

  work.resolve("done");
  assert.equal((await call).allowed, true);
  await timer.advanceMs(60_000);
  assert.equal(kinds(), `take${" extend".repeat(20)} settle`);
  assert.equal(timer.size, 0);
  assert.equal(await isHeld(), false);
});

test("work that settles by itself is neither extended nor settled again, and its signal stays quiet", async () => {
  const { limiter, timer, kinds } = create();
  const work = createWork<string>();
  const call = limiter.schedule(job, async (reservation, signal) => {
    await limiter.settle(reservation);
    return work.run(reservation, signal);
  });

  await timer.advanceMs(60_000);
  work.resolve("done");
  await call;

  assert.equal(kinds(), "take settle");
  assert.equal(work.aborted, false);
  assert.equal(timer.size, 0);
});

test("if the settlement of the work is rejected, the permit is still extended and released", async () => {
  const { limiter, timer, isHeld, assertReleased } = create();
  const work = createWork<string>();
  const call = limiter.schedule(job, async (reservation, signal) => {
    await assert.rejects(limiter.settle(reservation, Number.NaN), { code: "INVALID_REQUEST" });
    return work.run(reservation, signal);
  });

  await timer.advanceMs(60_000);
  assert.equal(await isHeld(), true);

  work.resolve("done");
  await call;
  await assertReleased();

  const signal = AbortSignal.abort();
  await assert.rejects(limiter.schedule(job, (held) => limiter.settle(held, 1, { signal })));
  await assertReleased();
});

test("calls with the same signal share one listener, and leave none", async () => {
  const { limiter } = create();
  await limiter.reserve(job);
  const stop = new AbortController();
  const listeners = () => getEventListeners(stop.signal, "abort").length;

  const calls = [1, 2, 3].map(() => limiter.schedule(job, undefined, { signal: stop.signal }));
  await limiter.peek(job, { signal: stop.signal });
  await settled();
  assert.equal(listeners(), 1);

  stop.abort();
  await Promise.all(calls.map((call) => assert.rejects(call, { name: "AbortError" })));
  assert.equal(listeners(), 0);
});

test("if the permit is lost, the signal aborts and the extensions stop", async () => {
  const { limiter, timer, kinds } = create();
  const work = createWork<string>();
  const call = limiter.schedule(job, work.run);
  await settled();

  await limiter.reset(job);
  await timer.advanceMs(2_999);
  assert.equal(work.aborted, false);
  await timer.advanceMs(1);
  assert.equal(work.aborted, true);
  assert.match(String(work.reason), /the reservation "[^"]+" is not held any more/);

  await timer.advanceMs(60_000);
  assert.equal(kinds(), "take reset extend");
  work.resolve("ended anyhow");
  assert.equal((await call).allowed, true);
});

test("one failed extension is harmless; if all fail, the signal aborts at the end of the ttl", async () => {
  const { limiter, timer, store } = create();
  const work = createWork<string>();
  const call = limiter.schedule(job, work.run);
  await settled();

  store.endings.push("lost");
  await timer.advanceMs(20_000);
  assert.equal(work.aborted, false, "the next is in time");

  store.endings.push(...Array.from({ length: 20 }, () => "lost" as const));
  await timer.advanceMs(6_999);
  assert.equal(work.aborted, false, "the last that was answered was sent after 18 s");
  await timer.advanceMs(1);
  assert.equal(work.aborted, true, "after 27 s");

  work.resolve("late");
  await call;
});

test("a ttl starts when the call that extends it is sent", async () => {
  const { limiter, timer, store } = create({ bare: true });
  const work = createWork<string>();
  const gate = Promise.withResolvers<void>();
  const run = store.run.bind(store);
  const call = limiter.schedule(job, work.run);
  await settled();

  // Redis extends at once, but responds after five seconds. Later calls are lost.
  store.run = async (one) => {
    const outcome = await run(one);
    store.run = async () => Promise.reject(new Error("gone"));
    await gate.promise;
    return outcome;
  };

  await timer.advanceMs(3_000);
  await timer.advanceMs(5_000);
  gate.resolve();
  await timer.advanceMs(3_999);
  assert.equal(work.aborted, false);
  await timer.advanceMs(1);
  assert.equal(work.aborted, true, "12 s after the start, 9 s after the extension was sent");

  work.resolve("late");
  await call;
});

test("the caller's signal is passed to the callback, and ends the call while it waits for the permit", async () => {
  const { limiter, isHeld, assertReleased } = create();
  const controller = new AbortController();
  const { signal } = controller;
  const work = createWork<string>();
  const call = limiter.schedule(job, work.run, { signal });
  await settled();

  controller.abort(new Error("stop"));
  assert.equal(work.aborted, true);
  assert.equal(work.reason?.message, "stop");
  assert.equal(await isHeld(), true, "until the work has ended");

  work.resolve("stopped");
  await call;
  assert.equal(await isHeld(), false);
  await assert.rejects(limiter.schedule(job, work.run, { signal }), /stop/);

  const early = new AbortController();
  const never = limiter.schedule(job, () => assert.fail("begun"), { signal: early.signal });
  early.abort(new Error("early"));
  await assert.rejects(never, /early/);
  await settled();
  await assertReleased();
});

test("a failed release hides neither the result nor the error", async () => {
  const { limiter, store, isHeld, clock } = create();
  store.endings.push("ok", "lost", "ok", "lost");

  const result = await limiter.schedule(job, async () => "value");
  assert.equal(result.allowed && result.value, "value");
  assert.equal(await isHeld(), true, "until the settlement is sent again");

  clock.advanceMs(9_000);
  await assert.rejects(
    limiter.schedule(job, async () => {
      throw new Error("broken");
    }),
    /broken/,
  );
});

test("unlimited keys and shadow denials have no permit to extend or lose", async () => {
  const free = create();
  const shadow = create({ shadow: true });
  await shadow.limiter.reserve(job);

  for (const [{ limiter, timer }, key] of [
    [free, "free"],
    [shadow, "j"],
  ] as const) {
    const work = createWork<string>();
    const call = limiter.schedule({ policy: "job", key }, work.run);
    await timer.advanceMs(100_000);
    assert.equal(work.aborted, false);
    assert.equal(timer.size, 0);

    work.resolve("done");
    assert.equal((await call).allowed, true);
  }
});

test("an invalid callback is rejected before a permit is acquired", async () => {
  const { limiter, store } = create();

  for (const work of [null, "work", {}] as never[]) {
    await assert.rejects(limiter.schedule(job, work), {
      code: "INVALID_REQUEST",
      field: "work",
      message: /^work must be a function, or undefined before the options, got /,
    });
  }

  assert.deepEqual(store.works, []);
});
