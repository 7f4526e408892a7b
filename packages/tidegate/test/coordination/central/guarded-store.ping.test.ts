// ping() of a limiter whose store fails.

import assert from "node:assert/strict";
import { test } from "vitest";
import { settled } from "../../support/manual-timer.ts";
import { createGuardedLimiter } from "./guarded-limiter.ts";

const DOWN = { code: "STORE_UNAVAILABLE", transient: true };

test("ping() does not call an unavailable store: it rejects with the reason from the circuit", async () => {
  const { limiter, store, goDown, comeBack } = createGuardedLimiter();
  await settled();
  await goDown();
  const calls = store.calls.length;

  await assert.rejects(limiter.ping(), {
    ...DOWN,
    message: "the store is unavailable (Redis gave no answer: test); next probe in at most 50 ms",
  });
  assert.equal(store.calls.length, calls);

  await comeBack();
  await limiter.ping();
  assert.equal(store.calls.at(-1), "ping");
});

test("if a part of the store is unavailable, ping() calls the rest", async () => {
  const { limiter, store, goDown } = createGuardedLimiter(undefined, { cluster: true });
  await limiter.check({ policy: "allow", key: "b" });
  await goDown("allow", "a");

  await limiter.ping();

  assert.equal(store.calls.at(-1), "ping:");
});

test("ping() also calls the rest if only the failed part has had checks", async () => {
  const { limiter, store, goDown } = createGuardedLimiter(undefined, { cluster: true });
  await goDown("allow", "a");

  await limiter.ping();

  assert.equal(store.calls.at(-1), "ping:");
});

test("a hanging store has a second to answer, and concurrent pings share one call", async () => {
  const { limiter, store, timer } = createGuardedLimiter();
  await settled();
  const countPings = () => store.calls.filter((call) => call === "ping").length;
  const pingsBefore = countPings();
  store.set("hung");

  const asked = [limiter.ping(), limiter.ping()].map((ping) => {
    return assert.rejects(ping, {
      ...DOWN,
      message: "the store gave no answer within the timeout of 1000 ms",
    });
  });
  let rejected = false;
  void asked[0]!.then(() => (rejected = true));

  await timer.advanceMs(999);
  assert.equal(rejected, false);

  await timer.advanceMs(1);
  await settled();
  await Promise.all(asked);
  assert.equal(countPings() - pingsBefore, 1);

  store.set("up");
  await limiter.ping();
  store.thaw();
});

test("an answer that arrived within the timeout counts, even after a pause of the process", async () => {
  const ticks: (() => void)[] = [];
  const { limiter, store, timer } = createGuardedLimiter(undefined, {
    internal: { scheduler: { afterTick: (work) => void ticks.push(work) } },
  });
  await settled();
  store.set("hung");

  const asked = limiter.ping();
  await timer.advanceMs(1_000);
  store.thaw();
  await settled();
  for (const work of ticks) work();

  await assert.doesNotReject(asked);
});

test("close() ends a pending ping", async () => {
  const { limiter, store, timer } = createGuardedLimiter();
  await settled();
  store.set("hung");
  const asked = assert.rejects(limiter.ping(), DOWN);

  await limiter.close();

  await asked;
  assert.equal(timer.size, 0);
});
