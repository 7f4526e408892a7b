// The Redis store collects the requests of a tick of the event loop, and sends them as one script call when the tick
// ends or the call is full. If Redis is idle, it may send the first half of a tick early, guessing its size from the
// tick before.

import assert from "node:assert/strict";
import { test } from "vitest";
import { RedisStore } from "../../../src/stores/redis/redis-store.ts";
import { settled } from "../../support/manual-timer.ts";
import { BUCKET, createHungStore, NO_SCRIPT, OPTIONS, takeByCheck } from "./hung-store.ts";

test("a check is sent before its tick ends only if the tick before had a single one", async () => {
  const { store, calls, endTick, failCalls } = createHungStore();
  const ticks = [
    { checks: 1, earlyCalls: 0 },
    { checks: 1, earlyCalls: 1 },
    { checks: 4, earlyCalls: 1 },
    { checks: 4, earlyCalls: 0 },
    { checks: 1, earlyCalls: 0 },
    { checks: 1, earlyCalls: 1 },
  ];

  for (const [index, { checks, earlyCalls }] of ticks.entries()) {
    const answers = Array.from({ length: checks }, (_, key) => takeByCheck(store, `${key}`));
    assert.equal(calls.length, earlyCalls, `tick ${index}`);

    endTick();
    failCalls();
    await Promise.allSettled(answers);
  }
});

test("after a busy tick, an idle Redis gets half of the next tick's checks at once", async () => {
  const { store, calls, endTick, failCalls } = createHungStore();
  let keys = 0;
  /** Returns the number of calls that these checks have caused before the end of their tick. */
  const earlyCallsFor = (count: number) => {
    const before = calls.length;
    for (let index = 0; index < count; index += 1) {
      takeByCheck(store, `k${keys}`).catch(() => {});
      keys += 1;
    }
    return calls.length - before;
  };
  const finishTick = async () => {
    endTick();
    await settled();
    failCalls();
    await settled();
  };

  // The first tick waits for the connection.
  earlyCallsFor(2);
  await finishTick();
  await finishTick();

  assert.equal(earlyCallsFor(16), 0);
  await finishTick();

  assert.equal(earlyCallsFor(64), 0, "a tick of 16 checks is too small to be split");
  await finishTick();

  assert.equal(earlyCallsFor(31), 0);
  assert.equal(earlyCallsFor(1), 1, "the 32nd check is half of the last tick's 64");
  assert.equal(earlyCallsFor(60), 0, "Redis is no longer idle");
  await finishTick();
});

test("a check that fills its call gets the answer of a client that answers at once", async () => {
  // The script's reply: its time, and an allowed check.
  const send = async () => [0, 1];
  const options = { ...OPTIONS, maxBatch: 1, scheduler: { afterTick() {} } };
  const store = new RedisStore({ cluster: false, ordered: true, send }, NO_SCRIPT, options);
  await store.connecting();
  const check = store.check({ policy: BUCKET, key: "k", cost: 1 });
  await settled();
  assert.equal((await check).allowed, true);
});
