// A node counts the allowed requests of others once, in the window in which they happened, down to a debt.

import assert from "node:assert/strict";
import { test } from "vitest";
import { RemoteUsage } from "../../../../src/coordination/gossip/replication/remote-usage.ts";
import type { PreviousCount } from "../../../../src/coordination/gossip/replication/write-merger.ts";
import { fixedWindow, slidingWindow, tokenBucket } from "../../../../src/index.ts";
import { createRig } from "../rig.ts";

const minute = fixedWindow({ limit: 100, window: "1m" });
const sliding = slidingWindow({ limit: 100, window: "1m" });
const bucket = tokenBucket({ capacity: 100, refill: "100/m" });

/** Returns the previous count of a register, from which its increase is calculated. */
const from = (units: number, fields: Partial<PreviousCount> = {}): PreviousCount => {
  return { id: 2, version: 2, units, isInitial: false, ...fields };
};

function createUsage(...args: Parameters<typeof createRig>) {
  const rig = createRig(...args);
  const usage = new RemoteUsage(rig.context);
  const add: RemoteUsage["add"] = (register, previous) => {
    return usage.countMessage(() => usage.add(register, previous));
  };
  return { ...rig, usage, add };
}

/**
 * Returns the window of another node: its start this long ago, and its allowed units in this window and the one
 * before.
 */
const windowOf = (steady: number, agoMs: number, present: number, before = 0) => {
  return [{ startedAt: steady - 1_000 * agoMs, present, before }];
};

test("the increase since the last message is counted, and a decrease is refunded", () => {
  const { add, other, remaining } = createUsage([bucket]);
  const register = other(1, { units: 30 });

  add(register, from(0));
  add(register, from(20));
  assert.equal(remaining(), 60);

  register.units = 5;
  add(register, from(30));
  assert.equal(remaining(), 85);

  add(register, from(5));
  assert.equal(remaining(), 85, "no change");
});

for (const { name, limit } of [
  { name: "fixed", limit: minute },
  { name: "sliding", limit: sliding },
]) {
  test(`${name}: units count in their own window, by the age of the message`, () => {
    // This node is in the middle of its window, so a sliding one counts half of the window before.
    const isFixed = name === "fixed";
    const cases = [
      { window: "the same window", agoMs: 30_000, present: 10, before: 0, left: 90 },
      {
        window: "the same, by a clock that is 20 s ahead",
        agoMs: 10_000,
        present: 10,
        before: 0,
        left: 90,
      },
      {
        window: "a window that has just begun, and the end of the one before",
        agoMs: 30_000,
        present: 6,
        before: 4,
        left: isFixed ? 94 : 92,
      },
      {
        window: "the window before",
        agoMs: 90_000,
        present: 10,
        before: 0,
        left: isFixed ? 100 : 95,
      },
      { window: "a window that ended long ago", agoMs: 150_000, present: 10, before: 0, left: 100 },
      {
        window: "a window that has not begun here",
        agoMs: -20_000,
        present: 10,
        before: 0,
        left: 90,
      },
    ];

    for (const { window, agoMs, present, before, left } of cases) {
      const { add, other, remaining, clock, steady } = createUsage([limit]);
      clock.advanceMs(30_000);
      const register = other(1, { units: 10, windows: windowOf(steady(), agoMs, present, before) });

      add(register, from(0));

      assert.equal(remaining(), left, window);
    }
  });
}

test("debt is capped at the limit, and the excess is dropped and counted", () => {
  const { add, usage, other, clock, remaining } = createUsage([bucket]);

  add(other(1, { units: 150 }), from(0));
  assert.equal(usage.forgivenUnits, 0);
  assert.equal(remaining(), 0);

  add(other(1, { units: 1_000_000 }), from(0));
  assert.equal(usage.forgivenUnits, 999_950);

  clock.advanceMs(61_000);
  assert.equal(remaining(), 1, "the debt is a minute long");
});

test("a window carries no debt into the next: all excess is dropped", () => {
  const { add, usage, other, clock, remaining } = createUsage([minute]);

  add(other(1, { units: 130 }), from(0));
  assert.equal(usage.forgivenUnits, 30);
  assert.equal(remaining(), 0);

  clock.advanceMs(60_000);
  assert.equal(remaining(), 100);
});

test("a sliding window counts all units of this window and the one before", () => {
  const { add, usage, other, clock, remaining, steady } = createUsage([sliding]);

  add(other(1, { units: 1_000, windows: windowOf(steady(), 0, 600, 400) }), from(0));
  assert.equal(usage.forgivenUnits, 0);

  clock.advanceMs(114_000);
  assert.equal(remaining(), 40, "a tenth of 600 still counts");
});

test("before a state transfer, the total of a new register counts in a bucket only as far as it is in use", () => {
  const { add, other, remaining, steady } = createUsage([bucket]);
  const register = other(1, { units: 1_000_000, levels: new Uint8Array([60]) });
  Object.assign(register.node, { asOf: Number.NEGATIVE_INFINITY });
  register.updatedAt = steady() - 6_000_000;

  add(register, from(0, { isInitial: true }));
  assert.equal(remaining(), 50, "60 then, and 10 are back");
});

test("late units count in a bucket as far as they cannot have returned, and in full if it is used up", () => {
  const cases = [
    { level: 5, unreachableMs: 3_600_000, left: 95 },
    { level: 5, unreachableMs: 6_000, left: 30 },
    { level: 5, unreachableMs: 36_000, left: 80 },
    { level: 100, unreachableMs: 3_600_000, left: 20 },
  ];
  for (const { level, unreachableMs, left } of cases) {
    const { add, other, remaining, steady } = createUsage([bucket]);
    const register = other(1, { units: 80, levels: new Uint8Array([level]) });
    Object.assign(register.node.liveness, { isUnreachable: true });
    Object.assign(register.node, { asOf: steady() - 1_000 * unreachableMs });

    add(register, from(0));
    assert.equal(remaining(), left);
  }
});

test("an expired window stays expired", () => {
  const { add, other, remaining, steady } = createUsage([minute]);
  const windows = windowOf(steady(), 90_000, 70);
  add(other(1, { units: 70, levels: new Uint8Array([70]), windows }), from(0, { isInitial: true }));
  assert.equal(remaining(), 100);
});

test("if limits are split by weights, a region counts only its own allowed requests", () => {
  const { add, other, remaining } = createUsage([bucket], {
    coordination: "gossip",
    regions: { "": 1 },
  });
  const register = other(1, { units: 30 });
  Object.assign(register.node, { region: "us" });

  add(register, from(0));
  assert.equal(remaining(), 100);
});
