// A closed limiter leaves nothing behind, whatever its store does: no timer, no pending promise, no unhandled error.
// Such an error would fail the test that runs at the time.
//
// A "hung" store keeps its calls until `thaw()` runs them or `lose()` rejects them. `expire()` lets the timeout of 50
// ms pass, and `goDown()` opens the circuit, which starts its probes.

import assert from "node:assert/strict";
import { concurrency } from "tidegate";
import { test, vi } from "vitest";
import { settled } from "../../support/manual-timer.ts";
import {
  createGuardedLimiter,
  type GuardedLimiter,
  POLICIES,
  startGuardedLimiter,
} from "./guarded-limiter.ts";

const MINUTE_MS = 60_000;
const MAX_CLOSE_WAIT_MS = 10_000;
/** The timeout of the last attempt to send what the fallback has changed. */
const BACKLOG_TIMEOUT_MS = 1_000;

const policies = {
  ...POLICIES,
  job: { limits: [concurrency({ limit: 4, ttl: "1m" })], onStoreFailure: "local" },
} as const;

/** Makes every kind of call without awaiting it. Returns live counts of the calls that were made, and have settled. */
function makeEveryCall({ limiter }: GuardedLimiter) {
  const callCounts = { settled: 0, made: 0 };
  const track = (call: Promise<unknown>) => {
    callCounts.made += 1;
    const done = () => {
      callCounts.settled += 1;
    };
    call.then(done, done);
  };

  track(limiter.ping());
  for (const policy of ["allow", "deny", "local"]) {
    const request = { policy, key: "k" };
    const calls: Promise<unknown>[] = [
      limiter.check(request),
      limiter.check(request, { id: "i" }),
      limiter.checkEach([request, { ...request, key: "l" }]),
      limiter.check([request, { ...request, key: "l" }]),
      limiter.peek(request),
      limiter.schedule(request),
      limiter.reserve(request),
      limiter.settle({ ...request, id: "r" }, 1),
      limiter.refund(request),
      limiter.reset(request),
      limiter.reserve({ policy: "job", key: "k" }),
      limiter.settle({ policy: "job", key: "k", id: "p" }),
      limiter.schedule({ policy: "job", key: "l" }, async () => 1),
    ];
    for (const call of calls) track(call);
  }
  return callCounts;
}

test("all calls to a hanging store settle within their timeout, and close() leaves no timer", async () => {
  const guarded = await startGuardedLimiter(policies);
  guarded.store.set("hung");
  const callCounts = makeEveryCall(guarded);

  const closing = guarded.limiter.close();
  await guarded.expire();
  // Follow-up calls, such as the release of a permit, have their own timeout.
  await guarded.expire();
  assert.equal(
    callCounts.settled,
    callCounts.made - 1,
    "all but the ping, which has a longer timeout",
  );

  await guarded.timer.advanceMs(BACKLOG_TIMEOUT_MS);
  await closing;
  assert.equal(callCounts.settled, callCounts.made);
  assert.equal(guarded.timer.size, 0);
});

for (const ending of ["thaw", "lose"] as const) {
  test(`answers after close() are ignored: ${ending}`, async () => {
    const guarded = await startGuardedLimiter(policies);
    guarded.store.set("hung");
    const callCounts = makeEveryCall(guarded);

    await Promise.all([guarded.limiter.close(), guarded.timer.advanceMs(2 * BACKLOG_TIMEOUT_MS)]);
    guarded.store[ending]();
    await guarded.expire();
    // Ends the follow-up calls, too.
    guarded.store[ending]();
    await guarded.timer.advanceMs(MINUTE_MS);

    assert.equal(callCounts.settled, callCounts.made);
    assert.equal(guarded.timer.size, 0);
  });
}

