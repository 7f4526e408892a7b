// Connecting to a store may take much longer than a call may. So the timeout of a call begins only when the connection
// is open, or has failed. The "traps" of the titles are listed in test/README.md.
//
// The policy allows 10 units. The store starts "hung": it holds back its answers until `thaw()`, or fails them at
// `lose()`.

import assert from "node:assert/strict";
import { TidegateError } from "tidegate";
import { test } from "vitest";
import { createGuardedLimiter, limits } from "../guarded-limiter.ts";

const TIMEOUT_MS = 50;
const CONNECT_MS = 900;
const request = { policy: "api", key: "k" };

/** Creates a limiter whose store connects on command, and sends its first check. The store answers on command. */
function createConnecting(coordination: "central" | "hybrid") {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let connection: Promise<void> | undefined = promise;
  const stopConnecting = () => {
    connection = undefined;
  };
  promise.then(stopConnecting, stopConnecting);
  const policies = { api: { limits, coordination, timeout: TIMEOUT_MS } };
  const guarded = createGuardedLimiter(policies, { mode: "hung", connecting: () => connection });
  return { ...guarded, connect: resolve, fail: reject, firstCheck: guarded.limiter.check(request) };
}

for (const coordination of ["central", "hybrid"] as const) {
  test(`trap 23: the first check has its whole timeout after the connection: ${coordination}`, async () => {
    const { store, timer, connect, firstCheck, limiter } = createConnecting(coordination);

    await timer.advanceMs(CONNECT_MS);
    connect();
    await timer.advanceMs(TIMEOUT_MS - 1);
    store.thaw();

    assert.partialDeepStrictEqual(await firstCheck, { source: "store", remaining: 9 });
    store.set("up");
    await limiter.close();
  });

  test(`trap 23: after the connection, the timeout holds: ${coordination}`, async () => {
    const { store, timer, connect, firstCheck, limiter } = createConnecting(coordination);

    connect();
    await timer.advanceMs(TIMEOUT_MS);

    assert.equal((await firstCheck).source, "fallback");
    store.set("up");
    await limiter.close();
  });
}

test("trap 37: a connection that closes in the tick of a check does not use up its timeout", async () => {
  let connection: Promise<void> | undefined;
  const options = { mode: "hung", connecting: () => connection } as const;
  const { limiter, timer, store } = createGuardedLimiter({ api: { limits } }, options);

  const checking = limiter.check(request);
  // Still in the tick of the check, the store loses its connection and begins a new one.
  const { promise, resolve } = Promise.withResolvers<void>();
  connection = promise;
  await timer.advanceMs(CONNECT_MS);
  resolve();
  store.thaw();

  assert.equal((await checking).source, "store");
  await limiter.close();
});

test("trap 24: a first connection that fails opens the circuit at once, with the reason", async () => {
  const { changes, fail, firstCheck, limiter, store } = createConnecting("central");

  fail(new TidegateError("STORE_UNAVAILABLE", "WRONGPASS"));
  store.lose();

  assert.equal((await firstCheck).source, "fallback");
  assert.deepEqual(
    changes.map(({ state, reason }) => ({ state, reason })),
    [{ state: "open", reason: "WRONGPASS" }],
  );
  await limiter.close();
});
