// The middleware contract: policies with a concurrency limit. A permit is held exactly as long as the response takes,
// however that ends.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type Limiter } from "tidegate";
import { it } from "vitest";
import {
  byUser,
  createGate,
  createSetup,
  fail,
  get,
  pipeline,
  readFailure,
  type Serve,
} from "./contract-setup.ts";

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

    const denied = await get(server);
    assert.equal(denied.status, 429);
    assert.equal(denied.headers.get("ratelimit-policy"), '"exports";q=2;qu="concurrent-requests"');
    assert.equal(denied.headers.get("ratelimit"), '"exports";r=0');
    assert.equal(denied.headers.get("retry-after"), "1", "trap 40: not the end of a ttl");
    const problem = await readFailure(denied);
    assert.deepEqual(problem["violated-policies"], ["exports"]);
    assert.match(problem.detail, /^Too many requests\. Try again in 1 second/);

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
    const { limiter, store } = createSetup(undefined, { one: { limits, blockFor: "1h" } });
    const server = await serve({ guards: [{ limiter, policy: "one", key: byUser }] });

    const release = store.hold("settle");
    await (await get(server)).text();
    await store.untilAsked("settle", 1);

    const next = get(server);
    await store.untilAsked("take", 2);
    release();
    assert.equal((await next).status, 200);
  });

  it("releases the permit once if the client disconnects", async () => {
    const gate = createGate();
    const { server, limiter, store } = await serveExports(gate);

    const abort = new AbortController();
    const leaving = get(server, {}, "/", abort.signal);
    await gate.untilBegun(1);
    assert.equal(await permitsInUse(limiter), 1);

    abort.abort();
    await assert.rejects(leaving, { name: "AbortError" });
    await store.untilAsked("settle", 1);
    assert.equal(await permitsInUse(limiter), 0);

    // Let the handler of the disconnected client end.
    gate.open(0);
    const staying = get(server);
    await gate.untilBegun(2);
    gate.open(1);
    await (await staying).text();
    await store.untilAsked("settle", 2);
    assert.equal(store.count("settle"), 2);
  });

  it("releases the permits of all requests of a closed connection", async () => {
    const gate = createGate();
    const { server, limiter, store } = await serveExports(gate);

    const connection = await pipeline(server, 3);
    await store.untilAsked("take", 3);
    await gate.untilBegun(2);

    connection.destroy();
    await store.untilAsked("settle", 2);
    assert.equal(await permitsInUse(limiter), 0);
  });

  it("keeps the permit during a long response, for many ttls", async () => {
    const gate = createGate();
    const { server, limiter, store, timer } = await serveExports(gate);

    const long = get(server);
    await gate.untilBegun(1);

    for (let step = 0; step < 30; step += 1) {
      await timer.advanceMs(10_000);
      // The next extension is planned when this one has its answer.
      await timer.untilDueIn(10_000);
    }
    assert.equal(await permitsInUse(limiter), 1);
    assert.equal(store.count("extend"), 30, "three times a ttl");

    gate.open(0);
    await (await long).text();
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

    assert.equal((await get(server)).status, 429);
    await store.untilAsked("settle", 1);
    assert.equal(await permitsInUse(limiter), 0);
  });

  it("a request continues if its permit is lost, and others are allowed", async () => {
    const gate = createGate();
    const { server, limiter, store, timer } = await serveExports(gate);

    const long = get(server);
    await gate.untilBegun(1);

    await limiter.reset({ policy: "exports", key: "nobody" });
    await timer.advanceMs(30_000);
    assert.equal(await permitsInUse(limiter), 0);
    await timer.untilWaiting(0);

    gate.open(0);
    assert.equal((await long).status, 200);
    await store.untilAsked("settle", 1);
  });

  it("neither calls the handler nor keeps the permit if the client disconnects before the permit arrives", async () => {
    const { server, limiter, store } = await serveExports();

    const release = store.hold("take");
    const abort = new AbortController();
    const leaving = get(server, {}, "/", abort.signal);
    await store.untilAsked("take", 1);

    abort.abort();
    await assert.rejects(leaving, { name: "AbortError" });
    await server.untilClosed(1);

    release();
    await store.untilAsked("settle", 1);
    assert.equal(await permitsInUse(limiter), 0);

    assert.equal((await get(server)).status, 200);
    assert.equal(server.handled(), 1);
  });

  it("acquires as many permits as the cost, and only peeks for a cost of 0", async () => {
    const gate = createGate();
    const { limiter, store } = createSetup();
    const guard = { limiter, policy: "exports", key: byUser };
    const server = await serve({ guards: [{ ...guard, cost: 2 }], answer: gate.answer });
    const peeking = await serve({ guards: [{ ...guard, cost: 0 }] });

    const both = get(server);
    await gate.untilBegun(1);
    const peeked = await get(peeking);
    assert.equal(peeked.status, 200);
    assert.equal(peeked.headers.get("ratelimit"), '"exports";r=0');
    assert.equal(store.count("take"), 1);

    gate.open(0);
    await (await both).text();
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

    await (await get(server)).text();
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

async function permitsInUse(limiter: Limiter): Promise<number> {
  const { limit, remaining } = await limiter.peek({ policy: "exports", key: "nobody", cost: 0 });
  return limit - remaining;
}