test("close() ends an open circuit, and a probe in flight", async () => {
  // The first probe is sent after 50 ms.
  for (const waitMs of [0, 50, 60]) {
    const guarded = await startGuardedLimiter(policies);
    await guarded.goDown();
    guarded.store.set("hung");
    await guarded.timer.advanceMs(waitMs);

    await guarded.limiter.close();
    await settled();
    assert.equal(guarded.timer.size, 0, `${waitMs} ms`);

    const changesBefore = guarded.changes.length;
    guarded.store.thaw();
    await guarded.timer.advanceMs(MINUTE_MS);
    assert.equal(guarded.timer.size, 0);
    assert.equal(guarded.changes.length, changesBefore);
  }
});

test("a limiter that closes during a registration stops registering", async () => {
  for (const ending of ["thaw", "lose", undefined] as const) {
    const guarded = await startGuardedLimiter(policies);
    guarded.store.set("hung");

    // The node registers about once a second, so its next call now hangs.
    await guarded.timer.advanceMs(1_000);
    assert.equal(guarded.store.hanging, 1);

    await guarded.limiter.close();
    if (ending !== undefined) guarded.store[ending]();
    await guarded.timer.advanceMs(MINUTE_MS);

    assert.equal(guarded.timer.size, 0);
  }
});

test("close() waits for ten seconds at most, and calls that fail later start no probes", async () => {
  const guarded = await startGuardedLimiter(policies);
  guarded.store.set("hung");
  for (let time = 0; time < 10; time += 1) {
    void guarded.limiter.check({ policy: "allow", key: "k" });
    await settled();
  }

  const timers = vi.spyOn(guarded.timer, "after");
  const closing = guarded.limiter.close();

  // An edge runtime may cancel the timers of the calls. So fire only the one that close() has just set, by hand.
  const [ms, giveUp] = timers.mock.calls[0]!;
  assert.equal(ms, MAX_CLOSE_WAIT_MS);

  giveUp();
  await closing;
  await guarded.expire();

  assert.equal(guarded.timer.size, 0);
  assert.equal(guarded.changes.length, 0);
});

test("a list that refunds during close() settles, and leaves nothing behind", async () => {
  const guarded = await startGuardedLimiter(policies, { cluster: true });

  // The first letter of a key names its node. "b" is used up and denies the list, while "a" hangs.
  await guarded.limiter.check({ policy: "allow", key: "b", cost: 10 });
  guarded.store.set("hung", "a");
  const asked = guarded.limiter.check([
    { policy: "local", key: "a" },
    { policy: "allow", key: "b" },
  ]);

  await Promise.all([guarded.limiter.close(), guarded.timer.advanceMs(2 * BACKLOG_TIMEOUT_MS)]);
  assert.equal((await asked).allowed, false);

  guarded.store.thaw();
  await settled();
  assert.equal(guarded.timer.size, 0);
});

test("after close() every call is rejected, in any state of the circuit", async () => {
  const guarded = createGuardedLimiter(policies);
  await guarded.goDown();

  await guarded.limiter.close();

  const closed = { code: "LIMITER_CLOSED" };
  await assert.rejects(guarded.limiter.check({ policy: "allow", key: "k" }), closed);
  await assert.rejects(guarded.limiter.refund({ policy: "local", key: "k" }), closed);
  await assert.rejects(guarded.limiter.ping(), closed);
});

test("an outage of an hour under load has a bounded number of timers, and one probe per step", {
  tags: "release",
}, async () => {
  const guarded = await startGuardedLimiter(policies);
  await guarded.goDown();
  guarded.store.calls.length = 0;

  const minutes = 60;
  for (let minute = 0; minute < minutes; minute += 1) {
    await Promise.all(
      Array.from({ length: 100 }, (_, index) => {
        const policy = ["allow", "deny", "local"][index % 3]!;
        return guarded.limiter.check({ policy, key: `k${minute}-${index}` });
      }),
    );
    await guarded.timer.advanceMs(MINUTE_MS);
    assert.equal(guarded.timer.size, 3, "the next probe, announcement and look at the backlog");
  }

  assert.deepEqual(new Set(guarded.store.calls), new Set(["ping"]));
  // The first three probes take 50 + 100 + 200 ms, and then there is one every 250 ms.
  const probes = 3 + Math.floor((minutes * MINUTE_MS - 350) / 250);
  assert.equal(guarded.store.calls.length, probes);
});
