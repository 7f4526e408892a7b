// The part of the middleware contract about queues, which runs against every framework. An allowed request waits for
// its turn before it reaches the handler, unless its client disconnects. The policy "mail" lets one request go each
// second, and queues two more, so its headers show a quota of 3 in 3 s.
//
// Time is manual. `timer.untilWaiting(count)` resolves when that many requests wait for their turn.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { it } from "vitest";
import {
  byUser,
  createSetup,
  get,
  getAndLeave,
  pipeline,
  readDecision,
  type Serve,
  statusOf,
} from "./contract-setup.ts";

const TURN_MS = 1_000;

export function describeQueues(serve: Serve): void {
  async function serveMail() {
    const { limiter, timer } = createSetup();
    return { timer, server: await serve({ guards: [{ limiter, policy: "mail", key: byUser }] }) };
  }

  it("delays requests to their turn, and denies at once if the queue is full", async () => {
    const { server, timer } = await serveMail();

    const first = await get(server);
    assert.equal(first.status, 200);
    assert.equal((await readDecision(first)).delayMs, 0);
    assert.equal(first.headers.get("ratelimit-policy"), '"mail";q=3;w=3');
    assert.equal(first.headers.get("ratelimit"), '"mail";r=2;t=1');

    const nextInQueue = get(server);
    await timer.untilWaiting(1);
    const lastInQueue = get(server);
    await timer.untilWaiting(2);

    const denied = await get(server);
    assert.equal(denied.status, 429);
    assert.equal(denied.headers.get("retry-after"), "1");
    assert.equal(denied.headers.get("ratelimit"), '"mail";r=0;t=1');

    await timer.advanceMs(TURN_MS - 1);
    assert.equal(server.handled(), 1);
    await timer.advanceMs(1);
    const delayed = await nextInQueue;
    assert.equal(delayed.status, 200);
    assert.equal((await readDecision(delayed)).delayMs, TURN_MS);
    assert.equal(server.handled(), 2);

    await timer.advanceMs(TURN_MS - 1);
    assert.equal(server.handled(), 2);
    await timer.advanceMs(1);
    assert.equal((await readDecision(await lastInQueue)).delayMs, 2 * TURN_MS);
    assert.equal(server.handled(), 3);
  });

  it("does not wait for the turns of other keys", async () => {
    const { server } = await serveMail();

    for (const user of ["ada", "bob", "eve"]) {
      assert.equal(await statusOf(server, { "x-user": user }), 200);
    }
  });

  it("stops waiting if the client disconnects, does not call the handler, and keeps the slot taken", async () => {
    const { server, timer } = await serveMail();

    await get(server);
    const leaving = getAndLeave(server);
    await timer.untilWaiting(1);
    const staying = get(server);
    await timer.untilWaiting(2);

    await leaving.disconnect();
    await timer.untilWaiting(1);
    assert.equal(await statusOf(server), 429, "the queue is still full");

    await timer.advanceMs(2 * TURN_MS - 1);
    assert.equal(server.handled(), 1);
    await timer.advanceMs(1);
    assert.equal((await staying).status, 200);
    assert.equal(server.handled(), 2);
  });

  it("stops waiting for all requests of a closed connection", async () => {
    const { server, timer } = await serveMail();
    await get(server);
    const connection = await pipeline(server, 2);
    await timer.untilWaiting(2);

    connection.destroy();
    await timer.untilWaiting(0);
    await timer.advanceMs(5 * TURN_MS);

    assert.equal(server.handled(), 1);
  });

  it("starts no handler for a client that left while its check queued", async () => {
    const { limiter, store } = createSetup();
    const server = await serve({ guards: [{ limiter, policy: ["api", "login"] }] });

    // This queue is that of a busy store, which delays the check itself.
    const release = store.hold("take");
    const connection = await pipeline(server, 1);
    await store.untilAsked("take", 1);

    connection.destroy();
    await server.untilClosed(1);
    // A check counts as queued after 50 ms of real time.
    const leftAt = performance.now();
    await eventually(() => assert.ok(performance.now() - leftAt > 50));
    release();

    assert.equal(await statusOf(server), 200);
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
