// A peer reports a register for each key: its running total, its windows, and each limit's level, the percentage in
// use. `RemoteUsage` charges the growth of that total to this node's store, in the window in which it happened. Units
// beyond the bound of a debt are "forgiven": they are not charged.
//
// All limits are 100 a minute, and the manual clock starts at the beginning of a minute.

import assert from "node:assert/strict";
import { test } from "vitest";
import type { Register } from "../../../../src/coordination/gossip/counts/counted-key.ts";
import { RemoteUsage } from "../../../../src/coordination/gossip/replication/remote-usage.ts";
import type { PreviousCount } from "../../../../src/coordination/gossip/replication/write-merger.ts";
import { fixedWindow, slidingWindow, tokenBucket } from "../../../../src/index.ts";
import type { RegisterFields } from "../messages.ts";
import { createRig } from "../rig.ts";

const ANY_DEMAND = 1;
const minute = fixedWindow({ limit: 100, window: "1m" });
const sliding = slidingWindow({ limit: 100, window: "1m" });
const bucket = tokenBucket({ capacity: 100, refill: "100/m" });

/** The id and the version of a register's first write. */
const FIRST_WRITE = { id: 2, version: 2 };

/** Returns the previous count of a register, from which its increase is calculated. */
const grownFrom = (units: number): PreviousCount => ({ ...FIRST_WRITE, units, isInitial: false });

/** The previous count of a new register, on a node that is about to copy the state of its key from a peer. */
const BEFORE_STATE_TRANSFER: PreviousCount = { ...FIRST_WRITE, units: 0, isInitial: true };

/** Returns the levels of a register under one limit. */
const percentInUse = (percent: number) => new Uint8Array([percent]);

function createUsage(...args: Parameters<typeof createRig>) {
  const rig = createRig(...args);
  const usage = new RemoteUsage(rig.context);
  const charge: RemoteUsage["add"] = (register, previous) => {
    return usage.countMessage(() => usage.add(register, previous));
  };
  const peerRegister = (fields: RegisterFields) => rig.addPeerRegister(ANY_DEMAND, fields);

  /** Returns a peer's window, with the units that it has allowed in it and in the one before. */
  const peerWindows = ({ startedAgoMs = 0, present = 0, before = 0 }) => [
    { startedAt: rig.steady() - 1_000 * startedAgoMs, present, before },
  ];
  /** Sets how long ago this node last had all writes of the register's node. */
  const setSilence = ({ node }: Register, silentMs: number) => {
    Object.assign(node, { asOf: rig.steady() - 1_000 * silentMs });
  };
  return { ...rig, usage, charge, peerRegister, peerWindows, setSilence };
}

test("the increase since the last message is counted, and a decrease is refunded", () => {
  const { charge, peerRegister, remaining } = createUsage([bucket]);
  const register = peerRegister({ units: 30 });

  charge(register, grownFrom(0));
  charge(register, grownFrom(20));
  assert.equal(remaining(), 100 - 30 - 10);

  register.units = 5;
  charge(register, grownFrom(30));
  assert.equal(remaining(), 100 - 30 - 10 + 25);

  charge(register, grownFrom(5));
  assert.equal(remaining(), 100 - 30 - 10 + 25, "no change");
});

test("the refunds of two peers in one message both count", () => {
  const { usage, charge, peerRegister, remaining } = createUsage([bucket]);
  const registers = [peerRegister({ units: 30 }), peerRegister({ units: 30 })];
  for (const register of registers) charge(register, grownFrom(0));

  usage.countMessage(() => {
    for (const register of registers) {
      register.units = 10;
      usage.add(register, grownFrom(30));
    }
  });

  assert.equal(remaining(), 100 - 10 - 10);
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
      const { charge, peerRegister, peerWindows, remaining, clock } = createUsage([limit]);
      clock.advanceMs(30_000);
      const windows = peerWindows({ startedAgoMs: agoMs, present, before: 10 - present });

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
  assert.equal(usage.forgivenUnits, 1_000_000 - 50);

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
  const { charge, usage, peerRegister, peerWindows, clock, remaining } = createUsage([sliding]);

  charge(
    peerRegister({ units: 1_000, windows: peerWindows({ present: 600, before: 400 }) }),
    grownFrom(0),
  );
  assert.equal(usage.forgivenUnits, 0);

  clock.advanceMs(60_000 + 54_000);
  assert.equal(
    remaining(),
    100 - 600 / 10,
    "6 s before the next window ends, a tenth still counts",
  );
});

test("before a state transfer, a bucket is charged the peer's level, not its whole total", () => {
  const { charge, peerRegister, setSilence, remaining, steady } = createUsage([bucket]);
  const register = peerRegister({ units: 1_000_000, levels: percentInUse(60) });
  setSilence(register, Number.POSITIVE_INFINITY);
  register.updatedAt = steady() - 6_000_000;

  charge(register, BEFORE_STATE_TRANSFER);

  const refillOfSixSeconds = 10;
  assert.equal(remaining(), 100 - 60 + refillOfSixSeconds);
});

test("before a state transfer, a window that has ended is not charged", () => {
  const { charge, peerRegister, peerWindows, remaining } = createUsage([minute]);
  const windows = peerWindows({ startedAgoMs: 90_000, present: 70 });

  charge(peerRegister({ units: 70, levels: percentInUse(70), windows }), BEFORE_STATE_TRANSFER);

  assert.equal(remaining(), 100);
});

// A peer was unreachable, and then reports 80 units. The bucket refills 10 units in 6 s.
for (const { rule, level, silentMs, charged } of [
  { rule: "less the refill of 6 s", level: 5, silentMs: 6_000, charged: 80 - 10 },
  { rule: "less the refill of 36 s", level: 5, silentMs: 36_000, charged: 80 - 60 },
  { rule: "at least up to the peer's level", level: 5, silentMs: 3_600_000, charged: 5 },
  { rule: "in full if the peer's bucket is empty", level: 100, silentMs: 3_600_000, charged: 80 },
]) {
  test(`late units are charged ${rule}`, () => {
    const { charge, peerRegister, setSilence, remaining } = createUsage([bucket]);
    const register = peerRegister({ units: 80, levels: percentInUse(level) });
    Object.assign(register.node.liveness, { isUnreachable: true });
    setSilence(register, silentMs);

    charge(register, grownFrom(0));

    assert.equal(remaining(), 100 - charged);
  });
}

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
