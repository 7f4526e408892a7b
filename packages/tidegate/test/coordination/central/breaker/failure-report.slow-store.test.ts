// A store that answers after the timeout looks as if it were down. The warning names the cause and the remedy.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createGuardedLimiter, type GuardedLimiter, POLICIES } from "../guarded-limiter.ts";

// Has more units than the tests take, since denials are cached.
const request = { policy: "opener", key: "k" };

/** Sends checks to a store that answers each after 60 ms; the timeout is 50 ms. */
async function askSlowly({ limiter, store, timer }: GuardedLimiter, times: number): Promise<void> {
  store.set("hung");
  for (let time = 0; time < times; time += 1) {
    const asked = limiter.check(request);
    await timer.advanceMs(60);
    store.thaw();
    assert.equal((await asked).source, "fail-open");
    await timer.advanceMs(0);
  }
}

test("a store that is always slower than the timeout causes one warning, with the remedy", async () => {
  const guarded = createGuardedLimiter(POLICIES);

  await askSlowly(guarded, 20);

  assert.deepEqual(
    guarded.warnings.map(({ code }) => code),
    ["TIDEGATE_STORE_SLOW"],
  );
  assert.match(
    guarded.warnings[0]!.message,
    /answered after 60 ms\. The timeout is 50 ms, .* set the policy's timeout to "120ms"/,
  );
  await guarded.limiter.close();
});

test("calls that a client has queued during an outage cause no warning", async () => {
  const { store, timer, limiter, warnings } = createGuardedLimiter(POLICIES);
  store.set("hung");
  for (let time = 0; time < 10; time += 1) {
    const asked = limiter.check(request);
    await timer.advanceMs(60);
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

  store.lose();
  await timer.advanceMs(200);
  assert.equal(lastReason(), "Redis gave no answer: test");
  store.set("up");
  await limiter.close();
});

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
      await askSlowly(guarded, 1);
      guarded.store.set("up");
      for (let good = 0; good < answersInTime; good += 1) {
        assert.equal((await guarded.limiter.check(request)).source, "store");
        await guarded.timer.advanceMs(0);
      }
    }

    assert.deepEqual(
      guarded.warnings.map(({ code }) => code),
      codes,
    );
    await guarded.limiter.close();
  });
}
