// Each node announces itself to the shared store about once a second, and the store answers with the number of live
// nodes. Limits are divided by that count, so it rises at once, but falls only after seven lower answers in a row.
//
// The count is "certain" if this node has been registered for two seconds, and its last answered announcement was sent
// less than two seconds ago. `store.nodes` is the store's answer, and `state.down` stands for an open circuit. A "hung"
// store keeps its calls until `thaw()` runs them or `lose()` rejects them.

import assert from "node:assert/strict";
import { test } from "vitest";
import { LiveNodes } from "../../../../src/coordination/central/nodes/live-nodes.ts";
import { Member } from "../../../../src/coordination/central/nodes/member.ts";
import type { NodeCount } from "../../../../src/coordination/central/nodes/node-count.ts";
import { createFaultyStore } from "../../../support/faulty-store.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualTimer, settled } from "../../../support/manual-timer.ts";

/** How long the store counts a node after its announcement. */
const TTL_MS = 5_000;
/** The time between two announcements if `random` is 0. */
const INTERVAL_MS = 750;
/** After this time, an unanswered announcement is abandoned. */
const ANSWER_TIMEOUT_MS = 30_000;

/** Creates the node "me", which assumes `expected` nodes until the store has answered. */
function createTestNodes({ random = 0, expected = 4 } = {}) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const store = createFaultyStore(clock);
  const state = { down: false };
  const nodes = new LiveNodes({
    store,
    clock,
    timer,
    scheduler: { afterTick: setImmediate },
    member: new Member("me"),
    random: { next: () => random },
  });

  const isDown = () => state.down;
  let count: NodeCount | undefined;
  const controls = {
    start() {
      count = nodes.join("api", expected, isDown);
    },
    stop: () => nodes.leave("api", isDown),
    get count() {
      return count!.value;
    },
    /** The count if it is certain now, or else undefined. */
    get certainCount() {
      return count!.isCertain(clock.now()) ? count!.value : undefined;
    },
  };
  return { nodes: controls, timer, store, state };
}

test("returns the expected count, and then the store's", async () => {
  const { nodes, timer, store } = createTestNodes();
  store.nodes = 7;

  nodes.start();
  assert.equal(nodes.count, 4);

  await settled();
  assert.equal(nodes.count, 7);
  assert.deepEqual(store.announced, [["me", TTL_MS]]);

  store.nodes = 8;
  await timer.advanceMs(INTERVAL_MS);
  assert.equal(nodes.count, 8);
});

test("registers every second, with jitter down to three quarters", async () => {
  for (const { random, pauseMs } of [
    { random: 0, pauseMs: 750 },
    { random: 0.5, pauseMs: 875 },
    { random: 1, pauseMs: 1_000 },
  ]) {
    const { nodes, timer, store } = createTestNodes({ random });
    nodes.start();
    await settled();

    for (let time = 1; time <= 5; time += 1) {
      await timer.advanceMs(pauseMs - 1);
      assert.equal(store.announced.length, time);
      await timer.advanceMs(1);
      assert.equal(store.announced.length, time + 1);
    }
  }
});

test("starts once, when the first policy needs it", async () => {
  const { nodes, timer, store } = createTestNodes();
  await timer.advanceMs(10_000);
  assert.equal(store.calls.length, 0);
  assert.equal(timer.size, 0);

  for (let time = 0; time < 5; time += 1) nodes.start();
  await settled();
  assert.equal(store.calls.length, 1);
  assert.equal(timer.size, 1);
});

// A store that fails

test("an unanswered registration is abandoned after a while, and the next one is sent", async () => {
  const { nodes, timer, store } = createTestNodes();
  nodes.start();
  await settled();

  store.set("hung");
  await timer.advanceMs(ANSWER_TIMEOUT_MS);
  assert.equal(store.calls.length, 2, "few calls pile up in a client");

  store.set("up");
  store.nodes = 9;
  await timer.advanceMs(1_500);
  assert.equal(nodes.count, 9);
  assert.equal(store.calls.length, 3);

  store.set("hung");
  await timer.advanceMs(INTERVAL_MS);
  nodes.stop();
  assert.equal(timer.size, 0);
});

test("keeps the last count while the store is unavailable, and does not call it", async () => {
  const { nodes, timer, store, state } = createTestNodes();
  store.nodes = 7;
  nodes.start();
  await settled();

  state.down = true;
  store.nodes = 2;
  await timer.advanceMs(60_000);
  assert.equal(nodes.count, 7);
  assert.equal(store.calls.length, 1);
  assert.equal(timer.size, 1);

  state.down = false;
  await timer.advanceMs(6 * INTERVAL_MS);
  assert.equal(nodes.count, 7, "they may have been cut off, and not gone");

  await timer.advanceMs(INTERVAL_MS);
  assert.equal(nodes.count, 2);
});

