// The units that the store charges are counted for the peers, except those on credit.

import assert from "node:assert/strict";
import { test, vi } from "vitest";
import { KeyPolicies } from "../../../../src/coordination/gossip/allowance/key-policies.ts";
import { OwnUsage } from "../../../../src/coordination/gossip/allowance/own-usage.ts";
import { fixedWindow } from "../../../../src/index.ts";
import { createRig } from "../rig.ts";

test("a take on credit that throws does not hide the later units of its key", () => {
  const { context, store, policy, key } = createRig([fixedWindow({ limit: 10, window: "1m" })]);
  const lookup = { policyOf: () => policy, generation: () => 0, hasOverrides: () => false };
  const usage = new OwnUsage(context, new KeyPolicies(context, lookup), undefined);
  const parts = [{ policy, key: "k", cost: 3 }];

  vi.spyOn(store, "run").mockImplementationOnce(() => {
    throw new Error("the store failed");
  });
  assert.throws(() => usage.runTake({ kind: "take", parts }, parts), /the store failed/);

  store.run({ kind: "take", parts });
  assert.equal(key.unpublished, 3);
});
