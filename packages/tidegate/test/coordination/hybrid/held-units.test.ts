// Held units: spent from the older lease first, never after its end, and given back once.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { type HeldGrant, HeldUnits } from "../../../src/coordination/hybrid/held-units.ts";

function grant(units: number, from: number, lastsUs = 1_000, returnsUs = 5_000): HeldGrant {
  const receipt = { cost: units, units: [units], marks: [from] };
  const renewUs = 0.8 * lastsUs;
  return { units, from, lastsUs, renewUs, returnsUs, takenAt: from, receipt };
}

test("a grant is valid from its request until its end, and worth returning for longer", () => {
  const unitsAt = (now: number) => {
    const held = new HeldUnits();
    held.add(grant(1, 100, 50, 80));
    const units = held.unitsAt(now);
    held.setAside();
    return [units, held.hasReturns(now)];
  };
  assert.deepEqual([99, 100, 149, 150, 179, 180].map(unitsAt), [
    [0, true],
    [1, true],
    [1, true],
    [0, true],
    [0, true],
    [0, false],
  ]);
});

test("older units are used first, a cost can use several grants, and the rest returns with its receipts", () => {
  const held = new HeldUnits();
  assert.equal(held.spend(1, 0), false);
  held.add(grant(5, 0));
  held.add(grant(10, 500));
  assert.equal(held.unitsAt(600), 15);
  assert.equal(held.spend(3, 600), true);
  assert.equal(held.spend(13, 600), false);
  assert.equal(held.spend(4, 600), true);
  assert.equal(held.unitsAt(600), 8);
  held.setAside();
  assert.deepEqual(
    held.takeReturns(700).map(({ units, takenAt }) => [units, takenAt]),
    [[8, 500]],
  );
  assert.deepEqual(held.takeReturns(700), [], "once");
});

test("expired units are not used, and are returned unless they have returned by themselves", () => {
  const held = new HeldUnits();
  held.add(grant(5, 0));
  held.add(grant(7, 500));
  assert.equal(held.spend(6, 1_000), true, "of the newer alone");
  assert.equal(held.unitsAt(1_000), 1);
  assert.equal(held.spend(1, 1_500), false);
  held.expire(1_500);
  assert.equal(held.hasReturns(1_500), true);
  assert.deepEqual(
    held.takeReturns(5_200).map(({ units }) => units),
    [1],
  );
  assert.deepEqual(
    held.takeLost(5_200).map(({ units }) => units),
    [5],
  );
  assert.deepEqual(held.takeLost(5_200), []);
});

test("if there are three grants, the oldest unused one makes room", () => {
  const held = new HeldUnits();
  held.add(grant(1, 0));
  held.makeRoom();
  assert.equal(held.unitsAt(1), 1, "there is room for one more");
  held.add(grant(2, 0));
  held.makeRoom();
  held.add(grant(4, 0));
  assert.equal(held.unitsAt(1), 6);
  assert.deepEqual(
    held.takeReturns(1).map(({ units }) => units),
    [1],
  );
  held.forfeit();
  assert.deepEqual([held.unitsAt(1), held.hasReturns(1)], [0, false]);
});

test("units are low if few of the last grant remain, or it ends soon", () => {
  const held = new HeldUnits();
  held.add(grant(10, 0));
  held.low = 2;
  assert.equal(held.isLow(1), false);
  assert.equal(held.isLow(799), false);
  assert.equal(held.isLow(800), true);
  held.spend(8, 1);
  assert.equal(held.isLow(1), true);
  held.add(grant(10, 1));
  assert.equal(held.isLow(800), false, "the next is there already");
  held.spend(3, 1);
  assert.equal(held.isLow(1), false, "9 are left of the next, which is the last now");
});

test("every unit is used, held, returned or expired, for random histories", () => {
  const step = fc.record({
    what: fc.constantFrom("add", "spend", "spend", "spend", "expire", "room", "aside", "backs"),
    units: fc.integer({ min: 1, max: 30 }),
    gap: fc.integer({ min: -300, max: 900 }),
  });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const held = new HeldUnits();
      let now = 0;
      let [added, spent, given, expired] = [0, 0, 0, 0];
      for (const { what, units, gap } of steps) {
        now += gap;
        const there = held.unitsAt(now);
        if (what === "add") {
          held.add(grant(units, now));
          added += units;
        } else if (what === "spend") {
          const isSpent = held.spend(units, now);
          assert.equal(isSpent, units <= there);
          if (isSpent) spent += units;
        } else if (what === "expire") held.expire(now);
        else if (what === "room") held.makeRoom();
        else if (what === "aside") held.setAside();
        else given += held.takeReturns(now).reduce((sum, back) => sum + back.units, 0);
        for (const lost of held.takeLost(now)) expired += lost.units;
      }
      held.setAside();
      given += held.takeReturns(now).reduce((sum, back) => sum + back.units, 0);
      for (const lost of held.takeLost(now)) expired += lost.units;
      assert.equal(spent + given + expired, added);
    }),
    { numRuns: sized(1_000) },
  );
});
