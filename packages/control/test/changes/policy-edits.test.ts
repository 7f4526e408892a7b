// An operator's change of a policy is stored as edits, such as "set the capacity of this limit to 50", and not as a
// copy of the policy. After a deployment brings a new version of the policy, the edits are applied to that. The result
// has the new `definition`, the edits whose limit is `missing`, and whether an edit `hides` a deployed value.

import assert from "node:assert/strict";
import { calendarWindow, type Limit, tokenBucket } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { nameTwins } from "tidegate-test-support/name-twins";
import { test } from "vitest";
import { applyEdits } from "../../src/changes/apply-edits.ts";
import { editsBetween } from "../../src/changes/diff-policies.ts";

const bucket = (capacity: number, options = {}) =>
  tokenBucket({ capacity, refill: "1/s", ...options });
const monthly = (limit: number) => calendarWindow({ limit, per: "month" });
/** The edit that raises the capacity from 10 to 50. */
const raise = editsBetween(
  { limits: [bucket(10), monthly(100)] },
  { limits: [bucket(50), monthly(100)] },
);

interface Deployment {
  readonly limits: Limit[];
  /** The limits after the edit. Left out if the edit no longer finds its limit. */
  readonly inForce?: Limit[];
  /** Whether the edit replaces a value that the deployment has changed. */
  readonly hides?: boolean;
}

/** Later versions of the policy, to each of which `raise` is applied. */
const DEPLOYMENTS: Record<string, Deployment> = {
  "changes and moves the other limit": {
    limits: [monthly(900), bucket(10)],
    inForce: [monthly(900), bucket(50)],
  },
  "changes the edited limit": { limits: [bucket(20)], inForce: [bucket(50)], hides: true },
  "takes the edit over": { limits: [bucket(50)], inForce: [bucket(50)] },
  "removes the edited limit": { limits: [monthly(100), bucket(10, { refill: "1/d" })] },
  "gives it a unit": { limits: [bucket(10, { unit: "tokens" })] },
  "writes its period differently": {
    limits: [bucket(10, { refill: "1/1000ms" })],
    inForce: [bucket(50)],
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

test.for([
  { deployed: "1s", hides: false },
  { deployed: "2s", hides: false },
  { deployed: "3s", hides: true },
] as const)("an edit of an option from 1s to 2s meets a deployment: %j", ({ deployed, hides }) => {
  const limits = [bucket(10)];
  const edit = editsBetween({ limits, timeout: "1s" }, { limits, timeout: "2s" });

  assert.deepEqual(applyEdits({ limits, timeout: deployed }, edit), {
    definition: { limits, timeout: "2s" },
    missing: [],
    hides,
  });
});

test("the edits between two policies turn one into the other", async () => {
  const candidates = [
    bucket(1),
    bucket(2),
    bucket(3),
    bucket(1, { name: "a" }),
    monthly(1),
    monthly(2),
  ];
  // `nameTwins` gives names to limits that could not be told apart without.
  const limits = fc.shuffledSubarray<Limit>(candidates, { minLength: 1 }).map(nameTwins);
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
  const limits = [monthly(1)];
  const added = editsBetween(
    { limits, plans: { trial: [monthly(9)] } },
    { limits, plans: { trial: [monthly(9), bucket(5)] } },
  );

  const { definition, missing } = applyEdits({ limits }, added);

  assert.deepEqual(definition, { limits });
  assert.deepEqual(missing, added.edits);
});

/** Returns a policy with a monthly limit, and a bucket of this name. */
const policyWithBucket = (name: string, capacity = 5) => ({
  limits: [monthly(1), bucket(capacity, { name })],
});

test("an added limit replaces a later one of its name", () => {
  const added = editsBetween({ limits: [monthly(1)] }, policyWithBucket("a"));

  const { definition, hides } = applyEdits(policyWithBucket("a", 9), added);

  assert.deepEqual(definition, policyWithBucket("a"));
  assert.equal(hides, true);
});

test("a removed limit stays removed if the file renames it", () => {
  const removed = editsBetween(policyWithBucket("a"), { limits: [monthly(1)] });

  const { definition, missing } = applyEdits(policyWithBucket("b"), removed);

  assert.deepEqual(definition, { limits: [monthly(1)] });
  assert.deepEqual(missing, []);
});

test("a removed limit that returns under another name and period is reported", () => {
  const removed = editsBetween(policyWithBucket("a"), { limits: [monthly(1)] });
  const limits = [monthly(1), bucket(5, { name: "b", refill: "1/h" })];
  assert.deepEqual(applyEdits({ limits }, removed).missing, removed.edits);
});
