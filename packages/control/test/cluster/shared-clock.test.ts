// Which clock a node follows if those of Redis and its peers differ.

import assert from "node:assert/strict";
import { test } from "vitest";
import { toIso } from "../../src/base/dates.ts";
import { SharedClock } from "../../src/cluster/shared-clock.ts";

const HOUR_MS = 3_600_000;
const START_MS = Date.UTC(2027, 0);

/** The node has run for an hour. All clocks are given in hours ahead of the right one. */
function createNode(hours: number) {
  const machine = { hours, ms: 0 };
  const wallAt = (ahead: number) => START_MS + machine.ms + ahead * HOUR_MS;
  const clock = new SharedClock({
    now: () => machine.ms,
    timestamp: () => toIso(wallAt(machine.hours)),
  });
  machine.ms = HOUR_MS;
  return {
    machine,
    record(name: string, ahead: number, ageHours = Infinity, delayMs = 0) {
      const [askedAtMs, wallMs] = [machine.ms, wallAt(ahead)];
      machine.ms += delayMs;
      clock.record(name, { wallMs, clockAgeMs: ageHours * HOUR_MS }, askedAtMs);
    },
    shared: () => (clock.nowMs() - wallAt(0)) / HOUR_MS,
  };
}

for (const [name, own, peers, shared] of [
  ["a node alone keeps its clock", 2, [], 2],
  ["a new peer does not change the clock", 0, [[2, 0]], 0],
  ["a new node follows an older one", -2, [[0, 5]], 0],
  [
    "two nodes outvote an older one",
    0,
    [
      [2, 5],
      [0, 0],
    ],
    0,
  ],
  [
    "two new nodes outvote this one",
    2,
    [
      [0, 0],
      [0, 0],
    ],
    0,
  ],
] as const) {
  test(name, () => {
    const node = createNode(own);
    for (const [at, [ahead, age]] of peers.entries()) node.record(`peer ${at}`, ahead, age);
    assert.equal(node.shared(), shared);
  });
}

test("a jump of the node's own clock changes nothing, even before the next answer", () => {
  for (const age of [0.5, Infinity]) {
    const node = createNode(0);
    node.record("other", 0, age);
    node.machine.hours = 2;
    assert.equal(node.shared(), 0);
  }
});

test("a slow answer is no wrong clock", () => {
  const node = createNode(0);
  node.record("Redis", 0, Infinity, 20_000);
  assert.equal(node.shared(), 0);
});

test("peers that have left lose their votes, but a node that is cut off keeps the clock", () => {
  const node = createNode(0);
  for (const name of ["a", "b"]) node.record(name, 2, 0);
  node.machine.ms += HOUR_MS;
  assert.equal(node.shared(), 2);
  node.record("c", 0, 0);
  assert.equal(node.shared(), 0);
});
