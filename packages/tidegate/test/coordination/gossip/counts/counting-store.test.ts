// Units that a memory store counts beside its own checks. The caller passes the last known slot of each key.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { createAvailability } from "../../../../src/coordination/gossip/counts/availability.ts";
import { CountingStore } from "../../../../src/coordination/gossip/counts/counting-store.ts";
import { tokenBucket } from "../../../../src/index.ts";
import { createPolicy } from "../../../../src/policy/policy.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { roomFor } from "../../../support/room-for.ts";

test("a key is found in its last slot and after it has moved", () => {
  const clock = createManualClock();
  const store = new CountingStore({ clock, maxBytes: roomFor(2), random: createSeededRandom(1) });
  const policy = createPolicy("api", { limits: [tokenBucket({ capacity: 100, refill: "100/s" })] });
  const one = { name: "one", slot: 0 };
  const units = { present: new Float64Array([40]), before: new Float64Array(1), writers: 1 };
  const remaining = (key: { name: string; slot: number }) => {
    const availability = createAvailability();
    store.measureAvailability(policy, key, 0, availability);
    return availability.remaining;
  };
  assert.equal(remaining(one), 100);
  assert.equal(one.slot, 0, "it has no slot");

  store.addRemoteUnits(policy, one, units);
  assert.equal(remaining(one), 60);
  const slot = one.slot;
  assert.ok(slot > 0);

  // Its slot goes to another key.
  store.run({ kind: "reset", part: { policy, key: "one", cost: 0 } });
  store.addRemoteUnits(policy, { name: "two", slot: 0 }, units);
  assert.equal(remaining({ name: "two", slot: 0 }), 60);
  assert.equal(remaining(one), 100);

  store.addRemoteUnits(policy, one, units);
  assert.notEqual(one.slot, slot);
  assert.equal(remaining(one), 60);
  assert.equal(remaining({ name: "one", slot }), 60, "also with the slot of another key");
});

test("a key that changes to other limits keeps its count", () => {
  const clock = createManualClock();
  const store = new CountingStore({ clock, random: createSeededRandom(1) });
  const createBucket = (refill: string) =>
    createPolicy("api", { limits: [tokenBucket({ capacity: 100, refill })] });
  const fast = createBucket("100/s");
  const slow = createBucket("1/s");
  const units = { present: new Float64Array([40]), before: new Float64Array(1), writers: 1 };
  const one = { name: "one", slot: 0 };
  const remaining = (policy: typeof fast) => {
    const availability = createAvailability();
    store.measureAvailability(policy, one, 0, availability);
    return availability.remaining;
  };

  store.addRemoteUnits(fast, one, units);
  store.addRemoteUnits(slow, { name: "two", slot: 0 }, units);
  assert.equal(remaining(slow), 60);

  clock.advanceMs(1_000);
  assert.equal(remaining(slow), 61);

  store.addRemoteUnits(fast, one, units);
  assert.equal(remaining(fast), 21);
});
