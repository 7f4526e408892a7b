// A key can have a plan and another override at once. A block or special limits cover the plan, which applies again
// when they end. A batch, as a billing system sends it, must not replace a block or another author's limits, unless it
// gives the revision that it has seen. The policy "api" of start() has a limit of 1, and the plans "pro" with 5 and
// "team" with 9. So `limitOf(key)` shows which applies, and is 0 for a blocked key.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { api, keysOf, onPlan, start } from "./many-support.ts";
import { bucket } from "./support.ts";

test("a batch changes plans below blocks and other limits, and replaces only its own limits", async (context) => {
  const node = await start(context, { overrides: [{ key: "c0", blocked: true }] });
  await node.override({ key: "c1", blocked: true, author: "billing" });
  await node.override({ key: "c2", limits: bucket(3), author: "Grace" });
  await node.override({ key: "c3", limits: bucket(3), author: "billing" });
  const limits = async () => {
    const [c0, c1, c2, c3] = await Promise.all(keysOf(4).map(node.limitOf));
    return { c0, c1, c2, c3 };
  };
  const batchAsBilling = (fields: object) => node.batch({ ...fields, author: "billing" });

  // All four get the plan, but it shows only for c3, whose limits billing had set itself.
  assert.deepEqual((await batchAsBilling({ set: onPlan("pro", keysOf(4)) })).conflicts, []);
  assert.deepEqual(await limits(), { c0: 0, c1: 0, c2: 3, c3: 5 });

  // Limits cannot lie below a block or Grace's limits, so three keys are conflicts.
  const set = keysOf(4).map((key) => ({ key, limits: bucket(7) }));
  const { conflicts, revision } = await batchAsBilling({ set });
  assert.deepEqual(await limits(), { c0: 0, c1: 0, c2: 3, c3: 7 });
  assert.match(
    conflicts.map(({ detail }) => detail).join(),
    /c0.*file.*c1.*blocked.*c2.*by Grace: burst of 3/,
  );

  // Revision 1 is from before Grace's change.
  await assert.rejects(batchAsBilling({ set, revision: 1 }), /409 .* was changed by Grace/);
  assert.match(
    (await batchAsBilling({ remove: keysOf(4), revision })).conflicts[0]!.detail,
    /until you edit the file/,
  );
  assert.deepEqual(await limits(), { c0: 0, c1: 0, c2: 3, c3: 1 });

  // With the latest revision, the batch replaces everything.
  await batchAsBilling({ set, revision: (await node.overrides()).revision });
  assert.deepEqual(await limits(), { c0: 7, c1: 7, c2: 7, c3: 7 });
});

test("an ended block in a batch keeps the plan, and lifts a block only with a revision", async (context) => {
  const node = await start(context);
  await node.batch({ set: onPlan("pro", ["a"]) });
  const set = [{ key: "a", blocked: true, until: "2020-01-01T00:00:00Z" }];

  assert.equal((await node.batch({ set })).changed, 0);

  const { revision } = await node.override({ key: "a", blocked: true });
  assert.equal((await node.batch({ set })).conflicts.length, 1);

  await node.batch({ set, revision });
  assert.equal(await node.limitOf("a"), 5);
});

test("a plan that does not fit the key's limits in the file is reported, and left out", async (context) => {
  // A key has at most eight limits. The plan "wide" has eight, and the file adds a ninth for "a".
  const named = (name: string) => ({ ...bucket(3)[0], name });
  const plans = { ...api.plans, wide: keysOf(8).map(named) };
  const node = await start(context, {
    plans,
    overrides: [{ key: "a", plan: "pro", limits: [named("own")] }],
  });

  await node.batch({ set: onPlan("wide", ["a"]) });

  assert.equal(await node.limitOf("a"), 3);
  assert.match(
    (await node.status()).nodes[0]!.problems.join(),
    /could not be applied.*at most 8 limits/,
  );
});