test("keeps the last count if a call fails or returns none, and continues with the next", async () => {
  const { nodes, timer, store } = createTestNodes({ expected: 1 });
  nodes.start();
  await settled();
  assert.equal(nodes.count, 1);

  store.set("down");
  await timer.advanceMs(3_000);
  assert.equal(nodes.count, 1);

  store.set("up");
  for (const wrong of [0, Number.NaN, -1]) {
    store.nodes = wrong;
    await timer.advanceMs(INTERVAL_MS);
    assert.equal(nodes.count, 1, `${wrong}`);
  }

  store.nodes = 3;
  await timer.advanceMs(INTERVAL_MS);
  assert.equal(nodes.count, 3);
});

test("a hanging call is the only one, and the next follows when it ends", async () => {
  const { nodes, timer, store } = createTestNodes();
  store.set("hung");
  nodes.start();
  await timer.advanceMs(ANSWER_TIMEOUT_MS - 1);
  assert.equal(store.hanging, 1);
  assert.equal(timer.size, 1);

  store.set("up");
  store.lose();
  await timer.advanceMs(INTERVAL_MS);
  assert.equal(store.announced.length, 1);
});

// When the count is certain

test("a late answer counts from the time of its request, because more nodes may have registered since", async () => {
  const { nodes, timer, store } = createTestNodes({ expected: 1 });
  nodes.start();
  await timer.advanceMs(3 * INTERVAL_MS);
  assert.equal(nodes.certainCount, 1);

  store.set("hung");
  await timer.advanceMs(INTERVAL_MS);
  assert.equal(store.hanging, 1);
  await timer.advanceMs(1_200);
  store.thaw();
  await settled();
  assert.equal(nodes.certainCount, 1, "its request is 1.2 s old");

  await timer.advanceMs(799);
  assert.equal(nodes.certainCount, 1);

  await timer.advanceMs(1);
  assert.equal(nodes.certainCount, undefined, "a newcomer may be certain by now, and is not in it");
});

test("a new node is certain two seconds after its first answer, however late that was", async () => {
  const { nodes, timer, store } = createTestNodes({ expected: 1 });
  store.set("hung");
  nodes.start();
  await timer.advanceMs(1_500);
  store.set("up");
  store.thaw();

  await timer.advanceMs(1_999);
  assert.equal(nodes.certainCount, undefined);

  await timer.advanceMs(1);
  assert.equal(nodes.certainCount, 1);
});

test("after an outage, one answer makes the count certain, and does not lower it", async () => {
  const { nodes, timer, store, state } = createTestNodes();
  store.nodes = 7;
  nodes.start();
  await timer.advanceMs(3_000);
  state.down = true;
  await timer.advanceMs(6_000);
  assert.equal(nodes.certainCount, undefined);

  state.down = false;
  store.nodes = 1;
  await timer.advanceMs(INTERVAL_MS);

  assert.equal(nodes.certainCount, 7);
});

test("the count stays certain while each answer takes almost a second", async () => {
  const { nodes, timer, store } = createTestNodes({ expected: 1 });
  const announce = store.announce.bind(store);
  store.announce = async (...announcement) => {
    await new Promise<void>((resolve) => timer.after(950, resolve));
    return announce(...announcement);
  };
  nodes.start();
  await timer.advanceMs(3_000);

  for (let passedMs = 0; passedMs < 5_000; passedMs += 50) {
    assert.equal(nodes.certainCount, 1, `after ${passedMs} ms`);
    await timer.advanceMs(50);
  }
});

// Stopping. A node unregisters by an announcement with a ttl of 0.

test("stop() unregisters once, and ends the timer", async () => {
  const { nodes, timer, store } = createTestNodes();
  nodes.start();
  await settled();

  nodes.stop();
  await timer.advanceMs(60_000);

  assert.deepEqual(store.announced, [
    ["me", TTL_MS],
    ["me", 0],
  ]);
  assert.equal(timer.size, 0);
});

test("stop() during a call leaves no timer and no unhandled error, however the call ends", async () => {
  for (const end of ["thaw", "lose"] as const) {
    const { nodes, timer, store } = createTestNodes();
    store.set("hung");
    nodes.start();
    await settled();

    nodes.stop();
    assert.equal(store.hanging, 2, "the announcement, and the call that unregisters");

    store[end]();
    await settled();
    assert.equal(timer.size, 0);
  }
});

test("stop() does not call the store if it never started", async () => {
  const { nodes, store } = createTestNodes();

  nodes.stop();
  await settled();

  assert.equal(store.announced.length, 0);
});

test("stop() does not call an unavailable store", async () => {
  const { nodes, store, state } = createTestNodes();
  nodes.start();
  await settled();
  state.down = true;

  nodes.stop();
  await settled();

  assert.equal(store.announced.length, 1, "only the announcement of the start");
});
