// The middleware contract: policies with a queue. Allowed requests wait for their turn, unless the client disconnects.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { it } from "vitest";
import { byUser, createSetup, get, pipeline, readDecision, type Serve } from "./contract-setup.ts";

export function describeQueues(serve: Serve): void {
  it("delays requests to their turn, and denies at once if the queue is full", async () => {
    const { limiter, timer } = createSetup();
    const server = await serve({ guards: [{ limiter, policy: "mail", key: byUser }] });

    const first = await get(server);
    assert.equal(first.status, 200);
    assert.equal((await readDecision(first)).delayMs, 0);
    assert.equal(first.headers.get("ratelimit-policy"), '"mail";q=3;w=3');
    assert.equal(first.headers.get("ratelimit"), '"mail";r=2;t=1');

    const second = get(server);
    await timer.untilWaiting(1);
    const third = get(server);
    await timer.untilWaiting(2);
    const denied = await get(server);
    assert.equal(denied.status, 429);
    assert.equal(denied.headers.get("retry-after"), "1");
    assert.equal(denied.headers.get("ratelimit"), '"mail";r=0;t=1');

    await timer.advanceMs(999);
    assert.equal(server.handled(), 1);
    await timer.advanceMs(1);
    const delayed = await second;
    assert.equal(delayed.status, 200);
    assert.equal((await readDecision(delayed)).delayMs, 1_000);
    assert.equal(server.handled(), 2);

    await timer.advanceMs(999);
    assert.equal(server.handled(), 2);
    await timer.advanceMs(1);
    assert.equal((await readDecision(await third)).delayMs, 2_000);
    assert.equal(server.handled(), 3);
  });

  it("does not wait for the turns of other keys", async () => {
    const { limiter } = createSetup();
    const server = await serve({ guards: [{ limiter, policy: "mail", key: byUser }] });

    for (const user of ["ada", "bob", "eve"]) {
      assert.equal((await get(server, { "x-user": user })).status, 200);
    }
  });

  it("stops waiting if the client disconnects, does not call the handler, and keeps the slot taken", async () => {
    const { limiter, timer } = createSetup();
    const server = await serve({ guards: [{ limiter, policy: "mail", key: byUser }] });

    await get(server);
    const abort = new AbortController();
    const leaving = get(server, {}, "/", abort.signal);
    await timer.untilWaiting(1);
    const staying = get(server);
    await timer.untilWaiting(2);

    abort.abort();
    await assert.rejects(leaving, { name: "AbortError" });
    await timer.untilWaiting(1);
    assert.equal((await get(server)).status, 429);

    await timer.advanceMs(1_999);
    assert.equal(server.handled(), 1);
    await timer.advanceMs(1);
    assert.equal((await staying).status, 200);
    assert.equal(server.handled(), 2);
  });

  it("stops waiting for all requests of a closed connection", async () => {
    const { limiter, timer } = createSetup();
    const server = await serve({ guards: [{ limiter, policy: "mail", key: byUser }] });
    await get(server);
    const connection = await pipeline(server, 2);
    await timer.untilWaiting(2);

    connection.destroy();
    await timer.untilWaiting(0);
    await timer.advanceMs(5_000);

    assert.equal(server.handled(), 1);
  });

  it("starts no handler for a client that left while its check queued", async () => {
    const { limiter, store } = createSetup();
    const server = await serve({ guards: [{ limiter, policy: ["api", "login"] }] });
    const release = store.hold("take");
    const connection = await pipeline(server, 1);
    await store.untilAsked("take", 1);

    connection.destroy();
    await server.untilClosed(1);
    // A check counts as queued after 50 ms of real time.
    const leftAt = performance.now();
    await eventually(() => assert.ok(performance.now() - leftAt > 50));
    release();

    assert.equal((await get(server)).status, 200);
    assert.equal(server.handled(), 1);
  });

  it("passes requests with a cost of 0 at once", async () => {
    const { limiter } = createSetup();
    const guard = { limiter, policy: "mail", key: byUser };
    const server = await serve({ guards: [{ ...guard, cost: 3 }] });
    const peeking = await serve({ guards: [{ ...guard, cost: 0 }] });

    assert.equal((await get(server)).headers.get("ratelimit"), '"mail";r=0;t=1');
    assert.equal((await get(peeking)).headers.get("ratelimit"), '"mail";r=0;t=1');
    assert.equal((await get(peeking, { "x-user": "ada" })).headers.get("ratelimit"), '"mail";r=3');
  });
}
