// GET /admin/v1/blocks lists the keys that `blockFor` has blocked. A key has 5 units, which one check uses up.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { describe, test } from "vitest";
import type { BlockList } from "../../../src/node/reports/status-resources.ts";
import { startNode } from "../../frontends/admin/support.ts";
import { api, SUITE_OPTIONS, startDashboard } from "../dashboard-support.ts";

const policies = { api: { ...api, blockFor: "1h" } };

describe("the list of blocked keys", SUITE_OPTIONS, () => {
  test("has the blocks of an application that has stopped, until they are lifted", async (t) => {
    const { node, redis, startApplication } = await startDashboard(t);
    const limiter = await startApplication({ policies });
    for (const key of ["eve", "eve", "mallory", "mallory", "ada"]) {
      await limiter.check({ policy: "api", key, cost: 5 });
    }
    await limiter.close();
    const list = () => node.call<BlockList>("GET", "/blocks");
    const listKeys = async () => (await list()).blocks.map(({ key }) => key).sort();

    await eventually(async () => assert.deepEqual(await listKeys(), ["eve", "mallory"]));
    await node.call("POST", "/policies/api/unblock", { key: "eve" });
    assert.deepEqual(await listKeys(), ["mallory"]);
    assert.equal((await list()).isComplete, true);

    await redis.stop();
    assert.equal((await list()).isComplete, false);
  });

  test("keeps the blocks of an application whose next version has no blockFor", async (t) => {
    const { node, startApplication } = await startDashboard(t);
    const limiter = await startApplication({ policies });
    for (const cost of [5, 5]) await limiter.check({ policy: "api", key: "eve", cost });
    await limiter.close();

    await startApplication({ policies: { api } });
    await eventually(async () =>
      assert.equal((await node.policies())[0]!.definition.blockFor, undefined),
    );

    const { blocks } = await node.call<BlockList>("GET", "/blocks");
    assert.deepEqual(
      blocks.map(({ key }) => key),
      ["eve"],
    );
  });

  test("is incomplete if an application has blocks in its memory", async (t) => {
    const { node, startApplication } = await startDashboard(t);
    const login = { limits: api.limits, blockFor: "1h", coordination: "local" } as const;
    const limiter = await startApplication({ policies: { api, login } });
    for (const cost of [5, 5]) await limiter.check({ policy: "login", key: "eve", cost });
    await limiter.close();

    assert.deepEqual(await node.call("GET", "/blocks"), { blocks: [], isComplete: false });
  });

  test("is incomplete if more keys were denied than it can check", async (t) => {
    const node = await startNode(t, { policies });
    for (let bot = 0; bot < 520; bot += 1) {
      for (const cost of [5, 5]) await node.check(`bot:${bot}`, cost);
    }

    const { blocks, isComplete } = await node.call<BlockList>("GET", "/blocks");

    assert.deepEqual([blocks.length, isComplete], [500, false]);
  });
});
