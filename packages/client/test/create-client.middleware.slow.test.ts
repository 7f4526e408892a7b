// The middleware contract, with the HTTP port of the service and a new client between Express and each limiter.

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

const clients = new Map<Limiter, Limiter>();
afterAll(async () => {
  for (const client of clients.values()) await client.close();
});
const scope = suiteScope();

async function clientOf(limiter: Limiter): Promise<Limiter> {
  if (!clients.has(limiter)) {
    const options = optionsOf.get(limiter)!;
    const { url, access } = await startFrontends(scope, { limiter }, options);
    access.update(ALL_PERMISSIONS);
    clients.set(
      limiter,
      createClient({
        url,
        timeout: "1m",
        internal: { timer: options.internal!.timer!, clock: options.clock },
      }),
    );
  }
  return clients.get(limiter)!;
}

testMiddleware({
  ...EXPRESS,
  name: "Express with tidegate-client",
  async serve(options) {
    const guards = [];
    for (const guard of options.guards)
      guards.push({ ...guard, limiter: await clientOf(guard.limiter) });
    return EXPRESS.serve({ ...options, guards });
  },
});

function request(limiter: Limiter, policy = "api"): Promise<Response> {
  const handle = withRateLimit(() => new Response(), { limiter, policy, key: () => "ada" });
  return handle(new Request("http://shop"));
}

test("the first request of a key waits in the queue of its override", async (t) => {
  const overrides = [{ key: "ada", limits: [leakyBucket({ rate: "1/37ms", queue: 1 })] }];
  const policies = { api: { limits: upTo(9), overrides } };
  const { url } = await serve(
    t,
    { policies },
    { store: unwrapStore(memoryStore({ clock: manualClock() })) },
  );
  await request(connect(t, { url }));
  const timers = vi.spyOn(systemTimer, "after");
  assert.equal((await request(connect(t, { url }))).status, 200);
  assert.equal(timers.mock.calls.filter((call) => call[0] === 37).length, 1);
});

test("a request queues for half a second in the client, but the release of its permit for longer", async (t) => {
  const limiter = connect(t, { url: (await serve(t)).url });
  const add = vi.spyOn(CallQueue.prototype, "add");
  await request(limiter);
  await request(limiter, "jobs");
  await limiter.close();
  assert.deepEqual(
    add.mock.calls.map((call) => call[4]),
    [500, 500, undefined],
  );
});

test("a middleware answers although the client has never reached the service", async (t) => {
  const url = `unix:${socketPath()}`;
  const allowed = await request(connect(t, { url }));
  assert.deepEqual([allowed.status, allowed.headers.get("ratelimit")], [200, null]);
  const denied = await request(connect(t, { url, onServiceFailure: "deny" }));
  assert.deepEqual([denied.status, denied.headers.get("retry-after")], [503, "1"]);
});
