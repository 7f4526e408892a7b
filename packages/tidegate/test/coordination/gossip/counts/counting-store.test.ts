// The memory store of a gossiping node is also charged the units that other nodes have allowed. For speed, its callers
// pass a key together with its last known slot in the store's table, and the store updates that slot. A slot that is
// out of date must never lead to the count of another key.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { createAvailability } from "../../../../src/coordination/gossip/counts/availability.ts";
import {
  CountingStore,
  type KeySlot,
} from "../../../../src/coordination/gossip/counts/counting-store.ts";
import { tokenBucket } from "../../../../src/index.ts";
import { createPolicy, type Policy } from "../../../../src/policy/policy.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { roomFor } from "../../../support/room-for.ts";

/** No key has this slot, so the store must search. */
const UNKNOWN_SLOT = 0;

const keyNamed = (name: string): KeySlot => ({ name, slot: UNKNOWN_SLOT });
const bucketOf100 = (refill: string) =>
  createPolicy("api", { limits: [tokenBucket({ capacity: 100, refill })] });

/** Charges 40 units that one peer has allowed. */
function charge40(store: CountingStore, policy: Policy, key: KeySlot): void {
  const units = { present: new Float64Array([40]), before: new Float64Array(1), writers: 1 };
  store.addRemoteUnits(policy, key, units);
}

function remaining(store: CountingStore, policy: Policy, key: KeySlot): number {
  const availability = createAvailability();
  store.measureAvailability(policy, key, 0, availability);
  return availability.remaining;
}

test("a key is found in its last slot and after it has moved", () => {
  const clock = createManualClock();
  const store = new CountingStore({ clock, maxBytes: roomFor(2), random: createSeededRandom(1) });
  const policy = bucketOf100("100/s");
  const ann = keyNamed("ann");
  assert.equal(remaining(store, policy, ann), 100);
  assert.equal(ann.slot, UNKNOWN_SLOT, "it has no slot");

  charge40(store, policy, ann);
  assert.equal(remaining(store, policy, ann), 60);
  const oldSlot = ann.slot;
  assert.ok(oldSlot > 0);

  // The reset frees the slot, and "bob" gets it.
  store.run({ kind: "reset", part: { policy, key: "ann", cost: 0 } });
  charge40(store, policy, keyNamed("bob"));
  assert.equal(remaining(store, policy, keyNamed("bob")), 60);
  assert.equal(remaining(store, policy, ann), 100);

  charge40(store, policy, ann);
  assert.notEqual(ann.slot, oldSlot);
  assert.equal(remaining(store, policy, ann), 60);
  assert.equal(
    remaining(store, policy, { name: "ann", slot: oldSlot }),
    60,
    "also with the slot of another key",
  );
});

test("a key that changes to other limits keeps its count", () => {
  const clock = createManualClock();
  const store = new CountingStore({ clock, random: createSeededRandom(1) });
  const fast = bucketOf100("100/s");
  const slow = bucketOf100("1/s");
  const ann = keyNamed("ann");

  charge40(store, fast, ann);
  charge40(store, slow, keyNamed("bob"));
  assert.equal(remaining(store, slow, ann), 60);

  clock.advanceMs(1_000);
  assert.equal(remaining(store, slow, ann), 60 + 1);

  charge40(store, fast, ann);
  assert.equal(remaining(store, fast, ann), 61 - 40);
});
