// A key can have a plan and another override at once. A block or special limits cover the plan, which applies again
// when they end. The policy "api" of start() has a limit of 1, and the plans "pro" with 5 and "team" with 9. So
// `limitOf(key)` shows which applies, and is 0 for a blocked key. A change of a key that has been changed before must
// give the `revision` that its author has seen.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { describe, type TestContext, test } from "vitest";
import { hashToken } from "../../../src/access/token.ts";
import { createConfiguration, loadConfiguration } from "../../../src/configuration.ts";
import { accepted, inDirectory } from "../../config/support.ts";
import { api, keysOf, onPlan, start } from "./many-support.ts";
import { adminOf, bucket } from "./support.ts";

const BLOCK_MS = 120_000;

/** Puts "a" and "b" on the plan "pro", blocks "a" for BLOCK_MS and "b" for good, and then upgrades "a" to "team". */
async function upgradeDuringBlock(context: TestContext) {
  const node = await start(context);
  await node.batch({ set: onPlan("pro", ["a", "b"]), author: "billing" });
  await node.override({ key: "a", blocked: true, for: "2m" });
  const blockOfB = await node.override({ key: "b", blocked: true });
  await node.batch({ set: onPlan("team", ["a"]), author: "billing" });
  return { node, blockOfB };
}

describe("an upgrade during a block", () => {
  test("says that it applies later, and is exported without the temporary block", async (context) => {
    const { node } = await upgradeDuringBlock(context);

    assert.match(
      (await node.changes())[0]!.summary,
      /plan team, but only after the other override/,
    );
    const yaml = await node.call<string>("GET", "/policies?format=yaml");
    assert.match(
      yaml,
      /# Left out, so keep change #3: . key: a, blocked: true, until.*key: a, plan: team/s,
    );
    assert.match(yaml, /key: b, plan: pro, blocked: true/);
  });

  test("does not free the old plan for removal while another blocked key has it", async (context) => {
    const { node } = await upgradeDuringBlock(context);
    const definition = { ...api, plans: { team: bucket(9) } };

    await assert.rejects(
      node.call("PUT", "/policies/api", { definition }),
      /overrides\.b\.plan must be team/,
    );
  });

  test("gives a retry time to a cost that fits only the plan", async (context) => {
    const { node } = await upgradeDuringBlock(context);
    const costAbovePolicy = 3;

    assert.ok((await node.check("a", costAbovePolicy)).retryAfterMs! > 0);
  });

  test("applies when the block ends, and is then removed only as a plan", async (context) => {
    const { node, blockOfB } = await upgradeDuringBlock(context);
    const remove = (fields: object) => node.call("DELETE", "/policies/api/overrides", fields);

    await node.undo(blockOfB);
    node.timers.advance(BLOCK_MS + 1_000);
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
  });
});

test("explain shows the plan of a blocked key, wherever the plan and the block come from", async (context) => {
  const access = {
    anonymous: { permissions: ["check", "choose", "block"] },
    callers: { support: { tokenHash: [hashToken("support")], permissions: ["read", "admin"] } },
  };
  const node = await start(context, { overrides: [{ key: "in-file", plan: "pro" }] }, { access });
  const admin = adminOf(node.service.addresses.admin.port, "support");

  await admin.batch({ set: onPlan("team", ["changed"]), author: "billing" });
  for (const key of ["requested", "paused"]) {
    await node.http("POST", "/v1/check", { policy: "api", key, plan: "pro" });
  }

  for (const key of ["in-file", "changed", "requested", "no-plan"]) {
    await admin.override({ key, blocked: true });
  }
  await node.http("POST", "/v1/block", { policy: "api", key: "paused", duration: "1h" });

  const plans = {
    "in-file": "pro",
    changed: "team",
    requested: "pro",
    paused: "pro",
    "no-plan": undefined,
  };
  for (const [key, expected] of Object.entries(plans)) {
    const { blocked, plan } = await admin.explain({ policy: "api", key });
    assert.deepEqual({ key, blocked, plan }, { key, blocked: true, plan: expected });
  }
});

