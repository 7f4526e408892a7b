// The checks of the soak fail if they should.

import assert from "node:assert/strict";
import { test } from "vitest";
import {
  type Booking,
  findCreditExcess,
  findExcess,
  type KeyAccount,
  rangeOf,
} from "./accounts.ts";
import { trendsOf } from "./growth.ts";

const CALM = { slowestMs: 10 };

function booking(units: number, sentMs: number, more: Partial<Booking> = {}): Booking {
  return { units, position: 0, sentMs, endedMs: sentMs + 1, outcome: "done", ...more };
}

/** Returns the bounds on `usage` of a key that had a count of 100 before these bookings. */
function range(coordination: KeyAccount["coordination"], bookings: Booking[], more = {}) {
  const { min, max } = rangeOf({ coordination, base: 100, bookings }, { ...CALM, ...more });
  return { min, max };
}

test("without a fault, the count must be exact, except for calls without an answer", () => {
  const sure = [booking(5, 0), booking(-2, 10), booking(7, 20, { outcome: "denied" })];
  const unknown = [3, -1].map((units) => booking(units, 30, { outcome: "unknown" }));

  for (const coordination of ["central", "gossip"] as const) {
    assert.deepEqual(range(coordination, sure), { min: 103, max: 103 });
    assert.deepEqual(range(coordination, [...sure, ...unknown]), { min: 102, max: 106 });
  }
});

test("a kill excuses the node's last second under gossip, and nothing else", () => {
  const bookings = [booking(1, 0), booking(4, 4_500), booking(8, 4_500, { position: 1 })];
  const killed = { position: 0, atMs: 5_000 };

  assert.deepEqual(range("gossip", bookings, { killed }), { min: 109, max: 113 });
  assert.deepEqual(range("central", bookings, { killed }), { min: 113, max: 113 });
});

test("a failover excuses only the writes that the replica has not confirmed", () => {
  const bookings = [booking(1, 0), booking(2, 1_500), booking(4, 3_000)];
  const failover = { fromMs: 1_000, toMs: 2_000 };

  assert.deepEqual(range("central", bookings, { failover }), { min: 105, max: 107 });
});

test("one unit over the limit is a breach, unless gossip could not have delivered it", () => {
  const excess = (coordination: KeyAccount["coordination"], knowsUntilMs?: number) => {
    const bookings = [booking(10, 0), booking(1, 500, { position: 1, knowsUntilMs })];
    return findExcess({ coordination, base: 0, bookings }, 10, CALM);
  };
  const breach = "11 units were allowed, and the bound is 10";

  assert.equal(excess("central"), breach);
  assert.equal(excess("gossip", 300), breach);
  assert.equal(excess("gossip", 0), undefined);
});

test("one unit over the bound of credit is a breach, also after a quiet time", () => {
  // A burst may have the capacity of 30, a debt of 15, and 10 for a restart. Two seconds add 9.
  const bucket = { capacity: 30, perSecond: 3, maxOvershoot: 0.5, nodes: 3 };
  const excessWith = (units: number) =>
    findCreditExcess([booking(1, 0), booking(55, 60_000), booking(units, 62_000)], bucket, CALM);

  assert.equal(excessWith(9), undefined);
  assert.equal(excessWith(10), "65 units were allowed, and the bound is 64");
});

test("steady growth is a leak; warming up and spikes are not", () => {
  const isFlat = (heapAt: (sample: number) => number) => {
    const samples = Array.from({ length: 100 }, (_, sample) => ({ "heap, MiB": heapAt(sample) }));
    return trendsOf(samples)[0]!.isFlat;
  };
  const leaking = (sample: number) => 40 + sample / 10;
  const warming = (sample: number) => Math.min(20 + sample, 40) + (sample % 9 === 0 ? 30 : 0);

  assert.equal(isFlat(leaking), false);
  assert.equal(isFlat(warming), true);
  assert.equal(
    isFlat(() => Number.NaN),
    false,
  );
});

test("the sixths show a growth that is within the margin", () => {
  const samples = Array.from({ length: 18 }, (_, sample) => ({ "heap, MiB": sample / 10 }));
  const sixths = [0.1, 0.4, 0.7, 1, 1.3, 1.6];

  assert.deepEqual(trendsOf(samples), [{ name: "heap, MiB", sixths, isFlat: true }]);
});
