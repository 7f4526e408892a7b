// Changes of a policy as edits, which are applied again to each later version of the file.

import assert from "node:assert/strict";
import { calendarWindow, type Limit, tokenBucket } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { nameTwins } from "tidegate-test-support/name-twins";
import { test } from "vitest";
import { applyEdits } from "../../src/changes/apply-edits.ts";
import { editsBetween } from "../../src/changes/diff-policies.ts";

const burst = (capacity: number, more = {}) => tokenBucket({ capacity, refill: "1/s", ...more });
const month = (limit: number) => calendarWindow({ limit, per: "month" });
/** The edit that raises the capacity from 10 to 50. */
const raise = editsBetween(
  { limits: [burst(10), month(100)] },
  { limits: [burst(50), month(100)] },
);

interface Deployment {
  readonly limits: Limit[];
  /** The limits after the edit. Left out if the edit no longer finds its limit. */
  readonly inForce?: Limit[];
  /** Whether the edit replaces a value that the deployment has changed. */
  readonly hides?: boolean;
}

const DEPLOYMENTS: Record<string, Deployment> = {
  "changes and moves the other limit": {
    limits: [month(900), burst(10)],
    inForce: [month(900), burst(50)],
  },
  "changes the edited limit": { limits: [burst(20)], inForce: [burst(50)], hides: true },
  "takes the edit over": { limits: [burst(50)], inForce: [burst(50)] },
  "removes the edited limit": { limits: [month(100), burst(10, { refill: "1/d" })] },
  "gives it a unit": { limits: [burst(10, { unit: "tokens" })] },
  "writes its period differently": {
    limits: [burst(10, { refill: "1/1000ms" })],
    inForce: [burst(50)],
    hides: true,
  },
};

for (const [name, { limits, inForce, hides = false }] of Object.entries(DEPLOYMENTS)) {
  test(`an edit meets a deployment that ${name}`, () => {
    assert.deepEqual(applyEdits({ limits }, raise), {
      definition: { limits: inForce ?? limits },
      missing: inForce ? [] : raise.edits,
      hides,
    });
  });
}

test("the edits between two policies turn one into the other", async () => {
  const all = [burst(1), burst(2), burst(3), burst(1, { name: "a" }), month(1), month(2)];
  const limits = fc.shuffledSubarray<Limit>(all, { minLength: 1 }).map(nameTwins);
  const policy = fc.record(
    { limits, shadow: fc.boolean(), plans: fc.record({ pro: limits }) },
    { requiredKeys: ["limits"] },
  );

  await fc.assert(
    fc.property(policy, policy, (before, definition) => {
      const applied = applyEdits(before, editsBetween(before, definition));
      assert.deepEqual(
        structuredClone(applied),
        structuredClone({ definition, missing: [], hides: false }),
      );
    }),
  );
});

test("a limit that was added to a plan does not bring that plan back", () => {
  const limits = [month(1)];
  const added = editsBetween(
    { limits, plans: { trial: [month(9)] } },
    { limits, plans: { trial: [month(9), burst(5)] } },
  );

  const { definition, missing } = applyEdits({ limits }, added);

  assert.deepEqual(definition, { limits });
  assert.deepEqual(missing, added.edits);
});

const named = (name: string, capacity = 5) => ({ limits: [month(1), burst(capacity, { name })] });

test("an added limit replaces a later one of its name", () => {
  const added = editsBetween({ limits: [month(1)] }, named("a"));

  const { definition, hides } = applyEdits(named("a", 9), added);

  assert.deepEqual(definition, named("a"));
  assert.equal(hides, true);
});

test("a removed limit that returns under another name is reported", () => {
  const removed = editsBetween(named("a"), { limits: [month(1)] });
  assert.deepEqual(applyEdits(named("b"), removed).missing, removed.edits);
});
