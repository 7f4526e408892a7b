// A peer reports a register for each key: its running total, its windows, and each limit's level, the percentage in
// use. `RemoteUsage` charges the growth of that total to this node's store, in the window in which it happened. Units
// beyond the bound of a debt are "forgiven": they are not charged.
//
// All limits are 100 a minute, and the manual clock starts at the beginning of a minute.

import assert from "node:assert/strict";
import { test } from "vitest";
import { RemoteUsage } from "../../../../src/coordination/gossip/replication/remote-usage.ts";
import type { PreviousCount } from "../../../../src/coordination/gossip/replication/write-merger.ts";
import { fixedWindow, slidingWindow, tokenBucket } from "../../../../src/index.ts";
import type { RegisterFields } from "../messages.ts";
import { createRig } from "../rig.ts";

const minute = fixedWindow({ limit: 100, window: "1m" });
const sliding = slidingWindow({ limit: 100, window: "1m" });
const bucket = tokenBucket({ capacity: 100, refill: "100/m" });

/** Returns the previous count of a register, from which its increase is calculated. */
const grownFrom = (units: number, fields: Partial<PreviousCount> = {}): PreviousCount => {
  return { id: 2, version: 2, units, isInitial: false, ...fields };
};

function createUsage(...args: Parameters<typeof createRig>) {
  const rig = createRig(...args);
  const usage = new RemoteUsage(rig.context);
  const charge: RemoteUsage["add"] = (register, previous) => {
    return usage.countMessage(() => usage.add(register, previous));
  };
  const peerRegister = (fields: RegisterFields) => rig.addPeerRegister(1, fields);
  return { ...rig, usage, charge, peerRegister };
}

/**
 * Returns the window of another node: its start this long ago, and its allowed units in this window and the one
 * before.
 */
const windowOf = (steady: number, agoMs: number, present: number, before = 0) => {
  return [{ startedAt: steady - 1_000 * agoMs, present, before }];
};

test("the increase since the last message is counted, and a decrease is refunded", () => {
  const { charge, peerRegister, remaining } = createUsage([bucket]);
  const register = peerRegister({ units: 30 });

  charge(register, grownFrom(0));
  charge(register, grownFrom(20));
  assert.equal(remaining(), 100 - 30 - 10);

  register.units = 5;
  charge(register, grownFrom(30));
  assert.equal(remaining(), 85);

  charge(register, grownFrom(5));
  assert.equal(remaining(), 85, "no change");
});

/**
 * A peer reports 10 units, while this node is 30 s into its window. So a sliding window counts half of the units of
 * the one before. `agoMs` is the start of the peer's window.
 */
const WINDOW_CASES = [
  { when: "the same window", agoMs: 30_000, present: 10, fixed: 90, sliding: 90 },
  { when: "the same, by a clock 20 s off", agoMs: 10_000, present: 10, fixed: 90, sliding: 90 },
  { when: "this window and the one before", agoMs: 30_000, present: 6, fixed: 94, sliding: 92 },
  { when: "the window before", agoMs: 90_000, present: 10, fixed: 100, sliding: 95 },
  { when: "a window that ended long ago", agoMs: 150_000, present: 10, fixed: 100, sliding: 100 },
  { when: "a window not yet begun here", agoMs: -20_000, present: 10, fixed: 90, sliding: 90 },
];

for (const { name, limit } of [
  { name: "fixed", limit: minute },
  { name: "sliding", limit: sliding },
] as const) {
  test(`${name}: units count in their own window, by the age of the message`, () => {
    for (const { when, agoMs, present, ...expectedRemaining } of WINDOW_CASES) {
      const { charge, peerRegister, remaining, clock, steady } = createUsage([limit]);
      clock.advanceMs(30_000);
      const windows = windowOf(steady(), agoMs, present, 10 - present);

      charge(peerRegister({ units: 10, windows }), grownFrom(0));

      assert.equal(remaining(), expectedRemaining[name], when);
    }
  });
}

