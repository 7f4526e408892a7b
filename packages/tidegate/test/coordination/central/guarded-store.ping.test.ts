// ping() tells a health check whether the shared store is reachable. It has a timeout of its own, one second, and
// rejects at once if the circuit of a store with a single server is open.
//
// `goDown()` opens the circuit. A "hung" store keeps its calls until `thaw()` runs them or `lose()` rejects them.
// `store.calls` lists each call as "ping", or in a cluster as "ping:NODE".

import assert from "node:assert/strict";
import { test } from "vitest";
import { settled } from "../../support/manual-timer.ts";
import { createGuardedLimiter, startGuardedLimiter } from "./guarded-limiter.ts";

const DOWN = { code: "STORE_UNAVAILABLE", transient: true };
const PING_TIMEOUT_MS = 1_000;

// In a cluster, the first letter of a key names its node.
const KEY_ON_FAILED_NODE = "a";
const KEY_ON_HEALTHY_NODE = "b";
/** Unlike a probe, this call names no node after the colon. */
const PING_OF_WHOLE_CLUSTER = "ping:";

test("ping() does not call an unavailable store: it rejects with the reason from the circuit", async () => {
  const { limiter, store, goDown, comeBack } = await startGuardedLimiter();
  await goDown();
  const callsBefore = store.calls.length;

  await assert.rejects(limiter.ping(), {
    ...DOWN,
    message: "the store is unavailable (Redis gave no answer: test); next probe in at most 50 ms",
  });
  assert.equal(store.calls.length, callsBefore);

  await comeBack();
  await limiter.ping();
  assert.equal(store.calls.at(-1), "ping");
});

test("if a part of the store is unavailable, ping() calls the rest", async () => {
  const { limiter, store, goDown } = createGuardedLimiter(undefined, { cluster: true });
  await limiter.check({ policy: "allow", key: KEY_ON_HEALTHY_NODE });
  await goDown("allow", KEY_ON_FAILED_NODE);

  await limiter.ping();

  assert.equal(store.calls.at(-1), PING_OF_WHOLE_CLUSTER);
});

test("ping() also calls the rest if only the failed part has had checks", async () => {
  const { limiter, store, goDown } = createGuardedLimiter(undefined, { cluster: true });
  await goDown("allow", KEY_ON_FAILED_NODE);

  await limiter.ping();

  assert.equal(store.calls.at(-1), PING_OF_WHOLE_CLUSTER);
});

test("a hanging store has a second to answer, and concurrent pings share one call", async () => {
  const { limiter, store, timer } = await startGuardedLimiter();
  const countPings = () => store.calls.filter((call) => call === "ping").length;
  const pingsBefore = countPings();
  store.set("hung");

  const asked = [limiter.ping(), limiter.ping()].map((ping) => {
    return assert.rejects(ping, {
      ...DOWN,
      message: "the store gave no answer within the timeout of 1000 ms",
    });
  });
  let isRejected = false;
  void asked[0]!.then(() => (isRejected = true));

  await timer.advanceMs(PING_TIMEOUT_MS - 1);
  assert.equal(isRejected, false);

  await timer.advanceMs(1);
  await settled();
  await Promise.all(asked);
  assert.equal(countPings() - pingsBefore, 1);

  // The abandoned ping still hangs. A new one must not wait for it.
  store.set("up");
  await limiter.ping();
  store.thaw();
});

test("an answer that arrived within the timeout counts, even after a pause of the process", async () => {
  // A timeout takes effect only at the end of its tick. The test holds that work back until the answer is in, as
  // happens if a paused process finds both the timer and the answer due.
  const deferredWork: (() => void)[] = [];
  const { limiter, store, timer } = await startGuardedLimiter(undefined, {
    internal: { scheduler: { afterTick: (work) => void deferredWork.push(work) } },
  });
  store.set("hung");

  const asked = limiter.ping();
  await timer.advanceMs(PING_TIMEOUT_MS);
  store.thaw();
  await settled();
  for (const work of deferredWork) work();

  await assert.doesNotReject(asked);
});

test("close() ends a pending ping", async () => {
  const { limiter, store, timer } = await startGuardedLimiter();
  store.set("hung");
  const asked = assert.rejects(limiter.ping(), DOWN);

  await limiter.close();

  await asked;
  assert.equal(timer.size, 0);
});
