// An unblock lifts one block of the configuration file, and must not reach the same block in a later file.

import assert from "node:assert/strict";
import { ADMIN_TOKEN } from "tidegate-test-support/admin-token";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, describe, type TestContext, test } from "vitest";
import { systemTimers, type Timers } from "../../../../control/src/base/timers.ts";
import { createConfiguration } from "../../../src/configuration.ts";
import { NAMED_FRONTENDS } from "../../../src/frontends/frontends.ts";
import { ROLLOUT_MS } from "../../../src/node/changes/reload-log.ts";
import { type ServicePorts, startWithFrontends } from "../../../src/service.ts";
import { bucket, startNode } from "../../frontends/admin/support.ts";
import { createLogLines, TEST_CONFIGURATION } from "../../service-support.ts";

beforeAll(extendTimeouts);

const api = { limits: bucket(5) };
const WITH_BLOCK = { api: { ...api, overrides: [{ key: "a", blocked: true }] } };
const WITHOUT = { "the block": { api }, "the policy": { other: api } };

async function start(context: TestContext, settings: object, file: object, ports?: ServicePorts) {
  const configure = (policies: object) =>
    createConfiguration({ ports: TEST_CONFIGURATION.ports, ...settings, policies });
  const node = await startNode(context, await configure(file), ports);
  return {
    ...node,
    stop: () => node.service.drain(),
    unblock: () => node.call("POST", "/policies/api/unblock", { key: "a" }),
    isBlocked: async () => !(await node.check("a", 0)).allowed,
    deploy: async (policies: object) =>
      node.service.reload({ configuration: await configure(policies) }),
    removals: async () =>
      (await node.changes()).filter(({ reason }) => reason === "the unblock is out of date"),
  };
}

const onDisk = () => ({ data: { directory: temporaryFolder("lifts"), counts: false } });

async function startStore(context: TestContext, port?: number) {
  const redis = await startRedis(port === undefined ? {} : { port });
  context.onTestFinished(() => redis.stop());
  return redis;
}

test("an unblock outlasts a restart with the same block", async (context) => {
  const settings = onDisk();
  const node = await start(context, settings, WITH_BLOCK);
  await node.unblock();
  await node.stop();

  assert.equal(await (await start(context, settings, WITH_BLOCK)).isBlocked(), false);
});

test("a dashboard without the file leaves an unblock alone", async (context) => {
  const settings = onDisk();
  const node = await start(context, settings, WITH_BLOCK);
  await node.unblock();
  await node.stop();

  const ports = TEST_CONFIGURATION.ports;
  const configuration = await createConfiguration({ ports, ...settings, policies: { other: api } });
  const onlyAdmin = NAMED_FRONTENDS.filter(([name]) => name === "admin");
  const dashboard = await startWithFrontends(configuration, onlyAdmin, {
    logger: createLogLines(),
    openAdminToken: () => ADMIN_TOKEN,
  });
  await dashboard.ready();
  await dashboard.drain();

  assert.equal(await (await start(context, settings, WITH_BLOCK)).isBlocked(), false);
});

for (const [what, without] of Object.entries(WITHOUT)) {
  describe(`a block applies again after a file without ${what}`, () => {
    test("by reloads", async (context) => {
      const node = await start(context, {}, WITH_BLOCK);
      await node.unblock();
      await Promise.all([node.deploy(without), node.deploy(WITH_BLOCK)]);
      assert.equal(await node.isBlocked(), true);

      await node.unblock();
      assert.equal(await node.isBlocked(), false);
    });

    test("by restarts", async (context) => {
      const settings = onDisk();
      const node = await start(context, settings, WITH_BLOCK);
      await node.unblock();
      await node.stop();
      await (await start(context, settings, without)).stop();

      assert.equal(await (await start(context, settings, WITH_BLOCK)).isBlocked(), true);
    });

    test("but not on a node that a rollout has not reached", {
      skip: withoutRedis,
      tags: "release",
    }, async (context) => {
      const settings = { store: (await startStore(context)).url };
      const old = await start(context, settings, WITH_BLOCK);
      await old.unblock();

      const next = await start(context, settings, without);
      await eventually(async () => assert.equal((await old.removals()).length, 1));
      assert.equal(await old.isBlocked(), false);

      await next.deploy(WITH_BLOCK);
      assert.equal(await next.isBlocked(), true);
      await old.deploy(without);
      await old.deploy(WITH_BLOCK);
      assert.equal(await old.isBlocked(), true);
      assert.equal((await old.removals()).length, 1);
    });
  });
}

test("a node that keeps the old file blocks the key when the rollout is overdue", {
  skip: withoutRedis,
  tags: "release",
}, async (context) => {
  const redis = await startStore(context);
  const settings = { store: redis.url };
  let aheadMs = 0;
  const timers: Timers = {
    ...systemTimers,
    now: () => systemTimers.now() + aheadMs,
    timestamp: (agoMs = 0) => systemTimers.timestamp(agoMs - aheadMs),
  };
  const old = await start(context, settings, WITH_BLOCK, { timers });
  await old.unblock();
  await (await start(context, settings, WITHOUT["the block"])).stop();
  await eventually(async () => assert.equal((await old.removals()).length, 1));
  assert.equal(await old.isBlocked(), false);

  // Otherwise the clock of Redis would outvote that of the test.
  await redis.stop();
  aheadMs = ROLLOUT_MS;
  await eventually(async () => assert.equal(await old.isBlocked(), true));
});

test("an unblock stays while a rollout is still bringing its block to other nodes", {
  skip: withoutRedis,
  tags: "release",
}, async (context) => {
  const settings = { store: (await startStore(context)).url };
  const old = await start(context, settings, WITHOUT["the block"]);
  const next = await start(context, settings, WITH_BLOCK);
  const { id } = await next.unblock();
  await eventually(async () => assert.equal((await old.changes())[0]?.id, id));

  await old.deploy({ api, other: api });
  await old.deploy(WITH_BLOCK);
  assert.deepEqual([await old.isBlocked(), await next.isBlocked()], [false, false]);
  assert.deepEqual(await old.removals(), []);
});

test("a removal during an outage outlasts a restart, and reaches Redis later", {
  skip: withoutRedis,
  tags: "release",
}, async (context) => {
  const redis = await startStore(context);
  const settings = { store: redis.url, ...onDisk() };
  const node = await start(context, settings, WITH_BLOCK);
  await node.unblock();
  await redis.stop();
  await node.deploy(WITHOUT["the block"]);
  await node.stop();

  const restarted = await start(context, settings, WITH_BLOCK);
  assert.equal(await restarted.isBlocked(), true);

  const { client } = await startStore(context, redis.port);
  await eventually(async () =>
    assert.match((await client.zrange("tidegate:{admin}:log", "0", "-1")).join(), /out of date/),
  );
});