test("an override for all keys warns that it does not reach those with a plan", async (context) => {
  const node = await start(context);
  await node.batch({ set: onPlan("pro", ["b"]), author: "billing" });

  for (const effect of [{ plan: "team" }, { limits: bucket(7) }, { unlimited: true }]) {
    const change = await node.override({ key: "*", ...effect });
    assert.match(change.summary, /not for keys that have a plan/);
    await node.undo(change);
  }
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

test("a covered plan cannot be removed from the policy, and an undo restores it", async (context) => {
  const node = await start(context);
  const plan = await node.batch({ set: onPlan("pro", ["a"]) });
  const block = await node.override({ key: "a", blocked: true, revision: plan.revision });

  const definition = { ...api, plans: { team: bucket(9) } };
  await assert.rejects(
    node.call("PUT", "/policies/api", { definition }),
    /400 .*overrides\.a\.plan must be team/,
  );

  await node.undo(await node.override({ key: "a", plan: "team", revision: block.revision }));
  await node.call("DELETE", "/policies/api/overrides", { key: "a" });
  assert.equal(await node.limitOf("a"), 5);
});

test("a block that has moved to the file stays when its change is removed", async (context) => {
  const node = await start(context, { overrides: [{ key: "a", blocked: true }] });
  const noChangeYet = 0;
  const { revision } = await node.batch({ set: onPlan("pro", ["a"]), revision: noChangeYet });
  await node.override({ key: "a", blocked: true, revision });

  await node.call("DELETE", "/policies/api/overrides", { key: "a" });

  assert.equal(await node.limitOf("a"), 0);
});

describe("a deployed export", () => {
  type Node = Awaited<ReturnType<typeof start>>;
  const exportOf = (node: Node) => node.call<string>("GET", "/policies?format=yaml");

  async function deploy({ service }: Node, yaml: string) {
    const { policies } = accepted(
      await inDirectory({ "tidegate.yaml": yaml }, (directory) =>
        loadConfiguration({ environment: {}, directory }),
      ),
    );
    await service.reload({ configuration: await createConfiguration({ policies }) });
  }

  for (const exception of [
    { blocked: true },
    { unlimited: true },
    { limits: bucket(3), only: true },
  ]) {
    test(`has the file's plan below ${Object.keys(exception).at(-1)}`, async (context) => {
      const node = await start(context, { overrides: onPlan("pro", ["a"]) });
      await node.override({ key: "a", ...exception });
      const limit = await node.limitOf("a");

      const yaml = await exportOf(node);
      await deploy(node, yaml);
      assert.doesNotMatch((await node.status()).nodes[0]!.problems.join(), /override/);
      await node.call("DELETE", "/policies/api/overrides", { key: "a" });
      assert.equal(await node.limitOf("a"), limit);

      await deploy(node, yaml.replace(/(?<=key: a, plan: pro).*/, " }"));
      assert.equal(await node.limitOf("a"), 5);
    });
  }

  test("gives an empty service every standing layer, and no temporary one", async (context) => {
    const [node, empty] = [await start(context), await start(context)];
    await node.override({ key: "a", plan: "pro", limits: bucket(20), billingDay: 15 });
    await node.override({ key: "a", plan: "team", limits: bucket(50), billingDay: 3, for: "1h" });
    await node.override({ key: "a", blocked: true });

    const yaml = await exportOf(node);
    await deploy(empty, yaml);

    const { layers, blocked, plan } = await empty.explain({ policy: "api", key: "a" });
    assert.deepEqual([blocked, plan], [true, "pro"]);
    assert.partialDeepStrictEqual(layers, [
      { blocked: true },
      { limits: [{ capacity: 20 }] },
      { plan: "pro" },
      { billingDay: 15 },
    ]);

    await deploy(node, yaml);
    for (const service of [node, empty]) {
      await service.call("POST", "/policies/api/unblock", { key: "a" });
    }
    assert.deepEqual([await node.limitOf("a"), await empty.limitOf("a")], [50, 20]);
    assert.partialDeepStrictEqual(await empty.explain({ policy: "api", key: "a" }), {
      plan: "pro",
      billingDay: 15,
    });
    assert.match(
      await exportOf(empty),
      /key: a, plan: pro, .*capacity: 20.*blocked: true, billingDay: 15/,
    );
    assert.match(await exportOf(empty), /keep change #2: . key: a, until: .*, blocked: false/);
  });

  test("leaves a key on its plan after an unblock", async (context) => {
    const node = await start(context, { overrides: onPlan("pro", ["a"]) });
    await node.override({ key: "a", blocked: true });
    await deploy(node, await exportOf(node));

    const { summary } = await node.call("POST", "/policies/api/unblock", { key: "a" });

    assert.match(summary, /^unblocked until .* delete blocked: true from the entry for "a"/);
    assert.partialDeepStrictEqual(await node.check("a"), { allowed: true, limit: 5 });
    assert.match(await exportOf(node), /key: a, plan: pro, blocked: true }/);
  });

  test("has the limits that a raise takes from a pattern", async (context) => {
    const overrides = [{ key: "a*", only: true, limits: [{ ...bucket(7)[0], name: "x" }] }];
    const node = await start(context, { overrides });
    await node.override({ key: "a", limits: [{ ...bucket(20)[0], name: "y" }] });

    assert.match(await exportOf(node), /key: a, .*capacity: 7.*capacity: 20.*only: true/);
  });

  test.for([
    { key: "ab" },
    { key: "ab*" },
    { key: "ab", for: "1h" },
    { key: "ab", billingDay: 15 },
    { key: "ab", plan: "pro" },
  ])("gives an empty service the same limits for %j under `only`", async (raise, context) => {
    const named = (name: string, capacity: number) => ({ ...bucket(capacity)[0], name });
    const node = await start(context, {
      limits: [named("x", 1), named("y", 2), named("z", 3)],
      plans: { pro: [named("x", 5), named("y", 50), named("z", 500)] },
      overrides: [{ key: "a*", only: true, limits: [named("x", 7), named("y", 8)] }],
    });
    await node.override({ ...raise, limits: [named("y", 20)] });
    const empty = await start(context);
    await deploy(empty, await exportOf(node));

    for (const service of [node, empty]) {
      const { limits } = await service.explain({ policy: "api", key: "ab" });
      assert.deepEqual(
        limits.map(({ limit }) => limit),
        "plan" in raise ? [5, 20, 500] : [7, 20],
      );
    }
  });

  describe("with two limits", () => {
    const named = (name: string, capacity: number) => ({ ...bucket(capacity)[0], name });
    const policy = {
      limits: [named("x", 1), named("y", 2)],
      plans: { pro: [named("x", 5), named("y", 50)] },
    };

    for (const [pattern, raise, key] of [
      ["q:*", { key: "q:a", until: "2099-01-01T00:00:00Z" }, "q:a"],
      ["*:admin", { key: "org7777:*" }, "org7777:admin"],
    ] as const) {
      test(`leaves ${key} the plan of ${pattern} below a raise`, async (context) => {
        const node = await start(context, { ...policy, overrides: onPlan("pro", [pattern]) });
        await node.override({ ...raise, limits: [named("x", 20)] });

        const yaml = await exportOf(node);
        await deploy(node, yaml);

        const { limits } = await node.explain({ policy: "api", key });
        assert.partialDeepStrictEqual(limits, [{ limit: 20 }, { limit: 50 }]);
        assert.equal(yaml.includes("keep change #1"), pattern === "*:admin");
      });
    }
  });

  test("keeps a temporary entry of the file, and names the change beside it", async (context) => {
    const overrides = [{ key: "a", blocked: true, until: "2099-01-01T00:00:00Z" }];
    const node = await start(context, { overrides });
    await node.override({ key: "a", plan: "pro" });

    assert.match(
      await exportOf(node),
      /keep change #1: . key: a, plan: pro.*key: a, blocked: true, until/s,
    );
  });
});

test("the export keeps a block of the file, and names each temporary change that it leaves out", async (context) => {
  const node = await start(context, { overrides: [{ key: "a", blocked: true }] });
  await node.override({ key: "a", unlimited: true, for: "1h" });
  const { revision } = await node.override({ key: "b", plan: "pro", for: "1m" });
  await node.override({ key: "b", blocked: true, for: "1h", revision });

  assert.match(
    await node.call<string>("GET", "/policies?format=yaml"),
    /#1: . key: a, unlimited.*- . key: a, blocked.*#3: . key: b, blocked.*#2: . key: b, plan: pro[^\n]*\n$/s,
  );
});

test("the removal of an override cannot remove the change of the policy itself", async (context) => {
  const node = await start(context);
  await node.call("PUT", "/policies/api", { definition: api });

  // This key imitates an internal name for the change of a policy.
  const key = "**policy ";
  await assert.rejects(node.call("DELETE", "/policies/api/overrides", { key }), /404/);
});

test("a limit of 0 is no block: explain denies only a request that has a cost in its unit", async (context) => {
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
  assert.equal(
    summary,
    'Denied: the limit "images" has 0 of 0 left. Retrying will not help. ' +
      "Its plan is not on record, so this assumes that its requests name none.",
  );
});

test("explain has the counts of a blocked key, and none of an unlimited one", async (context) => {
  const node = await start(context);
  const limitsOfA = async () => (await node.explain({ policy: "api", key: "a" })).limits;
  await node.check("a");

  const block = await node.override({ key: "a", blocked: true });
  assert.partialDeepStrictEqual(await limitsOfA(), [{ used: 1, limit: 1 }]);

  await node.override({ key: "a", unlimited: true });
  assert.deepEqual(await limitsOfA(), []);
  await node.undo(block);
  assert.deepEqual(await limitsOfA(), []);
});
