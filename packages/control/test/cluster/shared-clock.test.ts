// All nodes must end a block at the same moment, even if the clock of one is wrong. So a node follows a shared clock:
// that of Redis, or else the one that most peers have. Among equally many, the clock that has gone longest without a
// jump wins. The tests give each clock as the hours that it is ahead of the true time, so 0 is a right clock.

import assert from "node:assert/strict";
import { test } from "vitest";
import { toIso } from "../../src/base/dates.ts";
import { SharedClock } from "../../src/cluster/shared-clock.ts";

const HOUR_MS = 3_600_000;
const START_MS = Date.UTC(2027, 0);

interface Reading {
  readonly hoursAhead: number;
  /** How long the clock has gone without a jump. By default forever. */
  readonly ageHours?: number;
  readonly delayMs?: number;
}

/** Creates a node that has run for an hour. A test may change its `machine`: the error of its clock, and its uptime. */
function createNode(ownHoursAhead: number) {
  const machine = { hoursAhead: ownHoursAhead, uptimeMs: 0 };
  const wallAt = (hoursAhead: number) => START_MS + machine.uptimeMs + hoursAhead * HOUR_MS;
  const clock = new SharedClock({
    now: () => machine.uptimeMs,
    timestamp: () => toIso(wallAt(machine.hoursAhead)),
  });
  machine.uptimeMs = HOUR_MS;
  return {
    machine,
    /** Records the clock of a peer or of Redis, which has run for `ageHours` and answers after `delayMs`. */
    record(name: string, { hoursAhead, ageHours = Infinity, delayMs = 0 }: Reading) {
      const askedAtMs = machine.uptimeMs;
      const wallMs = wallAt(hoursAhead);
      machine.uptimeMs += delayMs;
      clock.record(name, { wallMs, clockAgeMs: ageHours * HOUR_MS }, askedAtMs);
    },
    sharedHoursAhead: () => (clock.nowMs() - wallAt(0)) / HOUR_MS,
  };
}

const VOTES: { name: string; ownHoursAhead: number; peers: Reading[]; sharedHoursAhead: number }[] =
  [
    { name: "a node alone keeps its clock", ownHoursAhead: 2, peers: [], sharedHoursAhead: 2 },
    {
      name: "a new peer does not change the clock",
      ownHoursAhead: 0,
      peers: [{ hoursAhead: 2, ageHours: 0 }],
      sharedHoursAhead: 0,
    },
    {
      name: "a new node follows an older one",
      ownHoursAhead: -2,
      peers: [{ hoursAhead: 0, ageHours: 5 }],
      sharedHoursAhead: 0,
    },
    {
      name: "two nodes outvote an older one",
      ownHoursAhead: 0,
      peers: [
        { hoursAhead: 2, ageHours: 5 },
        { hoursAhead: 0, ageHours: 0 },
      ],
      sharedHoursAhead: 0,
    },
    {
      name: "two new nodes outvote this one",
      ownHoursAhead: 2,
      peers: [
        { hoursAhead: 0, ageHours: 0 },
        { hoursAhead: 0, ageHours: 0 },
      ],
      sharedHoursAhead: 0,
    },
  ];

for (const { name, ownHoursAhead, peers, sharedHoursAhead } of VOTES) {
  test(name, () => {
    const node = createNode(ownHoursAhead);
    for (const [index, peer] of peers.entries()) node.record(`peer ${index}`, peer);
    assert.equal(node.sharedHoursAhead(), sharedHoursAhead);
  });
}

test("a jump of the node's own clock changes nothing, even before the next answer", () => {
  for (const ageHours of [0.5, Infinity]) {
    const node = createNode(0);
    node.record("other", { hoursAhead: 0, ageHours });

    node.machine.hoursAhead = 2;
    assert.equal(node.sharedHoursAhead(), 0);
  }
});

test("a slow answer is no wrong clock", () => {
  const node = createNode(0);
  node.record("Redis", { hoursAhead: 0, delayMs: 20_000 });
  assert.equal(node.sharedHoursAhead(), 0);
});

test("peers that have left lose their votes, but a node that is cut off keeps the clock", () => {
  const node = createNode(0);
  for (const name of ["a", "b"]) node.record(name, { hoursAhead: 2, ageHours: 0 });

  node.machine.uptimeMs += HOUR_MS;
  assert.equal(node.sharedHoursAhead(), 2);

  node.record("c", { hoursAhead: 0, ageHours: 0 });
  assert.equal(node.sharedHoursAhead(), 0);
});
