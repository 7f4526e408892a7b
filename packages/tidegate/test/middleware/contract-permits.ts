// The part of the middleware contract about concurrency limits, which runs against every framework. A request holds a
// *permit* as long as its handler and its response take, however they end. The policy "exports" has 2 permits, with a
// ttl of 30 s.
//
// The store sees a "take" for each request, an "extend" for each renewal, and a "settle" for each release.
// `store.untilAsked(kind, count)` waits until the store has had that many calls of a kind. A gate keeps each handler
// running until `gate.open(index)`.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type Limiter } from "tidegate";
import { it } from "vitest";
import {
  byUser,
  createGate,
  createSetup,
  fail,
  get,
  getAndLeave,
  getWhole,
  pipeline,
  readFailure,
  type Serve,
  statusOf,
} from "./contract-setup.ts";

const TTL_MS = 30_000;
/** A permit is extended three times in each ttl. */
const EXTEND_EVERY_MS = TTL_MS / 3;

async function permitsInUse(limiter: Limiter): Promise<number> {
  const { limit, remaining } = await limiter.peek({ policy: "exports", key: "nobody", cost: 0 });
  return limit - remaining;
}

async function assertDeniedForPermits(response: Response): Promise<void> {
  assert.equal(response.status, 429);
  assert.equal(response.headers.get("ratelimit-policy"), '"exports";q=2;qu="concurrent-requests"');
  assert.equal(response.headers.get("ratelimit"), '"exports";r=0');
  assert.equal(response.headers.get("retry-after"), "1", "trap 40: not the end of a ttl");

  const problem = await readFailure(response);
  assert.deepEqual(problem["violated-policies"], ["exports"]);
  assert.match(problem.detail, /^Too many requests\. Try again in 1 second/);
}

