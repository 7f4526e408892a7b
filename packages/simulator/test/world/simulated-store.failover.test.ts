// In a failover a replica takes over, which lacks the latest writes. The simulated store must then return exactly to an
// earlier state, to the microsecond. These tests compare it with a store that never got those writes.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { SimulatedNetwork, VirtualTime } from "tidegate-simulator";
import { test } from "vitest";
import { createPolicy } from "../../../tidegate/src/policy/policy.ts";
import { SimulatedStore } from "../../src/world/simulated-store.ts";
import type { SimulatedStoreState } from "../../src/world/simulated-store-state.ts";
import { connect } from "../../src/world/store-connection.ts";

const START_US = Date.UTC(2026, 0, 1) * 1_000;

interface Fixture {
  readonly time: VirtualTime;
  readonly network: SimulatedNetwork;
  readonly store: SimulatedStore;
}

/** `keptMs` has an entry for each failover to come: the time of the last write that the replica has. */
function createStore({ keptMs }: { keptMs: readonly number[] }): Fixture {
  const time = new VirtualTime(START_US);
  const network = new SimulatedNetwork({ time, latencyMs: 1, jitterMs: 0 });
  const failovers = keptMs.map((ms) => ({ keptUs: START_US + 1_000 * ms }));
  const store = new SimulatedStore({ time, network, seed: 1, isRegional: false, failovers });
  return { time, network, store };
}

const bucket = createPolicy("bucket", {
  limits: [tokenBucket({ capacity: 1_000, refill: "7/s" })],
});

/** Takes a unit of a key. */
function take({ time, store }: Fixture, atMs: number, key = "a"): void {
  time.nowUs = START_US + 1_000 * atMs;
  const work = ({ memory }: SimulatedStoreState) => memory.check({ policy: bucket, key, cost: 1 });
  store.execute(work, () => [{ policy: bucket, key, cost: 1 }]);
}

/** Returns the state of a key. */
function peek({ time, store }: Fixture, atMs: number, key = "a") {
  time.nowUs = START_US + 1_000 * atMs;
  return store.execute(({ memory }: SimulatedStoreState) =>
    memory.peek({ policy: bucket, key, cost: 0 }),
  );
}

function failOver(fixture: Fixture, atMs: number): void {
  fixture.time.nowUs = START_US + 1_000 * atMs;
  fixture.store.beginOutage("store-hangs");
  fixture.store.endOutage("replica");
}

test("the promoted replica has all writes up to an instant, and none after it", () => {
  const failing = createStore({ keptMs: [2_500] });
  const expected = createStore({ keptMs: [] });
  for (let atMs = 0; atMs <= 3_000; atMs += 10) {
    take(failing, atMs, atMs % 20 === 0 ? "a" : "b");
    if (atMs <= 2_500) take(expected, atMs, atMs % 20 === 0 ? "a" : "b");
  }

  failOver(failing, 3_000);

  for (const key of ["a", "b", "c"]) {
    assert.deepEqual(peek(failing, 3_001, key), peek(expected, 3_001, key));
  }
  // The last 500 ms had a write every 10 ms, to each key in turn.
  assert.deepEqual(
    [...failing.store.lostUnits],
    [
      ["bucket:b", 25],
      ["bucket:a", 25],
    ],
  );
});

test("several failovers lose the right writes, even after the store lost all its data", () => {
  const failing = createStore({ keptMs: [1_800, 1_100, 2_200, 2_100] });

  // The first failover loses the write at 1,900 ms.
  for (const atMs of [100, 900, 1_000, 1_700, 1_900]) take(failing, atMs);
  failOver(failing, 2_000);
  const afterFirst = createStore({ keptMs: [] });
  for (const atMs of [100, 900, 1_000, 1_700]) take(afterFirst, atMs);
  assert.deepEqual(peek(failing, 2_000), peek(afterFirst, 2_000));

  // The second goes back further than the first.
  take(failing, 2_050);
  failOver(failing, 2_100);
  const afterSecond = createStore({ keptMs: [] });
  for (const atMs of [100, 900, 1_000]) take(afterSecond, atMs);
  assert.deepEqual(peek(failing, 2_100), peek(afterSecond, 2_100));

  // The third keeps only what was written after the store came back empty.
  take(failing, 2_150);
  failing.store.beginOutage("store-refuses");
  failing.store.endOutage("empty");
  take(failing, 2_200);
  failOver(failing, 2_300);
  const afterThird = createStore({ keptMs: [] });
  take(afterThird, 2_200);
  assert.deepEqual(peek(failing, 2_300), peek(afterThird, 2_300));

  // The fourth goes back to before that loss, and nothing returns.
  take(failing, 2_350);
  failOver(failing, 2_400);
  assert.equal(peek(failing, 2_400).remaining, 1_000);
});

test("registrations of nodes are lost in a failover too", () => {
  const failing = createStore({ keptMs: [500] });
  const { store, time } = failing;
  /** Returns the number of nodes that the store then knows. */
  const announce = (atMs: number, name: string) => {
    time.nowUs = START_US + 1_000 * atMs;
    const ttlMs = 5_000;
    const [row] = store.execute((state) => state.announce(name, ttlMs, "api"));
    const [, nodeCount] = row!;
    return nodeCount;
  };

  // The replica has the writes up to 500 ms, so it knows "first", but not "second".
  announce(0, "first");
  assert.equal(announce(800, "second"), 2);

  failOver(failing, 1_000);
  assert.equal(announce(1_100, "third"), 2);
});

test("the promoted server needs the scripts again, which costs a call and a round trip", async () => {
  const { store, time } = createStore({ keptMs: [500] });
  const connection = connect(store, 0, (work) => work());
  /** Sends a check, and returns its calls to the store and its duration. A round trip takes 2 ms. */
  const measureCheck = async () => {
    const startUs = time.nowUs;
    const before = store.calls;
    let answeredUs = 0;
    void Promise.resolve(connection.check({ policy: bucket, key: "a", cost: 1 })).then(() => {
      answeredUs = time.nowUs;
    });
    await time.runUntil(startUs + 100_000);
    return { calls: store.calls - before, tookMs: (answeredUs - startUs) / 1_000 };
  };
  assert.deepEqual(await measureCheck(), { calls: 1, tookMs: 2 });

  store.beginOutage("store-hangs");
  store.endOutage("replica");

  assert.deepEqual(await measureCheck(), { calls: 2, tookMs: 4 });
  assert.deepEqual(await measureCheck(), { calls: 1, tookMs: 2 });
});
