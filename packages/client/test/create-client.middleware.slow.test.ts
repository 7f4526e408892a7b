// Middleware on top of a client. The first part runs the contract that every middleware must meet, with a client and
// the HTTP port of a service between Express and each limiter of the contract. The tests after it cover what only a
// client has: policies that it has not loaded yet, a queue of calls, and an unreachable service.

import assert from "node:assert/strict";
import { type Limiter, leakyBucket, manualClock, memoryStore } from "tidegate";
import { withRateLimit } from "tidegate/fetch";
import { CallQueue, systemTimer } from "tidegate/internal";
import { unwrapStore } from "tidegate/internal/service";
import { createClient } from "tidegate-client";
import { suiteScope } from "tidegate-test-support/suite-scope";
import { afterAll, test, vi } from "vitest";
import { ALL_PERMISSIONS, startFrontends } from "../../server/test/frontend-support.ts";
import { optionsOf } from "../../tidegate/test/middleware/contract-setup.ts";
import { EXPRESS } from "../../tidegate/test/middleware/express-adapter.ts";
import { testMiddleware } from "../../tidegate/test/middleware/middleware-contract.ts";
import { connect, serve, socketPath, upTo } from "./support.ts";

const clientsByLimiter = new Map<Limiter, Limiter>();
afterAll(async () => {
  for (const client of clientsByLimiter.values()) await client.close();
});
const scope = suiteScope();

/** Serves a limiter over HTTP, once, and returns a client of that service. */
async function clientOf(limiter: Limiter): Promise<Limiter> {
  const existing = clientsByLimiter.get(limiter);
  if (existing) return existing;

  // The contract records the options of each limiter that it creates. The client must share their manual time.
  const options = optionsOf.get(limiter)!;
  const { url, access } = await startFrontends(scope, { limiter }, options);
  access.update(ALL_PERMISSIONS);

  const internal = { timer: options.internal!.timer!, clock: options.clock };
  const client = createClient({ url, timeout: "1m", internal });
  clientsByLimiter.set(limiter, client);
  return client;
}

testMiddleware({
  ...EXPRESS,
  name: "Express with tidegate-client",
  usesService: true,
  async serve(options) {
    const guards = [];
    for (const guard of options.guards) {
      guards.push({ ...guard, limiter: await clientOf(guard.limiter) });
    }
    return EXPRESS.serve({ ...options, guards });
  },
});

/** Sends a request of the key "ada" through the middleware for `fetch` handlers. */
function sendThroughMiddleware(limiter: Limiter, policy = "api"): Promise<Response> {
  const handle = withRateLimit(() => new Response(), { limiter, policy, key: () => "ada" });
  return handle(new Request("http://shop"));
}

test("the first request of a key waits in the queue of its override", async (t) => {
  // An odd interval tells the wait in the queue from all other timers.
  const intervalMs = 37;
  const overrides = [
    { key: "ada", limits: [leakyBucket({ rate: `1/${intervalMs}ms`, queue: 1 })] },
  ];
  const policies = { api: { limits: upTo(9), overrides } };
  const { url } = await serve(
    t,
    { policies },
    { store: unwrapStore(memoryStore({ clock: manualClock() })) },
  );
  // Another client takes the first slot. The clock of the service stands still, so the next is a whole interval away.
  await sendThroughMiddleware(connect(t, { url }));
  const startTimer = vi.spyOn(systemTimer, "after");

  const response = await sendThroughMiddleware(connect(t, { url }));

  assert.equal(response.status, 200);
  const waitsOfOverride = startTimer.mock.calls.filter(([delayMs]) => delayMs === intervalMs);
  assert.equal(waitsOfOverride.length, 1);
});

test("a request queues for half a second in the client, but the release of its permit for longer", async (t) => {
  const limiter = connect(t, { url: (await serve(t)).url });
  const addToQueue = vi.spyOn(CallQueue.prototype, "add");

  await sendThroughMiddleware(limiter);
  await sendThroughMiddleware(limiter, "jobs");
  await limiter.close();

  const [check, reservation, release, ...others] = addToQueue.mock.calls.map(
    ([_timeout, _kind, _request, _weight, maxQueueMs]) => ({ maxQueueMs }),
  );
  assert.deepEqual(check, { maxQueueMs: 500 });
  assert.deepEqual(reservation, { maxQueueMs: 500 });
  assert.deepEqual(release, { maxQueueMs: undefined });
  assert.deepEqual(others, []);
});

test("a middleware answers although the client has never reached the service", async (t) => {
  const url = `unix:${socketPath()}`;

  const allowed = await sendThroughMiddleware(connect(t, { url, onServiceFailure: "allow" }));
  assert.equal(allowed.status, 200);
  assert.equal(allowed.headers.get("ratelimit"), null);

  const denied = await sendThroughMiddleware(connect(t, { url }));
  assert.equal(denied.status, 503);
  assert.equal(denied.headers.get("retry-after"), "1");
});