export function describePermits(serve: Serve): void {
  async function serveExports({ answer = (): number | Promise<number> => 200 } = {}) {
    const setup = createSetup();
    const { limiter } = setup;
    const guards = [{ limiter, policy: "exports", key: byUser }];
    return { ...setup, server: await serve({ guards, answer }) };
  }

  it("allows as many concurrent requests as there are permits, and the next one after a release", async () => {
    const gate = createGate();
    const { server, limiter, store } = await serveExports(gate);

    const first = get(server);
    await store.untilAsked("take", 1);
    const second = get(server);
    await gate.untilBegun(2);
    assert.equal(await permitsInUse(limiter), 2);

    await assertDeniedForPermits(await get(server));

    gate.open(0);
    const response = await first;
    assert.equal(response.status, 200);
    assert.equal(response.headers.get("ratelimit"), '"exports";r=1');
    await response.text();
    await store.untilAsked("settle", 1);

    const third = get(server);
    await gate.untilBegun(3);
    gate.open(1);
    gate.open(2);
    assert.equal((await second).status, 200);
    assert.equal((await third).status, 200);
    await store.untilAsked("settle", 3);
    assert.equal(await permitsInUse(limiter), 0);
  });

  it("allows a caller who keeps the limit, although the permit of its last response is not back yet", async () => {
    const limits = [concurrency({ limit: 1, ttl: "30s" })];
    const { limiter, store } = createSetup(undefined, { single: { limits, blockFor: "1h" } });
    const server = await serve({ guards: [{ limiter, policy: "single", key: byUser }] });

    // The release of the first permit is delayed until the next request has asked for it.
    const resumeStore = store.hold("settle");
    await getWhole(server);
    await store.untilAsked("settle", 1);

    const next = get(server);
    await store.untilAsked("take", 2);
    resumeStore();
    assert.equal((await next).status, 200);
  });

  it("holds the permit after a disconnect until the handler ends, and releases it once", async () => {
    const gate = createGate();
    const { server, limiter, store } = await serveExports(gate);

    const leaving = getAndLeave(server);
    await gate.untilBegun(1);
    await leaving.disconnect();
    await server.untilClosed(1);
    assert.equal(await permitsInUse(limiter), 1);
    assert.equal(store.count("settle"), 0);

    gate.open(0);
    await store.untilAsked("settle", 1);
    assert.equal(await permitsInUse(limiter), 0);

    const staying = get(server);
    await gate.untilBegun(2);
    gate.open(1);
    await (await staying).text();
    await store.untilAsked("settle", 2);
    assert.equal(store.count("settle"), 2);
  });

  it("runs no more handlers than there are permits if clients time out and retry", async () => {
    const gate = createGate();
    const { server, store } = await serveExports(gate);

    for (const count of [1, 2]) {
      const leaving = getAndLeave(server);
      await gate.untilBegun(count);
      await leaving.disconnect();
      await server.untilClosed(count);
    }
    await assertDeniedForPermits(await get(server));
    assert.equal(server.handled(), 2);

    gate.open(0);
    gate.open(1);
    await store.untilAsked("settle", 2);
  });

  it("releases the permit one ttl after a disconnect if the handler never ends", async () => {
    const limits = [concurrency({ limit: 1, ttl: "1s" })];
    const { limiter, store } = createSetup(undefined, { single: { limits } });
    const gate = createGate();
    const guards = [{ limiter, policy: "single", key: byUser }];
    const server = await serve({ guards, answer: gate.answer });

    const leaving = getAndLeave(server);
    await gate.untilBegun(1);
    await leaving.disconnect();

    await store.untilAsked("settle", 1);
    assert.equal((await limiter.peek({ policy: "single", key: "nobody", cost: 0 })).remaining, 1);
  });

  it("releases the permit if the client disconnects while a later middleware makes it wait", async () => {
    const { limiter, store, timer } = createSetup();
    await limiter.check({ policy: "mail", key: "nobody" });
    const guards = ["exports", "mail"].map((policy) => ({ limiter, policy, key: byUser }));
    const server = await serve({ guards });

    const leaving = getAndLeave(server);
    await timer.untilWaiting(1);
    await leaving.disconnect();

    await store.untilAsked("settle", 2);
    assert.equal(await permitsInUse(limiter), 0);
    assert.equal(server.handled(), 0);
  });

  it("releases the permits of all requests of a closed connection", async () => {
    const gate = createGate();
    const { server, limiter, store } = await serveExports(gate);

    // Three requests share the connection, and two of them get a permit.
    const connection = await pipeline(server, 3);
    await store.untilAsked("take", 3);
    await gate.untilBegun(2);

    connection.destroy();
    await server.untilClosed(1);
    assert.equal(await permitsInUse(limiter), 2);

    gate.open(0);
    gate.open(1);
    await store.untilAsked("settle", 2);
    assert.equal(await permitsInUse(limiter), 0);
  });

  it("keeps the permit during a long response, for many ttls", async () => {
    const gate = createGate();
    const { server, limiter, store, timer } = await serveExports(gate);

    const longRequest = get(server);
    await gate.untilBegun(1);

    for (let step = 0; step < 30; step += 1) {
      await timer.advanceMs(EXTEND_EVERY_MS);
      // The next extension is planned when this one has its answer.
      await timer.untilDueIn(EXTEND_EVERY_MS);
    }
    assert.equal(await permitsInUse(limiter), 1);
    assert.equal(store.count("extend"), 30);

    gate.open(0);
    await (await longRequest).text();
    await store.untilAsked("settle", 1);
    await timer.untilWaiting(0);
    assert.equal(await permitsInUse(limiter), 0);
  });

  it("releases the permit if the handler fails", async () => {
    const { server, limiter, store } = await serveExports({ answer: fail });

    const response = await get(server);
    assert.equal(response.status, 500);
    assert.equal((await readFailure(response)).message, "broken on purpose");

    await store.untilAsked("settle", 1);
    assert.equal(await permitsInUse(limiter), 0);
  });

  it("releases the permit if a later middleware denies", async () => {
    const { limiter, store } = createSetup();
    const server = await serve({
      guards: [
        { limiter, policy: "exports", key: byUser },
        { limiter, policy: "api", key: byUser, cost: 4 },
      ],
    });

    assert.equal(await statusOf(server), 429);
    await store.untilAsked("settle", 1);
    assert.equal(await permitsInUse(limiter), 0);
  });

  it("a request continues if its permit is lost, and others are allowed", async () => {
    const gate = createGate();
    const { server, limiter, store, timer } = await serveExports(gate);

    const longRequest = get(server);
    await gate.untilBegun(1);

    // A reset drops the permit. The middleware finds that out, and stops extending it.
    await limiter.reset({ policy: "exports", key: "nobody" });
    await timer.advanceMs(TTL_MS);
    assert.equal(await permitsInUse(limiter), 0);
    await timer.untilWaiting(0);

    gate.open(0);
    assert.equal((await longRequest).status, 200);
    await store.untilAsked("settle", 1);
  });

  it("neither calls the handler nor keeps the permit if the client disconnects before the permit arrives", async () => {
    const { server, limiter, store } = await serveExports();

    const resumeStore = store.hold("take");
    const leaving = getAndLeave(server);
    await store.untilAsked("take", 1);

    await leaving.disconnect();
    await server.untilClosed(1);

    resumeStore();
    await store.untilAsked("settle", 1);
    assert.equal(await permitsInUse(limiter), 0);

    assert.equal(await statusOf(server), 200);
    assert.equal(server.handled(), 1);
  });

  it("acquires as many permits as the cost, and only peeks for a cost of 0", async () => {
    const gate = createGate();
    const { limiter, store } = createSetup();
    const guard = { limiter, policy: "exports", key: byUser };
    const server = await serve({ guards: [{ ...guard, cost: 2 }], answer: gate.answer });
    const peeking = await serve({ guards: [{ ...guard, cost: 0 }] });

    const withTwoPermits = get(server);
    await gate.untilBegun(1);
    const peeked = await get(peeking);
    assert.equal(peeked.status, 200);
    assert.equal(peeked.headers.get("ratelimit"), '"exports";r=0');
    assert.equal(store.count("take"), 1);

    gate.open(0);
    await (await withTwoPermits).text();
    await store.untilAsked("settle", 1);
    assert.equal(store.count("settle"), 1);
  });

  it("charges the other limits of the policy, which can deny too", async () => {
    const { limiter, store } = createSetup(undefined, {
      reports: {
        limits: [
          concurrency({ limit: 2, ttl: "30s", name: "running" }),
          fixedWindow({ limit: 1, window: "1m", name: "minute" }),
        ],
      },
    });
    const server = await serve({ guards: [{ limiter, policy: "reports", key: byUser }] });

    await getWhole(server);
    await store.untilAsked("settle", 1);

    const denied = await get(server);
    assert.equal(denied.status, 429);
    assert.equal(
      denied.headers.get("ratelimit-policy"),
      '"running";q=2;qu="concurrent-requests", "minute";q=1;w=60',
    );
    assert.equal(denied.headers.get("ratelimit"), '"minute";r=0;t=60');
    assert.equal(denied.headers.get("retry-after"), "60");
  });
}
