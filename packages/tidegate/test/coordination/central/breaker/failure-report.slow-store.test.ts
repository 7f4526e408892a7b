// A store that answers after the timeout looks as if it were down, but needs another remedy. So the limiter warns with
// TIDEGATE_STORE_SLOW, and suggests a longer timeout. Single late answers, and the late answers after an outage, are no
// reason for that.
//
// The timeout is 50 ms. A "hung" store keeps its calls until `thaw()` runs them or `lose()` rejects them.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createGuardedLimiter, type GuardedLimiter, POLICIES } from "../guarded-limiter.ts";

const SLOW_ANSWER_MS = 60;

/** The tests never reach the limit of this policy. A denial would be cached, and spare the store its calls. */
const request = { policy: "opener", key: "k" };

const warningCodesOf = ({ warnings }: GuardedLimiter) => warnings.map(({ code }) => code);

/** Sends checks to a store that answers each after 60 ms; the timeout is 50 ms. */
async function checkWithLateAnswers(
  { limiter, store, timer }: GuardedLimiter,
  { times }: { times: number },
): Promise<void> {
  store.set("hung");
  for (let time = 0; time < times; time += 1) {
    const asked = limiter.check(request);
    await timer.advanceMs(SLOW_ANSWER_MS);
    store.thaw();
    assert.equal((await asked).source, "fail-open");
    await timer.advanceMs(0);
  }
}

test("a store that is always slower than the timeout causes one warning, with the remedy", async () => {
  const guarded = createGuardedLimiter(POLICIES);

  await checkWithLateAnswers(guarded, { times: 20 });

  assert.deepEqual(warningCodesOf(guarded), ["TIDEGATE_STORE_SLOW"]);
  assert.match(
    guarded.warnings[0]!.message,
    /answered after 60 ms\. The timeout is 50 ms, .* set timeout to "120ms"/,
  );
  await guarded.limiter.close();
});

test("calls that a client has queued during an outage cause no warning", async () => {
  const { store, timer, limiter, warnings } = createGuardedLimiter(POLICIES);
  store.set("hung");
  for (let time = 0; time < 10; time += 1) {
    const asked = limiter.check(request);
    await timer.advanceMs(SLOW_ANSWER_MS);
    await asked;
  }

  store.thaw();
  store.set("up");
  await timer.advanceMs(1_000);

  assert.equal((await limiter.check(request)).source, "store");
  assert.deepEqual(warnings, []);
  await limiter.close();
});

test("trap 24: a probe that ends after its timeout names the reason", async () => {
  const { store, timer, changes, goDown, limiter } = createGuardedLimiter(POLICIES);
  const lastReason = () => changes.findLast(({ state }) => state === "open")!.reason;
  await goDown();

  store.set("hung");
  // The first probe is sent after 50 ms, and answered 60 ms later.
  await timer.advanceMs(110);
  store.thaw();
  await timer.advanceMs(200);
  assert.equal(lastReason(), "an answer after 60 ms, and the timeout is 50 ms");

  // The next probe is rejected, which replaces the reason.
  store.lose();
  await timer.advanceMs(200);
  assert.equal(lastReason(), "Redis gave no answer: test");
  store.set("up");
  await limiter.close();
});

// Each late answer is followed by `answersInTime` others. The warning needs a tenth of the calls to fail.
for (const { name, answersInTime, codes } of [
  { name: "single late answers cause no warning", answersInTime: 19, codes: [] },
  {
    name: "a third of late answers causes one warning, though the store is not down",
    answersInTime: 2,
    codes: ["TIDEGATE_STORE_SLOW"],
  },
]) {
  test(name, async () => {
    const guarded = createGuardedLimiter(POLICIES);

    for (let time = 0; time < 10; time += 1) {
      await checkWithLateAnswers(guarded, { times: 1 });
      guarded.store.set("up");
      for (let answer = 0; answer < answersInTime; answer += 1) {
        assert.equal((await guarded.limiter.check(request)).source, "store");
        await guarded.timer.advanceMs(0);
      }
    }

    assert.deepEqual(warningCodesOf(guarded), codes);
    await guarded.limiter.close();
  });
}
