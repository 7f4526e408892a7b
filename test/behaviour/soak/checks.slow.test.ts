// The soak judges a long run with the functions of accounts.ts and growth.ts. These tests feed them made-up data, to
// prove that they can fail. A booking is one call in the callers' own count: the units that it took, or gave back if
// negative. A gauge, such as the heap, is flat if its median grows by no more than a margin (4 MiB for the heap) from
// the second quarter of the samples to the last.

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import {
  type Booking,
  findCreditExcess,
  findExcess,
  type KeyAccount,
  rangeOf,
} from "./accounts.ts";
import { MIB, readFolders, trendsOf } from "./growth.ts";

const CALM = { slowestMs: 10 };

/** By default, node 0 has answered the call after a millisecond. */
function booking(fields: Pick<Booking, "units" | "sentMs"> & Partial<Booking>): Booking {
  return { position: 0, endedMs: fields.sentMs + 1, outcome: "done", ...fields };
}

/** Returns the bounds on `usage` of a key that had a count of 100 before these bookings. */
function usageRange(
  coordination: KeyAccount["coordination"],
  bookings: Booking[],
  disturbance = {},
) {
  const { min, max } = rangeOf({ coordination, base: 100, bookings }, { ...CALM, ...disturbance });
  return { min, max };
}

test("without a fault, the count must be exact, except for calls without an answer", () => {
  const sure = [
    booking({ units: 5, sentMs: 0 }),
    booking({ units: -2, sentMs: 10 }),
    booking({ units: 7, sentMs: 20, outcome: "denied" }),
  ];
  const unknown = [3, -1].map((units) => booking({ units, sentMs: 30, outcome: "unknown" }));

  for (const coordination of ["central", "gossip"] as const) {
    assert.deepEqual(usageRange(coordination, sure), { min: 100 + 5 - 2, max: 100 + 5 - 2 });
    assert.deepEqual(usageRange(coordination, [...sure, ...unknown]), {
      min: 103 - 1,
      max: 103 + 3,
    });
  }
});

test("a kill excuses the node's last second under gossip, and nothing else", () => {
  const bookings = [
    booking({ units: 1, sentMs: 0 }),
    booking({ units: 4, sentMs: 4_500 }),
    booking({ units: 8, sentMs: 4_500, position: 1 }),
  ];
  const killed = { position: 0, atMs: 5_000 };

  assert.deepEqual(usageRange("gossip", bookings, { killed }), {
    min: 100 + 1 + 8,
    max: 100 + 1 + 4 + 8,
  });
  assert.deepEqual(usageRange("central", bookings, { killed }), { min: 113, max: 113 });
});

test("a failover excuses only the writes that the replica has not confirmed", () => {
  const bookings = [
    booking({ units: 1, sentMs: 0 }),
    booking({ units: 2, sentMs: 1_500 }),
    booking({ units: 4, sentMs: 3_000 }),
  ];
  const failover = { fromMs: 1_000, toMs: 2_000 };

  assert.deepEqual(usageRange("central", bookings, { failover }), {
    min: 100 + 1 + 4,
    max: 100 + 1 + 2 + 4,
  });
});

test("one unit over the limit is a breach, unless gossip could not have delivered it", () => {
  const excess = (
    coordination: KeyAccount["coordination"],
    { knowsUntilMs }: { knowsUntilMs?: number } = {},
  ) => {
    const bookings = [
      booking({ units: 10, sentMs: 0 }),
      booking({ units: 1, sentMs: 500, position: 1, knowsUntilMs }),
    ];
    return findExcess({ coordination, base: 0, bookings }, 10, CALM);
  };
  const breach = "11 units were allowed, and the bound is 10";

  assert.equal(excess("central"), breach);
  assert.equal(excess("gossip", { knowsUntilMs: 300 }), breach);
  assert.equal(excess("gossip", { knowsUntilMs: 0 }), undefined);
});

test("one unit over the bound of credit is a breach, also after a quiet time", () => {
  // A burst may have the capacity of 30, a debt of 15, and 10 for a restart. Two seconds add 9.
  const bucket = { capacity: 30, perSecond: 3, maxOvershoot: 0.5, nodes: 3 };
  const excessWith = (units: number) =>
    findCreditExcess(
      [
        booking({ units: 1, sentMs: 0 }),
        booking({ units: 55, sentMs: 60_000 }),
        booking({ units, sentMs: 62_000 }),
      ],
      bucket,
      CALM,
    );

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
  // Each sixth has three samples, and its median is the middle one.
  const sixths = [0.1, 0.4, 0.7, 1, 1.3, 1.6];

  assert.deepEqual(trendsOf(samples), [{ name: "heap, MiB", sixths, isFlat: true }]);
});

test("a database or its write-ahead log that keeps growing is a leak", () => {
  const directory = temporaryFolder("soak");
  mkdirSync(join(directory, "node"));

  /** Takes one sample for each quarter of a run, and returns the names of the gauges that are not flat. */
  function leaksOf(file: string, mibPerQuarter: number) {
    const path = join(directory, "node", file);
    const samples = [0, 1, 2, 3].map((quarter) => {
      writeFileSync(path, Buffer.alloc(quarter * mibPerQuarter * MIB));
      return readFolders(directory);
    });
    return trendsOf(samples).flatMap(({ name, isFlat }) => (isFlat ? [] : [name]));
  }

  // From the second quarter to the last, a database may grow by 9 MiB, and a log by 16 MiB.
  assert.deepEqual(leaksOf("counts.db", 4), []);
  assert.deepEqual(leaksOf("counts.db", 5), ["largest folder, MiB"]);
  assert.deepEqual(leaksOf("counts.db-wal", 8), []);
  assert.deepEqual(leaksOf("counts.db-wal", 9), ["largest log, MiB"]);
});
