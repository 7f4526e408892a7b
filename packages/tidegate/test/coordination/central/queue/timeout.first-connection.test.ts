// The timeout of a call begins when the first connection to the store is open, or has failed.

import assert from "node:assert/strict";
import { TidegateError } from "tidegate";
import { test } from "vitest";
import { createGuardedLimiter, limits } from "../guarded-limiter.ts";

const request = { policy: "api", key: "k" };

/** Creates a limiter whose store connects on command, and sends its first check. The store answers on command. */
function createConnecting(coordination: "central" | "hybrid") {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let pending: Promise<void> | undefined = promise;
  const end = () => {
    pending = undefined;
  };
  promise.then(end, end);
  const policies = { api: { limits, coordination, timeout: 50 } };
  const one = createGuardedLimiter(policies, { mode: "hung", connecting: () => pending });
  return { ...one, connect: resolve, fail: reject, first: one.limiter.check(request) };
}

for (const coordination of ["central", "hybrid"] as const) {
  test(`trap 23: the first check has its whole timeout after the connection: ${coordination}`, async () => {
    const { store, timer, connect, first, limiter } = createConnecting(coordination);

    await timer.advanceMs(900);
    connect();
    await timer.advanceMs(49);
    store.thaw();

    assert.partialDeepStrictEqual(await first, { source: "store", remaining: 9 });
    store.set("up");
    await limiter.close();
  });

  test(`trap 23: after the connection, the timeout holds: ${coordination}`, async () => {
    const { store, timer, connect, first, limiter } = createConnecting(coordination);

    connect();
    await timer.advanceMs(50);

    assert.equal((await first).source, "fail-open");
    store.set("up");
    await limiter.close();
  });
}

test("trap 37: a connection that closes in the tick of a check does not use up its timeout", async () => {
  let pending: Promise<void> | undefined;
  const options = { mode: "hung", connecting: () => pending } as const;
  const { limiter, timer, store } = createGuardedLimiter({ api: { limits } }, options);

  const asked = limiter.check(request);
  const { promise, resolve } = Promise.withResolvers<void>();
  pending = promise;
  await timer.advanceMs(900);
  resolve();
  store.thaw();

  assert.equal((await asked).source, "store");
  await limiter.close();
});

test("trap 24: a first connection that fails opens the circuit at once, with the reason", async () => {
  const { changes, fail, first, limiter, store } = createConnecting("central");

  fail(new TidegateError("STORE_UNAVAILABLE", "WRONGPASS"));
  store.lose();

  assert.equal((await first).source, "fail-open");
  assert.deepEqual(
    changes.map(({ state, reason }) => ({ state, reason })),
    [{ state: "open", reason: "WRONGPASS" }],
  );
  await limiter.close();
});
