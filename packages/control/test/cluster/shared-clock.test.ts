// Which clock a node follows if those of Redis and its peers differ.

import assert from "node:assert/strict";
import { test } from "vitest";
import { toIso } from "../../src/base/dates.ts";
import { SharedClock } from "../../src/cluster/shared-clock.ts";

const HOUR_MS = 3_600_000;
const START_MS = Date.UTC(2027, 0);

interface Answer {
  readonly ahead: number;
  readonly ageHours?: number;
  readonly delayMs?: number;
}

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
    /** Records the clock of a peer or of Redis, which has run for `ageHours` and answers after `delayMs`. */
    record(name: string, { ahead, ageHours = Infinity, delayMs = 0 }: Answer) {
      const askedAtMs = machine.ms;
      const wallMs = wallAt(ahead);
      machine.ms += delayMs;
      clock.record(name, { wallMs, clockAgeMs: ageHours * HOUR_MS }, askedAtMs);
    },
    shared: () => (clock.nowMs() - wallAt(0)) / HOUR_MS,
  };
}

const VOTES: { name: string; own: number; peers: Answer[]; shared: number }[] = [
  { name: "a node alone keeps its clock", own: 2, peers: [], shared: 2 },
  {
    name: "a new peer does not change the clock",
    own: 0,
    peers: [{ ahead: 2, ageHours: 0 }],
    shared: 0,
  },
  {
    name: "a new node follows an older one",
    own: -2,
    peers: [{ ahead: 0, ageHours: 5 }],
    shared: 0,
  },
  {
    name: "two nodes outvote an older one",
    own: 0,
    peers: [
      { ahead: 2, ageHours: 5 },
      { ahead: 0, ageHours: 0 },
    ],
    shared: 0,
  },
  {
    name: "two new nodes outvote this one",
    own: 2,
    peers: [
      { ahead: 0, ageHours: 0 },
      { ahead: 0, ageHours: 0 },
    ],
    shared: 0,
  },
];

for (const { name, own, peers, shared } of VOTES) {
  test(name, () => {
    const node = createNode(own);
    for (const [index, peer] of peers.entries()) node.record(`peer ${index}`, peer);
    assert.equal(node.shared(), shared);
  });
}

test("a jump of the node's own clock changes nothing, even before the next answer", () => {
  for (const ageHours of [0.5, Infinity]) {
    const node = createNode(0);
    node.record("other", { ahead: 0, ageHours });

    node.machine.hours = 2;
    assert.equal(node.shared(), 0);
  }
});

test("a slow answer is no wrong clock", () => {
  const node = createNode(0);
  node.record("Redis", { ahead: 0, delayMs: 20_000 });
  assert.equal(node.shared(), 0);
});

test("peers that have left lose their votes, but a node that is cut off keeps the clock", () => {
  const node = createNode(0);
  for (const name of ["a", "b"]) node.record(name, { ahead: 2, ageHours: 0 });

  node.machine.ms += HOUR_MS;
  assert.equal(node.shared(), 2);

  node.record("c", { ahead: 0, ageHours: 0 });
  assert.equal(node.shared(), 0);
});