test("debt is capped at the limit, and the excess is dropped and counted", () => {
  const { charge, usage, peerRegister, clock, remaining } = createUsage([bucket]);

  charge(peerRegister({ units: 150 }), grownFrom(0));
  assert.equal(usage.forgivenUnits, 0);
  assert.equal(remaining(), 0);

  charge(peerRegister({ units: 1_000_000 }), grownFrom(0));
  // The debt is 50 so far, so 50 more units fit.
  assert.equal(usage.forgivenUnits, 999_950);

  clock.advanceMs(61_000);
  assert.equal(remaining(), 1, "the debt is a minute long");
});

test("a window carries no debt into the next: all excess is dropped", () => {
  const { charge, usage, peerRegister, clock, remaining } = createUsage([minute]);

  charge(peerRegister({ units: 130 }), grownFrom(0));
  assert.equal(usage.forgivenUnits, 30);
  assert.equal(remaining(), 0);

  clock.advanceMs(60_000);
  assert.equal(remaining(), 100);
});

test("a sliding window counts all units of this window and the one before", () => {
  const { charge, usage, peerRegister, clock, remaining, steady } = createUsage([sliding]);

  charge(peerRegister({ units: 1_000, windows: windowOf(steady(), 0, 600, 400) }), grownFrom(0));
  assert.equal(usage.forgivenUnits, 0);

  // That is 54 s into the next window.
  clock.advanceMs(114_000);
  assert.equal(remaining(), 40, "a tenth of 600 still counts");
});

test("before a state transfer, the total of a new register counts in a bucket only as far as it is in use", () => {
  const { charge, peerRegister, remaining, steady } = createUsage([bucket]);
  const register = peerRegister({ units: 1_000_000, levels: new Uint8Array([60]) });
  // This is the first contact with the peer, and its report is 6 s old.
  Object.assign(register.node, { asOf: Number.NEGATIVE_INFINITY });
  register.updatedAt = steady() - 6_000_000;

  charge(register, grownFrom(0, { isInitial: true }));
  assert.equal(remaining(), 50, "60 then, and 10 are back");
});

test("late units count in a bucket as far as they cannot have returned, and in full if it is used up", () => {
  // Of 80 units, those count that the silence has not refilled, but at least the level of the peer.
  const cases = [
    { level: 5, unreachableMs: 3_600_000, left: 95 },
    { level: 5, unreachableMs: 6_000, left: 30 },
    { level: 5, unreachableMs: 36_000, left: 80 },
    { level: 100, unreachableMs: 3_600_000, left: 20 },
  ];
  for (const { level, unreachableMs, left } of cases) {
    const { charge, peerRegister, remaining, steady } = createUsage([bucket]);
    const register = peerRegister({ units: 80, levels: new Uint8Array([level]) });
    Object.assign(register.node.liveness, { isUnreachable: true });
    Object.assign(register.node, { asOf: steady() - 1_000 * unreachableMs });

    charge(register, grownFrom(0));
    assert.equal(remaining(), left);
  }
});

test("an expired window stays expired", () => {
  const { charge, peerRegister, remaining, steady } = createUsage([minute]);
  const windows = windowOf(steady(), 90_000, 70);
  charge(
    peerRegister({ units: 70, levels: new Uint8Array([70]), windows }),
    grownFrom(0, { isInitial: true }),
  );
  assert.equal(remaining(), 100);
});

test("if limits are split by weights, a region counts only its own allowed requests", () => {
  const { charge, peerRegister, remaining } = createUsage([bucket], {
    coordination: "gossip",
    // The region of this node is "".
    regions: { "": 1 },
  });
  const register = peerRegister({ units: 30 });
  Object.assign(register.node, { region: "us" });

  charge(register, grownFrom(0));
  assert.equal(remaining(), 100);
});
