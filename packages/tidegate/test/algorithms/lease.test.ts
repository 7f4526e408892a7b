// Shares of a key: never more than is left, at least the minimum if that much is left, and the rest by demand.

import assert from "node:assert/strict";
import { test } from "node:test";
import { calendarWindow, fixedWindow, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { advance, take } from "../../src/algorithms/dispatch.ts";
import { computeGrant, leftOf, windowLeft } from "../../src/algorithms/lease.ts";
import { createState, mapLimits } from "../../src/algorithms/state.ts";
import { MAX_UNITS } from "../../src/options/options.ts";
import { numbersOf } from "../support/numbers-of.ts";

const TABLE: [
  room: number,
  want: number,
  min: number,
  demand: number,
  spare: number,
  grant: number,
  max?: number,
][] = [
  // Enough for all: the full request, and a part of the unclaimed units.
  [100, 10, 1, 10, 0, 10],
  [100, 10, 1, 10, 0.25, 32],
  [100, 10, 1, 90, 0.5, 15],
  [100, 10, 1, 10, 1, 100],
  // Not more extra units than are useful, and never less than requested.
  [100, 10, 1, 10, 0.25, 20, 20],
  [100, 10, 1, 10, 0.25, 32, 50],
  [100, 10, 1, 10, 0.25, 10, 5],
  // Exactly enough: no extra units.
  [10, 10, 1, 10, 1, 10],
  // Not enough: shared by demand.
  [100, 50, 1, 200, 0.25, 25],
  [3, 10, 1, 100, 0, 1],
  [1, 10, 1, 100, 0, 1],
  [0, 10, 1, 100, 0, 0],
  // The minimum, or the rest of the node's own share.
  [5, 10, 5, 100, 0, 5],
  [4, 10, 5, 100, 0, 0],
  [4, 10, 5, 10, 0, 4],
];

test("a grant depends on room, want, least, demand and spare", () => {
  for (const [room, want, min, demand, spare, expected, max = Infinity] of TABLE) {
    const said = `${room} ${want} ${min} ${demand} ${spare}`;
    assert.equal(computeGrant(room, { want, spare, max }, min, demand), expected, said);
  }
});

const units = fc.integer({ min: 1, max: MAX_UNITS });

test("a grant is at most the room, at least `min` if available, and all of `want` if possible", () => {
  fc.assert(
    fc.property(
      fc.nat(MAX_UNITS),
      units,
      units,
      fc.nat(10_000_000_000),
      fc.double({ min: 0, max: 1, noNaN: true }),
      (room, want, of, others, spare) => {
        const min = Math.min(of, want);
        const granted = computeGrant(room, { want, spare }, min, want + others);
        assert.ok(Number.isInteger(granted) && granted >= 0 && granted <= room);
        if (room >= min) assert.ok(granted >= min);
        if (room >= want + others) assert.ok(granted >= want);
        else assert.ok(granted <= Math.max(want, min));
      },
    ),
    { numRuns: sized(2_000) },
  );
});

test("consecutive grants never exceed the room, for any nodes", () => {
  const asks = fc.array(
    fc.record({ want: units, min: units, spare: fc.constantFrom(0, 0.25, 1) }),
    {
      maxLength: 50,
    },
  );
  fc.assert(
    fc.property(fc.nat(MAX_UNITS), asks, (start, all) => {
      let room = start;
      let demand = 0;
      for (const { want, min, spare } of all) {
        demand += want;
        room -= computeGrant(room, { want, spare }, Math.min(min, want), demand);
        assert.ok(room >= 0);
      }
    }),
    { numRuns: sized(1_000) },
  );
});

/** Returns the states of a key after these units were taken. */
function stateOf(limits: readonly Limit[], now: number, taken: readonly number[]) {
  const key = { ...createState(new Float64Array(20), now), at: 3 };
  mapLimits(limits.map(numbersOf), key, (limit, state) => {
    advance(limit, state);
    take(limit, state, taken[state.index]!);
  });
  return key;
}

const NOW = Date.UTC(2026, 0, 1, 12, 30) * 1_000;

test("the remaining units are those in all limits, and negative for a key in debt", () => {
  const limits = [
    tokenBucket({ capacity: 10, refill: "1/s" }),
    fixedWindow({ limit: 30, window: "1h" }),
    slidingWindow({ limit: 8, window: "1h" }),
  ];
  assert.equal(leftOf(limits.map(numbersOf), stateOf(limits, NOW, [0, 0, 0])), 8);
  assert.equal(leftOf(limits.map(numbersOf), stateOf(limits, NOW, [4, 4, 0])), 6);
  assert.equal(leftOf(limits.map(numbersOf), stateOf(limits, NOW, [4, 28, 1])), 2);
  assert.equal(leftOf(limits.map(numbersOf), stateOf(limits, NOW, [4, 33, 8])), -3);
});

test("a lease ends with the earliest window of its limits", () => {
  const cases: [Limit[], number][] = [
    [[tokenBucket({ capacity: 10, refill: "1/s" })], Number.POSITIVE_INFINITY],
    [[fixedWindow({ limit: 30, window: "1h" })], 1_800_000_000],
    [[slidingWindow({ limit: 30, window: "15m" })], 900_000_000],
    [[calendarWindow({ limit: 30, per: "day" })], 41_400_000_000],
    [
      [tokenBucket({ capacity: 9, refill: "1/s" }), fixedWindow({ limit: 30, window: "1h" })],
      1_800_000_000,
    ],
  ];
  for (const [limits, expected] of cases) {
    const state = stateOf(
      limits,
      NOW,
      limits.map(() => 1),
    );
    assert.equal(windowLeft(limits.map(numbersOf), state), expected, limits[0]!.algorithm);
  }
});