test("a block takes no plan away, and an upgrade during it applies afterwards", async (context) => {
  const node = await start(context);
  const remove = (fields: object) => node.call("DELETE", "/policies/api/overrides", fields);
  await node.batch({ set: onPlan("pro", ["a", "b"]), author: "billing" });
  await node.override({ key: "a", blocked: true, for: "2m" });
  const block = await node.override({ key: "b", blocked: true });

  await node.batch({ set: onPlan("team", ["a"]), author: "billing" });
  assert.match((await node.changes())[0]!.summary, /plan team, but only after the other override/);

  const yaml = await node.call<string>("GET", "/policies?format=yaml");
  assert.match(yaml, /# Left out: 1 .*key: a, plan: team.*key: b, blocked/s);
  const definition = { ...api, plans: { team: bucket(9) } };
  await assert.rejects(
    node.call("PUT", "/policies/api", { definition }),
    /overrides\.b\.plan must be team/,
  );

  await node.undo(block);
  // A cost of 3 never fits the policy's limit of 1. It gets a retry time only because the plan follows the block.
  assert.ok((await node.check("a", 3)).retryAfterMs! > 0);

  // The block of "a" ends after two minutes.
  node.timers.advance(121_000);
  await eventually(async () =>
    assert.partialDeepStrictEqual((await node.overrides()).overrides, [
      { key: "a", plan: "team", origin: { author: "billing" } },
      { key: "b", plan: "pro" },
    ]),
  );

  await assert.rejects(remove({ key: "a" }), /404 .* is only a plan/);
  await remove({ key: "a", plan: true });
  assert.equal(await node.limitOf("a"), 1);
  assert.equal(await node.limitOf("b"), 5);

  // An override for all keys does not reach those with a plan, and its summary warns of that.
  for (const effect of [
    { plan: "team" },
    { limits: bucket(7) },
    { unlimited: true },
    { blocked: true },
  ]) {
    const change = await node.override({ key: "*", ...effect });
    assert.match(change.summary, /not for keys that have a plan/);
    await node.undo(change);
  }
});

test("a raised limit keeps the other limits of the key's plan, from the file or from a change", async (context) => {
  const month = (limit: number) => ({
    algorithm: "fixed-window",
    name: "month",
    limit,
    window: "36500d",
  });
  const burst = (capacity: number) => ({ ...bucket(capacity)[0], name: "burst" });
  const plans = { pro: [burst(5), month(1_000)] };
  // "a" has its plan from the file, and "b" from a change.
  const node = await start(context, {
    limits: [burst(1), month(2)],
    plans,
    overrides: onPlan("pro", ["a"]),
  });
  await node.override({ key: "b", plan: "pro", for: "1m" });
  const limitsOf = async (key: string) =>
    (await node.explain({ policy: "api", key })).limits.map(({ limit }) => limit);

  for (const key of ["a", "b"]) {
    await node.override({ key, limits: [burst(50)], for: "1h" });
    assert.deepEqual(await limitsOf(key), [50, 1_000]);
  }

  // The plan of "b" ends after a minute. Its raised burst stays, beside the monthly limit of the policy.
  node.timers.advance(61_000);
  await eventually(async () => assert.deepEqual(await limitsOf("b"), [50, 2]));
});

test("a batch replaces and removes its own limits, also if they cover a plan", async (context) => {
  const node = await start(context);
  await node.batch({ set: onPlan("pro", ["a", "b"]) });
  await node.batch({ set: ["a", "b"].map((key) => ({ key, limits: bucket(99) })) });

  await node.batch({ set: onPlan("pro", ["a"]), remove: ["b"] });

  assert.equal(await node.limitOf("a"), 5);
  assert.equal(await node.limitOf("b"), 1);
});

test("a covered plan cannot be removed from the policy, and an undo restores it", async (context) => {
  const node = await start(context);
  await node.batch({ set: onPlan("pro", ["a"]) });
  await node.override({ key: "a", blocked: true, revision: 1 });

  const definition = { ...api, plans: { team: bucket(9) } };
  await assert.rejects(
    node.call("PUT", "/policies/api", { definition }),
    /400 .*overrides\.a\.plan must be team/,
  );

  await node.undo(await node.override({ key: "a", plan: "team", revision: 2 }));
  await node.call("DELETE", "/policies/api/overrides", { key: "a" });
  assert.equal(await node.limitOf("a"), 5);
});

test("a block that has moved to the file stays when its change is removed", async (context) => {
  const node = await start(context, { overrides: [{ key: "a", blocked: true }] });
  await node.batch({ set: onPlan("pro", ["a"]), revision: 0 });
  await node.override({ key: "a", blocked: true, revision: 1 });

  await node.call("DELETE", "/policies/api/overrides", { key: "a" });

  assert.equal(await node.limitOf("a"), 0);
});

test("the export has a block of the file that is lifted for a while, and no plan that ends first", async (context) => {
  const node = await start(context, { overrides: [{ key: "a", blocked: true }] });
  await node.override({ key: "a", unlimited: true, for: "1h" });
  await node.override({ key: "b", plan: "pro", for: "1m" });
  await node.override({ key: "b", blocked: true, for: "1h", revision: 2 });

  assert.match(
    await node.call<string>("GET", "/policies?format=yaml"),
    /key: a, blocked.*\n.*key: b, blocked/,
  );
});

test("the removal of an override cannot remove the change of the policy itself", async (context) => {
  const node = await start(context);
  await node.call("PUT", "/policies/api", { definition: api });
  await assert.rejects(node.call("DELETE", "/policies/api/overrides", { key: "**policy " }), /404/);
});

test("a batch removes the overrides of a policy that is gone", async (context) => {
  const node = await start(context);
  await node.call("PUT", "/policies/old", { definition: api });
  const batch = (fields: object) => node.call("PATCH", "/policies/old/overrides", fields);
  await batch({ set: onPlan("pro", ["a", "b"]) });
  await node.call("DELETE", "/policies/old", {});

  assert.partialDeepStrictEqual(await batch({ remove: ["a", "b"] }), { changed: 2 });
  await assert.rejects(batch({ set: onPlan("pro", ["a"]) }), /404/);
});

test("explain shows a limit of 0 as no block, and only denies a cost in its unit", async (context) => {
  const images = {
    algorithm: "calendar-window",
    name: "images",
    unit: "images",
    limit: 0,
    per: "month",
  } as const;
  const node = await start(context, { limits: [...bucket(3), images] });
  const asked = { policy: "api", key: "a" };

  assert.match((await node.explain(asked)).summary, /^Allowed/);
  const { summary } = await node.explain({ ...asked, cost: "1" });
  assert.equal(summary, 'Denied: the limit "images" has 0 of 0 left. Retrying will not help.');
});
