// If Redis hangs, the store bounds what waits for it, and rejects the rest as overload. "trap 8" in a title refers to
// the list of common faults in test/README.md: a queue without a bound.

import assert from "node:assert/strict";
import { test } from "vitest";
import { OVERLOADED } from "../../../src/errors.ts";
import { BUCKET, createHungStore, LOG, takeByCheck, takeByList } from "./hung-store.ts";

/** The store's bounds: the keys that may wait for an answer, and its calls in flight. */
const MAX_WAITING_KEYS = 100_000;
const MAX_CALLS = 10_000;

/** Asserts that each outcome is a failure of the store, and counts them by message. */
function countStoreFailures(outcomes: readonly PromiseSettledResult<unknown>[]) {
  const counts = new Map<string, number>();
  for (const outcome of outcomes) {
    assert.equal(outcome.status, "rejected");
    const { code, message } = (outcome as PromiseRejectedResult).reason;
    assert.equal(code, "STORE_UNAVAILABLE");
    counts.set(message, (counts.get(message) ?? 0) + 1);
  }
  return Object.fromEntries(counts);
}

test("trap 8: requests to a hanging Redis are bounded, and all are answered in the end", {
  tags: "long",
}, async () => {
  const { store, calls, endTick } = createHungStore();
  const requestCount = 120_000;
  const answers = Array.from({ length: requestCount }, (_, index) => {
    const take = index % 4 === 3 ? takeByList : takeByCheck;
    return take(store, `k${index % 50}`, index % 2 === 0 ? LOG : BUCKET);
  });
  const outcomes = Promise.allSettled(answers);
  endTick();
  assert.ok(calls.length <= MAX_CALLS, `${calls.length} calls`);

  for (const fail of calls) fail(new Error("gone"));
  assert.deepEqual(countStoreFailures(await outcomes), {
    "Redis gave no answer: gone": MAX_WAITING_KEYS,
    [OVERLOADED.message]: requestCount - MAX_WAITING_KEYS,
  });

  const next = takeByCheck(store, "k", LOG);
  endTick();
  calls.at(-1)!(new Error("still gone"));
  await assert.rejects(next, /still gone/, "there is room again");
});

test("trap 8: each key of a list counts towards the bound", async () => {
  const { store, endTick } = createHungStore();
  const requestCount = 2_000;
  const parts = Array.from({ length: 64 }, (_, index) => ({
    policy: BUCKET,
    key: `k${index}`,
    cost: 1,
  }));
  const requestsWithRoom = Math.ceil(MAX_WAITING_KEYS / parts.length);
  let rejected = 0;
  const answers = Array.from({ length: requestCount }, () =>
    Promise.resolve(store.run({ kind: "take", parts })).then(
      () => assert.fail("answered"),
      ({ message }: Error) => {
        if (message === OVERLOADED.message) rejected += 1;
      },
    ),
  );

  endTick();
  // The requests with room hang for ever.
  await Promise.all(answers.slice(requestsWithRoom));

  assert.equal(rejected, requestCount - requestsWithRoom);
});

test("trap 8: calls to a Cluster are bounded by slot", () => {
  const { store, calls, endTick } = createHungStore({ cluster: true });

  for (let index = 0; index < MAX_CALLS + 2_000; index += 1) {
    takeByCheck(store, `k${index}`, LOG).catch(() => {});
    endTick();
  }

  assert.ok(calls.length <= MAX_CALLS, `${calls.length} calls`);
});
