// The words for the states around a change. A key of the policy `api` has 3 units, or 30 with the plan "pro".

import assert from "node:assert/strict";
import { type TestContext, test } from "vitest";
import { bucket, startNode } from "../../frontends/admin/support.ts";

const limits = (capacity: number) => bucket(capacity) as never;

function start(t: TestContext) {
  const overrides = [{ key: "vip", limits: limits(7) }];
  const api = { limits: limits(3), plans: { pro: limits(30) }, overrides };
  return startNode(t, { policies: { api } });
}

test("an undo names the override that returns", async (t) => {
  const node = await start(t);
  let revision = 0;
  const undoOf = async (fields: object) =>
    (await node.override({ key: "ada", revision: revision++, ...fields })).undoSummary;

  assert.equal(await undoOf({ plan: "pro" }), "no override of its own");
  assert.equal(await undoOf({ limits: bucket(9) }), "plan pro");
  assert.equal(await undoOf({ limits: bucket(10) }), "plan pro with burst of 9, refilled at 1/d");
  assert.equal(await undoOf({ blocked: true }), "plan pro with burst of 10, refilled at 1/d");
  assert.equal(await undoOf({ key: "vip", blocked: true }), "burst of 7, refilled at 1/d");
  assert.equal(await undoOf({ key: "bob", blocked: true }), "no override of its own");
});

test("a reset has the counts before it, and no undo", async (t) => {
  const node = await start(t);
  await node.check("ada", 2);

  const reset = await node.call("POST", "/policies/api/reset", { key: "ada" });

  assert.equal(reset.beforeSummary, '"api": 1 of 3 left');
  assert.equal(reset.undoSummary, undefined);
});
